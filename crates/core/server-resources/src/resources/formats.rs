//! The part of a repository's settings that its format keeps. It is read and written through the format's released
//! calls, with the caller's rights, so there is no second copy and no second set of checks.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use futures::future::BoxFuture;
use gossamer_oci::RepositoryName;
use gossamer_server_access::access::Principal;
use gossamer_server_api::api;
use gossamer_settings::MirrorKind;
use gossamer_settings::calls::Shown;
use gossamer_settings::images::Layout;
use serde::Deserialize;
use serde_json::{Value, json};

use super::mirrors::{self, Knowledge, Present};
use super::{Error, Kind, upstreams};

const SETTINGS: &str = "/settings";
const RETENTION: &str = "/retention";

/// The key of the URL among a format's settings.
pub(super) const UPSTREAM: &str = "upstream";

pub(super) type Values = BTreeMap<String, Value>;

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
    /// See [`PutOptions::force`](super::PutOptions::force).
    force: bool,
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
        Self::read_forcing(client, repository, false).await
    }

    pub(super) async fn read_forcing(
        client: &dyn Client,
        repository: RepositoryName,
        force: bool,
    ) -> Result<Self, Error> {
        if force && MirrorKind::of(repository.as_str()).is_none() {
            return Err(Error::invalid("only yum, ostree and mirror take --force"));
        }
        let settings = read_settings(client, &repository).await?;
        let retention = find(client, &repository, RETENTION, json!({})).await?;
        let keeps_by = retention.get("inherited_from").and_then(Value::as_str).map(str::to_owned);
        Ok(Self { settings, keep: keep_of(&retention)?, keeps_by, repository, force })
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

    /// Completes what the catalog stores. A login for another origin than the format's URL has is not in use.
    pub(super) fn add_to(&self, document: &mut api::RepositoryResource) {
        document.keep = Some(self.keep.clone()).filter(|keep| *keep != api::KeepRule::default());
        document.revision = document.revision.take().map(|stored| format!("{stored}.{}", self.revision()));
        let Some(Settings { mut settings, defaults, .. }) = self.settings.clone() else { return };
        let url = settings.remove(UPSTREAM);
        let mirror = MirrorKind::of(self.name());
        let defaults = defaults.unwrap_or_default();
        settings.retain(|key, value| !value.is_null() && defaults.get(key) != Some(value));
        document.settings = settings;
        match url {
            Some(Value::String(url)) if mirror.is_some() => mirrors::add_url(document, url),
            Some(Value::String(url)) => {
                document
                    .upstream
                    .take_if(|it| upstreams::origin(&it.url).ok() != upstreams::origin(&url).ok());
                document.upstream.get_or_insert_default().url = url;
            }
            Some(_) | None if mirror.is_some() => {}
            Some(_) | None => document.upstream = None,
        }
    }

    /// Whether its plugin takes settings from a core.
    pub(super) fn is_writable(&self) -> bool {
        self.settings.as_ref().is_some_and(|it| it.defaults.is_some())
    }

    /// The settings that the format is to have. `login` is the origin of the upstream that the catalog has.
    pub(super) fn wanted_settings(
        &self,
        wanted: &api::RepositoryResource,
        login: Option<&str>,
        knowledge: Knowledge,
        notes: &mut Vec<String>,
    ) -> Result<Values, Error> {
        let Some(stored) = &self.settings else {
            if wanted.settings.is_empty() && wanted.upstream.is_none() {
                return Ok(Values::new());
            }
            return Err(Error::invalid("its plugin has not joined, or has no such settings"));
        };
        if let Some(kind) = MirrorKind::of(self.name()) {
            let present = Present { settings: &stored.settings, login };
            let settings =
                kind.defaults().into_iter().chain(present.replaced_by(wanted, knowledge)?).collect();
            notes.extend(present.note(wanted, &settings));
            return Ok(settings);
        }
        let mut settings = stored.defaults.clone().ok_or_else(takes_none)?;
        if wanted.settings.contains_key(UPSTREAM) {
            return Err(Error::invalid("the upstream belongs in upstream.url, not in settings"));
        }
        if knowledge == Knowledge::Unknown {
            settings.extend(super::migrations::later_format_settings(&stored.settings));
        }
        settings.extend(wanted.settings.clone());
        settings.insert(UPSTREAM.to_owned(), json!(wanted.upstream.as_ref().map(|it| &it.url)));
        Ok(settings)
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
            let answer = self.put(client, RETENTION, json!({ "keep": after.keep, "dry_run": true })).await?;
            after.keep = keep_of(&answer)?;
            let count = answer.get("deleted").and_then(Value::as_array).map_or(0, Vec::len);
            let name = self.name().trim_start_matches("artifacts/");
            notes.extend(
                (count > 0).then(|| format!("the clean-up of {name} deletes {count} versions or files")),
            );
        }
        Ok(FormatChange { before: self, after, creates: false })
    }

    /// Tells a concurrent change from a conflict that would come again, such as that of a snapshot.
    async fn is_outdated(&self, client: &dyn Client) -> bool {
        let present = read_settings(client, &self.repository).await.ok().flatten();
        present.zip(self.settings.as_ref()).is_some_and(|(present, read)| present.revision != read.revision)
    }

    fn is_group(&self) -> bool {
        let members = self.values().and_then(|values| values.get("includes")?.as_array());
        members.is_some_and(|members| !members.is_empty())
    }

    async fn put(&self, client: &dyn Client, path: &'static str, fields: Value) -> Result<Value, Error> {
        let fields = with_force(fields, self.force && path == SETTINGS);
        client.call(FormatCall { method: "PUT", repository: &self.repository, path, fields }).await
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
        // The format has checked the clean-up for a repository that is no group yet, and would refuse it for an empty group.
        let keep_comes_first = after.is_group() && !before.is_group();
        if keep_comes_first {
            self.save_keep(client, has_changed).await?;
        }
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
        if !keep_comes_first {
            self.save_keep(client, has_changed).await?;
        }
        Ok(warnings)
    }

    async fn save_keep(&self, client: &dyn Client, has_changed: &mut bool) -> Result<(), Error> {
        if self.before.keep != self.after.keep {
            self.after.put(client, RETENTION, json!({ "keep": self.after.keep })).await?;
            *has_changed = true;
        }
        Ok(())
    }
}

async fn read_settings(client: &dyn Client, repository: &RepositoryName) -> Result<Option<Settings>, Error> {
    let answer = find(client, repository, SETTINGS, json!({ "defaults": true })).await?;
    Ok(serde_json::from_value(answer).ok())
}

/// Only the plugins of mirrors know this parameter.
fn with_force(mut fields: Value, force: bool) -> Value {
    if force && let Some(fields) = fields.as_object_mut() {
        fields.insert("force".to_owned(), true.into());
    }
    fields
}

/// Null if the plugin has no such call.
async fn find(
    client: &dyn Client,
    repository: &RepositoryName,
    path: &'static str,
    fields: Value,
) -> Result<Value, Error> {
    match client.call(FormatCall { method: "GET", repository, path, fields }).await {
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

fn takes_none() -> Error {
    Error::Conflict("its plugin does not answer these calls as a format does".to_owned())
}
