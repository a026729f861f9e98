//! Leaves the cluster on behalf of a plugin process that was killed, for the process that started it.

use std::net::SocketAddr;
use std::path::Path;

use gossamer_identity::Identity;
use tokio::task::spawn_blocking;

use crate::home::{HomeError, last_generation};
use crate::joining::{JoinError, Notes};

/// Why nobody was told.
#[derive(Debug, thiserror::Error)]
pub enum FarewellError {
    #[error(transparent)]
    Home(#[from] HomeError),
    #[error(transparent)]
    Identity(#[from] JoinError),
}

/// Announces that the plugin process with this data directory has left, so that `cores` stop using it at once. If
/// `cores` is empty, the ones through which the node joined are told. Returns the cores that could not be reached; a
/// node that never joined has nothing to announce.
///
/// # Errors
///
/// Fails if the files that the node keeps cannot be read.
pub async fn farewell(data: &Path, cores: &[SocketAddr]) -> Result<Vec<SocketAddr>, FarewellError> {
    let (data, directory) = (data.to_owned(), data.join("identity"));
    let kept = spawn_blocking(move || {
        let identity = Identity::load(&directory).map_err(JoinError::from)?;
        Ok::<_, FarewellError>((identity, last_generation(&data)?, Notes::new(&directory).issuers()?))
    });
    let (identity, generation, issuers) = kept.await.map_err(|_| JoinError::Stopping)??;
    let Some(identity) = identity else { return Ok(Vec::new()) };
    let members = if cores.is_empty() { issuers.as_slice() } else { cores };
    Ok(gossamer_cluster::farewell(&identity, generation, members).await)
}
