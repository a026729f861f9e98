//! Reads another server's compact index. Pure.

use gossamer_format::{Error, Facts, Fetch, File, Result, Upstream};
use md5::{Digest as _, Md5};
use serde::Deserialize;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::compact::{Copied, InfoLine};
use super::names::{FullName, is_name};

/// An entry of `api/v1/versions/NAME.json`.
#[derive(Deserialize)]
struct Dated {
    number: String,
    platform: String,
    #[serde(with = "time::serde::rfc3339")]
    created_at: OffsetDateTime,
}

/// One entry for each line, so that the host hides those of local names. They have no version, so it dates none.
pub(super) fn versions(upstream: &Upstream) -> Result<Vec<File>> {
    let mut files = Vec::new();
    for copied in lines("versions", upstream)? {
        if let [name, _, _] = *copied.line.split(' ').collect::<Vec<_>>()
            && is_name(name)
        {
            let mut file = File::new(format!("{:x}/{}", copied.source, copied.number), name, "");
            file.url = Some(String::new()); // nothing is downloaded, but only own files have none
            file.facts = Facts::new(&copied)?;
            files.push(file);
        }
    }
    Ok(files)
}

pub(super) fn info(name: &str, upstream: &Upstream) -> Result<Vec<File>> {
    let mut files = Vec::new();
    for copied in lines(&format!("info/{name}"), upstream)? {
        let line = InfoLine::parse(&copied.line);
        let gem = FullName::new(name, line.release);
        if !gem.is_valid() {
            continue;
        }
        let mut file = gem.file();
        let checksum = line.attribute("checksum").filter(|checksum| !checksum.is_empty());
        file.checksums.extend(checksum.map(|hex| ("sha256".to_owned(), hex.to_ascii_lowercase())));
        file.published =
            line.attribute("created_at").and_then(|time| OffsetDateTime::parse(time, &Rfc3339).ok());
        file.url = Some(file.name.clone());
        file.facts = Facts::new(&copied)?;
        files.push(file);
    }
    Ok(files)
}

/// For an index without `created_at`. Few servers have this call, so other answers are no failure.
pub(super) fn created(file: &File, upstream: &Upstream) -> Result<Option<OffsetDateTime>> {
    let gem = FullName::of(file);
    let mut fetch = Fetch::from(format!("api/v1/versions/{}.json", gem.name));
    fetch.shared = true;
    fetch.optional = true;
    let all =
        upstream.find(fetch)?.and_then(|answer| serde_json::from_slice::<Vec<Dated>>(&answer.content).ok());
    match all
        .into_iter()
        .flatten()
        .find(|entry| entry.number == gem.version && entry.platform == gem.platform)
    {
        Some(entry) => Ok(Some(entry.created_at)),
        None => upstream.last_modified(file),
    }
}

/// Those after `---`.
fn lines<'a>(path: &str, upstream: &'a Upstream) -> Result<impl Iterator<Item = Copied> + use<'a>> {
    let answer = upstream.get(path)?;
    let mut lines = answer
        .content
        .split(|byte| *byte == b'\n')
        .flat_map(str::from_utf8)
        .map(|line| line.trim_matches(['\r', '\u{feff}']));
    let may_be_cut_off = answer.is_unframed && !answer.content.ends_with(b"\n");
    if may_be_cut_off || !lines.any(|line| line == "---") {
        return Err(Error::new(502, format!("the upstream's {path} is cut off, or no compact index")));
    }
    let source = Md5::digest(&upstream.url).first_chunk().copied().map_or(0, u32::from_be_bytes);
    Ok(lines.enumerate().map(move |(number, line)| Copied { source, number, line: line.to_owned() }))
}
