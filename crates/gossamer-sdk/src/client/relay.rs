//! Passes a request of the registry protocol on to a core, for programs that speak it themselves.

use axum::body::{Body, Bytes};
use gossamer_oci::Manifest;
use http::header::{ACCEPT, CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, HeaderName};
use http::header::{IF_MATCH, IF_NONE_MATCH, IF_RANGE, RANGE};
use http::{Method, Request, Response, StatusCode};

use super::{ClientError, RegistryClient, built, found, read, with_fence};

/// The headers of the protocol. Those that say for whom a plugin acts are the client's own.
const PASSED: [HeaderName; 9] = [
    ACCEPT,
    CONTENT_LENGTH,
    CONTENT_RANGE,
    CONTENT_TYPE,
    IF_MATCH,
    IF_NONE_MATCH,
    IF_RANGE,
    RANGE,
    HeaderName::from_static("traceparent"),
];

impl RegistryClient {
    /// Posts JSON that changes nothing. None from a core that lacks the call.
    #[doc(hidden)]
    pub async fn query_core(
        &self,
        path: &str,
        json: Bytes,
        bytes_max: usize,
    ) -> Result<Option<Bytes>, ClientError> {
        let request =
            || Request::post(path).header(CONTENT_TYPE, "application/json").body(json.clone().into());
        let Some(answer) = found(self.ask(&request).await?).await? else { return Ok(None) };
        read(answer, bytes_max).await.map(Some)
    }

    /// Sends a request below `/v2/` with this client's rights, and returns the answer whatever its status. Reads and
    /// requests for manifests go to the next core if one fails; other bodies are streamed to one core.
    pub async fn relay(&self, request: Request<Body>) -> Result<Response<Body>, ClientError> {
        let (head, body) = request.into_parts();
        let refused = |status, message: &str| ClientError::Refused { status, message: message.to_owned() };
        if !head.uri.path().starts_with("/v2/") {
            return Err(refused(StatusCode::NOT_FOUND, "the registry is below /v2/"));
        }
        let is_read = matches!(head.method, Method::GET | Method::HEAD);
        let is_manifest = head.uri.path().rsplit('/').nth(1) == Some("manifests");
        let request = |body| {
            let request = Request::builder().method(&head.method).uri(&head.uri);
            let request = if is_manifest && !is_read { with_fence(request) } else { request };
            let passed = head.headers.iter().filter(|(name, _)| PASSED.contains(name));
            passed.fold(request, |request, (name, value)| request.header(name, value)).body(body)
        };
        if is_read || is_manifest {
            let content = axum::body::to_bytes(body, Manifest::SIZE_MAX).await;
            let content = content
                .map_err(|_| refused(StatusCode::PAYLOAD_TOO_LARGE, "the body is too long or cut off"))?;
            return self.ask(&|| request(Body::from(content.clone()))).await;
        }
        let core = self.transport.cores().await.first().copied().ok_or(ClientError::Unreachable(None))?;
        self.send(core, built(request(body))?).await.map_err(ClientError::Lost)
    }
}
