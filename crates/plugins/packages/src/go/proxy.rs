//! Reads and verifies what another module proxy answers.

use std::{fs, io::Read as _};

use gossamer_format::{Error, Facts, File, Result, Upstream, text};
use time::OffsetDateTime;

use super::content::{self, Info, SMALL_BYTES_MAX, require};
use super::names::{self, Resource};
use super::{shared, sumdb};

/// The versions in a list, or the one that a query resolves to.
pub(super) fn index(path: &str, upstream: &Upstream) -> Result<Vec<File>> {
    let (module, resource) = names::parse(path)?;
    let answer = &upstream.get(names::url(path))?.content;
    if let Resource::File(..) = resource {
        return Ok(vec![resolved(path, &module, answer)?]);
    }
    let (text, mut files) = (text::lossy(answer), Vec::new());
    let versions = text.lines().filter_map(|line| line.split_whitespace().next());
    // Some proxies also list tags that go cannot use, such as v1.2.
    let is_tag = |word: &str| matches!(word.as_bytes(), [b'v', b'0'..=b'9', ..] | [b'0'..=b'9', b'.', ..]);
    let is_list = text.trim().is_empty() || (versions.clone().any(is_tag) && !text.contains('<'));
    require(is_list, path, "is no list of versions")?;
    for version in versions.filter(|version| names::check_version(&module, version).is_ok()) {
        files.push(File::new(names::file(&module, version, "info"), &module, version));
    }
    if files.iter().all(|file| names::pseudo(&file.version).is_some()) {
        let latest = upstream.find(names::url(&path.replace("@v/list", "@latest")))?;
        files.extend(latest.map(|answer| resolved(path, &module, &answer.content)).transpose()?);
    }
    if files.is_empty() { Err(Error::not_found(module)) } else { Ok(files) }
}

fn resolved(path: &str, module: &str, answer: &[u8]) -> Result<File> {
    let info: Info = serde_json::from_slice(answer)?;
    names::check_version(module, &info.version)?;
    let mut file = File::new(path, module, &info.version);
    file.facts = Facts::new(&info)?;
    Ok(file)
}

pub(super) fn time(file: &File, upstream: &Upstream) -> Result<Option<OffsetDateTime>> {
    let source = upstream.options.get("time").map_or("upstream", String::as_str);
    if source == "first-seen" {
        return Ok(None);
    }
    let path = names::file(&file.package, &file.version, "info");
    let Some(answer) = upstream.find(shared(names::url(&path)))? else { return Ok(None) };
    // Go writes the year 1 for a time that it does not know.
    let commit = serde_json::from_slice::<Info>(&answer.content)?.time.filter(|time| time.year() > 1970);
    if source == "commit" {
        return Ok(commit);
    }
    // The author chooses the commit's date, so it can only make a version younger.
    Ok(answer.last_modified.map(|modified| commit.map_or(modified, |commit| commit.max(modified))))
}

/// The file's facts are its hash in the checksum database, if it has one.
pub(super) fn verify(file: &File, body: &mut fs::File) -> Result<()> {
    let expected: Option<String> = file.facts.parse()?;
    let (extension, mut bytes) = (file.name.rsplit('.').next().unwrap_or_default(), Vec::new());
    if extension != "zip" || file.version.is_empty() {
        let size = body.take(SMALL_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64;
        require(size <= SMALL_BYTES_MAX, &file.name, "has more than 16 MiB")?;
    }
    let has_module = || content::directive(&String::from_utf8_lossy(&bytes), "module").is_some();
    let hash = match extension {
        _ if file.version.is_empty() => return sumdb::verify(&file.name, &bytes),
        "zip" => content::read_zip(&file.package, &file.version, body)?.0,
        "mod" if expected.is_some() || has_module() => content::go_mod_hash(&bytes),
        "info" if serde_json::from_slice::<Info>(&bytes)?.version == file.version => return Ok(()),
        _ => return Err(Error::invalid(format!("{} does not describe that version", file.name))),
    };
    let Some(expected) = expected else { return Ok(()) };
    require(hash == expected, &file.name, &format!("has {hash}, but the checksum database has {expected}"))
}
