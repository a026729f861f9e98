//! The entries of `[[access.sso]]`.

use std::collections::BTreeMap;
use std::error::Error;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::sync::Arc;

use gossamer_access::oidc::code_flow::Client;
use gossamer_access::oidc::{InvalidIssuer, Issuers};
use serde::Deserialize;

use crate::access::Principal;
use crate::access::authentication::claims_stamp;

/// The scope that asks for a refresh token.
const OFFLINE_ACCESS: &str = "offline_access";

const RECHECK_SECONDS: u64 = 300;

/// An issuer at which people sign in.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Config {
    /// The `name` of the entry in `access.issuers` at which people sign in. Example: `"company"`.
    pub issuer: String,
    /// The id under which Gossamer is registered at the provider. Example: `"gossamer"`.
    pub client_id: String,
    /// A file with the client secret, which the core reads for every use. A public client has no secret. Example:
    /// `"/run/secrets/sso"`.
    pub client_secret_file: Option<PathBuf>,
    /// The scopes that the core asks for. Add the provider's scope for groups, and `offline_access`.
    #[serde(default = "default_scopes")]
    pub scopes: Vec<String>,
    /// Lets only the members of these groups of the provider in, or everybody if the list is empty. Needs the issuer's
    /// `groups_claim`. Example: `["developers"]`.
    #[serde(default)]
    pub groups: Vec<String>,
    /// Further parameters for the provider's sign-in page. Without this key, the scope `offline_access` adds
    /// `prompt=consent`. Set an empty table if users may not give that consent themselves. Example:
    /// `{ access_type = "offline" }`.
    pub parameters: Option<BTreeMap<String, String>>,
    /// How long a sign-in lasts. A session also ends when the core's certificate does, which is after half of
    /// `certificate_seconds` at the earliest.
    #[serde(default = "default_session_seconds")]
    pub session_seconds: u32,
    /// How often the core asks the provider, with a refresh token, whether each user may still sign in. Without this
    /// key, the core asks every five minutes if `scopes` has `offline_access`, or if there is a client secret and the
    /// parameter `access_type=offline`. Otherwise it never asks. Example: `600`.
    pub recheck_seconds: Option<NonZeroU32>,
    /// How long a user's sessions and access tokens keep working after the provider last confirmed the user.
    #[serde(default = "default_unconfirmed_seconds_max")]
    pub unconfirmed_seconds_max: u32,
}

/// An entry that has been checked.
#[derive(Debug)]
pub(in crate::access) struct Provider {
    pub(super) config: Config,
    pub(super) client: Client,
    pub(super) claims_stamp: String,
}

impl Config {
    /// None if the provider is not asked again.
    pub(super) fn recheck_seconds(&self) -> Option<u64> {
        self.recheck_seconds
            .map(|seconds| seconds.get().into())
            .or((self.is_offline() || self.is_offline_at_google()).then_some(RECHECK_SECONDS))
    }

    pub(super) fn parameters(&self) -> BTreeMap<String, String> {
        // OpenID Connect Core 1.0, section 11: without this, a provider may ignore the scope.
        let consent = self.is_offline().then(|| ("prompt".to_owned(), "consent".to_owned()));
        self.parameters.clone().unwrap_or_else(|| consent.into_iter().collect())
    }

    fn is_offline(&self) -> bool {
        self.scopes.iter().any(|scope| scope == OFFLINE_ACCESS)
    }

    /// Google takes a parameter in place of the scope. Entries with it that do not allow rechecks stay valid without them.
    fn is_offline_at_google(&self) -> bool {
        let access_type = self.parameters.as_ref().and_then(|parameters| parameters.get("access_type"));
        access_type.is_some_and(|value| value == "offline")
            && self.client_secret_file.is_some()
            && u64::from(self.unconfirmed_seconds_max) > RECHECK_SECONDS
    }

    fn mistake(&self) -> Option<&'static str> {
        let recheck = self.recheck_seconds();
        let mistakes = [
            (self.client_id.is_empty(), "client_id is empty"),
            (!self.scopes.iter().any(|scope| scope == "openid"), "scopes must include openid"),
            (self.scopes.iter().any(|scope| scope.contains(' ')), "each of scopes must be one word"),
            (self.session_seconds == 0, "session_seconds must be positive"),
            (
                u64::from(self.unconfirmed_seconds_max) <= recheck.unwrap_or(0),
                "unconfirmed_seconds_max must be positive, and more than recheck_seconds",
            ),
            (
                recheck.is_some() && self.client_secret_file.is_none(),
                "asking again needs client_secret_file, or the refresh tokens in the catalog would work by themselves",
            ),
        ];
        mistakes.into_iter().find(|(applies, _)| *applies).map(|(_, text)| text)
    }
}

impl Provider {
    pub(in crate::access) fn all(configs: &[Config], issuers: &Issuers) -> Result<Vec<Self>, InvalidIssuer> {
        let open = |config: &Config| {
            let name = config.issuer.clone();
            if configs.iter().filter(|other| other.issuer == name).count() > 1 {
                return Err(InvalidIssuer::Repeated(name));
            }
            Self::new(config, issuers).map_err(|source| InvalidIssuer::Authorities {
                name,
                path: "access.sso".into(),
                source,
            })
        };
        configs.iter().map(open).collect()
    }

    /// Whether this is a user of the provider who is in none of the groups that may sign in.
    pub(in crate::access) fn excludes(&self, principal: &Principal) -> bool {
        let Config { issuer, groups, .. } = &self.config;
        if groups.is_empty() || !principal.name().starts_with(&format!("oidc/{issuer}/")) {
            return false;
        }
        // Keycloak names a group by its path, such as /dev.
        let is_listed = |name: &str| groups.iter().any(|group| group.trim_start_matches('/') == name);
        let mut own = principal.groups().iter().filter_map(|group| group.split_once('/'));
        !own.any(|(_, name)| is_listed(name.trim_start_matches('/')))
    }

    fn new(config: &Config, issuers: &Issuers) -> Result<Self, Box<dyn Error + Send + Sync>> {
        let source = issuers.source(&config.issuer).ok_or("access.issuers has no issuer with this name")?;
        config.mistake().map_or(Ok(()), Err)?;
        if !config.groups.is_empty() && source.issuer().groups_claim.is_none() {
            return Err("groups would let nobody in, because the issuer has no groups_claim".into());
        }
        let client =
            Client::new(Arc::clone(source), config.client_id.clone(), config.client_secret_file.clone())?;
        Ok(Self { config: config.clone(), client, claims_stamp: claims_stamp(source.issuer()) })
    }
}

fn default_scopes() -> Vec<String> {
    ["openid", "profile", "email"].map(str::to_owned).to_vec()
}

fn default_session_seconds() -> u32 {
    8 * 60 * 60
}

fn default_unconfirmed_seconds_max() -> u32 {
    14 * 24 * 60 * 60
}
