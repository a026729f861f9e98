//! The remotes of a repository, and the sync that its schedule repeats.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use gossamer_openpgp::Keyring;
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::{Digest, DocumentError, RegistryClient, sync};
use serde::{Deserialize, Serialize};
use url::Url;

/// The type of the stub of the properties.
pub(crate) const SETTINGS_TYPE: &str = "application/vnd.gossamer.ostree.properties.v1+json";
/// The properties with their revision. None if they were never set.
pub(crate) async fn stored(
    registry: &RegistryClient,
    repository: &str,
) -> Result<Option<(Digest, Properties)>, DocumentError> {
    sync::settings::read(registry, repository).await
}

const REMOTES_MAX: usize = 64;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Properties {
    pub(crate) remotes: Vec<Remote>,
    /// The last sync of a named remote. An interrupted one is continued from this, too.
    pub(crate) sync: Option<Request>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Remote {
    pub(crate) name: String,
    remote_url: String,
    pub(crate) no_gpg_verify: bool,
    /// Public keys in base64, in place of those of the machine.
    #[serde(skip_serializing_if = "String::is_empty")]
    gpg_key: String,
}

/// What a sync is asked to do.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Request {
    pub(crate) remote: String,
    #[serde(skip_serializing)]
    pub(crate) ephemeral_remote: Option<Remote>,
    /// All if there are none.
    pub(crate) refs: Option<Vec<String>>,
    /// How many parents of each commit; -1 for all.
    pub(crate) depth: i64,
    pub(crate) timeout: Option<Timeout>,
    pub(crate) sync_every_seconds: Option<u64>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) no_static_deltas: bool,
    /// Deletes refs however many the upstream has dropped. It holds for one sync, and so is not stored.
    #[serde(skip_serializing)]
    pub(crate) allow_deletions: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) max_delete_percent: Option<u8>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    skip_unreadable: bool,
    #[serde(skip_serializing)]
    skip_unreadable_once: bool,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Timeout {
    pub(crate) seconds: u64,
}

impl Properties {
    /// The remotes in an OSTree `config`, where Beskar keeps them.
    pub(crate) fn of_config(config: &str) -> Self {
        let remote = |section: &str| {
            let (name, rest) = section.strip_prefix("remote \"")?.split_once("\"]")?;
            let keys: BTreeMap<_, _> = rest
                .lines()
                .filter_map(|line| line.split_once('='))
                .map(|(key, value)| (key.trim(), value.trim()))
                .collect();
            let (remote_url, no_gpg_verify) =
                ((*keys.get("url")?).to_owned(), keys.get("gpg-verify") == Some(&"false"));
            Some(Remote { name: name.to_owned(), remote_url, no_gpg_verify, gpg_key: String::new() })
        };
        Self {
            remotes: format!("\n{config}")
                .split("\n[")
                .filter_map(remote)
                .filter(|remote| remote.check().is_ok())
                .collect(),
            sync: None,
        }
    }

    pub(crate) fn add(&mut self, remote: Remote) -> Result<(), ApiError> {
        remote.check().map_err(ApiError::InvalidArgument)?;
        if self.remotes.iter().any(|other| other.name == remote.name) {
            return Err(ApiError::AlreadyExists(format!("the remote {:?}", remote.name)));
        }
        if self.remotes.len() >= REMOTES_MAX {
            return Err(ApiError::InvalidArgument(format!("a repository has at most {REMOTES_MAX} remotes")));
        }
        self.remotes.push(remote);
        Ok(())
    }

    pub(crate) fn remote(&self, name: &str) -> Result<&Remote, ApiError> {
        self.remotes
            .iter()
            .find(|remote| remote.name == name)
            .ok_or_else(|| ApiError::NotFound(format!("the remote {name:?}")))
    }
}

impl Request {
    pub(crate) fn safeguards(&self) -> Result<sync::Safeguards, ApiError> {
        let stored = sync::Safeguards::new(self.max_delete_percent, self.skip_unreadable)?;
        Ok(stored.relaxed(self.allow_deletions, self.skip_unreadable_once))
    }
}

impl Remote {
    /// For one that is stored.
    fn check(&self) -> Result<(), String> {
        if self.name.is_empty() {
            return Err("a remote needs a name".to_owned());
        }
        if self.url()?.password().is_some() {
            let advice = "give credentials to `gossamer repo set`, or use ephemeral_remote";
            return Err(format!(
                "remote_url has a password, which everyone who may pull could read: {advice}"
            ));
        }
        self.keys().map(drop)
    }

    pub(crate) fn url(&self) -> Result<Url, String> {
        let url =
            self.remote_url.trim().parse::<Url>().ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        url.ok_or_else(|| "remote_url begins with http:// or https://".to_owned())
    }

    pub(crate) fn keys(&self) -> Result<Option<Keyring>, String> {
        if self.gpg_key.is_empty() {
            return Ok(None);
        }
        if self.no_gpg_verify {
            return Err("gpg_key has no effect with no_gpg_verify".to_owned());
        }
        let decoded = BASE64.decode(&self.gpg_key).map_err(|_| "gpg_key is not in base64".to_owned())?;
        Keyring::read(&decoded).map(Some).map_err(|error| format!("gpg_key: {error}"))
    }
}
