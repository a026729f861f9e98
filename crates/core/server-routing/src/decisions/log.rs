//! Decisions as JSON lines: sampled, masked, and written by a separate thread so that no request waits for the disk.

mod mask;
mod sink;
#[cfg(test)]
mod tests;

use std::io;
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, TryRecvError, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use gossamer_server_base::warn;
use metrics::counter;
use serde::Deserialize;

use super::{Outcome, Record};
pub(super) use mask::Mask;
use sink::Sink;

/// How long a core that stops waits for the last decisions to be written. Their reader may have stalled.
const FLUSH_MAX: Duration = Duration::from_secs(2);

/// The `[decisions.log]` table. Without a file or `stdout` nothing is written.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// Writes the decision log to standard output.
    pub stdout: bool,
    /// Appends the decision log to this file. SIGHUP makes the core open the file again. Example:
    /// `"/var/log/gossamer/decisions.jsonl"`.
    pub file: Option<PathBuf>,
    /// When the file grows beyond this size, the core renames it to `FILE.1`, which replaces the previous one. With 0,
    /// rotation is left to other tools.
    pub file_bytes_max: u64,
    /// How many decisions may wait to be written. Further decisions are dropped and counted, so that no request waits
    /// for the log.
    pub queue_max: usize,
    /// The headers, in lower case, whose values are masked in the log, in `gossamer explain` and in the console.
    /// `Authorization`, `Proxy-Authorization` and `Cookie` are never logged.
    pub mask_headers: Vec<String>,
    /// The query parameters whose values are masked in the log, in `gossamer explain` and in the console. The core
    /// always masks `code`, and names that end in `token`, `secret`, `password`, `passwd`, `signature`, `sig`,
    /// `credential`, `authorization`, `auth`, `key` or `jwt`.
    pub mask_query: Vec<String>,
    /// The paths that are masked in the log, together with the lookups and decisions that were made for them. `*`
    /// matches within one segment of a path, and `**` matches anything. Example: `["/artifacts/*/private/**"]`.
    pub mask_paths: Vec<String>,
    pub rates: Rates,
}

/// Which fraction of each kind of decision is written, from 0 to 1.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Rates {
    /// The share of answered requests that is logged, from 0 to 1.
    pub answered: f64,
    /// The share that is logged of the requests for which nothing was found, from 0 to 1.
    pub not_found: f64,
    /// The share of refused requests that is logged, from 0 to 1.
    pub denied: f64,
    /// The share of failed requests that is logged, from 0 to 1.
    pub failed: f64,
}

/// A handle to the writing thread, which exits once this is dropped and the queue is written.
#[derive(Debug)]
pub(super) struct Log {
    queue: Option<SyncSender<Message>>,
    rates: Rates,
    /// Disconnected once the writer has ended. The mutex only makes it `Sync`.
    ended: Mutex<Receiver<()>>,
}

#[derive(Debug)]
enum Message {
    Decision(Arc<Record>),
    Reopen,
}

// === impl Config ===

impl Default for Config {
    fn default() -> Self {
        let names = |names: &[&str]| names.iter().map(|&name| name.to_owned()).collect();
        Self {
            stdout: false,
            file: None,
            file_bytes_max: 0,
            queue_max: 4_096,
            mask_headers: names(&["x-api-key", "x-auth-token"]),
            mask_query: names(&["access_token", "token", "signature", "X-Amz-Signature"]),
            mask_paths: Vec::new(),
            rates: Rates::default(),
        }
    }
}

impl Default for Rates {
    fn default() -> Self {
        Self { answered: 1.0, not_found: 1.0, denied: 1.0, failed: 1.0 }
    }
}

impl Config {
    pub(super) fn mask(&self) -> Mask {
        Mask::new(&self.mask_headers, &self.mask_query, &self.mask_paths)
    }

    /// Opens the file and starts the thread, if anything is to be written.
    pub(super) fn open(&self) -> io::Result<Option<Log>> {
        let sink = match (&self.file, self.stdout) {
            (Some(file), _) => Sink::file(file.clone(), self.file_bytes_max)?,
            (None, true) => Sink::Stdout,
            (None, false) => return Ok(None),
        };
        let mask = self.mask();
        let (queue, messages) = sync_channel(self.queue_max.max(1));
        let writer = std::thread::Builder::new().name("decision-log".to_owned());
        let (running, ended) = sync_channel(0);
        writer.spawn(move || {
            write(&messages, &mask, sink);
            drop(running);
        })?;
        Ok(Some(Log { queue: Some(queue), rates: self.rates, ended: Mutex::new(ended) }))
    }
}

// === impl Log ===

impl Log {
    /// Queues a record if it is in the sample. Never waits.
    pub(super) fn offer(&self, record: &Arc<Record>) {
        if record.id.fraction() >= self.rates.of(record.outcome()) {
            return;
        }
        let Some(queue) = &self.queue else { return };
        // The queue counts records, not bytes.
        if queue.try_send(Message::Decision(Arc::clone(record).without_blob_texts())).is_err() {
            counter!("gossamer_decisions_log_dropped_total").increment(1);
        }
    }

    /// Asks the writer to reopen its file. If the queue is full, nothing happens until this is called again.
    pub(super) fn reopen(&self) {
        let asked = self.queue.as_ref().is_some_and(|queue| queue.try_send(Message::Reopen).is_ok());
        if !asked {
            warn!("The decision log is too busy to be reopened; send SIGHUP again");
        }
    }
}

impl Drop for Log {
    fn drop(&mut self) {
        self.queue = None;
        let ended = self.ended.get_mut().unwrap_or_else(PoisonError::into_inner);
        if ended.recv_timeout(FLUSH_MAX) == Err(RecvTimeoutError::Timeout) {
            warn!("The decision log is not read, so its last lines are dropped");
        }
    }
}

// === impl Rates ===

impl Rates {
    fn of(&self, outcome: Outcome) -> f64 {
        match outcome {
            Outcome::Answered => self.answered,
            Outcome::NotFound => self.not_found,
            Outcome::Denied => self.denied,
            Outcome::Failed => self.failed,
        }
    }
}

/// The body of the writing thread. Decisions that wait are written together.
fn write(messages: &Receiver<Message>, mask: &Mask, mut sink: Sink) {
    let mut lines = Vec::new();
    while let Ok(first) = messages.recv() {
        let mut next = Ok(first);
        let mut written = 0;
        loop {
            match next {
                Ok(Message::Decision(record)) => {
                    mask.line(&record, &mut lines);
                    written += 1;
                }
                Ok(Message::Reopen) => {
                    put(&mut sink, &mut lines, &mut written);
                    sink.reopen();
                }
                Err(TryRecvError::Empty | TryRecvError::Disconnected) => break,
            }
            if lines.len() >= BATCH_BYTES {
                put(&mut sink, &mut lines, &mut written);
            }
            next = messages.try_recv();
        }
        put(&mut sink, &mut lines, &mut written);
    }
}

/// How many bytes are written in one call: enough to save calls, few enough to keep in memory.
const BATCH_BYTES: usize = 64 * 1024;

fn put(sink: &mut Sink, lines: &mut Vec<u8>, written: &mut u64) {
    if lines.is_empty() {
        return;
    }
    match sink.write(lines) {
        Ok(()) => counter!("gossamer_decisions_log_lines_total").increment(*written),
        Err(error) => {
            counter!("gossamer_decisions_log_dropped_total").increment(*written);
            warn!(%error, lines = *written, "Cannot write to the decision log");
        }
    }
    lines.clear();
    *written = 0;
}
