//! The configuration of all sinks of a mesh.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use gossamer_events::SubscriberName;
use gossamer_oci::PluginName;
use serde::Deserialize;

use crate::nats::NatsConfig;

/// The name of a sink. It follows the same rules as the names of plugins.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize)]
#[serde(try_from = "String")]
pub struct SinkName(PluginName);

/// The `[[nats]]` of a configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Config {
    pub nats: Vec<NatsConfig>,
}

/// Why the sinks of a configuration cannot be used together.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidSinks {
    #[error("two sinks are named {0}: each needs a unique name, which identifies its cursors")]
    SameName(SinkName),
    #[error("{0}: certificate_file and key_file must be set together")]
    HalfACertificate(SinkName),
    #[error("{0}: timeout_ms must be at least 1")]
    NoTime(SinkName),
    #[error("there are more than {SINKS_MAX} sinks")]
    TooMany,
}

/// Limited because each sink keeps its lanes in memory.
const SINKS_MAX: usize = 64;

// === impl Config ===

impl Config {
    /// Checks conditions that involve several keys. Files are checked when a sink is opened.
    pub fn check(&self) -> Result<(), InvalidSinks> {
        let mut names = BTreeSet::new();
        for NatsConfig { name, timeout_ms, .. } in &self.nats {
            if !names.insert(name) {
                return Err(InvalidSinks::SameName(name.clone()));
            }
            if *timeout_ms == 0 {
                return Err(InvalidSinks::NoTime(name.clone()));
            }
        }
        if names.len() > SINKS_MAX {
            return Err(InvalidSinks::TooMany);
        }
        let half = self.nats.iter().find(|sink| sink.certificate_file.is_some() != sink.key_file.is_some());
        half.map_or(Ok(()), |sink| Err(InvalidSinks::HalfACertificate(sink.name.clone())))
    }
}

// === impl SinkName ===

impl SinkName {
    /// The name of the sink's lanes and cursors.
    pub fn subscriber(&self) -> SubscriberName {
        SubscriberName::sink(&self.0)
    }

    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }
}

impl FromStr for SinkName {
    type Err = gossamer_oci::InvalidPluginName;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.parse().map(Self)
    }
}

impl TryFrom<String> for SinkName {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse().map_err(|_| {
            format!("{text:?}: a name must have 1 to 40 lower-case letters, digits and inner hyphens")
        })
    }
}

impl fmt::Display for SinkName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Debug for SinkName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.as_str())
    }
}

#[cfg(test)]
mod tests;
