//! The plugin, the repository and the instances that a forwarded request is for.

use gossamer_oci::PluginName;
use gossamer_server_routing::directory::{Instance, Route};

/// Where a policy has sent a request.
#[derive(Clone)]
pub(super) struct Destination<'a> {
    pub(super) plugin: &'a PluginName,
    /// The repository that the policy named.
    pub(super) key: Option<&'a str>,
    /// In the order in which they are tried.
    pub(super) instances: Vec<Instance>,
    /// By which they are ranked again if the owner changes. Without one, the request does not wait for that.
    pub(super) route: Option<&'a Route>,
}
