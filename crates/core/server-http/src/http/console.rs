//! `/console/`: the files of the web console, which are part of the program. It gets all data from the API.

use axum::response::{IntoResponse, Response};
use gossamer_oci::Digest;
use http::header::{
    ACCEPT, CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, IF_NONE_MATCH, LOCATION, REFERRER_POLICY,
    VARY, X_CONTENT_TYPE_OPTIONS,
};
use http::{HeaderMap, StatusCode};

/// With trusted types and no policy for them, no text can become markup even by mistake.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; base-uri 'none'; \
    form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'";

macro_rules! files {
    ($($name:literal),*) => { [$(($name, include_str!(concat!("../../console/", $name)))),*] };
}

const FILES: &[(&str, &str)] = &files![
    "index.html",
    "console.css",
    "main.js",
    "dom.js",
    "api.js",
    "facts.js",
    "artifact.js",
    "repositories.js",
    "search.js",
    "repository.js",
    "entries.js",
    "group.js",
    "guards.js",
    "listing.js",
    "actions.js",
    "sync.js",
    "calls.js",
    "copying.js",
    "deleting.js",
    "dialog.js",
    "commands.js",
    "templates.js",
    "mesh.js",
    "picture.js",
    "output.js",
    "decisions.js",
    "plugins.js",
    "rollouts.js",
    "routes.js",
    "events.js",
    "event.js",
    "subscriptions.js",
    "jobs.js",
    "health.js",
    "login.js",
    "tokens.js",
    "forms.js",
    "formats.js",
    "roles.js",
    "teams.js",
    "users.js",
    "webhooks.js",
    "usage.js",
    "activity.js",
    "settings.js",
    "mirroring.js",
    "cleaning.js",
    "overview.js",
    "readme.js",
    "package.js",
    "selection.js",
    "icon.svg"
];

/// The answer to a `GET` of this path, if it is the console's.
pub(super) fn answer(path: &str, headers: &HeaderMap) -> Option<Response> {
    let wants_page = || {
        headers
            .get(ACCEPT)
            .and_then(|accept| accept.to_str().ok())
            .is_some_and(|accept| accept.contains("text/html"))
    };
    if path == "/console" || (path == "/" && wants_page()) {
        return Some((StatusCode::SEE_OTHER, [(LOCATION, "console/"), (VARY, "Accept")]).into_response());
    }
    let name = path.strip_prefix("/console/")?;
    let (name, content) =
        FILES.iter().find(|(known, _)| *known == name || (name.is_empty() && *known == "index.html"))?;
    let media_type = match name.rsplit('.').next() {
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/html; charset=utf-8",
    };
    let head = [
        (CONTENT_TYPE, media_type),
        (CONTENT_SECURITY_POLICY, POLICY),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (REFERRER_POLICY, "same-origin"),
        (CACHE_CONTROL, "no-cache"),
    ];
    let digest = Digest::sha256(content.as_bytes());
    Some(super::revalidate::tagged((head, *content).into_response(), digest, headers.get(IF_NONE_MATCH)))
}
