//! What the core cannot answer from the registry: directories, links, and names in another case.

use axum::Router;
use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::header::{
    ACCEPT_RANGES, CACHE_CONTROL, CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, ETAG, LOCATION, RETRY_AFTER,
    WWW_AUTHENTICATE,
};
use axum::http::request::Parts;
use axum::http::{HeaderName, HeaderValue, Request};
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::routing::get;
use gossamer_sdk::beskar::{ApiError, Page};
use gossamer_sdk::escape;
use gossamer_sdk::files::{FileFormat as _, Files};
use gossamer_sdk::rusqlite::OptionalExtension as _;

use crate::entry::{Details, LINK, REGULAR, follow};
use crate::plugin::{Format, Repository};

/// As in Beskar.
const LINKS_MAX: usize = 50;

/// The headers of a blob that hold for a file, too.
const PASSED: [HeaderName; 8] = [
    ACCEPT_RANGES,
    CONTENT_LENGTH,
    CONTENT_RANGE,
    CONTENT_TYPE,
    ETAG,
    LOCATION,
    RETRY_AFTER,
    WWW_AUTHENTICATE,
];

pub(crate) fn router(files: Files<Format>) -> Router {
    Router::new().route("/artifacts/mirror/{*path}", get(answer)).with_state(files)
}

async fn answer(
    State(files): State<Files<Format>>,
    Path(whole): Path<String>,
    head: Parts,
) -> Result<Response, ApiError> {
    let missing = || ApiError::NotFound(whole.clone());
    let web_path = whole.strip_prefix("web/v1/");
    let rest = match web_path {
        Some(rest) => rest.to_owned(),
        None => of_other_form(&files, &whole).await?.ok_or_else(missing)?,
    };
    let (name, path) = rest.split_once('/').unwrap_or((&rest, ""));
    let repository = Repository::from_path(name)?;
    let target = resolve(&files, &repository, path.trim_end_matches('/')).await?.ok_or_else(missing)?;
    let entry = files.by_name(&repository, &target).await?;
    if entry.as_ref().is_none_or(|file| Details::of(file).kind() == REGULAR)
        && let Some(answer) = content(&files, &repository, &target, head).await?
    {
        return Ok(answer);
    }
    let is_directory = if target.is_empty() {
        files.has_files(&repository).await?
    } else {
        entry.as_ref().is_some_and(Format::is_directory) || files.has_directory(&repository, &target).await?
    };
    if !is_directory {
        return Err(missing());
    }
    if !whole.ends_with('/') {
        // Relative, so that it holds behind every mount and proxy.
        let location = match web_path {
            Some(_) => format!("./{}/", escape::path(rest.rsplit('/').next().unwrap_or_default())),
            None => format!("{}web/v1/{}/", "../".repeat(whole.matches('/').count()), escape::path(&rest)),
        };
        return Ok(Redirect::temporary(&location).into_response());
    }
    let directory = if target.is_empty() { target } else { target + "/" };
    files.page(repository, directory.parse()?, &Page::default()).await
}

/// The mirror and the path for `{mirror}/{directories}/file/{name}`, which may be in another case.
async fn of_other_form(files: &Files<Format>, whole: &str) -> Result<Option<String>, ApiError> {
    let joined = whole.rsplit_once("/file/").map(|(above, name)| format!("{above}/{name}"));
    let Some((name, path)) = joined.as_deref().and_then(|joined| joined.split_once('/')) else {
        return Ok(None);
    };
    let lower = path.to_owned();
    let select = "SELECT name FROM files INDEXED BY files_by_lower_name WHERE repository = ?1 AND lower(name) = lower(?2)";
    let repository = Repository::from_path(name)?;
    let found = files.read(&repository, move |c, name| {
        c.query_row(select, [name, &lower], |row| row.get::<_, String>(0)).optional()
    });
    Ok(Some(format!("{name}/{}", found.await?.as_deref().unwrap_or(path))))
}

/// Serves a file under the name of a link, as a web server does, with the user's rights. A redirect would not do: apt
/// follows no relative one, and drops the login of its URL at others.
async fn content(
    files: &Files<Format>,
    repository: &Repository,
    name: &str,
    mut head: Parts,
) -> Result<Option<Response>, ApiError> {
    let registry = &files.context().registry;
    let Some(tag) = Format::tag(name) else { return Ok(None) };
    // The plugin's own list lags behind a commit, and could mix two states.
    let Some((_, manifest)) = registry.manifest(repository.content(), &tag.into()).await? else {
        return Ok(None);
    };
    let Some(layer) = manifest.layers().iter().find(|layer| layer.media_type == Format::FILE_TYPE) else {
        return Ok(None);
    };
    head.uri =
        format!("/v2/{}/blobs/{}", repository.content(), layer.digest).parse().map_err(ApiError::internal)?;
    head.headers.remove(CONTENT_LENGTH);
    let (mut answer, body) = registry.relay(Request::from_parts(head, Body::empty())).await?.into_parts();
    let passed =
        PASSED.into_iter().filter_map(|name| answer.headers.get(&name).cloned().map(|value| (name, value)));
    answer.headers = passed.chain([(CACHE_CONTROL, HeaderValue::from_static("no-cache"))]).collect();
    Ok(Some(Response::from_parts(answer, body)))
}

/// The path without links in it. None if they lead outside, or in a circle.
async fn resolve(
    files: &Files<Format>,
    repository: &Repository,
    path: &str,
) -> Result<Option<String>, ApiError> {
    let (mut path, mut checked, mut links) = (path.to_owned(), 0, 0);
    while checked < path.len() {
        let end = path
            .match_indices('/')
            .map(|(slash, _)| slash)
            .find(|slash| *slash > checked)
            .unwrap_or(path.len());
        let (head, rest) = path.split_at(end);
        let Some(link) = link_at(files, repository, head).await? else {
            checked = end;
            continue;
        };
        let Some(target) = follow(head, &link.link).filter(|_| links < LINKS_MAX) else { return Ok(None) };
        (path, checked, links) = (format!("{target}{rest}").trim_start_matches('/').to_owned(), 0, links + 1);
    }
    Ok(Some(path))
}

/// The plugin's own list lags behind a commit, so the registry says where a link leads now.
async fn link_at(
    files: &Files<Format>,
    repository: &Repository,
    name: &str,
) -> Result<Option<Details>, ApiError> {
    let is_link =
        files.by_name(repository, name).await?.is_some_and(|file| Details::of(&file).kind() == LINK);
    let Some(tag) = Format::tag(name).filter(|_| is_link) else { return Ok(None) };
    let found = files.context().registry.as_plugin().manifest(repository.content(), &tag.into()).await?;
    Ok(found.and_then(|(_, manifest)| Details::in_manifest(&manifest)).filter(|entry| entry.kind() == LINK))
}
