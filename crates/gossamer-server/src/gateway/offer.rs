//! Offers reads of the registry to the plugin that claims the manifest's media type.
//!
//! The registry answers `/v2` by itself, whatever plugins there are. A plugin can add to it but take nothing away: it
//! is asked only if its policy decides to forward this very path, and only its successful answers count.

use std::time::Duration;

use axum::body::Body;
use gossamer_oci::{MediaType, Reference};
use gossamer_policy::{Decision, Selected};
use http::header::HeaderValue;
use http::request::Parts;
use http::{Method, Request, Response};
use tokio::time::timeout;

use super::body::RequestBody;
use super::record_builder::RecordBuilder;
use super::{Gateway, access, decide, input, replicas, rewrite};
use crate::access::{Action, Principal};
use crate::http::problem::DECISION;

/// How long a plugin may take to answer for a tag that the registry already has: long enough to check an upstream for a
/// newer manifest, and short enough that clients do not give up.
const KNOWN_TAG_MAX: Duration = Duration::from_secs(3);

/// The result of an offer.
pub enum Offer {
    /// A plugin answered.
    Taken(Response<Body>),
    /// The registry has to answer.
    Declined(Request<Body>),
}

impl Gateway {
    /// Offers a GET or HEAD of `/v2/<name>/manifests/<reference>`. Any other request is declined without being
    /// inspected.
    ///
    /// A digest that the registry has is also declined, because every correct answer would be the same.
    pub async fn offer(&self, request: Request<Body>) -> Offer {
        if !matches!(*request.method(), Method::GET | Method::HEAD)
            || self.directory.snapshot().plugins().is_empty()
        {
            return Offer::Declined(request);
        }
        let (head, body) = request.into_parts();
        match self.taken(&head).await {
            Some(response) => Offer::Taken(response),
            None => Offer::Declined(Request::from_parts(head, body)),
        }
    }

    async fn taken(&self, head: &Parts) -> Option<Response<Body>> {
        let (repository, reference) = rewrite::parse_manifest_path(head.uri.path().strip_prefix("/v2/")?)?;
        let principal = head.extensions.get::<Principal>()?;
        if !self.access.allows(principal, Action::Pull, &repository) {
            return None;
        }
        let claimed = match (self.registry.manifest(&repository, &reference).await, &reference) {
            (Ok(_), Reference::Digest(_)) => return None,
            (Ok(found), Reference::Tag(_)) => Some(found.manifest.event_media_type()?.clone()),
            (Err(_), _) => None,
        };
        self.ask(head.clone(), claimed).await
    }

    /// Evaluates the policy of the only claimant, and forwards the request if the policy decides to.
    async fn ask(&self, head: Parts, claimed: Option<MediaType>) -> Option<Response<Body>> {
        let snapshot = self.directory.snapshot();
        let request = Request::from_parts(head, Body::empty());
        let mut record = RecordBuilder::open(&request);
        let (head, body) = request.into_parts();
        let principal = head.extensions.get::<Principal>()?;
        let mut input = input::input(head.method.as_str(), &head.uri, &head.headers, principal).ok()?;
        input.media_type = claimed.clone().or(input.media_type);
        let route = decide::select(&snapshot, &mut record, &input).ok()?;
        let is_claimed = claimed.as_ref().is_none_or(|claimed| snapshot.claims(&route.plugin, claimed));
        if route.by != Selected::MediaType || !is_claimed {
            return None;
        }
        let mut body = RequestBody::new(body);
        let (route, decision, trail) =
            self.settle(&mut record, &snapshot, route, (&head, input, &mut body)).await.ok()?;
        let Decision::Forward { key } = &decision else { return None };
        access::check_decision(&self.access, &head, &route.plugin, &trail).ok()?;
        let instances = replicas::ranked(&snapshot, &route, key.as_deref(), record.id());
        let request = Request::from_parts(head, body.into_inner());
        let answering = self.forward(&mut record, (&route.plugin, key.as_deref(), instances), request);
        let answered = match claimed {
            Some(_) => timeout(KNOWN_TAG_MAX, answering).await.ok(),
            None => Some(answering.await),
        };
        let taken = answered
            .and_then(Result::ok)
            .filter(|response| response.status().is_success() || response.status().is_redirection());
        let outcome = if taken.is_some() { "taken" } else { "declined" };
        let labels = [("plugin", route.plugin.to_string()), ("outcome", outcome.to_owned())];
        metrics::counter!("gossamer_gateway_offers_total", &labels).increment(1);
        let mut response = taken?;
        if let Ok(id) = HeaderValue::from_str(record.id()) {
            response.headers_mut().insert(DECISION, id);
        }
        let is_counted = record.is_counted();
        let record = record.close(response.status());
        if is_counted {
            self.trials.answered(&record);
        }
        self.decisions.keep(record);
        Some(response)
    }
}
