//! Request parameters: one JSON object as the body, whatever the method, or a query.

use std::fmt::Display;
use std::str::FromStr;

use axum::body::{Body, Bytes, to_bytes};
use axum::extract::{FromRequest, Query, Request};
use axum::http::{HeaderMap, Uri, header};
use futures::future::BoxFuture;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::ApiError;

/// Longest body, in bytes: enough for a repository with the armoured keys of its packagers.
const BODY_BYTES_MAX: usize = 1024 * 1024;

/// The maximum number of entries in a page: a few megabytes of JSON.
const PAGE_SIZE_MAX: u32 = 10_000;

/// The parameters of a request, and the page of a list that it asks for. Handlers reject missing parameters that they
/// need.
///
/// The core's policy has read the repository from the same request and checked that the client may change it. So
/// everything that a policy could read differently is rejected: arrays, which serde accepts for structs, and duplicate
/// names.
#[derive(Debug)]
pub struct Parameters<T>(pub T, pub Page);

/// A window of a list. Beskar's clients capitalise the keys.
#[derive(Debug, Default, Deserialize)]
pub struct Page {
    #[serde(default, rename = "Size", alias = "size")]
    size: u32,
    #[serde(default, rename = "Token", alias = "token")]
    token: String,
}

#[derive(Deserialize)]
struct Window {
    page: Option<Page>,
    /// The same as `page`, for queries, which cannot nest an object.
    page_size: Option<u32>,
    page_token: Option<String>,
}

/// Returns a mandatory parameter, or an error that names it.
pub fn required<'a>(what: &str, value: Option<&'a str>) -> Result<&'a str, ApiError> {
    let missing = || ApiError::InvalidArgument(format!("{what} is missing"));
    value.filter(|value| !value.is_empty()).ok_or_else(missing)
}

// === impl Parameters ===

impl<S: Sync, T: DeserializeOwned> FromRequest<S> for Parameters<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, _state: &S) -> Result<Self, ApiError> {
        let (head, body) = request.into_parts();
        let body = read(body).await?;
        if !body.is_empty() {
            let page = Page::of_body(&body, &head.headers)?;
            return Ok(Self(object(&body)?, page));
        }
        let Query(fields) = Query::try_from_uri(&head.uri).map_err(invalid)?;
        Ok(Self(fields, Page::of_query(&head.uri)?))
    }
}

fn read(body: Body) -> BoxFuture<'static, Result<Bytes, ApiError>> {
    Box::pin(async { to_bytes(body, BODY_BYTES_MAX).await.map_err(invalid) })
}

fn object<T: DeserializeOwned>(body: &[u8]) -> Result<T, ApiError> {
    let text = match body.trim_ascii() {
        b"null" => b"{}",
        text => text,
    };
    if !text.starts_with(b"{") {
        return Err(ApiError::InvalidArgument("the body is not a JSON object".to_owned()));
    }
    serde_json::from_slice(text).map_err(invalid)
}

fn invalid(error: impl Display) -> ApiError {
    ApiError::InvalidArgument(error.to_string())
}

// === impl Page ===

impl Page {
    fn of_body(body: &[u8], headers: &HeaderMap) -> Result<Self, ApiError> {
        let mut window = object::<Window>(body)?;
        // Beskar ignores `page`, and its client for Go cannot see that a list goes on.
        let agent = headers.get(header::USER_AGENT);
        if agent.is_some_and(|agent| agent.as_bytes().starts_with(b"Go-http-client/")) {
            window.page.take_if(|page| page.is_first());
        }
        Ok(window.into())
    }

    fn of_query(uri: &Uri) -> Result<Self, ApiError> {
        let Query(window) = Query::<Window>::try_from_uri(uri).map_err(invalid)?;
        Ok(window.into())
    }

    /// The maximum number of entries in the answer.
    pub fn limit(&self) -> u32 {
        if self.size == 0 { PAGE_SIZE_MAX } else { self.size.min(PAGE_SIZE_MAX) }
    }

    /// Whether the client has asked for no page, and so expects the whole list.
    pub fn is_whole(&self) -> bool {
        self.size == 0 && self.is_first()
    }

    pub fn is_first(&self) -> bool {
        self.token.is_empty()
    }

    /// The entry after which the page begins, from the previous page's token; none for the first page.
    pub fn after<T: FromStr>(&self) -> Result<Option<T>, ApiError> {
        let invalid = |_| ApiError::InvalidArgument("invalid page token".to_owned());
        if self.is_first() { Ok(None) } else { self.token.parse().map(Some).map_err(invalid) }
    }

    /// Removes the entries beyond the page. If there were any, returns the token of the last entry that remains.
    pub fn cut<T>(&self, entries: &mut Vec<T>, token: impl Fn(&T) -> String) -> Option<String> {
        let limit = self.limit() as usize;
        let has_more = entries.len() > limit;
        entries.truncate(limit);
        entries.last().filter(|_| has_more).map(token)
    }
}

impl From<Window> for Page {
    fn from(Window { page, page_size, page_token }: Window) -> Self {
        let Page { size, token } = page.unwrap_or_default();
        Self { size: page_size.unwrap_or(size), token: page_token.unwrap_or(token) }
    }
}
