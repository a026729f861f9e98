//! The single writer: takes all waiting changes, and answers them together after one sync.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;

use gossamer_events::Sequence;
use gossamer_oci::RepositoryName;
use rusqlite::ffi;
use tokio::sync::{mpsc, oneshot, watch};
use tracing::error;

use super::apply::{Effects, Rules, apply, total};
use super::continuity::{Continuity, begin_timeline};
use super::team_usage;
use crate::Error;
use crate::audit::Requester;
use crate::catalog::fault::Fault;
use crate::catalog::sql::{self, Database};
use crate::catalog::{Applied, Change, RelocationState};
use crate::failpoint::failpoint;
use crate::immutable::Protection;
use crate::index::Index;
use crate::quota::{Limit, Quotas};

/// Changes per transaction. More would make the first wait for the last without saving much: at this size, the sync is
/// already a small part.
const BATCH_MAX: usize = 256;

/// A change and where to send its result.
pub(super) struct Job {
    pub(super) change: Change,
    pub(super) requester: Option<Arc<Requester>>,
    pub(super) answer: oneshot::Sender<Result<Applied, Error>>,
}

/// A change and who has asked for it.
type Requested = (Change, Option<Arc<Requester>>);

/// A message in the queue.
pub(super) enum Message {
    Apply(Box<Job>),
    /// Answer the earlier changes and stop.
    Stop,
}

/// Owns the only connection that writes.
pub(super) struct Writer {
    pub(super) connection: Box<dyn Database>,
    pub(super) index: Arc<Index>,
    pub(super) quotas: Quotas,
    pub(super) protection: Arc<Protection>,
    pub(super) head: watch::Sender<Sequence>,
    pub(super) continuity: Continuity,
    pub(super) totals: Totals,
}

/// Totals over the life of a writer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Totals {
    pub(super) commits: u64,
    pub(super) changes: u64,
}

// === impl Writer ===

impl Writer {
    /// `newest` is the sequence of the last event in the log.
    pub(super) fn new(
        connection: Box<dyn Database>,
        continuity: Continuity,
        index: Arc<Index>,
        quotas: Quotas,
        newest: Sequence,
    ) -> Self {
        let head = watch::Sender::new(newest);
        Self {
            connection,
            index,
            quotas,
            protection: Arc::default(),
            head,
            continuity,
            totals: Totals::default(),
        }
    }

    /// Runs until it is told to stop, or until no sender is left.
    pub(super) fn run(mut self, mut messages: mpsc::Receiver<Message>) -> Totals {
        let mut stopping = false;
        while !stopping {
            let Some(first) = messages.blocking_recv() else { break };
            let mut next = Some(first);
            let mut batch = Vec::new();
            while let Some(message) = next {
                match message {
                    Message::Apply(job) => batch.push(*job),
                    Message::Stop => stopping = true,
                }
                let full = stopping || batch.len() >= BATCH_MAX;
                next = if full { None } else { messages.try_recv().ok() };
            }
            self.commit(batch);
        }
        messages.close();
        if let Err(error) = self.connection.finish() {
            error!(%error, "Closing the catalog left its journal behind, which is read at the next opening");
        }
        self.totals
    }

    /// Applies the changes in one transaction and answers each of them.
    pub(super) fn commit(&mut self, batch: Vec<Job>) {
        if batch.is_empty() {
            return;
        }
        metrics::histogram!("gossamer_registry_commit_changes").record(batch.len() as f64);
        let (mut changes, answers): (Vec<_>, Vec<_>) =
            batch.into_iter().map(|job| ((job.change, job.requester), job.answer)).unzip();
        let mut results = self.try_commit(&mut changes);
        self.retry_with_reserve(&changes, &mut results);
        // If the process dies here, the change stands although it was never acknowledged; clients see it when they ask
        // again.
        drop(failpoint("commit.answer"));
        for (answer, result) in answers.into_iter().zip(results) {
            // The caller may no longer be waiting; the change stands.
            let _gone = answer.send(result);
        }
    }

    fn try_commit(&mut self, changes: &mut [Requested]) -> Vec<Result<Applied, Error>> {
        match self.transact(changes) {
            Ok(results) => results,
            Err(error) => {
                self.roll_back();
                metrics::counter!("gossamer_registry_commit_failures_total").increment(1);
                error!(%error, changes = changes.len(), "A commit failed and was rolled back");
                let shared = Arc::new(error);
                changes.iter().map(|_| Err(shared.shared())).collect()
            }
        }
    }

    /// Repeats the changes for which the disk had no room.
    fn retry_with_reserve(&mut self, changes: &[Requested], results: &mut [Result<Applied, Error>]) {
        for attempt in 0.. {
            let (mut again, places): (Vec<_>, Vec<_>) = changes
                .iter()
                .zip(results.iter_mut())
                .filter(|((change, _), result)| {
                    matches!(result, Err(Error::StorageFull)) && change.may_use_reserve()
                })
                .map(|(change, result)| (change.clone(), result))
                .unzip();
            if again.is_empty() || !self.connection.make_room(attempt) {
                return;
            }
            for (place, result) in places.into_iter().zip(self.try_commit(&mut again)) {
                *place = result;
            }
        }
    }

    /// Runs one transaction. An error means that none of the changes was made.
    fn transact(&mut self, changes: &mut [Requested]) -> sql::Result<Vec<Result<Applied, Error>>> {
        step("commit.begin")?;
        self.connection.begin(changes.iter().any(|(change, _)| change.survives_power_cut()))?;
        let state = RelocationState::of(&*self.connection)?;
        if state != RelocationState::Here {
            self.connection.roll_back()?;
            return Ok(changes.iter().map(|_| state.check().map(|()| Applied::default())).collect());
        }
        let timeline_first = self.continuity.enter(&*self.connection, &self.head)?;
        let mut effects = HashMap::new();
        let mut results = Vec::with_capacity(changes.len());
        let mut audit = Vec::new();
        for (change, requester) in &mut *changes {
            step("commit.change")?;
            // A change may have waited, and an undo or a clean-up takes the later time for the later change.
            change.set_time(time::OffsetDateTime::now_utc());
            results.push(self.attempt(change, requester.as_deref())?.map(|(applied, own)| {
                effects.extend(own.index);
                audit.extend(own.audit.into_iter().map(|entry| (entry, requester.as_deref())));
                applied
            }));
        }
        step("commit.commit")?;
        let newest = results.iter().flatten().filter_map(|applied| applied.sequence).max();
        // A run without events leaves no timeline behind.
        let timeline_first = timeline_first.filter(|_| newest.is_some());
        if let Some(first) = timeline_first {
            begin_timeline(&*self.connection, first)?;
        }
        self.index.begin(effects.keys());
        let committed = self.connection.commit(newest);
        self.index.finish(effects, committed.is_ok());
        for (entry, requester) in audit {
            entry.log(requester, committed.is_ok());
        }
        committed?;
        if timeline_first.is_some() {
            self.continuity.timeline_begun();
        }
        step("commit.committed")?;
        self.totals.commits += 1;
        self.totals.changes += changes.len() as u64;
        if let Some(newest) = newest {
            let mut appended = 0;
            // The listener for other cores' commits may have been faster.
            self.head.send_if_modified(|head| {
                appended = newest.get().saturating_sub(head.get());
                *head = newest.max(*head);
                appended > 0
            });
            metrics::counter!("gossamer_registry_events_appended_total").increment(appended);
        }
        Ok(results)
    }

    /// Applies one change, or rolls it back completely. An error means that the transaction is lost.
    fn attempt(
        &mut self,
        change: &Change,
        requester: Option<&Requester>,
    ) -> sql::Result<Result<(Applied, Effects), Error>> {
        let mut own = Effects::default();
        // Before the savepoint, or each change that the quota refuses would count again.
        let limits = change.grows().map(|repository| self.quotas.of(repository)).unwrap_or_default();
        for team in limits.into_iter().filter_map(|limit| limit.team) {
            team_usage::keep_count(&*self.connection, &team.names())?;
        }
        self.connection.execute("SAVEPOINT change")?;
        match self.apply(change, requester, &mut own) {
            Ok(applied) => {
                self.connection.execute("RELEASE change")?;
                Ok(Ok((applied, own)))
            }
            // Some errors, such as a full disk, make SQLite roll back the whole transaction.
            Err(Fault::Database(error)) if !self.connection.in_transaction() => Err(error),
            Err(fault) => {
                self.connection.execute("ROLLBACK TO change")?;
                self.connection.execute("RELEASE change")?;
                Ok(Err(fault.into()))
            }
        }
    }

    /// Applies the change, unless it breaks a rule or exceeds a quota.
    fn apply(
        &self,
        change: &Change,
        requester: Option<&Requester>,
        effects: &mut Effects,
    ) -> Result<Applied, Fault> {
        self.continuity.admit(change)?;
        let has_quotas = requester.is_none_or(|requester| !requester.adds_no_content);
        let connection = &*self.connection;
        let usage = |limit: &Limit| match &limit.team {
            Some(team) => team_usage::of(connection, team),
            None => total(connection, limit.quota.below.as_ref()),
        };
        let mut used = Vec::new();
        for limit in change
            .grows()
            .filter(|_| has_quotas)
            .map(|repository| self.quotas.of(repository))
            .unwrap_or_default()
        {
            used.push((usage(&limit)?, limit));
        }
        let applied = match change.repository() {
            Some(repository) => self.rules(repository, requester).apply(connection, change, effects)?,
            None => apply(connection, change, effects)?,
        };
        effects.usage.record(connection)?;
        for (before, limit) in used {
            let after = usage(&limit)?;
            limit.quota.check(&before, &after)?;
            // There can be thousands of teams, which is too many series.
            if limit.team.is_none() {
                limit.quota.measure(&after);
            }
        }
        Ok(applied)
    }

    fn rules<'a>(&self, repository: &'a RepositoryName, requester: Option<&Requester>) -> Rules<'a> {
        Rules {
            repository,
            immutable: self.protection.of(repository, &self.quotas.teams()),
            premise: requester.map(|requester| requester.premises.of(repository)).unwrap_or_default(),
        }
    }

    fn roll_back(&mut self) {
        if self.connection.in_transaction()
            && let Err(error) = self.connection.roll_back()
        {
            error!(%error, "Rolling back a failed commit failed too");
        }
    }
}

/// Marks the transaction's next step for failpoints.
fn step(place: &'static str) -> sql::Result<()> {
    failpoint(place).map_err(|error| {
        let code = if error.kind() == io::ErrorKind::StorageFull {
            ffi::SQLITE_FULL
        } else if error.kind() == io::ErrorKind::ReadOnlyFilesystem {
            ffi::SQLITE_READONLY
        } else {
            ffi::SQLITE_IOERR
        };
        rusqlite::Error::SqliteFailure(ffi::Error::new(code), Some(error.to_string())).into()
    })
}

#[cfg(test)]
mod tests;
