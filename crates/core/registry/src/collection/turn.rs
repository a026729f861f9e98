//! Lets one core at a time collect. If two did, that would only waste work.

use std::convert::Infallible;
use std::pin::pin;

use futures::future::{Either, select};
use time::Duration;

use super::{Collection, CollectionOptions};
use crate::catalog::Change;
use crate::{Error, Registry};

const LEASE: &str = "collection";

/// How long the other cores wait for one that was killed while it collected.
const LASTS: Duration = Duration::seconds(30);
const RENEW_EVERY: std::time::Duration = std::time::Duration::from_secs(10);

impl Registry {
    /// Collects, unless another core does. `core` is the same after a restart, so that no core waits for itself.
    pub async fn collect_in_turn(
        &self,
        core: &str,
        options: CollectionOptions,
    ) -> Result<Option<Collection>, Error> {
        if options.dry_run {
            return self.collect_with(options).await.map(Some);
        }
        if !self.take_turn(core, LASTS).await? {
            return Ok(None);
        }
        let collected = match select(pin!(self.collect_with(options)), pin!(self.keep_turn(core))).await {
            Either::Left((collected, _)) => collected,
            Either::Right((never, _)) => match never {},
        };
        self.take_turn(core, Duration::ZERO).await?;
        collected.map(Some)
    }

    async fn keep_turn(&self, core: &str) -> Infallible {
        loop {
            tokio::time::sleep(RENEW_EVERY).await;
            drop(self.take_turn(core, LASTS).await); // the collection reports a catalog that fails
        }
    }

    async fn take_turn(&self, core: &str, ttl: Duration) -> Result<bool, Error> {
        let change = Change::Lease { name: LEASE, holder: core.to_owned(), ttl };
        Ok(self.inner.catalog.apply(change).await?.count > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_core_that_was_killed_while_it_collected_collects_at_once() {
        let directory = tempfile::tempdir().unwrap();
        let killed = crate::Config::new(directory.path()).open().await.unwrap();
        assert!(killed.take_turn("one", Duration::HOUR).await.unwrap());
        killed.close().await;
        drop(killed);
        let registry = crate::Config::new(directory.path()).open().await.unwrap();
        for (core, collects) in [("two", false), ("one", true), ("two", true)] {
            let collected = registry.collect_in_turn(core, CollectionOptions::default()).await.unwrap();
            assert_eq!(collected.is_some(), collects, "{core}");
        }
    }
}
