//! Builds the record of one routed request.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use gossamer_policy::{Attempt, Decision, Input, RouteTable, Trail};
use gossamer_server_access::access::Principal;
use gossamer_server_base::extensions::ClientAddress;
use gossamer_server_routing::decisions::{self, Chosen, Decided, Record, Replica};
use http::{Request, StatusCode};
use tokio::time::Instant;

use crate::admission::Refusal;
use crate::responses::problem::Problem;

const MEMBERS_CHARS_MAX: usize = 2000;

/// The record of a request that is still being decided.
pub(super) struct RecordBuilder {
    record: Record,
    is_refused: bool,
    is_counted: bool,
    is_dry_run: bool,
    is_by_media_type: bool,
    opened: Instant,
}

// === impl RecordBuilder ===

impl RecordBuilder {
    pub(super) fn open(request: &Request<Body>) -> Self {
        let extensions = request.extensions();
        let target =
            request.uri().path_and_query().map(|target| target.as_str().to_owned()).unwrap_or_default();
        let record = Record::begin(decisions::Request {
            method: request.method().clone(),
            target,
            principal: extensions.get::<Principal>().map(Principal::name).unwrap_or_default(),
            client: extensions.get::<ClientAddress>().map(|client| client.0),
        });
        Self {
            record,
            is_refused: false,
            is_counted: false,
            is_dry_run: false,
            is_by_media_type: false,
            opened: Instant::now(),
        }
    }

    /// The record of a request that no client made.
    pub(super) fn for_dry_run(self) -> Self {
        Self { is_dry_run: true, ..self }
    }

    pub(super) fn is_dry_run(&self) -> bool {
        self.is_dry_run
    }

    pub(super) fn id(&self) -> &str {
        self.record.id.as_str()
    }

    pub(super) fn client(&self) -> Option<std::net::SocketAddr> {
        self.record.client
    }

    /// The path as policies have seen it, or else as it was sent.
    pub(super) fn path(&self) -> &str {
        let Record { trail, input, target, .. } = &self.record;
        let seen = trail.as_ref().map(|trail| &*trail.input).or(self.attempted_input()).or(input.as_deref());
        seen.map_or(target.as_str(), |input| input.path.as_str())
    }

    /// Sets the routes from which the plugin is selected.
    pub(super) fn considered(&mut self, routes: Arc<RouteTable>) {
        self.record.routes = Some(routes);
    }

    pub(super) fn selected(&mut self, selected: Chosen) {
        self.record.selected = Some(selected);
    }

    pub(super) fn decided(&mut self, trail: Arc<Trail>) {
        self.record.decision = Decided::of(&trail);
        self.record.trail = Some(trail);
    }

    /// The input of the policy, if that has failed.
    pub(super) fn attempted_input(&self) -> Option<&Input> {
        self.record.attempt.as_ref().map(|attempt| &*attempt.input)
    }

    /// Notes that the client lacks the rights for what was decided.
    pub(super) fn refused(&mut self) {
        self.is_refused = true;
    }

    /// Explains the request by the admission policy instead of the router. Returns the error for the client.
    pub(super) fn not_admitted(&mut self, refusal: Refusal) -> Problem {
        self.is_refused = true;
        self.is_counted = false; // it says nothing about the plugin's version
        refusal.note(&mut self.record);
        refusal.problem
    }

    /// Notes that no instance has had a part in the request.
    pub(super) fn uncounted(&mut self) {
        self.is_counted = false;
    }

    /// Notes that the core has not stored a body, which says nothing about the plugin's version.
    pub(super) fn not_stored(&mut self, problem: &Problem) {
        self.is_counted = false;
        if problem.status().is_server_error() {
            self.failed(problem.detail());
        } else {
            self.refused();
        }
    }

    /// Notes that a media type selected the plugin, so that the answer depends on the request's headers.
    pub(super) fn by_media_type(&mut self) {
        self.is_by_media_type = true;
    }

    pub(super) fn is_by_media_type(&self) -> bool {
        self.is_by_media_type
    }

    /// Notes that the request counts when versions of the plugin are compared.
    pub(super) fn counted(&mut self) {
        self.is_counted = true;
    }

    pub(super) fn is_counted(&self) -> bool {
        self.is_counted
    }

    /// Keeps the input of a request that will not reach a policy.
    pub(super) fn undecided(&mut self, input: Arc<Input>) {
        self.record.input = Some(input);
    }

    /// Keeps what a failed evaluation depended on.
    pub(super) fn attempted(&mut self, attempt: Arc<Attempt>) {
        self.record.input = None; // already part of the attempt
        self.record.attempt = Some(attempt);
    }

    /// Whether the policy broke its evaluator with this request, or is refused because it did so before.
    pub(super) fn has_exceeded_limits(&self) -> bool {
        use gossamer_policy::EvalError::{Evaluator, Exceeded, Quarantined};
        let error = self.record.attempt.as_ref().map(|attempt| &attempt.error);
        matches!(error, Some(Exceeded(_) | Evaluator(_) | Quarantined { .. }))
    }

    pub(super) fn asked(&mut self, replicas: Vec<Replica>) {
        self.record.replicas = replicas;
    }

    /// Keeps the error that the client is told.
    pub(super) fn answered(&mut self, problem: &Problem) {
        self.record.detail = Some(problem.detail().to_owned());
    }

    /// Keeps what a group says of its members.
    pub(super) fn explained(&mut self, members: &str) {
        self.record.detail = Some(format!("{members:.MEMBERS_CHARS_MAX$}"));
    }

    /// Keeps a failure that the client is not told.
    pub(super) fn failed(&mut self, failure: impl Into<String>) {
        self.record.failure = Some(failure.into());
    }

    /// Completes the record and counts the request.
    pub(super) fn close(self, status: StatusCode) -> Record {
        let is_refused = self.is_refused;
        let record = self.close_quietly(status);
        let outcome = match (record.decision.get(), record.failure.is_some()) {
            (_, true) => "failed",
            (Some(decision), false) if !is_refused => outcome(decision),
            (Some(_) | None, false) => "refused",
        };
        let plugin = record.selected.as_ref().map(|chosen| &chosen.plugin);
        super::meter::count(plugin, outcome, Duration::from_micros(record.micros));
        record
    }

    /// Completes the record of a request that no client made, without counting it.
    pub(super) fn close_quietly(mut self, status: StatusCode) -> Record {
        self.record.status = status;
        self.record.micros = u64::try_from(self.opened.elapsed().as_micros()).unwrap_or(u64::MAX);
        self.record
    }
}

fn outcome(decision: &Decision) -> &'static str {
    match decision {
        Decision::Blob { .. } => "blob",
        Decision::Redirect { .. } => "redirect",
        Decision::Forward { .. } => "forward",
        Decision::Deny { .. } => "deny",
        Decision::NotFound { .. } => "not_found",
    }
}
