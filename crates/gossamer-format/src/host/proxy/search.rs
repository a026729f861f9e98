//! Passes a search on to the upstream. Nothing of it is kept.

use std::time::Duration;

use serde_json::Value;
use tokio::time::timeout;

use super::Remote;
use super::exchange::Exchange;
use super::status::Topic;
use crate::host::notes;
use crate::{Error, File, Result};

/// A person waits for it.
const WAIT: Duration = Duration::from_secs(10);
const SEARCHES_AT_ONCE: usize = 4;

impl Remote {
    /// Finds nothing while the upstream fails, and says so in a header: own packages must still be found.
    pub(in crate::host) async fn search(&self, view: Value) -> Vec<File> {
        if self.settings.is_offline() {
            return Vec::new();
        }
        if self.is_up() {
            let aside = Self { is_aside: true, ..self.clone() };
            let found = timeout(WAIT, aside.ask_search(view)).await;
            let found = found.unwrap_or_else(|_| Err(Error::new(503, "the upstream is slow")));
            self.record(Topic::Relays, "a search", found.as_ref().err());
            if let Ok(found) = found {
                return found;
            }
        }
        notes::warn("an upstream is failing, so its packages are left out");
        Vec::new()
    }

    async fn ask_search(&self, view: Value) -> Result<Vec<File>> {
        let _turn = self.permit("searches", SEARCHES_AT_ONCE).await;
        let mut exchange = Exchange::default();
        let asking = self.ask(&mut exchange, move |format, upstream| format.upstream_search(&view, upstream));
        asking.await.map(|(found, _memory)| found)
    }
}
