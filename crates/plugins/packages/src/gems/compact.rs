//! Renders the compact index. Pure.
//!
//! `info/NAME` has a line for each release of a gem, and `versions` has lines with the MD5 of such a file. Bundler keeps
//! both and asks only for their new ends. So own lines stand in the order of their publication, and an upstream's stay
//! as they are, in its order.

use std::collections::{BTreeMap, BTreeSet};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use gossamer_format::{Document, Facts, File, Result};
use md5::{Digest as _, Md5};
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::names::FullName;
use super::release::Release;

const HEAD: &str = "---\n";
/// No file has this MD5, so clients ask for the gem's `info` each time.
const UNKNOWN_MD5: &str = "00000000000000000000000000000000";

/// The facts of what an upstream lists: a line of its `info` or its `versions`.
#[derive(Serialize, Deserialize)]
pub(super) struct Copied {
    /// Stands for the upstream, of which a group may have several.
    pub(super) source: u32,
    pub(super) number: usize,
    pub(super) line: String,
}

/// A line of `info`: `VERSION[-PLATFORM] NAME:REQUIREMENT,…|KEY:VALUE,…`.
pub(super) struct InfoLine<'a> {
    pub(super) release: &'a str,
    dependencies: &'a str,
    attributes: &'a str,
}

/// Of `info` or of `versions`.
struct Line<'a> {
    place: Place<'a>,
    text: String,
}

/// Own lines come first, since an upstream's file grows far more often.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Place<'a> {
    Own { published: Option<OffsetDateTime>, file: &'a str },
    Copied { source: u32, number: usize },
}

impl<'a> InfoLine<'a> {
    pub(super) fn parse(line: &'a str) -> Self {
        let (release, rest) = line.split_once(' ').unwrap_or((line, ""));
        let (dependencies, attributes) = rest.split_once('|').unwrap_or((rest, ""));
        Self { release, dependencies, attributes }
    }

    pub(super) fn dependencies(&self) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.dependencies.split(',').filter_map(|pair| pair.split_once(':'))
    }

    pub(super) fn attribute(&self, key: &str) -> Option<&'a str> {
        self.attributes.split(',').find_map(|pair| pair.strip_prefix(key)?.strip_prefix(':'))
    }
}

pub(super) fn info(files: &[File]) -> Document {
    document(HEAD, lines(files).into_iter().map(|(_, line)| line.text))
}

pub(super) fn versions(files: &[File]) -> Document {
    let mut lines: Vec<_> = by_gem(files).flat_map(|(_, files)| version_lines(files)).collect();
    lines.sort_unstable_by(|one, other| one.place.cmp(&other.place));
    // Another time would make clients download it all again.
    document(&format!("created_at: 1970-01-01T00:00:00Z\n{HEAD}"), lines.into_iter().map(|line| line.text))
}

pub(super) fn names(files: &[File]) -> Document {
    let listed = by_gem(files).filter(|(_, files)| !releases(files).is_empty());
    document(HEAD, listed.map(|(name, _)| name.to_owned()))
}

pub(super) fn by_gem(files: &[File]) -> impl Iterator<Item = (&str, &[File])> {
    let gems = files.chunk_by(|one, other| one.package == other.package);
    gems.filter_map(|files| Some((files.first()?.package.as_str(), files)))
}

/// What `versions` lists of one gem, as `VERSION[-PLATFORM]`.
pub(super) fn releases(files: &[File]) -> BTreeSet<String> {
    let mut releases = BTreeSet::new();
    for Line { text, .. } in version_lines(files) {
        for release in text.split(' ').nth(1).unwrap_or_default().split(',') {
            match release.strip_prefix('-') {
                Some(yanked) => releases.remove(yanked),
                None => releases.insert(release.to_owned()),
            };
        }
    }
    releases
}

/// Those of one gem.
fn version_lines(files: &[File]) -> Vec<Line<'_>> {
    let lines = lines(files);
    let sources: BTreeSet<_> = lines.iter().map(|(_, line)| line.place.source()).collect();
    let mut info = Md5::new_with_prefix(HEAD);
    let mut result = Vec::new();
    for (file, Line { place, mut text }) in lines {
        if place.source().is_none() {
            info.update(format!("{text}\n"));
            text = format!(
                "{} {} {}",
                file.package,
                FullName::of(file).release(),
                hex::encode(info.clone().finalize())
            );
        }
        // The `info` of a merged name is unknown here, and a client may have that of one source.
        if sources.len() > 1 {
            text = without_md5(&text);
        }
        result.push(Line { place, text });
    }
    result
}

/// For an upstream's line of `versions`, if our `info` of that gem is not the upstream's.
pub(super) fn outdate(entry: &mut File) -> Result<()> {
    let copied: Copied = entry.facts.parse()?;
    entry.facts = Facts::new(&Copied { line: without_md5(&copied.line), ..copied })?;
    Ok(())
}

fn without_md5(line: &str) -> String {
    format!("{} {UNKNOWN_MD5}", line.rsplit_once(' ').unwrap_or_default().0)
}

impl Place<'_> {
    fn source(&self) -> Option<u32> {
        if let Self::Copied { source, .. } = self { Some(*source) } else { None }
    }
}

/// In their order. That of an own file is for `info`.
fn lines(files: &[File]) -> Vec<(&File, Line<'_>)> {
    let mut lines: Vec<_> = files.iter().filter_map(|file| Some((file, line(file)?))).collect();
    lines.sort_unstable_by(|(_, one), (_, other)| one.place.cmp(&other.place));
    lines
}

pub(super) fn info_line(file: &File) -> Option<String> {
    Some(line(file)?.text)
}

/// None if the file is yanked.
fn line(file: &File) -> Option<Line<'_>> {
    let is_of_upstream = file.url.is_some();
    if is_of_upstream {
        let Copied { source, number, line } = file.facts.parse().ok()?;
        return Some(Line { place: Place::Copied { source, number }, text: line });
    }
    let Release { dependencies, requires: mut attributes, yanked, .. } = Release::of(file);
    let created = file.published.and_then(|time| time.to_utc().truncate_to_second().format(&Rfc3339).ok());
    attributes.insert("checksum".into(), file.checksum("sha256").into());
    attributes.extend(created.map(|time| ("created_at".to_owned(), time)));
    let gem = FullName::of(file);
    let text = format!("{} {}|{}", gem.release(), pairs(&dependencies), pairs(&attributes));
    // A file can also come through `/v2`, and must not write the lines of others.
    let is_listed = !yanked && gem.is_valid() && !text.contains('\n');
    is_listed.then_some(Line { place: Place::Own { published: file.published, file: &file.name }, text })
}

fn pairs(values: &BTreeMap<String, String>) -> String {
    Vec::from_iter(values.iter().map(|(key, value)| format!("{key}:{value}"))).join(",")
}

/// Bundler checks what it has put together: before 2.5 by the entity tag, and since then by the digest.
fn document(head: &str, lines: impl Iterator<Item = String>) -> Document {
    let text = lines.fold(head.to_owned(), |text, line| text + &line + "\n");
    let etag = format!("\"{}\"", hex::encode(Md5::digest(&text)));
    let digest = format!("sha-256=:{}:", BASE64_STANDARD.encode(Sha256::digest(&text)));
    Document::text(text).header("etag", etag).header("repr-digest", digest)
}
