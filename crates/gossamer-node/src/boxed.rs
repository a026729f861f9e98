//! Large futures are compiled once, in the crate that defines them.
//!
//! The body of an `async fn`, generic or not, is compiled again in every crate that awaits it. A function that is not
//! generic and returns its work in a box prevents that, and the public `async fn` only awaits the box.

use std::pin::Pin;
use std::sync::{Mutex, PoisonError};
use std::task::{Context, Poll};

use futures::future::BoxFuture;

/// A [`BoxFuture`] that is also `Sync` and unwind safe, so that a public future that awaits it loses no auto trait.
#[must_use = "futures do nothing unless they are awaited"]
#[doc(hidden)]
pub struct SyncBoxFuture<'a, T>(Mutex<BoxFuture<'a, T>>);

impl<'a, T> SyncBoxFuture<'a, T> {
    pub fn new(work: impl Future<Output = T> + Send + 'a) -> Self {
        Self(Mutex::new(Box::pin(work)))
    }
}

impl<T> Future for SyncBoxFuture<'_, T> {
    type Output = T;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        // The mutex is never locked: whoever polls has exclusive access already.
        let work = self.get_mut().0.get_mut().unwrap_or_else(PoisonError::into_inner);
        work.as_mut().poll(context)
    }
}
