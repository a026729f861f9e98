//! Plugins as resources: what is stored of one, and the steps of its rollout. Pure.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_oci::{Digest, MediaType, PluginName};
use gossamer_server_api::api;
use semver::Version;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Error;
use super::draft::{Caller, Draft};
use super::secrets::{Keyring, Sealed};
use super::state::{Kind, Record, State};

/// On one agent, which was measured with twice as many processes.
const INSTANCES_MAX: u16 = 100;

/// A certificate has no room for more.
const MEDIA_TYPES_MAX: usize = 32;

/// An agent gets all its plugins in one call, which carries 4 MiB.
const ALL_BYTES_MAX: usize = 3 << 20;

/// Linux passes no longer variable to a program.
const VALUE_BYTES_MAX: usize = 64 << 10;

const NAME_BYTES_MAX: usize = 128;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Plugin {
    pub(super) current: Settings,
    pub(super) next: Option<Settings>,
    pub(super) next_is_canary: bool,
    previous: Option<api::PluginArchive>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Settings {
    /// Without the values of the secrets.
    pub(super) shown: api::PluginSettings,
    pub(super) sealed: BTreeMap<String, Sealed>,
}

impl Plugin {
    /// Leaves only the variables and secrets that `latest` still has, with its values. A variable can give a file.
    pub(super) fn narrow_to(&mut self, latest: &Self) {
        let Settings { shown: newer, sealed } = &latest.current;
        for settings in [&mut self.current].into_iter().chain(&mut self.next) {
            let shown = &mut settings.shown;
            let variables = newer.variables.clone().into_iter();
            shown.variables = variables.filter(|(name, _)| shown.variables.contains_key(name)).collect();
            shown.secrets.retain(|name| newer.secrets.contains(name));
            settings.sealed = sealed.clone();
            settings.sealed.retain(|name, _| shown.secrets.contains(name));
        }
    }
}

pub(super) fn purpose(plugin: &str, variable: &str) -> String {
    format!("plugin {plugin} {variable}")
}

/// A change goes to the audit log, and the URL of a proxy often has its password.
pub(super) fn hide_logins(plugin: &mut Value) {
    for pointer in ["/settings/variables", "/next/variables"] {
        let variables = plugin.pointer_mut(pointer).and_then(Value::as_object_mut);
        for value in variables.into_iter().flat_map(|variables| variables.values_mut()) {
            let parts = value.as_str().and_then(|text| text.split_once("://"));
            if let Some((scheme, (_, host))) = parts.and_then(|(it, rest)| Some((it, rest.rsplit_once('@')?)))
            {
                *value = format!("{scheme}://(hidden)@{host}").into();
            }
        }
    }
}

// === impl Plugin ===

impl Plugin {
    pub(super) fn document(&self, name: &str, revision: Option<String>) -> api::PluginResource {
        let mut plugin = api::PluginResource::default();
        plugin.name = name.to_owned();
        plugin.settings = self.current.shown.clone();
        plugin.next = self.next.as_ref().map(|next| next.shown.clone());
        plugin.next_is_canary = self.next_is_canary;
        plugin.previous.clone_from(&self.previous);
        plugin.revision = revision;
        plugin
    }

    pub(super) fn secrets(&self) -> Vec<&Sealed> {
        self.next.iter().chain([&self.current]).flat_map(|settings| settings.sealed.values()).collect()
    }

    /// All that the registry must keep for it.
    pub(super) fn archives(&self) -> impl Iterator<Item = &api::PluginArchive> {
        let settings = self.next.iter().chain([&self.current]);
        settings.filter_map(|settings| settings.shown.archive.as_ref()).chain(&self.previous)
    }

    /// One sentence for each secret without a value.
    pub(super) fn lacks(&self, name: &str, keys: &Keyring) -> Vec<String> {
        let secrets = self.current.shown.secrets.iter();
        let missing = secrets.filter(|variable| self.current.open(name, variable, keys).is_none());
        let sentence = |variable| {
            format!(
                "the plugin {name} has no value for its secret {variable}, so it cannot start: run \
                 `gossamer plugin add {name} --secret {variable}=FILE`"
            )
        };
        missing.map(sentence).collect()
    }

    fn replaced_by(&self, current: Settings) -> Self {
        let digest = |settings: &Settings| settings.shown.archive.as_ref().map(|it| it.digest.clone());
        let is_same_archive = digest(&current) == digest(&self.current);
        let previous = if is_same_archive { &self.previous } else { &self.current.shown.archive };
        Self { current, next: None, next_is_canary: false, previous: previous.clone() }
    }
}

// === impl Settings ===

impl Settings {
    pub(super) fn open(&self, plugin: &str, variable: &str, keys: &Keyring) -> Option<api::Secret> {
        keys.open(&purpose(plugin, variable), self.sealed.get(variable)?)
    }

    /// A secret without a new value keeps the one in `present`. So does one with the same value, or setting it again
    /// would restart the plugin.
    fn seal(
        plugin: &str,
        wanted: &api::PluginSettings,
        present: Option<&Self>,
        keys: &Keyring,
    ) -> Result<Self, Error> {
        let mut shown = wanted.clone();
        let values = std::mem::take(&mut shown.secret_values);
        let names: BTreeSet<_> = shown.secrets.iter().chain(values.keys()).cloned().collect();
        let mut sealed = BTreeMap::new();
        for name in &names {
            let present_value = present.and_then(|present| present.open(plugin, name, keys));
            let secret = match values.get(name) {
                Some(value) if present_value.as_ref() != Some(value) => {
                    Some(keys.seal(&purpose(plugin, name), value)?)
                }
                Some(_) | None => present.and_then(|present| present.sealed.get(name)).cloned(),
            };
            sealed.extend(secret.map(|secret| (name.clone(), secret)));
        }
        shown.secrets = names.into_iter().collect();
        Ok(Self { shown, sealed })
    }
}

// === impl State ===

impl State {
    pub(super) fn plugin(&self, name: &str) -> Option<&Plugin> {
        if let Record::Plugin(it) = &*self.entry(Kind::Plugin, name)?.record { Some(it) } else { None }
    }

    pub(super) fn plugins(&self) -> impl Iterator<Item = (&str, &Plugin)> {
        self.of_kind(Kind::Plugin).filter_map(|(name, record)| {
            if let Record::Plugin(plugin) = record { Some((name, &**plugin)) } else { None }
        })
    }

    /// The archives of all plugins.
    pub(super) fn archives(&self) -> BTreeSet<Digest> {
        let archives = self.plugins().flat_map(|(_, plugin)| plugin.archives());
        archives.filter_map(|archive| archive.digest.parse().ok()).collect()
    }
}

// === impl Draft ===

impl Draft<'_> {
    pub(super) fn put_plugin(&mut self, wanted: &api::PluginResource) -> Result<(), Error> {
        let name = wanted.name.as_str();
        let state = self.view().state;
        let present = state.plugin(name);
        let current = self.plugin_settings(name, &wanted.settings)?;
        let plugin = match present {
            Some(present) if present.current == current => return Ok(()),
            Some(present) if present.next.is_some() => return Err(unfinished(name)),
            Some(present) => present.replaced_by(current),
            None if state.team(name).is_some() => {
                return Err(Error::Conflict("a team has this name: give the plugin another".to_owned()));
            }
            None => Plugin { current, next: None, next_is_canary: false, previous: None },
        };
        self.notes.extend(plugin.lacks(name, &state.keys));
        self.set(Kind::Plugin, name, Some(Record::Plugin(Box::new(plugin))));
        Ok(())
    }

    pub(super) fn roll_out(
        &mut self,
        caller: &Caller<'_>,
        name: &str,
        call: &api::PluginRollout,
    ) -> Result<(), Error> {
        self.require_writer(caller, Kind::Plugin, name)?;
        self.check_revision(Kind::Plugin, name, call.revision.as_deref())?;
        let present = self.view().state.plugin(name).ok_or_else(|| Error::unknown(Kind::Plugin, name))?;
        let plugin = match (call.step.as_str(), &call.next, &present.next) {
            ("begin", Some(_), Some(_)) if present.next_is_canary => return Err(unfinished(name)),
            ("begin", Some(wanted), _) => {
                let next = self.plugin_settings(name, wanted)?;
                if call.is_canary {
                    check_canary(&present.current.shown, wanted)?;
                }
                Plugin { next: Some(next), next_is_canary: call.is_canary, ..present.clone() }
            }
            ("finish", None, Some(next)) => present.replaced_by(next.clone()),
            ("cancel", None, Some(_)) => Plugin { next: None, next_is_canary: false, ..present.clone() },
            ("finish" | "cancel", None, None) => {
                return Err(Error::Conflict(format!("no rollout of {name} is under way")));
            }
            (_, _, _) => {
                return Err(Error::invalid("the step is begin with `next`, or finish or cancel without"));
            }
        };
        self.set(Kind::Plugin, name, Some(Record::Plugin(Box::new(plugin))));
        Ok(())
    }

    fn plugin_settings(&self, name: &str, wanted: &api::PluginSettings) -> Result<Settings, Error> {
        name.parse::<PluginName>().map_err(Error::invalid)?;
        let state = self.view().state;
        match &wanted.archive {
            Some(archive) => check_archive(archive)?,
            None if state.defined.bundled.contains(name) => {}
            None => return Err(Error::invalid("no bundled plugin has this name, so it needs an archive")),
        }
        check_settings(wanted)?;
        Settings::seal(name, wanted, state.plugin(name).map(|present| &present.current), &state.keys)
    }

    /// Every change of a plugin passes here, whichever call makes it.
    pub(super) fn check_plugins(&self, caller: &Caller<'_>) -> Result<(), Error> {
        if !self.has_edits_of(Kind::Plugin) {
            return Ok(());
        }
        if !caller.may_run_code {
            return Err(Error::lacks_admin_token());
        }
        let bytes = |state: &State| state.of_kind(Kind::Plugin).map(|(_, it)| it.text().len()).sum::<usize>();
        let after = bytes(self.view().state);
        if after > ALL_BYTES_MAX && after > bytes(self.before().state) {
            return Err(Error::Conflict(format!(
                "the variables and secrets of all plugins can have {ALL_BYTES_MAX} bytes at most: put large data into \
                 the plugin's directory"
            )));
        }
        Ok(())
    }
}

fn unfinished(name: &str) -> Error {
    Error::Conflict(format!(
        "a rollout is under way: end it with `gossamer plugin promote {name}` or `gossamer plugin rollback {name}`"
    ))
}

/// Cores tell a canary from the rest by its version, and without a pin they follow the highest one.
fn check_canary(current: &api::PluginSettings, next: &api::PluginSettings) -> Result<(), Error> {
    let version = |settings: &api::PluginSettings| settings.archive.as_ref()?.version.parse::<Version>().ok();
    match (version(current), version(next)) {
        (Some(running), Some(new)) if new > running => Ok(()),
        (Some(running), Some(new)) => {
            Err(Error::invalid(format!("a canary needs a version after {running}, and this one is {new}")))
        }
        (_, _) => {
            Err(Error::invalid("a bundled plugin has no canary, since it has the version of its agent"))
        }
    }
}

fn check_archive(archive: &api::PluginArchive) -> Result<(), Error> {
    archive.digest.parse::<Digest>().map_err(|error| Error::invalid(format!("digest: {error}")))?;
    archive.version.parse::<Version>().map_err(|error| Error::invalid(format!("version: {error}")))?;
    if archive.media_types.len() > MEDIA_TYPES_MAX {
        return Err(Error::invalid(format!("a plugin can claim {MEDIA_TYPES_MAX} media types at most")));
    }
    for text in &archive.media_types {
        text.parse::<MediaType>().map_err(|error| Error::invalid(format!("{text:.200}: {error}")))?;
    }
    Ok(())
}

fn check_settings(wanted: &api::PluginSettings) -> Result<(), Error> {
    if wanted.instances.is_some_and(|count| !(1..=INSTANCES_MAX).contains(&count)) {
        return Err(Error::invalid(format!("a plugin has 1 to {INSTANCES_MAX} instances on an agent")));
    }
    if wanted.agents.iter().any(|name| name.is_empty() || name.len() > NAME_BYTES_MAX) {
        return Err(Error::invalid(format!("the name of an agent has 1 to {NAME_BYTES_MAX} bytes")));
    }
    let secrets = || wanted.secrets.iter().chain(wanted.secret_values.keys());
    if let Some(name) = secrets().chain(wanted.variables.keys()).find(|name| !is_variable(name)) {
        return Err(Error::invalid(format!(
            "{name:.200?} is not the name of a variable, which has letters, digits and underscores, and no digit first"
        )));
    }
    if let Some(name) = secrets().find(|name| wanted.variables.contains_key(*name)) {
        return Err(Error::invalid(format!("{name} is both a variable and a secret")));
    }
    let secret_values = wanted.secret_values.iter().map(|(name, secret)| (name, &secret.0));
    let mut values = wanted.variables.iter().chain(secret_values);
    match values.find(|(_, value)| value.len() > VALUE_BYTES_MAX || value.contains('\0')) {
        Some((name, _)) => Err(Error::invalid(format!(
            "the value of {name} must be text of at most {VALUE_BYTES_MAX} bytes, without a null byte"
        ))),
        None => Ok(()),
    }
}

fn is_variable(name: &str) -> bool {
    name.len() <= NAME_BYTES_MAX
        && name.starts_with(|first: char| !first.is_ascii_digit())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}
