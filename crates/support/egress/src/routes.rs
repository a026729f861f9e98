//! The way to each host: directly or through a proxy, and with which certificates.

use std::collections::HashMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use reqwest::{ClientBuilder, Proxy, redirect};
use tokio::net::lookup_host;
use tokio::time::timeout;
use url::{Host, Url};

use crate::{Guard, GuardedResolver, RequestError, SendError, Settings, Trust};

/// Behind a proxy, the resolver may never answer for outside names.
const LOOKUP_MAX: Duration = Duration::from_secs(2);

/// Endings of names that are never public (RFC 6761, 6762, 8375).
const INTERNAL: [&str; 6] = ["localhost", "local", "internal", "localdomain", "arpa", "svc"];

/// What requests must have in common to share connections.
#[derive(PartialEq, Eq, Hash)]
struct Route {
    /// The directory of certificates.
    certificates: Option<String>,
    /// A connection keeps the rights of the client certificate that it was opened with.
    presents_certificate: bool,
    /// A connection has passed only the guard that it was opened with.
    is_of_team: bool,
    proxy: Option<String>,
}

/// HTTP clients that follow no redirects, one for each route. Cheap to clone.
#[derive(Clone)]
pub struct Routes {
    pub(crate) guard: Guard,
    pub(crate) settings: Settings,
    trust: Option<Trust>,
    builder: Arc<dyn Fn() -> ClientBuilder + Send + Sync>,
    clients: Arc<Mutex<HashMap<Route, reqwest::Client>>>,
}

impl Routes {
    /// `builder` sets the timeouts. `trust` replaces all other authorities.
    pub fn new(
        guard: Guard,
        settings: Settings,
        trust: Option<Trust>,
        builder: impl Fn() -> ClientBuilder + Send + Sync + 'static,
    ) -> Self {
        Self { guard, settings, trust, builder: Arc::new(builder), clients: Arc::default() }
    }

    /// Takes away the leave and the credentials that the process has for all repositories.
    pub(crate) fn confine_to_team(&mut self) {
        self.guard = Guard::default();
        self.settings.is_of_team = true;
    }

    pub(crate) fn with_own_connections(&self) -> Self {
        Self { clients: Arc::default(), ..self.clone() }
    }

    /// Checks what the resolver of a connection cannot: an address in the URL, and a name that a proxy will resolve.
    pub async fn check(&self, url: &Url) -> Result<(), SendError> {
        check_literal(&self.guard, url)?;
        let (Some(Host::Domain(name)), true) = (url.host(), self.settings.is_proxied(url)) else {
            return Ok(());
        };
        if let Ok(Ok(mut found)) = timeout(LOOKUP_MAX, lookup_host((name, 0))).await {
            return Ok(found
                .try_for_each(|address| self.guard.check(address.ip()))
                .map_err(RequestError::from)?);
        }
        match name.trim_end_matches('.').rsplit_once('.') {
            Some((_, last)) if !INTERNAL.contains(&last) => Ok(()),
            _ => Err(SendError::connection(url, "its name is not public and has no address here")),
        }
    }

    /// The client for a URL that has passed [`check`](Self::check).
    pub fn client(&self, url: &Url) -> Result<reqwest::Client, reqwest::Error> {
        let (certificates, proxy) = (self.settings.certificates(url), self.settings.proxy(url));
        let own = self.settings.own_certificate(url);
        let route = Route {
            certificates: certificates.map(|(name, _)| name.clone()),
            presents_certificate: own.is_some(),
            is_of_team: self.settings.is_of_team,
            proxy: proxy.as_ref().map(|proxy| proxy.uri().to_string()),
        };
        let mut clients = self.clients.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(client) = clients.get(&route) {
            return Ok(client.clone());
        }
        let certificates = certificates.map(|(_, certificates)| certificates);
        let trust = self.trust.clone().or_else(|| certificates?.trust.clone()).or_else(Trust::of_process);
        let builder = || {
            let builder = (self.builder)().redirect(redirect::Policy::none()).referer(false).no_proxy();
            // A client with a proxy resolves no other name, and the operator has chosen that one.
            let builder = match &proxy {
                Some(proxy) => {
                    let all = Proxy::all(proxy.uri().to_string())?;
                    builder.proxy(proxy.basic_auth().cloned().into_iter().fold(all, Proxy::custom_http_auth))
                }
                None => builder.dns_resolver(GuardedResolver(self.guard.clone())),
            };
            Ok::<_, reqwest::Error>(match (&trust, own) {
                (Some(trust), Some(own)) => trust.presenting(Arc::clone(own)).apply(builder),
                (Some(trust), None) => trust.apply(builder),
                (None, _) => builder,
            })
        };
        // A machine without certificates of authorities can still use plain HTTP.
        let client = builder()?.build().or_else(|_| builder()?.tls_certs_only([]).build())?;
        Ok(clients.entry(route).or_insert(client).clone())
    }
}

/// Checks the scheme, and IP addresses in the URL, which the resolver never sees.
pub(crate) fn check_literal(guard: &Guard, url: &Url) -> Result<(), RequestError> {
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

impl fmt::Debug for Routes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Routes").field("guard", &self.guard).finish_non_exhaustive()
    }
}
