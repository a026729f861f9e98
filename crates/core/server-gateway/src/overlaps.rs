//! Finds plugins that conflict with each other, whenever what is routed or held back changes.

use std::collections::BTreeMap;
use std::sync::Arc;

use gossamer_oci::{Digest, MediaType, PluginName};
use gossamer_policy::{Conflict, Input, Overlap, Party, Policies};
use gossamer_server_base::tracing::warn;
use gossamer_server_routing::decisions::Decisions;
use gossamer_server_routing::directory::{Active, Directory, Held, Snapshot};
use tokio_util::sync::CancellationToken;

use crate::gateway::Gateway;

/// How many recorded requests each policy is evaluated with.
const RECORDED_MAX: usize = 64;

/// How many pairs that claim one media type are compared. Each costs as much as scanning a whole plugin.
const PAIRS_MAX: usize = 32;

/// Operators know these lines as those of the directory.
const LOG_TARGET: &str = "gossamer_server::directory::overlaps";

/// The task that scans.
pub struct Scanner {
    directory: Directory,
    policies: Policies,
    decisions: Arc<Decisions>,
}

/// Two plugins that claim one media type. Where only one may have it, the plugin that was given it comes first.
struct Claimants<'a> {
    media_type: &'a MediaType,
    pair: [&'a Active; 2],
}

/// What a scan depends on, apart from recorded requests: what each plugin is routed by, and which plugins claim the
/// same type.
type ScanInputs = (BTreeMap<PluginName, Digest>, BTreeMap<PairKey, MediaType>);

/// Two plugins, each with its policy.
type PairKey = [(PluginName, Digest); 2];

// === impl Scanner ===

impl Scanner {
    /// Scans what this gateway routes.
    pub fn of(gateway: &Gateway) -> Self {
        Self {
            directory: gateway.directory.clone(),
            policies: gateway.policies.clone(),
            decisions: Arc::clone(&gateway.decisions),
        }
    }

    /// Scans after every change, until `closing` is cancelled.
    pub async fn run(self, closing: CancellationToken) {
        let mut snapshots = self.directory.watch();
        let mut seen = ScanInputs::default();
        loop {
            let snapshot = Arc::clone(&snapshots.borrow_and_update());
            let now = scan_inputs(&snapshot);
            if now != seen {
                let scan = self.scan(&snapshot).await;
                metrics::gauge!("gossamer_policy_overlaps").set(scan.len() as f64);
                for overlap in &scan {
                    let example = overlap.witness();
                    warn!(target: LOG_TARGET, %example, "{overlap}; `gossamer policy list` shows the rules");
                }
                self.directory.publish_overlaps(scan);
                seen = now;
            }
            match closing.run_until_cancelled(snapshots.changed()).await {
                Some(Ok(())) => {}
                Some(Err(_)) | None => return,
            }
        }
    }

    async fn scan(&self, snapshot: &Snapshot) -> Vec<Overlap> {
        let active = snapshot.plugins().values().filter_map(|plugin| plugin.active.as_ref());
        let parties: Vec<Party> = active.map(|active| self.party(active)).collect();
        let mut scan = self.policies.trespasses_among(&parties).await;
        for Claimants { media_type, pair } in contested(snapshot).into_values().take(PAIRS_MAX) {
            let [first, second] = pair.map(|active| self.party(active));
            scan.extend(self.policies.contest([&first, &second], media_type).await);
        }
        scan
    }

    fn party(&self, active: &Active) -> Party {
        let plugin = &active.announcement.plugin;
        let trails = self.decisions.trails(plugin, RECORDED_MAX);
        Party {
            plugin: plugin.clone(),
            policy: Arc::clone(&active.policy),
            media_types: active.announcement.media_types.iter().cloned().collect(),
            recorded: trails.iter().map(|trail| Input::clone(&trail.input)).collect(),
        }
    }
}

fn scan_inputs(snapshot: &Snapshot) -> ScanInputs {
    let plugins = snapshot.plugins().iter();
    let active =
        plugins.filter_map(|(name, plugin)| Some((name.clone(), plugin.active.as_ref()?.policy_digest)));
    let contested =
        contested(snapshot).into_iter().map(|(key, claimants)| (key, claimants.media_type.clone()));
    (active.collect(), contested.collect())
}

/// Returns the plugins that are held back, with the plugins that hold them back, and otherwise those that claim the
/// same type. One media type stands for all that a pair shares.
fn contested(snapshot: &Snapshot) -> BTreeMap<PairKey, Claimants<'_>> {
    let active = |name: &PluginName| snapshot.plugins().get(name)?.active.as_ref();
    let held = snapshot.plugins().values().flat_map(|plugin| &plugin.held);
    let held = held.filter_map(|Held { active: claimant, obstacle }| {
        Some(Claimants { media_type: &obstacle.media_type, pair: [active(&obstacle.holder)?, claimant] })
    });
    let routed = snapshot.conflicts().iter().filter_map(|conflict| match conflict {
        Conflict::MediaType { media_type, plugins } => {
            let mut claimants = plugins.iter().filter_map(active);
            Some(Claimants { media_type, pair: [claimants.next()?, claimants.next()?] })
        }
        Conflict::Version { .. } => None,
    });
    let name = |active: &Active| (active.announcement.plugin.clone(), active.policy_digest);
    held.chain(routed).map(|claimants| (claimants.pair.map(name), claimants)).collect()
}
