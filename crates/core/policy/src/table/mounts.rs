//! Hosts and path prefixes that an operator has assigned to a plugin.

use std::cmp::Reverse;

use gossamer_oci::PluginName;
use serde::{Deserialize, Serialize};

use super::Request;

/// Requests to this host and below this prefix belong to this plugin. At least one of the two should be given.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Mount {
    /// The host name that leads to the plugin, without a port and in any case. Without it, every host matches. Example:
    /// `"rpms.example.org"`.
    #[serde(default)]
    pub host: Option<String>,
    /// The beginning of the paths that lead to the plugin: `/rpms` covers `/rpms/a`, but not `/rpms2`. Without it,
    /// every path matches. Example: `"/rpms/"`.
    #[serde(default)]
    pub prefix: Option<String>,
    /// The plugin that answers at this `host`, below this `prefix`, or both. It also still answers below
    /// `/artifacts/PLUGIN/`. Example: `"yum"`.
    pub plugin: PluginName,
    /// One repository of the plugin, to which the mount then leads. It also answers at the paths that Nexus and
    /// Artifactory have below a repository. Example: `"team"`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repository: Option<gossamer_oci::RepositoryName>,
}

impl Mount {
    pub(super) fn covers(&self, request: &Request<'_>) -> bool {
        let host = self.host.as_ref().is_none_or(|host| host.eq_ignore_ascii_case(request.host));
        let prefix = self.prefix.as_ref().is_none_or(|prefix| is_below(request.path, prefix));
        host && prefix
    }

    fn is_empty(&self) -> bool {
        self.host.is_none() && self.prefix.is_none()
    }
}

fn is_below(path: &str, prefix: &str) -> bool {
    let prefix = prefix.trim_end_matches('/');
    path.strip_prefix(prefix).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Sorts mounts by specificity: those with a host first, then by length of the prefix. Drops mounts that match
/// everything.
pub(super) fn in_order(mounts: impl IntoIterator<Item = Mount>) -> Vec<Mount> {
    let mut mounts: Vec<Mount> = mounts.into_iter().filter(|mount| !mount.is_empty()).collect();
    mounts.sort_by_cached_key(|mount| {
        let prefix = mount.prefix.as_ref().map_or(0, String::len);
        let plugin = mount.plugin.clone();
        (Reverse(mount.host.is_some()), Reverse(prefix), mount.host.clone(), mount.prefix.clone(), plugin)
    });
    mounts
}
