//! Moves a token from where a plugin's clients put it to `Authorization`, which no policy, plugin or log sees.

use gossamer_policy::token_places::TokenInPath;
use gossamer_server_access::access::access_tokens::is_access_token;
use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderValue, Request};
use percent_encoding::percent_decode_str;

use super::{Gateway, declared, rewrite};
use crate::listeners::path_token::{CONCEALED, PathToken};

impl Gateway {
    /// If the token was in the path, returns the prefix with which another path of the plugin has it.
    pub fn move_token<B>(&self, request: &mut Request<B>) -> Option<String> {
        let snapshot = self.directory.snapshot();
        let mut prefix = None;
        for (name, plugin) in snapshot.plugins() {
            let Some(places) = plugin.active.as_ref().and_then(|active| active.policy.token_places()) else {
                continue;
            };
            let sent = request.uri().clone();
            if let Some(found) = places.in_path(name.as_str(), sent.path()) {
                prefix = move_from_path(request, found);
            }
            if let Some(header) = &places.header
                && request.headers().contains_key(header)
                && snapshot.select(&declared::address(request)).ok().is_none_or(|route| route.plugin == *name)
                && let Some(token) = request.headers_mut().remove(header)
            {
                authorize(request.headers_mut(), String::from_utf8_lossy(token.as_bytes()).trim());
            }
        }
        prefix
    }
}

fn move_from_path<B>(request: &mut Request<B>, found: TokenInPath<'_>) -> Option<String> {
    let concealed = request.extensions_mut().remove::<PathToken>().filter(|_| found.token == CONCEALED);
    let token = concealed.as_ref().map_or(found.token, |token| &token.0);
    *request.uri_mut() = rewrite::with_path(request.uri(), &found.rest).ok()?;
    // Browsers and reverse proxies repeat the path, as in `Referer`.
    let prefix = format!("/{}/{token}", found.segment);
    for value in request.headers_mut().values_mut() {
        if let Some(text) = value.to_str().ok().filter(|text| text.contains(&prefix)) {
            *value = text.replace(&prefix, "").parse().ok()?;
        }
    }
    authorize(request.headers_mut(), &percent_decode_str(token).decode_utf8_lossy());
    Some(prefix)
}

/// NuGet sends a key beside its login: either one that allows more, or any word because it must send one.
fn authorize(headers: &mut HeaderMap, token: &str) {
    let counts = is_access_token(token) || (!token.is_empty() && !headers.contains_key(AUTHORIZATION));
    if counts && let Ok(mut value) = HeaderValue::try_from(format!("Bearer {token}")) {
        value.set_sensitive(true);
        headers.insert(AUTHORIZATION, value);
    }
}
