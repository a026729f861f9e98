//! Offers reads of the registry to the plugin that claims the manifest's media type.
//!
//! The registry answers `/v2` by itself, whatever plugins there are. A plugin can add to it but take nothing away: it
//! is asked only if its policy asks for this very path, and only its successful answers count.

use std::time::Duration;

use axum::Json;
use axum::body::Body;
use axum::response::IntoResponse as _;
use futures::future::BoxFuture;
use gossamer_oci::{
    Digest, ErrorBody, ErrorCode, Manifest, MediaType, PluginName, Reference, RepositoryName,
};
use gossamer_policy::{Decision, Selected};
use gossamer_registry::activity::Served;
use gossamer_registry::{Error, StoredManifest};
use gossamer_server_access::access::{Action, Principal};
use gossamer_server_base::headers::DOCKER_CONTENT_DIGEST;
use gossamer_server_routing::decisions::Record;
use gossamer_server_routing::directory::Instance;
use http::header::CONTENT_TYPE;
use http::request::Parts;
use http::{Method, Request, Response, StatusCode};
use tokio::time::timeout;

use super::body::RequestBody;
use super::canary::{PolicyRequest, Ruling};
use super::destination::Destination;
use super::record_builder::RecordBuilder;
use super::{Gateway, access, decide, input, replicas, rewrite};
use crate::admission::{Admission, Question};
use crate::responses::downloads::Answered;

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

/// Why the registry answers, as the end of a sentence.
pub(crate) type Declined = &'static str;

/// A request that a plugin's policy has asked for.
struct Wanted {
    plugin: PluginName,
    key: Option<String>,
    instances: Vec<Instance>,
    record: RecordBuilder,
    /// Whether the registry has the tag.
    is_known: bool,
}

const UNCLAIMED: Declined = "no single plugin claims its media type";
const NO_RIGHT: Declined = "the user may not pull it through the plugin";

impl Gateway {
    /// Offers a GET or HEAD of `/v2/<name>/manifests/<reference>`. Any other request is declined without being
    /// inspected.
    ///
    /// A digest that the registry has is also declined, because every correct answer would be the same.
    pub async fn offer_read(&self, request: Request<Body>) -> Offer {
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

    /// The record of the request if a plugin would be asked. Nothing is sent or recorded.
    ///
    /// Boxed, so that it is compiled once, here, and not in each crate that awaits it.
    #[inline(never)]
    pub fn dry_offer<'a>(&'a self, head: &'a Parts) -> BoxFuture<'a, Result<Record, Declined>> {
        Box::pin(async move {
            let Wanted { instances, mut record, .. } = self.wanted(head, RecordBuilder::for_dry_run).await?;
            self.foresee(&mut record, instances).map_err(|_| "no instance of the plugin can take it")?;
            Ok(record.close_quietly(StatusCode::OK))
        })
    }

    /// Boxed, so that it is compiled once, here, and not in each crate that awaits it.
    #[inline(never)]
    fn taken<'a>(&'a self, head: &'a Parts) -> BoxFuture<'a, Option<Response<Body>>> {
        Box::pin(async move {
            let Wanted { plugin, key, instances, mut record, is_known } =
                self.wanted(head, |record| record).await.ok()?;
            let request = Request::from_parts(head.clone(), Body::empty());
            let destination = Destination { plugin: &plugin, key: key.as_deref(), instances, route: None };
            let answering = self.forward(&mut record, destination, request);
            let answered =
                if is_known { timeout(KNOWN_TAG_MAX, answering).await.ok() } else { Some(answering.await) };
            let taken = answered
                .and_then(Result::ok)
                .filter(|response| response.status().is_success() || response.status().is_redirection());
            let outcome = if taken.is_some() { "taken" } else { "declined" };
            let labels = [("plugin", plugin.to_string()), ("outcome", outcome.to_owned())];
            metrics::counter!("gossamer_gateway_offers_total", &labels).increment(1);
            let response = admitted(head, &mut record, taken?).await?;
            self.count_taken(head, &response);
            Some(self.finish(record, response))
        })
    }

    /// A plugin's answer is a download of the manifest that it names. After a redirect, the client asks again.
    fn count_taken(&self, head: &Parts, response: &Response<Body>) {
        let status = response.status();
        let named = response.headers().get(DOCKER_CONTENT_DIGEST).filter(|_| status.is_success());
        if let Some(digest) = named.and_then(|digest| digest.to_str().ok()?.parse().ok())
            && let Some((repository, _)) = manifest_read(head)
            && let Some(user) = head.extensions.get()
        {
            Answered { head, user, status }.count(&self.registry, &repository, Served::Manifest(digest));
        }
    }

    /// Evaluates the policy of the only claimant.
    async fn wanted(
        &self,
        head: &Parts,
        mode: fn(RecordBuilder) -> RecordBuilder,
    ) -> Result<Wanted, Declined> {
        let principal = head.extensions.get::<Principal>().ok_or(NO_RIGHT)?;
        let claimed = self.offered(head, principal).await?;
        let mut snapshot = self.directory.snapshot();
        let mut record = mode(RecordBuilder::open(&Request::from_parts(head.clone(), Body::empty())));
        let input = input::input(head.method.as_str(), &head.uri, &head.headers, principal);
        let mut input = input.map_err(|_| "its path is not valid")?;
        input.media_type = claimed.clone().or(input.media_type);
        let route = decide::select(&snapshot, &mut record, &input).map_err(|_| UNCLAIMED)?;
        let is_claimed = claimed.as_ref().is_none_or(|claimed| snapshot.claims(&route.plugin, claimed));
        if route.by != Selected::MediaType || !is_claimed {
            return Err(UNCLAIMED);
        }
        record.by_media_type();
        let mut body = RequestBody::new(Body::empty());
        let settled =
            self.settle(&mut record, &snapshot, route, PolicyRequest { head, input, body: &mut body }).await;
        let Ruling { route, decision, trail, forwarding: _ } =
            settled.map_err(|_| "the policy of the plugin for its media type failed")?;
        let is_asked_for = self.policies.asks_for_registry_path(&route.policy, &trail, &self.lookups).await;
        let (Decision::Forward { key }, true) = (&decision, is_asked_for) else {
            return Err("the policy of the plugin for its media type does not ask for this path");
        };
        access::check_decision(&self.access, head, &route.plugin, &trail).await.map_err(|_| NO_RIGHT)?;
        self.admits(head, principal).await?;
        // What the registry has never waits for a plugin. For the rest, it could only answer 404.
        if claimed.is_none() && !record.is_dry_run() && snapshot.instances(&route.plugin).is_empty() {
            snapshot = Box::pin(self.directory.await_instance(&route.plugin)).await;
        }
        let instances = replicas::ranked(&snapshot, &route, key.as_deref(), record.id());
        Ok(Wanted { plugin: route.plugin, key: key.clone(), instances, record, is_known: claimed.is_some() })
    }

    /// Fails if no plugin may answer the request. Returns the type of the manifest, if the registry has one.
    async fn offered(&self, head: &Parts, principal: &Principal) -> Result<Option<MediaType>, Declined> {
        let (repository, reference) = manifest_read(head).ok_or("plugins answer only reads of manifests")?;
        if !self.access.may(principal, Action::Pull, &repository).await {
            return Err(NO_RIGHT);
        }
        match (self.registry.manifest(&repository, &reference).await, &reference) {
            (Ok(_), Reference::Digest(_)) => Err("it has the digest"),
            (Ok(found), Reference::Tag(_)) => {
                found.manifest.event_media_type().cloned().map(Some).ok_or(UNCLAIMED)
            }
            (Err(_), _) => Ok(None),
        }
    }

    /// A plugin does not answer for a manifest that the registry would refuse to serve.
    async fn admits(&self, head: &Parts, principal: &Principal) -> Result<(), Declined> {
        let Some(admission) = Admission::for_pulls(head, principal) else { return Ok(()) };
        let refused = "the admission policy does not admit it";
        let (repository, reference) = manifest_read(head).ok_or(refused)?;
        let manifest = match self.registry.manifest(&repository, &reference).await {
            Ok(manifest) => manifest,
            Err(Error::NameUnknown(_) | Error::ManifestUnknown(_)) => return Ok(()),
            Err(_) => return Err(refused),
        };
        let tags = reference.tag().map(std::slice::from_ref).unwrap_or_default();
        let question =
            Question { principal, action: Action::Pull, repository: &repository, tags, manifest: &manifest };
        admission.check(head, question).await.map_err(|_| refused)
    }
}

/// A manifest that a plugin answers with is judged like one of the registry.
async fn admitted(
    head: &Parts,
    record: &mut RecordBuilder,
    response: Response<Body>,
) -> Option<Response<Body>> {
    let principal = head.extensions.get()?;
    let Some(admission) = Admission::for_pulls(head, principal).filter(|_| head.method == Method::GET) else {
        return Some(response);
    };
    let (parts, body) = response.into_parts();
    let content = axum::body::to_bytes(body, Manifest::SIZE_MAX).await.ok()?;
    let media_type = parts.headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()?.parse().ok());
    if let Ok(manifest) = Manifest::parse(&content, media_type.as_ref()) {
        let (repository, reference) = &manifest_read(head)?;
        let manifest =
            &StoredManifest { digest: Digest::sha256(&content), content: content.clone(), manifest };
        let tags = reference.tag().map(std::slice::from_ref).unwrap_or_default();
        let question = Question { principal, action: Action::Pull, repository, tags, manifest };
        if let Err(refusal) = admission.check(head, question).await {
            if !record.is_dry_run() {
                admission.count(&refusal);
            }
            let problem = record.not_admitted(refusal);
            return Some(
                (problem.status(), Json(ErrorBody::new(ErrorCode::Denied, problem.detail()))).into_response(),
            );
        }
    }
    Some(Response::from_parts(parts, content.into()))
}

fn manifest_read(head: &Parts) -> Option<(RepositoryName, Reference)> {
    let path =
        head.uri.path().strip_prefix("/v2/").filter(|_| matches!(head.method, Method::GET | Method::HEAD))?;
    rewrite::parse_manifest_path(path)
}
