//! Joins with the identity that the node's platform gave it.

use std::path::Path;

use gossamer_cluster::Patience;
use gossamer_identity::renewal::{Renewal, Step};
use gossamer_identity::{Identity, NodeKey, admit_as};
use gossamer_wire::{JoinResponse, Role, WorkloadRequest, method};
use time::OffsetDateTime;
use tracing::{info, warn};

use super::{Issuers, JoinError, Notes, blocking, store};
use crate::log::Chain;
use crate::{Address, Workload};

/// Asks at every start, so that a corrected rule takes effect. If no core issues a certificate, a stored one that is
/// still valid will do.
pub(crate) async fn join(
    directory: &Path,
    workload: &Workload,
    (role, cores): (&Role, &[Address]),
) -> Result<Identity, JoinError> {
    let (notes, at) = (Notes::new(directory), directory.to_owned());
    let (key, stored) =
        blocking(move || Ok((NodeKey::load_or_create(&at)?, Identity::load(&at).ok()))).await?;
    let stored = stored.flatten().filter(|stored| {
        let step = Renewal::stored(stored.validity(), 0.0).next(OffsetDateTime::now_utc());
        let is_of_mesh = stored.pins().iter().any(|pin| workload.pins.contains(pin));
        matches!(step, Step::Wait(_) | Step::Renew) && is_of_mesh && stored.id().role == *role
    });
    let csr = bytes::Bytes::from(key.signing_request()?);
    let request = || {
        let token = gossamer_disk::text::read(&workload.token_file)
            .map_err(|source| JoinError::Notes { path: workload.token_file.clone(), source })?;
        Ok(WorkloadRequest {
            token: token.trim().to_owned(),
            csr: csr.clone(),
            plugin: role.plugin().cloned(),
        }
        .encode())
    };
    info!(node = %key.node(), %role, "Joining as a workload");
    let patience = if stored.is_some() { Patience::Rounds(1) } else { Patience::Endless };
    let answer =
        Issuers::at(cores.to_vec(), workload.pins.clone()).ask(patience, method::WORKLOAD, request).await;
    let response = match (answer, stored) {
        (Err(error), Some(stored)) => {
            warn!(error = %Chain(&error), "No new certificate for this workload, keeping the stored one");
            return Ok(stored);
        }
        (answer, _) => JoinResponse::decode(&answer?)?,
    };
    let identity = admit_as(key, (role, &workload.pins), &response)?;
    notes.note_issuers(&response.cores)?;
    store(&notes, &identity).await?;
    Ok(identity)
}
