//! The part of a repository's settings that its format keeps. It is read and written through the format's released
//! calls, with the caller's rights, so there is no second copy and no second set of checks.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use futures::future::BoxFuture;
use gossamer_oci::RepositoryName;
use gossamer_server_access::access::Principal;
use gossamer_server_api::api;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{Error, upstreams};

const SETTINGS: &str = "/settings";
const RETENTION: &str = "/retention";

/// The plugins that use a login, but get their URLs from other calls.
const WITH_OWN_URLS: [&str; 3] = ["yum", "ostree", "mirror"];

/// Who has sent a request, and a way to call formats in their name.
pub trait Client: Sync {
    fn principal(&self) -> &Principal;

    /// An answer that is not JSON is null.
    fn call<'a>(&'a self, call: FormatCall<'a>) -> BoxFuture<'a, Result<Value, Error>>;

    /// Has what is new in a guard checked by the code that will use it: its keys, and the versions of its blocks.
    fn check_guard<'a>(&'a self, guard: &'a api::GuardResource) -> BoxFuture<'a, Result<(), Error>>;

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
#[derive(Clone, Debug, Deserialize)]
struct Settings {
    settings: BTreeMap<String, Value>,
    revision: String,
    /// None from a plugin before 0.3.0.
    defaults: Option<BTreeMap<String, Value>>,
}

#[derive(Clone, Debug)]
pub(super) struct FormatPart {
    repository: RepositoryName,
    /// None for a plugin that has no such call, such as yum.
    settings: Option<Settings>,
    keep: api::KeepRule,
}

/// A change that the format has accepted in a dry run.
pub(super) struct FormatChange {
    pub(super) before: FormatPart,
    pub(super) after: FormatPart,
    pub(super) notes: Vec<String>,
}

// === impl FormatPart ===

impl FormatPart {
    pub(super) async fn read(client: &dyn Client, repository: RepositoryName) -> Result<Self, Error> {
        let settings = find(client, &repository, SETTINGS, json!({ "defaults": true })).await?;
        let retention = find(client, &repository, RETENTION, json!({})).await?;
        Ok(Self { settings: serde_json::from_value(settings).ok(), keep: keep_of(&retention)?, repository })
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

    fn values(&self) -> Option<&BTreeMap<String, Value>> {
        self.settings.as_ref().map(|it| &it.settings)
    }

    /// Completes what the catalog stores. A login for another origin than the format's URL has is not in use.
    pub(super) fn add_to(&self, document: &mut api::RepositoryResource) {
        document.keep = Some(self.keep.clone()).filter(|keep| *keep != api::KeepRule::default());
        document.revision = document.revision.take().map(|stored| format!("{stored}.{}", self.revision()));
        let Some(Settings { mut settings, defaults, .. }) = self.settings.clone() else { return };
        let url = settings.remove("upstream");
        let stored = document.upstream.take();
        if let Some(Value::String(url)) = url {
            let origin = upstreams::origin(&url).ok();
            let mut upstream =
                stored.filter(|it| upstreams::origin(&it.url).ok() == origin).unwrap_or_default();
            upstream.url = url;
            document.upstream = Some(upstream);
        }
        let defaults = defaults.unwrap_or_default();
        settings.retain(|key, value| !value.is_null() && defaults.get(key) != Some(value));
        document.settings = settings;
    }

    /// Has the format check what differs. Changes nothing.
    pub(super) async fn plan(
        self,
        client: &dyn Client,
        wanted: &api::RepositoryResource,
    ) -> Result<FormatChange, Error> {
        let mut notes = Vec::new();
        let mut after = self.clone();
        match &mut after.settings {
            Some(stored) => stored.settings = self.checked_settings(client, stored, wanted).await?,
            None => self.check_only_login(wanted)?,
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
        Ok(FormatChange { before: self, after, notes })
    }

    /// As the format would store them.
    async fn checked_settings(
        &self,
        client: &dyn Client,
        stored: &Settings,
        wanted: &api::RepositoryResource,
    ) -> Result<BTreeMap<String, Value>, Error> {
        if stored.defaults.is_none() {
            return Err(too_old());
        }
        let mut settings = stored.defaults.clone().unwrap_or_default();
        settings.extend(wanted.settings.clone());
        if wanted.settings.contains_key("upstream") {
            return Err(Error::invalid("the upstream belongs in upstream.url, not in settings"));
        }
        settings.insert("upstream".to_owned(), json!(wanted.upstream.as_ref().map(|it| &it.url)));
        if settings == stored.settings {
            return Ok(settings);
        }
        let allow = wanted.upstream.as_ref().map(|it| it.allow.as_slice()).unwrap_or_default();
        let fields = json!({ "settings": settings, "dry_run": true, "allow": allow });
        let checked = serde_json::from_value::<Settings>(self.put(client, SETTINGS, fields).await?);
        checked.map(|checked| checked.settings).map_err(|_| too_old())
    }

    /// Refuses what a plugin without such settings would never see.
    fn check_only_login(&self, wanted: &api::RepositoryResource) -> Result<(), Error> {
        let is_only_login = |upstream: &api::UpstreamSettings| {
            let is_origin =
                upstreams::origin(&upstream.url).is_ok_and(|it| it == upstream.url.trim_end_matches('/'));
            let mut bare = api::UpstreamSettings::default();
            bare.url.clone_from(&upstream.url);
            let has_own_urls =
                self.repository.plugin().is_some_and(|it| WITH_OWN_URLS.contains(&it.as_str()));
            has_own_urls && is_origin && *upstream != bare
        };
        if wanted.settings.is_empty() && wanted.upstream.as_ref().is_none_or(is_only_login) {
            return Ok(());
        }
        Err(Error::invalid(
            "its plugin has not joined, or has no such settings. yum, ostree and mirror get their URLs from their own \
             commands; here they take a login, an authority or a network for a URL without a path",
        ))
    }

    async fn put(&self, client: &dyn Client, path: &'static str, fields: Value) -> Result<Value, Error> {
        client.call(FormatCall { method: "PUT", repository: &self.repository, path, fields }).await
    }
}

// === impl FormatChange ===

impl FormatChange {
    pub(super) fn is_empty(&self) -> bool {
        self.before.values() == self.after.values() && self.before.keep == self.after.keep
    }

    /// It takes two calls, so it can fail after it `has_changed` something.
    pub(super) async fn make(&self, client: &dyn Client, has_changed: &mut bool) -> Result<(), Error> {
        let Self { before, after, .. } = self;
        if let Some(Settings { settings, revision, .. }) = &after.settings
            && before.values() != after.values()
        {
            after.put(client, SETTINGS, json!({ "settings": settings, "revision": revision })).await?;
            *has_changed = true;
        }
        if before.keep != after.keep {
            after.put(client, RETENTION, json!({ "keep": after.keep })).await?;
            *has_changed = true;
        }
        Ok(())
    }
}

/// Null if the plugin has no such call.
async fn find(
    client: &dyn Client,
    repository: &RepositoryName,
    path: &'static str,
    fields: Value,
) -> Result<Value, Error> {
    match client.call(FormatCall { method: "GET", repository, path, fields }).await {
        Err(Error::Format(404 | 405 | 501, _)) => Ok(Value::Null),
        answer => answer,
    }
}

fn keep_of(answer: &Value) -> Result<api::KeepRule, Error> {
    match answer.get("keep").filter(|keep| !keep.is_null()) {
        Some(keep) => api::KeepRule::deserialize(keep)
            .map_err(|_| Error::Conflict("this core cannot read its clean-up: upgrade the core".to_owned())),
        None if answer.get("keep_versions").and_then(Value::as_u64) > Some(0) => Err(too_old()),
        None => Ok(api::KeepRule::default()),
    }
}

fn too_old() -> Error {
    Error::Conflict("its plugin is older than 0.3.0: upgrade it".to_owned())
}
