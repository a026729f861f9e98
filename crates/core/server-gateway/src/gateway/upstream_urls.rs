//! Shows the whole URL of an upstream only to those who may change it. Plugins name it in settings, logs and errors.

use axum::body::{Body, to_bytes};
use gossamer_oci::RepositoryName;
use gossamer_server_access::access::{Access, Action, Principal, beskar};
use gossamer_server_base::origins::shortened;
use http::request::Parts;
use http::{HeaderValue, Response, StatusCode, header};

use crate::responses::problem::Problem;

/// Of an answer with a log.
const BYTES_MAX: usize = 32 << 20;

/// What is needed of a request once its answer has come.
pub struct Asked {
    is_about_upstream: bool,
    host: Option<HeaderValue>,
}

impl Asked {
    pub fn of(head: &Parts) -> Self {
        let host = head.headers.get(header::HOST).cloned();
        let host = host.or_else(|| head.uri.authority()?.as_str().parse().ok());
        Self { is_about_upstream: beskar::is_about_upstream(head.uri.path()), host }
    }

    pub(super) fn may_name_upstream(&self, status: StatusCode) -> bool {
        self.is_about_upstream || status.is_server_error()
    }

    pub(super) async fn show(
        &self,
        answer: Response<Body>,
        access: &Access,
        user: &Principal,
        repository: &RepositoryName,
    ) -> Result<Response<Body>, Problem> {
        if access.require_configure(&user.holder(), Action::Update, repository).await.is_ok() {
            return Ok(answer);
        }
        self.shorten(answer).await
    }

    /// Leaves only the origins of the URLs of other hosts.
    pub async fn shorten(&self, answer: Response<Body>) -> Result<Response<Body>, Problem> {
        let own = self.host.as_ref().and_then(|host| host.to_str().ok());
        let (mut head, body) = answer.into_parts();
        for value in head.headers.values_mut() {
            // Headers and status lines are ASCII.
            let short = value.to_str().ok().map(|text| shortened(text, own).replace('…', "..."));
            *value = short.and_then(|short| short.parse().ok()).unwrap_or_else(|| value.clone());
        }
        let unread = |_| Problem::new(StatusCode::BAD_GATEWAY, "the answer is incomplete or too large");
        let whole = to_bytes(body, BYTES_MAX).await.map_err(unread)?;
        let Ok(text) = str::from_utf8(&whole) else { return Ok(Response::from_parts(head, whole.into())) };
        let short = shortened(text, own).into_owned();
        if short != text {
            head.headers.remove(header::CONTENT_LENGTH);
        }
        Ok(Response::from_parts(head, short.into()))
    }
}
