//! Applies each change as SQL, within the savepoint that the writer created for it.

use std::collections::{BTreeSet, HashMap};

use gossamer_oci::files::Package;
use gossamer_oci::{Digest, RepositoryName};
use time::OffsetDateTime;

use super::team_usage;
use crate::audit;
use crate::catalog::column::microseconds;
use crate::catalog::fault::Fault;
use crate::catalog::sql::{self, Connection, Optional, params};
use crate::catalog::{Applied, Change, activity, credentials, history, identities, released, verdicts};
use crate::index::{Key, Value};

mod backlogs;
mod blobs;
mod collect;
mod cursors;
mod deletion;
mod edit;
mod events;
mod file_list;
mod files;
mod forget;
mod known;
mod letters;
mod log;
mod manifests;
mod owners;
mod record;
mod replaced;
mod repositories;
mod rivals;
mod rules;
mod undo;
mod uploads;
mod usage;

pub(super) use blobs::{find as blob, replaced as replaced_blob};
pub(super) use rules::Rules;
pub(super) use usage::total;

/// What follows from a change once it is committed.
#[derive(Default)]
pub(super) struct Effects {
    /// Entries of the index with their new value, or `None` if it is unknown.
    pub(super) index: HashMap<Key, Option<Value>>,
    pub(super) audit: Vec<audit::Entry>,
    pub(super) usage: team_usage::Changes,
    /// The packages that have got a file.
    arrived: BTreeSet<Package>,
    losses: rules::Losses,
}

impl Effects {
    fn insert(&mut self, key: Key, value: Option<Value>) {
        self.index.insert(key, value);
    }
}

/// Applies `change` and records its effects.
pub(super) fn apply(
    connection: &Connection,
    change: &Change,
    effects: &mut Effects,
) -> Result<Applied, Fault> {
    match change {
        Change::StartUpload(row) => uploads::start(connection, row),
        Change::AdvanceUpload { id, size, at } => uploads::advance(connection, id, *size, *at),
        Change::AddPart { id, start, part, at } => {
            uploads::add_part(connection, (id, *start), part.as_ref(), *at)
        }
        Change::EndUpload { id } => uploads::end(connection, id),
        Change::LinkBlob(link) => blobs::link(connection, effects, link),
        Change::MountBlob(mount) => blobs::mount(connection, effects, mount),
        Change::TouchBlob { repository, digest, at } => blobs::touch(connection, repository, digest, *at),
        Change::Collection(change) => collect::apply(connection, effects, change),
        Change::Deleted(change) => forget::apply(connection, effects, change),
        Change::ForgetBlobs { digests, horizon } => collect::forget(connection, digests, *horizon),
        Change::ForgetContents { digests } => collect::forget_contents(connection, digests),
        Change::ForgetObject { object, at } => collect::forget_object(connection, object, *at),
        Change::Lease { name, holder, ttl } => collect::lease(connection, name, holder, *ttl),
        Change::Quarantine { digest, location, at } => {
            blobs::quarantine(connection, effects, (digest, location.as_deref()), *at)
        }
        Change::Scrubbed { digest, at } => blobs::scrubbed(connection, digest, *at),
        Change::UnlinkBlob { repository, digest, at } => {
            delete_blob(connection, effects, (repository, digest), *at)
        }
        Change::PutManifest(put) => manifests::put(connection, effects, put),
        Change::DeleteManifest { repository, digest, with_platforms, stamp } => {
            deletion::manifest(connection, effects, (repository, digest), *with_platforms, stamp)
        }
        Change::DeleteTag { repository, tag, stamp } => {
            deletion::tag(connection, effects, repository, tag, stamp)
        }
        Change::DeleteRepository { repository, stamp } => {
            repositories::delete(connection, effects, repository, stamp)
        }
        Change::RemoveDeleted => Ok(repositories::remove_slice(connection)?),
        Change::CommitFiles(new) => files::commit(connection, effects, new),
        Change::ListFiles { repository } => Ok(file_list::catch_up(connection, repository)?),
        Change::ForgetReleased { repository, keys, at } => {
            for key in keys {
                // This tells those who keep answers that the repository has changed.
                effects.insert(Key::tag(repository, key), None);
            }
            let count = released::forget(connection, repository, keys, *at)?;
            Ok(Applied { count, ..Applied::default() })
        }
        Change::Identify { repository, identities } => {
            Ok(identities::put(connection, repository, identities)?)
        }
        Change::Credential(change) => Ok(credentials::apply(connection, change)?),
        Change::Resources { change, stubs } => {
            manifests::put_with_resources(connection, effects, change, stubs)
        }
        Change::PutVerdicts { key, record } => Ok(verdicts::put(connection, key, record)?),
        Change::ForgetVerdicts(keys) => Ok(verdicts::forget(connection, keys)?),
        Change::RecordEvents(recorded) => Ok(history::record(connection, recorded)?),
        Change::AddDownloads(batch) => {
            activity::add_downloads(connection, batch)?;
            Ok(Applied::default())
        }
        Change::CountDuplicates(names) => {
            Ok(team_usage::keep_count(connection, names).map(|()| Applied::default())?)
        }
        Change::Events(change) => events::apply(connection, change),
    }
}

fn delete_blob(
    connection: &Connection,
    effects: &mut Effects,
    (repository, digest): (&RepositoryName, &Digest),
    at: OffsetDateTime,
) -> Result<Applied, Fault> {
    effects.audit.push(audit::Entry {
        action: "blob-delete",
        repository: repository.clone(),
        digest: Some(*digest),
        tag: None,
        file: None,
        event: None,
    });
    effects.losses.contents.push(*digest);
    blobs::delete(connection, effects, (repository, digest), at)
}

/// The row ID of a repository, if it exists.
fn repository_id(connection: &Connection, repository: &RepositoryName) -> sql::Result<Option<i64>> {
    connection
        .prepare_cached("SELECT id FROM repositories WHERE name = ?1")?
        .query_row([repository.as_str()], |row| row.get("id"))
        .optional()
}

/// The row ID of a repository, which is created if necessary and marked as being pushed to.
fn make_repository(
    connection: &Connection,
    repository: &RepositoryName,
    at: OffsetDateTime,
) -> sql::Result<i64> {
    let sql = "INSERT INTO repositories (name, active) VALUES (?1, ?2)
        ON CONFLICT (name) DO UPDATE SET active = excluded.active RETURNING id";
    connection
        .prepare_cached(sql)?
        .query_row(params![repository.as_str(), microseconds(at)], |row| row.get("id"))
}

#[cfg(test)]
mod tests;
