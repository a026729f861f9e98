//! Carries what 0.4.0 read from a core's file, and from the environment of its processes, into the catalog.

mod keys;
mod repositories;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;

use gossamer_server_resources::resources::{self, Withdrawals};

use crate::settings::removed::{self, RETENTION_RULES, UPDATE_INCLUDES_CONFIGURE};
use crate::{InvalidSetup, OwnRegistry, Settings, StartError, api};

/// The variables with which a process of 0.4.0 has run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Environment {
    pub netrc: Option<PathBuf>,
    /// The directory that may have client certificates.
    pub certificates: Option<PathBuf>,
    /// Whether uploads may hide an upstream's versions.
    pub allows_hiding: bool,
}

/// By the name of a format, by [`CORE`] or by [`OTHERS`].
pub type Environments = BTreeMap<String, Environment>;

/// The process that has made the requests of caches of images.
pub const CORE: &str = "core";

/// All formats that have no environment of their own.
pub const OTHERS: &str = "*";

/// A key that has no equal, and stays in the file.
#[derive(Clone, Debug, serde::Serialize)]
pub struct Refused {
    pub key: &'static str,
    /// The cause, and what to do.
    pub reason: &'static str,
}

/// Why nothing was carried.
#[derive(Debug, thiserror::Error)]
pub enum UpgradeError {
    #[error("cannot read {path}, which {key} names")]
    Read { key: &'static str, path: PathBuf, source: io::Error },
    #[error("cannot use {path}")]
    Accounts { path: PathBuf, source: gossamer_access::accounts::InvalidAccounts },
    #[error("cannot use the webhook {name}")]
    Webhook { name: String, source: serde_json::Error },
    #[error(transparent)]
    Logins(#[from] gossamer_egress::InvalidSettings),
    #[error(transparent)]
    Resources(#[from] resources::Error),
    #[error(transparent)]
    Registry(#[from] gossamer_registry::Error),
    #[error(transparent)]
    Setup(#[from] InvalidSetup),
}

impl Settings {
    /// The removed keys that `upgrade` does not carry.
    pub fn refused_keys(&self) -> Vec<Refused> {
        let removed = &self.program.removed;
        let mut refused = Vec::new();
        if !removed.retention_rules().is_empty() {
            let reason = "a retention rule has no equal, since `gossamer repo keep` counts whole images and has other \
                patterns. Its `keep` has also protected tags from the clean-ups that it overlaps, so `gossamer upgrade` \
                pauses those. After that, remove the rules from the file, start the registry, and set each clean-up with \
                `gossamer repo keep`, with those tags in --protect";
            refused.push(Refused { key: RETENTION_RULES, reason });
        }
        if removed.access.update_includes_configure == Some(true) {
            let reason = "changing a repository's settings now always takes the right `configure`. Remove the key from \
                the file, start the registry, and give that right with `gossamer rule set` to those who need it";
            refused.push(Refused { key: UPDATE_INCLUDES_CONFIGURE, reason });
        }
        refused
    }

    /// The removed keys that the file no longer needs once [`upgrade`](Self::upgrade) has returned.
    pub fn carried_keys(&self) -> Vec<&'static str> {
        let refused = self.refused_keys();
        let mut keys = self.program.removed.keys();
        keys.retain(|key| refused.iter().all(|refused| refused.key != *key));
        keys
    }

    /// `text`, which these settings were read from, without the [carried keys](Self::carried_keys).
    pub fn without_carried_keys(&self, text: &str) -> String {
        removed::without(text, &self.carried_keys())
    }

    /// What the files alone say that an upgrade would store. It opens no catalog, so it may run beside 0.4.0.
    pub fn plan_upgrade(&self, environments: &Environments) -> Result<api::ResourceChanges, UpgradeError> {
        let mut plan = keys::carried(&self.program.removed)?.plan()?;
        repositories::read_logins(environments)?;
        plan.notes.extend(self.note_on_policy());
        Ok(plan)
    }

    /// Migrates the catalog, and stores all of it in one change. No core of an earlier release may run.
    pub async fn upgrade(
        mut self,
        environments: &Environments,
    ) -> Result<api::ResourceChanges, UpgradeError> {
        // After the migration there is no way back to 0.4.0, so all that can fail without the catalog fails first.
        self.plan_upgrade(environments)?;
        let policy_note = self.note_on_policy();
        let removed = std::mem::take(&mut self.program.removed);
        let mut carried = keys::carried(&removed)?;
        let withdrawals = Withdrawals::in_data(&self.data);
        let setup = self.prepare(None)?;
        let failed = |error: StartError| InvalidSetup::from(error);
        let registry = setup.enter(None, OwnRegistry::Refuse).await.map_err(failed)?;
        let stored = async {
            withdrawals.apply(&registry).await?;
            let notes = repositories::add_to(&mut carried, &registry, &removed, environments).await?;
            let mut report =
                carried.store(&registry, setup.wrapping_keys().map_err(failed)?, &withdrawals).await?;
            report.notes.extend(notes.into_iter().chain(policy_note));
            Ok(report)
        };
        let stored = stored.await;
        registry.close().await;
        stored
    }

    fn note_on_policy(&self) -> Option<String> {
        let policy = self.access.policy.as_ref()?;
        (self.program.removed.access.anonymous_pull == Some(true)).then(|| {
            let policy = policy.display();
            format!("{policy} no longer gets data.anonymous_pull: check that it reads the rule for `anonymous` in data.rules")
        })
    }

    /// What a core stores by itself. Fails if the file has any other removed key than the set-ups of 0.4.0 wrote.
    pub(crate) fn carried_at_start(&self) -> Result<resources::Carried, InvalidSetup> {
        let removed = &self.program.removed;
        let file = self.program.file.clone().unwrap_or_default();
        let keys = keys::beyond_set_up(removed);
        if !keys.is_empty() {
            return Err(InvalidSetup::RemovedKeys { file, keys: keys.join(", ") });
        } else if let Some(Refused { key, reason }) = self.refused_keys().pop() {
            return Err(InvalidSetup::RefusedKey { file, key, reason });
        }
        keys::carried(removed)
            .map_err(|_| InvalidSetup::RemovedKeys { file, keys: removed.keys().join(", ") })
    }
}
