//! The released functions of the gateway. They take the released principal, and convert it for the core's own functions.

use axum::body::Body;
use gossamer_policy::Input;
use gossamer_server_access::access::compat::{Principal, import_principal};
use gossamer_server_routing::decisions::Record;
use http::{HeaderMap, Request, Response, Uri};

use super::{Gateway, Offer};
use crate::responses::problem::Problem;

/// What a policy sees of a request, without its body.
pub fn input(method: &str, uri: &Uri, headers: &HeaderMap, principal: &Principal) -> Result<Input, Problem> {
    super::input::input(method, uri, headers, &principal.into())
}

impl Gateway {
    /// Answers one request, even if it fails, and records why it was answered that way.
    pub async fn serve(&self, mut request: Request<Body>) -> Response<Body> {
        import_principal(request.extensions_mut());
        self.respond(request).await
    }

    /// Decides one request without answering it. Nothing is sent or recorded.
    pub async fn dry_run(&self, mut request: Request<Body>) -> Record {
        import_principal(request.extensions_mut());
        self.dry_respond(request).await
    }

    /// Offers a GET or HEAD of `/v2/<name>/manifests/<reference>`. Any other request is declined without being
    /// inspected.
    ///
    /// A digest that the registry has is also declined, because every correct answer would be the same.
    pub async fn offer(&self, mut request: Request<Body>) -> Offer {
        import_principal(request.extensions_mut());
        self.offer_read(request).await
    }
}
