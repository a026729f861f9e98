//! Reads, in one round trip unless a blob is missing, all rows on which an edit of a repository depends.

use std::collections::{HashMap, HashSet};

use gossamer_oci::files::is_tag_of;
use gossamer_oci::{Digest, MediaType, RepositoryName, Tag};

use super::blobs;
use crate::catalog::StoredBlob;
use crate::catalog::column::{maybe_parsed, parsed, unsigned};
use crate::catalog::sql::{self, Batch, Connection, Row, params};
use crate::catalog::sql_catalog::read::stored_blob;
use crate::model::StoredManifest;

type Blobs<'a> = HashMap<(&'a RepositoryName, Digest), StoredBlob>;

/// What was asked for and exists.
#[derive(Default)]
pub(super) struct Known<'a> {
    /// The row ID of the repository.
    pub(super) id: i64,
    /// The sequence of the newest event.
    pub(super) head: u64,
    pub(super) tags: HashMap<&'a Tag, Digest>,
    /// The name of the file of each tag that is to be deleted.
    pub(super) files: HashMap<&'a Tag, String>,
    pub(super) manifests: HashMap<Digest, KnownManifest>,
    /// Without the damaged ones.
    pub(super) blobs: Blobs<'a>,
    /// Those that are missing, and that the push can have back.
    pub(super) dropped: Blobs<'a>,
}

#[derive(Clone)]
pub(super) struct KnownManifest {
    pub(super) media_type: String,
    pub(super) routed_by: Option<MediaType>,
    pub(super) size: u64,
}

/// What will be read.
pub(super) struct Questions<'a> {
    repository: &'a RepositoryName,
    id: i64,
    blobs: HashSet<(&'a RepositoryName, Digest)>,
    batch: Batch<'a, Known<'a>>,
}

// === impl Questions ===

impl<'a> Questions<'a> {
    pub(super) fn new(repository: &'a RepositoryName, id: i64) -> Self {
        Self { repository, id, blobs: HashSet::new(), batch: Batch::default() }
    }

    pub(super) fn tag(&mut self, tag: &'a Tag) {
        let sql = "SELECT digest FROM tags WHERE repository = ?1 AND name = ?2";
        self.batch.query(sql, params![self.id, tag.as_str()], move |known, row| {
            known.tags.insert(tag, parsed(row, "digest")?);
            Ok(())
        });
    }

    /// What deleting the tag depends on.
    pub(super) fn tag_with_manifest(&mut self, tag: &'a Tag) {
        let sql = "SELECT m.digest, m.media_type, m.artifact_type,
                (SELECT length(c.bytes) FROM contents c WHERE c.digest = m.digest) AS size,
                (SELECT f.name FROM files f WHERE f.repository = ?1 AND f.tag = ?2 ORDER BY f.layer LIMIT 1) AS file
            FROM manifests m WHERE m.repository = ?1
                AND m.digest = (SELECT t.digest FROM tags t WHERE t.repository = ?1 AND t.name = ?2)";
        self.batch.query(sql, params![self.id, tag.as_str()], move |known, row| {
            let digest = parsed(row, "digest")?;
            known.tags.insert(tag, digest);
            known.files.extend(file_name(row)?.map(|name| (tag, name)));
            known.add_manifest(digest, row)
        });
    }

    /// What storing the manifest depends on, if its blobs may be mounted `from` another repository.
    pub(super) fn push(&mut self, stored: &StoredManifest, from: Option<&'a RepositoryName>) {
        self.manifest(stored.digest);
        for blob in stored.manifest.blobs() {
            for holder in from.into_iter().chain([self.repository]) {
                self.blob(holder, blob.digest);
            }
        }
        for child in stored.manifest.children() {
            self.manifest(child.digest);
            self.blob(self.repository, child.digest);
        }
    }

    fn manifest(&mut self, digest: Digest) {
        let sql =
            "SELECT media_type, artifact_type, (SELECT length(bytes) FROM contents WHERE digest = ?2) AS size
            FROM manifests WHERE repository = ?1 AND digest = ?2";
        self.batch.query(sql, params![self.id, digest.to_string()], move |known, row| {
            known.add_manifest(digest, row)
        });
    }

    fn blob(&mut self, holder: &'a RepositoryName, digest: Digest) {
        if self.blobs.insert((holder, digest)) {
            self.batch.query(blobs::FIND, [holder.as_str(), &digest.to_string()], move |known, row| {
                known.blobs.insert((holder, digest), stored_blob(row)?);
                Ok(())
            });
        }
    }

    pub(super) fn ask(mut self, connection: &Connection) -> sql::Result<Known<'a>> {
        self.batch.query("SELECT head FROM log", params![], |known, row| {
            known.head = unsigned(row, "head")?;
            Ok(())
        });
        let known = self.batch.run(connection)?;
        let present: HashSet<_> =
            known.blobs.keys().map(|(_, digest)| digest).chain(known.manifests.keys()).collect();
        let mut reads = Batch::<Blobs<'a>>::default();
        for (holder, digest) in self.blobs {
            let is_own = holder == self.repository;
            // The source of a copy has what the copy needs, and its target need not be asked.
            if !present.contains(&digest) {
                let sql = if is_own { blobs::DROPPED } else { blobs::REPLACED };
                reads.query(sql, [holder.as_str(), &digest.to_string()], move |dropped, row| {
                    dropped.insert((holder, digest), stored_blob(row)?);
                    Ok(())
                });
            }
        }
        let dropped = reads.run(connection)?;
        Ok(Known { id: self.id, dropped, ..known })
    }
}

/// The column `file`, which is stored as bytes.
pub(super) fn file_name(row: &Row<'_>) -> sql::Result<Option<String>> {
    Ok(row.get::<Option<Vec<u8>>>("file")?.and_then(|name| String::from_utf8(name).ok()))
}

// === impl Known ===

impl Known<'_> {
    /// Whether the tag is the hash of its file's name, as formats set it. Any other tag is an image's or an artifact's.
    pub(super) fn is_file(&self, tag: &Tag) -> bool {
        self.files.get(tag).is_some_and(|name| is_tag_of(tag, name))
    }

    fn add_manifest(&mut self, digest: Digest, row: &Row<'_>) -> sql::Result<()> {
        let manifest = KnownManifest {
            media_type: row.get("media_type")?,
            routed_by: maybe_parsed(row, "artifact_type")?,
            size: unsigned(row, "size")?,
        };
        self.manifests.insert(digest, manifest);
        Ok(())
    }
}
