//! Notes how requests to an upstream end, and tells `doctor` and the console.

use std::sync::Arc;

use bytes::Bytes;
use futures::stream::{BoxStream, StreamExt as _};
use gossamer_egress::{Contact, Contacts, SendError, Trial};
use gossamer_sdk::Finding;
use reqwest::Response;
use serde::Serialize;
use tokio::time::Instant;
use tracing::warn;

use super::fetch::failed;
use super::{Proxy, Remote};
use crate::{Error, Result, rules};

/// `doctor` shows the last failure of each.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Topic {
    /// Any attempt, also one that is repeated.
    Requests,
    Indexes,
    Files,
    Relays,
    Storage,
    /// Stored files of which the upstream has other content now.
    Changes,
}

/// The `sync_status` of a repository with an upstream.
#[derive(Serialize)]
pub(in crate::host) struct Status {
    #[serde(flatten)]
    contact: Contact,
    state: &'static str,
    withdrawn: Vec<String>,
}

impl Topic {
    const ALL: [Self; 6] =
        [Self::Requests, Self::Indexes, Self::Files, Self::Relays, Self::Storage, Self::Changes];

    fn of(self, repository: &str) -> String {
        format!("{self:?} of {repository}").to_lowercase()
    }
}

impl Proxy {
    pub(in crate::host) fn findings(&self) -> Vec<Finding> {
        let failing = self.health.finding(Finding::new).into_iter();
        failing.chain(self.withdrawn_finding()).chain(self.client.findings(Finding::new)).collect()
    }

    pub(super) fn forget_failures(&self, repository: &str) {
        for topic in Topic::ALL {
            self.health.forget(&topic.of(repository));
        }
    }

    /// Whether the address may be reached is checked again for each request.
    pub(in crate::host) async fn check_address(
        &self,
        repository: &str,
        url: &str,
        allow: Option<&[String]>,
    ) -> Result<()> {
        let url = rules::upstream_url(url).map_err(Error::invalid)?;
        let refusal = self.client.for_repository(repository).refusal_of(&url, allow).await;
        refusal.map_err(without_core)?.map_or(Ok(()), |reason| Err(Error::invalid(reason)))
    }
}

impl Remote {
    /// Its URL, and what has failed.
    pub(in crate::host) async fn try_once(&self) -> Result<(&str, Trial)> {
        if self.settings.is_offline() {
            let failure = Some("the repository is offline, so it was not tried".into());
            return Ok((self.url.as_str(), Trial { failure, status: None }));
        }
        Ok((self.url.as_str(), self.client.trial(&self.url).await.map_err(without_core)?))
    }

    pub(in crate::host) async fn withheld_login(&self) -> Option<String> {
        self.client.withheld_login(self.url.host_str()?).await.ok()?
    }

    pub(in crate::host) async fn status(&self) -> Result<Status> {
        let state = if self.settings.is_offline() {
            "offline"
        } else if self.is_up() {
            "up"
        } else {
            "failing"
        };
        let withdrawn = self.read_withdrawn().await?;
        Ok(Status { contact: self.host.proxy.contacts.last(&self.contact_key()), state, withdrawn })
    }

    pub(super) fn is_up(&self) -> bool {
        !self.settings.is_offline() && !self.state.borrow().is_failing(Instant::now())
    }

    pub(super) fn note_answer(&self) {
        self.state.send_if_modified(|state| {
            state.answered(Instant::now());
            false // nobody waits for that
        });
        self.host.proxy.health.forget(&Topic::Requests.of(self.repository.as_str()));
    }

    /// A body that counts as pending until it ends, and with each chunk as a sign of life.
    pub(super) fn chunks(&self, answer: Response) -> BoxStream<'static, Result<Bytes>> {
        let url = answer.url().clone();
        let pending = Arc::clone(&self.pending);
        let state = self.state.clone();
        let chunks = answer.bytes_stream().map(move |chunk| {
            let _pending = &pending;
            state.send_modify(|state| state.heard(Instant::now()));
            chunk.map_err(|error| failed(&SendError::lost(&url, &error)))
        });
        chunks.boxed()
    }

    pub(super) fn note_failure(&self, reason: String) {
        self.host.proxy.contacts.record(&self.contact_key(), Some(&reason));
        self.host.proxy.health.note(&Topic::Requests.of(self.repository.as_str()), Some(reason));
        self.state.send_modify(|state| state.failed(Instant::now()));
    }

    /// A client has waited in vain, for the upstream or for this instance's own work.
    pub(super) fn note_delay(&self) {
        if Arc::strong_count(&self.pending) > 1 && self.state.borrow().is_silent(Instant::now()) {
            self.state.send_modify(|state| state.timed_out(Instant::now()));
            self.note_failure("it is slow, or does not answer".into());
        }
    }

    /// Notes how the work for `what` has ended after all its attempts. A miss is no failure.
    pub(super) fn record(&self, topic: Topic, what: &str, error: Option<&Error>) {
        if self.settings.is_offline() {
            return;
        }
        let Proxy { contacts, health, .. } = &self.host.proxy;
        let failure = error.filter(|error| !error.is_miss());
        if let Some(error) = failure {
            warn!(repository = %self.repository, what, %error, "Cannot get or keep something of an upstream");
        }
        let reason = failure.map(|error| format!("{what}: {error}"));
        // That something was stored is no answer of the upstream.
        if topic != Topic::Storage {
            contacts.record(&self.contact_key(), reason.as_deref());
        } else if reason.is_some() {
            contacts.record(&self.contact_key(), Some(Contacts::NOT_STORED));
        }
        health.record(&topic.of(self.repository.as_str()), reason);
    }

    fn contact_key(&self) -> String {
        format!("{} {}", self.repository, self.url)
    }
}

fn without_core(error: SendError) -> Error {
    Error::new(503, error.to_string())
}
