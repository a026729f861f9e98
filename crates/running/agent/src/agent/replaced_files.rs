//! Restarts a confined process when a file of its settings, such as a signing key, was replaced by a rename. The
//! process has a mount of the earlier file, and would go on reading that.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tracing::info;

use super::{Agent, Target, Verb};
use crate::confinement::Confining;
use crate::supervision::State;

const LOOK_EVERY: Duration = Duration::from_secs(5);

pub(super) async fn follow(agent: Agent, confining: Confining) {
    // If a restart has not helped, another would not either.
    let mut handled = BTreeMap::new();
    while let Ok(report) = agent.report().await {
        for entry in report.processes {
            let files = confining.files_of_settings(&entry.seat.process);
            let Some(pid) = entry.pid.filter(|_| entry.state == State::Running && !files.is_empty()) else {
                continue;
            };
            let root = PathBuf::from(format!("/proc/{pid}/root"));
            let compare =
                move || files.iter().filter_map(|file| replacement(&root, file)).collect::<Vec<_>>();
            let replaced = tokio::task::spawn_blocking(compare).await.unwrap_or_default();
            let is_new = handled.insert(entry.seat.clone(), replaced.clone()).as_ref() != Some(&replaced);
            if is_new && let Some((file, _)) = replaced.first() {
                info!(seat = %entry.seat, file = %file.display(), "Restarting a process whose file was replaced");
                let target = Target { process: entry.seat.process, instance: Some(entry.seat.instance) };
                drop(agent.act(Verb::Restart, target).await);
            }
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// The path and the inode of a file, if a process with this root directory sees another there. Blocks.
fn replacement(root: &Path, named: &Path) -> Option<(PathBuf, u64)> {
    let file = named.canonicalize().ok()?;
    let current = file.metadata().ok()?.ino();
    let is_replaced = match root.join(file.strip_prefix("/").ok()?).metadata() {
        Ok(seen) => seen.ino() != current,
        // A link now leads to a file that the process was not given.
        Err(error) => error.kind() == std::io::ErrorKind::NotFound && file != named && root.exists(),
    };
    is_replaced.then_some((file, current))
}
