//! What the catalog has for the upstream of one repository: a login, certificates, and leave to reach private networks.

use std::fmt;

use reqwest::header::HeaderValue;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::server::ParsedCertificate;
use serde::{Deserialize, Serialize};
use url::{Origin, Url};

use crate::settings::certified;
use crate::{Client, Guard, Login, Network, Routes, SendError, Trust, authorization};

const RSYNC_PORT: u16 = 873;

/// Servers refuse longer headers.
const LOGIN_BYTES_MAX: usize = 16 << 10;

/// What a core tells a plugin about one of its repositories.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct OwnSettings {
    /// If so, the networks that the process may reach do not hold for it.
    pub is_of_team: bool,
    /// Its upstream, and the other servers for which it has settings.
    pub servers: Vec<OwnUpstream>,
}

/// All of it holds only for the scheme, host and port of `url`, and `allow` also for where that leads. Certificates and keys are in PEM.
#[derive(Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct OwnUpstream {
    pub url: String,
    pub username: Option<String>,
    /// The password, or without a `username` a bearer token.
    pub secret: Option<String>,
    pub client_certificate: Option<String>,
    pub client_key: Option<String>,
    pub authority: Option<String>,
    pub allow: Vec<String>,
}

/// The way to that origin, whose connections no other repository uses.
#[derive(Clone, Debug)]
pub(crate) struct OwnRoute {
    pub(crate) origin: Origin,
    pub(crate) authorization: Option<HeaderValue>,
    rsync_login: Option<Login>,
    pub(crate) routes: Routes,
    /// For its redirects and links to other origins, which get only the allowed networks.
    pub(crate) onward: Routes,
}

// === impl Client ===

impl Client {
    /// The same client with the settings of one repository. The error quotes no secret.
    pub fn with_own(&self, settings: &OwnSettings) -> Result<Self, String> {
        let mut client = self.clone();
        client.leases = None;
        if settings.is_of_team {
            client.routes.confine_to_team();
            client.uploads.confine_to_team();
        }
        client.own =
            settings.servers.iter().map(|server| server.route(&client.routes)).collect::<Result<_, _>>()?;
        Ok(client)
    }

    /// The only way by which a request gets a repository's own login.
    pub(crate) fn own_for(&self, url: &Url) -> Option<&OwnRoute> {
        self.own.iter().find(|own| own.origin == url.origin())
    }

    /// `source` is the upstream that has led to the URL, or the URL's own origin.
    pub(crate) fn routes_to(&self, url: &Url, source: &Origin) -> &Routes {
        let onward = || self.own.iter().find(|own| own.origin == *source).map(|own| &own.onward);
        self.own_for(url).map(|own| &own.routes).or_else(onward).unwrap_or(&self.routes)
    }

    /// The repository's login for an rsync daemon.
    pub async fn rsync_login(&self, host: &str, port: u16) -> Result<Option<Login>, SendError> {
        let client = self.current().await?;
        let url = format!("https://{host}:{port}").parse::<Url>().ok();
        Ok(url.and_then(|url| client.own_for(&url)?.rsync_login.clone()))
    }
}

// === impl OwnUpstream ===

impl OwnUpstream {
    /// Whether requests can be made with it. A missing secret or key is no error: they go without.
    pub fn check(&self) -> Result<(), String> {
        let plain = Routes::new(Guard::default(), crate::Settings::default(), None, reqwest::Client::builder);
        self.route(&plain).map(drop)
    }

    /// The value of `Authorization`.
    pub fn authorization(&self) -> Option<String> {
        let secret = self.secret.as_ref()?;
        Some(match &self.username {
            Some(user) => authorization(&format!("{user}:{secret}")),
            None => format!("Bearer {secret}"),
        })
    }

    fn route(&self, common: &Routes) -> Result<OwnRoute, String> {
        let invalid = |_| "the URL must begin with https:// or http://";
        let mut url: Url = self.url.parse().map_err(invalid)?;
        let mut authorization = self.header()?;
        let mut rsync_login = None;
        if url.scheme() == "rsync" {
            // `Client::connect` knows the server by this URL.
            let (host, port) = (url.host_str().unwrap_or_default(), url.port().unwrap_or(RSYNC_PORT));
            url = format!("https://{host}:{port}").parse().map_err(invalid)?;
            authorization = None;
            rsync_login = self
                .username
                .clone()
                .zip(self.secret.clone())
                .map(|(user, password)| Login { user, password });
        }
        let mut routes = common.with_own_connections();
        routes.guard = routes.guard.and_networks(networks(&self.allow)?);
        let onward = routes.with_own_connections();
        for (name, pem) in [("authority", &self.authority), ("client_certificate", &self.client_certificate)]
        {
            let Some(pem) = pem else { continue };
            if pem.contains("PRIVATE KEY") {
                return Err(format!(
                    "{name} has a private key, which others could read: give only certificates"
                ));
            } else if url.scheme() != "https" {
                return Err(format!("{name} needs a URL that begins with https://"));
            }
        }
        let trust = self.authority.as_deref().map(Trust::also).transpose();
        let trust = trust.map_err(|error| format!("authority: {error}"))?;
        let settings = routes.settings.with_own_certificates(&url, trust, self.identity()?);
        routes.settings =
            settings.map_err(|_| "this machine trusts no authority: add --upstream-authority")?;
        Ok(OwnRoute { origin: url.origin(), authorization, rsync_login, routes, onward })
    }

    fn identity(&self) -> Result<Option<rustls::sign::CertifiedKey>, &'static str> {
        let Some(chain) = &self.client_certificate else { return Ok(None) };
        let first = CertificateDer::from_pem_slice(chain.as_bytes());
        if !first.is_ok_and(|first| ParsedCertificate::try_from(&first).is_ok()) {
            return Err("client_certificate has no X.509 v3 certificate in PEM format");
        }
        let identity = self.client_key.as_ref().map(|key| certified(chain, key)).transpose();
        identity.map_err(
            |_| "client_key must be the key of client_certificate, in PEM format and without a passphrase",
        )
    }

    fn header(&self) -> Result<Option<HeaderValue>, &'static str> {
        let is_line = |text: &str| text.len() <= LOGIN_BYTES_MAX && !text.contains(char::is_control);
        if self.username.as_ref().is_some_and(|user| !is_line(user) || user.contains(':')) {
            return Err("username must be one line without a colon");
        }
        let Some((secret, value)) = self.secret.as_ref().zip(self.authorization()) else { return Ok(None) };
        if secret.is_empty() || !is_line(secret) {
            return Err("the password or token must be one line, not empty, of 16 KiB at most");
        } else if self.username.is_none() && !secret.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err("a token has only ASCII and no spaces: give it without the word Bearer");
        }
        let mut header = HeaderValue::try_from(value).map_err(|_| "the login cannot be sent in a header")?;
        header.set_sensitive(true);
        Ok(Some(header))
    }
}

pub(crate) fn networks(allow: &[String]) -> Result<Vec<Network>, String> {
    allow
        .iter()
        .map(|text| text.parse().map_err(|error| format!("allow has {text:.80}, but {error}")))
        .collect()
}

impl fmt::Debug for OwnUpstream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OwnUpstream").field("url", &self.url).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
