//! A directory as an HTML page.

use axum::body::Body;
use axum::http::header;
use axum::response::{Html, IntoResponse as _, Response};
use futures::{StreamExt as _, stream};
use gossamer_oci::escape;

use super::Place;
use crate::TaskScope;
use crate::beskar::{ApiError, Page, written};
use crate::files::directory::Entry;
use crate::files::{File, FileFormat, Files};
use crate::layout::Repository;

/// The page has inline styles and loads nothing.
const CONTENT_SECURITY: &str = "default-src 'none'; style-src 'unsafe-inline'";

const STYLE: &str = "body{font:16px/1.5 system-ui,sans-serif;margin:2rem auto;max-width:60rem;padding:0 1rem}\
    table{border-collapse:collapse;width:100%}td{padding:.2rem .5rem}code{font-size:.7em}\
    tr:hover{background:#8882}.n{text-align:right;white-space:nowrap}:root{color-scheme:light dark}";

/// Without a page in the request, all entries: programs that download a tree follow links only to some depth.
pub(super) async fn directory<F: FileFormat>(
    files: Files<F>,
    place: Place<F>,
    page: &Page,
) -> Result<Response, ApiError> {
    let Place { repository, directory, is_whole } = &place;
    // A repository's name may be a path; the level above it is always the list of all repositories.
    let above = if *is_whole { repository.path().split('/').count() } else { 1 };
    let (entries, next) = files.entries(&place, page.after()?, page).await?;
    let first = beginning(&format!("{repository}/{}", directory.as_str()))
        + &row(&"../".repeat(above), "../", "")
        + &rows(&place, entries);
    if !page.is_whole() || next.is_none() {
        return Ok(answer((first + &end(next)).into()));
    }
    let scope = TaskScope::current();
    let rest = stream::try_unfold(next, move |after| {
        let (files, place) = (files.clone(), place.clone());
        scope.clone().run(async move {
            let Some(after) = after else { return Ok::<_, ApiError>(None) };
            let (entries, next) = files.entries(&place, after.parse().ok(), &Page::default()).await?;
            Ok(Some((rows(&place, entries), next)))
        })
    });
    Ok(answer(Body::from_stream(stream::iter([Ok(first)]).chain(rest).chain(stream::iter([Ok(end(None))])))))
}

pub(super) fn repositories<F: FileFormat>(
    title: &str,
    found: &[Repository<F>],
    next: Option<String>,
) -> Response {
    let rows: String = found
        .iter()
        .map(|repository| format!("{}/", repository.path()))
        .map(|name| row(&name, &name, ""))
        .collect();
    answer((beginning(title) + &rows + &end(next)).into())
}

fn rows<F: FileFormat>(place: &Place<F>, entries: Vec<Entry>) -> String {
    // Links are relative, so that the page works behind any prefix or mount.
    let base = if place.is_whole { format!("{}/", F::SEPARATOR) } else { String::new() };
    let of_directory = |name: &str| row(&format!("{base}{}/", link(name)), &format!("{name}/"), "");
    let one = |entry| match entry {
        Entry::Directory(name) => of_directory(&name),
        Entry::File(file) => {
            let File { name, size, uploaded, id, .. } = &file;
            let name = name.strip_prefix(place.directory.as_str()).unwrap_or(name);
            let more =
                format!("<td class=n>{size}<td class=n>{}<td><code>{}</code>", written(*uploaded), id.hex());
            if F::is_directory(&file) {
                of_directory(name)
            } else {
                row(&format!("{base}{}", link(name)), name, &more)
            }
        }
    };
    entries.into_iter().map(one).collect()
}

fn row(link: &str, name: &str, more: &str) -> String {
    format!("<tr><td><a href=\"{link}\">{}</a>{more}\n", text(name))
}

fn beginning(title: &str) -> String {
    let title = text(title);
    format!(
        "<!doctype html>\n<html lang=en><meta charset=utf-8><meta name=viewport content=\"width=device-width\">\n\
         <title>{title}</title><style>{STYLE}</style>\n<h1>{title}</h1>\n<table>\n"
    )
}

fn end(next: Option<String>) -> String {
    let more = next.map(|token| format!("<p><a rel=next href=\"?page_token={}\">More</a>\n", link(&token)));
    format!("</table>\n{}", more.unwrap_or_default())
}

fn answer(page: Body) -> Response {
    ([(header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY)], Html(page)).into_response()
}

pub(super) fn link(component: &str) -> impl std::fmt::Display {
    escape::component(component)
}

/// Escapes text for use in content and in attributes.
fn text(raw: &str) -> String {
    raw.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
