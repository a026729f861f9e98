//! Reads and writes the table `identities`.

use std::collections::HashMap;

use gossamer_oci::{Digest, RepositoryName};

use super::Applied;
use super::column::{parsed, signed, unsigned};
use super::file_rows::text;
use super::sql::{self, Batch, Connection, Row, params};
use crate::identity::{Identity, Origin, Release};

/// The identities of some manifests of one repository.
pub(crate) type Identities = HashMap<Digest, Identity>;

/// Manifests in one slice: other writes wait for it, on the order of ten milliseconds.
const SLICE: usize = 256;

/// A manifest, and whether it has its row.
pub(crate) struct Pushed {
    pub(crate) sequence: u64,
    pub(crate) digest: Digest,
    pub(crate) is_identified: bool,
}

pub(super) fn read(
    connection: &Connection,
    repository: &RepositoryName,
    manifests: &[Digest],
) -> sql::Result<Identities> {
    let sql = "SELECT origin, package, version, source, source_version FROM identities
        WHERE repository = (SELECT id FROM repositories WHERE name = ?1) AND manifest = ?2";
    let mut reads = Batch::<Identities>::default();
    for manifest in manifests {
        reads.query(sql, params![repository.as_str(), manifest.to_string()], move |all, row| {
            all.insert(*manifest, identity(row)?);
            Ok(())
        });
    }
    reads.run(connection)
}

fn identity(row: &Row<'_>) -> sql::Result<Identity> {
    let origin: String = row.get("origin")?;
    let origin = Origin::ALL.into_iter().find(|known| known.as_str() == origin);
    Ok(Identity {
        package: release(row, "package", "version")?,
        source: release(row, "source", "source_version")?,
        origin: origin.ok_or_else(|| sql::Error::invalid("a file has an unknown origin"))?,
    })
}

fn release(row: &Row<'_>, name: &str, version: &str) -> sql::Result<Option<Release>> {
    Ok(text(row, name)?.zip(text(row, version)?).map(|(name, version)| Release { name, version }))
}

/// Leaves out a manifest that is not stored, or that has its row.
pub(super) fn insert(writes: &mut Batch<'_>, repository: &RepositoryName, identities: &Identities) {
    let sql = "INSERT INTO identities (repository, manifest, origin, package, version, source, source_version)
        SELECT repository, digest, ?3, ?4, ?5, ?6, ?7 FROM manifests
        WHERE repository = (SELECT id FROM repositories WHERE name = ?1) AND digest = ?2 ON CONFLICT DO NOTHING";
    for (manifest, Identity { package, source, origin }) in identities {
        let (package, version) = package.as_ref().map(columns).unzip();
        let (source, source_version) = source.as_ref().map(columns).unzip();
        let manifest = manifest.to_string();
        writes.execute(
            sql,
            params![repository.as_str(), manifest, origin.as_str(), package, version, source, source_version],
        );
    }
}

fn columns(release: &Release) -> (&[u8], &[u8]) {
    (release.name.as_bytes(), release.version.as_bytes())
}

pub(super) fn put(
    connection: &Connection,
    repository: &RepositoryName,
    identities: &Identities,
) -> sql::Result<Applied> {
    let mut writes = Batch::default();
    insert(&mut writes, repository, identities);
    writes.run(connection)?;
    Ok(Applied::default())
}

pub(super) fn parts_pushed_since(connection: &Connection, first: u64) -> sql::Result<Vec<RepositoryName>> {
    let sql = "SELECT r.name FROM repositories r WHERE r.name > 'artifacts/' AND r.name < 'artifacts0'
        AND (SELECT max(m.sequence) FROM manifests m WHERE m.repository = r.id) >= ?1";
    connection.prepare_cached(sql)?.query_map([signed(first)], |row| parsed(row, "name"))?.collect()
}

pub(super) fn slice(
    connection: &Connection,
    repository: &RepositoryName,
    (sequence, digest): &(u64, String),
) -> sql::Result<Vec<Pushed>> {
    let sql = format!(
        "SELECT m.sequence, m.digest,
            (SELECT i.origin FROM identities i WHERE i.repository = m.repository AND i.manifest = m.digest) AS origin
        FROM manifests m
        WHERE m.repository = (SELECT id FROM repositories WHERE name = ?1)
            AND m.sequence >= ?2 AND (m.sequence > ?2 OR m.digest > ?3)
        ORDER BY m.sequence, m.digest LIMIT {SLICE}"
    );
    let manifest = |row: &Row<'_>| {
        let is_identified = row.get_ref("origin")?.as_str_or_null()?.is_some();
        Ok(Pushed { sequence: unsigned(row, "sequence")?, digest: parsed(row, "digest")?, is_identified })
    };
    let select = connection.prepare_cached(&sql)?;
    select.query_map(params![repository.as_str(), signed(*sequence), digest.as_str()], manifest)?.collect()
}
