//! What the core cannot answer from the registry: directories, links, and names in another case.

use axum::Router;
use axum::extract::{Path, State};
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::routing::get;
use gossamer_sdk::beskar::{ApiError, Page};
use gossamer_sdk::escape;
use gossamer_sdk::files::Files;
use gossamer_sdk::rusqlite::OptionalExtension as _;

use crate::entry::{Details, LINK, REGULAR, follow};
use crate::plugin::{Format, Repository};

/// As in Beskar.
const LINKS_MAX: usize = 50;

pub(crate) fn router(files: Files<Format>) -> Router {
    Router::new().route("/artifacts/mirror/{*path}", get(answer)).with_state(files)
}

async fn answer(State(files): State<Files<Format>>, Path(whole): Path<String>) -> Result<Response, ApiError> {
    let missing = || ApiError::NotFound(whole.clone());
    // Redirects are relative, so that they hold behind every mount.
    let redirect = |to: &str| {
        Redirect::temporary(&format!("{}{}", "../".repeat(whole.matches('/').count()), escape::path(to)))
            .into_response()
    };
    let Some(rest) = whole.strip_prefix("web/v1/") else {
        let (above, name) = whole.rsplit_once("/file/").ok_or_else(missing)?;
        let path = format!("{above}/{name}");
        let (name, path) = path.split_once('/').ok_or_else(missing)?;
        let lower = path.to_owned();
        let select = "SELECT name FROM files INDEXED BY files_by_lower_name WHERE repository = ?1 AND lower(name) = lower(?2)";
        let repository = Repository::from_path(name)?;
        let found = files.read(&repository, move |c, name| {
            c.query_row(select, [name, &lower], |row| row.get::<_, String>(0)).optional()
        });
        return Ok(redirect(&format!("web/v1/{name}/{}", found.await?.as_deref().unwrap_or(path))));
    };
    let (name, path) = rest.split_once('/').unwrap_or((rest, ""));
    let repository = Repository::from_path(name)?;
    let target = resolve(&files, &repository, path.trim_end_matches('/')).await?.ok_or_else(missing)?;
    let entry = files.by_name(&repository, &target).await?.map(|file| Details::of(&file));
    if entry.as_ref().is_some_and(|entry| entry.kind() == REGULAR) {
        // The core would have served it under its own name, so it has just been deleted.
        return if target == path {
            Err(missing())
        } else {
            Ok(redirect(&format!("web/v1/{name}/{target}")))
        };
    }
    let is_directory = if target.is_empty() {
        files.has_files(&repository).await?
    } else {
        entry.is_some() || files.has_directory(&repository, &target).await?
    };
    if !is_directory {
        return Err(missing());
    }
    if !whole.ends_with('/') {
        return Ok(redirect(&format!("{whole}/")));
    }
    let directory = if target.is_empty() { target } else { target + "/" };
    files.page(repository, directory.parse()?, &Page::default()).await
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
        let Some(link) = files
            .by_name(repository, head)
            .await?
            .map(|file| Details::of(&file))
            .filter(|entry| entry.kind() == LINK)
        else {
            checked = end;
            continue;
        };
        let Some(target) = follow(head, &link.link).filter(|_| links < LINKS_MAX) else { return Ok(None) };
        (path, checked, links) = (format!("{target}{rest}").trim_start_matches('/').to_owned(), 0, links + 1);
    }
    Ok(Some(path))
}
