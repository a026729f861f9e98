//! The addresses of members on disk, so that a node that restarts finds its cluster without a seed.

use std::{
    collections::BTreeMap,
    fs, io,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use gossamer_disk::{Readers, ReplaceOptions};
use gossamer_wire::NodeId;
use tokio::sync::watch;
use tracing::warn;

use crate::membership::REMEMBERED_MAX;

/// The file in the directory of the cluster: a JSON object from node to address.
const FILE: &str = "members.json";

/// How often it is written at most, and how much a crash can lose.
const PAUSE: Duration = Duration::from_secs(1);

/// Where members were last seen.
pub(crate) type Addresses = BTreeMap<NodeId, SocketAddr>;

/// Reads what an earlier run left. A file that cannot be parsed does not keep the node from starting.
pub(crate) fn load(directory: &Path) -> io::Result<Addresses> {
    fs::create_dir_all(directory)?;
    let content = match fs::read(directory.join(FILE)) {
        Ok(content) => content,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Addresses::new()),
        Err(error) => return Err(error),
    };
    match serde_json::from_slice::<Addresses>(&content) {
        Ok(addresses) => Ok(addresses.into_iter().take(REMEMBERED_MAX).collect()),
        Err(error) => {
            warn!(%error, file = FILE, "Cannot read the remembered members; starting without them");
            Ok(Addresses::new())
        }
    }
}

/// Writes the addresses whenever they change, and a last time when the sender is dropped.
pub(crate) async fn keep(directory: PathBuf, mut addresses: watch::Receiver<Arc<Addresses>>) {
    while addresses.changed().await.is_ok() {
        let (directory, latest) = (directory.clone(), Arc::clone(&addresses.borrow_and_update()));
        match tokio::task::spawn_blocking(move || store(&directory, &latest)).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => warn!(%error, file = FILE, "Cannot store the members"),
            Err(error) => warn!(%error, file = FILE, "Cannot store the members"),
        }
        tokio::select! {
            () = tokio::time::sleep(PAUSE) => {}
            () = closed(&addresses) => {}
        }
    }
}

async fn closed(addresses: &watch::Receiver<Arc<Addresses>>) {
    while addresses.has_changed().is_ok() {
        tokio::time::sleep(PAUSE / 20).await;
    }
}

/// Leaves either the old file or the new one, unless the machine loses power. The file is not synced: when one member
/// returns on another port, all others write at once, and a node that finds an empty file is no worse off than a new
/// one.
fn store(directory: &Path, addresses: &Addresses) -> io::Result<()> {
    let content = serde_json::to_vec_pretty(addresses)?;
    ReplaceOptions::new(Readers::ByUmask).unsynced().replace(&directory.join(FILE), &content)
}

#[cfg(test)]
mod tests;
