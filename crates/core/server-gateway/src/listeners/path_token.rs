//! Takes a token out of a request's path, where conda puts it, and npm to log out, before anything records that path.
//!
//! This needs no route, so that it also holds if the URL is mistyped or the plugin is not known yet.

use gossamer_server_access::access::Credentials;
use gossamer_server_access::access::access_tokens::is_access_token;
use http::header::AUTHORIZATION;
use http::{Method, Request, Uri};
use percent_encoding::percent_decode_str;

pub(crate) const CONCEALED: &str = "***";

/// What a segment of a request's path was. The path has `***` in its place.
#[derive(Clone)]
pub struct PathToken(pub String);

impl PathToken {
    /// Moves an access token into the extensions, and the request's bearer token if it ends the path of a DELETE.
    pub fn conceal<B>(request: &mut Request<B>) {
        let path = request.uri().path();
        // These have their own answer to that mistake.
        if path.starts_with("/api/v1/") {
            return;
        }
        if let Some(token) = path.split('/').find(|segment| is_access_token(segment)).map(str::to_owned) {
            set_path(request, &path.replace(&token, CONCEALED));
            request.extensions_mut().insert(Self(token));
            return;
        }
        if request.method() != Method::DELETE {
            return;
        }
        let last = split(path).1;
        let sent =
            request.headers().get(AUTHORIZATION).and_then(|sent| Credentials::parse(sent.to_str().ok()?));
        if is_access_token(&last) || sent == Some(Credentials::Bearer(last)) {
            let token = Self::take(request);
            request.extensions_mut().insert(token);
        }
    }

    /// Takes the last segment, whatever it is.
    pub fn take<B>(request: &mut Request<B>) -> Self {
        if let Some(concealed) = request.extensions_mut().remove() {
            return concealed;
        }
        let (before, last) = split(request.uri().path());
        set_path(request, &format!("{before}/{CONCEALED}"));
        Self(last)
    }
}

fn set_path<B>(request: &mut Request<B>, path: &str) {
    let query = request.uri().query().map(|query| format!("?{query}")).unwrap_or_default();
    let mut parts = request.uri().clone().into_parts();
    parts.path_and_query = format!("{path}{query}").parse().ok();
    *request.uri_mut() = Uri::from_parts(parts).unwrap_or_default();
}

/// What precedes the last slash, and the decoded rest.
fn split(path: &str) -> (&str, String) {
    let (before, last) = path.rsplit_once('/').unwrap_or_default();
    (before, percent_decode_str(last).decode_utf8_lossy().into_owned())
}

#[cfg(test)]
mod tests;
