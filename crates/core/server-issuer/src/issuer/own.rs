//! Renews the core's own certificate with its own authority, for as long as the core runs.

use gossamer_identity::renewal::{self, Renewal, Step};
use gossamer_identity::{Identity, Validity};
use gossamer_node::Chain;
use gossamer_server_base::{info, warn};
use time::OffsetDateTime;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::Issuer;

/// Renews `identity` at half its life until `stop` is cancelled. Metrics: when it, this core's authority and the newest
/// root expire, in seconds since 1970; how long renewal has been overdue.
pub async fn keep(issuer: Issuer, identity: Identity, stop: CancellationToken) {
    let mut renewal = Renewal::stored(identity.validity(), 0.0);
    loop {
        meter(&issuer, &identity);
        match renewal.next(OffsetDateTime::now_utc()) {
            Step::Wait(wait) => tokio::select! {
                () = sleep(wait) => {}
                () = stop.cancelled() => return,
            },
            Step::Renew | Step::Reattest | Step::Rejoin => renew(&issuer, &identity, &mut renewal).await,
        }
    }
}

#[expect(clippy::cast_precision_loss, reason = "a gauge is a float; seconds since 1970 fit in 53 bits")]
fn meter(issuer: &Issuer, identity: &Identity) {
    let seconds = |validity: Validity| validity.not_after.unix_timestamp() as f64;
    metrics::gauge!("gossamer_identity_not_after_seconds").set(seconds(identity.validity()));
    let overdue = renewal::overdue(identity.validity(), OffsetDateTime::now_utc());
    let overdue = overdue.map_or(0.0, |for_so_long| for_so_long.as_seconds_f64());
    metrics::gauge!("gossamer_identity_renewal_overdue_seconds").set(overdue);
    for (name, validity) in issuer.authorities() {
        if let Some(validity) = validity {
            let end = metrics::gauge!("gossamer_identity_authority_not_after_seconds", "authority" => name);
            end.set(seconds(validity));
        }
    }
}

async fn renew(issuer: &Issuer, identity: &Identity, renewal: &mut Renewal) {
    let of = identity.clone();
    let renewed = issuer.run_blocking(move |state| state.renew_own(&of)).await;
    let now = OffsetDateTime::now_utc();
    match renewed {
        Some(Ok(())) => {
            info!(ends = %identity.validity().not_after, "Renewed the core's own certificate");
            renewal.renewed(identity.validity(), now);
        }
        Some(Err(error)) => {
            warn!(error = %Chain(&error), "Cannot renew the core's own certificate, will retry");
            renewal.failed(now);
        }
        None => renewal.failed(now),
    }
}
