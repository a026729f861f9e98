//! The released gateway. It converts itself and the released principal for the core's own gateway, which can gain fields.

use std::sync::Arc;

use axum::body::Body;
use gossamer_policy::{Input, Lookups, Policies};
use gossamer_registry::Registry;
use gossamer_server_access::access::Access;
use gossamer_server_access::access::compat::{Principal, import_principal};
use gossamer_server_routing::decisions::{Decisions, Record};
use gossamer_server_routing::directory::Directory;
use gossamer_server_routing::proxy::Pool;
use gossamer_server_routing::trials::Trials;
use http::{HeaderMap, Request, Response, Uri};

use super::{BlobAnswers, Memory, Offer};
use crate::responses::problem::Problem;

/// What a policy sees of a request, without its body.
pub fn input(method: &str, uri: &Uri, headers: &HeaderMap, principal: &Principal) -> Result<Input, Problem> {
    super::input::input(method, uri, headers, &principal.into())
}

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
}

impl Gateway {
    /// Each call starts with an empty memory, so a router calls it once.
    #[doc(hidden)]
    pub fn inner(&self) -> Arc<super::Gateway> {
        Arc::new(super::Gateway {
            directory: self.directory.clone(),
            policies: self.policies.clone(),
            lookups: Arc::clone(&self.lookups),
            registry: self.registry.clone(),
            proxy: self.proxy.clone(),
            access: Arc::clone(&self.access),
            decisions: Arc::clone(&self.decisions),
            trials: self.trials.clone(),
            blobs: self.blobs,
            memory: Memory::default(),
        })
    }

    /// Whether the requested host is mounted to a plugin.
    pub fn is_on_mounted_host<B>(&self, request: &Request<B>) -> bool {
        self.inner().is_on_mounted_host(request)
    }

    /// Answers one request, even if it fails, and records why it was answered that way.
    pub async fn serve(&self, mut request: Request<Body>) -> Response<Body> {
        import_principal(request.extensions_mut());
        self.inner().respond(request).await
    }

    /// Decides one request without answering it. Nothing is sent or recorded.
    pub async fn dry_run(&self, mut request: Request<Body>) -> Record {
        import_principal(request.extensions_mut());
        self.inner().dry_respond(request).await
    }

    /// Offers a GET or HEAD of `/v2/<name>/manifests/<reference>`. Any other request is declined without being
    /// inspected.
    ///
    /// A digest that the registry has is also declined, because every correct answer would be the same.
    pub async fn offer(&self, mut request: Request<Body>) -> Offer {
        import_principal(request.extensions_mut());
        self.inner().offer_read(request).await
    }
}
