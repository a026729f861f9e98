//! Downloads a file into the registry. If one server breaks off, another continues.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use axum::body::Body;
use axum::http::StatusCode;
use bytes::{Buf as _, Bytes};
use futures::stream;
use gossamer_egress::{Fetch, SendError};
use gossamer_sdk::sync::Staging;
use gossamer_sdk::{Checksum, PluginError, RegistryClient, RepositoryName, Verifier};
use reqwest::Response;

use super::attempts::Attempts;
use super::location::Location;
use super::upstream::{FetchError, Upstream};
use crate::repomd::Blob;

/// How often a file with a wrong checksum is downloaded, each time from a server that has not sent a wrong one.
const MISMATCHES_MAX: usize = 3;

/// For a package up to this size, a request to the registry costs more than it can save.
const SMALL_BYTES_MAX: u64 = 64 << 10;

/// A file of the upstream, and what is known about it.
#[derive(Clone, Copy)]
pub(super) struct Wanted<'a> {
    pub(super) location: &'a Location,
    pub(super) checksum: Option<&'a Checksum>,
    pub(super) size: Option<u64>,
}

struct Download {
    upstream: Arc<Upstream>,
    location: Location,
    size: Option<u64>,
    /// Bytes received.
    offset: u64,
    attempts: Attempts,
    /// Servers that have sent a wrong file.
    avoided: BTreeSet<usize>,
    /// Servers whose last failure says nothing about the file.
    down: BTreeMap<usize, FetchError>,
    /// Whether a checksum would reveal that two servers have sent parts of different files.
    is_verified: bool,
    /// The server that is sending, its response, and how many bytes of it we already have.
    sending: Option<(usize, Response, u64)>,
    report: Report,
}

/// What the registry's client, which sees only the content, cannot tell about a download.
#[derive(Clone, Default)]
struct Report(Arc<Mutex<Facts>>);

#[derive(Default)]
struct Facts {
    servers: BTreeSet<usize>,
    verifier: Option<Verifier>,
    ended: Option<FetchError>,
}

/// Stores a file in a repository of the registry, unless it is there. With a batch, a small one waits in that.
pub(super) async fn fetch(
    upstream: &Arc<Upstream>,
    (registry, to): (&RegistryClient, &RepositoryName),
    Wanted { location, checksum, size }: Wanted<'_>,
    batch: Option<&Staging>,
) -> Result<Blob, PluginError> {
    // The registry computes this one anyway.
    let digest = checksum.and_then(Checksum::digest);
    if let Some(digest) = digest
        && (batch.is_none() || size.is_none_or(|size| size > SMALL_BYTES_MAX))
        && let Some(size) = registry.blob_size(to, &digest).await?
    {
        return Ok((digest, size));
    }
    let mut error = FetchError::NoServer;
    let mut avoided = BTreeSet::new();
    for _ in 0..MISMATCHES_MAX {
        let report = Report::default();
        report.facts().verifier = checksum.filter(|_| digest.is_none()).map(Checksum::verifier);
        let (upstream, location) = (Arc::clone(upstream), location.clone());
        let download = Download {
            upstream: Arc::clone(&upstream),
            location: location.clone(),
            size,
            offset: 0,
            attempts: Attempts::default(),
            avoided: avoided.clone(),
            down: BTreeMap::new(),
            is_verified: checksum.is_some(),
            sending: None,
            report: report.clone(),
        };
        let pushed = match batch {
            Some(batch) => batch.blob(download.into_body()).await,
            None => registry.push_stream(to, download.into_body()).await,
        };
        let Facts { servers, verifier, ended } = std::mem::take(&mut *report.facts());
        avoided.extend(servers.iter().copied());
        let pushed = match (pushed, ended) {
            (Ok(pushed), _) => pushed,
            (Err(_), Some(ended @ FetchError::TooLong { .. })) => {
                error = ended;
                continue;
            }
            // No other server has it, so those that have sent a wrong one are asked again.
            (Err(_), Some(ended)) if servers.is_empty() && !avoided.is_empty() && ended.is_about_file() => {
                avoided.clear();
                continue;
            }
            (Err(error), ended) => return Err(ended.map_or_else(|| error.into(), Into::into)),
        };
        if digest.is_none_or(|digest| digest == pushed.0) && verifier.is_none_or(Verifier::matches) {
            return Ok(pushed);
        }
        for index in servers {
            error = FetchError::Checksum {
                host: upstream.host(index, &location),
                path: location.href().to_owned(),
            };
            upstream.failed(index, &error);
        }
    }
    Err(error.into())
}

/// A file is unreadable only if no server that may have it is down.
fn verdict(lacking: Option<FetchError>, down: Option<FetchError>) -> FetchError {
    match (lacking, down) {
        (Some(lacking), Some(down)) => FetchError::Undecided(lacking.into(), down.into()),
        (lacking, down) => lacking.or(down).unwrap_or(FetchError::NoServer),
    }
}

impl Report {
    fn facts(&self) -> MutexGuard<'_, Facts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Download {
    fn into_body(self) -> Body {
        Body::from_stream(stream::try_unfold(self, |mut download| async {
            let next = download.next().await;
            let report = download.report.clone();
            let mut facts = report.facts();
            match next {
                Ok(piece) => {
                    facts
                        .verifier
                        .iter_mut()
                        .for_each(|verifier| verifier.update(piece.as_deref().unwrap_or_default()));
                    Ok(piece.map(|piece| (piece, download)))
                }
                Err(error) => Err(io::Error::other(facts.ended.insert(error).to_string())),
            }
        }))
    }

    async fn next(&mut self) -> Result<Option<Bytes>, FetchError> {
        let mut lacking = None;
        loop {
            let (index, ended) = match &mut self.sending {
                Some((index, answer, known)) => match answer.chunk().await {
                    Ok(Some(mut piece)) => {
                        // A server without support for ranges starts from the beginning.
                        let skipped = (*known).min(piece.len() as u64);
                        *known -= skipped;
                        piece.advance(skipped as usize);
                        self.offset += piece.len() as u64;
                        if self.size.is_some_and(|size| self.offset > size) {
                            let (host, path) =
                                (self.upstream.host(*index, &self.location), self.location.href().to_owned());
                            return Err(FetchError::TooLong { host, path });
                        }
                        if piece.is_empty() {
                            continue;
                        }
                        return Ok(Some(piece));
                    }
                    Ok(None) if self.size.is_none_or(|size| size == self.offset) => return Ok(None),
                    Ok(None) => {
                        let host = self.upstream.host(*index, &self.location);
                        (*index, FetchError::TooShort { host, path: self.location.href().to_owned() })
                    }
                    Err(error) => (*index, SendError::lost(answer.url(), &error).into()),
                },
                None => {
                    let mut ranked = self.upstream.ranked();
                    if self.avoided.len() < ranked.len() {
                        ranked.retain(|index| !self.avoided.contains(index));
                    }
                    let Some((index, how)) = self.attempts.next(&ranked) else {
                        return Err(verdict(lacking, self.down.pop_first().map(|(_, error)| error)));
                    };
                    let Err(error) = self.connect(index, how).await else { continue };
                    (index, error)
                }
            };
            self.release();
            self.upstream.failed(index, &ended);
            if self.offset > 0 && !self.is_verified {
                return Err(ended);
            }
            if ended.is_about_file() {
                self.down.remove(&index);
                lacking.get_or_insert(ended);
            } else {
                self.attempts.may_pass(index);
                self.down.insert(index, ended);
            }
        }
    }

    async fn connect(&mut self, index: usize, how: Fetch) -> Result<(), FetchError> {
        let how = if self.is_verified { how.verified() } else { how };
        let answer = self.upstream.ask(index, &self.location, self.offset, how).await?;
        let known = if answer.status() == StatusCode::PARTIAL_CONTENT { 0 } else { self.offset };
        self.report.facts().servers.insert(index);
        self.upstream.busy(index, true);
        self.sending = Some((index, answer, known));
        Ok(())
    }

    fn release(&mut self) {
        if let Some((index, ..)) = self.sending.take() {
            self.upstream.busy(index, false);
        }
    }
}

impl Drop for Download {
    fn drop(&mut self) {
        self.release();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_not_skipped_while_a_server_is_down() {
        let lacking = || Some(FetchError::TooShort { host: String::new(), path: String::new() });
        assert!(verdict(lacking(), None).is_about_file());
        assert!(!verdict(lacking(), Some(FetchError::NoServer)).is_about_file());
    }
}
