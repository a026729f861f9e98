//! After a sync has merged its news: withdraws, rates and counts the records that they touch. Pure.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io;

use bytes::Bytes;
use gossamer_guards::source::{Directory, NAMES, Source, name_hash};
use gossamer_guards::{Advisory, Severity};

use crate::aliases::Aliases;
use crate::directory::WITHOUT_ECOSYSTEM;
use crate::table::{Ids, Table};

/// How many records with a defect a directory names.
const PARTIAL_MAX: usize = 10;

/// By directory.
pub(crate) type Tables = BTreeMap<String, Table>;

/// The records that are touched, or that name a touched one.
#[derive(Default)]
struct Concerned {
    /// By directory.
    shards: BTreeMap<String, Vec<String>>,
    /// The ids of their aliases and upstreams that are not touched, and whose severities they need.
    further: Ids,
    /// The latest time of each in any directory, if some directory has lost a record.
    newest: HashMap<String, i64>,
    /// When each has lost its last ecosystem.
    withdrawn: HashMap<String, i64>,
}

/// Returns the contents of all layers. `names` is the stored layer [`NAMES`].
pub(crate) fn complete(
    source: &mut Source,
    mut tables: Tables,
    names: &[u8],
) -> io::Result<BTreeMap<String, Bytes>> {
    let mut changed = BTreeSet::new();
    let mut touched = Ids::new();
    for (name, table) in &mut tables {
        changed.extend((!table.touched.is_empty()).then(|| name.clone()));
        touched.extend(table.touched.drain().chain(table.unlisted.iter().cloned()));
    }
    let concerned = Concerned::find(&tables, &touched)?;
    let aliases = concerned.aliases(&tables, &touched)?;
    // A name that has lost its advisories stays, which costs a core only a look into its shard.
    let mut hashes: BTreeSet<_> = names.as_chunks().0.iter().copied().map(u32::from_be_bytes).collect();
    let mut contents = BTreeMap::new();
    for (name, mut table) in tables {
        let unlisted = std::mem::take(&mut table.unlisted);
        let shards = concerned.shards.get(&name).map_or(&[][..], Vec::as_slice);
        let is_edited = table.edit(shards, &touched, |advisory| {
            if concerned.has_left(advisory, &name, &unlisted) {
                *advisory = crate::osv::withdrawn(advisory.id.clone(), advisory.modified);
            } else if !advisory.package.is_empty() {
                aliases.complete(advisory);
            }
        })?;
        if is_edited || changed.contains(&name) {
            count(&table, source.directories.entry(name).or_default(), &mut hashes)?;
        }
        contents.append(&mut table.shards);
    }
    contents.insert(NAMES.to_owned(), hashes.into_iter().flat_map(u32::to_be_bytes).collect());
    Ok(contents)
}

impl Concerned {
    /// An advisory names its aliases at any depth, so one pass finds all of a vulnerability.
    fn find(tables: &Tables, touched: &Ids) -> io::Result<Self> {
        let mut found = Self::default();
        if touched.is_empty() {
            return Ok(found);
        }
        let has_unlisted = tables.values().any(|table| !table.unlisted.is_empty());
        for (name, table) in tables {
            let shards =
                table.each_naming(touched, |Advisory { id, modified, aliases, upstream, .. }| {
                    found
                        .further
                        .extend(aliases.into_iter().chain(upstream).filter(|id| !touched.contains(id)));
                    if has_unlisted {
                        let newest = found.newest.entry(id.clone()).or_insert(modified);
                        *newest = modified.max(*newest);
                    }
                    found.withdrawn.extend((name == WITHOUT_ECOSYSTEM).then_some((id, modified)));
                })?;
            found.shards.insert(name.clone(), shards);
        }
        Ok(found)
    }

    fn aliases(&self, tables: &Tables, touched: &Ids) -> io::Result<Aliases> {
        let mut aliases = Aliases::default();
        let all = touched.union(&self.further).cloned().collect();
        let is_concerned = |name: &String| self.shards.get(name).is_some_and(|shards| !shards.is_empty());
        for (name, table) in tables.iter().filter(|(name, _)| is_concerned(name) || !self.further.is_empty())
        {
            table.each_naming(&all, |advisory| {
                if !self.has_left(&advisory, name, &table.unlisted) {
                    aliases.add(&advisory);
                }
            })?;
        }
        Ok(aliases)
    }

    /// Whether a later edition has no ecosystem, or is in another directory only.
    fn has_left(&self, advisory: &Advisory, directory: &str, unlisted: &Ids) -> bool {
        let is_later = |times: &HashMap<String, i64>| {
            times.get(&advisory.id).is_some_and(|time| *time > advisory.modified)
        };
        directory != WITHOUT_ECOSYSTEM
            && (is_later(&self.withdrawn) || (unlisted.contains(&advisory.id) && is_later(&self.newest)))
    }
}

fn count(table: &Table, directory: &mut Directory, hashes: &mut BTreeSet<u32>) -> io::Result<()> {
    let mut rated = HashMap::<String, bool>::new();
    let mut without_effect = Ids::new();
    let mut partial = BTreeSet::new();
    table.each_head(|head| {
        let is_withdrawn = head.ecosystem.is_empty();
        if !is_withdrawn && (head.package.is_empty() || !head.has_versions()) {
            without_effect.insert(head.id.to_owned());
        }
        partial.extend(head.defect.as_ref().map(|defect| (head.modified, format!("{}: {defect}", head.id))));
        if !head.package.is_empty() {
            hashes.insert(name_hash(&table.directory, &head.package));
            if !directory.ecosystems.contains(&*head.ecosystem) {
                directory.ecosystems.insert(head.ecosystem.to_string());
            }
            *rated.entry(head.id.to_owned()).or_insert(true) &= head.severity != Severity::Unrated;
        }
    })?;
    directory.without_effect = without_effect.len() as u64;
    directory.advisories = rated.len() as u64;
    directory.unrated = rated.values().filter(|is_rated| !**is_rated).count() as u64;
    directory.partial = partial.len() as u64;
    directory.partial_records = partial.into_iter().rev().take(PARTIAL_MAX).map(|(_, line)| line).collect();
    Ok(())
}
