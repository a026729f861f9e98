//! The user for whom a plugin acts. Cores limit what the registry client does in a request to that user's rights.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::response::Response;
use gossamer_oci::refusal::Code;
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use hyper::body::{Frame, SizeHint};
use tower::ServiceExt as _;

/// Names the user and the repository that the core has authorised. Only cores read its value.
const DELEGATION: HeaderName = HeaderName::from_static("gossamer-delegation");

/// The right that the user lacks: from the registry, and on to the core that forwarded the request.
const REFUSAL: HeaderName = HeaderName::from_static("gossamer-refusal");

tokio::task_local! {
    static CURRENT: Delegation;
}

/// The user whose request is being answered, if any. Cheap to clone.
///
/// It applies by itself to a request's handler, to the body of its answer, and to work that the handler passes to
/// [`Context::spawn`](crate::Context::spawn). Other tasks act with the plugin's own rights, unless they run in
/// [`scope`](Self::scope).
#[derive(Clone, Debug, Default)]
pub struct Delegation(Option<Arc<Headers>>);

#[derive(Debug)]
struct Headers {
    delegation: HeaderValue,
    /// The first refusal for lack of the user's rights.
    refusal: OnceLock<(Code, HeaderValue)>,
}

/// The body of an answer, which is produced after the handler has returned.
struct DelegatedBody {
    body: Body,
    delegation: Delegation,
}

// === impl Delegation ===

impl Delegation {
    /// The delegation of the running task. Outside of a request it names no user.
    pub fn current() -> Self {
        CURRENT.try_with(Self::clone).unwrap_or_default()
    }

    /// Runs `work` for the same user, in whichever task. In the scope of the default, the plugin acts for itself.
    pub fn scope<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, work)
    }

    /// For a question to a core about this user.
    #[doc(hidden)]
    pub fn as_str(&self) -> Option<&str> {
        self.0.as_ref()?.delegation.to_str().ok()
    }

    /// The same user, for work that may be refused. Such a refusal is not taken for the cause of a later failure.
    pub(crate) fn apart(&self) -> Self {
        let Some(headers) = &self.0 else { return Self(None) };
        Self(Some(Arc::new(Headers { delegation: headers.delegation.clone(), refusal: OnceLock::new() })))
    }

    /// Adds the user to a request to the registry.
    pub(crate) fn attach(&self, request: &mut HeaderMap) {
        request.extend(self.0.iter().map(|headers| (DELEGATION, headers.delegation.clone())));
    }

    /// Remembers if the registry's answer is a refusal of the user.
    pub(crate) fn observe(&self, answer: &HeaderMap) {
        if let (Some(headers), Some(refusal)) = (&self.0, answer.get(REFUSAL)) {
            let code = Code::of_answer(StatusCode::FORBIDDEN, answer);
            headers.refusal.get_or_init(|| (code, refusal.clone()));
        }
    }
}

/// Lets `plugin` answer a request for its user. If it fails after the registry has refused the user, the core is told,
/// and answers with the missing right.
pub(crate) async fn serve(plugin: Router, mut request: Request) -> Result<Response, Infallible> {
    crate::client::records::note_records(request.headers_mut());
    let Some(span) = gossamer_node::traces::Span::of_request(&mut request, "/artifacts") else {
        return delegated(plugin, request).await;
    };
    let response = span.scope(delegated(plugin, request)).await?;
    span.answered(response.status());
    Ok(response)
}

async fn delegated(plugin: Router, mut request: Request) -> Result<Response, Infallible> {
    let Some(delegation) = request.headers_mut().remove(DELEGATION) else {
        return plugin.oneshot(request).await.map(Code::ensure);
    };
    let headers = Arc::new(Headers { delegation, refusal: OnceLock::new() });
    let delegation = Delegation(Some(Arc::clone(&headers)));
    let mut response = delegation.clone().scope(plugin.oneshot(request)).await?;
    let has_failed = response.status().is_client_error() || response.status().is_server_error();
    if has_failed && let Some((code, refusal)) = headers.refusal.get() {
        response = code.mark(response);
        response.headers_mut().insert(REFUSAL, refusal.clone());
    }
    Ok(Code::ensure(response).map(|body| Body::new(DelegatedBody { body, delegation })))
}

// === impl DelegatedBody ===

impl hyper::body::Body for DelegatedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let Self { body, delegation } = self.get_mut();
        CURRENT.sync_scope(delegation.clone(), || Pin::new(body).poll_frame(context))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests;
