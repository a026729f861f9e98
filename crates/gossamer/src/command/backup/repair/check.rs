//! Has the cores check all blobs, so that a repair also covers what no download has met.

use gossamer_server::api::{CheckQuery, calls};
use gossamer_server::backup::{Progress, ProgressCallback};

use crate::api::Api;

/// Progress is measured in the first four hexadecimal digits of a digest.
const POSITIONS: u64 = 0x1_0000;

/// What the cores look at.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Depth {
    Presence,
    Hashes,
}

/// Starts at the first blob even if a core is checking already: that check may have passed a blob before it was lost.
pub(super) async fn all(api: &Api, depth: Depth, show: &ProgressCallback) -> anyhow::Result<()> {
    let mut wanted = CheckQuery::default();
    wanted.hash = depth == Depth::Hashes;
    let stage = if wanted.hash { "verify" } else { "presence" };
    let mut done = 0;
    loop {
        let checked = api.ask_with(calls::CHECK_BLOBS, &wanted).await?.typed;
        done = checked.next.as_deref().map_or(POSITIONS, position).max(done);
        show(Progress { stage, done, total: POSITIONS });
        if checked.next.is_none() {
            return Ok(());
        }
        wanted.after = checked.next;
    }
}

/// Blobs are checked in the order of their digests, which are spread evenly.
fn position(digest: &str) -> u64 {
    let digits = digest.split_once(':').and_then(|(_, hex)| hex.get(..4));
    digits.and_then(|digits| u64::from_str_radix(digits, 16).ok()).unwrap_or(0)
}
