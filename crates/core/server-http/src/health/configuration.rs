//! What `gossamer doctor` needs to know about the configuration that is in force.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use gossamer_oci::Digest;
use gossamer_wire::Finding;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// Less than another core waits for the findings of this one.
const READ_MAX: Duration = Duration::from_millis(2_500);

/// The configuration that a core has adopted. The methods read files, and block for that.
pub trait Configuration: Send + Sync {
    /// Where what is in force is not what the files say.
    fn findings(&self) -> Vec<Finding>;

    /// Digests of the settings that all cores must share, by their keys. Those that are unknown are left out.
    fn shared(&self) -> BTreeMap<String, Digest>;
}

/// What is wrong with the configuration and the log of this core.
pub async fn own_findings(configuration: Arc<dyn Configuration>) -> Vec<Finding> {
    let read = timeout(READ_MAX, spawn_blocking(move || configuration.findings())).await;
    let mut findings = read.ok().and_then(Result::ok).unwrap_or_else(|| {
        let evidence =
            "the core could not read its configuration and the files that it names in time".to_owned();
        vec![Finding::new("member-unchecked", vec![evidence], "Check their disks, and ask again.")]
    });
    findings.extend(gossamer_node::log::findings());
    findings
}

/// [`Configuration::shared`], or nothing if the files cannot be read in time, which [`own_findings`] reports.
pub(crate) async fn shared_settings(configuration: Arc<dyn Configuration>) -> BTreeMap<String, Digest> {
    let read = timeout(READ_MAX, spawn_blocking(move || configuration.shared())).await;
    read.ok().and_then(Result::ok).unwrap_or_default()
}
