//! What the catalog stores of a repository's upstream: how to reach it, and how to log in. Pure.

use gossamer_server_api::{Fields, api};
use serde::{Deserialize, Serialize};
use url::Url;

use super::Error;
use super::secrets::{Keyring, Sealed};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Upstream {
    /// All else holds only for this scheme, host and port. A format keeps the whole URL in its own settings.
    pub(super) origin: String,
    username: Option<String>,
    is_bearer: bool,
    secret: Option<Sealed>,
    client_certificate: Option<String>,
    client_key: Option<Sealed>,
    authority: Option<String>,
    pub(super) allow: Vec<String>,
}

/// Such as `https://example.org:8443`. The error does not quote the URL, which may have a password.
pub(super) fn origin(url: &str) -> Result<String, Error> {
    // As cargo's own settings have it.
    let url = Url::parse(url.trim_start_matches("sparse+")).ok();
    if let Some(url) = url.as_ref().filter(|url| url.scheme() == "rsync" && url.password().is_none())
        && let Some(host) = url.host_str()
    {
        let port = url.port().map(|port| format!(":{port}")).unwrap_or_default();
        return Ok(format!("rsync://{}{port}", host.to_ascii_lowercase()));
    }
    let url = url.filter(|url| ["http", "https"].contains(&url.scheme()));
    let url = url.ok_or_else(|| Error::invalid("the URL must begin with https:// or http://"))?;
    if !url.username().is_empty() || url.password().is_some() {
        return Err(Error::invalid("the URL must not have a login, since others can read it"));
    }
    Ok(url.origin().ascii_serialization())
}

pub(super) fn has_no_path(url: &str) -> bool {
    Url::parse(url).is_ok_and(|url| ["", "/"].contains(&url.path()) && url.query().is_none())
}

/// Whether it says no more than where the upstream is.
pub(super) fn is_only_url(upstream: &api::UpstreamSettings) -> bool {
    let mut rest = upstream.clone();
    rest.url.clear();
    rest == api::UpstreamSettings::default()
}

impl Upstream {
    /// Takes the secrets that `wanted` leaves out from `present`, unless they were given for something else.
    pub(super) fn of(
        repository: &str,
        wanted: &api::UpstreamSettings,
        present: Option<&Self>,
        keys: &Keyring,
    ) -> Result<Self, Error> {
        let Fields::<api::UpstreamSettings> {
            url,
            username,
            bearer,
            secret,
            client_certificate,
            client_key,
            authority,
            allow,
        } = wanted.clone().into();
        if username.is_some() && bearer {
            return Err(Error::invalid("a login has a username or is a bearer token, not both"));
        } else if secret.is_some() && username.is_none() && !bearer {
            return Err(Error::invalid("a secret needs username, or bearer = true"));
        } else if client_key.is_some() && client_certificate.is_none() {
            return Err(Error::invalid("client_key needs client_certificate"));
        } else if url.starts_with("rsync:") && (bearer || client_certificate.is_some() || authority.is_some())
        {
            return Err(Error::invalid("rsync takes a user with a password, and no token or certificate"));
        }
        let origin = origin(&url)?;
        let present = present.filter(|present| present.origin == origin);
        let same_login = present.filter(|it| it.username == username && it.is_bearer == bearer);
        let with_certificate = present.filter(|_| client_certificate.is_some());
        let seal = |secret: Option<api::Secret>| {
            secret.map(|secret| keys.seal(&purpose(repository, &origin), &secret)).transpose()
        };
        let secret = seal(secret)?.or_else(|| same_login?.secret.clone());
        let client_key = seal(client_key)?.or_else(|| with_certificate?.client_key.clone());
        Ok(Self {
            origin,
            username,
            is_bearer: bearer,
            secret,
            client_certificate,
            client_key,
            authority,
            allow,
        })
    }

    /// Takes the authority that `latest` has for this origin, the networks that both have, and its login if both have one.
    pub(super) fn narrow_to(&mut self, latest: Option<&Self>) {
        let latest = latest.filter(|latest| latest.origin == self.origin).cloned().unwrap_or_default();
        let authority = latest.authority.clone();
        let mut allow = std::mem::take(&mut self.allow);
        allow.retain(|network| latest.allow.contains(network));
        // A catalog without secrets may lack the key of a later one.
        let login = if self.secrets().is_empty() { Self::default() } else { latest };
        *self = Self { origin: self.origin.clone(), authority, allow, ..login };
    }

    /// Whether it says more than where the upstream is.
    pub(super) fn is_needed(&self) -> bool {
        *self != Self { origin: self.origin.clone(), ..Self::default() }
    }

    pub(super) fn secrets(&self) -> Vec<&Sealed> {
        self.secret.iter().chain(&self.client_key).collect()
    }

    /// Without the secrets.
    pub(super) fn document(&self) -> api::UpstreamSettings {
        let mut document = api::UpstreamSettings::default();
        document.url.clone_from(&self.origin);
        document.username.clone_from(&self.username);
        document.bearer = self.is_bearer;
        document.client_certificate.clone_from(&self.client_certificate);
        document.authority.clone_from(&self.authority);
        document.allow.clone_from(&self.allow);
        document
    }

    /// With the secrets that this core can open.
    pub(super) fn opened(&self, repository: &str, keys: &Keyring) -> api::UpstreamSettings {
        let open = |sealed: &Option<Sealed>| keys.open(&purpose(repository, &self.origin), sealed.as_ref()?);
        let mut opened = self.document();
        opened.secret = open(&self.secret);
        opened.client_key = open(&self.client_key);
        opened
    }

    /// A sentence, if the login cannot work for lack of its secret.
    pub(super) fn lacks(&self, repository: &str, keys: &Keyring) -> Option<String> {
        let opened = self.opened(repository, keys);
        let (secret, flag) = if opened.secret.is_none() && self.username.is_some() {
            ("password", "--upstream-password-file")
        } else if opened.secret.is_none() && self.is_bearer {
            ("token", "--upstream-token-file")
        } else if opened.client_key.is_none() && self.client_certificate.is_some() {
            ("client key", "--upstream-key")
        } else {
            return None;
        };
        let name = repository.strip_prefix("artifacts/").unwrap_or(repository);
        Some(format!(
            "{name} has no {secret} for {0}: run `gossamer repo set {name} {flag} FILE --login-for {0}`",
            self.origin
        ))
    }
}

fn purpose(repository: &str, origin: &str) -> String {
    format!("repository {repository} {origin}")
}
