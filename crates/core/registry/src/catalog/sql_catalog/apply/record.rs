//! Records tags and manifests that are about to be deleted, so that they can be brought back.

use gossamer_oci::attachments::named_after;
use gossamer_oci::{Digest, Tag};
use time::OffsetDateTime;

use crate::catalog::column::microseconds;
use crate::catalog::deleted::Deleter;
use crate::catalog::sql::{Batch, params};
use crate::model::deleted::DeletedBy;

/// A large repository loses its files before its tags, so the second record of a tag keeps the names of the first.
const TAG: &str = "INSERT INTO deleted_tags
        (repository, digest, name, at, deleted_by, principal, is_implied, subject, media_type, moved, file, package, version)
    SELECT CAST(?3 AS TEXT), t.digest, t.name, CAST(?4 AS BIGINT), CAST(?5 AS TEXT), CAST(?6 AS TEXT), CAST(?7 AS BIGINT),
        nullif(CAST(?8 AS TEXT), t.digest), m.media_type, t.moved, f.name, f.package, f.version
    FROM tags t JOIN manifests m ON m.repository = t.repository AND m.digest = t.digest
    LEFT JOIN files f ON f.repository = t.repository AND f.tag = t.name
        AND f.layer = (SELECT min(layer) FROM files WHERE repository = ?1 AND tag = ?2)
    WHERE t.repository = ?1 AND t.name = ?2
    ON CONFLICT (repository, digest, name) DO UPDATE SET at = excluded.at, deleted_by = excluded.deleted_by,
        principal = excluded.principal, is_implied = excluded.is_implied, moved = excluded.moved, stand_in = NULL,
        file = coalesce(deleted_tags.file, excluded.file), package = coalesce(deleted_tags.package, excluded.package),
        version = coalesce(deleted_tags.version, excluded.version)";

const MANIFEST: &str = "INSERT INTO deleted_manifests
        (repository, digest, at, deleted_by, principal, is_implied, subject, media_type, pushed)
    SELECT CAST(?3 AS TEXT), digest, CAST(?4 AS BIGINT), CAST(?5 AS TEXT), CAST(?6 AS TEXT), CAST(?7 AS BIGINT),
        coalesce(CAST(?8 AS TEXT), (SELECT max(subject) FROM referrers WHERE repository = ?1 AND digest = ?2),
            (SELECT max(subject) FROM deleted_tags WHERE repository = ?3 AND digest = ?2)),
        media_type, pushed
    FROM manifests WHERE repository = ?1 AND digest = ?2";

const REFERENCES: &str = "INSERT INTO deleted_references (repository, manifest, target, is_blob)
    SELECT CAST(?3 AS TEXT), r.manifest, r.target,
        (SELECT count(*) FROM blob_links l WHERE l.repository = ?1 AND l.digest = r.target)
    FROM manifest_references r WHERE r.repository = ?1 AND r.manifest = ?2";

/// Gives the blob ?2 the record that it would have if upkeep had removed a manifest with its own digest.
const BLOB_AS_MANIFEST: &str = "INSERT INTO deleted_manifests
        (repository, digest, at, deleted_by, principal, is_implied, media_type, pushed)
    VALUES (?1, ?2, ?3, 'upkeep', '', 0, '', ?3)
    ON CONFLICT (repository, digest) DO UPDATE SET at = excluded.at";

const READABLE_BLOB: &str = "INSERT INTO deleted_references (repository, manifest, target, is_blob)
    VALUES (?1, ?2, ?3, 1) ON CONFLICT DO NOTHING";

/// Keeps a blob readable by its digest until a collection, although the repository has lost it.
pub(super) fn set_aside(writes: &mut Batch<'_>, repository: &str, blob: &Digest, at: OffsetDateTime) {
    let blob = blob.to_string();
    writes.execute(BLOB_AS_MANIFEST, params![repository, blob, microseconds(at)]);
    writes.execute(READABLE_BLOB, [repository, &blob, &blob]);
}

/// Writes the records of one deletion in one repository.
pub(super) struct Recorder<'a> {
    pub(super) id: i64,
    pub(super) name: &'a str,
    pub(super) deleter: Deleter,
}

impl Recorder<'_> {
    pub(super) fn is_undoable(&self) -> bool {
        self.deleter.by != DeletedBy::Upkeep
    }

    pub(super) fn tag(&self, writes: &mut Batch<'_>, tag: &Tag, is_implied: bool) {
        if self.is_undoable() {
            self.insert(writes, (TAG, tag.as_str()), is_implied, subject_of(tag));
        }
    }

    /// The empty file `stand_in` keeps the name of the deleted one taken, and has to go if that comes back.
    pub(super) fn stand_in(&self, writes: &mut Batch<'_>, (deleted, digest): (&Tag, Digest), stand_in: &Tag) {
        let sql = "UPDATE deleted_tags SET stand_in = ?4 WHERE repository = ?1 AND digest = ?2 AND name = ?3";
        writes.execute(sql, params![self.name, digest.to_string(), deleted.as_str(), stand_in.as_str()]);
    }

    /// Comes after the records of its tags, and before the repository loses its blobs.
    pub(super) fn manifest(
        &self,
        writes: &mut Batch<'_>,
        digest: &Digest,
        is_implied: bool,
        with: Option<Digest>,
    ) {
        let digest = digest.to_string();
        writes.execute(
            "DELETE FROM deleted_manifests WHERE repository = ?1 AND digest = ?2",
            [self.name, &digest],
        );
        self.insert(writes, (MANIFEST, &digest), is_implied, with);
        if self.is_undoable() {
            writes.execute(REFERENCES, params![self.id, digest, self.name]);
        }
    }

    /// The repository loses the blob with this manifest. If that was replaced, clients may be about to read the blob.
    pub(super) fn blob(&self, writes: &mut Batch<'_>, blob: &Digest, manifest: &Digest) {
        match self.deleter.by {
            DeletedBy::User | DeletedBy::Rule => {
                let sql = "DELETE FROM deleted_references WHERE target = ?2 AND repository = ?1 AND (
                    SELECT d.deleted_by FROM deleted_manifests d
                    WHERE d.repository = ?1 AND d.digest = deleted_references.manifest) = 'upkeep'";
                writes.execute(sql, [self.name, &blob.to_string()]);
            }
            DeletedBy::Overwrite => set_aside(writes, self.name, blob, self.deleter.at),
            DeletedBy::Upkeep => {
                writes.execute(READABLE_BLOB, [self.name, &manifest.to_string(), &blob.to_string()]);
            }
        }
    }

    fn insert(
        &self,
        writes: &mut Batch<'_>,
        (sql, key): (&'static str, &str),
        is_implied: bool,
        subject: Option<Digest>,
    ) {
        let Deleter { by, principal, at } = &self.deleter;
        let subject = subject.map(|subject| subject.to_string());
        let is_implied = i64::from(is_implied);
        writes.execute(
            sql,
            params![self.id, key, self.name, microseconds(*at), by.as_str(), principal, is_implied, subject],
        );
    }
}

/// The manifest after which the tag is named. A tag has only half of a SHA-512.
pub(super) fn subject_of(tag: &Tag) -> Option<Digest> {
    named_after(tag)?.replacen('-', ":", 1).parse().ok()
}
