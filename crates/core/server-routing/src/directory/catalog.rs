//! The records of plugins in the catalog, from which a core without a disk gets its routes.
//!
//! They are rows of the table `credentials`, which is shared, moved and backed up with the registry.

#[cfg(test)]
mod tests;

use std::time::Duration;

use gossamer_node::Chain;
use gossamer_oci::PluginName;
use gossamer_registry::credentials::{CredentialChange, CredentialQuery, CredentialRow};
use gossamer_registry::{Error, Registry};
use gossamer_server_base::{info, warn};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use super::record::{Record, Records};
use crate::plans::Plans;

/// A key is this and the plugin's name.
const PREFIX: &str = "plugin/";

/// The first key after all that have the prefix.
const END: &str = "plugin0";

/// Few rows at a time, since an announcement may have megabytes.
const PAGE_ROWS: usize = 32;

/// A row is written again if another core changed it meanwhile. Each such change is a step towards agreement.
const ATTEMPTS_MAX: usize = 16;

/// The pauses while the catalog takes no writes.
const RETRY_FIRST: Duration = Duration::from_millis(500);
const RETRY_LONGEST: Duration = Duration::from_secs(10);

/// How often unchanged records are compared with the catalog, which may have gone back in time.
const COMPARE_EVERY: Duration = Duration::from_secs(60);

/// Writes what this core knows of plugins to the catalog. Routing never waits for it.
pub struct Recorder {
    registry: Registry,
    wanted: watch::Receiver<Records>,
    /// What the catalog was last seen to cover.
    recorded: Records,
}

/// Returns the record of every plugin that the catalog knows.
pub(super) async fn load(registry: &Registry) -> Result<Records, Error> {
    let mut records = Records::new();
    let mut after = PREFIX.to_owned();
    loop {
        let query = CredentialQuery::Range { after, before: END.to_owned(), owner: None, limit: PAGE_ROWS };
        let rows = registry.credentials(query).await?;
        let Some(last) = rows.last() else { break };
        after = last.key.clone();
        for row in &rows {
            let plugin = row.key.strip_prefix(PREFIX).and_then(|name| name.parse().ok());
            records.extend(plugin.map(|plugin| (plugin, parse(row))));
        }
    }
    Ok(records)
}

/// Writes what operators want of a plugin, such as its removal. It is durable when this returns.
pub async fn record_plan(registry: &Registry, plugin: &PluginName, plans: &Plans) -> Result<(), Error> {
    store(registry, plugin, &Record::of_plan(plugin, &plans.table())).await
}

/// Merges `known` into the plugin's row, and writes only if that changes it.
async fn store(registry: &Registry, plugin: &PluginName, known: &Record) -> Result<(), Error> {
    let key = format!("{PREFIX}{plugin}");
    for _ in 0..ATTEMPTS_MAX {
        let row = registry.credentials(CredentialQuery::Key(key.clone())).await?.pop();
        let stored = row.as_ref().map(parse).unwrap_or_default();
        let merged = stored.merge(known);
        if merged == stored {
            return Ok(());
        }
        let record = serde_json::to_string(&merged).map_err(|error| Error::Catalog(error.into()))?;
        let next = CredentialRow { key: key.clone(), owner: String::new(), record, expires: u64::MAX };
        let change = match row {
            Some(row) => CredentialChange::Replace { row: next, expected: row.record },
            None => CredentialChange::Put(next),
        };
        if registry.change_credential(change).await? {
            return Ok(());
        }
    }
    Err(Error::Catalog(format!("other cores keep changing the record of {plugin}").into()))
}

/// A damaged row still says that its plugin exists. The plugin's next announcement replaces it.
fn parse(row: &CredentialRow) -> Record {
    serde_json::from_str(&row.record).unwrap_or_else(|error| {
        warn!(key = row.key, %error, "The catalog's record of a plugin is damaged");
        Record::name_only()
    })
}

// === impl Recorder ===

impl Recorder {
    pub(super) fn new(registry: Registry, wanted: watch::Receiver<Records>) -> Self {
        Self { registry, wanted, recorded: Records::new() }
    }

    /// Records every change until `closing` is cancelled.
    pub async fn run(mut self, closing: CancellationToken) {
        closing.run_until_cancelled(self.follow()).await;
    }

    async fn follow(&mut self) {
        let mut failures = 0;
        let mut compare_at = Instant::now();
        loop {
            if compare_at <= Instant::now() {
                self.recorded.clear();
                compare_at = Instant::now() + COMPARE_EVERY;
            }
            let again_at = match self.record().await {
                Ok(()) => {
                    if failures > 0 {
                        info!("The plugins are recorded in the catalog again");
                    }
                    failures = 0;
                    compare_at
                }
                Err(error) => {
                    if failures == 0 {
                        warn!(error = %Chain(&error), "Cannot record the plugins in the catalog, will retry");
                    }
                    let pause = gossamer_failure::backoff(RETRY_FIRST, RETRY_LONGEST, failures);
                    failures = failures.saturating_add(1);
                    Instant::now() + pause
                }
            };
            if let Ok(Err(_closed)) = timeout_at(again_at, self.wanted.changed()).await {
                return;
            }
        }
    }

    async fn record(&mut self) -> Result<(), Error> {
        let wanted = self.wanted.borrow_and_update().clone();
        for (plugin, record) in wanted {
            if self.recorded.get(&plugin) != Some(&record) {
                store(&self.registry, &plugin, &record).await?;
                self.recorded.insert(plugin, record);
            }
        }
        Ok(())
    }
}
