//! Passes a search on to the upstream. Nothing of it is kept.

use serde_json::Value;

use super::Remote;
use super::exchange::Exchange;
use super::status::Topic;
use super::waiting::Fallback;
use crate::File;
use crate::host::notes;

impl Remote {
    /// Finds nothing while the upstream fails, and says so in a header: own packages must still be found.
    pub(in crate::host) async fn search(&self, view: Value) -> Vec<File> {
        if self.settings.is_offline() {
            return Vec::new();
        }
        let searching = async {
            let _turn = self.turn("searches", Fallback::Guess).await;
            let mut exchange = Exchange::default();
            let found = self
                .ask(&mut exchange, move |format, upstream| format.upstream_search(&view, upstream))
                .await;
            self.record(Topic::Relays, "a search", found.as_ref().err());
            found.map(|(found, _memory)| found)
        };
        let found = self.unless_failing(searching).await;
        found
            .inspect_err(|_| notes::warn("an upstream is failing, so its packages are left out"))
            .unwrap_or_default()
    }
}
