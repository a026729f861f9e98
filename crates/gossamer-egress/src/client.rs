//! An HTTP client for URLs that come from outside.

use std::net::IpAddr;
use std::time::Duration;

use reqwest::redirect::{Attempt, Policy};
use reqwest::{ClientBuilder, Method, RequestBuilder};
use url::{Host, Url};

use crate::{Forbidden, Guard, GuardedResolver, Trust};

/// Long enough for a server on another continent, short enough to try the next one.
const CONNECT_MAX: Duration = Duration::from_secs(10);

/// A server that sends nothing for this long is considered unreachable.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// Download servers redirect clients to a mirror, which may redirect them again.
const REDIRECTS_MAX: usize = 5;

/// An HTTP client that checks every address with a [`Guard`]. Cheap to clone; all clones share their connections.
#[derive(Clone, Debug)]
pub struct Client {
    http: reqwest::Client,
    guard: Guard,
}

/// Why a request was not sent.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    #[error("{0} is neither http nor https")]
    Scheme(Url),
    #[error(transparent)]
    Forbidden(#[from] Forbidden),
}

// === impl Client ===

impl Client {
    /// If the system has no certificates of authorities, the client trusts no server over https.
    pub fn new(guard: Guard) -> Result<Self, reqwest::Error> {
        let http = match Trust::of_process() {
            Some(trust) => trust.apply(guarded(&guard)).build()?,
            None => guarded(&guard).build().or_else(|_| guarded(&guard).tls_certs_only([]).build())?,
        };
        Ok(Self { http, guard })
    }

    pub fn request(&self, method: Method, url: &Url) -> Result<RequestBuilder, RequestError> {
        check(&self.guard, url)?;
        Ok(self.http.request(method, url.clone()))
    }
}

fn guarded(guard: &Guard) -> ClientBuilder {
    let judge = guard.clone();
    reqwest::Client::builder()
        .user_agent(concat!("gossamer/", env!("CARGO_PKG_VERSION")))
        .connect_timeout(CONNECT_MAX)
        .read_timeout(SILENCE_MAX)
        .tcp_nodelay(true)
        .referer(false)
        .no_proxy()
        .redirect(Policy::custom(move |attempt| follow(&judge, attempt)))
        .dns_resolver(GuardedResolver(guard.clone()))
}

fn follow(guard: &Guard, attempt: Attempt<'_>) -> reqwest::redirect::Action {
    if attempt.previous().len() > REDIRECTS_MAX {
        return attempt.error("too many redirects");
    }
    match check(guard, attempt.url()) {
        Ok(()) => attempt.follow(),
        Err(error) => attempt.error(error),
    }
}

/// Checks the scheme, and IP addresses in the URL, which the resolver never sees.
fn check(guard: &Guard, url: &Url) -> Result<(), RequestError> {
    if !matches!(url.scheme(), "http" | "https") {
        return Err(RequestError::Scheme(url.clone()));
    }
    let literal: Option<IpAddr> = match url.host() {
        Some(Host::Ipv4(address)) => Some(address.into()),
        Some(Host::Ipv6(address)) => Some(address.into()),
        Some(Host::Domain(_)) | None => None,
    };
    Ok(literal.map_or(Ok(()), |address| guard.check(address))?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_that_stand_in_the_url_are_judged() {
        let client = Client::new(Guard::default()).unwrap();
        let refuses = |url: &str| client.request(Method::GET, &url.parse().unwrap()).is_err();
        for near in [
            "http://127.0.0.1/",
            "http://2130706433/",
            "https://[::1]:8080/x",
            "http://0x7f.1/",
            "file:///etc/passwd",
        ] {
            assert!(refuses(near), "{near}");
        }
        assert!(!refuses("https://mirror.example.org/epel/"));
        assert!(!refuses("http://1.1.1.1/"));
    }
}
