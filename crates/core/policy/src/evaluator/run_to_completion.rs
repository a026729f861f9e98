//! Work that is completed even if nobody waits for it any longer.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::runtime::Handle;
use tokio_util::task::TaskTracker;

/// Runs where it is awaited. If it is dropped early, the rest runs in a task of its own.
///
/// Spawning a task from the start would do the same, but cost every caller two turns of the scheduler.
pub(super) struct RunToCompletion<T: Send + 'static> {
    work: Option<Pin<Box<dyn Future<Output = T> + Send>>>,
    abandoned: TaskTracker,
}

// === impl RunToCompletion ===

impl<T: Send + 'static> RunToCompletion<T> {
    pub(super) fn new(work: impl Future<Output = T> + Send + 'static, abandoned: &TaskTracker) -> Self {
        Self { work: Some(Box::pin(work)), abandoned: abandoned.clone() }
    }
}

impl<T: Send + 'static> Future for RunToCompletion<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        // If it is polled after completion, which no `await` does, it stays pending forever.
        let Some(work) = &mut self.work else { return Poll::Pending };
        let done = ready!(work.as_mut().poll(context));
        self.work = None;
        Poll::Ready(done)
    }
}

impl<T: Send + 'static> Drop for RunToCompletion<T> {
    fn drop(&mut self) {
        // Without a runtime, nothing can finish the work, and nothing needs it to be finished.
        if let (Some(work), Ok(runtime)) = (self.work.take(), Handle::try_current()) {
            drop(self.abandoned.spawn_on(work, &runtime));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;

    #[tokio::test]
    async fn what_is_dropped_half_way_is_finished() {
        let (tasks, done) = (TaskTracker::new(), Arc::new(AtomicBool::new(false)));
        let seen = Arc::clone(&done);
        let mut work = Box::pin(RunToCompletion::new(
            async move {
                tokio::task::yield_now().await;
                seen.store(true, Ordering::SeqCst);
            },
            &tasks,
        ));
        let first = std::future::poll_fn(|context| Poll::Ready(work.as_mut().poll(context))).await;
        assert!(first.is_pending());
        drop(work);
        tasks.close();
        tasks.wait().await;
        assert!(done.load(Ordering::SeqCst));
    }
}
