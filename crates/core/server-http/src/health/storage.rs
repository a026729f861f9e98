//! The checks of the catalog and the bucket.

use std::sync::Arc;
use std::time::Duration;

use gossamer_registry::Registry;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::{Check, PROBE_HOLDS};

/// How often a bucket is written to while no request fails.
const WRITE_HOLDS: Duration = Duration::from_secs(30);

/// All clones share one probe at a time and its result, because anyone may ask.
#[derive(Clone, Default)]
pub struct Storage(Arc<Mutex<Option<Probed>>>);

struct Probed {
    at: Instant,
    checks: (Check, Option<Check>),
}

impl Storage {
    /// The check of the catalog, and that of the bucket if there is one.
    pub(super) async fn checks(&self, registry: &Registry) -> (Check, Option<Check>) {
        let mut last = self.0.lock().await;
        if let Some(probed) = last.as_ref().filter(|probed| probed.at.elapsed() < PROBE_HOLDS) {
            return probed.checks.clone();
        }
        let (catalog, bucket) = tokio::join!(registry.probe_catalog(), registry.probe_bucket(WRITE_HOLDS));
        let check = |name, detail, probed| match probed {
            Ok(()) => Check::ok(name, detail),
            Err(error) => super::unanswered(name, &error),
        };
        let checks =
            (check("catalog", "answers", catalog), bucket.map(|bucket| check("bucket", "writable", bucket)));
        last.insert(Probed { at: Instant::now(), checks }).checks.clone()
    }
}
