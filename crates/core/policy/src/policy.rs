//! An admitted policy: its text, the facts about it, and where it may run.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use gossamer_oci::Digest;
use gossamer_rego::CompileError;
use tokio::sync::Semaphore;

use crate::facts::Facts;
use crate::parts::Parts;
use crate::routes::{Forwarding, Refusals, Routes, TokenCall};
use crate::strikes::{Account, Quarantines, Strikes};
use crate::token_places::TokenPlaces;
use crate::trusted::TrustedPolicy;
use crate::{How, Input, PolicySource, Presentation, Refused, clock};

/// An admitted or trusted policy. Shared; created by [`crate::Policies`].
pub struct Policy {
    source: Arc<PolicySource>,
    facts: Facts,
    parts: Option<Arc<Parts>>,
    token_places: Option<TokenPlaces>,
    dead_routes: Vec<String>,
    place: Place,
    quarantines: Mutex<Quarantines>,
    scan_strikes: Mutex<Strikes>,
}

/// Where a policy runs.
pub(crate) enum Place {
    /// In this process.
    Trusted(Box<TrustedPolicy>),
    /// In an evaluator child.
    Isolated(Permits),
}

/// Limits how many children one policy may use at once.
pub(crate) struct Permits {
    pub(crate) all: Arc<Semaphore>,
    /// Clients without credentials take one of these first, so that a user waits for few of them, however many come.
    pub(crate) anonymous: Arc<Semaphore>,
}

// === impl Permits ===

impl Permits {
    pub(crate) fn new(children: usize) -> Self {
        Self { all: Arc::new(Semaphore::new(children)), anonymous: Arc::new(Semaphore::new(children)) }
    }
}

// === impl Policy ===

impl Policy {
    pub(crate) fn new(source: PolicySource, facts: Facts, place: Place) -> Result<Arc<Self>, Refused> {
        let of_data = |what| CompileError::Construct { what, line: 1 };
        let parts = Parts::of_data(source.data()).map_err(of_data)?;
        let token_places = TokenPlaces::of_data(source.data()).map_err(of_data)?;
        if let Some(read) = facts.routes.presentation().filter(|read| !read.ignored.is_empty()) {
            let Presentation { label, ignored, .. } = &**read;
            tracing::warn!(%label, ?ignored, "gossamer_presentation has keys that this release does not know");
        }
        let dead_routes = facts.routes.dead_routes();
        for warning in facts.warning.iter().chain(&dead_routes) {
            tracing::warn!(policy = %source.digest(), warning, "A part of a policy has no effect");
        }
        Ok(Arc::new(Self {
            source: Arc::new(source),
            facts,
            parts: parts.map(Arc::new),
            token_places,
            dead_routes,
            place,
            quarantines: Mutex::new(Quarantines::none()),
            scan_strikes: Mutex::new(Strikes::none()),
        }))
    }

    pub fn digest(&self) -> Digest {
        self.source.digest()
    }

    pub fn is_trusted(&self) -> bool {
        matches!(self.place, Place::Trusted(_))
    }

    /// Where it is evaluated.
    pub(crate) fn how(&self) -> How {
        if self.is_trusted() { How::Trusted } else { How::Isolated }
    }

    /// Whether the policy may read the request's body. If not, the body need not be fetched before the policy decides.
    pub fn reads_body(&self) -> bool {
        self.facts.reads_body
    }

    /// What a route says about the request, if a route is the reason why it is forwarded.
    pub fn forwarding(&self, input: &Input) -> Option<Forwarding> {
        self.routes().forwarding(input)
    }

    /// What the request asks for, if it matches a route `file`.
    pub fn file_route(&self, input: &Input) -> Option<crate::routes::FileRoute> {
        self.routes().file_route(input)
    }

    /// What the request asks for, if it matches a route `login` or `logout`.
    pub fn token_call(&self, input: &Input) -> Option<TokenCall> {
        self.routes().token_call(input)
    }

    /// How the plugin's clients expect the core's refusals, if the policy says so.
    pub fn refusals(&self) -> Option<&Refusals> {
        self.routes().refusals()
    }

    /// How the console shows the plugin's repositories, if the policy says so.
    pub fn presentation(&self) -> Option<Arc<Presentation>> {
        self.routes().presentation().cloned()
    }

    /// What the parts of the plugin's repositories are, if the policy's data say so.
    pub fn parts(&self) -> Option<Arc<Parts>> {
        self.parts.clone()
    }

    pub fn token_places(&self) -> Option<&TokenPlaces> {
        self.token_places.as_ref()
    }

    /// What the policy's author should know, although the policy is admitted.
    pub fn warning(&self) -> Option<String> {
        let warnings: Vec<_> = self.facts.warning.iter().chain(&self.dead_routes).cloned().collect();
        (!warnings.is_empty()).then(|| warnings.join("; "))
    }

    /// A sentence for each route that never matches, with the cause.
    pub fn dead_routes(&self) -> &[String] {
        &self.dead_routes
    }

    /// The routes as the policy has written them.
    pub fn written_routes(&self) -> Vec<serde_json::Value> {
        self.routes().written()
    }

    /// Whether the routes pass on requests for repositories whose names are of one segment, and know no others.
    pub fn has_flat_repositories(&self) -> bool {
        self.routes().has_flat_repositories()
    }

    pub(crate) fn routes(&self) -> &Routes {
        &self.facts.routes
    }

    pub(crate) fn source(&self) -> &Arc<PolicySource> {
        &self.source
    }

    pub(crate) fn facts(&self) -> &Facts {
        &self.facts
    }

    pub(crate) fn place(&self) -> &Place {
        &self.place
    }

    /// The remaining time of the policy's quarantine, or `None` if the policy may run.
    pub fn quarantined(&self) -> Option<Duration> {
        self.resting(None)
    }

    pub(crate) fn resting(&self, account: Account) -> Option<Duration> {
        self.quarantines.lock().unwrap_or_else(PoisonError::into_inner).resting(account, clock::now())
    }

    /// Whether scans skip the policy for now. What breaks on made-up requests does not count against real ones.
    pub(crate) fn rests_from_scans(&self) -> bool {
        let strikes = self.scan_strikes.lock().unwrap_or_else(PoisonError::into_inner);
        strikes.resting(clock::now()).is_some()
    }

    pub(crate) fn strike_in_scan(&self) {
        let mut strikes = self.scan_strikes.lock().unwrap_or_else(PoisonError::into_inner);
        strikes.strike(clock::now());
    }

    /// Counts a strike. Returns the length of the quarantine, if the strike starts one.
    pub(crate) fn strike(&self, account: Account) -> Option<Duration> {
        self.quarantines.lock().unwrap_or_else(PoisonError::into_inner).strike(account, clock::now())
    }
}

impl std::fmt::Debug for Policy {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Policy").field("digest", &self.digest()).field("trusted", &self.is_trusted()).finish()
    }
}
