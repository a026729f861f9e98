//! Answers 304 when the console asks for what it has already. Its pages ask every few seconds.

use axum::body::{Body, to_bytes};
use axum::response::{IntoResponse as _, Response};
use gossamer_oci::Digest;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE, ETAG};
use http::{HeaderValue, StatusCode};
use http_body::Body as _;

use super::problem::Problem;

/// A longer answer is passed on as it comes.
const BODY_BYTES_MAX: usize = 1 << 20;

/// In the extensions of an answer with ages, which differ each time: the digest of the rest.
#[derive(Clone, Copy, Debug)]
pub(super) struct Validator(pub(super) Digest);

/// Tags an answer in JSON. It was made for this request, so the user's rights have been checked.
pub(super) async fn json(response: Response, if_none_match: Option<HeaderValue>) -> Response {
    let headers = response.headers();
    let is_json =
        headers.get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(b"application/json"));
    let stated = headers.get(CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse().ok());
    let length = stated.or_else(|| usize::try_from(response.body().size_hint().exact()?).ok());
    let is_short = length.is_some_and(|length| length <= BODY_BYTES_MAX);
    if response.status() != StatusCode::OK || !is_json || !is_short || headers.contains_key(ETAG) {
        return response;
    }
    let (head, body) = response.into_parts();
    let Ok(body) = to_bytes(body, BODY_BYTES_MAX).await else {
        return Problem::new(StatusCode::BAD_GATEWAY, "the plugin's answer broke off").into_response();
    };
    let digest = head.extensions.get::<Validator>().map_or_else(|| Digest::sha256(&body), |given| given.0);
    tagged(Response::from_parts(head, body.into()), digest, if_none_match.as_ref())
}

/// The tag is weak, as a proxy that compresses would make it anyway.
pub(super) fn tagged(
    mut response: Response,
    digest: Digest,
    if_none_match: Option<&HeaderValue>,
) -> Response {
    let tag = format!("\"{digest}\"");
    let known = if_none_match.and_then(|tags| tags.to_str().ok()).unwrap_or_default();
    if known.split(',').any(|one| one.trim().trim_start_matches("W/") == tag) {
        *response.status_mut() = StatusCode::NOT_MODIFIED;
        *response.body_mut() = Body::empty();
        response.headers_mut().remove(CONTENT_LENGTH);
    }
    if let Ok(value) = HeaderValue::try_from(format!("W/{tag}")) {
        response.headers_mut().insert(ETAG, value);
    }
    response
}

#[cfg(test)]
mod tests {
    use axum::Json;

    use super::*;

    #[tokio::test]
    async fn only_the_same_success_is_not_sent_again() {
        let answer = |status, text: &str| (status, Json(text.to_owned())).into_response();
        let tag = json(answer(StatusCode::OK, "a"), None).await.headers().get(ETAG).cloned();
        for (status, text, expected, body) in [
            (StatusCode::OK, "a", 304, ""),
            (StatusCode::OK, "b", 200, "\"b\""),
            (StatusCode::FORBIDDEN, "a", 403, "\"a\""),
        ] {
            let again = json(answer(status, text), tag.clone()).await;
            assert_eq!(again.status(), expected);
            assert_eq!(to_bytes(again.into_body(), 10).await.unwrap(), body);
        }
        let long = json(answer(StatusCode::OK, &"a".repeat(BODY_BYTES_MAX)), None).await;
        assert!(long.status().is_success() && !long.headers().contains_key(ETAG));
    }
}
