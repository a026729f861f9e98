//! Calls to formats, and the settings of plugins that keep their own. Those are read and written through the plugin's
//! calls, with the caller's rights.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use futures::future::BoxFuture;
use gossamer_oci::RepositoryName;
use gossamer_server_access::access::Principal;
use gossamer_server_api::api;
use gossamer_settings::calls::{Shown, Step};
use gossamer_settings::images::Layout;
use serde::Deserialize;
use serde_json::{Value, json};

use super::mirrors::Knowledge;
use super::values::{FormatValues, Values};
use super::{Error, Kind};

pub(super) const SETTINGS: &str = "/settings";
pub(super) const RETENTION: &str = "/retention";

/// Who has sent a request, and a way to call formats in their name.
pub trait Client: Sync {
    fn principal(&self) -> &Principal;

    /// An answer that is not JSON is null.
    fn call<'a>(&'a self, call: FormatCall<'a>) -> BoxFuture<'a, Result<Value, Error>>;

    /// Has what is new in a guard checked by the code that will use it: its keys, and the versions of its blocks.
    fn check_guard<'a>(&'a self, guard: &'a api::GuardResource) -> BoxFuture<'a, Result<(), Error>>;

    /// The full names of the caches and mirrors to which advisories apply only if a guard names their ecosystem.
    fn caches_without_fixed_ecosystem(&self) -> BoxFuture<'_, Result<BTreeSet<String>, Error>>;

    /// Has the groups of images record the names that they get from this member.
    fn record_names_of<'a>(&'a self, layout: &'a Layout, member: &'a str)
    -> BoxFuture<'a, Result<(), Error>>;

    fn guard_warnings<'a>(&'a self, guard: &'a api::GuardResource) -> BoxFuture<'a, Vec<String>>;
}

/// A call below `/artifacts/FORMAT/api/v1/repository`.
pub struct FormatCall<'a> {
    pub method: &'static str,
    pub repository: &'a RepositoryName,
    pub path: &'static str,
    /// An object with the parameters besides the repository.
    pub fields: Value,
    pub step: Option<Step>,
}

/// A format's answer about its settings.
type Settings = Shown<Values>;

#[derive(Clone, Debug)]
pub(super) struct FormatPart {
    repository: RepositoryName,
    /// None for a plugin that has no such call.
    settings: Option<Settings>,
    keep: api::KeepRule,
    /// The pattern or the team whose clean-up the format applies, for lack of one of its own.
    pub(super) keeps_by: Option<String>,
}

/// A change that the format has accepted in a dry run.
pub(super) struct FormatChange {
    pub(super) before: FormatPart,
    pub(super) after: FormatPart,
    /// Whether the settings are stored even if they are the defaults, which makes a repository exist.
    pub(super) creates: bool,
}

// === impl FormatPart ===

impl FormatPart {
    pub(super) async fn read(client: &dyn Client, repository: RepositoryName) -> Result<Self, Error> {
        let settings = read_settings(client, &repository).await?;
        let retention = find(client, &repository, RETENTION, json!({})).await?;
        let keeps_by = retention.get("inherited_from").and_then(Value::as_str).map(str::to_owned);
        Ok(Self { settings, keep: keep_of(&retention)?, keeps_by, repository })
    }

    pub(super) fn name(&self) -> &str {
        self.repository.as_str()
    }

    /// Changes with anything that the format keeps.
    pub(super) fn revision(&self) -> String {
        let mut hasher = DefaultHasher::new();
        json!([self.values(), self.keep]).to_string().hash(&mut hasher);
        format!("{:x}", hasher.finish())
    }

    fn values(&self) -> Option<&Values> {
        self.settings.as_ref().map(|it| &it.settings)
    }

    /// Completes what the catalog stores.
    pub(super) fn add_to(&self, document: &mut api::RepositoryResource) {
        document.keep = Some(self.keep.clone()).filter(|keep| *keep != api::KeepRule::default());
        document.revision = document.revision.take().map(|stored| format!("{stored}.{}", self.revision()));
        if let Some(Settings { settings, defaults, .. }) = self.settings.clone() {
            FormatValues { values: settings, defaults: defaults.unwrap_or_default() }.add_to(document);
        }
    }

    /// Whether its plugin takes settings from a core.
    pub(super) fn is_writable(&self) -> bool {
        self.settings.as_ref().is_some_and(|it| it.defaults.is_some())
    }

    /// The settings that the plugin is to have.
    pub(super) fn wanted_settings(
        &self,
        wanted: &api::RepositoryResource,
        knowledge: Knowledge,
    ) -> Result<Values, Error> {
        let Some(Settings { settings, defaults, .. }) = self.settings.clone() else {
            if wanted.settings.is_empty() && wanted.upstream.is_none() {
                return Ok(Values::new());
            }
            return Err(Error::invalid("its plugin has not joined, or has no such settings"));
        };
        let stored = FormatValues { values: settings, defaults: defaults.ok_or_else(takes_none)? };
        stored.wanted(wanted, None, knowledge, &mut Vec::new())
    }

    /// Has the format check what differs. Changes nothing.
    pub(super) async fn plan(
        self,
        client: &dyn Client,
        wanted: &api::RepositoryResource,
        settings: Values,
        notes: &mut Vec<String>,
    ) -> Result<FormatChange, Error> {
        let mut after = self.clone();
        if let Some(stored) = after.settings.as_mut().filter(|stored| stored.settings != settings) {
            let allow = wanted.upstream.as_ref().map(|it| it.allow.as_slice()).unwrap_or_default();
            let fields = json!({ "settings": settings, "dry_run": true, "allow": allow });
            let checked = serde_json::from_value::<Settings>(self.put(client, SETTINGS, fields).await?);
            stored.settings = checked.map_err(|_| takes_none())?.settings;
        }
        after.keep = wanted.keep.clone().unwrap_or_default();
        if after.keep != self.keep {
            after.keep = checked_keep(client, &self.repository, &after.keep, notes).await?;
        }
        Ok(FormatChange { before: self, after, creates: false })
    }

    /// Tells a concurrent change from a conflict that would come again, such as that of a snapshot.
    async fn is_outdated(&self, client: &dyn Client) -> bool {
        let present = read_settings(client, &self.repository).await.ok().flatten();
        present.zip(self.settings.as_ref()).is_some_and(|(present, read)| present.revision != read.revision)
    }

    async fn put(&self, client: &dyn Client, path: &'static str, fields: Value) -> Result<Value, Error> {
        client
            .call(FormatCall { method: "PUT", repository: &self.repository, path, fields, step: None })
            .await
    }
}

// === impl FormatChange ===

impl FormatChange {
    pub(super) fn is_empty(&self) -> bool {
        self.before.values() == self.after.values() && self.before.keep == self.after.keep
    }

    /// Returns the format's warnings. It takes two calls, so it can fail after it `has_changed` something.
    pub(super) async fn make(
        &self,
        client: &dyn Client,
        has_changed: &mut bool,
    ) -> Result<Vec<String>, Error> {
        let Self { before, after, creates } = self;
        let mut warnings = Vec::new();

        if let Some(Settings { settings, revision, .. }) = &after.settings
            && (*creates || before.values() != after.values())
        {
            let answer =
                after.put(client, SETTINGS, json!({ "settings": settings, "revision": revision })).await;
            if matches!(answer, Err(Error::Format(409, ..))) && before.is_outdated(client).await {
                return Err(Error::outdated(Kind::Repository, before.name()));
            }
            warnings = serde_json::from_value::<Settings>(answer?).map(|it| it.warnings).unwrap_or_default();
            *has_changed = true;
        }
        if before.keep != after.keep {
            after.put(client, RETENTION, json!({ "keep": after.keep })).await?;
            *has_changed = true;
        }
        Ok(warnings)
    }
}

async fn read_settings(client: &dyn Client, repository: &RepositoryName) -> Result<Option<Settings>, Error> {
    let answer = find(client, repository, SETTINGS, json!({ "defaults": true })).await?;
    Ok(serde_json::from_value(answer).ok())
}

/// The rule as the format would store it.
pub(super) async fn checked_keep(
    client: &dyn Client,
    repository: &RepositoryName,
    rule: &api::KeepRule,
    notes: &mut Vec<String>,
) -> Result<api::KeepRule, Error> {
    let fields = json!({ "keep": rule, "dry_run": true });
    let answer =
        client.call(FormatCall { method: "PUT", repository, path: RETENTION, fields, step: None }).await?;
    let count = answer.get("deleted").and_then(Value::as_array).map_or(0, Vec::len);
    let name = repository.as_str().trim_start_matches("artifacts/");
    notes.extend((count > 0).then(|| format!("the clean-up of {name} deletes {count} versions or files")));
    keep_of(&answer)
}

/// Null if the plugin has no such call.
async fn find(
    client: &dyn Client,
    repository: &RepositoryName,
    path: &'static str,
    fields: Value,
) -> Result<Value, Error> {
    match client.call(FormatCall { method: "GET", repository, path, fields, step: None }).await {
        Err(Error::Format(404 | 405 | 501, ..)) => Ok(Value::Null),
        answer => answer,
    }
}

fn keep_of(answer: &Value) -> Result<api::KeepRule, Error> {
    match answer.get("keep").filter(|keep| !keep.is_null()) {
        Some(keep) => api::KeepRule::deserialize(keep)
            .map_err(|_| Error::Conflict("this core cannot read its clean-up: upgrade the core".to_owned())),
        None if answer.get("keep_versions").and_then(Value::as_u64) > Some(0) => Err(takes_none()),
        None => Ok(api::KeepRule::default()),
    }
}

pub(super) fn takes_none() -> Error {
    Error::Conflict("its plugin does not answer these calls as a format does".to_owned())
}
