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
    "about.js",
    "actions.js",
    "activity.js",
    "admission.js",
    "advice.js",
    "api.js",
    "artifact.js",
    "attachments.js",
    "blocking.js",
    "calls.js",
    "changes.js",
    "cleaning.js",
    "commands.js",
    "console.css",
    "contents.js",
    "copying.js",
    "decisions.js",
    "deleted.js",
    "deleting.js",
    "deliveries.js",
    "demands.js",
    "description.js",
    "destinations.js",
    "dialog.js",
    "dom.js",
    "download.js",
    "entries.js",
    "event.js",
    "events.js",
    "facts.js",
    "formats.js",
    "forms.css",
    "forms.js",
    "group.js",
    "guard.js",
    "guards.js",
    "heading.js",
    "health.js",
    "icon.svg",
    "index.html",
    "installing.js",
    "jobs.js",
    "listing.js",
    "login.js",
    "main.js",
    "members.js",
    "mesh.js",
    "mirroring.js",
    "output.js",
    "overview.js",
    "package.js",
    "picture.js",
    "plugins.js",
    "prefix.js",
    "readme.js",
    "repositories.js",
    "repository.js",
    "roles.js",
    "rollouts.js",
    "routes.js",
    "scopes.js",
    "search.js",
    "selection.js",
    "settings.js",
    "subscriptions.js",
    "suggestions.js",
    "sync.js",
    "teams.js",
    "templates.js",
    "tokens.js",
    "units.js",
    "uploading.js",
    "upstream.js",
    "usage.js",
    "users.js",
    "waiting.js",
    "waiving.js",
    "webhooks.js"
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
    let head = [
        (CONTENT_TYPE, media_type(name)),
        (CONTENT_SECURITY_POLICY, POLICY),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (REFERRER_POLICY, "same-origin"),
        (CACHE_CONTROL, "no-cache"),
    ];
    let digest = Digest::sha256(content.as_bytes());
    Some(super::revalidate::tagged((head, *content).into_response(), digest, headers.get(IF_NONE_MATCH)))
}

pub(super) fn media_type(name: &str) -> &'static str {
    match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        Some("png") => "image/png",
        Some("woff2") => "font/woff2",
        _ => "text/plain; charset=utf-8",
    }
}

#[cfg(test)]
mod tests {
    use super::FILES;

    #[test]
    fn every_script_and_style_sheet_is_served() {
        for entry in std::fs::read_dir("console").unwrap() {
            let name = entry.unwrap().file_name().into_string().unwrap();
            let is_for_browsers = matches!(name.rsplit('.').next(), Some("js" | "css"));
            assert!(!is_for_browsers || FILES.iter().any(|(known, _)| *known == name), "{name}");
        }
    }
}
