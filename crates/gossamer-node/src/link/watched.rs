//! The stream below HTTP/2: it samples its connection, sends receipts, and fails once the peer is silent.
//!
//! It needs no task, because HTTP/2 always waits to read or to write. A connection that is not in use has no timer.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{Instant, Sleep, sleep};
use tokio_rustls::TlsStream;

use super::frames::{self, Frames};
use super::progress::{LOOK_EVERY, Progress, Sample};
use super::{Link, Pings, socket};

/// A connection that carries HTTP/2 between two nodes.
pub(crate) struct Watched {
    stream: TlsStream<TcpStream>,
    link: Link,
    sent: Frames,
    received: Frames,
    /// The last attempt of HTTP/2 to write had to wait.
    is_blocked: bool,
    progress: Progress,
    state: State,
    next_look: Pin<Box<Sleep>>,
    receipts: Receipts,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Watching,
    Settled,
    Silent,
}

/// The receipts that this end sends.
#[derive(Debug, Default)]
struct Receipts {
    is_due: bool,
    /// The rest of a receipt, which must be written before anything else.
    unwritten: Bytes,
    is_unflushed: bool,
    is_shut_down: bool,
}

// === impl Watched ===

impl Watched {
    pub(crate) fn new(stream: TlsStream<TcpStream>, pings: Pings, link: Link) -> Self {
        let (sent, received) = match &stream {
            TlsStream::Client(_) => (Frames::of_client(), Frames::of_server()),
            TlsStream::Server(_) => (Frames::of_server(), Frames::of_client()),
        };
        Self {
            stream,
            link,
            sent,
            received,
            is_blocked: false,
            progress: Progress::new(pings, Instant::now().into_std()),
            state: State::Watching,
            next_look: Box::pin(sleep(LOOK_EVERY)),
            // The first receipt tells the peer to expect more, before any data can delay it.
            receipts: Receipts { is_due: true, ..Receipts::default() },
        }
    }

    /// Precedes every transfer.
    fn check(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        self.look_when_due(context);
        if self.state == State::Silent {
            return Err(io::Error::new(io::ErrorKind::TimedOut, "the peer makes no progress"));
        }
        Ok(())
    }

    /// Follows every transfer.
    fn resume_watching(&mut self, context: &mut Context<'_>) {
        if self.state == State::Settled {
            self.state = State::Watching;
            self.next_look.as_mut().reset(Instant::now() + LOOK_EVERY);
            self.look_when_due(context);
        }
    }

    fn look_when_due(&mut self, context: &mut Context<'_>) {
        while self.state == State::Watching && self.next_look.as_mut().poll(context).is_ready() {
            self.look(Instant::now());
        }
    }

    fn look(&mut self, now: Instant) {
        let sample = Sample {
            sent: self.sent.counts(),
            received: self.received.counts(),
            tcp: socket::counters(self.stream.get_ref().0).unwrap_or_default(),
            is_blocked: self.is_blocked,
        };
        let verdict = self.progress.look(sample, self.link.round_trip(), now.into_std());
        self.link.record(verdict, sample.tcp.round_trip, now);
        self.receipts.is_due |= verdict.has_received;
        if verdict.is_silent {
            self.state = State::Silent;
        } else if verdict.is_settled {
            self.state = State::Settled;
        } else {
            self.next_look.as_mut().reset(now + LOOK_EVERY);
        }
    }

    fn may_begin_receipt(&self) -> bool {
        // After its GOAWAY, the peer closes its socket as soon as it has written its last answer. A receipt would then
        // cause a reset, which discards the part of that answer that is still queued.
        let is_closing = self.received.counts().has_goaway || self.receipts.is_shut_down;
        !is_closing && self.receipts.unwritten.is_empty() && self.sent.allows_insertion()
    }

    /// Writes the receipt that is due, if it can be inserted here. Ready when HTTP/2 may write.
    fn poll_write_receipt(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.receipts.is_due && self.may_begin_receipt() {
            self.receipts.is_due = false;
            self.receipts.unwritten = Bytes::from(frames::receipt(self.received.counts().stream_bytes));
        }
        while !self.receipts.unwritten.is_empty() {
            let written = ready!(Pin::new(&mut self.stream).poll_write(context, &self.receipts.unwritten))?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.receipts.unwritten.advance(written);
            self.receipts.is_unflushed = true;
        }
        Poll::Ready(Ok(()))
    }

    /// Sends the receipt that is due when HTTP/2 has nothing to write.
    fn poll_send_receipt(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_write_receipt(context))?;
        if self.receipts.is_unflushed {
            ready!(Pin::new(&mut self.stream).poll_flush(context))?;
            self.receipts.is_unflushed = false;
        }
        Poll::Ready(Ok(()))
    }

    fn poll_write_frames(
        &mut self,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_write_receipt(context))?;
        let written = ready!(Pin::new(&mut self.stream).poll_write_vectored(context, slices))?;
        let mut unobserved = written;
        for slice in slices {
            let bytes: &[u8] = slice;
            let taken = bytes.get(..unobserved).unwrap_or(bytes);
            self.sent.observe(taken);
            unobserved -= taken.len();
        }
        Poll::Ready(Ok(written))
    }

    fn poll_flush_frames(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_write_receipt(context))?;
        ready!(Pin::new(&mut self.stream).poll_flush(context))?;
        self.receipts.is_unflushed = false;
        Poll::Ready(Ok(()))
    }
}

impl AsyncRead for Watched {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        this.check(context)?;
        // Reading goes on whatever becomes of the receipt: a connection that is broken may still hold an answer.
        let _sent = this.poll_send_receipt(context);
        let before = buffer.filled().len();
        ready!(Pin::new(&mut this.stream).poll_read(context, buffer))?;
        this.received.observe(buffer.filled().get(before..).unwrap_or_default());
        this.resume_watching(context);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Watched {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        this.check(context)?;
        let polled = this.poll_write_frames(context, slices);
        this.is_blocked = polled.is_pending();
        this.resume_watching(context);
        polled
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        this.check(context)?;
        let polled = this.poll_flush_frames(context);
        this.is_blocked = polled.is_pending();
        // HTTP/2 flushes whenever it is polled, even if it has written nothing.
        if this.is_blocked {
            this.resume_watching(context);
        }
        polled
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        this.check(context)?;
        this.receipts = Receipts { is_shut_down: true, ..Receipts::default() };
        Pin::new(&mut this.stream).poll_shutdown(context)
    }
}
