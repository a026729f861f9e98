//! Records in the catalog which safe defaults a registry has. They are no part of an export, so no file takes one back.

use gossamer_registry::Registry;
use gossamer_registry::management::{ResourceChange, ResourceWrite, ResourcesVersion};
use gossamer_server_access::access::defaults::SafeDefault;
use gossamer_server_access::access::{Action, Missing, Principal};
use gossamer_server_api::api;
use time::OffsetDateTime;

use super::{ATTEMPTS_MAX, Error, Resources, audit, history_entry};

/// Each default is a row of this kind, which earlier releases leave alone.
pub(super) const KIND: &str = "default";

/// Gives a catalog that has just been created all safe defaults.
pub async fn record_defaults(registry: &Registry) -> Result<(), gossamer_registry::Error> {
    // A catalog that has any resource is not new: another core was first, or it was restored without content.
    let expected = ResourcesVersion::default();
    let writes = SafeDefault::ALL.into_iter().map(row).collect();
    registry.change_resources(ResourceChange { expected, writes, history: Vec::new() }).await.map(drop)
}

impl Resources {
    /// Those that a new registry would have. A key of this core's may make up for one, but another core can lack it.
    pub fn missing_defaults(&self) -> Vec<SafeDefault> {
        SafeDefault::ALL.into_iter().filter(|default| !self.access.has_default(*default)).collect()
    }

    pub async fn adopt_default(&self, by: &Principal, name: &str) -> Result<api::ResourceChanges, Error> {
        if !self.access.may_everywhere(&self.as_now(by)?, Action::Administer).await {
            return Err(Error::Forbidden(Missing::new(by, Action::Administer, None).to_string()));
        }
        let default = SafeDefault::named(name).ok_or_else(|| {
            let names = SafeDefault::ALL.map(SafeDefault::name).join(", ");
            Error::Unknown(format!("there is no default {name:.80}; there are {names}"))
        })?;
        let mut report = api::ResourceChanges::default();
        report.changes.extend(self.store_default(by, default).await?);
        report.notes.extend(
            self.deciding_key(default).map(|key| {
                format!("while the core's configuration has {key}, that decides in place of {name}")
            }),
        );
        Ok(report)
    }

    /// None if the catalog had it already.
    async fn store_default(
        &self,
        by: &Principal,
        default: SafeDefault,
    ) -> Result<Option<api::ResourceChange>, Error> {
        let mut change = api::ResourceChange::default();
        "adopt".clone_into(&mut change.action);
        KIND.clone_into(&mut change.kind);
        default.name().clone_into(&mut change.name);
        let _alone = self.changing.lock().await;
        for _ in 0..ATTEMPTS_MAX {
            let state = self.refresh().await?;
            if state.defaults.contains(&default) {
                return Ok(None);
            }
            let history = vec![history_entry(&change, None, by, OffsetDateTime::now_utc())];
            let stored = ResourceChange { expected: state.version, writes: vec![row(default)], history };
            if self.registry.change_resources(stored).await? {
                audit(&change, by);
                self.refresh().await?;
                return Ok(Some(change));
            }
        }
        Err(Error::contended())
    }

    /// The key of this core's configuration that takes the place of the default.
    fn deciding_key(&self, default: SafeDefault) -> Option<&'static str> {
        match default {
            SafeDefault::Configure => {
                self.access.settings().update_includes_configure.map(|_| "access.update_includes_configure")
            }
            SafeDefault::EventLog => self.in_force().0.defined.limits_event_log.then_some("[retention]"),
            SafeDefault::HidingUploads
            | SafeDefault::Metrics
            | SafeDefault::Passwords
            | SafeDefault::Undo
            | SafeDefault::Scans
            | SafeDefault::RobotReaders
            | SafeDefault::HideMalware
            | SafeDefault::TeamNames => None,
        }
    }
}

fn row(default: SafeDefault) -> ResourceWrite {
    ResourceWrite { kind: KIND, name: default.name().to_owned(), record: Some("{}".to_owned()) }
}
