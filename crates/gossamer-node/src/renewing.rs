//! Keeps a certificate fresh while the process runs: the I/O around the pure renewal logic.

mod distrust;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use gossamer_cluster::{Cluster, Member, Patience};
use gossamer_identity::Identity;
use gossamer_identity::renewal::{self, Renewal, Step};
use gossamer_wire::{NodeId, RenewRequest, Role, method};
use time::OffsetDateTime;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::{error, info, warn};

use crate::joining::{self, Issuers, JoinError, Notes, advice};
use crate::log::Chain;
use crate::{Address, SyncBoxFuture};
use distrust::DistrustDetector;

/// Why there is no new certificate yet. The old one stays in use.
#[derive(Debug, thiserror::Error)]
enum RenewalError {
    #[error("no core of the mesh renewed the certificate")]
    Nobody,
    #[error("the cores refuse the certificate: {0}")]
    Refused(gossamer_cluster::Refusal),
    #[error(transparent)]
    Answer(#[from] JoinError),
}

/// Renews `identity`, which is stored in `directory`, at half its life until `stop` is cancelled. If peers refuse the
/// node, as they do when the core that issued its certificate was evicted, asks another core at once.
///
/// Metrics: when the certificate and the newest root expire, in seconds since 1970, and for how long renewal is
/// overdue.
pub async fn keep(
    directory: impl AsRef<Path>,
    identity: Identity,
    cluster: Cluster,
    stop: CancellationToken,
) {
    let notes = Notes::new(directory.as_ref());
    keep_boxed(notes, identity, cluster, stop).await;
}

fn keep_boxed(
    notes: Notes,
    identity: Identity,
    cluster: Cluster,
    stop: CancellationToken,
) -> SyncBoxFuture<'static, ()> {
    SyncBoxFuture::new(renew_until_stopped(notes, identity, cluster, stop))
}

async fn renew_until_stopped(notes: Notes, identity: Identity, cluster: Cluster, stop: CancellationToken) {
    let mut renewal = Renewal::stored(identity.validity(), renewal::spread(identity.node()));
    let mut distrust = DistrustDetector::new(&identity);
    loop {
        let ends = identity.validity().not_after;
        meter(&identity);
        let outcome = match renewal.next(OffsetDateTime::now_utc()) {
            Step::Wait(wait) => tokio::select! {
                () = sleep(wait) => continue,
                () = distrust.detected() => replace_distrusted(&notes, &identity, &cluster).await,
                () = stop.cancelled() => return,
            },
            step @ (Step::Renew | Step::Reattest | Step::Rejoin) => tokio::select! {
                outcome = perform(step, &notes, &identity, &cluster) => outcome,
                () = stop.cancelled() => return,
            },
        };
        let now = OffsetDateTime::now_utc();
        match outcome {
            Ok(()) => {
                info!(ends = %identity.validity().not_after, "Renewed the certificate");
                renewal.renewed(identity.validity(), now);
            }
            Err(error) => {
                warn!(error = %Chain(&error), ends = %ends, "The certificate was not renewed, will retry");
                renewal.failed(now);
            }
        }
    }
}

async fn perform(
    step: Step,
    notes: &Notes,
    identity: &Identity,
    cluster: &Cluster,
) -> Result<(), RenewalError> {
    let answer = match step {
        Step::Wait(_) => return Ok(()),
        Step::Renew => renew(identity, cluster).await?,
        Step::Reattest => reattest(notes, identity, cluster, &evicted(identity)).await?,
        Step::Rejoin => {
            let advice = advice::new_token(&identity.peer().grant);
            error!(advice, "The certificate expired too long ago; restart the node with a new token");
            reattest(notes, identity, cluster, &evicted(identity)).await?
        }
    };
    Ok(joining::renewed(notes, identity, &answer).await?)
}

/// Asks the cores of the mesh one after the other.
async fn renew(identity: &Identity, cluster: &Cluster) -> Result<Bytes, RenewalError> {
    let csr = identity.signing_request().map_err(JoinError::from)?;
    let request = RenewRequest { csr: csr.into() }.encode();
    for core in cores(identity, cluster) {
        match cluster.call(core.node, method::RENEW, request.clone()).await {
            Ok(answer) => return Ok(answer),
            Err(error) => warn!(core = %core.node, error = %Chain(&error), "A core did not renew"),
        }
    }
    Err(RenewalError::Nobody)
}

/// Peers refuse this node. Any core except the one that issued the certificate either issues another one or gives the
/// reason.
async fn replace_distrusted(
    notes: &Notes,
    identity: &Identity,
    cluster: &Cluster,
) -> Result<(), RenewalError> {
    warn!("Peers refuse the certificate, asking the cores for another one");
    let avoided: BTreeSet<_> = evicted(identity).into_iter().chain(identity.peer().issuers).collect();
    let answer = reattest(notes, identity, cluster, &avoided).await?;
    Ok(joining::renewed(notes, identity, &answer).await?)
}

fn evicted(identity: &Identity) -> BTreeSet<NodeId> {
    BTreeSet::clone(&identity.evicted().borrow())
}

/// Authenticates like a node without a certificate, because peers refuse the current one.
async fn reattest(
    notes: &Notes,
    identity: &Identity,
    cluster: &Cluster,
    avoided: &BTreeSet<NodeId>,
) -> Result<Bytes, RenewalError> {
    let mut addresses: Vec<_> =
        cores(identity, cluster).iter().map(|core| Address::Ip(core.address)).collect();
    addresses.extend(notes.cores()?);
    let issuers = Issuers::at(addresses, identity.pins()).avoiding(avoided.clone()).returning();
    let request = identity.reattest_request().map_err(JoinError::from)?.encode();
    let mut answer = issuers.ask(Patience::Rounds(1), method::REATTEST, || Ok(request.clone())).await;
    let ends = identity.validity().not_after;
    if ends < OffsetDateTime::now_utc() {
        answer = answer.map_err(|error| advice::after_expiry(error, ends, &identity.peer().grant));
    }
    match answer {
        Err(JoinError::Refused(refusal)) => Err(RenewalError::Refused(refusal)),
        Err(JoinError::Unanswered) => Err(RenewalError::Nobody),
        answered => Ok(answered?),
    }
}

/// In an order that differs per node, so that nodes spread over the cores.
fn cores(identity: &Identity, cluster: &Cluster) -> Vec<Arc<Member>> {
    cluster.view().ranked(&Role::Core, &identity.node().to_string())
}

#[expect(clippy::cast_precision_loss, reason = "a gauge is a float; seconds since 1970 fit in 53 bits")]
pub(crate) fn meter(identity: &Identity) {
    let (validity, now) = (identity.validity(), OffsetDateTime::now_utc());
    let seconds = |at: OffsetDateTime| at.unix_timestamp() as f64;
    metrics::gauge!("gossamer_identity_not_after_seconds").set(seconds(validity.not_after));
    let overdue = renewal::overdue(validity, now).map_or(0.0, |for_so_long| for_so_long.as_seconds_f64());
    metrics::gauge!("gossamer_identity_renewal_overdue_seconds").set(overdue);
    if let Some(root) = identity.root_validity() {
        metrics::gauge!("gossamer_identity_root_not_after_seconds").set(seconds(root.not_after));
    }
}

#[cfg(test)]
mod tests;
