//! One collection: a dry run, the check that its result is plausible, and then the removals.

use std::io;
use std::sync::{Arc, PoisonError};

use gossamer_oci::{Digest, RepositoryName};
use time::{Duration, OffsetDateTime};
use tracing::warn;

use super::orphans::Orphans;
use super::{BATCH, Collection, CollectionOptions, CollectionReport, LISTED_MAX, plausibility};
use crate::blobs::files;
use crate::catalog::{Amounts, Change, CollectionChange, Expire, Horizon, Slice, Stamp, StoredBlob};
use crate::clean_up::KeepRules;
use crate::retention::{CollectionPolicy, Item, Removal, Rules};
use crate::{Error, Registry, blocking};

mod own_rules;

/// How long an orphan waits: long enough for a wrong restore to be noticed after a long weekend.
const ORPHAN_DAYS: u16 = 7;

/// What the dry run and the removals share, so that both decide alike.
#[derive(Clone)]
struct Run<'r> {
    registry: &'r Registry,
    policy: Arc<CollectionPolicy>,
    keep_rules: KeepRules,
    now: OffsetDateTime,
    /// The start of the grace period.
    before: OffsetDateTime,
    /// The blobs of what users and rules have deleted since then stay.
    deleted_before: OffsetDateTime,
    /// A user tries a rule, which would cover what was brought back too.
    is_preview: bool,
}

// === impl Registry ===

impl Registry {
    /// Removes everything that neither the rules nor other content keep, or only reports it.
    ///
    /// # Errors
    /// [`Error::Io`] with the reason if that is an implausible share; see [`Registry::collect_with`].
    pub async fn collect(&self, dry_run: bool) -> Result<CollectionReport, Error> {
        let collection =
            self.collect_with(CollectionOptions { dry_run, ..CollectionOptions::default() }).await?;
        match collection.needs_force {
            Some(reason) if !dry_run => Err(Error::Io(io::Error::other(reason))),
            Some(_) | None => Ok(collection.report),
        }
    }

    /// Like [`Registry::collect`], with options and details. Nothing was removed if [`Collection::needs_force`] is set.
    pub(crate) async fn collect_with(&self, options: CollectionOptions) -> Result<Collection, Error> {
        self.check_store().await?;
        if !options.dry_run {
            // Until then, the deleted repository still has its blobs.
            self.remove_deleted().await?;
        }
        let mut policy = Arc::clone(&self.inner.collection);
        if let Some(seconds) = options.grace_seconds {
            Arc::make_mut(&mut policy).grace_seconds = seconds.into();
        }
        let mut planned = Collection { grace_seconds: policy.grace_seconds, ..Collection::default() };
        let keep_rules = self.rules_to_collect_by(&mut planned.warnings).await?;
        let mut run = Run::new(self, policy, keep_rules);
        if options.grace_seconds != Some(0) {
            run.deleted_before = run.before.min(run.now - self.undo_time());
        }
        planned.report.dry_run = true;
        run.blobs(&mut planned).await?;
        run.waiting_blobs(&mut planned).await?;
        let wait = Duration::days(options.orphan_days.unwrap_or(ORPHAN_DAYS).into());
        let orphans = self.find_orphans((run.now, run.before), wait, &mut planned).await?;
        let repositories = run.plan_repositories(&mut planned).await?;
        let is_short = self.inner.files.reserve().is_short();
        if is_short {
            run.uploads(&mut planned).await?;
        }
        let objection = run.objection(&planned).await?;
        planned.needs_force = objection.as_ref().filter(|_| !options.force).map(|objection| {
            format!(
                "collection removes nothing, because {objection}; check `gossamer gc --dry-run`, then confirm with \
                 `gossamer gc --force`"
            )
        });
        if options.dry_run {
            return Ok(planned);
        }
        self.record_stopped(planned.needs_force.is_some()).await;
        self.publish_plan(&planned);
        if planned.needs_force.is_some() {
            return Ok(planned);
        }
        let mut done = planned.begin();
        let mut removed = run.remove(orphans, repositories, &mut done).await;
        if is_short {
            removed = removed.and(run.uploads(&mut done).await);
        }
        done.log(removed.is_ok());
        removed?;
        if objection.is_some() {
            let CollectionReport { tags, manifests, links, blobs, .. } = done.report;
            // The links that were removed now are the blobs of the next collection.
            let amounts = Amounts { tags, manifests, blobs: blobs.max(links), bytes: 0 };
            self.inner.catalog.apply(Change::Collection(CollectionChange::Confirm { amounts })).await?;
        }
        Ok(done)
    }

    /// The confirmation that the last collection of this core needed.
    pub fn collection_warnings(&self) -> Vec<String> {
        Vec::from_iter(self.inner.needs_force.lock().unwrap_or_else(PoisonError::into_inner).clone())
    }

    /// Removes those of the blobs from the store that no push has claimed in the meantime, and returns them.
    pub(crate) async fn remove_blobs(
        &self,
        digests: Vec<Digest>,
        horizon: Horizon,
    ) -> Result<Vec<(Digest, StoredBlob)>, Error> {
        let inner = &self.inner;
        let forget = |digests| inner.catalog.apply(Change::ForgetBlobs { digests, horizon });
        if let Some(objects) = &inner.objects {
            let forgotten = forget(digests).await?.forgotten;
            let locations = forgotten.iter().filter_map(|(_, stored)| stored.location.as_deref());
            objects.remove(locations.map(str::to_owned).collect()).await?;
            return Ok(forgotten);
        }
        let guards: Vec<_> = digests.into_iter().filter_map(|digest| inner.guards.remove(digest)).collect();
        let forgotten = forget(guards.iter().map(|guard| guard.digest).collect()).await?.forgotten;
        let files = inner.files.clone();
        blocking::run_under(guards, move || {
            forgotten.iter().try_for_each(|(digest, _)| files.remove(digest))?;
            Ok(forgotten)
        })
        .await
    }

    /// Tells operators what a collection keeps back.
    fn publish_plan(&self, planned: &Collection) {
        self.inner
            .needs_force
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone_from(&planned.needs_force);
        metrics::gauge!("gossamer_registry_collection_needs_force")
            .set(u8::from(planned.needs_force.is_some()));
        metrics::gauge!("gossamer_registry_orphans_waiting").set(planned.orphans_waiting as f64);
        for reason in planned.warnings.iter().chain(&planned.needs_force) {
            warn!(reason, "Collection needs attention");
        }
    }
}

// === impl Run ===

impl<'r> Run<'r> {
    fn new(registry: &'r Registry, policy: Arc<CollectionPolicy>, keep_rules: KeepRules) -> Self {
        let now = OffsetDateTime::now_utc();
        let before = now.saturating_sub(policy.grace());
        Self { registry, policy, keep_rules, now, before, deleted_before: before, is_preview: false }
    }

    fn horizon(&self) -> Horizon {
        Horizon { touched: self.before, upkeep: self.before, deleted: self.deleted_before }
    }

    async fn objection(&self, planned: &Collection) -> Result<Option<String>, Error> {
        let horizon = self.horizon();
        let reading = self.registry.query(move |catalog| {
            Ok((catalog.amounts()?, catalog.confirmed()?, catalog.count_replaced_blobs(horizon)?))
        });
        let (all, confirmed, replaced) = reading.await?;
        Ok(plausibility::objection(planned, all, confirmed, replaced))
    }

    /// Returns the repositories from which something can be removed.
    async fn plan_repositories(&self, planned: &mut Collection) -> Result<Vec<RepositoryName>, Error> {
        let (mut after, mut found) = (String::new(), Vec::new());
        loop {
            let names = self.registry.query(move |catalog| catalog.repositories(&after, BATCH)).await?;
            let Some(last) = names.last() else { return Ok(found) };
            after = last.to_string();
            for name in names {
                planned.report.repositories += 1;
                let rules = self.rules_for(&name).await?;
                let (removals, at_last) = self.plan(&name, &rules).await?;
                planned.removals_waiting += at_last.len().saturating_sub(removals.len()) as u64;
                found.extend(removals.first().map(|removal| removal.repository.clone()));
                removals.into_iter().for_each(|removal| planned.add_removal(removal));
            }
        }
    }

    /// What can be removed from the repository now, and what could without the grace period.
    async fn plan(
        &self,
        name: &RepositoryName,
        rules: &Rules,
    ) -> Result<(Vec<Removal>, Vec<Removal>), Error> {
        let name = name.clone();
        let rules = rules.clone();
        let now = self.now;
        let is_preview = self.is_preview;
        let planning = self.registry.query(move |catalog| {
            let plan = |rules: &Rules| -> Result<Vec<_>, Error> {
                let before = rules.policy.before(now);
                let replaced = catalog.replaced(&name, before)?;
                let Some(mut inventory) = catalog.inventory(&name, rules.own.is_some())? else {
                    return Ok(replaced);
                };
                inventory.leave_out(&replaced);
                if is_preview {
                    inventory.restored.clear();
                }
                Ok([replaced, rules.plan(&inventory, now)].concat())
            };
            // Most repositories have nothing to remove, and are read once.
            let at_last = plan(&rules.without_grace())?;
            let is_same = at_last.is_empty() || rules.policy.grace_seconds == 0;
            Ok((if is_same { at_last.clone() } else { plan(&rules)? }, at_last))
        });
        planning.await
    }

    /// Begins with what frees space, because the rest needs some.
    async fn remove(
        &self,
        orphans: Orphans,
        repositories: Vec<RepositoryName>,
        done: &mut Collection,
    ) -> Result<(), Error> {
        self.blobs(done).await?;
        self.registry.collect_orphans(orphans, done).await?;
        self.registry.expire_deletions(self.horizon(), self.now).await?;
        self.contents().await?;
        for repository in repositories {
            self.remove_from(repository, done).await?;
        }
        Ok(())
    }

    /// Removes replaced files, then what the rule does not keep, then the blobs that all these have left.
    async fn remove_from(&self, repository: RepositoryName, done: &mut Collection) -> Result<(), Error> {
        let slice = |digests: &[Digest]| Slice {
            repository: repository.clone(),
            digests: digests.to_vec(),
            policy: Arc::clone(&self.policy),
            stamp: Stamp::of_collector(self.now),
        };
        let name = repository.clone();
        let before = self.before;
        let replaced = self.registry.query(move |catalog| catalog.replaced(&name, before)).await?;
        let manifest =
            |removal: Removal| if let Item::Manifest(digest) = removal.item { Some(digest) } else { None };
        for digests in replaced.into_iter().filter_map(manifest).collect::<Vec<_>>().chunks(BATCH) {
            self.apply(Change::Collection(CollectionChange::Replaced(slice(digests))), done).await?;
        }
        let rules = self.latest_rules_for(&repository).await?;
        if rules.own.is_some() {
            self.expire(&repository, &rules, &mut |removal| done.add_removal(removal)).await?;
        }
        let name = repository.clone();
        let inventory = self.registry.query(move |catalog| catalog.inventory(&name, false)).await?;
        let planned = inventory.into_iter().flat_map(|inventory| self.policy.plan(&inventory, self.now));
        let blob = |removal: Removal| if let Item::Blob(digest) = removal.item { Some(digest) } else { None };
        let blobs: Vec<_> = planned.filter_map(blob).collect();
        for digests in blobs.chunks(BATCH) {
            self.apply(Change::Collection(CollectionChange::Unreferenced(slice(digests))), done).await?;
        }
        Ok(())
    }

    /// Removes what the repository's rule does not keep, slice by slice.
    async fn expire(
        &self,
        repository: &RepositoryName,
        rules: &Rules,
        removed: &mut (dyn FnMut(Removal) + Send),
    ) -> Result<(), Error> {
        let name = repository.clone();
        let planned = rules.clone();
        let now = self.now;
        let mut left = self.registry.query(move |catalog| catalog.expiry(&name, &planned, now)).await?;
        while let Some(expiry) = left {
            let rules = rules.clone();
            let expire =
                Expire { repository: repository.clone(), expiry, rules, stamp: Stamp::of_collector(now) };
            let change = Change::Collection(CollectionChange::Expire(Box::new(expire)));
            let applied = match self.registry.inner.catalog.apply(change).await {
                // The tag has become so since the plan. The next collection plans with that rule.
                Err(Error::Immutable(_)) => break,
                applied => applied?,
            };
            applied.removals.into_iter().for_each(&mut *removed);
            left = applied.expiry;
        }
        Ok(())
    }

    async fn apply(&self, change: Change, done: &mut Collection) -> Result<(), Error> {
        let applied = self.registry.inner.catalog.apply(change).await?;
        applied.removals.into_iter().for_each(|removal| done.add_removal(removal));
        Ok(())
    }

    /// Counts the blobs that no repository has, and removes them unless this is the dry run.
    async fn blobs(&self, collection: &mut Collection) -> Result<(), Error> {
        let (mut after, horizon) = (String::new(), self.horizon());
        loop {
            let mut found =
                self.registry.query(move |catalog| catalog.unlinked_blobs(&after, horizon, BATCH)).await?;
            let Some((last, _)) = found.last() else { return Ok(()) };
            after = last.to_string();
            if !collection.report.dry_run {
                found = self
                    .registry
                    .remove_blobs(found.into_iter().map(|(digest, _)| digest).collect(), horizon)
                    .await?;
            }
            for (digest, StoredBlob { size, location }) in found {
                collection.add_blob(
                    location.as_deref().map_or_else(|| files::location(&digest), str::to_owned),
                    size,
                );
            }
        }
    }

    /// Counts the blobs that no repository has, beyond those that the dry run has found.
    async fn waiting_blobs(&self, planned: &mut Collection) -> Result<(), Error> {
        let is_undoable = self.deleted_before < self.before;
        let waiting = self.count_blobs(if is_undoable { self.deleted_before } else { self.now }).await?;
        planned.blobs_waiting = waiting.blobs.saturating_sub(planned.report.blobs);
        planned.blobs_waiting_bytes = waiting.bytes.saturating_sub(planned.report.bytes);
        if is_undoable {
            planned.undoable_bytes = self.count_blobs(self.now).await?.bytes.saturating_sub(waiting.bytes);
        }
        Ok(())
    }

    /// Those that could be removed without the grace period.
    async fn count_blobs(&self, deleted_before: OffsetDateTime) -> Result<CollectionReport, Error> {
        let mut all = Collection::default();
        all.report.dry_run = true;
        Run { before: self.now, deleted_before, ..self.clone() }.blobs(&mut all).await?;
        Ok(all.report)
    }

    /// Counts the uploads into files that have paused for longer than a push may, and ends them unless this is the dry
    /// run.
    async fn uploads(&self, collection: &mut Collection) -> Result<(), Error> {
        let inner = &self.registry.inner;
        let mut idle = inner.sessions.idle_since(self.before);
        idle.sort_by_cached_key(ToString::to_string);
        for id in idle {
            let path = inner.files.upload(&id);
            let bytes = blocking::run(move || Ok(path.metadata().map_or(0, |file| file.len()))).await?;
            if !collection.report.dry_run {
                self.registry.end(id).await?;
            }
            collection.add_upload(format!("uploads/{id}"), bytes);
        }
        Ok(())
    }

    /// Deletes the content of manifests that nothing refers to any longer. Most of it is deleted when the log is
    /// trimmed; this finds the content of repositories that were deleted after that.
    async fn contents(&self) -> Result<(), Error> {
        let mut after = String::new();
        loop {
            let digests =
                self.registry.query(move |catalog| catalog.unreferenced_contents(&after, BATCH)).await?;
            let Some(last) = digests.last() else { return Ok(()) };
            after = last.to_string();
            self.registry.inner.catalog.apply(Change::ForgetContents { digests }).await?;
        }
    }
}
