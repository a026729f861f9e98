//! The advisories of one directory. They stay compressed, and only the lines that matter are parsed. Pure.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::io::{self, Write as _};

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use gossamer_guards::source::{each_line, name_hash, shard_name};
use gossamer_guards::{Advisory, Severity};
use serde::Deserialize;
use serde_json::value::RawValue;

pub(crate) type Ids = HashSet<String>;

pub(crate) struct Table {
    pub(crate) directory: String,
    /// By the names of their layers.
    pub(crate) shards: BTreeMap<String, Bytes>,
    /// The records that this sync has replaced or added, with the aliases that they state.
    pub(crate) touched: Ids,
    /// The records that the directory's list has ceased to name.
    pub(crate) unlisted: Ids,
}

/// The fields of an advisory that are counted, without a copy.
#[derive(Deserialize)]
pub(crate) struct Head<'a> {
    #[serde(borrow)]
    pub(crate) package: Cow<'a, str>,
    #[serde(borrow)]
    pub(crate) ecosystem: Cow<'a, str>,
    pub(crate) id: &'a str,
    pub(crate) modified: i64,
    #[serde(borrow)]
    versions: &'a RawValue,
    pub(crate) severity: Severity,
    pub(crate) defect: Option<String>,
}

/// Records that replace those with their ids.
#[derive(Default)]
pub(crate) struct News {
    ids: Ids,
    aliases: Ids,
    shards: BTreeMap<String, GzEncoder<Vec<u8>>>,
}

impl Head<'_> {
    pub(crate) fn has_versions(&self) -> bool {
        self.versions.get() != "{}"
    }
}

impl News {
    pub(crate) fn add(&mut self, directory: &str, advisories: &[Advisory]) -> io::Result<()> {
        for advisory in advisories {
            let key = if advisory.package.is_empty() { &advisory.id } else { &advisory.package };
            let shard = self.shards.entry(shard_name(directory, name_hash(directory, key)));
            shard.or_insert_with(encoder).write_all(line_of(advisory)?.as_bytes())?;
            self.ids.insert(advisory.id.clone());
            self.aliases.extend(advisory.stated_aliases.iter().cloned());
        }
        Ok(())
    }
}

impl Table {
    pub(crate) fn new(directory: &str) -> Self {
        Self {
            directory: directory.to_owned(),
            shards: BTreeMap::new(),
            touched: Ids::new(),
            unlisted: Ids::new(),
        }
    }

    pub(crate) fn each_head(&self, mut visit: impl FnMut(Head<'_>)) -> io::Result<()> {
        let mut parse = |line: &str| Ok(serde_json::from_str(line).map(&mut visit)?);
        self.shards.values().try_for_each(|shard| each_line(shard, &mut parse))
    }

    /// When each record was modified.
    pub(crate) fn times(&self) -> io::Result<HashMap<String, i64>> {
        let mut times = HashMap::new();
        self.each_head(|head| times.extend([(head.id.to_owned(), head.modified)]))?;
        Ok(times)
    }

    /// Visits the advisories that have one of these ids, or name it. Returns the shards that have any.
    pub(crate) fn each_naming(&self, ids: &Ids, mut visit: impl FnMut(Advisory)) -> io::Result<Vec<String>> {
        let mut shards = Vec::new();
        for (name, shard) in &self.shards {
            let mut has_any = false;
            each_line(shard, &mut |line| {
                if names_any(line, ids) {
                    has_any = true;
                    visit(serde_json::from_str(line)?);
                }
                Ok(())
            })?;
            shards.extend(has_any.then(|| name.clone()));
        }
        Ok(shards)
    }

    /// Edits what [`each_naming`](Self::each_naming) has found. Returns whether anything has changed.
    pub(crate) fn edit(
        &mut self,
        shards: &[String],
        ids: &Ids,
        mut edit: impl FnMut(&mut Advisory),
    ) -> io::Result<bool> {
        let mut has_changed = false;
        for (_, shard) in self.shards.iter_mut().filter(|(name, _)| shards.contains(name)) {
            let before = lines(shard)?;
            let mut after = before.clone();
            for line in after.iter_mut().filter(|line| names_any(line, ids)) {
                let mut advisory = serde_json::from_str(line)?;
                edit(&mut advisory);
                *line = line_of(&advisory)?;
            }
            // A shard with the same advisories keeps its digest, and is not uploaded again.
            if after != before {
                *shard = pack(after)?;
                has_changed = true;
            }
        }
        Ok(has_changed)
    }

    pub(crate) fn merge(&mut self, News { ids, aliases, mut shards }: News) -> io::Result<()> {
        if ids.is_empty() {
            return Ok(());
        }
        for name in shards.keys() {
            self.shards.entry(name.clone()).or_insert(pack(Vec::new())?);
        }
        let is_replaced = |line: &str| {
            names_any(line, &ids) && serde_json::from_str(line).is_ok_and(|it: Head<'_>| ids.contains(it.id))
        };
        for (name, shard) in &mut self.shards {
            let mut lines = lines(shard)?;
            let replaced = lines.extract_if(.., |line| is_replaced(line)).count();
            if let Some(new) = shards.remove(name) {
                lines.extend(self::lines(&new.finish()?)?);
            } else if replaced == 0 {
                continue;
            }
            *shard = pack(lines)?;
        }
        self.touched.extend(ids.into_iter().chain(aliases));
        Ok(())
    }
}

/// An id has no character that JSON escapes.
fn names_any(line: &str, ids: &Ids) -> bool {
    line.split('"').any(|text| ids.contains(text))
}

fn lines(shard: &[u8]) -> io::Result<Vec<String>> {
    let mut lines = Vec::new();
    each_line(shard, &mut |line| {
        lines.push(line.to_owned());
        Ok(())
    })?;
    Ok(lines)
}

fn pack(mut lines: Vec<String>) -> io::Result<Bytes> {
    lines.sort_unstable();
    let mut packed = encoder();
    packed.write_all(lines.concat().as_bytes())?;
    Ok(packed.finish()?.into())
}

fn encoder() -> GzEncoder<Vec<u8>> {
    GzEncoder::new(Vec::new(), Compression::new(3))
}

fn line_of(advisory: &Advisory) -> io::Result<String> {
    Ok(serde_json::to_string(advisory)? + "\n")
}
