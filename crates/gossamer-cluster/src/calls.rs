//! How a node answers the calls of others.

use std::{future::Future, pin::Pin};

use bytes::Bytes;
use gossamer_identity::Peer;

use crate::error::Refusal;

/// The longest request or answer of a call between members, in bytes: an announcement with its policy and data.
pub const CALL_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The longest request of a node that has no certificate yet, in bytes: a token and a signing request.
pub const JOIN_BYTES_MAX: usize = 64 * 1024;

/// Answers the calls of other nodes. Requests are bounded in size, time and number before they get here.
pub trait Calls: Send + Sync + 'static {
    /// A member calls. Its certificate has been verified; the implementation decides what it may ask for.
    fn call(
        &self,
        peer: Peer,
        method: &str,
        request: Bytes,
    ) -> impl Future<Output = Result<Bytes, Refusal>> + Send;

    /// A node without a certificate calls; only the content of its request can vouch for it.
    fn join(&self, method: &str, request: Bytes) -> impl Future<Output = Result<Bytes, Refusal>> + Send;
}

/// [`Calls`] with its type erased, so that the node is compiled once and not for each implementation.
pub(crate) trait AnyCalls: Send + Sync {
    fn call<'a>(&'a self, peer: Peer, method: &'a str, request: Bytes) -> BoxedAnswer<'a>;

    fn join<'a>(&'a self, method: &'a str, request: Bytes) -> BoxedAnswer<'a>;
}

type BoxedAnswer<'a> = Pin<Box<dyn Future<Output = Result<Bytes, Refusal>> + Send + 'a>>;

impl<C: Calls> AnyCalls for C {
    fn call<'a>(&'a self, peer: Peer, method: &'a str, request: Bytes) -> BoxedAnswer<'a> {
        Box::pin(Calls::call(self, peer, method, request))
    }

    fn join<'a>(&'a self, method: &'a str, request: Bytes) -> BoxedAnswer<'a> {
        Box::pin(Calls::join(self, method, request))
    }
}
