//! What cores tell agents about the catalog's plugins: which to run, and the content of their archives.

use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZeroU16;

use bytes::Bytes;
use gossamer_oci::{Digest, PluginName};
use semver::Version;

use crate::codec::{self, invalid, parse};
use crate::error::InvalidMessage;
use crate::proto::mesh::v1 as proto;

/// As much as one call carries. Cores keep all plugins together below it.
const BYTES_MAX: usize = 4 << 20;

/// For the thousand plugins that a catalog may have.
const REQUEST_BYTES_MAX: usize = 256 << 10;

/// The request of [`crate::method::ASSIGNMENTS`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AssignmentsRequest {
    pub agent: String,
    /// The archive of each plugin that has last served on this agent.
    pub served: BTreeMap<PluginName, Digest>,
}

/// All that one catalog wants one agent to run. Agents store it in this encoding.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assignments {
    /// Tells the catalogs of cores apart that do not share one.
    pub catalog: String,
    pub plugins: Vec<Assignment>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assignment {
    pub plugin: PluginName,
    /// The revision of the resource.
    pub revision: u64,
    pub instances: NonZeroU16,
    /// None for a bundled plugin.
    pub archive: Option<Archive>,
    pub variables: BTreeMap<String, String>,
    /// By the names of their variables.
    pub secrets: BTreeMap<String, AssignedSecret>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Archive {
    pub digest: Digest,
    pub version: Version,
    /// Such as `linux/amd64`. None if the program runs anywhere.
    pub platform: Option<String>,
    pub media_types: Vec<String>,
}

#[derive(Clone, PartialEq, Eq)]
pub struct AssignedSecret {
    /// It changes with the value, and tells nothing about it.
    pub id: String,
    /// None if none was set, or if the core cannot open it.
    pub value: Option<String>,
}

/// The request of [`crate::method::ARCHIVE`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchiveRequest {
    pub plugin: PluginName,
    pub digest: Digest,
    pub offset: u64,
}

impl AssignmentsRequest {
    pub fn encode(&self) -> Bytes {
        let served = self.served.iter().map(|(plugin, it)| (plugin.to_string(), codec::digest_to_wire(it)));
        codec::encode(&proto::AssignmentsRequest { agent: self.agent.clone(), served: served.collect() })
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, InvalidMessage> {
        let proto::AssignmentsRequest { agent, served } = codec::decode(bytes, REQUEST_BYTES_MAX)?;
        let served = served.iter().map(|(plugin, digest)| {
            Ok((parse("served", plugin)?, codec::digest_from_wire("served", digest)?))
        });
        Ok(Self { agent, served: served.collect::<Result<_, InvalidMessage>>()? })
    }
}

impl Assignments {
    pub fn encode(&self) -> Bytes {
        let Self { catalog, plugins } = self.clone();
        codec::encode(&proto::Assignments { catalog, plugins: plugins.into_iter().map(Into::into).collect() })
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, InvalidMessage> {
        let proto::Assignments { catalog, plugins } = codec::decode(bytes, BYTES_MAX)?;
        let plugins = plugins.into_iter().map(TryInto::try_into).collect::<Result<_, _>>()?;
        Ok(Self { catalog, plugins })
    }
}

impl From<Assignment> for proto::Assignment {
    fn from(assignment: Assignment) -> Self {
        let Assignment { plugin, revision, instances, archive, variables, secrets } = assignment;
        let secrets = secrets.into_iter().map(|(name, AssignedSecret { id, value })| {
            (name, proto::AssignedSecret { id, value: value.unwrap_or_default() })
        });
        Self {
            plugin: plugin.to_string(),
            revision,
            instances: instances.get().into(),
            archive: archive.map(Into::into),
            variables,
            secrets: secrets.collect(),
        }
    }
}

impl TryFrom<proto::Assignment> for Assignment {
    type Error = InvalidMessage;

    fn try_from(wire: proto::Assignment) -> Result<Self, InvalidMessage> {
        let proto::Assignment { plugin, revision, instances, archive, variables, secrets } = wire;
        let instances = u16::try_from(instances).and_then(NonZeroU16::try_from);
        let secrets = secrets.into_iter().map(|(name, proto::AssignedSecret { id, value })| {
            (name, AssignedSecret { id, value: (!value.is_empty()).then_some(value) })
        });
        Ok(Self {
            plugin: parse("plugin", &plugin)?,
            revision,
            instances: instances.map_err(|error| invalid("instances", error))?,
            archive: archive.map(TryInto::try_into).transpose()?,
            variables,
            secrets: secrets.collect(),
        })
    }
}

impl From<Archive> for proto::AssignedArchive {
    fn from(Archive { digest, version, platform, media_types }: Archive) -> Self {
        Self {
            digest: codec::digest_to_wire(&digest),
            version: version.to_string(),
            platform: platform.unwrap_or_default(),
            media_types,
        }
    }
}

impl TryFrom<proto::AssignedArchive> for Archive {
    type Error = InvalidMessage;

    fn try_from(wire: proto::AssignedArchive) -> Result<Self, InvalidMessage> {
        let proto::AssignedArchive { digest, version, platform, media_types } = wire;
        Ok(Self {
            digest: codec::digest_from_wire("digest", &digest)?,
            version: parse("version", &version)?,
            platform: (!platform.is_empty()).then_some(platform),
            media_types,
        })
    }
}

impl fmt::Debug for AssignedSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AssignedSecret").field("id", &self.id).finish_non_exhaustive()
    }
}

impl ArchiveRequest {
    pub fn encode(&self) -> Bytes {
        let Self { plugin, digest, offset } = self;
        let digest = codec::digest_to_wire(digest);
        codec::encode(&proto::ArchiveRequest { plugin: plugin.to_string(), digest, offset: *offset })
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, InvalidMessage> {
        let proto::ArchiveRequest { plugin, digest, offset } = codec::decode(bytes, REQUEST_BYTES_MAX)?;
        let digest = codec::digest_from_wire("digest", &digest)?;
        Ok(Self { plugin: parse("plugin", &plugin)?, digest, offset })
    }
}
