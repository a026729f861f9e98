//! Validates an archive and reads members of it for the program, whose standard library may lack tar, zip or YAML.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Seek as _;
use std::os::unix::fs::FileExt as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use gossamer_drivers::manifest::Node;
use gossamer_format::{Error, Result, archive};
use gossamer_sdk::matches_pattern;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// Of the members that the program gets of one archive.
const MEMBERS_MAX: usize = 1000;
const MEMBERS_BYTES_MAX: usize = 16 << 20;
const YAML_BYTES_MAX: usize = 1 << 20;

/// Linux's `PATH_MAX`. Matching takes time for each character.
const PATH_BYTES_MAX: usize = 4096;

/// One entry of `mesh.format.unpack`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with paths, archive and members")]
pub(super) struct Unpack {
    /// Patterns for the paths of uploads, and for the names of an upstream's files.
    paths: Vec<String>,
    archive: Archive,
    #[serde(default)]
    members: Vec<String>,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Archive {
    /// With any compression, or none.
    Tar,
    /// For clients that read only gzip.
    Tgz,
    Zip,
}

#[derive(Debug, Serialize)]
pub(super) struct Member {
    content: Value,
    yaml: Value,
}

/// Bytes as the contract has them in JSON.
pub(super) fn encode(bytes: &[u8]) -> Value {
    std::str::from_utf8(bytes).map_or_else(|_| json!({ "base64": STANDARD.encode(bytes) }), Value::from)
}

impl Unpack {
    /// Refuses what could never match, and so would leave archives unchecked.
    pub(super) fn check(&self) -> Result<(), String> {
        if self.paths.is_empty() {
            return Err("paths needs a pattern, such as *.tgz".to_owned());
        }
        let is_invalid = |pattern: &&String| pattern.starts_with('/') || pattern.starts_with("./");
        match self.paths.iter().chain(&self.members).find(is_invalid) {
            Some(pattern) => Err(format!("{pattern:?} must begin with neither / nor ./")),
            None => Ok(()),
        }
    }

    pub(super) fn applies_to(&self, path: &str) -> bool {
        matches_any(&self.paths, path)
    }

    /// Reads the archive to its end, and returns the wanted members by their paths.
    pub(super) fn members(&self, file: &mut File, size: u64) -> Result<BTreeMap<String, Member>> {
        let (mut members, mut bytes) = (BTreeMap::new(), 0);
        let mut visit = |mut found: archive::Member<'_>| -> Result<()> {
            let path = found.path;
            if path.len() > PATH_BYTES_MAX {
                return Err(Error::invalid(format!(
                    "the archive has a path of more than {PATH_BYTES_MAX} bytes"
                )));
            }
            if !matches_any(&self.members, path) {
                return Ok(());
            }
            // A client could read something else than the program has seen.
            if !found.is_file || members.contains_key(path) {
                return Err(Error::invalid(format!(
                    "{path} must be in the archive once, and as a regular file"
                )));
            }
            let content = found.bytes()?;
            let is_yaml = path.ends_with(".yaml") || path.ends_with(".yml");
            let yaml = if is_yaml { parse_yaml(&content) } else { Ok(Value::Null) };
            let yaml = yaml.map_err(|reason| Error::invalid(format!("{path}: {reason}")))?;
            // Aliases make YAML larger than its text.
            bytes += content.len().max(yaml.to_string().len());
            if members.len() >= MEMBERS_MAX || bytes > MEMBERS_BYTES_MAX {
                return Err(Error::invalid(format!(
                    "the archive's metadata exceeds {MEMBERS_MAX} files or 16 MiB"
                )));
            }
            members.insert(path.to_owned(), Member { content: encode(&content), yaml });
            Ok(())
        };
        file.rewind()?;
        match self.archive {
            Archive::Tgz if !is_gzip(file)? => {
                return Err(Error::invalid("this is no tar archive with gzip"));
            }
            Archive::Tar | Archive::Tgz => archive::tar(file, size, &mut visit)?,
            Archive::Zip => archive::zip(file, &mut visit)?,
        }
        Ok(members)
    }
}

fn is_gzip(file: &File) -> Result<bool> {
    let mut magic = [0; 2];
    Ok(file.read_at(&mut magic, 0)? == 2 && magic == [0x1f, 0x8b])
}

fn matches_any(patterns: &[String], path: &str) -> bool {
    patterns.iter().any(|pattern| matches_pattern(pattern, path))
}

fn parse_yaml(content: &[u8]) -> Result<Value, String> {
    if content.len() > YAML_BYTES_MAX {
        return Err("it has more than 1 MiB".to_owned());
    }
    let latin1 = |_| content.iter().copied().map(char::from).collect::<String>();
    let text = gossamer_disk::text::decode(content).unwrap_or_else(latin1);
    Node::from_yaml_except(&text, &[]).map(with_numbers_as_text)
}

/// `appVersion: 1.0` would reach JavaScript and Go as 1.
fn with_numbers_as_text(node: Node) -> Value {
    match node {
        Node::Number(number) => number.to_string().into(),
        Node::List(items) => items.into_iter().map(with_numbers_as_text).collect(),
        Node::Object(entries) => {
            entries.into_iter().map(|(key, node)| (key, with_numbers_as_text(node))).collect()
        }
        Node::Null | Node::Bool(_) | Node::Text(_) => node.into_json(),
    }
}

#[cfg(test)]
mod tests;
