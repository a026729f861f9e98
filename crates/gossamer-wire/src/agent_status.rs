//! What an agent tells cores: what it may run, how far the catalog's plugins have come, and their logs.

use std::collections::BTreeMap;

use bytes::Bytes;
use gossamer_oci::PluginName;

use crate::codec::{self, invalid, parse};
use crate::error::InvalidMessage;
use crate::proto::mesh::v1 as proto;

/// As much as one call carries.
const BYTES_MAX: usize = 4 << 20;

/// The answer to [`crate::method::AGENT_STATUS`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AgentStatus {
    pub name: String,
    /// Such as `linux/amd64`.
    pub platform: String,
    pub runs_catalog_plugins: bool,
    /// The patterns in its certificate.
    pub grant: Vec<String>,
    /// The names that its configuration file takes.
    pub file_plugins: Vec<String>,
    pub plugins: Vec<AssignmentStatus>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AssignmentStatus {
    pub plugin: PluginName,
    /// The revision of the resource that the state is about.
    pub revision: u64,
    pub state: AssignmentState,
    pub reason: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AssignmentState {
    Starting,
    Serving,
    /// It serves beside the earlier version, which is pinned.
    Trial,
    Failed,
    /// The agent's configuration file has a process of this name.
    Overridden,
    /// It is no longer assigned, and some process still runs.
    Stopping,
}

/// The request of [`crate::method::LOG`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogRequest {
    pub plugin: PluginName,
    /// Where to go on in the log of each instance.
    pub offsets: BTreeMap<u16, u64>,
    /// How much to take from the end of any other instance's log.
    pub tail_bytes: u64,
}

/// The answer to [`crate::method::LOG`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogPieces {
    pub pieces: Vec<LogPiece>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogPiece {
    pub instance: u16,
    /// Whole lines.
    pub text: String,
    /// The offset at which the log goes on.
    pub next: u64,
}

impl AgentStatus {
    pub fn encode(&self) -> Bytes {
        let Self { name, platform, runs_catalog_plugins, grant, file_plugins, plugins } = self.clone();
        let plugins = plugins.into_iter().map(Into::into).collect();
        codec::encode(&proto::AgentStatus {
            name,
            platform,
            runs_catalog_plugins,
            grant,
            file_plugins,
            plugins,
        })
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, InvalidMessage> {
        let proto::AgentStatus { name, platform, runs_catalog_plugins, grant, file_plugins, plugins } =
            codec::decode(bytes, BYTES_MAX)?;
        let plugins = plugins.into_iter().map(TryInto::try_into).collect::<Result<_, _>>()?;
        Ok(Self { name, platform, runs_catalog_plugins, grant, file_plugins, plugins })
    }
}

impl From<AssignmentStatus> for proto::AssignmentStatus {
    fn from(AssignmentStatus { plugin, revision, state, reason }: AssignmentStatus) -> Self {
        Self {
            plugin: plugin.to_string(),
            revision,
            state: state.as_str().to_owned(),
            reason: reason.as_deref().map(codec::cut).unwrap_or_default(),
        }
    }
}

impl TryFrom<proto::AssignmentStatus> for AssignmentStatus {
    type Error = InvalidMessage;

    fn try_from(wire: proto::AssignmentStatus) -> Result<Self, InvalidMessage> {
        let proto::AssignmentStatus { plugin, revision, state, reason } = wire;
        Ok(Self {
            plugin: parse("plugin", &plugin)?,
            revision,
            state: AssignmentState::named(&state),
            reason: (!reason.is_empty()).then_some(reason),
        })
    }
}

impl AssignmentState {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Starting => "starting",
            Self::Serving => "serving",
            Self::Trial => "trial",
            Self::Failed => "failed",
            Self::Overridden => "overridden",
            Self::Stopping => "stopping",
        }
    }

    /// A state that only a later release knows is taken for neither a success nor a failure.
    pub fn named(word: &str) -> Self {
        let others = [Self::Serving, Self::Trial, Self::Failed, Self::Overridden, Self::Stopping];
        others.into_iter().find(|state| state.as_str() == word).unwrap_or(Self::Starting)
    }
}

impl LogRequest {
    pub fn encode(&self) -> Bytes {
        let Self { plugin, offsets, tail_bytes } = self;
        let offsets = offsets.iter().map(|(instance, offset)| (u32::from(*instance), *offset)).collect();
        codec::encode(&proto::LogRequest { plugin: plugin.to_string(), offsets, tail_bytes: *tail_bytes })
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, InvalidMessage> {
        let proto::LogRequest { plugin, offsets, tail_bytes } = codec::decode(bytes, BYTES_MAX)?;
        let offsets = offsets.into_iter().map(|(number, offset)| Ok((instance(number)?, offset)));
        let offsets = offsets.collect::<Result<_, InvalidMessage>>()?;
        Ok(Self { plugin: parse("plugin", &plugin)?, offsets, tail_bytes })
    }
}

impl LogPieces {
    pub fn encode(&self) -> Bytes {
        let pieces = self.pieces.iter().cloned().map(|LogPiece { instance, text, next }| proto::LogPiece {
            instance: instance.into(),
            text,
            next,
        });
        codec::encode(&proto::LogPieces { pieces: pieces.collect() })
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, InvalidMessage> {
        let proto::LogPieces { pieces } = codec::decode(bytes, BYTES_MAX)?;
        let pieces = pieces.into_iter().map(|proto::LogPiece { instance: number, text, next }| {
            Ok(LogPiece { instance: instance(number)?, text, next })
        });
        Ok(Self { pieces: pieces.collect::<Result<_, InvalidMessage>>()? })
    }
}

fn instance(number: u32) -> Result<u16, InvalidMessage> {
    number.try_into().map_err(|error| invalid("instance", error))
}
