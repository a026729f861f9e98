//! Recognises a connection pooler such as PgBouncer.
//!
//! At login, PostgreSQL announces the process ID of the backend, for cancelling statements. A pooler has no fixed
//! backend and makes an ID up. The driver reveals it only in a cancel request, so one is written to memory.

use std::future::{Ready, ready};
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_postgres::Client;
use tokio_postgres::tls::{ChannelBinding, TlsConnect, TlsStream};

/// Keeps what is written, and agrees to TLS.
struct Recorder<'a>(&'a mut Vec<u8>);

/// A handshake that leaves the recorder as it is.
struct NoHandshake;

/// Whether `backend`, which ran one statement of `client`, will run all of them.
pub(super) async fn is_direct(client: &Client, backend: i32) -> bool {
    let mut request = Vec::new();
    let written = client.cancel_token().cancel_query_raw(Recorder(&mut request), NoHandshake).await;
    // The request ends with the ID and a key, of four bytes each.
    written.is_ok() && request.last_chunk::<8>().is_some_and(|end| end.starts_with(&backend.to_be_bytes()))
}

impl<'a> TlsConnect<Recorder<'a>> for NoHandshake {
    type Stream = Recorder<'a>;
    type Error = io::Error;
    type Future = Ready<io::Result<Recorder<'a>>>;

    fn connect(self, stream: Recorder<'a>) -> Self::Future {
        ready(Ok(stream))
    }
}

impl TlsStream for Recorder<'_> {
    fn channel_binding(&self) -> ChannelBinding {
        ChannelBinding::none()
    }
}

impl AsyncRead for Recorder<'_> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut b"S".as_slice()).poll_read(context, buffer)
    }
}

impl AsyncWrite for Recorder<'_> {
    fn poll_write(mut self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.0.extend_from_slice(bytes);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
