//! Reads what goes with some manifests, in a number of round trips that does not grow with theirs.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_oci::attachments::{name_of, named_after};
use gossamer_oci::files::TITLE;
use gossamer_oci::{Digest, Manifest, RepositoryName, Tag};

use crate::catalog::ManifestRow;
use crate::catalog::column::{limit, maybe_parsed, parsed, unsigned};
use crate::catalog::sql::{self, Batch, Connection, Row, params};
use crate::retention::cascade::{Cascade, Described, Occasion};

/// How deep attachments of attachments are followed. The signature of a report in an index of referrers is at 4.
const DEPTH_MAX: usize = 16;

type Found = BTreeMap<Digest, Described>;

const MANIFEST: &str = "SELECT artifact_type, (SELECT length(bytes) FROM contents WHERE digest = ?2) AS size,
        (SELECT count(*) FROM referrers f WHERE f.repository = ?1 AND f.digest = ?2) AS subjects
    FROM manifests WHERE repository = ?1 AND digest = ?2";

const TAGS: &str = "SELECT t.name,
        (SELECT f.name FROM files f WHERE f.repository = ?1 AND f.tag = t.name ORDER BY f.layer LIMIT 1) AS file
    FROM tags t WHERE t.repository = ?1 AND t.digest = ?2";

const RELATED: &str = "SELECT 'reference' AS kind, target AS digest FROM manifest_references
        WHERE repository = ?1 AND manifest = ?2
    UNION ALL SELECT 'parent', manifest FROM manifest_references WHERE repository = ?1 AND target = ?2
    UNION ALL SELECT 'referrer', digest FROM referrers WHERE repository = ?1 AND subject = ?2";

/// A file is yanked a few times at most. Content with more manifests is that of many files.
const SHARERS: &str = "SELECT manifest FROM manifest_references WHERE repository = ?1 AND target = (
        SELECT b.digest FROM manifest_references r CROSS JOIN blobs b
        WHERE r.repository = ?1 AND r.manifest = ?2 AND b.digest = r.target AND b.size > 0
        ORDER BY b.size DESC LIMIT 1)
    LIMIT 17";
const SHARERS_MAX: usize = 16;

pub(in crate::catalog::sql_catalog) fn cascade(
    connection: &Connection,
    (repository, id): (&RepositoryName, i64),
    roots: &[Digest],
    occasion: Occasion,
) -> sql::Result<Cascade> {
    let depth = if occasion == Occasion::Planned { 1 } else { DEPTH_MAX };
    let mut described = Found::new();
    let mut unread: BTreeSet<Digest> = roots.iter().copied().collect();
    for level in 0..depth {
        let are_files = level == 0 && occasion != Occasion::Planned && repository.plugin().is_some();
        let found = describe(connection, id, &unread, are_files)?;
        unread = found.values().flat_map(leads_to).collect();
        described.extend(found);
        unread.retain(|digest| !described.contains_key(digest));
    }
    add_titles(connection, id, &mut described)?;
    let mut cascade = Cascade::of(roots, occasion, described);
    cascade.blobs = freed_blobs(connection, id, &cascade)?;
    Ok(cascade)
}

fn leads_to(manifest: &Described) -> impl Iterator<Item = Digest> {
    let named = manifest.named.iter().map(|(_, digest)| digest);
    named.chain(&manifest.referrers).chain(&manifest.sharers).copied()
}

fn describe(
    connection: &Connection,
    id: i64,
    digests: &BTreeSet<Digest>,
    are_files: bool,
) -> sql::Result<Found> {
    let mut reads = Batch::<Found>::default();
    for &digest in digests {
        let text = digest.to_string();
        reads.query(MANIFEST, params![id, text], move |found, row| {
            let manifest = Described {
                routed_by: maybe_parsed(row, "artifact_type")?,
                size: unsigned(row, "size")?,
                has_subject: unsigned(row, "subjects")? > 0,
                ..Described::default()
            };
            found.insert(digest, manifest);
            Ok(())
        });
        reads.query(TAGS, params![id, text], adding(digest, add_tag));
        reads.query(RELATED, params![id, text], adding(digest, add_related));
        let name = name_of(&digest);
        let sql = "SELECT name, digest FROM tags WHERE repository = ?1 AND name >= ?2 AND name < ?3";
        reads.query(sql, params![id, name, format!("{name}~")], adding(digest, add_named));
        if are_files {
            reads.query(SHARERS, params![id, text], adding(digest, add_sharer));
        }
    }
    let mut found = reads.run(connection)?;
    for (digest, manifest) in &mut found {
        let is_common = manifest.sharers.len() > SHARERS_MAX;
        manifest.sharers.retain(|sharer| sharer != digest && !is_common);
        manifest.named.retain(|(tag, _)| named_after(tag) == Some(name_of(digest).as_str()));
    }
    Ok(found)
}

/// Two files can have the same bytes, and only their titles tell them from two manifests of one file.
fn add_titles(connection: &Connection, id: i64, described: &mut Found) -> sql::Result<()> {
    let sharing = described.iter().filter(|(_, manifest)| !manifest.sharers.is_empty());
    let sharing: BTreeSet<_> =
        sharing.flat_map(|(digest, manifest)| manifest.sharers.iter().chain([digest])).copied().collect();
    if sharing.is_empty() {
        return Ok(());
    }
    let mut reads = Batch::<BTreeMap<Digest, Option<String>>>::default();
    let sql = "SELECT m.digest, m.media_type, c.bytes FROM manifests m JOIN contents c ON c.digest = m.digest
        WHERE m.repository = ?1 AND m.digest = ?2";
    for digest in sharing {
        reads.query(sql, params![id, digest.to_string()], move |titles, row| {
            titles.insert(digest, title(super::manifest_row(row)?));
            Ok(())
        });
    }
    for (digest, title) in reads.run(connection)? {
        described.entry(digest).and_modify(|manifest| manifest.title = title);
    }
    Ok(())
}

fn title(row: ManifestRow) -> Option<String> {
    let manifest = Manifest::parse(&row.content, Some(&row.media_type)).ok()?;
    manifest.layers().first()?.annotations.get(TITLE).cloned()
}

/// Adds each row to the manifest, if that exists.
fn adding(
    digest: Digest,
    add: fn(&mut Described, &Row<'_>) -> sql::Result<()>,
) -> impl Fn(&mut Found, &Row<'_>) -> sql::Result<()> {
    move |found, row| found.get_mut(&digest).map_or(Ok(()), |manifest| add(manifest, row))
}

fn add_tag(manifest: &mut Described, row: &Row<'_>) -> sql::Result<()> {
    let file = row.get::<Option<Vec<u8>>>("file")?.and_then(|name| String::from_utf8(name).ok());
    manifest.tags.push((parsed(row, "name")?, file));
    Ok(())
}

fn add_related(manifest: &mut Described, row: &Row<'_>) -> sql::Result<()> {
    let digest = parsed(row, "digest")?;
    match row.get_ref("kind")?.as_str()? {
        "parent" => manifest.parents.push(digest),
        "referrer" => manifest.referrers.push(digest),
        _ => drop(manifest.references.insert(digest)),
    }
    Ok(())
}

fn add_named(manifest: &mut Described, row: &Row<'_>) -> sql::Result<()> {
    manifest.named.push((parsed::<Tag>(row, "name")?, parsed(row, "digest")?));
    Ok(())
}

fn add_sharer(manifest: &mut Described, row: &Row<'_>) -> sql::Result<()> {
    manifest.sharers.push(parsed(row, "manifest")?);
    Ok(())
}

/// The blobs that only these manifests reference. Counting stops at the first other one, since all files share their
/// empty config.
fn freed_blobs(
    connection: &Connection,
    id: i64,
    cascade: &Cascade,
) -> sql::Result<Vec<(Digest, u64, Digest)>> {
    let sql = "SELECT (SELECT size FROM blobs WHERE digest = ?2) AS size FROM blob_links
        WHERE repository = ?1 AND digest = ?2 AND NOT EXISTS (
            SELECT 1 FROM manifest_references r WHERE r.repository = ?1 AND r.target = ?2 LIMIT 1 OFFSET ?3)";
    let mut reads = Batch::<Vec<_>>::default();
    for (blob, (count, manifest)) in cascade.references() {
        reads.query(sql, params![id, blob.to_string(), limit(count)], move |freed, row| {
            freed.push((blob, unsigned(row, "size")?, manifest));
            Ok(())
        });
    }
    reads.run(connection)
}
