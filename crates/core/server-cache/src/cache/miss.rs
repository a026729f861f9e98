//! Why a cache cannot answer, how long it remembers that, and what it says about its upstream.

use std::fmt::Display;
use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::Duration;

use gossamer_egress::{SendError, Status, read_error};
use gossamer_node::Chain;
use gossamer_registry::Error;
use http::{Method, StatusCode};
use reqwest::Response;
use tokio::time::Instant;

use super::Proxied;

/// How long the upstream is not asked again for what it lacks, and for what it has refused or failed to send.
const UNKNOWN_FOR: Duration = Duration::from_secs(10);
const FAILED_FOR: Duration = Duration::from_secs(1);

/// How long a client waits for the upstream although there is something to give it.
pub(super) const REVALIDATION_MAX: Duration = Duration::from_secs(3);

/// After a check has failed, clients get what is stored without waiting for this long.
pub(super) const REST: Duration = Duration::from_secs(10);

/// The kinds of request that fail on their own: a rate limit hits only manifests, and blobs come from other servers.
pub(super) const CHECKS: &str = "tags";
pub(super) const MANIFESTS: &str = "manifests";
pub(super) const BLOBS: &str = "blobs";

#[derive(Clone, Debug, thiserror::Error)]
pub enum Miss {
    #[error("{0}")]
    Unknown(String),
    #[error("{0}")]
    Refused(String),
    /// The upstream has it, but it lacks the minimum age, or a policy of the upstream stops it.
    #[error("{0}")]
    Withheld(String),
    /// With the seconds for which that lasts.
    #[error("{0}")]
    Limited(String, Option<u32>),
    #[error("{0}")]
    Unavailable(String),
    #[error("{}", Chain(&**.0))]
    Registry(Arc<Error>),
}

impl Miss {
    /// For metrics.
    pub fn outcome(&self) -> &'static str {
        if self.is_final() || matches!(self, Self::Withheld(_)) { "unknown" } else { "failed" }
    }

    /// Whether it is the upstream's answer, and no fault. Registries refuse what does not exist, to hide what does.
    pub(super) fn is_final(&self) -> bool {
        matches!(self, Self::Unknown(_) | Self::Refused(_))
    }
}

impl Proxied {
    /// Records how a request to the upstream has ended. Returns how long other clients get the same result.
    pub(super) async fn record(&self, kind: &str, miss: Option<&Miss>) -> Duration {
        let (is_failure, validity) = match miss {
            None => (false, Duration::ZERO),
            Some(Miss::Withheld(_)) => (false, FAILED_FOR),
            Some(Miss::Unknown(_)) => (false, UNKNOWN_FOR),
            Some(Miss::Refused(_)) => (self.is_locked_out().await, FAILED_FOR),
            Some(Miss::Limited(..) | Miss::Unavailable(_) | Miss::Registry(_)) => (true, FAILED_FOR),
        };
        self.record_contact(miss.filter(|_| is_failure));
        let health = &self.cache.health;
        health.record(kind, miss.filter(|_| is_failure).map(|miss| format!("{}: {miss}", self.local)));
        if !is_failure {
            health.forget(CHECKS);
            *self.outage() = None;
        }
        validity.min(self.cache.freshness())
    }

    /// For those who may pull the repository. The details of storage are for operators.
    pub(super) fn record_contact(&self, failure: Option<&Miss>) {
        let reason = failure.map(|miss| match miss {
            Miss::Registry(_) => gossamer_egress::Contacts::NOT_STORED,
            Miss::Unknown(why)
            | Miss::Refused(why)
            | Miss::Withheld(why)
            | Miss::Limited(why, _)
            | Miss::Unavailable(why) => why.as_str(),
        });
        self.cache.contacts.record(self.local.as_str(), reason);
    }

    pub(super) fn has_just_failed(&self) -> bool {
        self.outage().is_some_and(|found| found.elapsed() < REST)
    }

    /// One broken repository must not keep clients from the new tags of all others.
    pub(super) async fn look_for_outage(&self) {
        if self.ensure_alive().await.is_err() {
            *self.outage() = Some(Instant::now());
        }
    }

    fn outage(&self) -> MutexGuard<'_, Option<Instant>> {
        self.cache.outage.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Tells wrong credentials from a wrong name.
    pub(super) async fn is_locked_out(&self) -> bool {
        self.cache.has_login && self.ping().await.is_ok_and(|status| matches!(status.as_u16(), 401 | 403))
    }

    /// A proxy whose registry is away may answer 404 to everything, which must not pass for a deletion.
    pub(super) async fn ensure_registry(&self) -> Result<(), Miss> {
        self.ensure_alive().await?;
        Ok(self.upstream.ensure_routed(&self.remote).await?)
    }

    pub(super) async fn ensure_alive(&self) -> Result<(), Miss> {
        match self.ping().await? {
            status if matches!(status.as_u16(), 400 | 404 | 500..) => {
                Err(Miss::Unavailable(format!("the upstream {} answers {status} even for /v2/", self.host())))
            }
            _ => Ok(()),
        }
    }

    async fn ping(&self) -> Result<StatusCode, Miss> {
        match self.upstream.fetch(Method::GET, "/v2/", |request| request).await {
            Err(SendError::Withheld { status, .. }) => Ok(status.code()),
            answer => Ok(answer?.status()),
        }
    }

    /// The answer, if it is a success.
    pub(super) async fn checked(&self, answer: Response, what: impl Display) -> Result<Response, Miss> {
        let status = answer.status();
        if status == StatusCode::OK {
            return Ok(answer);
        }
        let miss = self.miss(status, Status::of(&answer).retry_after(), what);
        let verdict = match status {
            // Harbor answers so for a name that it cannot have. It never means that something was deleted.
            StatusCode::BAD_REQUEST => Miss::Refused,
            // It answers so for an image that is vulnerable or unsigned.
            StatusCode::PRECONDITION_FAILED => Miss::Withheld,
            _ => return Err(miss),
        };
        // A proxy in front of the registry has these statuses too, and knows nothing about the image.
        Err(match read_error(answer).await {
            Some(message) => verdict(format!("{miss}: {message}")),
            None => miss,
        })
    }

    pub(super) fn miss(&self, status: StatusCode, retry_after: Option<u32>, what: impl Display) -> Miss {
        let reason = format!("the upstream {} answers {status} for {what} of {}", self.host(), self.remote);
        match status {
            StatusCode::NOT_FOUND => Miss::Unknown(reason),
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
                Miss::Refused(format!("{reason}: check the name, and the credentials of the cache"))
            }
            StatusCode::TOO_MANY_REQUESTS => Miss::Limited(reason, retry_after),
            _ => Miss::Unavailable(reason),
        }
    }

    pub(super) fn silent(&self) -> Miss {
        Miss::Unavailable(format!("the upstream {} does not answer in time", self.host()))
    }

    fn host(&self) -> &str {
        self.upstream.base().host_str().unwrap_or_default()
    }
}

impl From<Error> for Miss {
    fn from(error: Error) -> Self {
        Self::Registry(Arc::new(error))
    }
}

impl From<SendError> for Miss {
    fn from(error: SendError) -> Self {
        let reason = format!("the upstream: {error}");
        if matches!(error, SendError::Withheld { .. }) {
            Self::Refused(reason)
        } else {
            Self::Unavailable(reason)
        }
    }
}
