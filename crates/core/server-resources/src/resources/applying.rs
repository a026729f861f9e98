//! Applies a file of resources, and keeps it from undoing what was changed by other means since it was exported or applied.

use std::collections::BTreeSet;

use futures::future::BoxFuture;
use gossamer_node::Chain;
use gossamer_registry::management::{HistoryEntry, HistoryOf};
use gossamer_server_access::access::Action;
use gossamer_server_api::api;
use gossamer_server_base::warn;
use time::OffsetDateTime;

use super::repositories::Repository;
use super::stamp::Stamp;
use super::undone::{self, ChangesSince};
use super::writing::Writing;
use super::{Client, Document, Error, Kind, Resources, migrations};

/// The entries of the history that are read at once. One can have a team with thousands of members.
const PAGE: usize = 200;

/// With more changes than this since a file's export, all that it changes counts as undone.
const ENTRIES_MAX: usize = 200_000;

/// What a refusal lists. A dry run has all.
const LINES_MAX: usize = 20;

/// Keeps the history, which has a change of the settings that a plugin keeps itself only a moment after it was made.
pub trait Recorder: Sync {
    /// Returns when the history has all changes that were made before the call.
    fn record_all(&self) -> BoxFuture<'_, Result<(), gossamer_registry::Error>>;
}

/// A file while it is applied.
pub(super) struct Applying<'a> {
    /// The kinds of which it deletes what it does not name.
    pub(super) pruned: Vec<Kind>,
    pub(super) is_dry_run: bool,
    pub(super) stamp: Option<Stamp>,
    /// The lines about what it undoes to which the caller agrees.
    agreed: BTreeSet<String>,
    recorder: &'a dyn Recorder,
}

/// What a file was found to undo, before it was applied.
pub(super) struct Checked {
    pub(super) undone: Vec<String>,
    /// What the history gets once the file is applied.
    pub(super) applied: Option<HistoryEntry>,
}

impl Resources {
    /// For an export that is read afterwards.
    pub async fn stamp(&self, recorder: &dyn Recorder) -> Result<String, Error> {
        // An export must work on a full disk. What is recorded later only makes `apply` ask once more.
        let _ = recorder.record_all().await;
        let newest = self.registry.history_rows(HistoryOf::All, u64::MAX, 1).await?;
        let position = newest.first().map_or(0, |row| row.id);
        Ok(Stamp::new(OffsetDateTime::now_utc(), position).to_string())
    }

    /// Changes nothing if a part is invalid.
    pub async fn apply(
        &self,
        client: &dyn Client,
        recorder: &dyn Recorder,
        call: api::ApplyResources,
    ) -> Result<api::ResourceChanges, Error> {
        let stamp: Option<Stamp> = call.resources.stamp.as_deref().map(str::parse).transpose()?;
        let mut wanted = Document::all(call.resources);
        check_documents(&wanted)?;
        let kinds = migrations::migrate(&mut wanted, stamp.as_ref(), &self.latest().await?.0);
        if call.prune && self.access.may_everywhere(client.principal(), Action::Administer).await {
            let in_force = self.latest().await?;
            let mut unnamed = self.set_in_formats(&in_force.0).await?;
            // Nobody could have exported these, and defaults may allow more.
            unnamed.retain(|name| in_force.sections(name).damage().is_none());
            let rules = in_force.keep_rules();
            unnamed.extend(rules.by_name.into_keys().filter(|name| !rules.caches.contains(name)));
            for named in wanted.iter().filter_map(Document::as_repository) {
                unnamed.remove(&named.name);
            }
            wanted.extend(unnamed.iter().map(|name| Repository::unset(name)));
        }
        let agreed = call.undo.into_iter().collect();
        let pruned = if call.prune { kinds } else { Vec::new() };
        let applying = Applying { pruned, is_dry_run: call.dry_run, stamp, agreed, recorder };
        self.write(client, &wanted, Writing::Apply(&applying)).await
    }

    /// Fails if a file would undo anything to which the caller has not agreed.
    pub(super) async fn check_undoing(
        &self,
        applying: &Applying<'_>,
        wanted: &[Document],
        plan: &[api::ResourceChange],
        by: &str,
    ) -> Result<Checked, Error> {
        let recorded = applying.recorder.record_all().await;
        let changes_repository = plan.iter().any(|change| change.kind == Kind::Repository.word());
        if changes_repository {
            recorded?;
        }
        let named = wanted.iter().map(|it| undone::item(it.kind().word(), it.name()));
        let items = named.chain(plan.iter().map(|it| undone::item(&it.kind, &it.name))).collect();
        let since = self.changes_since(applying.stamp.as_ref(), &items).await?;
        let undone = since.undone_by(plan);
        let unagreed: Vec<_> =
            undone.iter().filter(|line| !applying.agreed.contains(*line)).cloned().collect();
        if !applying.is_dry_run && !unagreed.is_empty() {
            let first = unagreed.get(..LINES_MAX).unwrap_or(&unagreed).join("; ");
            return Err(Error::Conflict(format!(
                "the file would undo changes that were made by other means: {first}"
            )));
        }
        Ok(Checked { undone, applied: since.as_applied(plan, by, super::seconds(OffsetDateTime::now_utc())) })
    }

    /// Without this record the file is still applied, and the next time only asks about more.
    pub(super) async fn record_applied(&self, applying: &Applying<'_>, entry: HistoryEntry) {
        let recorded = async {
            // It must follow the file's own changes.
            applying.recorder.record_all().await?;
            self.append(entry).await
        };
        if let Err(error) = recorded.await {
            warn!(error = %Chain(&error), "Cannot record that a file of resources was applied");
        }
    }

    /// The id of an entry after which the history has all that the file needs to know.
    async fn start_in_history(&self, stamp: Option<&Stamp>) -> Result<u64, Error> {
        let Some(stamp) = stamp else { return Ok(0) };
        let before = stamp.position().saturating_add(1);
        let Some(row) = self.registry.history_rows(HistoryOf::All, before, 1).await?.pop() else {
            return Ok(0);
        };
        // An entry from after the export is at its position only in another registry, or after a restore.
        let entry = serde_json::from_str::<api::ActivityEntry>(&row.record);
        let is_same_history = entry.is_ok_and(|entry| !stamp.is_before(row.id, entry.time));
        Ok(if is_same_history { row.id } else { 0 })
    }

    async fn changes_since<'a>(
        &self,
        stamp: Option<&'a Stamp>,
        items: &'a BTreeSet<String>,
    ) -> Result<ChangesSince<'a>, Error> {
        let after = self.start_in_history(stamp).await?;
        let mut since = ChangesSince::new(stamp, items);
        let mut before = u64::MAX;
        for _ in 0..ENTRIES_MAX / PAGE {
            let rows = self.registry.history_rows(HistoryOf::Settings { after }, before, PAGE).await?;
            // The times of entries are only roughly in their order, so one that is old does not end the reading.
            let newer = rows.iter().filter(|row| since.add(row)).count();
            match rows.last() {
                Some(last) if newer > 0 && rows.len() == PAGE => before = last.id,
                Some(_) | None => {
                    since.is_complete = true;
                    break;
                }
            }
        }
        Ok(since)
    }
}

fn check_documents(wanted: &[Document]) -> Result<(), Error> {
    for kind in Kind::ALL {
        if wanted.iter().filter(|document| document.kind() == kind).count() > kind.count_max() {
            return Err(Error::too_many(kind));
        }
    }
    if let Some(repository) = wanted.iter().filter_map(Document::as_repository).find(|it| it.guard.is_some())
    {
        let misplaced = Error::invalid("in a file, its guard belongs among `guards`");
        return Err(misplaced.about(Kind::Repository, &repository.name));
    }
    let Some(document) = wanted.iter().find(|document| document.has_secret()) else { return Ok(()) };
    let advice = match document.kind() {
        Kind::Repository => "keep secrets out of files: set it with `gossamer repo set` afterwards",
        Kind::Webhook => "keep secrets out of files: set it with `gossamer webhook set` afterwards",
        Kind::Plugin => {
            "keep secrets out of files: set it with `gossamer plugin add NAME --secret` afterwards"
        }
        Kind::User | Kind::Team | Kind::Rule | Kind::Guard => {
            "keep passwords out of files: give password_hash, or use `gossamer user passwd` afterwards"
        }
    };
    Err(Error::invalid(advice).about(document.kind(), document.name()))
}
