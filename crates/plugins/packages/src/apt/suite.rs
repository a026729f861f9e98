//! Renders a suite's Release and Packages. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;

use flate2::{Compression, write::GzEncoder};
use gossamer_format::{Document, Error, File, Index, Result};
use sha2::{Digest as _, Sha256};
use time::format_description::well_known::Rfc2822;

use super::layout::{Place, is_architecture};

/// Those that each suite has, even without a package.
pub(super) fn architectures(options: &BTreeMap<String, String>) -> Result<BTreeSet<&str>> {
    let text = options.get("architectures").map_or("", String::as_str);
    let names: BTreeSet<_> = text.split([' ', ',']).filter(|name| !name.is_empty()).collect();
    let is_valid = !names.is_empty() && names.iter().copied().all(is_architecture);
    is_valid.then_some(names).ok_or_else(|| Error::invalid("architectures must be a list like amd64,arm64"))
}

pub(super) fn render(index: &Index) -> Result<Vec<Document>> {
    let suite = index.view.as_str().unwrap_or_default();
    let (mut components, mut architectures) = (BTreeSet::new(), architectures(&index.options)?);
    // Clients still ask for an index after its last package was deleted.
    for place in index.files.iter().chain(&index.deleted).filter_map(Place::of) {
        components.insert(place.component);
        architectures.extend(Some(place.architecture).filter(|name| *name != "all"));
    }
    let [components, architectures] = [components, architectures].map(Vec::from_iter);
    let date = index.time.and_then(|time| time.to_utc().format(&Rfc2822).ok());
    let mut release = format!(
        "Origin: Gossamer\nLabel: {}\nSuite: {suite}\nCodename: {suite}\nDate: {}\nAcquire-By-Hash: yes\n\
         Architectures: {}\nComponents: {}\nSHA256:\n",
        index.repository,
        date.ok_or_else(|| Error::new(500, "the suite has no time"))?.replace("+0000", "UTC"),
        architectures.join(" "),
        components.join(" "),
    );
    let mut documents = Vec::new();
    for component in components {
        for architecture in &architectures {
            let directory = format!("{component}/binary-{architecture}");
            for (suffix, mut document) in packages(&index.files, component, architecture)? {
                let hash = hex::encode(Sha256::digest(&document.content));
                release += &format!(" {hash} {} {directory}/Packages{suffix}\n", document.content.len());
                document.name = format!("dists/{suite}/{directory}/Packages{suffix}");
                document.by_hash = Some(format!("dists/{suite}/{directory}/by-hash/SHA256/{hash}"));
                documents.push(document);
            }
        }
    }
    let mut release = Document::text(release);
    release.name = format!("dists/{suite}/Release");
    release.signed = Some(format!("dists/{suite}/InRelease"));
    release.signature = Some(format!("dists/{suite}/Release.gpg"));
    documents.push(release);
    Ok(documents)
}

fn packages(files: &[File], component: &str, architecture: &str) -> Result<[(&'static str, Document); 2]> {
    let belongs = |at: Place| at.component == component && [architecture, "all"].contains(&at.architecture);
    let (mut text, mut gzip) = (Vec::new(), GzEncoder::new(Vec::new(), Compression::default()));
    for file in files.iter().filter(|file| Place::of(file).is_some_and(belongs)) {
        let paragraph: String = file.facts.parse()?;
        if !is_as_uploaded(file, &paragraph) {
            continue;
        }
        let (name, size, hash) = (&file.name, file.size.unwrap_or_default(), file.checksum("sha256"));
        writeln!(text, "{paragraph}Filename: {name}\nSize: {size}\nSHA256: {hash}\n")?;
    }
    gzip.write_all(&text)?;
    Ok([("", Document::text(text)), (".gz", Document::new("application/gzip", gzip.finish()?))])
}

/// Whether name and paragraph agree. Another file can come only through `/v2`, and must not stand in for a version.
fn is_as_uploaded(file: &File, paragraph: &str) -> bool {
    let expected = Place::of(file).and_then(|place| place.file(&file.package, &file.version).ok());
    expected.is_some_and(|expected| expected.name == file.name)
        && values(paragraph, "Package").eq([file.package.as_str()])
        && values(paragraph, "Version").eq([file.version.as_str()])
}

fn values<'p>(paragraph: &'p str, field: &'static str) -> impl Iterator<Item = &'p str> {
    let fields = paragraph.lines().filter_map(|line| line.split_once(':'));
    fields.filter(move |(name, _)| name.eq_ignore_ascii_case(field)).map(|(_, value)| value.trim())
}
