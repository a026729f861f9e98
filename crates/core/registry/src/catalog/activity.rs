//! Reads and writes the tables `pushes` and `downloads`.
//!
//! In `downloads`, `content` is the digest of a file, or empty for the manifest. Three words stand there in rows without
//! a total: `used` has the time of the last request that was no download, `restored` keeps clean-ups from the manifest, and
//! `spared` keeps a later scan from replacing it.

use gossamer_events::Origin;
use gossamer_oci::{Digest, RepositoryName, Tag};
use time::OffsetDateTime;

use super::column::{microseconds, signed, time, unsigned};
use super::sql::{self, Batch, Connection, Optional, params};
use crate::audit::Requester;

/// Adds the rows of a query to `downloads`, so that cores need not know of each other.
macro_rules! add {
    ($select:expr) => {
        concat!(
            "INSERT INTO downloads (repository, manifest, content, total, latest) ",
            $select,
            " ON CONFLICT (repository, manifest, content) DO UPDATE SET total = downloads.total + excluded.total,
                latest = CASE WHEN excluded.latest > downloads.latest THEN excluded.latest ELSE downloads.latest END"
        )
    };
}

/// Adds the condition that the manifests `?2` and `?3` of the repository `?1` name the same blobs, and that `?2` has one tag.
macro_rules! if_same_content {
    ($statement:literal) => {
        concat!(
            $statement,
            " AND NOT EXISTS (SELECT 1 FROM (
                SELECT target FROM manifest_references WHERE repository = ?1 AND manifest = ?2
                UNION ALL SELECT target FROM manifest_references WHERE repository = ?1 AND manifest = ?3
            ) named GROUP BY target HAVING count(*) = 1)
            AND (SELECT count(*) FROM (SELECT 1 FROM tags WHERE repository = ?1 AND digest = ?2 LIMIT 2) own) = 1"
        )
    };
}

/// What has happened to a manifest, or to one of its files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Activity {
    /// `None` if an older release has stored it, or a collection was undone.
    pub pusher: Option<Pusher>,
    /// The pusher's time. Without one, that of the last push.
    pub pushed: OffsetDateTime,
    pub downloads: Option<Downloads>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pusher {
    pub principal: String,
    /// The one that acted for the principal.
    pub plugin: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Downloads {
    pub total: u64,
    pub latest: OffsetDateTime,
}

/// What was downloaded. `T` is a tag, or a reference to one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Served<T> {
    Manifest(Digest),
    /// The content of the file with this tag.
    File(Digest, T),
    /// Content that was asked for by its digest. It counts for one of the files that have it.
    Content(Digest),
}

/// Downloads that are not in the catalog yet. With a total of 0, it stands for other uses.
#[derive(Clone, Debug)]
pub(crate) struct Counted {
    pub(crate) repository: RepositoryName,
    pub(crate) served: Served<Tag>,
    pub(crate) downloads: Downloads,
}

impl Pusher {
    pub(super) fn of(origin: &Origin, requester: Option<&Requester>) -> Self {
        match origin {
            Origin::External { principal } => Self { principal: principal.clone(), plugin: None },
            Origin::Plugin { name } => {
                let own = format!("plugin/{name}");
                let user = requester.map(|requester| requester.user.clone()).filter(|user| *user != own);
                Self { plugin: user.is_some().then(|| name.to_string()), principal: user.unwrap_or(own) }
            }
        }
    }
}

impl Downloads {
    pub(crate) fn plus(self, other: Self) -> Self {
        Self { total: self.total.saturating_add(other.total), latest: self.latest.max(other.latest) }
    }
}

impl Served<&Tag> {
    pub(crate) fn cloned(self) -> Served<Tag> {
        match self {
            Self::Manifest(digest) => Served::Manifest(digest),
            Self::File(content, tag) => Served::File(content, tag.clone()),
            Self::Content(content) => Served::Content(content),
        }
    }
}

/// The downloads are those of the manifest and of its layer `content`.
pub(super) fn read(
    connection: &Connection,
    repository: &RepositoryName,
    manifest: &Digest,
    content: Option<Digest>,
) -> sql::Result<Option<Activity>> {
    let manifest = manifest.to_string();
    let content = content.map(|content| content.to_string()).unwrap_or_default();
    let sql = "SELECT d.total, d.latest FROM repositories r JOIN downloads d ON d.repository = r.id
        WHERE r.name = ?1 AND d.manifest = ?2 AND (d.content = '' OR d.content = ?3) AND d.total > 0";
    let rows = connection
        .prepare_cached(sql)?
        .query_map(params![repository.as_str(), manifest, content], |row| {
            Ok(Downloads { total: unsigned(row, "total")?, latest: time(row, "latest")? })
        })?;
    let downloads = rows.collect::<sql::Result<Vec<_>>>()?.into_iter().reduce(Downloads::plus);
    let sql = "SELECT p.principal, p.plugin, coalesce(p.at, m.pushed) AS pushed
        FROM repositories r JOIN manifests m ON m.repository = r.id AND m.digest = ?2
        LEFT JOIN pushes p ON p.repository = r.id AND p.manifest = m.digest WHERE r.name = ?1";
    let found = connection.query_row(sql, params![repository.as_str(), manifest], |row| {
        let plugin = row.get("plugin")?;
        let pusher = row.get::<Option<String>>("principal")?.map(|principal| Pusher { principal, plugin });
        Ok(Activity { pusher, pushed: time(row, "pushed")?, downloads })
    });
    found.optional()
}

/// For a manifest that is new in the repository.
pub(super) fn record_push(writes: &mut Batch<'_>, repository: i64, manifest: &str, pusher: &Pusher, at: i64) {
    let sql = "INSERT INTO pushes (repository, manifest, principal, plugin, at) VALUES (?1, ?2, ?3, ?4, ?5)";
    writes.execute(sql, params![repository, manifest, pusher.principal, pusher.plugin, at]);
}

/// For a manifest that has come back, or from elsewhere, without its downloads. It must not pass for unused since then.
pub(super) fn count_as_used(writes: &mut Batch<'_>, repository: i64, manifest: &str, at: i64) {
    let sql =
        "INSERT INTO downloads (repository, manifest, content, total, latest) VALUES (?1, ?2, '', 0, ?3)
        ON CONFLICT (repository, manifest, content) DO UPDATE SET latest = excluded.latest";
    writes.execute(sql, params![repository, manifest, at]);
}

/// No clean-up deletes a manifest that somebody has brought back, until [`forget_restored`].
pub(super) fn mark_restored(writes: &mut Batch<'_>, repository: i64, manifest: &str, at: i64) {
    let sql = "INSERT INTO downloads (repository, manifest, content, total, latest) VALUES (?1, ?2, 'restored', 0, ?3)
        ON CONFLICT (repository, manifest, content) DO UPDATE SET latest = excluded.latest";
    writes.execute(sql, params![repository, manifest, at]);
}

pub(super) fn mark_all_restored(connection: &Connection, at: OffsetDateTime) -> sql::Result<()> {
    let sql = "INSERT INTO downloads (repository, manifest, content, total, latest)
        SELECT repository, digest, 'restored', 0, CAST(?1 AS BIGINT) FROM manifests WHERE true
        ON CONFLICT (repository, manifest, content) DO UPDATE SET latest = excluded.latest";
    connection.prepare_cached(sql)?.execute(params![microseconds(at)])?;
    Ok(())
}

pub(super) fn forget_restored(connection: &Connection, repository: &RepositoryName) -> sql::Result<()> {
    let sql = "DELETE FROM downloads WHERE content = 'restored' AND repository = (SELECT id FROM repositories WHERE name = ?1)";
    connection.prepare_cached(sql)?.execute([repository.as_str()])?;
    Ok(())
}

/// A file gets another manifest when only its facts change, as by a yank. So if the manifest `after` has the same
/// content, it takes over the pusher and the downloads of the one `before`, whose last tag is about to move.
pub(super) fn inherit(writes: &mut Batch<'_>, repository: i64, before: Digest, after: Digest) {
    let [before, after] = [before, after].map(|digest| digest.to_string());
    for sql in [
        if_same_content!("DELETE FROM pushes WHERE repository = ?1 AND manifest = ?3"),
        if_same_content!(
            "INSERT INTO pushes (repository, manifest, principal, plugin, at)
            SELECT repository, CAST(?3 AS TEXT), principal, plugin, at FROM pushes WHERE repository = ?1 AND manifest = ?2"
        ),
        add!(if_same_content!(
            "SELECT d.repository, CAST(?3 AS TEXT), d.content, d.total, d.latest FROM downloads d
            WHERE d.repository = ?1 AND d.manifest = ?2"
        )),
        if_same_content!("DELETE FROM downloads WHERE repository = ?1 AND manifest = ?2"),
    ] {
        writes.execute(sql, params![repository, before, after]);
    }
}

/// What was deleted or replaced since its download is left out.
pub(super) fn add_downloads(connection: &Connection, batch: &[Counted]) -> sql::Result<()> {
    const MANIFEST: &str = add!(
        "SELECT r.id, m.digest, '', CAST(?3 AS BIGINT), CAST(?4 AS BIGINT) FROM repositories r
        JOIN manifests m ON m.repository = r.id AND m.digest = ?2 WHERE r.name = ?1"
    );
    // With CROSS JOIN, SQLite keeps the order of the tables.
    const FILE: &str = add!(
        "SELECT r.id, m.manifest, m.target, CAST(?3 AS BIGINT), CAST(?4 AS BIGINT)
        FROM repositories r CROSS JOIN tags t CROSS JOIN manifest_references m
        WHERE r.name = ?1 AND t.repository = r.id AND t.name = ?5
            AND m.repository = r.id AND m.manifest = t.digest AND m.target = ?2"
    );
    const CONTENT: &str = add!(
        "SELECT r.id, m.manifest, m.target, CAST(?3 AS BIGINT), CAST(?4 AS BIGINT)
        FROM repositories r CROSS JOIN manifest_references m CROSS JOIN tags t
        WHERE r.name = ?1 AND m.repository = r.id AND m.target = ?2
            AND t.repository = r.id AND t.digest = m.manifest LIMIT 1"
    );
    const USED_MANIFEST: &str = add!(
        "SELECT r.id, m.digest, 'used', CAST(?3 AS BIGINT), CAST(?4 AS BIGINT) FROM repositories r
        JOIN manifests m ON m.repository = r.id AND m.digest = ?2 WHERE r.name = ?1"
    );
    const USED_CONTENT: &str = add!(
        "SELECT DISTINCT r.id, m.manifest, 'used', CAST(?3 AS BIGINT), CAST(?4 AS BIGINT)
        FROM repositories r CROSS JOIN manifest_references m
        WHERE r.name = ?1 AND m.repository = r.id AND m.target = ?2"
    );
    let mut writes = Batch::<()>::default();
    for Counted { repository, served, downloads } in batch {
        let name = repository.as_str();
        let total = signed(downloads.total);
        let latest = microseconds(downloads.latest);
        match served {
            Served::Manifest(digest) if total == 0 => {
                writes.execute(USED_MANIFEST, params![name, digest.to_string(), total, latest])
            }
            Served::File(digest, _) | Served::Content(digest) if total == 0 => {
                writes.execute(USED_CONTENT, params![name, digest.to_string(), total, latest])
            }
            Served::Manifest(digest) => {
                writes.execute(MANIFEST, params![name, digest.to_string(), total, latest])
            }
            Served::File(digest, tag) => {
                writes.execute(FILE, params![name, digest.to_string(), total, latest, tag.as_str()]);
            }
            Served::Content(digest) => {
                writes.execute(CONTENT, params![name, digest.to_string(), total, latest])
            }
        }
    }
    writes.run(connection)
}
