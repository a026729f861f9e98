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
    /// Your name for the issuer. Rules refer to it, as in the principal `oidc/NAME/SUBJECT`. Example: `"github"`.
    pub name: String,
    /// The exact value of the claim `iss` in the issuer's tokens. Example:
    /// `"https://token.actions.githubusercontent.com"`.
    pub issuer: String,
    /// The claim `aud` of a token must name at least one of these. Example: `["registry.example.org"]`.
    pub audience: Vec<String>,
    /// The `https:` or `file:` URL of the issuer's keys. Without this key, the core finds the URL by OpenID discovery.
    /// Example: `"https://keys.example.org/jwks"`.
    #[serde(default)]
    pub jwks: Option<Url>,
    /// A PEM file with the certificate authorities to trust for the issuer's host, in place of the system's. Example:
    /// `"/etc/gossamer/issuer-ca.pem"`.
    #[serde(default)]
    pub ca: Option<PathBuf>,
    /// The signature algorithms that are accepted: any of RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384 and
    /// EdDSA.
    #[serde(default = "default_algorithms")]
    pub algorithms: Vec<Algorithm>,
    /// How far the clocks of the issuer and the core may differ.
    #[serde(default = "default_leeway_seconds")]
    pub leeway_seconds: u64,
    /// The claim that says whose token it is.
    #[serde(default = "default_subject_claim")]
    pub subject_claim: String,
    /// The claim that names the groups, as a text or a list. Dots lead into nested objects. Example:
    /// `"realm_access.roles"`.
    #[serde(default)]
    pub groups_claim: Option<String>,
    /// Claims that every token must have, with exactly these values. Write a nested claim as a nested table. Booleans
    /// and numbers are compared as text. Example: `{ repository_owner = "example", ref_protected = true }`.
    ///
    /// After parsing, a nested claim is named by its dotted path.
    #[serde(default, deserialize_with = "super::claims::required")]
    pub require: BTreeMap<String, String>,
    /// How often the core fetches the issuer's keys.
    #[serde(default = "default_refresh_seconds")]
    pub refresh_seconds: u64,
    /// A token with an unknown key makes the core fetch the keys early. This is the shortest time between two fetches.
    #[serde(default = "default_refresh_seconds_min")]
    pub refresh_seconds_min: u64,
    /// A file with a bearer token, if the issuer demands one for its keys. The core reads the file for every fetch.
    /// Example: `"/run/secrets/token"`.
    #[serde(default)]
    pub token_file: Option<PathBuf>,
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
