//! The head of a request as policies see it.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use gossamer_policy::{Input, Mount};
use gossamer_server_access::access::Principal;
use http::header::{self, HeaderMap};
use http::{Extensions, StatusCode, Uri};
use percent_encoding::percent_decode_str;

use super::accept;
use crate::listeners::Secured;
use crate::listeners::proxies::{Hop, PublicUrl};
use crate::responses::problem::Problem;

/// In the extensions of a request that came through the mount of a single repository.
#[derive(Clone)]
pub(super) struct Mounted {
    /// Without a last slash.
    pub(super) prefix: String,
    pub(super) has_host: bool,
}

/// What a policy sees of a request, without its body.
pub fn input(method: &str, uri: &Uri, headers: &HeaderMap, principal: &Principal) -> Result<Input, Problem> {
    let mut input = Input::new(method, path(uri.path())?);
    input.query = query(uri.query().unwrap_or_default());
    input.host = host(uri, headers).map(without_port).unwrap_or_default().to_ascii_lowercase();
    input.media_type = text(headers, &header::CONTENT_TYPE).and_then(|value| value.parse().ok());
    input.accept =
        accept::preferred(headers.get_all(header::ACCEPT).iter().filter_map(|value| value.to_str().ok()));
    input.principal = principal.name();
    input.set_headers(headers.iter().filter_map(|(name, value)| Some((name.as_str(), value.to_str().ok()?))));
    Ok(input)
}

/// The requested host and port.
pub fn host<'a>(uri: &'a Uri, headers: &'a HeaderMap) -> Option<&'a str> {
    uri.authority().map(http::uri::Authority::as_str).or_else(|| text(headers, &header::HOST))
}

/// The scheme and host that the client has used. None if the request names no valid host.
pub fn used_url(uri: &Uri, headers: &HeaderMap, extensions: &Extensions) -> Option<PublicUrl> {
    let seen = PublicUrl::at(host(uri, headers)?, extensions.get::<Secured>().is_some())?;
    let is_mounted = extensions.get::<Mount>().is_some_and(|mount| mount.host.is_some())
        || extensions.get::<Mounted>().is_some_and(|mounted| mounted.has_host);
    extensions.get::<Hop>().and_then(|hop| hop.used_url(&seen, headers, is_mounted)).or(Some(seen))
}

/// Decodes the path. Paths with dot segments are refused in every encoding, because the policy and the plugin could
/// otherwise mean two different files.
pub(super) fn path(raw: &str) -> Result<String, Problem> {
    let refuse = |what| Problem::new(StatusCode::BAD_REQUEST, format!("the path {what}"));
    let path = percent_decode_str(raw).decode_utf8().map_err(|_| refuse("is not UTF-8"))?;
    if path.split('/').any(|segment| segment == "." || segment == "..") {
        return Err(refuse("has a dot segment"));
    }
    if path.contains('\0') {
        return Err(refuse("contains a NUL character"));
    }
    Ok(path.into_owned())
}

fn query(raw: &str) -> BTreeMap<String, Vec<String>> {
    let mut query: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (name, value) in url::form_urlencoded::parse(raw.as_bytes()) {
        query.entry(name.into_owned()).or_default().push(value.into_owned());
    }
    query
}

/// `host` without `:port`.
pub(super) fn without_port(host: &str) -> &str {
    match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
        Some(_) | None => host,
    }
}

fn text<'a>(headers: &'a HeaderMap, name: &header::HeaderName) -> Option<&'a str> {
    headers.get(name).and_then(|value| value.to_str().ok())
}
