//! Gives a bucket one writer or any number of readers, without conditional writes, which not every store has.
//!
//! A command writes its claim, `locks/ID.write` or `locks/ID.read`, and then lists the others: of two that start at
//! once, at least one sees the other and withdraws. A holder keeps rewriting a second object, its heartbeat. Others remove
//! the claim of one that has stopped doing so. Since a claim is written only once, a holder that was merely cut off finds
//! it gone. Ages are differences between the bucket's own times, so the clocks of machines do not matter.

use std::collections::BTreeMap;
use std::io;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use futures::TryStreamExt;
use time::OffsetDateTime;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

use crate::Error;
use crate::blobs::files::ListedObject;
use crate::blobs::objects::Objects;
use crate::model::UploadId;

pub(super) const LOCKS: &str = "locks";
const WRITE: &str = ".write";
const READ: &str = ".read";
const HEARTBEAT: &str = ".alive";

const RENEW_EVERY: Duration = Duration::from_secs(5);

/// Several missed heartbeats. The command after one that was killed waits this long.
const EXPIRY: Duration = Duration::from_secs(30);

/// Ends the wait if ever new holders come and go.
const WAIT_MAX: Duration = Duration::from_secs(45);

/// The pause between attempts is random and below this, so that two commands do not collide again.
const PAUSE_MS_MAX: u64 = 1_000;

/// Claims, with their last signs of life.
type Holders = BTreeMap<String, OffsetDateTime>;

/// Held until it is dropped.
pub(super) struct Lease {
    objects: Objects,
    claim: String,
    stop: mpsc::Sender<()>,
    /// A thread of its own, because the holder blocks for long while it copies a catalog.
    renewing: Option<JoinHandle<()>>,
}

// === impl Lease ===

impl Lease {
    /// Waits until other holders have ended or expired. `None` as soon as one proves to be alive.
    pub(super) async fn acquire(objects: &Objects, is_exclusive: bool) -> Result<Option<Self>, Error> {
        let began = Instant::now();
        let mut seen = Holders::new();
        loop {
            let claim = format!("{LOCKS}/{}{}", UploadId::random()?, if is_exclusive { WRITE } else { READ });
            touch(objects, &claim).await?;
            let others = conflicts(objects, &claim).await;
            if others.as_ref().is_ok_and(Holders::is_empty) {
                return Ok(Some(Self::hold(objects.clone(), claim)?));
            }
            let withdrawn = objects.remove(vec![claim]).await;
            let others = others?;
            withdrawn?;
            let is_alive =
                others.iter().any(|(other, last)| seen.get(other).is_some_and(|before| before < last));
            if is_alive || began.elapsed() > WAIT_MAX {
                return Ok(None);
            }
            if seen.is_empty() {
                warn!(
                    seconds_max = EXPIRY.as_secs(),
                    "Another command has locked the backups; waiting to see whether it still runs"
                );
            }
            seen = others;
            sleep(Duration::from_millis(getrandom::u64().map_err(io::Error::other)? % PAUSE_MS_MAX)).await;
        }
    }

    /// Whether nobody has taken over. If so, nobody does until it expires anew.
    pub(super) async fn confirm(&self) -> Result<bool, Error> {
        touch(&self.objects, &format!("{}{HEARTBEAT}", self.claim)).await?;
        Ok(self.objects.size(&self.claim).await?.is_some())
    }

    /// Whether there is no holder, for a command that cannot write a claim and so has only its own clock.
    pub(super) async fn is_free(objects: &Objects) -> Result<bool, Error> {
        let now = OffsetDateTime::now_utc();
        Ok(list(objects).await?.iter().all(|object| now - object.modified > EXPIRY))
    }

    fn hold(objects: Objects, claim: String) -> io::Result<Self> {
        let (stop, stopped) = mpsc::channel();
        let mut lease = Self { objects: objects.clone(), claim: claim.clone(), stop, renewing: None };
        let runtime = Handle::current();
        let renew = move || {
            let heartbeat = format!("{claim}{HEARTBEAT}");
            // If one of these requests fails, the lease expires at worst, which `confirm` finds out.
            while stopped.recv_timeout(RENEW_EVERY) == Err(RecvTimeoutError::Timeout) {
                drop(runtime.block_on(async { timeout(RENEW_EVERY, touch(&objects, &heartbeat)).await }));
            }
            drop(
                runtime
                    .block_on(async { timeout(RENEW_EVERY, objects.remove(vec![claim, heartbeat])).await }),
            );
        };
        lease.renewing = Some(thread::Builder::new().name("lease".to_owned()).spawn(renew)?);
        Ok(lease)
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        if self.stop.send(()).is_ok() {
            drop(self.renewing.take().map(JoinHandle::join));
        }
    }
}

/// The holders that exclude `claim`, after removing those that have expired.
async fn conflicts(objects: &Objects, claim: &str) -> Result<Holders, Error> {
    let mut listed = list(objects).await?;
    let own = listed.iter().find(|object| object.location == claim);
    let now =
        own.ok_or_else(|| io::Error::other("the bucket does not list what was just written to it"))?.modified;
    // Claims go before heartbeats: a holder that confirms its lease just now either misses its claim, or is listed again.
    for suffix in ["", HEARTBEAT] {
        let expired = holders(&listed).into_iter().filter(|(_, last)| now - *last > EXPIRY);
        let expired: Vec<_> = expired.map(|(other, _)| other + suffix).collect();
        if !expired.is_empty() {
            objects.remove(expired).await?;
            listed = list(objects).await?;
        }
    }
    let mut others = holders(&listed);
    others.retain(|other, _| other != claim && (other.ends_with(WRITE) || claim.ends_with(WRITE)));
    Ok(others)
}

fn holders(listed: &[ListedObject]) -> Holders {
    let mut holders = Holders::new();
    for ListedObject { location, modified, .. } in listed {
        let last = holders.entry(location.trim_end_matches(HEARTBEAT).to_owned()).or_insert(*modified);
        *last = (*last).max(*modified);
    }
    holders
}

async fn list(objects: &Objects) -> Result<Vec<ListedObject>, Error> {
    let is_lock = |name: &str| [WRITE, READ, HEARTBEAT].iter().any(|suffix| name.ends_with(suffix));
    objects
        .list_below(LOCKS)
        .try_filter(|object| std::future::ready(is_lock(&object.location)))
        .try_collect()
        .await
}

/// The object is empty, so that it fits into a bucket whose quota is used up.
async fn touch(objects: &Objects, name: &str) -> Result<(), Error> {
    objects.write_small(name, Vec::new(), true).await
}
