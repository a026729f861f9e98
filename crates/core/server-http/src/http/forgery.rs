//! Refuses what a page of another site has a browser send. Pure.
//!
//! Browsers add a remembered password or a client certificate by themselves, and `dev` needs neither.

use gossamer_server_gateway::gateway::is_management;
use http::header::{AUTHORIZATION, HOST, ORIGIN, USER_AGENT};
use http::{HeaderMap, Method, Uri};

/// The console sends this header with each request.
pub(super) const CONSOLE: &str = "gossamer-console";

/// Why the request is refused. `used_host` is the one in front of a proxy. `is_open` tells whether the core lets
/// everybody do everything.
pub(super) fn refusal(
    method: &Method,
    uri: &Uri,
    headers: &HeaderMap,
    used_host: Option<&str>,
    is_open: bool,
) -> Option<&'static str> {
    let text = |name: &str| headers.get(name).map(|value| value.to_str().unwrap_or_default());
    let site = text("sec-fetch-site");
    let origin = text(ORIGIN.as_str());
    if !is_from_browser(headers) {
        return None;
    }
    let path = uri.path();
    let host = uri.authority().map(http::uri::Authority::as_str).or(text(HOST.as_str())).unwrap_or_default();
    let may_change = !method.is_safe() || is_management(path);
    // A name of another site can be made to resolve to this machine, and the browser then takes both for one site.
    if (origin.is_some() && may_change || path.starts_with("/api/")) && !is_local(host) && is_open {
        return Some("an open core answers browsers only at localhost and at loopback addresses");
    }
    let is_foreign = match site {
        Some(site) => !["same-origin", "none"].contains(&site),
        None => origin.is_some_and(|origin| {
            let is_own =
                |named: &str| used_host.into_iter().chain([host]).any(|own| named.eq_ignore_ascii_case(own));
            !origin.split_once("://").is_some_and(|(_, named)| is_own(named))
        }),
    };
    // Browsers send these only after the server has agreed, which a plugin may do and the core never does.
    let was_agreed = text(AUTHORIZATION.as_str()).is_some_and(|credentials| {
        let is_simple = [Method::GET, Method::HEAD, Method::POST].contains(method);
        !credentials.to_ascii_lowercase().starts_with("basic")
            || (!is_simple && path.starts_with("/artifacts/"))
    });
    // So is this header, by which the console works behind a proxy that replaces `Host`.
    let is_console = site.is_none() && path.starts_with("/api/v1/") && headers.contains_key(CONSOLE);
    (may_change && is_foreign && !was_agreed && !is_console)
        .then_some("a page of another site may not change anything here")
}

pub(super) fn is_from_browser(headers: &HeaderMap) -> bool {
    headers.contains_key("sec-fetch-site")
        || headers.contains_key(ORIGIN)
        || headers.get(USER_AGENT).is_some_and(|agent| agent.as_bytes().starts_with(b"Mozilla/"))
}

fn is_local(host: &str) -> bool {
    let url = format!("http://{host}").parse::<url::Url>();
    url.is_ok_and(|url| {
        gossamer_egress::is_loopback(&url) || url.domain().is_some_and(|name| name.ends_with(".localhost"))
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_what_a_foreign_page_can_cause_by_itself_is_refused() {
        let sync = "GET /artifacts/yum/api/v1/repository/sync";
        for (request, headers, is_open, is_refused) in [
            ("POST /api/v1/gc", "", true, false),
            ("POST /api/v1/gc", "sec-fetch-site same-origin|origin https://proxy.example", false, false),
            ("POST /api/v1/gc", "origin http://localhost:5000", true, false),
            ("POST /api/v1/gc", "origin http://localhost:8000", true, true),
            ("POST /api/v1/gc", "origin null|authorization Basic YTpi", false, true),
            ("POST /api/v1/gc", "sec-fetch-site same-site", false, true),
            ("POST /artifacts/a/b", "sec-fetch-site cross-site|authorization Bearer x", false, false),
            ("PUT /artifacts/a/b", "sec-fetch-site cross-site|authorization Basic YTpi", false, false),
            ("GET /artifacts/a/b", "sec-fetch-site cross-site", true, false),
            ("POST /api/v1/gc", "origin http://public.example", false, false),
            ("POST /api/v1/session", "origin http://proxy.example|gossamer-console 1", false, false),
            ("POST /artifacts/a/b", "origin http://proxy.example|gossamer-console 1", false, true),
            (sync, "sec-fetch-site cross-site", true, true),
            (sync, "sec-fetch-site none", true, false),
            ("POST /api/v1/gc", "origin http://evil.example:5000|host evil.example:5000", true, true),
            ("GET /api/v1/tokens", "user-agent Mozilla/5.0|host evil.example:5000", true, true),
            ("GET /api/v1/tokens", "user-agent Mozilla/5.0|host registry.example", false, false),
        ] {
            let (method, path) = request.split_once(' ').unwrap();
            let mut all = http::HeaderMap::new();
            for (name, value) in ["host localhost:5000"]
                .into_iter()
                .chain(headers.split('|'))
                .filter_map(|header| header.split_once(' '))
            {
                all.insert(name, value.parse().unwrap());
            }
            let refusal = super::refusal(
                &method.parse().unwrap(),
                &path.parse().unwrap(),
                &all,
                Some("public.example"),
                is_open,
            );
            assert_eq!(refusal.is_some(), is_refused, "{request} {headers}");
        }
    }
}
