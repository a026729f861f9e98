//! The advisories of one directory. They stay compressed, and only one shard at a time is unpacked. Pure.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::io::{self, Write as _};

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use gossamer_guards::Advisory;
use gossamer_guards::source::{name_hash, read_shard, shard_name};

pub(crate) struct Table {
    pub(crate) directory: String,
    /// By the names of their layers.
    pub(crate) shards: BTreeMap<String, Bytes>,
}

/// Records that replace those with their ids.
#[derive(Default)]
pub(crate) struct News {
    ids: HashSet<String>,
    shards: BTreeMap<String, GzEncoder<Vec<u8>>>,
}

impl News {
    pub(crate) fn add(&mut self, directory: &str, advisories: &[Advisory]) -> io::Result<()> {
        for advisory in advisories {
            let key = if advisory.package.is_empty() { &advisory.id } else { &advisory.package };
            let shard = self.shards.entry(shard_name(directory, name_hash(directory, key)));
            write_line(shard.or_insert_with(encoder), advisory)?;
            self.ids.insert(advisory.id.clone());
        }
        Ok(())
    }
}

impl Table {
    pub(crate) fn new(directory: &str) -> Self {
        Self { directory: directory.to_owned(), shards: BTreeMap::new() }
    }

    /// When each record was modified.
    pub(crate) fn times(&self) -> io::Result<HashMap<String, i64>> {
        let mut times = HashMap::new();
        for shard in self.shards.values() {
            times.extend(read_shard(shard, None)?.into_iter().map(|it| (it.id, it.modified)));
        }
        Ok(times)
    }

    pub(crate) fn merge(&mut self, News { ids, mut shards }: News) -> anyhow::Result<()> {
        if ids.is_empty() {
            return Ok(());
        }
        for name in shards.keys() {
            self.shards.entry(name.clone()).or_insert(pack(&[])?);
        }
        self.rewrite(|name, advisories| {
            advisories.retain(|advisory| !ids.contains(&advisory.id));
            if let Some(new) = shards.remove(name) {
                advisories.extend(read_shard(&new.finish()?, None)?);
            }
            Ok(())
        })
    }

    pub(crate) fn edit(&mut self, mut edit: impl FnMut(&mut Advisory)) -> anyhow::Result<()> {
        self.rewrite(|_, advisories| {
            advisories.iter_mut().for_each(&mut edit);
            Ok(())
        })
    }

    /// A shard with the same advisories keeps its digest, and is not uploaded again.
    fn rewrite(
        &mut self,
        mut change: impl FnMut(&str, &mut Vec<Advisory>) -> io::Result<()>,
    ) -> anyhow::Result<()> {
        for (name, shard) in &mut self.shards {
            let before = read_shard(shard, None)?;
            let mut after = before.clone();
            change(name, &mut after)?;
            after.sort_by(|one, other| (&one.package, &one.id).cmp(&(&other.package, &other.id)));
            if after != before {
                *shard = pack(&after)?;
            }
        }
        Ok(())
    }
}

fn pack(advisories: &[Advisory]) -> io::Result<Bytes> {
    let mut packed = encoder();
    advisories.iter().try_for_each(|advisory| write_line(&mut packed, advisory))?;
    Ok(packed.finish()?.into())
}

fn encoder() -> GzEncoder<Vec<u8>> {
    GzEncoder::new(Vec::new(), Compression::new(3))
}

fn write_line(packed: &mut GzEncoder<Vec<u8>>, advisory: &Advisory) -> io::Result<()> {
    let mut line = serde_json::to_vec(advisory)?;
    line.push(b'\n');
    packed.write_all(&line)
}
