//! The settings of a repository, as one resource for images and for every format.

use std::collections::BTreeMap;
use std::fmt;

use gossamer_guards::Guard;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::KeepRule;

/// A text that can be written and never read.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(transparent)]
pub struct Secret(pub String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(secret)")
    }
}

requests! {
    /// A repository that has no settings reads as its name alone.
    #[serde(default)]
    struct RepositoryResource {
        /// Such as `shop/web` or `artifacts/npm/shop`. For a cache of images, its prefix. A pattern and `team:NAME` have only
        /// `keep` and the setting `immutable`, and a pattern also `readers`.
        name: String,
        /// Principals who may pull besides those that teams and rules name, such as `authenticated` or `anonymous`.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        readers: Vec<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        upstream: Option<UpstreamSettings>,
        /// The same for other servers that the upstream leads to, by a redirect, a link or an option. Each `url` has only
        /// a scheme, a host and a port.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        logins: Vec<UpstreamSettings>,
        #[serde(skip_serializing_if = "Option::is_none")]
        keep: Option<KeepRule>,
        /// Those that differ from their defaults: of a format, such as `reserved`, of images, such as `immutable`, or of a
        /// cache of images, such as `default_namespace`.
        #[serde(skip_serializing_if = "BTreeMap::is_empty")]
        settings: BTreeMap<String, Value>,
        /// Only for a `PUT`: the guard of the same name, or `NAME/**` for a cache or a group of images. Both change, or neither.
        #[serde(skip_serializing_if = "Option::is_none")]
        guard: Option<Box<Guard>>,
        /// Only read: what the repository gets from patterns and from its team.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        inherited: Vec<InheritedRules>,
        /// As for a user.
        #[serde(skip_serializing_if = "Option::is_none")]
        revision: Option<String>,
        /// Only read: `catalog`.
        #[serde(skip_serializing_if = "Option::is_none")]
        source: Option<String>,
    }

    /// Readers and immutable tags add to a repository's own. Only the one clean-up that applies is listed.
    #[serde(default)]
    struct InheritedRules {
        /// A pattern, or `team:NAME`.
        from: String,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        readers: Vec<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        keep: Option<KeepRule>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        immutable: Vec<String>,
    }

    /// A secret that is left out stays, for as long as the URL has the same scheme, host and port.
    #[serde(default)]
    struct UpstreamSettings {
        url: String,
        /// For a Basic login, whose `secret` is the password.
        #[serde(skip_serializing_if = "Option::is_none")]
        username: Option<String>,
        /// Whether `secret` is a bearer token.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        bearer: bool,
        /// Never read.
        #[serde(skip_serializing_if = "Option::is_none")]
        secret: Option<Secret>,
        /// In PEM, with its chain.
        #[serde(skip_serializing_if = "Option::is_none")]
        client_certificate: Option<String>,
        /// Never read. In PEM.
        #[serde(skip_serializing_if = "Option::is_none")]
        client_key: Option<Secret>,
        /// Certificates in PEM that are trusted for this upstream, besides the system's.
        #[serde(skip_serializing_if = "Option::is_none")]
        authority: Option<String>,
        /// The private networks in which this upstream may be. Only administrators set them.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        allow: Vec<String>,
    }

    struct TryUpstream {
        repository: String,
    }
}

answers! {
    struct TriedUpstream {
        url: String,
        /// What has failed, and what to do about it. None if the upstream has answered and accepted the login.
        failure: Option<String>,
        /// With a failure: what the upstream of a format has answered.
        #[serde(skip_serializing_if = "Option::is_none")]
        status: Option<u16>,
        /// Which login of the plugin's environment the repository does not get, and why.
        #[serde(skip_serializing_if = "Option::is_none")]
        withheld: Option<String>,
    }
}
