//! Reads and writes the table `released`. Each transaction that sets a tag asks [`admit`].

use std::collections::{BTreeSet, HashMap};

use gossamer_oci::files::released::{Query, Released, Selection};
use gossamer_oci::files::{Name, Package, Source, is_tag_of};
use gossamer_oci::{Digest, Manifest, RepositoryName, Tag};
use time::OffsetDateTime;

use super::column::{limit, maybe_parsed, microseconds, parsed};
use super::file_rows::{self, text};
use super::identities::Identities;
use super::sql::{self, Batch, Connection, Optional, Row, params};
use crate::identity::Origin;
use crate::identity::layouts;
use crate::released::{self, Holder, NameTaken, Records, Whereabouts};
use crate::{Error, StoredManifest};

/// The key of the row that stands for a whole part.
const WHOLE: &str = "";

/// Whether the row `n` is that of an own file which is stored.
const IS_STORED: &str = "EXISTS (SELECT 1 FROM tags t WHERE t.repository = (SELECT id FROM repositories WHERE name = ?1) AND t.name = n.key)";

/// Whether the row `n` has the standard name of an RPM which is stored under another.
const IS_RENAMED: &str =
    "EXISTS (SELECT 1 FROM files f WHERE f.repository = (SELECT id FROM repositories WHERE name = ?1)
    AND f.package = n.package AND f.digest = n.digest)";

/// What a part does about its names.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Keeps,
    /// Its settings let an upload replace an RPM. The records follow, for the time when they no longer do.
    Replaces,
    Mirrors,
}

/// What some tags have now, and what their names have had.
#[derive(Default)]
struct Present {
    /// The file that each tag names.
    stored: HashMap<Tag, (Name, Digest)>,
    records: HashMap<Tag, Released>,
}

/// The rows that one transaction writes for one part.
pub(super) struct Recording<'a> {
    part: &'a RepositoryName,
    at: i64,
    writes: Batch<'static>,
    /// Each is written once: PostgreSQL would keep every version of its row until the commit.
    packages: HashMap<Tag, Released>,
    arrived: BTreeSet<Package>,
    is_empty: bool,
}

/// Refuses other content for a released name. `puts` are the tags that change. It reads what they have before that, and
/// writes nothing: the caller finishes the inner result together with the tags.
pub(super) fn admit<'a>(
    connection: &Connection,
    part: &'a RepositoryName,
    puts: &[(&Tag, &StoredManifest)],
    identities: &Identities,
    at: OffsetDateTime,
) -> sql::Result<Result<Recording<'a>, Error>> {
    let mut recording = Recording::new(part, microseconds(at));
    let Some(holder) = Holder::of(part).filter(|_| !puts.is_empty()) else { return Ok(Ok(recording)) };
    let mode = mode(connection, part, holder)?;
    if mode == Mode::Mirrors {
        return Ok(Ok(recording));
    }
    let mut keys = Vec::with_capacity(puts.len());
    let mut offers = Vec::with_capacity(puts.len());
    for (tag, stored) in puts {
        let files = Source { tag, digest: stored.digest, manifest: &stored.manifest, time: at }.files();
        let records = holder.records(part, &files);
        if let Some(key) = holder.key(part, tag, &files) {
            keys.push(((*tag).clone(), key));
            offers.push((&stored.manifest, records.file.clone().filter(|_| holder == Holder::Rpms)));
        }
        if let Some(alias) = &records.alias {
            keys.push((alias.key.clone(), alias.key.clone()));
            offers.push((&stored.manifest, Some(alias.clone())));
        }
        // A copy of a mirror's RPM does not always say so itself.
        let origin = identities.get(&stored.digest).map(|identity| identity.origin);
        if holder != Holder::Rpms || origin != Some(Origin::Mirrored) {
            recording.add(records);
        }
    }
    if mode == Mode::Replaces {
        return Ok(Ok(recording));
    }
    let mut present = Present::read(connection, part, &keys)?;
    let mut offered = BTreeSet::new();
    for ((tag, key), (manifest, of_rpm)) in keys.iter().zip(offers) {
        if let Some(record) = present.contradicted(part, tag, key, manifest) {
            let whereabouts = if present.stored.contains_key(tag) {
                Whereabouts::Stored
            } else if offered.contains(key) {
                Whereabouts::InSameChange
            } else {
                Whereabouts::Recorded
            };
            let taken = NameTaken { part: part.clone(), record, whereabouts };
            return Ok(Err(Error::NameTaken(Box::new(taken))));
        }
        // A later file of this change can be another build under another name.
        if let Some(record) = of_rpm
            && present.records.insert(key.clone(), record).is_none()
        {
            offered.insert(key);
        }
    }
    Ok(Ok(recording))
}

/// Records the files and tombstones that a catalog had before it had the table.
pub(super) fn fill(connection: &Connection) -> sql::Result<()> {
    let sql = "SELECT id, name FROM repositories WHERE name > 'artifacts/' AND name < 'artifacts0'";
    let read = |row: &Row<'_>| Ok((row.get::<i64>("id")?, parsed::<RepositoryName>(row, "name")?));
    let at = connection.clock()?;
    for found in connection.prepare_cached(sql)?.query_map(params![], read)? {
        let (id, part) = found?;
        let Some(holder) = Holder::of(&part) else { continue };
        if mode(connection, &part, holder)? == Mode::Mirrors {
            continue;
        }
        let mut first = 0;
        loop {
            // The oldest come first, so of the files of several upstreams the one that was fetched last counts.
            let slice = file_rows::derive_slice(connection, id, first)?;
            let Some(last) = slice.last() else { break };
            first = last.sequence + 1;
            let mut recording = Recording::new(&part, at);
            for derived in &slice {
                recording.add(holder.records(&part, &derived.files));
            }
            recording.finish(connection)?;
        }
    }
    Ok(())
}

/// One page, in the order of the keys.
pub(super) fn list(
    connection: &Connection,
    part: &RepositoryName,
    query: &Query,
) -> sql::Result<Vec<Released>> {
    let select = |condition: &str| {
        format!(
            "SELECT key, name, package, version, digest FROM released n
            WHERE repository = ?1 AND key > ?2 AND {condition} ORDER BY key LIMIT ?3"
        )
    };
    let gone = |condition: &str| select(&format!("{condition} NOT {IS_STORED}"));
    if query.selection == Selection::Binding
        && let Some(holder) = Holder::of(part)
        && mode(connection, part, holder)? != Mode::Keeps
    {
        return Ok(Vec::new());
    }
    let (part, most) = (part.as_str(), limit(Query::RECORDS_MAX));
    let after = query.after.as_ref().map_or(WHOLE, Tag::as_str);
    let found = match &query.selection {
        Selection::All => {
            connection.prepare_cached(&gone(""))?.query_map(params![part, after, most], record)?
        }
        Selection::Package(package) => connection
            .prepare_cached(&gone("package = ?4 AND"))?
            .query_map(params![part, after, most, package.as_str().as_bytes()], record)?,
        Selection::Key(key) => connection
            .prepare_cached(&gone("key = ?4 AND"))?
            .query_map(params![part, after, most, key.as_str()], record)?,
        Selection::Binding => connection
            .prepare_cached(&select("digest IS NOT NULL"))?
            .query_map(params![part, after, most], record)?,
    };
    found.collect()
}

/// Deletes records, except those of own files that are stored. Returns their number.
pub(super) fn forget(
    connection: &Connection,
    part: &RepositoryName,
    keys: &[Tag],
    at: OffsetDateTime,
) -> sql::Result<u64> {
    let is_renamed = if Holder::of(part) == Some(Holder::Rpms) { IS_RENAMED } else { "FALSE" };
    let delete = format!(
        "DELETE FROM released AS n WHERE repository = ?1 AND key = ?2 AND NOT {IS_STORED} AND NOT {is_renamed}
        RETURNING package"
    );
    let mut count = 0;
    let mut changed = BTreeSet::from([WHOLE.to_owned()]);
    for key in keys {
        let read = |row: &Row<'_>| text::<Package>(row, "package");
        for package in connection.prepare_cached(&delete)?.query_map([part.as_str(), key.as_str()], read)? {
            count += 1;
            changed.extend(package?.map(|package| released::package_key(&package).to_string()));
        }
    }
    let mut writes = Batch::<()>::default();
    for key in changed {
        let sql = "UPDATE released SET changed = ?3 WHERE repository = ?1 AND key = ?2";
        writes.execute(sql, params![part.as_str(), key, microseconds(at)]);
    }
    let sql = "DELETE FROM released WHERE repository = ?1 AND key = ''
        AND NOT EXISTS (SELECT 1 FROM released n WHERE n.repository = ?1 AND n.key > '')";
    writes.execute(sql, [part.as_str()]);
    writes.run(connection)?;
    Ok(count)
}

/// When the records of a package, or else of the whole part, have last changed. None if there are none.
pub(super) fn changed(
    connection: &Connection,
    part: &RepositoryName,
    package: Option<&Package>,
) -> sql::Result<Option<i64>> {
    let key = package.map(released::package_key);
    let key = key.as_ref().map_or(WHOLE, Tag::as_str);
    let sql = "SELECT changed FROM released WHERE repository = ?1 AND key = ?2";
    connection.query_row(sql, [part.as_str(), key], |row| row.get("changed")).optional()
}

fn mode(connection: &Connection, part: &RepositoryName, holder: Holder) -> sql::Result<Mode> {
    let place = if holder == Holder::Rpms { layouts::mirror_settings(part) } else { None };
    let Some((place, tag)) = place else { return Ok(Mode::Keeps) };
    let sql = "SELECT m.media_type, c.bytes FROM repositories r
        JOIN tags t ON t.repository = r.id AND t.name = ?2
        JOIN manifests m ON m.repository = r.id AND m.digest = t.digest
        JOIN contents c ON c.digest = m.digest
        WHERE r.name = ?1";
    let settings = connection.query_row(sql, [place.as_str(), &tag.to_string()], |row| {
        Ok(Manifest::parse(&row.get::<Vec<u8>>("bytes")?, Some(&parsed(row, "media_type")?)).ok())
    });
    Ok(match settings.optional()?.flatten() {
        Some(settings) if layouts::is_mirror(&settings) => Mode::Mirrors,
        Some(settings) if layouts::replaces_rpms(&settings) => Mode::Replaces,
        Some(_) | None => Mode::Keeps,
    })
}

fn record(row: &Row<'_>) -> sql::Result<Released> {
    Ok(Released {
        key: parsed(row, "key")?,
        name: name(row)?,
        package: text(row, "package")?,
        version: text(row, "version")?,
        digest: maybe_parsed(row, "digest")?,
    })
}

fn name(row: &Row<'_>) -> sql::Result<Name> {
    text(row, "name")?.ok_or_else(|| sql::Error::invalid("a file has no name"))
}

// === impl Present ===

impl Present {
    fn read(connection: &Connection, part: &RepositoryName, keys: &[(Tag, Tag)]) -> sql::Result<Self> {
        let of_tag = "SELECT tag, name, digest FROM files
            WHERE repository = (SELECT id FROM repositories WHERE name = ?1) AND tag = ?2 AND layer = 0";
        let of_key =
            "SELECT key, name, package, version, digest FROM released WHERE repository = ?1 AND key = ?2";
        let mut reads = Batch::<Self>::default();
        for (tag, key) in keys {
            reads.query(of_tag, [part.as_str(), tag.as_str()], |present, row| {
                present.stored.insert(parsed(row, "tag")?, (name(row)?, parsed(row, "digest")?));
                Ok(())
            });
            reads.query(of_key, [part.as_str(), key.as_str()], |present, row| {
                let record = record(row)?;
                present.records.insert(record.key.clone(), record);
                Ok(())
            });
        }
        reads.run(connection)
    }

    /// The record that forbids the tag to get this manifest. Pure.
    fn contradicted(&self, part: &RepositoryName, tag: &Tag, key: &Tag, new: &Manifest) -> Option<Released> {
        let stored = self.stored.get(tag);
        // Only the file's facts change, as when it is yanked.
        if stored.is_some_and(|(_, digest)| released::has_content(part, new, *digest)) {
            return None;
        }
        let record = match (self.records.get(key), stored) {
            (Some(record), _) => record.clone(),
            // An RPM that has come from a mirror has no record, and is not replaced either.
            (None, Some((name, digest)))
                if Holder::of(part) == Some(Holder::Rpms) && is_tag_of(tag, name.as_str()) =>
            {
                released::of_rpm(tag.clone(), name.clone(), *digest)
            }
            (None, _) => return None,
        };
        if released::has_content(part, new, record.digest?) { None } else { Some(record) }
    }
}

// === impl Recording ===

impl<'a> Recording<'a> {
    fn new(part: &'a RepositoryName, at: i64) -> Self {
        Self {
            part,
            at,
            writes: Batch::default(),
            packages: HashMap::new(),
            arrived: BTreeSet::new(),
            is_empty: true,
        }
    }

    fn add(&mut self, Records { file, is_deleted, package, alias }: Records) {
        self.arrived.extend(file.iter().chain(&package).filter_map(|record| record.package.clone()));
        for record in file.into_iter().chain(alias) {
            self.write(&record, !is_deleted);
        }
        self.packages.extend(package.map(|record| (record.key.clone(), record)));
    }

    fn write(&mut self, Released { key, name, package, version, digest }: &Released, replaces: bool) {
        let sql = if replaces {
            "INSERT INTO released VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)
            ON CONFLICT (repository, key) DO UPDATE SET digest = excluded.digest, changed = excluded.changed,
                package = coalesce(released.package, excluded.package),
                version = coalesce(released.version, excluded.version)"
        } else {
            "INSERT INTO released VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7) ON CONFLICT DO NOTHING"
        };
        let package = package.as_ref().map(|package| package.as_str().as_bytes());
        let version = version.as_ref().map(|version| version.as_str().as_bytes());
        let digest = digest.map(|digest| digest.to_string());
        let (part, name) = (self.part.as_str(), name.as_str().as_bytes());
        self.writes
            .execute(sql, params![part, key.as_str(), name, package, version, digest.as_deref(), self.at]);
        self.is_empty = false;
    }

    /// Returns the packages that have got a file.
    pub(super) fn finish(mut self, connection: &Connection) -> sql::Result<BTreeSet<Package>> {
        for record in std::mem::take(&mut self.packages).into_values() {
            self.write(&record, true);
        }
        if !self.is_empty {
            let sql = "INSERT INTO released (repository, key, changed) VALUES (?1, ?2, ?3)
                ON CONFLICT (repository, key) DO UPDATE SET changed = excluded.changed";
            self.writes.execute(sql, params![self.part.as_str(), WHOLE, self.at]);
        }
        self.writes.run(connection)?;
        Ok(self.arrived)
    }
}

#[cfg(test)]
mod tests;
