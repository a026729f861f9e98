//! The configuration of one issuer.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::Deserialize;
use url::{Host, Url};

/// A signature algorithm of an issuer. Only asymmetric ones, so that a key for verifying cannot be used for signing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub enum Algorithm {
    RS256,
    RS384,
    RS512,
    PS256,
    PS384,
    PS512,
    ES256,
    ES384,
    EdDSA,
}

/// An entry of `[[access.issuers]]`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Issuer {
    /// The name used here: principals are `oidc/<name>/<subject>`.
    pub name: String,
    /// The exact value of the claim `iss`.
    pub issuer: String,
    /// The claim `aud` must name at least one of these.
    pub audience: Vec<String>,
    /// The `https:` or `file:` URL of the keys. If absent, it is taken from
    /// `<issuer>/.well-known/openid-configuration`.
    #[serde(default)]
    pub jwks: Option<Url>,
    /// PEM file of the certificate authorities for the issuer's host, instead of the system's.
    #[serde(default)]
    pub ca: Option<PathBuf>,
    #[serde(default = "default_algorithms")]
    pub algorithms: Vec<Algorithm>,
    /// The tolerated difference between clocks.
    #[serde(default = "default_leeway_seconds")]
    pub leeway_seconds: u64,
    /// The claim that identifies the subject.
    #[serde(default = "default_subject_claim")]
    pub subject_claim: String,
    /// The claim that names the groups, a text or a list. Dots lead into nested objects.
    #[serde(default)]
    pub groups_claim: Option<String>,
    /// Claims that must have exactly these values, by dotted path. Booleans and numbers are compared as text.
    #[serde(default, deserialize_with = "super::claims::required")]
    pub require: BTreeMap<String, String>,
    /// How long keys are used before they are fetched again.
    #[serde(default = "default_refresh_seconds")]
    pub refresh_seconds: u64,
    /// The shortest time between two fetches, even if tokens name unknown keys.
    #[serde(default = "default_refresh_seconds_min")]
    pub refresh_seconds_min: u64,
}

/// Why an issuer cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum InvalidIssuer {
    #[error("the issuer {0:?} is configured twice, by name or by URL")]
    Repeated(String),
    #[error("issuer {0:?}: a name may contain only letters, digits, - and _")]
    Name(String),
    #[error("issuer {0:?}: at least one audience and one algorithm are needed")]
    Empty(String),
    #[error("issuer {name:?}: {url} is not an https URL; for keys in a file, set jwks = \"file:///PATH\"")]
    NotHttps { name: String, url: String },
    #[error("issuer {name:?}: cannot use {path}")]
    Authorities { name: String, path: PathBuf, source: Box<dyn std::error::Error + Send + Sync> },
    #[error("issuer {name:?}: cannot create an HTTP client")]
    Client { name: String, source: reqwest::Error },
}

// === impl Issuer ===

impl Issuer {
    pub(super) fn check(&self) -> Result<(), InvalidIssuer> {
        let Self { name, audience, algorithms, .. } = self;
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
        if name.is_empty() || !name.bytes().all(is_plain) {
            return Err(InvalidIssuer::Name(name.clone()));
        }
        if audience.is_empty() || algorithms.is_empty() {
            return Err(InvalidIssuer::Empty(name.clone()));
        }
        let url = match &self.jwks {
            Some(jwks) => jwks.as_str(),
            None => &self.issuer,
        };
        if self.key_file().is_some() || url.parse().is_ok_and(|url| is_safe(&url)) {
            return Ok(());
        }
        Err(InvalidIssuer::NotHttps { name: name.clone(), url: url.to_owned() })
    }

    /// Whether the keys come over plain HTTP from this machine, as those of a Nomad agent without TLS do.
    pub(super) fn is_plain_on_loopback(&self) -> bool {
        let url = self.jwks.clone().or_else(|| self.issuer.parse().ok());
        url.is_some_and(|url| url.scheme() == "http" && gossamer_egress::is_loopback(&url))
    }

    /// The file with the keys, if they are in one.
    pub(super) fn key_file(&self) -> Option<PathBuf> {
        self.jwks.as_ref().filter(|url| url.scheme() == "file")?.to_file_path().ok()
    }

    pub(super) fn allows(&self, algorithm: jsonwebtoken::Algorithm) -> bool {
        self.algorithms.iter().any(|allowed| allowed.of() == algorithm)
    }
}

/// Keys must come over https, so that nobody can replace them in transit.
pub(super) fn is_safe(url: &Url) -> bool {
    let has_host = matches!(url.host(), Some(Host::Domain(_) | Host::Ipv4(_) | Host::Ipv6(_)));
    url.scheme() == "https" && has_host && url.username().is_empty() && url.password().is_none()
}

// === impl Algorithm ===

impl Algorithm {
    fn of(self) -> jsonwebtoken::Algorithm {
        match self {
            Self::RS256 => jsonwebtoken::Algorithm::RS256,
            Self::RS384 => jsonwebtoken::Algorithm::RS384,
            Self::RS512 => jsonwebtoken::Algorithm::RS512,
            Self::PS256 => jsonwebtoken::Algorithm::PS256,
            Self::PS384 => jsonwebtoken::Algorithm::PS384,
            Self::PS512 => jsonwebtoken::Algorithm::PS512,
            Self::ES256 => jsonwebtoken::Algorithm::ES256,
            Self::ES384 => jsonwebtoken::Algorithm::ES384,
            Self::EdDSA => jsonwebtoken::Algorithm::EdDSA,
        }
    }
}

// === defaults ===

/// The algorithms that nearly every issuer uses.
fn default_algorithms() -> Vec<Algorithm> {
    vec![Algorithm::RS256, Algorithm::ES256]
}

fn default_leeway_seconds() -> u64 {
    60
}

fn default_subject_claim() -> String {
    "sub".to_owned()
}

fn default_refresh_seconds() -> u64 {
    600
}

fn default_refresh_seconds_min() -> u64 {
    30
}
