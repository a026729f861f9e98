//! Enforces a minimum rate on the bodies of requests.

#[cfg(test)]
mod tests;

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use gossamer_node::link::Link;
use http_body::{Body, Frame, SizeHint};
use hyper::body::Incoming;
use tokio::time::{Instant, Sleep};

/// How slow a sender may be.
#[derive(Clone, Copy, Debug)]
pub(super) struct Patience {
    /// How long to wait for a sender in total, before its bytes earn it more time.
    pub(super) grace: Duration,
    pub(super) bytes_per_second_min: u64,
    /// How long to wait at once, however much time the sender has earned.
    pub(super) silence_max: Duration,
}

/// How long the core has waited for a sender, and how much the sender has sent. Pure: takes the time as input.
#[derive(Clone, Copy, Debug)]
struct Pace {
    patience: Patience,
    waited: Duration,
    bytes: u64,
}

/// A body that fails if its sender is too slow. Time in which nothing was reading the body does not count.
pub(super) struct Paced {
    body: Incoming,
    pace: Pace,
    link: Option<Link>,
    waiting: Option<(Instant, Pin<Box<Sleep>>)>,
}

/// Why a body ended prematurely.
#[derive(Debug, thiserror::Error)]
pub(super) enum PacedError {
    #[error("the body arrives too slowly")]
    TooSlow,
    #[error(transparent)]
    BrokenOff(#[from] hyper::Error),
}

// === impl Pace ===

impl Pace {
    fn new(patience: Patience) -> Self {
        Self { patience, waited: Duration::ZERO, bytes: 0 }
    }

    /// How much longer to wait for the next bytes.
    fn left(&self) -> Duration {
        let Patience { grace, bytes_per_second_min, silence_max } = self.patience;
        let earned = Duration::from_millis(self.bytes.saturating_mul(1_000) / bytes_per_second_min.max(1));
        grace.saturating_add(earned).saturating_sub(self.waited).min(silence_max)
    }
}

// === impl Paced ===

impl Paced {
    pub(super) fn new(body: Incoming, patience: Patience, link: Option<Link>) -> Self {
        Self { body, pace: Pace::new(patience), link, waiting: None }
    }

    fn poll_patience(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let left = self.pace.left();
        loop {
            let begin = || (Instant::now(), Box::pin(tokio::time::sleep(left)));
            let (since, deadline) = self.waiting.get_or_insert_with(begin);
            ready!(deadline.as_mut().poll(context));
            let waited = since.elapsed();
            // On a slow link, the body may be waiting behind others of the same node.
            let is_excused = self.link.as_ref().is_some_and(|link| link.was_delayed_within(waited));
            if !is_excused || left.is_zero() {
                return Poll::Ready(());
            }
            self.waiting = None;
        }
    }
}

impl Body for Paced {
    type Data = Bytes;
    type Error = PacedError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, PacedError>>> {
        let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(context) else {
            return self.poll_patience(context).map(|()| Some(Err(PacedError::TooSlow)));
        };
        if let Some((since, _)) = self.waiting.take() {
            self.pace.waited = self.pace.waited.saturating_add(since.elapsed());
        }
        if let Some(Ok(frame)) = &frame {
            let bytes = frame.data_ref().map_or(0, Bytes::len) as u64;
            self.pace.bytes = self.pace.bytes.saturating_add(bytes);
        }
        Poll::Ready(frame.map(|frame| frame.map_err(PacedError::BrokenOff)))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
