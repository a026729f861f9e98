//! The challenge for a client without sufficient rights: which token it needs, and where to get it (RFC 6750 section
//! 3).

use std::borrow::Cow;

use gossamer_server_access::access::Access;
use gossamer_server_cache::cache::Caches;
use gossamer_server_gateway::gateway::input;
use gossamer_server_gateway::listeners::Secured;
use gossamer_server_gateway::listeners::proxies::{Hop, PublicUrl};
use http::header::{FORWARDED, HeaderValue, USER_AGENT, WWW_AUTHENTICATE};
use http::uri::Authority;
use http::{HeaderMap, Method, Request, Uri};
use percent_encoding::percent_decode_str;

use super::image_names::Prefix;

/// In the query of a realm.
pub(super) const PREFIX_PARAMETER: &str = "prefix";

/// The longest repository name in a challenge. Longer names are refused elsewhere.
const NAME_BYTES_MAX: usize = 255;

/// The scope of the token that a request to the registry's API needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Needed {
    scope: String,
}

/// Where one client gets the token that it needs.
#[derive(Debug)]
pub(super) struct Challenge<'a> {
    realm: Cow<'a, str>,
    service: &'a str,
    scope: &'a str,
    offers_basic: bool,
}

// === impl Needed ===

impl Needed {
    /// Returns `None` for requests outside the registry's API.
    pub(super) fn of(method: &Method, uri: &Uri) -> Option<Self> {
        let path = percent_decode_str(uri.path()).decode_utf8().ok()?;
        let rest = path.strip_prefix("/v2").filter(|rest| rest.is_empty() || rest.starts_with('/'))?;
        let rest = rest.trim_start_matches('/');
        if rest == "_catalog" {
            return Some(Self { scope: "registry:catalog:*".to_owned() });
        }
        let Some(name) = repository(rest) else { return Some(Self { scope: String::new() }) };
        let is_upload = rest.strip_prefix(name).is_some_and(|rest| rest.starts_with("/blobs/uploads"));
        let actions = match *method {
            _ if is_upload => "pull,push", // also to ask for its progress, and to cancel it
            Method::GET | Method::HEAD => "pull",
            Method::DELETE => "delete",
            _ => "pull,push",
        };
        let mut scope = format!("repository:{name}:{actions}");
        let query = url::form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
        if let Some((_, from)) = query.into_iter().find(|(key, _)| key == "from")
            && is_name(&from)
        {
            scope.push_str(&format!(" repository:{from}:pull"));
        }
        Some(Self { scope })
    }

    /// Adds the repository of a cache that containerd means with the parameter `ns`.
    pub(super) fn with_alias<B>(mut self, request: &Request<B>) -> Self {
        let alias = || {
            let mut query = url::form_urlencoded::parse(request.uri().query()?.as_bytes());
            let (_, namespace) = query.find(|(key, _)| key == "ns")?;
            let name = self.scope.strip_prefix("repository:")?.strip_suffix(":pull")?.parse().ok()?;
            request.extensions().get::<Caches>()?.alias(&name, Some(&namespace))
        };
        if let Some(alias) = alias().filter(|_| request.extensions().get::<Prefix>().is_none()) {
            self.scope += &format!(" repository:{}:pull", alias.repository);
        }
        self
    }

    /// How to send this client to the token server, if there is one for it.
    ///
    /// Docker decides by the answer to `/v2/` alone: after 200 it never sends credentials, and after a basic challenge it
    /// gives up without them, even beside a bearer one. Only a token lets it both pull anonymously and push, so it gets a
    /// realm even if none is configured. Other clients then keep the basic challenge, which needs no address.
    pub(super) fn challenge<'a, B>(
        &'a self,
        access: &'a Access,
        request: &Request<B>,
    ) -> Option<Challenge<'a>> {
        let tokens = access.token_server()?;
        let is_docker = is_docker(request.headers());
        let realm = match access.tokens() {
            Some(configured) => Cow::Borrowed(configured.realm()),
            None if is_docker => Cow::Owned(requested_realm(request)?),
            None => return None,
        };
        // The token server may be at another host, and has to know what the names lack at this one.
        let realm = match request.extensions().get() {
            Some(Prefix(prefix)) => {
                let separator = if realm.contains('?') { '&' } else { '?' };
                Cow::Owned(format!("{realm}{separator}{PREFIX_PARAMETER}={prefix}"))
            }
            None => realm,
        };
        Some(Challenge { realm, service: tokens.service(), scope: &self.scope, offers_basic: !is_docker })
    }
}

// === impl Challenge ===

impl Challenge<'_> {
    /// Puts the bearer challenge before the basic one, because clients use the first scheme that they support.
    pub(super) fn demand(&self, was_given: bool, headers: &mut HeaderMap) {
        let Self { realm, service, scope, offers_basic } = self;
        let mut text = format!("Bearer realm=\"{realm}\",service=\"{service}\"");
        if !scope.is_empty() {
            text.push_str(&format!(",scope=\"{scope}\""));
        }
        if was_given {
            text.push_str(",error=\"insufficient_scope\"");
        }
        let Ok(value) = HeaderValue::from_str(&text) else { return };
        if let Some(basic) = headers.insert(WWW_AUTHENTICATE, value).filter(|_| *offers_basic) {
            headers.append(WWW_AUTHENTICATE, basic);
        }
    }
}

/// Whether the client is Docker's daemon or its command line.
fn is_docker(headers: &HeaderMap) -> bool {
    let agent = headers.get(USER_AGENT).map(HeaderValue::as_bytes).unwrap_or_default();
    agent.starts_with(b"docker/") || agent.starts_with(b"Docker-Client/")
}

/// `/token` at the address that the client has used. A client that lies about it misleads only itself.
fn requested_realm<B>(request: &Request<B>) -> Option<String> {
    let text = |name: &str| request.headers().get(name)?.to_str().ok();
    let host: Authority = input::host(request.uri(), request.headers())?.parse().ok()?;
    let is_secured = request.extensions().get::<Secured>().is_some();
    let configured = request.extensions().get::<Hop>().zip(PublicUrl::at(host.as_str(), is_secured));
    if let Some(used) = configured.and_then(|(hop, seen)| hop.used_url(&seen, request.headers(), false)) {
        return Some(format!("{used}/token"));
    }
    let is_proto = |pair: &'_ str| pair.trim().to_ascii_lowercase().strip_prefix("proto=").map(str::to_owned);
    let forwarded = text(FORWARDED.as_str()).and_then(|value| value.split([';', ',']).find_map(is_proto));
    let proxied =
        forwarded.or_else(|| Some(text("x-forwarded-proto")?.split(',').next()?.to_ascii_lowercase()));
    // Without a port, a proxy that says nothing is likelier than a registry on port 80, and passwords are at stake.
    let is_plain = proxied.map_or(host.port().is_some(), |scheme| scheme.trim_matches([' ', '"']) == "http");
    let scheme = if is_plain && !is_secured { "http" } else { "https" };
    (!host.as_str().contains('@')).then(|| format!("{scheme}://{host}/token"))
}

/// The repository name in paths such as `<name>/blobs/…`.
fn repository(rest: &str) -> Option<&str> {
    let ends =
        ["/blobs/", "/manifests/", "/tags/", "/referrers/"].into_iter().filter_map(|part| rest.rfind(part));
    let name = rest.get(..ends.max()?)?;
    is_name(name).then_some(name)
}

/// Whether the text could be a repository name and is safe within quotes.
fn is_name(name: &str) -> bool {
    name.len() <= NAME_BYTES_MAX && name.parse::<gossamer_oci::RepositoryName>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scope(method: Method, uri: &str) -> Option<String> {
        Needed::of(&method, &uri.parse().unwrap()).map(|needed| needed.scope)
    }

    #[test]
    fn a_challenge_names_what_the_request_needs() {
        let rows = [
            (Method::GET, "/v2/", ""),
            (Method::GET, "/v2", ""),
            (Method::GET, "/v2/_catalog?n=5", "registry:catalog:*"),
            (Method::GET, "/v2/a/b/manifests/latest", "repository:a/b:pull"),
            (Method::HEAD, "/v2/a/blobs/sha256:00", "repository:a:pull"),
            (Method::GET, "/v2/a/tags/list", "repository:a:pull"),
            (Method::PUT, "/v2/a/manifests/latest", "repository:a:pull,push"),
            (Method::POST, "/v2/a/blobs/uploads/", "repository:a:pull,push"),
            (
                Method::POST,
                "/v2/a/blobs/uploads/?mount=x&from=b/c",
                "repository:a:pull,push repository:b/c:pull",
            ),
            (Method::POST, "/v2/a/blobs/uploads/?from=%22,x", "repository:a:pull,push"),
            (Method::GET, "/v2/a/blobs/uploads/1", "repository:a:pull,push"),
            (Method::DELETE, "/v2/a/blobs/uploads/1", "repository:a:pull,push"),
            (Method::GET, "/v2/a/blobs/uploads/manifests/1", "repository:a/blobs/uploads:pull"),
            (Method::DELETE, "/v2/a/manifests/latest", "repository:a:delete"),
            (Method::GET, "/v2/A%22/manifests/latest", ""),
        ];
        for (method, uri, expected) in rows {
            assert_eq!(scope(method.clone(), uri).as_deref(), Some(expected), "{method} {uri}");
        }
        assert_eq!(scope(Method::GET, "/artifacts/yum/x"), None);
        assert_eq!(scope(Method::GET, "/v2x"), None);
    }

    #[test]
    fn a_realm_that_is_not_configured_has_the_address_that_the_client_has_used() {
        let rows = [
            ("r.test:5000", None, Some("http://r.test:5000/token")),
            ("[::1]:5000", None, Some("http://[::1]:5000/token")),
            ("r.test", None, Some("https://r.test/token")),
            ("r.test", Some(("x-forwarded-proto", "http")), Some("http://r.test/token")),
            ("r.test:8443", Some(("x-forwarded-proto", "https, http")), Some("https://r.test:8443/token")),
            ("r.test:8443", Some(("forwarded", "for=a;Proto=https")), Some("https://r.test:8443/token")),
            ("a\",b=\"c", None, None),
            ("a@r.test", None, None),
        ];
        for (host, more, expected) in rows {
            let request = Request::get("/v2/").header("host", host);
            let request =
                more.into_iter().fold(request, |request, (name, value)| request.header(name, value));
            assert_eq!(requested_realm(&request.body(()).unwrap()).as_deref(), expected, "{host} {more:?}");
        }
        let direct = Request::get("https://r.test:5000/v2/").extension(Secured);
        assert_eq!(requested_realm(&direct.body(()).unwrap()).unwrap(), "https://r.test:5000/token");
    }
}
