//! The requests with which `import` and `restore --repository` bring content into a core.

use anyhow::Context as _;
use gossamer_oci::push::BlobPush;
use gossamer_oci::{Descriptor, Digest};
use reqwest::header::{CONTENT_LENGTH, LOCATION};
use reqwest::{Body, Method, RequestBuilder, Response, StatusCode};

use crate::api::Api;

/// The manifest that a tag or a digest names at the core.
pub(super) async fn resolve(
    target: &Api,
    repository: &str,
    reference: &str,
) -> anyhow::Result<Option<Digest>> {
    let request = target.request(Method::HEAD, &format!("/v2/{repository}/manifests/{reference}"));
    Ok(target.find(request).await?.as_ref().and_then(digest))
}

/// Streams a blob, unless the core has it in any repository that the user may pull from. The core checks its digest.
pub(super) async fn push_blob(
    target: &Api,
    to: &str,
    blob: &Descriptor,
    content: impl AsyncFn() -> anyhow::Result<Body>,
) -> anyhow::Result<()> {
    let send_content = async |request: RequestBuilder| {
        let body = if blob.size == 0 { Body::default() } else { content().await? };
        target.send(request.header(CONTENT_LENGTH, blob.size).body(body)).await
    };
    let mut push = BlobPush::new(to, blob.digest).mounting();
    while let Some(step) = push.step() {
        let request = target.request_for(&step);
        let sent = if step.is_probe() {
            target.find(request).await
        } else if push.wants_content() {
            send_content(request).await.map(Some)
        } else {
            target.send(request).await.map(Some)
        };
        if let (Err(_), Some(cancellation)) = (&sent, push.cancellation()) {
            drop(target.send(target.request_for(&cancellation)).await);
        }
        let answer = sent?;
        let status = answer.as_ref().map_or(StatusCode::NOT_FOUND, Response::status);
        let location = answer.as_ref().and_then(location_path);
        push.advance(status, location.as_deref()).ok().context("the core has begun no upload")?;
    }
    Ok(())
}

/// Only the path of the `Location`, so that the user's credentials go to no other host.
fn location_path(answer: &Response) -> Option<String> {
    let location = answer.headers().get(LOCATION)?.to_str().ok()?;
    Some(answer.url().join(location).ok()?.path().to_owned())
}

pub(super) fn digest(answer: &Response) -> Option<Digest> {
    answer.headers().get("docker-content-digest")?.to_str().ok()?.parse().ok()
}
