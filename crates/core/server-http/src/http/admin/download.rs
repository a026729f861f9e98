//! `/api/v1/content/links` and `/download`: links with which a browser saves a file, however large it is.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::response::Response;
use gossamer_oci::{Digest, RepositoryName, escape};
use gossamer_registry::activity::Served;
use gossamer_server_access::access::{Principal, RefusalKind};
use gossamer_server_api::{Fields, api};
use gossamer_server_base::headers::value;
use gossamer_server_browse::artifact::{self, Reader};
use gossamer_server_gateway::responses::downloads::Answered;
use http::StatusCode;
use http::header::CONTENT_DISPOSITION;
use http::request::Parts;

use super::Admin;
use super::input::{BodyOf, QueryOf, bad, body, field, query};
use crate::http::authenticate::{self, login};
use crate::http::logs::Actor;
use crate::http::problem::Problem;

/// What file systems allow.
const NAME_BYTES_MAX: usize = 255;

/// What one link is for.
struct Target {
    stored: RepositoryName,
    digest: Digest,
    name: String,
}

impl Target {
    fn parse(stored: &str, digest: &str, name: &str) -> Result<Self, Problem> {
        let name = name.rsplit('/').next().unwrap_or_default();
        let name = name.get(..name.floor_char_boundary(NAME_BYTES_MAX)).unwrap_or_default();
        if name.is_empty() {
            return Err(bad("name: it must end with the name of a file"));
        }
        Ok(Self {
            stored: field("stored", &stored)?,
            digest: field("digest", &digest)?,
            name: name.to_owned(),
        })
    }

    /// A token holds only for this text.
    fn query(&self) -> String {
        let Self { stored, digest, name } = self;
        format!("stored={stored}&digest={digest}&name={}", escape::component(name))
    }
}

/// It refuses what the download would, so that a page can show the reason.
pub(super) async fn link(
    State(admin): State<Arc<Admin>>,
    head: Parts,
    wanted: BodyOf<api::NewDownloadLink>,
) -> Result<Json<api::DownloadLink>, Problem> {
    let Fields::<api::NewDownloadLink> { stored, digest, name } = body(wanted)?.into();
    let target = Target::parse(&stored, &digest, &name)?;
    let access = &admin.gateway.access;
    let login = login(access, &head.extensions);
    let reader = Reader::open(&admin.gateway, &login.principal, &head, target.stored.clone()).await?;
    artifact::blob(&reader, &target.digest).await?;

    let path = format!("api/v1/content/download?{}", target.query());
    if login.principal.is_anonymous() {
        return Ok(Json(Fields::<api::DownloadLink> { path, seconds: 0 }.build()));
    }
    let issued = access.issue_link(&login, &target.query());
    let issued =
        issued.map_err(|error| Problem::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))?;
    let (token, seconds) = issued.ok_or_else(|| bad("a link needs the credentials of a user"))?;
    Ok(Json(Fields::<api::DownloadLink> { path: format!("{path}&token={token}"), seconds }.build()))
}

/// Rights, guards and admission are those of this moment.
pub(super) async fn download(
    State(admin): State<Arc<Admin>>,
    wanted: QueryOf<api::DownloadQuery>,
    mut head: Parts,
) -> Result<Response, Problem> {
    let Fields::<api::DownloadQuery> { stored, digest, name, token } = query(wanted)?.into();
    let target = Target::parse(&stored, &digest, &name)?;
    if let Some(token) = token {
        let login = admin.gateway.access.by_link(&token, &target.query()).await;
        let login = login.map_err(|refusal| match refusal.kind {
            // With 401, a browser would ask for a password.
            RefusalKind::Wrong | RefusalKind::Ended => Problem::new(
                StatusCode::FORBIDDEN,
                "this link has expired, or is for another file: download it again from the file's page",
            ),
            RefusalKind::Busy | RefusalKind::Unavailable => authenticate::problem(&refusal),
        })?;
        head.extensions.insert(login.principal);
    }
    let user = head.extensions.get().cloned().unwrap_or(Principal::Anonymous);
    let reader = Reader::open(&admin.gateway, &user, &head, target.stored.clone()).await?;
    let mut response = super::artifact::attachment(&reader, &head, &target.digest).await?;
    let disposition = format_args!("attachment; filename*=UTF-8''{}", escape::component(&target.name));
    response.headers_mut().insert(CONTENT_DISPOSITION, value(disposition));
    let answered = Answered { head: &head, user: &user, status: response.status() };
    answered.count(&admin.gateway.registry, &target.stored, Served::Content(target.digest));
    response.extensions_mut().insert(Actor(Some(user)));
    Ok(response)
}
