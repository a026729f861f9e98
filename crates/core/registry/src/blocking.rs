//! Runs blocking work on threads that may block.

use std::any::Any;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::{JoinError, JoinHandle, spawn_blocking};

use crate::Error;

/// The result of any work, with its type erased.
type AnyResult = Result<Box<dyn Any + Send>, Error>;

/// Runs `work` on a thread that may block.
pub(crate) async fn run<T, F>(work: F) -> Result<T, Error>
where
    T: Send + 'static,
    F: FnOnce() -> Result<T, Error> + Send + 'static,
{
    let value = joined(spawn(Box::new(move || Ok(Box::new(work()?))))).await?;
    // The downcast cannot fail, because the box was filled with a `T` above.
    value.downcast().map(|value| *value).map_err(|_| Error::Closed)
}

/// Not generic, because tokio's task machinery is compiled again for each type of closure and of result.
fn spawn(work: Box<dyn FnOnce() -> AnyResult + Send>) -> JoinHandle<AnyResult> {
    spawn_blocking(work)
}

/// Like [`run`], and holds `guard` until `work` is done, even if this future is dropped earlier.
pub(crate) async fn run_under<G, T, F>(guard: G, work: F) -> Result<T, Error>
where
    G: Send + 'static,
    T: Send + 'static,
    F: FnOnce() -> Result<T, Error> + Send + 'static,
{
    run(move || {
        let _held = guard;
        work()
    })
    .await
}

/// Runs `work`, which may block, for a caller that cannot await. If this is a thread of the runtime, its other tasks
/// move to another thread first.
#[expect(clippy::disallowed_methods, reason = "the callers' waits are bounded, and so is their number")]
pub(crate) fn in_place<T>(work: impl FnOnce() -> T) -> T {
    let is_shared =
        Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread);
    if is_shared { tokio::task::block_in_place(work) } else { work() }
}

pub(crate) async fn joined<T>(task: JoinHandle<Result<T, Error>>) -> Result<T, Error> {
    task.await.map_err(lost)?
}

pub(crate) fn poll<T>(
    task: &mut JoinHandle<Result<T, Error>>,
    context: &mut Context<'_>,
) -> Poll<Result<T, Error>> {
    Poll::Ready(ready!(Pin::new(task).poll(context)).map_err(lost).flatten())
}

/// The runtime is shutting down, or the work panicked, which the panic hook has already reported.
fn lost(_: JoinError) -> Error {
    Error::Closed
}
