//! A stream that fails if nothing is transferred in either direction for too long, or if the client accepts no data for
//! that long, even while it sends some. The deadline does not apply while a request is being handled.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep};

use super::answers::Answers;

/// The deadline is moved at most this often, so that traffic does not cost a timer per packet.
const RESOLUTION: Duration = Duration::from_secs(1);

/// Wraps a stream. Clients that send nothing at all are disconnected too.
pub(super) struct Idle<S> {
    stream: S,
    idle: Duration,
    moved: Instant,
    deadline: Pin<Box<Sleep>>,
    /// Set while the client accepts no data. A client cannot extend this deadline by sending a byte per second.
    blocked: Option<Pin<Box<Sleep>>>,
    answers: Answers,
}

// === impl Idle ===

impl<S> Idle<S> {
    pub(super) fn new(stream: S, idle: Duration, answers: Answers) -> Self {
        Self {
            stream,
            idle,
            moved: Instant::now(),
            deadline: Box::pin(tokio::time::sleep(idle)),
            blocked: None,
            answers,
        }
    }

    fn progress(&mut self) {
        let now = Instant::now();
        if now.duration_since(self.moved) >= RESOLUTION.min(self.idle / 2) {
            self.moved = now;
            self.deadline.as_mut().reset(now + self.idle);
        }
    }

    /// Ready when the connection has been idle for too long. It is not idle while the client waits for an answer.
    fn poll_deadline(&mut self, context: &mut Context<'_>) -> Poll<()> {
        while self.deadline.as_mut().poll(context).is_ready() {
            if !self.answers.is_any_awaited() {
                return Poll::Ready(());
            }
            self.deadline.as_mut().reset(Instant::now() + self.idle);
        }
        Poll::Pending
    }

    /// Returns the result of a transfer; if it is pending, fails it at the deadline.
    fn watch<T>(&mut self, polled: Poll<io::Result<T>>, context: &mut Context<'_>) -> Poll<io::Result<T>> {
        match polled {
            Poll::Ready(done) => {
                self.progress();
                Poll::Ready(done)
            }
            Poll::Pending => self.poll_deadline(context).map(|()| Err(io::ErrorKind::TimedOut.into())),
        }
    }

    fn watch_write<T>(
        &mut self,
        polled: Poll<io::Result<T>>,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<T>> {
        if polled.is_ready() {
            self.blocked = None;
            return self.watch(polled, context);
        }
        let idle = self.idle;
        let blocked = self.blocked.get_or_insert_with(|| Box::pin(tokio::time::sleep(idle)));
        match blocked.as_mut().poll(context) {
            Poll::Ready(()) => Poll::Ready(Err(io::ErrorKind::TimedOut.into())),
            Poll::Pending => self.watch(polled, context),
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Idle<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.stream).poll_read(context, buffer);
        self.watch(polled, context)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Idle<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.watch_write(polled, context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.stream).poll_write_vectored(context, slices);
        self.watch_write(polled, context)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.stream).poll_flush(context);
        self.watch(polled, context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.stream).poll_shutdown(context);
        self.watch(polled, context)
    }
}
