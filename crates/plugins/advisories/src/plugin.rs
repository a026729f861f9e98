//! The plugin: what it declares, and its schedule.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use gossamer_guards::source::PLUGIN;
use gossamer_sdk::{Context, Plugin, PluginError, Policy, Tag};
use tracing::warn;

use crate::api;
use crate::sync::{EVERY_SECONDS_MIN, Syncer, now};

/// How soon a sync that has failed is repeated, unless its interval is shorter.
const RETRY_SECONDS: u64 = 600;

pub struct Advisories(Arc<Syncer>);

impl Plugin for Advisories {
    const NAME: &'static str = PLUGIN;
    const VERSION: &'static str = env!("CARGO_PKG_VERSION");

    fn policy() -> Policy {
        Policy {
            module: include_str!("../../../../policies/advisories.rego").to_owned(),
            data: String::new(),
        }
    }

    async fn start(context: Context) -> Result<Self, PluginError> {
        let syncer = Arc::new(Syncer::new(&context)?);
        context.spawn(keep_syncing(Arc::clone(&syncer)));
        Ok(Self(syncer))
    }

    fn router(self: Arc<Self>) -> Router {
        api::router(Arc::clone(&self.0))
    }
}

async fn keep_syncing(syncer: Arc<Syncer>) {
    // Kept here too, because a full disk stores no time of an attempt.
    let mut due = BTreeMap::<Tag, u64>::new();
    loop {
        tokio::time::sleep(Duration::from_secs(EVERY_SECONDS_MIN)).await;
        // While no core answers, the node's own health says so.
        for name in syncer.store.names().await.unwrap_or_default() {
            if due.get(&name).is_some_and(|due| now() < *due) {
                continue;
            }
            let Ok(Some(stored)) = syncer.store.read(&name).await else { continue };
            let Ok(source) = stored.source else { continue };
            let retry = source.settings.every_seconds.min(RETRY_SECONDS);
            let pause = if source.failures.is_empty() { source.settings.every_seconds } else { retry };
            if now().abs_diff(source.attempted) >= pause
                && let Err(error) = syncer.sync(&name, None, &Arc::default()).await
            {
                warn!(source = %name, error = format!("{error:#}"), "Cannot sync advisories, so the last ones hold");
                due.insert(name, now() + retry);
            }
        }
    }
}
