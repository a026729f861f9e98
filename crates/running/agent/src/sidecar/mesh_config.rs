//! A program's role in the mesh: the `mesh` section of its manifest, with the files that it names.

use std::io;
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use std::time::Duration;

use gossamer_events::envelope::Mode;
use gossamer_events::subscription::{EventsFrom, Subscription};
use gossamer_oci::PluginName;
use gossamer_sdk::{Declaration, EVENTS_CONCURRENCY_MAX, FailurePolicy, GivenUp, Policy};
use http::uri::PathAndQuery;
use semver::Version;
use serde::Deserialize;

use super::address::Address;
use super::format::FormatConfig;
use super::health::Probes;

/// A program's role in the mesh, and how its sidecar talks to it.
#[derive(Clone, Debug)]
pub struct MeshConfig {
    pub declaration: Declaration,
    /// Where the program listens. `None` means a port that is free when the program starts; `PORT` tells the program
    /// which one.
    pub address: Option<Address>,
    /// The path that returns 2xx while the program is healthy. Without it, the program is healthy while it accepts
    /// connections and answers its requests.
    pub health: Option<PathAndQuery>,
    pub events: Option<EventsAt>,
    /// How long the program may take to get ready.
    pub ready_max: Duration,
}

/// Where events are posted, and how.
#[derive(Clone, Debug)]
pub struct EventsAt {
    pub path: PathAndQuery,
    pub mode: Mode,
    /// Larger manifests are left out; the program pulls them by digest.
    pub manifest_bytes_max: usize,
    /// How long the program may take to answer one event.
    pub answer_max: Duration,
}

/// The `mesh` section of a manifest, as written.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table")]
pub struct MeshDocument {
    plugin: Option<String>,
    version: String,
    #[serde(default)]
    media_types: Listed,
    #[serde(default)]
    kinds: Vec<String>,
    #[serde(default)]
    repositories: Vec<String>,
    subscribe: Option<Subscription>,
    #[serde(default)]
    backfill: bool,
    policy: Option<PathBuf>,
    policy_data: Option<PathBuf>,
    address: Option<Address>,
    health: Option<String>,
    #[serde(default)]
    pub(crate) probes: Probes,
    events: Option<EventsDocument>,
    #[serde(default = "ready_seconds")]
    ready_seconds: u64,
    pub(crate) format: Option<FormatConfig>,
}

/// A list, or the name of a file with one entry per line.
#[derive(Clone, Debug, Deserialize)]
#[serde(untagged, expecting = "expected a list of media types, or the name of a file with them")]
enum Listed {
    Here(Vec<String>),
    File(PathBuf),
}

#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "serde_json::Value")]
enum EventsDocument {
    Path(String),
    Table(EventsTable),
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a path, or a table with one")]
struct EventsTable {
    path: String,
    #[serde(default)]
    mode: Mode,
    #[serde(default = "manifest_bytes_max")]
    manifest_bytes_max: usize,
    #[serde(default = "answer_seconds")]
    answer_seconds: u64,
    /// How often an event is delivered before it is given up. Unlimited if absent.
    attempts: Option<NonZeroU32>,
    #[serde(default)]
    then: GivenUp,
    concurrency: Option<usize>,
    #[serde(default)]
    from: EventsFrom,
}

/// Why the `mesh` section is invalid. Each variant names the key.
#[derive(Debug, thiserror::Error)]
pub enum InvalidMeshConfig {
    #[error("mesh.{key}: {reason}")]
    Value { key: &'static str, reason: String },
    #[error("mesh.{key}: cannot read {}", path.display())]
    File { key: &'static str, path: PathBuf, source: io::Error },
}

/// Enough for a program that has work to do before it listens, on a busy machine.
fn ready_seconds() -> u64 {
    60
}

/// Enough for a program that does its work before it answers.
fn answer_seconds() -> u64 {
    60
}

/// Nearly every manifest is smaller than this.
fn manifest_bytes_max() -> usize {
    256 * 1024
}

/// The policy of a program whose manifest names none. It is the same for all, so that cores can trust it.
pub fn default_policy() -> Policy {
    Policy { module: include_str!("../../../../../policies/sidecar.rego").to_owned(), data: "{}".to_owned() }
}

// === impl MeshDocument ===

impl MeshDocument {
    /// Refuses the keys whose values a format's description decides.
    fn check_format(&self) -> Result<(), InvalidMeshConfig> {
        let keys = [
            ("media_types", !matches!(&self.media_types, Listed::Here(types) if types.is_empty())),
            ("policy", self.policy.is_some()),
            ("policy_data", self.policy_data.is_some()),
            ("events", self.events.is_some()),
            ("repositories", !self.repositories.is_empty()),
            ("subscribe", self.subscribe.is_some()),
            ("backfill", self.backfill),
            ("kinds", !self.kinds.is_empty()),
        ];
        let reason = "with `format`, the sidecar decides this; remove the key".to_owned();
        match keys.into_iter().find(|(_, is_set)| *is_set && self.format.is_some()) {
            Some((key, _)) => Err(InvalidMeshConfig::Value { key, reason }),
            None => Ok(()),
        }
    }

    /// How many events the program takes at once, if it says so.
    pub(crate) fn events_concurrency(&self) -> Option<usize> {
        self.events.as_ref()?.table()?.concurrency
    }

    /// The files that it names, which lead from `directory`.
    pub(crate) fn files(&self, directory: &Path) -> Vec<PathBuf> {
        let media_types = match &self.media_types {
            Listed::Here(_) => None,
            Listed::File(path) => Some(path),
        };
        self.policy
            .iter()
            .chain(&self.policy_data)
            .chain(media_types)
            .map(|path| directory.join(path))
            .collect()
    }
}

// === impl MeshConfig ===

impl MeshConfig {
    /// Reads `document`, the `mesh` section of the manifest of `program`, and the files that it names, relative to
    /// `directory`.
    pub fn read(document: MeshDocument, program: &str, directory: &Path) -> Result<Self, InvalidMeshConfig> {
        document.check_format()?;
        let MeshDocument {
            plugin,
            version,
            media_types,
            kinds,
            repositories,
            subscribe,
            backfill,
            policy,
            policy_data,
            address,
            health,
            probes: _,
            events,
            ready_seconds,
            format,
        } = document;
        let name = plugin.unwrap_or_else(|| program.to_owned());
        let failures = events.as_ref().map(EventsDocument::failures).unwrap_or_default();
        let mut policy = read_policy(policy, policy_data, directory)?;
        if let Some(subscription) = subscribe {
            policy.data = subscribed(&subscription, &policy.data, events.is_some())?;
        }
        if let Some(EventsTable { from, .. }) = events.as_ref().and_then(EventsDocument::table) {
            let invalid = |reason| InvalidMeshConfig::Value { key: "events.from", reason };
            policy.data = from.add_to(&policy.data).map_err(invalid)?;
        }
        let declaration = Declaration {
            name: parse::<PluginName>("plugin", &name)?,
            version: parse::<Version>("version", &version)?,
            media_types: each("media_types", &media_types.read("media_types", directory)?)?,
            kinds,
            repositories: each("repositories", &repositories)?,
            backfill,
            failures,
            policy,
        };
        let invalid = |reason| InvalidMeshConfig::Value { key: "format", reason };
        let declaration = match format {
            Some(format) => format.description(&declaration).declaration().map_err(invalid)?,
            None => declaration,
        };
        let ready_max = Duration::from_secs(ready_seconds);
        let health = health.map(|path| path_of("health", &path)).transpose()?;
        let events = events.map(EventsDocument::read).transpose()?;
        Ok(Self { declaration, address, health, events, ready_max })
    }
}

/// Returns the policy's data with the subscription in them.
fn subscribed(
    subscription: &Subscription,
    data: &str,
    has_events: bool,
) -> Result<String, InvalidMeshConfig> {
    let invalid = |reason| InvalidMeshConfig::Value { key: "subscribe", reason };
    if !has_events {
        return Err(invalid(
            "set `mesh.events` to the path at which the program takes its events".to_owned(),
        ));
    }
    subscription.add_to(data).map_err(invalid)
}

fn read_policy(
    module: Option<PathBuf>,
    data: Option<PathBuf>,
    directory: &Path,
) -> Result<Policy, InvalidMeshConfig> {
    let text = |key, path: Option<PathBuf>, otherwise: &str| match path {
        Some(path) => read(key, &directory.join(path)),
        None => Ok(otherwise.to_owned()),
    };
    let default = default_policy();
    Ok(Policy {
        module: text("policy", module, &default.module)?,
        data: text("policy_data", data, &default.data)?,
    })
}

fn read(key: &'static str, path: &Path) -> Result<String, InvalidMeshConfig> {
    gossamer_disk::text::read(path).map_err(|source| InvalidMeshConfig::File {
        key,
        path: path.to_owned(),
        source,
    })
}

fn parse<T: std::str::FromStr<Err: std::fmt::Display>>(
    key: &'static str,
    text: &str,
) -> Result<T, InvalidMeshConfig> {
    text.parse()
        .map_err(|error: T::Err| InvalidMeshConfig::Value { key, reason: format!("{text:?}: {error}") })
}

fn each<T: std::str::FromStr<Err: std::fmt::Display>>(
    key: &'static str,
    texts: &[String],
) -> Result<Vec<T>, InvalidMeshConfig> {
    texts.iter().map(|text| parse(key, text)).collect()
}

fn path_of(key: &'static str, text: &str) -> Result<PathAndQuery, InvalidMeshConfig> {
    if text.starts_with('/') {
        return parse(key, text);
    }
    Err(InvalidMeshConfig::Value { key, reason: format!("{text:?}: a path must begin with a slash") })
}

// === impl Listed ===

impl Default for Listed {
    fn default() -> Self {
        Self::Here(Vec::new())
    }
}

impl Listed {
    /// Ignores empty lines and those that begin with `#`.
    fn read(self, key: &'static str, directory: &Path) -> Result<Vec<String>, InvalidMeshConfig> {
        let path = match self {
            Self::Here(items) => return Ok(items),
            Self::File(path) => path,
        };
        let text = read(key, &directory.join(path))?;
        let lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
        Ok(lines.map(str::to_owned).collect())
    }
}

// === impl EventsDocument ===

/// Not `untagged`, whose error does not name the wrong key.
impl TryFrom<serde_json::Value> for EventsDocument {
    type Error = String;

    fn try_from(value: serde_json::Value) -> Result<Self, String> {
        match value.as_str() {
            Some(path) => Ok(Self::Path(path.to_owned())),
            None => {
                serde_json::from_value(value).map(Self::Table).map_err(|error| format!("events: {error}"))
            }
        }
    }
}

impl EventsDocument {
    fn table(&self) -> Option<&EventsTable> {
        match self {
            Self::Path(_) => None,
            Self::Table(table) => Some(table),
        }
    }

    fn failures(&self) -> FailurePolicy {
        match self {
            Self::Path(_) => FailurePolicy::default(),
            Self::Table(EventsTable { attempts, then, .. }) => {
                FailurePolicy { attempts_max: *attempts, then: *then, ..FailurePolicy::default() }
            }
        }
    }

    fn read(self) -> Result<EventsAt, InvalidMeshConfig> {
        if let Some(concurrency) = self.table().and_then(|table| table.concurrency)
            && !(1..=EVENTS_CONCURRENCY_MAX).contains(&concurrency)
        {
            let reason = format!("{concurrency} is not from 1 to {EVENTS_CONCURRENCY_MAX}");
            return Err(InvalidMeshConfig::Value { key: "events.concurrency", reason });
        }
        let (path, mode, manifest_bytes_max, answer_seconds) = match self {
            Self::Path(path) => (path, Mode::default(), manifest_bytes_max(), answer_seconds()),
            Self::Table(EventsTable { path, mode, manifest_bytes_max, answer_seconds, .. }) => {
                (path, mode, manifest_bytes_max, answer_seconds)
            }
        };
        let path = path_of("events", &path)?;
        Ok(EventsAt { path, mode, manifest_bytes_max, answer_max: Duration::from_secs(answer_seconds) })
    }
}

#[cfg(test)]
mod tests;
