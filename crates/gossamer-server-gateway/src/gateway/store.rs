//! Carries out a route that stores the body: the core receives it, and then commits it or tells the plugin its digest.

use std::fmt;
use std::sync::Arc;

use axum::body::Body;
use futures::future::BoxFuture;
use gossamer_oci::{Digest, RepositoryName};
use gossamer_policy::Input;
use gossamer_policy::routes::Upload;
use gossamer_server_access::access::Delegation;
use gossamer_server_routing::directory::{Instance, Snapshot};
use http::header::{CONTENT_LENGTH, CONTENT_RANGE, TRAILER};
use http::request::Parts;
use http::{Request, Response, StatusCode};

use super::Gateway;
use super::access::{self, DeferredRefusal};
use super::forward::Destination;
use super::record_builder::RecordBuilder;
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
    /// It is unread, because the request's conditions do not hold. The plugin says so in its own words.
    Declined(Body),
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

impl Gateway {
    pub(super) async fn store(
        &self,
        record: &mut RecordBuilder,
        destination: Destination<'_>,
        upload: &Upload,
        request: Request<Body>,
    ) -> Result<Response<Body>, Problem> {
        let (mut head, body) = request.into_parts();
        if head.headers.contains_key(CONTENT_RANGE) {
            let detail = "a file is uploaded whole: send it without Content-Range";
            return Err(Problem::new(StatusCode::BAD_REQUEST, detail));
        }
        let Some(uploader) = head.extensions.get::<Uploader>().cloned() else {
            // Only the routers that an embedding program has put together itself lack one.
            return self.forward(record, destination, Request::from_parts(head, body)).await;
        };
        let Destination { plugin, key, .. } = destination;
        let delegation = Delegation::new(access::principal(&head)?, access::authorised(plugin, key)?);
        let received = uploader.store(UploadRequest { head: &head, plugin, delegation, upload }, body).await;
        let body = match received {
            Ok(Received::Committed(response)) => return Ok(response),
            Ok(Received::Declined(body)) => body,
            Ok(Received::Stored(stored)) => {
                head.headers.insert(CONTENT_LENGTH, 0.into());
                head.headers.remove(TRAILER);
                head.extensions.insert(stored);
                Body::empty()
            }
            Err(problem) => {
                let deferred = head.extensions.remove::<DeferredRefusal>();
                let problem =
                    deferred.and_then(|deferred| deferred.refusal(Some(problem.status()))).unwrap_or(problem);
                record.not_stored(&problem);
                return Err(problem);
            }
        };
        self.forward(record, destination, Request::from_parts(head, body)).await
    }
}

/// Whether the request can go to each of the instances without its body. One with an older policy would store an empty
/// file. Without any instance, the client is told so before it sends the body.
pub(super) fn all_expect_digest(
    snapshot: &Snapshot,
    instances: &[Instance],
    input: &Input,
    upload: &Upload,
) -> bool {
    let expects = |instance: &Instance| {
        let plugin = snapshot.plugins().get(&instance.plugin)?;
        let version = plugin.versions.get(&instance.version)?;
        let mut own = plugin.announced.iter().filter(|(hint, _)| hint.node == instance.node).peekable();
        own.peek()?;
        let has_policy = own.all(|(_, announced)| {
            announced.announcement.as_ref().is_some_and(|own| own.policy == version.announcement.policy)
        });
        let theirs = version.policy.forwarding(input)?.upload?;
        Some(
            has_policy && theirs.commit.is_none() && theirs.location.repository == upload.location.repository,
        )
    };
    !instances.is_empty() && instances.iter().all(|instance| expects(instance) == Some(true))
}
