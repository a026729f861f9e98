//! Recent decisions, kept in memory so that they can be explained, and written to a log if one is configured.

mod config;
mod id;
mod kept;
pub mod log;
mod policies;
mod record;
mod ring;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::io;
use std::sync::Arc;

use gossamer_oci::{Digest, PluginName};
use gossamer_policy::{Policy, Trail};
use http::StatusCode;

pub use config::Config;
pub use id::{DecisionId, InvalidDecisionId};
pub use record::{Chosen, Decided, Outcome, Record, Replica, Request, Verdict};

use gossamer_server_base::extensions::ClientAddress;
use log::{Log, Mask};
use policies::RecentPolicies;
use ring::Ring;

/// The latest decisions of this core. Bounded; successes cannot displace refusals and failures.
#[derive(Debug)]
pub struct Decisions {
    recent: Ring,
    denied: Ring,
    failed: Ring,
    policies: RecentPolicies,
    log: Option<Log>,
    mask: Mask,
}

/// What is recorded of a request that was refused before a plugin was selected.
pub struct Refusal<'a> {
    /// The name of the principal, or `unknown` for invalid credentials.
    pub principal: Cow<'static, str>,
    pub status: StatusCode,
    /// What the client is told.
    pub detail: &'a str,
}

/// Begins the record of a request that may still be refused. The principal is not known yet.
pub fn asked<B>(request: &http::Request<B>) -> Request {
    let target = request.uri().path_and_query().map(|target| target.as_str().to_owned());
    let client = request.extensions().get::<ClientAddress>().map(|client| client.0);
    let method = request.method().clone();
    let principal = Cow::Borrowed("unknown");
    Request { method, target: target.unwrap_or_default(), principal, client }
}

// === impl Decisions ===

impl Decisions {
    /// Fails if the log cannot be opened.
    pub fn open(config: &Config) -> io::Result<Self> {
        let Config { recent_max, denied_max, failed_max, bytes_max, log } = config;
        Ok(Self {
            recent: Ring::new(*recent_max, *bytes_max),
            denied: Ring::new(*denied_max, *bytes_max),
            failed: Ring::new(*failed_max, *bytes_max),
            policies: RecentPolicies::default(),
            log: log.open()?,
            mask: log.mask(),
        })
    }

    /// Records a decision, and drops the oldest of its kind if there are too many.
    pub fn keep(&self, record: Record) {
        let record = Arc::new(record);
        if let Some(log) = &self.log {
            log.offer(&record);
        }
        match record.outcome() {
            Outcome::Answered | Outcome::NotFound => self.recent.keep(&record),
            Outcome::Denied => self.denied.keep(&record),
            Outcome::Failed => self.failed.keep(&record),
        }
    }

    /// Returns what recent decisions of `plugin` were based on: at most `max` of each kind, the newest ones.
    pub fn trails(&self, plugin: &PluginName, max: usize) -> Vec<Arc<Trail>> {
        let trail = |record: &Record| {
            let is_its = record.selected.as_ref().is_some_and(|chosen| chosen.plugin == *plugin);
            record.trail.clone().filter(|_| is_its)
        };
        [&self.recent, &self.denied, &self.failed]
            .into_iter()
            .flat_map(|ring| ring.newest(max, trail))
            .collect()
    }

    /// The newest records of any kind, the newest first.
    pub fn newest(&self, max: usize) -> Vec<Record> {
        let rings = [&self.recent, &self.denied, &self.failed].into_iter();
        // Parts fill only about evenly.
        let mut all: Vec<_> = rings
            .flat_map(|ring| ring.newest(2 * max + DecisionId::PLACES, |record| Some(record.clone())))
            .collect();
        all.sort_by_key(|record| std::cmp::Reverse(record.time));
        all.truncate(max);
        all
    }

    /// Whether one of the latest failures is a request for `plugin`.
    pub fn has_failed_for(&self, plugin: &PluginName) -> bool {
        let its =
            |record: &Record| record.selected.as_ref().filter(|chosen| chosen.plugin == *plugin).map(drop);
        !self.failed.newest(1, its).is_empty()
    }

    /// Records a request that is refused.
    pub fn refuse<B>(&self, request: &http::Request<B>, refusal: Refusal<'_>) -> DecisionId {
        self.refuse_by(asked(request), &refusal, None)
    }

    /// The same, with the decision of the access policy if it was evaluated.
    pub fn refuse_by(
        &self,
        request: Request,
        refusal: &Refusal<'_>,
        trail: Option<Arc<Trail>>,
    ) -> DecisionId {
        let mut record = Record::begin(Request { principal: refusal.principal.clone(), ..request });
        record.status = refusal.status;
        record.detail = Some(refusal.detail.to_owned());
        record.decision = trail.as_ref().map(Decided::of).unwrap_or_default();
        record.trail = trail;
        let id = record.id;
        self.keep(record);
        id
    }

    /// Returns the decision with this id, if it is recent enough.
    pub fn get(&self, id: DecisionId) -> Option<Arc<Record>> {
        [&self.recent, &self.denied, &self.failed].into_iter().find_map(|ring| ring.get(id))
    }

    /// Keeps a policy that decides, so that its decisions can be replayed when it is no longer active.
    pub fn remember(&self, policy: &Arc<Policy>) {
        self.policies.remember(policy);
    }

    /// Returns a policy that decided recently, active or not.
    pub fn policy(&self, digest: Digest) -> Option<Arc<Policy>> {
        self.policies.get(digest)
    }

    /// The path and query of a record without secrets. The record keeps them, so that it can be replayed.
    pub fn masked_target(&self, record: &Record) -> String {
        self.mask.target(&record.target)
    }

    /// Masks the secrets of a record in a description of it.
    pub fn mask(&self, record: &Record, description: &mut serde_json::Value) {
        self.mask.secrets(record, description);
    }

    /// Reopens the log file, after it was moved away.
    pub fn reopen_log(&self) {
        if let Some(log) = &self.log {
            log.reopen();
        }
    }
}
