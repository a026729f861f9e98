//! What reverse proxies hide: the address of the client, and the scheme and host that it has used. Pure.

#[cfg(test)]
mod tests;

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

pub use gossamer_egress::Network;
use http::HeaderMap;
use serde::Deserialize;
use url::{Position, Url};

/// The scheme and host of a URL at which clients reach a core.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct PublicUrl {
    pub is_secured: bool,
    /// With the port, unless that is the scheme's own.
    pub host: String,
}

/// What the configuration says of the way from clients to this core.
#[derive(Debug, Default)]
pub struct Proxies {
    pub public_url: Option<PublicUrl>,
    pub trusted: Vec<Network>,
    /// Of the token server. It tells the scheme of its own host.
    pub realm: Option<PublicUrl>,
}

/// The other end of a connection, in the extensions of its requests if anything is configured.
#[derive(Clone, Debug)]
pub struct Hop {
    proxies: Arc<Proxies>,
    is_trusted: bool,
}

// === impl PublicUrl ===

impl PublicUrl {
    pub fn of(url: &Url) -> Self {
        Self {
            is_secured: url.scheme() == "https",
            host: url[Position::BeforeHost..Position::AfterPort].to_owned(),
        }
    }

    /// None if the text is more than a host and a port.
    pub fn at(host: &str, is_secured: bool) -> Option<Self> {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b".-_:[]".contains(&byte);
        (!host.is_empty() && host.bytes().all(is_plain)).then(|| Self { is_secured, host: host.to_owned() })
    }

    /// nginx's `$host` has no port.
    fn is_at(&self, host: &str) -> bool {
        let name = self.host.rsplit_once(':').map(|(name, _)| name);
        name.into_iter().chain([&*self.host]).any(|own| own.eq_ignore_ascii_case(host))
    }
}

impl TryFrom<String> for PublicUrl {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, &'static str> {
        let url = text.parse::<Url>().ok().filter(|url| ["http", "https"].contains(&url.scheme()));
        let url = url.ok_or("write a scheme and a host, as in https://registry.example.org")?;
        let public = Self::of(&url);
        if url.as_str() != format!("{public}/") {
            return Err(
                "write only scheme, host and port: registry clients expect /v2 at the root of a host",
            );
        }
        Ok(public)
    }
}

impl fmt::Display for PublicUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}", if self.is_secured { "https" } else { "http" }, self.host)
    }
}

// === impl Proxies ===

impl Proxies {
    pub(super) fn hop(self: &Arc<Self>, peer: IpAddr) -> Option<Hop> {
        let is_configured = self.public_url.is_some() || self.realm.is_some() || !self.trusted.is_empty();
        is_configured.then(|| Hop { proxies: Arc::clone(self), is_trusted: self.trusts(peer) })
    }

    fn trusts(&self, address: IpAddr) -> bool {
        self.trusted.iter().any(|network| network.contains(address.to_canonical()))
    }
}

// === impl Hop ===

impl Hop {
    pub fn public_url(&self) -> Option<&PublicUrl> {
        self.proxies.public_url.as_ref()
    }

    /// The nearest address that is no trusted proxy's. Whatever stands before it may be the client's invention.
    pub(super) fn client(&self, peer: SocketAddr, headers: &HeaderMap) -> SocketAddr {
        let mut client = peer;
        for text in self.told(headers, "x-forwarded-for", "for").into_iter().rev() {
            let without_port = || Some(SocketAddr::new(text.trim_matches(['[', ']']).parse().ok()?, 0));
            match text.parse().ok().or_else(without_port) {
                Some(earlier) if self.proxies.trusts(client.ip()) => client = earlier,
                Some(_) | None => break,
            }
        }
        client
    }

    /// What the client has used, if more is known than the request shows. A host that is mounted to a plugin is
    /// reached by its own name, and not by the public one.
    pub fn used_url(&self, seen: &PublicUrl, headers: &HeaderMap, is_mounted: bool) -> Option<PublicUrl> {
        let Proxies { public_url, trusted, realm } = &*self.proxies;
        // Without a list, no client is known to have come directly.
        let is_proxied = self.is_trusted || trusted.is_empty();
        let public = public_url.as_ref().filter(|public| is_proxied || public.is_at(&seen.host));
        if let Some(public) = public.filter(|_| !is_mounted) {
            return Some(public.clone());
        }
        let first = |name, parameter| self.told(headers, name, parameter).first().copied();
        let host = first("x-forwarded-host", "host");
        let known = public.or(realm.as_ref().filter(|realm| realm.is_at(host.unwrap_or(&seen.host))));
        let is_secured = first("x-forwarded-proto", "proto")
            .map(|scheme| scheme.eq_ignore_ascii_case("https"))
            .or(known.map(|known| known.is_secured));
        if host.is_none() && is_secured.is_none() {
            return None;
        }
        PublicUrl::at(host.unwrap_or(&seen.host), is_secured.unwrap_or(seen.is_secured))
    }

    /// What a trusted proxy says in the header `name`, or else in a parameter of `Forwarded`. Most proxies pass a
    /// client's `Forwarded` on unchanged, so that counts only without `X-Forwarded-For`.
    fn told<'a>(&self, headers: &'a HeaderMap, name: &'static str, parameter: &str) -> Vec<&'a str> {
        // Split as bytes, so that a client cannot make the part unreadable that the proxy has appended.
        let elements = |name: &'static str| {
            let all = headers
                .get_all(name)
                .into_iter()
                .flat_map(|value| value.as_bytes().split(|byte| *byte == b','));
            all.map(|element| str::from_utf8(element).unwrap_or_default().trim())
        };
        if !self.is_trusted {
            return Vec::new();
        } else if headers.contains_key(name) || headers.contains_key("x-forwarded-for") {
            return elements(name).collect();
        }
        let value = |element: &'a str| {
            let mut pairs = element.split(';').filter_map(|pair| pair.trim().split_once('='));
            let value = pairs
                .find(|(key, _)| key.eq_ignore_ascii_case(parameter))
                .map(|(_, value)| value.trim_matches('"'));
            value.or((parameter == "for").then_some("unknown"))
        };
        elements("forwarded").filter_map(value).collect()
    }
}
