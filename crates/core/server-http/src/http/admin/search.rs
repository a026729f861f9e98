//! `/api/v1/search`: repositories, packages, files, tags and digests, for everybody within their rights.

use std::sync::Arc;

use axum::extract::State;
use axum::{Extension, Json};
use gossamer_server_access::access::Principal;
use gossamer_server_api::{Fields, api};
use gossamer_server_browse::content::may_browse;
use gossamer_server_browse::search::{Kind, Query, Search};
use http::header::HOST;
use http::{HeaderMap, Uri};

use super::input::{QueryOf, bad, query};
use crate::http::problem::Problem;

const LIMIT: usize = 20;
const LIMIT_MAX: usize = 500;

pub(super) async fn answer(
    State(search): State<Arc<Search>>,
    Extension(principal): Extension<Principal>,
    uri: Uri,
    headers: HeaderMap,
    wanted: QueryOf<api::SearchQuery>,
) -> Result<Json<api::SearchResults>, Problem> {
    may_browse(&search.gateway, &principal).await?;
    let Fields::<api::SearchQuery> { words, kind, limit } = query(wanted)?.into();
    let host = uri.host().or_else(|| headers.get(HOST)?.to_str().ok());
    let words = Query::parse(&words, host).map_err(bad)?;
    let kind = kind.as_deref().map(Kind::parse).transpose().map_err(bad)?;
    let limit = limit.unwrap_or(LIMIT);
    if !(1..=LIMIT_MAX).contains(&limit) {
        return Err(bad(format!("limit: it must be from 1 to {LIMIT_MAX}")));
    }
    search.find(&principal, &words, kind, limit).await.map(Json)
}
