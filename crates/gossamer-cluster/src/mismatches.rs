//! Remembers the nodes that this process has refused for their protocol number, since their own logs may not say so.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use gossamer_wire::Role;
use tokio::time::Instant;
use tracing::warn;

use crate::shell::quic::Mismatch;

/// Such a node keeps trying, so one that was not seen for this long is gone.
const REMEMBERED: Duration = Duration::from_secs(60);

/// Each sentence with the last time that it was true.
static REFUSED: Mutex<BTreeMap<String, Instant>> = Mutex::new(BTreeMap::new());

pub(crate) fn note(role: &Role, mismatch: &Mismatch) {
    let mut refused = REFUSED.lock().unwrap_or_else(PoisonError::into_inner);
    refused.retain(|_, at| at.elapsed() < REMEMBERED);
    if refused.insert(format!("{role} is refused: {mismatch}"), Instant::now()).is_none() {
        warn!(%role, reason = %mismatch, "Refused a node of another release");
    }
}

/// One sentence for each role of which a node was refused a moment ago.
pub fn recent() -> Vec<String> {
    let refused = REFUSED.lock().unwrap_or_else(PoisonError::into_inner);
    refused.iter().filter(|(_, at)| at.elapsed() < REMEMBERED).map(|(sentence, _)| sentence.clone()).collect()
}
