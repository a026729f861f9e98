//! What agents and guards need to know while two versions of a plugin run.

use std::collections::BTreeMap;

use bytes::Bytes;
use gossamer_oci::PluginName;
use semver::Version;

use crate::NodeId;
use crate::codec::{self, parse, parse_optional};
use crate::error::InvalidMessage;
use crate::proto::mesh::v1 as proto;

/// Ten thousand instances.
const BYTES_MAX: usize = 1024 * 1024;

/// The answer to [`crate::method::ROLLOUTS`].
pub type Rollouts = BTreeMap<PluginName, Rollout>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rollout {
    /// Of the plan. Where cores differ, the higher one will hold.
    pub generation: u64,
    pub pin: Option<Version>,
    pub canary: Option<Version>,
    pub rolled_back: Option<Version>,
    pub instances: BTreeMap<NodeId, Version>,
}

/// The attempts of an instance at its events since it started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EventTally {
    pub attempts: u64,
    pub failures: u64,
}

pub fn encode(rollouts: &Rollouts) -> Bytes {
    let text = |version: &Option<Version>| version.as_ref().map(Version::to_string).unwrap_or_default();
    let wire = |Rollout { generation, pin, canary, rolled_back, instances }: &Rollout| proto::PluginRollout {
        generation: *generation,
        pin: text(pin),
        canary: text(canary),
        rolled_back: text(rolled_back),
        instances: instances.iter().map(|(node, version)| (node.to_string(), version.to_string())).collect(),
    };
    let plugins = rollouts.iter().map(|(plugin, rollout)| (plugin.to_string(), wire(rollout))).collect();
    codec::encode(&proto::PluginRollouts { plugins })
}

pub fn decode(bytes: &[u8]) -> Result<Rollouts, InvalidMessage> {
    let proto::PluginRollouts { plugins } = codec::decode(bytes, BYTES_MAX)?;
    let rollouts = plugins.iter().map(|(plugin, wire)| {
        let instances = wire
            .instances
            .iter()
            .map(|(node, version)| Ok((parse("instances", node)?, parse("instances", version)?)));
        let rollout = Rollout {
            generation: wire.generation,
            pin: parse_optional("pin", &wire.pin)?,
            canary: parse_optional("canary", &wire.canary)?,
            rolled_back: parse_optional("rolled_back", &wire.rolled_back)?,
            instances: instances.collect::<Result<_, InvalidMessage>>()?,
        };
        Ok((parse("plugins", plugin)?, rollout))
    });
    rollouts.collect()
}

impl EventTally {
    pub fn append_to(self, report: &[u8]) -> Bytes {
        let Self { attempts, failures } = self;
        [report, &codec::encode(&proto::EventTally { attempts, failures })].concat().into()
    }

    /// Zero if the instance counts nothing.
    pub fn of_report(report: &[u8]) -> Result<Self, InvalidMessage> {
        let proto::EventTally { attempts, failures } = codec::decode(report, BYTES_MAX)?;
        Ok(Self { attempts, failures })
    }
}
