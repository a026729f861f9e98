//! Finds the records that an undo brings back.

use std::collections::BTreeMap;

use gossamer_oci::{Digest, MediaType, Reference, RepositoryName, Tag};
use time::OffsetDateTime;

use crate::Error;
use crate::catalog::Selection;
use crate::catalog::column::{maybe_parsed, microseconds, parsed};
use crate::catalog::fault::Fault;
use crate::catalog::sql::{self, Connection, Parameters, params};
use crate::catalog::sql_catalog::deleted::deleted_by;
use crate::catalog::sql_catalog::read;
use crate::model::deleted::DeletedBy;

/// A manifest that is to be there again, with these tags.
pub(super) struct Wanted {
    pub(super) media_type: MediaType,
    /// None if only tags of it have records.
    pub(super) record: Option<Record>,
    pub(super) tags: BTreeMap<Tag, TagRecord>,
}

pub(super) struct Record {
    pub(super) pushed: i64,
    pub(super) is_attachment: bool,
    at: i64,
}

pub(super) struct TagRecord {
    pub(super) moved: i64,
    pub(super) stand_in: Option<Tag>,
    pub(super) by: DeletedBy,
}

struct Reader<'a> {
    connection: &'a Connection,
    repository: &'a RepositoryName,
    wanted: BTreeMap<Digest, Wanted>,
}

pub(super) fn read(
    connection: &Connection,
    repository: &RepositoryName,
    selection: &Selection,
) -> Result<BTreeMap<Digest, Wanted>, Fault> {
    let mut reader = Reader { connection, repository, wanted: BTreeMap::new() };
    match selection {
        Selection::CleanUp(at) => reader.add_clean_up(*at)?,
        Selection::Named { required, optional } => {
            for (digest, tag) in required {
                if !reader.add_named(digest, tag.as_ref())? {
                    let reference = tag.clone().map_or(Reference::Digest(*digest), Reference::Tag);
                    return Err(Error::ManifestUnknown(reference).into());
                }
            }
            for (digest, tag) in optional {
                reader.add_named(digest, tag.as_ref())?;
            }
        }
    }
    Ok(reader.wanted)
}

impl Reader<'_> {
    fn add_clean_up(&mut self, at: OffsetDateTime) -> sql::Result<()> {
        let name = self.repository.as_str();
        let condition = "deleted_by = 'rule' AND at = ?2";
        self.add_manifests(condition, params![name, microseconds(at)])?;
        self.add_tags(condition, params![name, microseconds(at)]).map(drop)
    }

    /// Returns whether it has a record.
    fn add_named(&mut self, digest: &Digest, tag: Option<&Tag>) -> sql::Result<bool> {
        let (name, text) = (self.repository.as_str(), digest.to_string());
        let has_tag = match tag {
            Some(tag) => {
                self.add_tags("digest = ?2 AND name = ?3", [name, &text, tag.as_str()])?
                    || self.names(tag, digest)?
            }
            None => false,
        };
        let mut open = self.add_missing(digest)?;
        let has_record = if tag.is_some() { has_tag } else { self.wanted.contains_key(digest) };
        while let Some((digest, at)) = open.pop() {
            let text = digest.to_string();
            let sql = "SELECT target FROM deleted_references WHERE repository = ?1 AND manifest = ?2 AND is_blob = 0";
            let select = self.connection.prepare_cached(sql)?;
            for child in select.query_map([name, &text], |row| parsed(row, "target"))?.collect::<Vec<_>>() {
                let child = child?;
                open.extend(self.add_missing(&child)?);
                // A platform's own tag belongs to the index.
                self.add_tags("digest = ?2 AND at = ?3", params![name, child.to_string(), at])?;
            }
            // A signature that somebody had deleted before does not come back.
            let condition = "subject = ?2 AND at = ?3";
            self.add_tags(condition, params![name, text, at])?;
            for (attachment, at) in self.add_manifests(condition, params![name, text, at])? {
                self.add_tags("digest = ?2 AND at = ?3", params![name, attachment.to_string(), at])?;
                open.push((attachment, at));
            }
        }
        Ok(has_record)
    }

    /// A tag may just have come back with an index.
    fn names(&self, tag: &Tag, digest: &Digest) -> sql::Result<bool> {
        let found = read::manifest_digest(self.connection, self.repository, &tag.clone().into())?;
        Ok(found.is_some_and(|(present, _)| present == *digest))
    }

    fn add_missing(&mut self, digest: &Digest) -> sql::Result<Vec<(Digest, i64)>> {
        if read::manifest_digest(self.connection, self.repository, &(*digest).into())?.is_some() {
            return Ok(Vec::new());
        }
        self.add_manifests("digest = ?2", [self.repository.as_str(), &digest.to_string()])
    }

    /// Returns those that are new, each with the time of its deletion.
    fn add_manifests(
        &mut self,
        condition: &str,
        parameters: impl Parameters,
    ) -> sql::Result<Vec<(Digest, i64)>> {
        let sql = format!(
            "SELECT digest, at, subject, media_type, pushed, deleted_by FROM deleted_manifests
            WHERE repository = ?1 AND deleted_by <> 'upkeep' AND {condition}"
        );
        let mut added = Vec::new();
        self.connection.prepare_cached(&sql)?.each(parameters, |row| {
            let digest = parsed(row, "digest")?;
            let is_attachment = row.get::<Option<String>>("subject")?.is_some();
            let record = Record { pushed: row.get("pushed")?, is_attachment, at: row.get("at")? };
            let wanted = self.wanted.entry(digest).or_insert(Wanted::of(parsed(row, "media_type")?));
            added.extend(wanted.record.is_none().then_some((digest, record.at)));
            wanted.record = Some(record);
            Ok(true)
        })?;
        Ok(added)
    }

    /// Returns whether there are any.
    fn add_tags(&mut self, condition: &str, parameters: impl Parameters) -> sql::Result<bool> {
        let sql = format!(
            "SELECT digest, name, deleted_by, media_type, moved, stand_in FROM deleted_tags
            WHERE repository = ?1 AND {condition}"
        );
        let mut has_any = false;
        self.connection.prepare_cached(&sql)?.each(parameters, |row| {
            let record = TagRecord {
                moved: row.get("moved")?,
                stand_in: maybe_parsed(row, "stand_in")?,
                by: deleted_by(row)?,
            };
            let wanted =
                self.wanted.entry(parsed(row, "digest")?).or_insert(Wanted::of(parsed(row, "media_type")?));
            wanted.tags.insert(parsed(row, "name")?, record);
            has_any = true;
            Ok(true)
        })?;
        Ok(has_any)
    }
}

impl Wanted {
    fn of(media_type: MediaType) -> Self {
        Self { media_type, record: None, tags: BTreeMap::new() }
    }
}
