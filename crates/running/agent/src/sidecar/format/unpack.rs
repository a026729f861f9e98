//! Validates an archive and reads members of it for the program, whose standard library may lack tar, zip or YAML.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Cursor, Read, Seek};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use gossamer_drivers::manifest::Node;
use gossamer_format::multipart::Part;
use gossamer_format::{Error, Result, archive, yaml};
use gossamer_sdk::matches_pattern;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// Of the members that the program gets of one archive.
const MEMBERS_MAX: usize = 1000;
const MEMBERS_BYTES_MAX: usize = 16 << 20;
const YAML_BYTES_MAX: usize = 1 << 20;

/// Each inner archive may inflate as far as the outer one, so they are few, and hardly larger than that.
const INNER_ARCHIVES_MAX: usize = 16;
const INNER_RATIO_MAX: u64 = 4;
const INNER_BYTES_MIN: u64 = 1 << 20;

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
    /// The field of a form that has the archive. By default its first file.
    pub(super) part: Option<String>,
    /// For archives inside this one. Their `paths` match its members.
    #[serde(default)]
    inner: Vec<Unpack>,
}

/// The members that the program gets, by their paths.
#[derive(Default)]
struct Unpacked {
    members: BTreeMap<String, Member>,
    bytes: usize,
    inner_archives: Vec<String>,
    /// What the inner archives may still have together.
    inner_bytes_left: u64,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Archive {
    /// With any compression, or none.
    Tar,
    /// For clients that read only gzip.
    Tgz,
    Zip,
    /// Inside an archive: one compressed file.
    Compressed,
    /// The same, and it is parsed whatever its name.
    Yaml,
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
        if self.is_one_file() {
            return Err("compressed and yaml are only for entries of inner".to_owned());
        }
        for inner in &self.inner {
            if inner.part.is_some()
                || !inner.inner.is_empty()
                || (inner.is_one_file() && !inner.members.is_empty())
            {
                return Err("an entry of inner has neither part nor inner, and members only for tar or zip"
                    .to_owned());
            }
            inner.check_patterns()?;
        }
        self.check_patterns()
    }

    fn is_one_file(&self) -> bool {
        matches!(self.archive, Archive::Compressed | Archive::Yaml)
    }

    fn check_patterns(&self) -> Result<(), String> {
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
    pub(super) fn members(&self, body: &File, parts: &[Part]) -> Result<BTreeMap<String, Member>> {
        let is_meant =
            |part: &&Part| part.start == 0 || self.part.as_ref().is_none_or(|name| *name == part.name);
        let part = parts.iter().filter(is_meant).min_by_key(|part| part.filename.is_empty());
        let wanted = self.part.as_deref().unwrap_or("with a file");
        let part = part.ok_or_else(|| Error::invalid(format!("the form has no field {wanted}")))?;
        let mut unpacked = Unpacked {
            inner_bytes_left: INNER_RATIO_MAX * part.length + INNER_BYTES_MIN,
            ..Unpacked::default()
        };
        match self.archive {
            Archive::Zip => unpacked.read_zip(self, "", part.open(body)?)?,
            Archive::Tar | Archive::Tgz | Archive::Compressed | Archive::Yaml => {
                unpacked.read_tar(self, "", &mut part.open(body)?, part.length)?;
            }
        }
        Ok(unpacked.members)
    }
}

/// `prefix` is the path of an inner archive with a slash.
impl Unpacked {
    fn read_zip(&mut self, rule: &Unpack, prefix: &str, content: impl Read + Seek) -> Result<()> {
        archive::zip_in(content, &mut |found| self.visit(rule, prefix, found))
    }

    fn read_tar(&mut self, rule: &Unpack, prefix: &str, content: &mut dyn Read, size: u64) -> Result<()> {
        let mut magic = Vec::new();
        content.take(2).read_to_end(&mut magic)?;
        if matches!(rule.archive, Archive::Tgz) && magic != [0x1f, 0x8b] {
            return Err(Error::invalid("this is no tar archive with gzip"));
        }
        archive::tar(&mut magic.chain(content), size, &mut |found| self.visit(rule, prefix, found))
    }

    fn visit(&mut self, rule: &Unpack, prefix: &str, mut found: archive::Member<'_>) -> Result<()> {
        if found.path.len() > PATH_BYTES_MAX {
            return Err(Error::invalid(format!(
                "the archive has a path of more than {PATH_BYTES_MAX} bytes"
            )));
        }
        let inner = rule.inner.iter().find(|inner| inner.applies_to(found.path));
        if inner.is_none() && !matches_any(&rule.members, found.path) {
            return Ok(());
        }
        let path = format!("{prefix}{}", found.path);
        // A client could read something else than the program has seen.
        if !found.is_file || self.members.contains_key(&path) || self.inner_archives.contains(&path) {
            return Err(Error::invalid(format!("{path} must be in the archive once, and as a regular file")));
        }
        if let Some(inner) = inner {
            return self
                .read_inner(inner, path.clone(), found)
                .map_err(|error| Error::new(error.status(), format!("{path}: {error}")));
        }
        let content = found.bytes()?;
        let is_yaml = path.ends_with(".yaml") || path.ends_with(".yml");
        let yaml = if is_yaml { parse_yaml(&content) } else { Ok(Value::Null) };
        let yaml = yaml.map_err(|reason| Error::invalid(format!("{path}: {reason}")))?;
        self.add(path, &content, yaml)
    }

    fn read_inner(&mut self, rule: &Unpack, path: String, mut found: archive::Member<'_>) -> Result<()> {
        if self.inner_archives.len() == INNER_ARCHIVES_MAX || found.size > self.inner_bytes_left {
            return Err(Error::invalid("the archives inside the archive are too many, or inflate too much"));
        }
        self.inner_bytes_left -= found.size;
        self.inner_archives.push(path.clone());
        let prefix = format!("{path}/");
        match rule.archive {
            Archive::Tar | Archive::Tgz => self.read_tar(rule, &prefix, found.content, found.size),
            Archive::Zip => self.read_zip(rule, &prefix, Cursor::new(found.bytes()?)),
            Archive::Compressed => self.add(path, &found.decompressed()?, Value::Null),
            Archive::Yaml => {
                let content = found.decompressed()?;
                if content.len() > YAML_BYTES_MAX {
                    return Err(Error::invalid("it has more than 1 MiB"));
                }
                self.add(path, &content, serde_json::from_slice(&yaml::to_json(&content)?)?)
            }
        }
    }

    fn add(&mut self, path: String, content: &[u8], yaml: Value) -> Result<()> {
        // Aliases make YAML larger than its text.
        self.bytes += content.len().max(yaml.to_string().len());
        if self.members.len() >= MEMBERS_MAX || self.bytes > MEMBERS_BYTES_MAX {
            return Err(Error::invalid(format!(
                "the archive's metadata exceeds {MEMBERS_MAX} files or 16 MiB"
            )));
        }
        self.members.insert(path, Member { content: encode(content), yaml });
        Ok(())
    }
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
