//! Carries out a route that stores the body: the core receives it, and then commits it or tells the plugin its digest.

use std::fmt;
use std::sync::Arc;

use axum::body::Body;
use futures::future::BoxFuture;
use gossamer_oci::{Digest, RepositoryName};
use gossamer_policy::Input;
use gossamer_policy::routes::Upload;
use gossamer_server_access::access::Delegation;
use gossamer_server_routing::directory::{Instance, Route, Snapshot};
use http::header::{CONTENT_LENGTH, CONTENT_RANGE, TRAILER};
use http::request::Parts;
use http::{HeaderMap, Request, Response, StatusCode};

use super::access::{self, DeferredRefusal};
use super::destination::Destination;
use super::record_builder::RecordBuilder;
use super::{Gateway, replicas};
use crate::responses::problem::Problem;

/// Stores bodies with the checks of the registry API, which is built on this crate. It is in a request's extensions.
pub type Uploader = Arc<dyn Uploads>;

pub trait Uploads: Send + Sync {
    /// Has the rights that the plugin would have if it stored the body for the user.
    fn store<'a>(
        &'a self,
        request: UploadRequest<'a>,
        body: Body,
    ) -> BoxFuture<'a, Result<Received, Problem>>;
}

pub struct UploadRequest<'a> {
    pub head: &'a Parts,
    pub plugin: &'a gossamer_oci::PluginName,
    pub delegation: Delegation,
    pub upload: &'a Upload,
}

/// What has become of a body.
pub enum Received {
    Stored(Stored),
    /// It is a file now, and this is the answer for the client.
    Committed(Response<Body>),
}

/// A blob that belongs to no file yet. Collection spares it for the grace period.
#[derive(Clone, Debug)]
pub struct Stored {
    pub digest: Digest,
    pub size: u64,
    pub repository: RepositoryName,
}

/// The value of the header.
impl fmt::Display for Stored {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.digest, self.size, self.repository)
    }
}

/// The upload of a route, with what it takes to find the instances for it.
pub(super) struct Storing {
    pub(super) upload: Upload,
    pub(super) route: Route,
    pub(super) input: Arc<Input>,
}

impl Gateway {
    pub(super) async fn store(
        &self,
        record: &mut RecordBuilder,
        mut destination: Destination<'_>,
        storing: &Storing,
        request: Request<Body>,
    ) -> Result<Response<Body>, Problem> {
        let upload = &storing.upload;
        let (mut head, body) = request.into_parts();
        if !is_whole(&head.headers) {
            let detail = "a file is uploaded whole: send it without Content-Range";
            return Err(Problem::new(StatusCode::BAD_REQUEST, detail).for_plugin());
        }
        let Some(uploader) = head.extensions.get::<Uploader>().cloned() else {
            // Only the routers that an embedding program has put together itself lack one.
            if upload.commit.is_some() {
                return Err(Problem::new(StatusCode::NOT_IMPLEMENTED, "this server does not store uploads"));
            }
            return self.forward(record, destination, Request::from_parts(head, body)).await;
        };
        let Destination { plugin, key, .. } = destination;
        let delegation = Delegation::new(access::principal(&head)?, access::authorised(plugin, key)?);
        let received = uploader.store(UploadRequest { head: &head, plugin, delegation, upload }, body).await;
        let stored = match received {
            Ok(Received::Committed(response)) => {
                record.uncounted();
                return Ok(response);
            }
            Ok(Received::Stored(stored)) => stored,
            Err(problem) => {
                let deferred = head.extensions.remove::<DeferredRefusal>();
                let refusal = deferred.and_then(|deferred| deferred.refusal(Some(problem.status())));
                let problem = refusal.unwrap_or_else(|| problem.for_plugin());
                record.not_stored(&problem);
                return Err(problem);
            }
        };
        head.headers.insert(CONTENT_LENGTH, 0.into());
        head.headers.remove(TRAILER);
        head.extensions.insert(stored);
        // During a long upload, instances come and go.
        let snapshot = self.directory.snapshot();
        destination.instances = replicas::ranked(&snapshot, &storing.route, key, record.id());
        destination.instances.retain(|instance| storing.is_expected_by(&snapshot, instance));
        self.forward(record, destination, Request::from_parts(head, Body::empty())).await
    }
}

/// `curl -C -` states a range also for the whole file.
fn is_whole(headers: &HeaderMap) -> bool {
    let Some(range) = headers.get(CONTENT_RANGE) else { return true };
    let length = headers.get(CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse::<i128>().ok());
    length.is_some_and(|length| *range == format!("bytes 0-{}/{length}", length.saturating_sub(1)))
}

impl Storing {
    /// Whether the core can take the body. If not, the request is forwarded with it; without any instance, the client is
    /// then refused before it sends the body.
    pub(super) fn suits(&self, snapshot: &Snapshot, instances: &[Instance]) -> bool {
        self.upload.commit.is_some()
            || instances.first().is_some_and(|owner| self.is_expected_by(snapshot, owner))
    }

    /// Whether the instance's own policy has this route. Any other would store an empty file.
    fn is_expected_by(&self, snapshot: &Snapshot, instance: &Instance) -> bool {
        let own_upload = || {
            let plugin = snapshot.plugins().get(&instance.plugin)?;
            let version = plugin.versions.get(&instance.version)?;
            let mut own = plugin.announced.iter().filter(|(hint, _)| hint.node == instance.node).peekable();
            own.peek()?;
            let has_policy = own.all(|(_, announced)| {
                announced.announcement.as_ref().is_some_and(|own| own.policy == version.announcement.policy)
            });
            version.policy.forwarding(&self.input)?.upload.filter(|_| has_policy)
        };
        own_upload().is_some_and(|own| {
            own.commit.is_none() && own.location.repository == self.upload.location.repository
        })
    }
}
