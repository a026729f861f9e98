//! Screens the incoming stream of a connection before HTTP parses it. When HTTP is done, the stream is returned and
//! drained, so that the client can receive the last answer.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::heads::Heads;

/// How long a client may keep sending after the last answer. If a connection is closed while data is arriving, it is
/// reset, and the client may lose the answer that it has not read yet.
pub(super) const LINGER: Duration = Duration::from_secs(2);

/// The maximum number of bytes to read for this purpose; more than any refused head has.
pub(super) const LINGER_BYTES_MAX: u64 = 16 << 20;

/// The same bounds for the rest of a package's upload, and the longest pause in it.
const UPLOAD_LINGER: Duration = Duration::from_secs(120);
const UPLOAD_BYTES_MAX: u64 = 4 << 30;
const UPLOAD_PAUSE_MAX: Duration = Duration::from_secs(5);

/// A stream that is screened while it is read.
pub(super) struct Screen<S> {
    stream: Option<S>,
    heads: Heads,
    verdict: Verdict,
    owner: Option<oneshot::Sender<S>>,
}

/// The number of the request that states its length in two ways, once there is one.
#[derive(Clone, Debug)]
pub(super) struct Verdict(Arc<AtomicU64>);

/// Receives the stream when HTTP is done with it.
pub(super) struct Return<S>(oneshot::Receiver<S>);

/// Wraps the stream of a new connection.
pub(super) fn screen<S>(stream: S) -> (Screen<S>, Verdict, Return<S>) {
    let verdict = Verdict(Arc::new(AtomicU64::new(u64::MAX)));
    let (owner, comes_back) = oneshot::channel();
    let screen = Screen {
        stream: Some(stream),
        heads: Heads::default(),
        verdict: verdict.clone(),
        owner: Some(owner),
    };
    (screen, verdict, Return(comes_back))
}

// === impl Verdict ===

impl Verdict {
    pub(super) fn is_on(&self, request: u64) -> bool {
        self.0.load(Ordering::Acquire) == request
    }
}

// === impl Return ===

impl<S: AsyncRead + AsyncWrite + Unpin> Return<S> {
    /// Shuts down the sending side, then reads and drops what the client still sends, within bounds.
    pub(super) async fn linger(self) {
        let Ok(mut stream) = self.0.await else { return };
        let lingering = async {
            stream.shutdown().await?;
            tokio::io::copy(&mut stream.take(LINGER_BYTES_MAX), &mut tokio::io::sink()).await
        };
        let _gone = timeout(LINGER, lingering).await;
    }

    /// The same with wider bounds. Maven and Gradle read an answer only once they have sent the whole file.
    pub(super) async fn discard_upload(self) {
        let Ok(mut stream) = self.0.await else { return };
        let discarding = async {
            stream.shutdown().await?;
            let mut rest = stream.take(UPLOAD_BYTES_MAX);
            let mut buffer = vec![0; 64 << 10];
            while timeout(UPLOAD_PAUSE_MAX, rest.read(&mut buffer)).await?? > 0 {}
            io::Result::Ok(())
        };
        let _gone = timeout(UPLOAD_LINGER, discarding).await;
    }
}

// === impl Screen ===

impl<S> Screen<S> {
    fn stream(&mut self) -> io::Result<&mut S> {
        self.stream.as_mut().ok_or_else(|| io::ErrorKind::NotConnected.into())
    }
}

impl<S> Drop for Screen<S> {
    fn drop(&mut self) {
        if let (Some(stream), Some(owner)) = (self.stream.take(), self.owner.take()) {
            let _nobody_waits = owner.send(stream);
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Screen<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let polled = Pin::new(self.stream()?).poll_read(context, buffer);
        if let Some(request) = self.heads.observe(buffer.filled().get(before..).unwrap_or_default()) {
            self.verdict.0.store(request, Ordering::Release);
        }
        polled
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Screen<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(self.stream()?).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(self.stream()?).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.as_ref().is_some_and(S::is_write_vectored)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(self.stream()?).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(self.stream()?).poll_shutdown(context)
    }
}
