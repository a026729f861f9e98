//! `gossamer events tail`: prints events as they are committed, even across restarts and restores of the core.

use std::io::{self, Write as _};
use std::time::Duration;

use gossamer_server::api::{Event, TailQuery, calls};
use reqwest::Response;
use tokio::time::{sleep, timeout};

use super::{resolve, row};
use crate::api::Api;
use crate::cli::{EventsTail, Output};
use crate::exit::{Class, Failure};
use crate::print::visible;

/// The core sends an empty line at least every ten seconds; a connection without one is dead.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// The pause between attempts to reach the core again.
const PAUSE_MIN: Duration = Duration::from_millis(200);
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// The header with the start of the stream, so that nothing is missed if the stream breaks before its first event.
const BEGINS: &str = "gossamer-events-after";

/// The header with the last event of each timeline, from which the core sees where to continue after a restore.
const SEEN: &str = "gossamer-events-seen";
const SEEN_MAX: usize = 64;

/// The longest line. An event without its manifest has a few kilobytes.
const LINE_BYTES_MAX: usize = 1 << 20;

/// Why a stream of events ended.
enum End {
    /// The requested number of events was printed, or standard output is closed.
    Done,
    /// The connection was lost and has to be opened again.
    Broken,
}

struct Tail {
    options: EventsTail,
    output: Output,
    /// The last event that was printed, or the start of the first stream.
    after: Option<u64>,
    /// The IDs for [`SEEN`], the oldest first.
    seen: Vec<String>,
    printed: u64,
}

pub(super) async fn run(mut options: EventsTail, api: &Api, output: Output) -> anyhow::Result<()> {
    resolve(api, &mut options.which.repository, &mut options.which.name).await?;
    let after = options.after;
    let mut tail = Tail { options, output, after, seen: Vec::new(), printed: 0 };
    // Only the first connection may fail. Later failures are retried, unless the credentials are refused.
    let mut stream = Some(tail.open(api).await?);
    let mut pause = PAUSE_MIN;
    loop {
        if let Some(stream) = stream.take() {
            match tail.follow(stream).await? {
                End::Done => return Ok(()),
                End::Broken => {
                    eprintln!("gossamer: lost the event stream; reconnecting")
                }
            }
            pause = PAUSE_MIN;
        }
        sleep(pause).await;
        pause = gossamer_failure::backoff(pause, PAUSE_MAX, 1);
        stream = match tail.open(api).await {
            Err(error)
                if error.downcast_ref::<Failure>().is_some_and(|failure| failure.class == Class::Refused) =>
            {
                return Err(error);
            }
            opened => opened.ok(),
        };
    }
}

// === impl Tail ===

impl Tail {
    async fn open(&mut self, api: &Api) -> anyhow::Result<Response> {
        let (mut query, which) = (TailQuery::default(), &self.options.which);
        (query.subscriber, query.repository) = (which.plugin.clone(), which.repository.clone());
        query.name = which.name.clone();
        query.derived = which.no_derived.then_some(false);
        query.after = self.after;
        query.since = self.options.since.clone().filter(|_| self.after.is_none());
        let request = api.request_with(calls::TAIL_EVENTS, &query);
        let answer = api.send(request.header(SEEN, self.seen.join(","))).await?;
        let header = |name| answer.headers().get(name).and_then(|value| value.to_str().ok());
        if let Some(begins) = header(BEGINS).and_then(|text| text.parse().ok()) {
            self.continue_after(begins);
        }
        self.seen = header(SEEN).unwrap_or_default().split_terminator(',').map(str::to_owned).collect();
        Ok(answer)
    }

    async fn follow(&mut self, mut stream: Response) -> anyhow::Result<End> {
        let mut pending = Vec::new();
        while let Ok(Ok(Some(chunk))) = timeout(SILENCE_MAX, stream.chunk()).await {
            pending.extend_from_slice(&chunk);
            while let Some(end) = pending.iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = pending.drain(..=end).collect();
                if let Ok(event) = serde_json::from_slice::<Event>(&line)
                    && !self.print(&event)?
                {
                    return Ok(End::Done);
                }
            }
            if pending.len() > LINE_BYTES_MAX {
                return Ok(End::Broken);
            }
        }
        Ok(End::Broken)
    }

    fn continue_after(&mut self, sequence: u64) {
        if self.after.is_some_and(|after| after > sequence) {
            eprintln!("gossamer: the registry went back in time; continuing after event {sequence}");
            // The lost ones would make the core go back again at the next connection.
            self.seen
                .retain(|id| id.split_once('-').and_then(|(_, last)| last.parse().ok()) <= Some(sequence));
        }
        self.after = Some(sequence);
    }

    /// Records an event as printed.
    fn pass(&mut self, event: &Event) {
        self.continue_after(event.sequence.saturating_sub(1));
        self.after = Some(event.sequence);
        if let Some(id) = &event.id
            && let Some((timeline, _)) = id.split_once('-')
        {
            self.seen.retain(|known| !known.starts_with(timeline));
            self.seen.push(id.to_owned());
            self.seen.drain(..self.seen.len().saturating_sub(SEEN_MAX));
        }
    }

    /// Prints one event. Returns whether to continue.
    fn print(&mut self, event: &Event) -> anyhow::Result<bool> {
        let line = match self.output {
            Output::Json => serde_json::to_string(event)?,
            Output::Text => {
                let [sequence, time, action, repository, tag, digest, what] = row(event);
                let line =
                    format!("{time}  {sequence:>8}  {action:<17}  {repository}  {tag}  {digest}  {what}");
                visible(line.trim_end()).into_owned()
            }
        };
        let mut out = io::stdout().lock();
        match writeln!(out, "{line}").and_then(|()| out.flush()) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => return Ok(false),
            Err(error) => return Err(error.into()),
        }
        self.pass(event);
        self.printed += 1;
        Ok(self.options.count.is_none_or(|count| self.printed < count))
    }
}
