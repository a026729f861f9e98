//! Periodic maintenance: ends uploads that were idle for too long, finishes deferred work, stores the counts of
//! downloads, limits what is kept for an undo, collects garbage, looks for lost blobs, and hashes blobs again.

use std::time::Duration;

use gossamer_registry::{CollectionOptions, Error, Registry};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use gossamer_node::Chain;

/// An idle upload is ended late by half of its time limit at most, and by no more than an hour.
const PAUSE_MAX: Duration = Duration::from_secs(60 * 60);

/// The shortest pause, however low the time limit for uploads is.
const PAUSE_MIN: Duration = Duration::from_secs(1);

/// Ends idle uploads until `closing` is cancelled. Those of the last run were ended when the registry was opened.
pub(crate) async fn end_idle_uploads(registry: Registry, closing: CancellationToken) {
    let idle = Duration::from_secs(registry.limits().upload_idle_seconds);
    let pause = (idle / 2).clamp(PAUSE_MIN, PAUSE_MAX);
    while closing.run_until_cancelled(sleep(pause)).await.is_some() {
        match registry.expire_uploads().await {
            Ok(0) => {}
            Ok(uploads) => info!(uploads, "Ended uploads that were idle for too long"),
            Err(error) => warn!(error = %Chain(&error), "Cannot end idle uploads, will try again"),
        }
    }
}

/// How often a core looks for work that another one has left, or that has failed.
const DEFERRED_PAUSE: Duration = Duration::from_secs(60);

/// Removes the rows of deleted repositories and fills the tables of files, until `closing` is cancelled.
pub(crate) async fn finish_deferred(registry: Registry, closing: CancellationToken) {
    let work = async {
        loop {
            if let Err(error) = registry.finish_deferred().await {
                warn!(error = %Chain(&error), "Cannot list files or remove a deleted repository, will try again");
            }
            let _is_due = timeout(DEFERRED_PAUSE, registry.until_deferred()).await;
        }
    };
    // After an upgrade this reads every RPM's header, which must not hold up the other work.
    let identifying = async {
        loop {
            if let Err(error) = registry.record_missing().await {
                warn!(error = %Chain(&error), "Cannot record the packages of stored files, will try again");
            }
            tokio::time::sleep(DEFERRED_PAUSE).await;
        }
    };
    closing
        .run_until_cancelled(async {
            tokio::select! { () = work => {}, () = identifying => {} }
        })
        .await;
}

/// How often a core looks at the disk, and at whether anything has changed.
const DELETED_PAUSE: Duration = Duration::from_secs(2);

/// Gives up the deletions for which a quota or the disk has no room, until `closing` is cancelled.
pub(crate) async fn limit_deleted(registry: Registry, closing: CancellationToken) {
    let work = async {
        let mut events = registry.events_head();
        events.mark_changed();
        loop {
            let began = Instant::now();
            if events.has_changed().unwrap_or(false) || registry.lacks_room_for_deleted() {
                events.mark_unchanged();
                if let Err(error) = registry.limit_deleted().await {
                    warn!(error = %Chain(&error), "Cannot give up old deletions, will try again");
                    events.mark_changed();
                    sleep(DEFERRED_PAUSE).await;
                    continue;
                }
            }
            // It reads the records of all deletions, so it gets a twentieth of the time at most.
            sleep((20 * began.elapsed()).clamp(DELETED_PAUSE, DEFERRED_PAUSE)).await;
        }
    };
    closing.run_until_cancelled(work).await;
}

/// All downloads of an artifact within this time cost one write. A crash loses their count.
const DOWNLOADS_PAUSE: Duration = Duration::from_secs(30);

/// Stores the counts of downloads until `closing` is cancelled. Closing the registry stores the rest.
pub(crate) async fn flush_downloads(registry: Registry, closing: CancellationToken) {
    let work = async {
        loop {
            let _is_due = timeout(DOWNLOADS_PAUSE, registry.until_many_downloads()).await;
            while let Err(error) = registry.flush_downloads().await {
                warn!(error = %Chain(&error), "Cannot store the counts of downloads, will try again");
                sleep(DOWNLOADS_PAUSE).await;
            }
        }
    };
    closing.run_until_cancelled(work).await;
}

/// The least time between two checks that all blobs exist, and how often a core asks whether another has left one.
const PRESENCE_PAUSE: Duration = Duration::from_secs(30);

/// Checks that all blobs exist whenever one was lost, until `closing` is cancelled.
pub(crate) async fn check_presence(registry: Registry, closing: CancellationToken) {
    let work = async {
        let mut position = None;
        loop {
            let is_wanted = registry.is_presence_check_wanted().await.unwrap_or(false);
            if !is_wanted {
                position = None;
                let _is_due = timeout(PRESENCE_PAUSE, registry.until_loss()).await;
                continue;
            }
            if let Err(error) = registry.finish_presence_check(&mut position).await {
                warn!(error = %Chain(&error), "Cannot check that all blobs exist, will try again");
            }
            sleep(PRESENCE_PAUSE).await;
        }
    };
    closing.run_until_cancelled(work).await;
}

/// The lease of the core that collected last, held until the next collection is due. It is stored, so the schedule
/// survives restarts.
const COLLECTED: &str = "collected";

/// How often a core asks whether a collection is due, unless it did the last one itself.
const COLLECTION_PAUSE: Duration = Duration::from_secs(10 * 60);

/// The lease for hashing again.
const SCRUB: &str = "scrub";

/// How often a core asks whether it is its turn to hash again.
const SCRUB_PAUSE: Duration = Duration::from_secs(10 * 60);

/// Collects every `pause` until `closing` is cancelled, counted across restarts. Of the cores that share a registry,
/// one collects.
pub(crate) async fn collect(registry: Registry, core: String, pause: Duration, closing: CancellationToken) {
    let ask = pause.min(COLLECTION_PAUSE);
    let mut wait = ask;
    while closing.run_until_cancelled(sleep(wait)).await.is_some() {
        wait = match take_turn(&registry, &core, pause, &closing).await {
            Ok(true) => pause,
            Ok(false) => ask,
            Err(error) => {
                warn!(error = %Chain(&error), "Cannot collect, will try again");
                ask
            }
        };
    }
}

/// Collects if that is due, and returns whether it did. After an interrupted collection, another one is due at once.
async fn take_turn(
    registry: &Registry,
    core: &str,
    pause: Duration,
    closing: &CancellationToken,
) -> Result<bool, Error> {
    if !registry.lease(COLLECTED, pause).await? {
        return Ok(false);
    }
    let collecting = registry.collect_in_turn(core, CollectionOptions::default());
    let collected = closing.run_until_cancelled(collecting).await.unwrap_or(Ok(None));
    let Ok(Some(_)) = collected else {
        registry.end_lease(COLLECTED).await?;
        return collected.map(|_| false);
    };
    Ok(true)
}

/// Hashes each blob again every `age`, reading `bytes_per_second`, until `closing` is cancelled.
pub(crate) async fn scrub(
    registry: Registry,
    age: Duration,
    bytes_per_second: u64,
    closing: CancellationToken,
) {
    while closing.run_until_cancelled(sleep(SCRUB_PAUSE.min(age))).await.is_some() {
        if !registry.lease(SCRUB, 2 * SCRUB_PAUSE).await.unwrap_or(false) {
            continue;
        }
        let scrub = registry.scrub(age, bytes_per_second, || closing.is_cancelled());
        match closing.run_until_cancelled(scrub).await {
            Some(Ok(found)) if found.damaged.is_empty() => {}
            Some(Ok(found)) => warn!(damaged = ?found.damaged, "Found damaged blobs"),
            Some(Err(error)) => warn!(error = %Chain(&error), "Cannot hash blobs again, will try again"),
            None => {}
        }
    }
}

#[cfg(test)]
mod tests;
