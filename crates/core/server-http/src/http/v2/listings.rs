//! `/v2/<name>/tags/list` and `/v2/_catalog`: sorted names in pages.

use std::collections::BTreeSet;

use axum::Json;
use axum::response::{IntoResponse, Response};
use gossamer_oci::{RepositoryName, Tag};
use gossamer_registry::{Listing, Page};
use gossamer_server_access::access::Action;
use gossamer_settings::images::{NOTES, below};
use http::header::LINK;
use serde::Serialize;

use super::Call;
use super::error::Failure;
use super::headers::next_page;
use super::names::Typed;
use crate::http::image_names::{self, Prefix};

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
    let name = call.parts.extensions.get().map_or(repository, |Typed(name)| name);
    let response = Json(Tags { name, tags: items }).into_response();
    linked(response, call, next.as_ref().map(Tag::as_str))
}

/// Lists the repositories that the principal may pull from. The link reveals nothing about others: it names the last
/// repository on the page, and is sent only if another visible one follows.
pub(super) async fn catalog(call: &Call<'_>) -> Result<Response, Failure> {
    call.only_read()?;
    call.require_everywhere(Action::List).await?;
    let page = call.query.page()?;
    let Listing { items, more } = match call.parts.extensions.get() {
        Some(Prefix(prefix)) => Box::pin(visible_below(call, prefix, page)).await?,
        None => visible(call, page).await?,
    };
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

/// The names at a host that leads to a prefix. Those of a group are what its members store.
async fn visible_below(
    call: &Call<'_>,
    prefix: &str,
    page: Page,
) -> Result<Listing<RepositoryName>, Failure> {
    let limit = page.limit.unwrap_or(usize::MAX).min(call.registry().limits().page_max);
    let members = image_names::layout(&call.parts.extensions).map(|layout| layout.stored_below(prefix));
    let mut names = BTreeSet::new();
    for member in members.iter().flatten() {
        let mut after = format!("{member}/{}", page.after.as_deref().unwrap_or_default());
        let mut count = 0;
        while count <= limit {
            let rows = call.registry().repository_rows(format!("{member}/"), after).await?;
            let Some(last) = rows.last() else { break };
            after = last.name.to_string();
            for stored in rows.iter().map(|row| &row.name) {
                let name = below(stored.as_str(), member).unwrap_or_default();
                if count <= limit && is_listed(call, &format!("{prefix}/{name}"), stored).await {
                    names.insert(name.to_owned());
                    count += 1;
                }
            }
        }
    }
    let more = limit > 0 && names.len() > limit;
    Ok(Listing { items: names.iter().take(limit).filter_map(|name| name.parse().ok()).collect(), more })
}

async fn is_listed(call: &Call<'_>, name: &str, stored: &RepositoryName) -> bool {
    let candidates = image_names::layout(&call.parts.extensions).and_then(|layout| layout.candidates(name));
    let is_served = candidates.is_none_or(|found| {
        found.all.iter().any(|it| it.repository == *stored && !(it.is_cache && found.is_reserved))
    });
    let Ok(name) = name.parse() else { return false };
    let reader = Call { principal: &call.principal.reaching(stored), query: call.query.clone(), ..*call };
    is_served
        && !stored.as_str().ends_with(&format!("/{NOTES}"))
        && call.holder_may(Action::Pull, &name).await
        && reader.holder_may(Action::Pull, stored).await
}

fn linked(mut response: Response, call: &Call<'_>, last: Option<&str>) -> Response {
    if let Some(last) = last {
        let link = next_page(call.parts.uri.path(), last, &["n", "ns"].map(|key| (key, call.query.get(key))));
        response.headers_mut().insert(LINK, link);
    }
    response
}
