//! Routes an artifact request: selects a plugin, evaluates its policy and answers accordingly.

mod accept;
mod access;
mod admitted;
mod attribution;
mod blob;
mod body;
mod canary;
mod decide;
mod declared;
mod destination;
mod fetched;
mod forward;
mod grouped;
mod indexes;
pub mod input;
mod meter;
mod modified;
mod mounted;
mod offer;
mod plugin_headers;
mod query;
mod record_builder;
mod replicas;
mod rewrite;
mod served;
mod small_files;
pub mod store;
mod supplied;
mod token_places;
mod unanswered;
pub mod upstream_urls;

use std::sync::Arc;

use axum::body::Body;
use axum::response::IntoResponse as _;
use futures::future::BoxFuture;
use gossamer_policy::{Decision, Lookups, Policies, Selected, Trail};
use gossamer_registry::Registry;
use gossamer_server_access::access::{Access, Principal, Purpose};
use gossamer_server_base::warn;
use gossamer_server_routing::decisions::{Decisions, Record, Verdict};
use gossamer_server_routing::directory::{Directory, Instance, Route, Snapshot};
use gossamer_server_routing::proxy::Pool;
use gossamer_server_routing::trials::Trials;
use http::header::{self, HeaderMap, HeaderValue};
use http::request::Parts;
use http::{Method, Request, Response, StatusCode, Uri};

use crate::responses::problem::{DECISION, Problem};
use crate::responses::sandbox;

use body::RequestBody;
use canary::{PolicyRequest, Ruling};
use destination::Destination;
use modified::Modified;
use record_builder::RecordBuilder;
use store::Storing;

pub use access::{changes_by_get, is_management};
pub use offer::Offer;
pub use replicas::ranked;

/// Everything that is needed to answer a routed request.
pub struct Gateway {
    pub directory: Directory,
    pub policies: Policies,
    pub lookups: Arc<dyn Lookups>,
    pub registry: Registry,
    pub proxy: Pool,
    pub access: Arc<Access>,
    pub decisions: Arc<Decisions>,
    pub trials: Trials,
    pub blobs: BlobAnswers,
    pub memory: Memory,
}

/// What a gateway remembers between requests. Forgetting it changes no answer.
#[derive(Default)]
pub struct Memory {
    choices: supplied::Choices,
    indexes: indexes::Indexes,
}

/// How a blob that a policy selected is served.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BlobAnswers {
    /// 200, 206 or 304 from the artifact's own URL.
    #[default]
    Inline,
    /// 307 to `/v2/<repository>/blobs/<digest>`.
    Redirect,
}

/// A request that has been decided but not answered.
struct Considered {
    route: Route,
    decision: Decision,
    /// For a forwarded request: the instances to try, in order.
    instances: Vec<Instance>,
    body: RequestBody,
    /// If a route has the core store the body.
    upload: Option<Box<Storing>>,
    modified: Option<Modified>,
    trail: Arc<Trail>,
    /// For a request that a format may answer with an index.
    index: Option<Box<indexes::Found>>,
}

// === impl Gateway ===

impl Gateway {
    /// Answers one request, even if it fails, and records why it was answered that way.
    pub async fn respond(&self, request: Request<Body>) -> Response<Body> {
        let mut record = RecordBuilder::open(&request);
        let response = match self.answer(&mut record, request).await {
            Ok(response) => response,
            Err(problem) => {
                record.answered(&problem);
                problem.decided(record.id()).into_response_as(self.recorded_refusals(&record).as_ref())
            }
        };
        self.finish(record, response)
    }

    /// Adds the headers that every routed answer has, and keeps its record.
    fn finish(&self, record: RecordBuilder, mut response: Response<Body>) -> Response<Body> {
        let headers = response.headers_mut();
        if let Ok(id) = HeaderValue::from_str(record.id()) {
            headers.insert(DECISION, id);
        }
        if record.is_by_media_type() {
            headers.append(header::VARY, HeaderValue::from_static("accept, content-type"));
        }
        sandbox::apply(headers);
        let is_counted = record.is_counted();
        let record = record.close(response.status());
        if record.status.is_server_error() {
            let failure = record.failure.as_deref().unwrap_or_default();
            warn!(decision = %record.id, path = self.decisions.masked_target(&record), status = record.status.as_u16(), failure, "Routed request failed");
        }
        if is_counted {
            self.trials.answered(&record);
        }
        self.decisions.keep(record);
        response
    }

    /// Whether the requested host is mounted to a plugin.
    pub fn is_on_mounted_host<B>(&self, request: &Request<B>) -> bool {
        self.is_mounted((request.uri(), request.headers()), request.uri().path())
    }

    /// Whether `path` on the requested host belongs to a plugin.
    fn is_mounted(&self, (uri, headers): (&Uri, &HeaderMap), path: &str) -> bool {
        let host = input::host(uri, headers).map(input::without_port).unwrap_or_default();
        self.directory.snapshot().is_on_mounted_host(host, path)
    }

    /// Decides one request without answering it. Nothing is sent or recorded.
    pub async fn dry_respond(&self, mut request: Request<Body>) -> Record {
        self.resolve_repository_mount(&mut request);
        let mut record = RecordBuilder::open(&request).for_dry_run();
        let status = self.answer(&mut record, request).await.map(|response| response.status());
        let status =
            status.inspect_err(|problem| record.answered(problem)).unwrap_or_else(|problem| problem.status());
        record.close_quietly(status)
    }

    /// Boxed, so that it is compiled once, here, and not in each crate that awaits it.
    #[inline(never)]
    fn answer<'a>(
        &'a self,
        record: &'a mut RecordBuilder,
        request: Request<Body>,
    ) -> BoxFuture<'a, Result<Response<Body>, Problem>> {
        Box::pin(async move {
            let (mut head, Considered { route, decision, instances, body, upload, modified, trail, index }) =
                self.consider(record, request).await?;
            let missing_index = match index.map(|found| *found) {
                Some(indexes::Found::Answer(response)) => return Ok(response),
                Some(indexes::Found::Missing(missing)) => Some(missing),
                None => None,
            };
            // Only its plugin can tell which member of a group answers.
            let asks_group = if record.is_dry_run()
                && let Decision::Forward { key } = &decision
            {
                self.reads_group(&head, key.as_deref())
            } else {
                false
            };
            match decision {
                Decision::Blob { repository, digest, media_type, cache_control } => {
                    let blob = blob::Chosen { repository, digest, media_type, cache_control, modified };
                    // A host that belongs to a plugin does not serve the registry, so there is nothing to redirect to.
                    let is_inline = self.blobs == BlobAnswers::Inline
                        || self.is_mounted((&head.uri, &head.headers), "/v2/")
                        || Box::pin(self.is_fetched_and_lost(&blob.repository, digest)).await;
                    let answers = if is_inline { BlobAnswers::Inline } else { self.blobs };
                    let response = match blob::answer(&self.registry, answers, record, &mut head, blob).await
                    {
                        Ok(response) => response,
                        Err(problem) => {
                            let forwarded =
                                Box::pin(self.forward_lost(record, &route, &trail.decision, head));
                            return forwarded.await.unwrap_or(Err(problem));
                        }
                    };
                    blob::count(&self.registry, record, &head, &trail, response.status());
                    Ok(response)
                }
                Decision::Redirect { location } => redirect(&location),
                Decision::Forward { key: _ } if record.is_dry_run() && !asks_group => match upload {
                    Some(storing) if storing.upload.commit.is_some() => {
                        Ok(StatusCode::CREATED.into_response())
                    }
                    Some(_) | None => self.foresee(record, instances),
                },
                Decision::Forward { key } => {
                    let request = Request::from_parts(head, body.into_inner());
                    let destination = Destination {
                        plugin: &route.plugin,
                        key: key.as_deref(),
                        instances,
                        route: Some(&route),
                    };
                    // Boxed, because the future of every download would otherwise have room for them.
                    let response = match upload {
                        Some(upload) => Box::pin(self.store(record, destination, &upload, request)).await?,
                        None => Box::pin(self.ask_plugin(record, destination, &trail, request)).await?,
                    };
                    match missing_index {
                        Some(missing) => Box::pin(self.keep_index(*missing, response)).await,
                        None => Ok(response),
                    }
                }
                Decision::Deny { status, reason } => {
                    Err(Problem::new(StatusCode::from_u16(status).unwrap_or(StatusCode::FORBIDDEN), reason))
                }
                Decision::NotFound { reason } => Err(Problem::new(StatusCode::NOT_FOUND, reason)),
            }
        })
    }

    /// Forwards a request whose body the core does not store.
    async fn ask_plugin(
        &self,
        record: &mut RecordBuilder,
        destination: Destination<'_>,
        trail: &Trail,
        request: Request<Body>,
    ) -> Result<Response<Body>, Problem> {
        let (head, body) = request.into_parts();
        let download =
            destination.route.and_then(|route| Some((self.download(record, route, &head)?, route)));
        let is_download = Purpose::of(&head.method, head.uri.path()) == Purpose::Download;
        let request = Request::from_parts(head, body);
        let response = if is_download {
            self.forward_download(record, destination, trail, request).await?
        } else {
            self.forward(record, destination, request).await?
        };
        if let Some((download, route)) = download {
            self.remember_choice(download, route, trail, &response);
        }
        Ok(response)
    }

    /// The file for a request that would be forwarded, if the core can tell it alone.
    async fn without_plugin(
        &self,
        record: &mut RecordBuilder,
        snapshot: &Snapshot,
        route: &Route,
        (head, trail): (&Parts, &Trail),
    ) -> Option<fetched::StoredFile> {
        match self.supplied_file(record, route, head, trail).await {
            None => self.stored_file(snapshot, route, head, trail).await,
            supplied => supplied,
        }
    }

    /// What forwarding would come to if the first instance answered with 200.
    fn foresee(
        &self,
        record: &mut RecordBuilder,
        instances: Vec<Instance>,
    ) -> Result<Response<Body>, Problem> {
        let replicas = forward::expected(&self.proxy, instances);
        let is_taken = replicas.iter().any(|replica| matches!(replica.verdict, Verdict::Chosen { .. }));
        record.asked(replicas);
        let nobody =
            || Problem::new(StatusCode::SERVICE_UNAVAILABLE, "no instance of the plugin can take it");
        is_taken.then(Response::default).ok_or_else(nobody)
    }

    /// Does everything up to the answer: selects the plugin, evaluates its policy and ranks the instances.
    async fn consider(
        &self,
        record: &mut RecordBuilder,
        mut request: Request<Body>,
    ) -> Result<(Parts, Considered), Problem> {
        rewrite::drop_single_dots(self, &mut request)?;
        let mut snapshot = self.directory.snapshot();
        let (mut head, body) = request.into_parts();
        let mut body = RequestBody::new(body);
        let principal = head.extensions.get::<Principal>().unwrap_or(&Principal::Anonymous);
        let is_anonymous = principal.is_anonymous();
        let mut input = input::input(head.method.as_str(), &head.uri, &head.headers, principal)?;
        rewrite::resolve_media_type(self, principal, &mut input).await?;
        let route = decide::select(&snapshot, record, &input)?;
        if route.by == Selected::MediaType {
            record.by_media_type();
        }
        rewrite::rewrite_path(&snapshot, &route, &mut input, &mut head)?;
        let plugin = route.plugin.clone();
        let settled = self
            .settle(record, &snapshot, route, PolicyRequest { head: &head, input, body: &mut body })
            .await;
        // Clients without rights on the plugin are refused, and not told why its policy failed. If it may succeed later,
        // rights on a single repository may be enough, so clients should retry. But one without credentials whose
        // requests break the policy is asked for them, because a quarantine of its address does not hold for users.
        let should_log_in = is_anonymous && record.has_exceeded_limits();
        if let Some(input) = record.attempted_input() {
            Box::pin(access::check_blobs(&self.access, &head, input)).await?;
        }
        if let Err(problem) = &settled
            && (problem.status() != StatusCode::SERVICE_UNAVAILABLE || should_log_in)
        {
            access::check_plugin(&self.access, &head, &plugin).await?;
        }
        let settled =
            Box::pin(self.through_groups(record, &snapshot, settled?, (&mut head, &mut body))).await?;
        access::check_ruling(&self.access, &head, &plugin, &settled.trail, settled.forwarding.as_ref())
            .await
            .inspect_err(|_| record.refused())?;
        if head.method == Method::PUT {
            let checked = self.check_overwrite(&settled, &mut head, &mut body, record.is_dry_run());
            Box::pin(checked).await.inspect_err(|_| record.refused())?;
        }
        let Ruling { route, mut decision, mut trail, forwarding } = settled;
        let mut published = None;
        if let Decision::Forward { key } = &decision
            && let Some(stored) =
                Box::pin(self.without_plugin(record, &snapshot, &route, (&head, &trail))).await
        {
            admitted::note_group(&mut head, key.as_deref(), &stored.trail);
            decision = stored.trail.decision.clone();
            trail = Arc::new(stored.trail);
            published = stored.published;
        }
        admitted::check(self, record, &head, &plugin, &trail).await?;
        let upload = forwarding.and_then(|forwarding| forwarding.upload);
        let is_committed_here = upload.as_ref().is_some_and(|upload| upload.commit.is_some());
        let (mut index, mut instances) = (None, Vec::new());
        if let Decision::Forward { key } = &decision {
            index = Box::pin(self.find_index(record, &route, key.as_deref(), &mut head)).await.map(Box::new);
            if !matches!(index.as_deref(), Some(indexes::Found::Answer(_))) {
                if !is_committed_here && !record.is_dry_run() && snapshot.instances(&plugin).is_empty() {
                    snapshot = Box::pin(self.directory.await_instance(&plugin)).await;
                }
                instances = replicas::ranked(&snapshot, &route, key.as_deref(), record.id());
            }
        }
        let upload = upload
            .map(|upload| Box::new(Storing { upload, route: route.clone(), input: Arc::clone(&trail.input) }))
            .filter(|storing| storing.suits(&snapshot, &instances));
        let modified = match published {
            Some(published) => Modified::exactly(published),
            None => Modified::of(&self.registry, &head, &trail).await,
        };
        Ok((head, Considered { route, decision, instances, body, upload, modified, trail, index }))
    }
}

/// Always 307, never 301: what a name refers to can change.
fn redirect(location: &str) -> Result<Response<Body>, Problem> {
    let location = HeaderValue::from_str(location)
        .map_err(|_| Problem::new(StatusCode::BAD_GATEWAY, "the policy's location is not valid"))?;
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::TEMPORARY_REDIRECT;
    response.headers_mut().insert(header::LOCATION, location);
    Ok(response)
}
