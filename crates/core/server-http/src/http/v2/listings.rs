//! `/v2/<name>/tags/list` and `/v2/_catalog`: sorted names in pages.

use axum::Json;
use axum::response::{IntoResponse, Response};
use gossamer_oci::{RepositoryName, Tag};
use gossamer_registry::{Listing, Page};
use gossamer_server_access::access::Action;
use http::header::LINK;
use serde::Serialize;

use super::Call;
use super::error::Failure;
use super::headers::next_page;

#[derive(Serialize)]
struct Tags<'a> {
    name: &'a RepositoryName,
    tags: Vec<Tag>,
}

#[derive(Serialize)]
struct Catalog {
    repositories: Vec<RepositoryName>,
}

pub(super) async fn tags(call: &Call<'_>, repository: &RepositoryName) -> Result<Response, Failure> {
    call.only_read()?;
    call.require(Action::Pull, repository).await?;
    Ok(of_tags(call, repository, call.registry().tags(repository, &call.query.page()?).await?))
}

pub(super) fn of_tags(
    call: &Call<'_>,
    repository: &RepositoryName,
    Listing { items, more }: Listing<Tag>,
) -> Response {
    let next = items.last().filter(|_| more).cloned();
    let response = Json(Tags { name: repository, tags: items }).into_response();
    linked(response, call, next.as_ref().map(Tag::as_str))
}

/// Lists the repositories that the principal may pull from. The link reveals nothing about others: it names the last
/// repository on the page, and is sent only if another visible one follows.
pub(super) async fn catalog(call: &Call<'_>) -> Result<Response, Failure> {
    call.only_read()?;
    call.require_everywhere(Action::List).await?;
    let Listing { items, more } = visible(call, call.query.page()?).await?;
    let next = items.last().filter(|_| more).cloned();
    let response = Json(Catalog { repositories: items }).into_response();
    Ok(linked(response, call, next.as_ref().map(RepositoryName::as_str)))
}

/// Reads until it has found one repository more than fits on the page, or reached the end. There is no other bound:
/// without a link that names a hidden repository, a client could not continue from there. Following all links checks
/// each repository at most twice.
async fn visible(call: &Call<'_>, page: Page) -> Result<Listing<RepositoryName>, Failure> {
    let limit = page.limit.unwrap_or(usize::MAX).min(call.registry().limits().page_max);
    let mut items = Vec::new();
    let mut read = Page { after: page.after, limit: None };
    if limit == 0 {
        return Ok(Listing { items, more: false });
    }
    loop {
        let Listing { items: found, more } = call.registry().repositories(&read).await?;
        read.after = found.last().map(ToString::to_string);
        for repository in found {
            // A token's scope names the catalog, not each repository in it.
            if items.len() <= limit && call.holder_may(Action::Pull, &repository).await {
                items.push(repository);
            }
        }
        if items.len() > limit || !more {
            break;
        }
    }
    let more = items.len() > limit;
    items.truncate(limit);
    Ok(Listing { items, more })
}

fn linked(mut response: Response, call: &Call<'_>, last: Option<&str>) -> Response {
    if let Some(last) = last {
        let link = next_page(call.parts.uri.path(), last, &["n", "ns"].map(|key| (key, call.query.get(key))));
        response.headers_mut().insert(LINK, link);
    }
    response
}
