//! Lists of mirrors: metalinks, and plain lists with one URL per line. Pure.

use std::collections::BTreeMap;

use gossamer_sdk::{Checksum, text};
use url::Url;

use super::walk::{Unreadable, Visit, attribute, walk};
use crate::variables::expand;

/// What the URLs in a metalink end with, since it describes this file.
const REPOMD: &str = "repodata/repomd.xml";

const SHA256_STRENGTH: usize = 64;

/// Mirrors of one list that are tried. Lists name the best ones first.
const SERVERS_MAX: usize = 16;

/// The servers of a repository, and the expected digests of its `repomd.xml`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Sources {
    pub(super) bases: Vec<Url>,
    /// Any of these is valid; if empty, nothing is known.
    pub(super) repomd: Vec<Checksum>,
}

/// Whether a URL looks like that of a list of mirrors: it has a query or is named accordingly.
pub(super) fn is_list(url: &Url) -> bool {
    let name = url.path_segments().and_then(|mut path| path.next_back()).unwrap_or_default();
    url.query().is_some() || name.starts_with("metalink") || name.starts_with("mirrorlist")
}

/// The URL of a repository, also from that of its metadata.
pub(super) fn base(mut url: Url) -> Url {
    let path = url.path().trim_end_matches('/');
    if let Some(above) =
        path.strip_suffix(REPOMD).or_else(|| path.strip_suffix("/repodata")).map(str::to_owned)
    {
        url.set_path(&above);
    }
    url
}

/// Parses a list of either kind.
pub(super) fn parse(list: &[u8], variables: &BTreeMap<String, String>) -> Result<Sources, Unreadable> {
    let list = text::lossy(list);
    let is_xml = list.trim_ascii_start().starts_with('<');
    let mut sources = if is_xml { metalink(&list)? } else { lines(&list, variables)? };
    sources.bases.truncate(SERVERS_MAX);
    if sources.bases.is_empty() {
        return Err(Unreadable::Content("it names no mirror that can be reached over http".to_owned()));
    }
    Ok(sources)
}

fn lines(list: &str, variables: &BTreeMap<String, String>) -> Result<Sources, Unreadable> {
    let lines =
        list.lines().filter_map(|line| line.split_whitespace().next()).filter(|line| !line.starts_with('#'));
    let lines: Vec<_> =
        lines.map(|line| expand(line, variables)).collect::<Result<_, _>>().map_err(Unreadable::Variable)?;
    Ok(Sources {
        bases: lines.iter().filter_map(|line| server(line)).map(base).collect(),
        repomd: Vec::new(),
    })
}

/// A metalink as written by mirror managers: with the checksums of the current `repomd.xml` and of those that slower
/// mirrors may still have.
fn metalink(list: &str) -> Result<Sources, Unreadable> {
    let (mut ranked, mut repomd, mut preference, mut algorithm) =
        (Vec::new(), Vec::<Checksum>::new(), 0_u32, String::new());
    walk(list.as_bytes(), |visit| {
        match visit {
            Visit::Open(element) => match element.local_name().as_ref() {
                "url" => {
                    preference =
                        attribute(element, "preference")?.and_then(|text| text.parse().ok()).unwrap_or(0);
                }
                "hash" => algorithm = attribute(element, "type")?.unwrap_or_default(),
                _ => {}
            },
            Visit::Close("url", text) => {
                ranked.extend(text.strip_suffix(REPOMD).and_then(server).map(|url| (preference, url)));
            }
            Visit::Close("hash", text) => repomd.extend(Checksum::new(&algorithm, text)),
            Visit::Close(_, _) => {}
        }
        Ok(())
    })?;
    // A weak checksum must not let pass what a strong one refuses.
    let least = repomd.iter().map(Checksum::strength).max().unwrap_or_default().min(SHA256_STRENGTH);
    repomd.retain(|checksum| checksum.strength() >= least);
    ranked.sort_by_key(|(preference, _)| std::cmp::Reverse(*preference));
    Ok(Sources { bases: ranked.into_iter().map(|(_, url)| url).collect(), repomd })
}

fn server(text: &str) -> Option<Url> {
    text.parse::<Url>().ok().filter(|url| matches!(url.scheme(), "http" | "https"))
}

#[cfg(test)]
mod tests;
