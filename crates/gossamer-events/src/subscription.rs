//! What a plugin subscribes to besides what it claims, and how an operator limits that. Pure.
//!
//! A subscription is a key in the data of the plugin's policy. So cores store, compare and roll it out with the policy,
//! also those cores that do not know subscriptions.

mod media_pattern;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use gossamer_oci::PluginName;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

pub use self::media_pattern::{InvalidMediaPattern, MediaPattern};
use crate::{Head, RepositoryPattern};

/// The key in a policy's data.
pub const KEY: &str = "dev.gossamer.subscribe";

/// A key of its own, since it also applies to a plugin without a subscription.
const FROM_KEY: &str = "dev.gossamer.events.from";

/// In one list. Patterns are tried one after the other for every event.
const PATTERNS_MAX: usize = 64;

/// In [`Limits`], for the plugins that have no limit of their own.
const OTHER_PLUGINS: &str = "*";

/// The events that a plugin wants. An event must match both lists; an empty list matches everything.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default, expecting = "a table with media_types, repositories or derived")]
pub struct Subscription {
    pub media_types: Vec<MediaPattern>,
    pub repositories: Vec<RepositoryPattern>,
    /// Whether it wants what formats keep for themselves, such as indexes.
    pub derived: bool,
}

/// What an operator lets a plugin subscribe to. An empty list allows nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default, expecting = "a table with media_types or repositories")]
pub struct Limit {
    pub media_types: Option<Vec<MediaPattern>>,
    pub repositories: Option<Vec<RepositoryPattern>>,
}

/// The limits by the name of the plugin.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(try_from = "BTreeMap<String, Limit>")]
pub struct Limits(BTreeMap<String, Limit>);

/// A subscription as it is in force.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subscribed {
    pub subscription: Subscription,
    pub limit: Limit,
}

/// Where the events of a plugin begin that the cores do not know yet.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EventsFrom {
    /// The oldest event that is still in the log.
    #[default]
    Log,
    /// The first event after the plugin has joined.
    Now,
}

/// Only the key of the subscription is read from a policy's data, which may be large.
#[derive(Deserialize)]
struct Data {
    #[serde(rename = "dev.gossamer.subscribe")]
    subscription: Option<Subscription>,
}

// === impl Subscription ===

impl Default for Subscription {
    fn default() -> Self {
        Self { media_types: Vec::new(), repositories: Vec::new(), derived: true }
    }
}

impl Subscription {
    /// The subscription in the data of a policy, if they have one.
    pub fn of_data(data: &str) -> Result<Option<Self>, String> {
        if !data.contains(KEY) {
            return Ok(None);
        }
        let Data { subscription } =
            serde_json::from_str(data).map_err(|error| format!("{KEY} in the data: {error}"))?;
        subscription.iter().try_for_each(Self::check)?;
        Ok(subscription)
    }

    /// Returns the data of a policy with this subscription in them.
    pub fn add_to(&self, data: &str) -> Result<String, String> {
        self.check()?;
        add_key(data, KEY, self)
    }

    fn check(&self) -> Result<(), String> {
        if self.media_types.len().max(self.repositories.len()) > PATTERNS_MAX {
            return Err(format!("a subscription has at most {PATTERNS_MAX} patterns in each list"));
        }
        Ok(())
    }
}

// === impl EventsFrom ===

impl EventsFrom {
    /// What the data of a policy say.
    pub fn of_data(data: &str) -> Result<Self, String> {
        if !data.contains(FROM_KEY) {
            return Ok(Self::default());
        }
        let invalid = |error: serde_json::Error| format!("{FROM_KEY} in the data: {error}");
        let document: Value = serde_json::from_str(data).map_err(invalid)?;
        document.get(FROM_KEY).map_or(Ok(Self::default()), Self::deserialize).map_err(invalid)
    }

    /// Returns the data of a policy that say this. The default leaves them as they are, and so the policy's digest.
    pub fn add_to(self, data: &str) -> Result<String, String> {
        match self {
            Self::Log => Ok(data.to_owned()),
            Self::Now => add_key(data, FROM_KEY, &self),
        }
    }
}

fn add_key(data: &str, key: &str, value: &impl Serialize) -> Result<String, String> {
    let mut document: Map<String, Value> = match data.trim() {
        "" => Map::new(),
        text => serde_json::from_str(text)
            .map_err(|error| format!("the policy's data must be a JSON object: {error}"))?,
    };
    let value = serde_json::to_value(value).map_err(|error| error.to_string())?;
    if document.insert(key.to_owned(), value).is_some() {
        return Err(format!("the policy's data have {key} already; keep only one of the two"));
    }
    Ok(Value::Object(document).to_string())
}

// === impl Limits ===

impl Limits {
    pub fn of(&self, plugin: &PluginName) -> Limit {
        self.0.get(plugin.as_str()).or_else(|| self.0.get(OTHER_PLUGINS)).cloned().unwrap_or_default()
    }
}

impl TryFrom<BTreeMap<String, Limit>> for Limits {
    type Error = String;

    fn try_from(limits: BTreeMap<String, Limit>) -> Result<Self, String> {
        match limits.keys().find(|key| *key != OTHER_PLUGINS && key.parse::<PluginName>().is_err()) {
            Some(key) => Err(format!("{key:?} is neither the name of a plugin nor \"{OTHER_PLUGINS}\"")),
            None => Ok(Self(limits)),
        }
    }
}

// === impl Subscribed ===

impl Subscribed {
    /// Whether the patterns match the event. `name` is its repository as users name it, such as `npm/shop`.
    pub fn matches(&self, head: &Head, name: &str) -> bool {
        let Subscription { media_types, repositories, derived: _ } = &self.subscription;
        let is_wanted = (media_types.is_empty() || has_media_type(media_types, head))
            && (repositories.is_empty() || has_repository(repositories, head, name));
        is_wanted && self.is_allowed(head, name)
    }

    /// Whether the operator's limit lets the plugin have the event.
    pub fn is_allowed(&self, head: &Head, name: &str) -> bool {
        let Limit { media_types, repositories } = &self.limit;
        media_types.as_ref().is_none_or(|allowed| has_media_type(allowed, head))
            && repositories.as_ref().is_none_or(|allowed| has_repository(allowed, head, name))
    }
}

/// The deletion of a repository has no media type, and may have removed artifacts of any.
fn has_media_type(patterns: &[MediaPattern], head: &Head) -> bool {
    patterns.iter().any(|pattern| head.media_type.as_ref().is_none_or(|own| pattern.matches(own)))
}

/// A pattern may name `npm/shop`, `artifacts/npm/shop`, or the part `artifacts/npm/shop/files`.
fn has_repository(patterns: &[RepositoryPattern], head: &Head, name: &str) -> bool {
    let stored = head.repository.as_str();
    let long = head.repository.plugin().and_then(|_| stored.get(.."artifacts/".len() + name.len()));
    let names = [name, long.unwrap_or(stored), stored];
    patterns.iter().any(|pattern| names.iter().any(|name| pattern.matches_name(name)))
}
