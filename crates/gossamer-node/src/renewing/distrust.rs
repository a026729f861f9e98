//! Detects that an unexpired certificate is no longer trusted, from the reactions of peers and cores.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use gossamer_identity::Identity;
use gossamer_wire::NodeId;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

/// The first pause between two requests; it doubles each time. One peer with an outdated view must not cause a storm.
const PAUSE_FIRST: Duration = Duration::from_secs(1);
const PAUSE_LAST: Duration = Duration::from_secs(60);

/// After this long without a refusal, the next one is acted on at once.
const CALM: Duration = Duration::from_secs(180);

/// Watches for reasons to request another certificate early.
pub(super) struct DistrustDetector {
    identity: Identity,
    refusals: watch::Receiver<u64>,
    evicted: watch::Receiver<Arc<BTreeSet<NodeId>>>,
    pause: Duration,
    last_detected: Option<Instant>,
}

// === impl DistrustDetector ===

impl DistrustDetector {
    pub(super) fn new(identity: &Identity) -> Self {
        Self {
            identity: identity.clone(),
            refusals: identity.refusals(),
            evicted: identity.evicted(),
            pause: PAUSE_FIRST,
            last_detected: None,
        }
    }

    /// Completes when a peer refused the certificate or the core that issued it was evicted. Rate-limited.
    pub(super) async fn detected(&mut self) {
        if let Some(last_detected) = self.last_detected {
            sleep_until(last_detected + self.pause).await;
        }
        loop {
            let evicted = Arc::clone(&self.evicted.borrow_and_update());
            if self.identity.peer().issuers.iter().any(|issuer| evicted.contains(issuer)) {
                break;
            }
            let refused = tokio::select! {
                refused = self.refusals.changed() => Some(refused.is_ok()),
                changed = self.evicted.changed() => changed.err().map(|_| false),
            };
            match refused {
                Some(true) => break,
                Some(false) => std::future::pending().await, // the identity is gone
                None => {}
            }
        }
        let is_calm = self.last_detected.is_none_or(|last_detected| last_detected.elapsed() > CALM);
        self.pause = if is_calm { PAUSE_FIRST } else { gossamer_failure::backoff(self.pause, PAUSE_LAST, 1) };
        self.last_detected = Some(Instant::now());
    }
}
