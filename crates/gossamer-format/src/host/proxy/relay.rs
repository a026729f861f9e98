//! Requests that only the upstream can answer, such as an audit.

use std::fs;
use std::io::{Read as _, Seek as _};
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use futures::{StreamExt as _, TryStreamExt as _};
use gossamer_sdk::budget::{Budget, Reservation};

use super::Remote;
use super::exchange::{NEEDS_MAX, several_in_relay, too_many_needs};
use super::status::Topic;
use crate::host::store::Repository;
use crate::host::{Shared, content, functions, row};
use crate::{Document, Error, Fetch, Fetched, Need, Request, Result, Upstream, json};

/// The largest lock files have a few megabytes.
const BODY_BYTES_MAX: usize = 16 << 20;

/// Apart from that for uploads, because whoever may read can send these requests.
static RELAYS: Budget = Budget::new(512 << 20);
/// For a body and its unpacked form, whose buffer doubles as it grows.
const UNPACKING_BYTES: u64 = 3 * BODY_BYTES_MAX as u64;
const MEMORY_WAIT_MAX: Duration = Duration::from_secs(10);

/// A request's body without its compression, and the memory for the format to parse it.
struct Unpacked {
    content: Vec<u8>,
    _memory: Reservation,
}

/// A client's request with its body.
#[derive(Clone)]
pub(in crate::host) struct Relayed {
    request: Arc<Request>,
    body: Arc<Unpacked>,
}

impl Relayed {
    pub(in crate::host) async fn call(&self, host: &Shared, upstream: Upstream) -> Result<Document> {
        let Self { request, body } = self.clone();
        host.call(move |format| format.relay(&request, &body.content, &upstream)).await
    }
}

impl Remote {
    pub(in crate::host) async fn relay(&self, fetch: &Fetch, of: &Relayed) -> Result<Option<Fetched>> {
        let asking = async {
            let answer = self.document(fetch, None).await;
            self.record(Topic::Relays, &of.request.path, answer.as_ref().err());
            answer
        };
        let answer = self.unless_failing(asking).await?;
        functions::blocking(move || answer.load()).await
    }
}

impl Shared {
    pub(in crate::host) async fn relay(
        self: &Arc<Self>,
        repository: &Repository,
        request: Arc<Request>,
        body: Body,
    ) -> Result<Document> {
        let _permit = self.permits.acquire(format!("relays {repository}"), super::FETCHES_AT_ONCE).await;
        let relayed = Relayed { body: Arc::new(self.receive(&request, body).await?), request };
        let Relayed { request, body } = relayed.clone();
        let audited = self.call(move |format| format.audited(&request, &body.content)).await?;
        if let advisories @ Some(_) = self.advisories(repository, audited.clone(), true).await? {
            return relayed.call(self, Upstream { advisories, ..Upstream::default() }).await;
        }
        self.require_upstream_for(repository, audited).await?;
        if let Some(group) = self.group(repository).await? {
            return group.relay(&relayed).await;
        }
        let settings = self.leased_settings(repository).await?;
        let url = settings.upstream.clone().unwrap_or_default();
        let mut upstream = Upstream { url, options: self.options(&settings), ..Upstream::default() };
        let remote = self.remote(repository, settings).await?;
        for _ in 0..=NEEDS_MAX {
            let need = match relayed.call(self, upstream.clone()).await {
                Err(Error::Needs(need)) => *need,
                result => return result,
            };
            match (need, &remote) {
                (Need::Fetch(fetch), Some(remote)) => {
                    let answer = remote.relay(&fetch, &relayed).await?;
                    upstream.fetched.insert(fetch.url, answer);
                }
                (Need::Public(mut names), Some(remote)) => {
                    let catalog = self.catalog(repository).await?;
                    names.retain(|name| {
                        remote.is_public_among(name, |name| catalog.packages.contains_key(name))
                    });
                    upstream.public = Some(names.into_iter().collect());
                }
                (Need::Fetch(fetch), None) => drop(upstream.fetched.insert(fetch.url, None)),
                (Need::FetchAll(_), _) => return Err(several_in_relay()),
                (Need::Public(_), None) => upstream.public = Some([].into()),
            }
        }
        Err(too_many_needs())
    }

    /// The body goes to the disk first, so that a slow client holds no memory.
    async fn receive(&self, request: &Request, body: Body) -> Result<Unpacked> {
        let is_packed = match request.header("content-encoding") {
            "" | "identity" => false,
            "gzip" => true,
            other => return Err(Error::new(415, format!("a body may have gzip, but not {other:?}"))),
        };
        let chunks = body.into_data_stream().map_err(|_| Error::invalid("the request was cut off"));
        let file = content::spool(&self.context.directory, chunks.boxed(), BODY_BYTES_MAX as u64).await?;
        unpack(&RELAYS, Arc::new(file), is_packed).await
    }
}

async fn unpack(budget: &'static Budget, file: Arc<fs::File>, is_packed: bool) -> Result<Unpacked> {
    let (unpacked, needed) = unpack_within(budget, UNPACKING_BYTES, Arc::clone(&file), is_packed).await?;
    if needed <= UNPACKING_BYTES {
        return Ok(unpacked);
    }
    // A large request holds nothing while it waits, and is then unpacked again.
    drop(unpacked);
    let (unpacked, _) = unpack_within(budget, needed, file, is_packed).await?;
    Ok(unpacked)
}

/// Also returns the memory that the format may need, which only the unpacked body shows.
async fn unpack_within(
    budget: &'static Budget,
    bytes: u64,
    file: Arc<fs::File>,
    is_packed: bool,
) -> Result<(Unpacked, u64)> {
    let memory = tokio::time::timeout(MEMORY_WAIT_MAX, budget.reserve(bytes)).await;
    let mut memory = memory.map_err(|_| Error::new(503, "too many large requests are in work; try again"))?;
    let read = move || {
        let mut file: &fs::File = &file;
        let mut content = Vec::new();
        file.rewind()?;
        file.read_to_end(&mut content)?;
        if is_packed {
            content = row::gunzip(&content, BODY_BYTES_MAX)?;
        }
        let needed = json::tree_bytes(&content);
        memory.shrink_to(needed);
        Ok((Unpacked { content, _memory: memory }, needed))
    };
    functions::blocking(read).await
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use futures::FutureExt as _;

    use super::*;

    fn packed(content: &str) -> Arc<fs::File> {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(&row::gzip(content.as_bytes()).unwrap()).unwrap();
        Arc::new(file)
    }

    #[tokio::test]
    async fn a_large_request_keeps_its_memory_and_small_ones_pass_beside_it() {
        static BUDGET: Budget = Budget::new(512 << 20);
        let numbers = format!("[{}0]", "0,".repeat(480_000));
        let large = unpack(&BUDGET, packed(&numbers), true).await.unwrap();
        assert!(large.content == numbers.as_bytes());
        assert!(BUDGET.reserve(250 << 20).now_or_never().is_none());

        // Together they fit only because each gives back what it had for unpacking.
        let mut small = Vec::new();
        for _ in 0..10 {
            small.push(unpack(&BUDGET, packed("{}"), true).await.unwrap());
        }
        assert!(small.iter().all(|unpacked| unpacked.content == b"{}"));
    }
}
