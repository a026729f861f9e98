//! Shows the whole URL of an upstream only to those who may change it. Plugins name it in settings, logs and errors.

use axum::body::{Body, to_bytes};
use gossamer_oci::RepositoryName;
use gossamer_server_access::access::{Access, Action, Principal};
use gossamer_server_base::origins::shortened;
use http::{Response, StatusCode, header};

use crate::responses::problem::Problem;

/// The size of the largest answer, which has a log.
const BYTES_MAX: usize = 32 << 20;

pub(super) async fn show(
    answer: Response<Body>,
    access: &Access,
    user: &Principal,
    repository: &RepositoryName,
) -> Result<Response<Body>, Problem> {
    let may_configure = access.require_configure(&user.holder(), Action::Update, repository).await.is_ok();
    if may_configure { Ok(answer) } else { shorten(answer).await }
}

/// Leaves only the origins of URLs.
pub async fn shorten(answer: Response<Body>) -> Result<Response<Body>, Problem> {
    let (mut head, body) = answer.into_parts();
    // A challenge names the token server.
    for (_, value) in head
        .headers
        .iter_mut()
        .filter(|(name, _)| *name != header::WWW_AUTHENTICATE && *name != header::LOCATION)
    {
        // Headers and status lines are ASCII.
        let short = value.to_str().ok().map(|text| shortened(text).replace('…', "..."));
        *value = short.and_then(|short| short.parse().ok()).unwrap_or_else(|| value.clone());
    }
    let unread = |_| Problem::new(StatusCode::BAD_GATEWAY, "the answer is incomplete or too large");
    let whole = to_bytes(body, BYTES_MAX).await.map_err(unread)?;
    let Ok(text) = str::from_utf8(&whole) else { return Ok(Response::from_parts(head, whole.into())) };
    let short = shortened(text).into_owned();
    if short != text {
        head.headers.remove(header::CONTENT_LENGTH);
    }
    Ok(Response::from_parts(head, short.into()))
}
