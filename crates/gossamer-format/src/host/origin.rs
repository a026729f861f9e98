//! What the host calls a format's function for. A sidecar counts a crash of its program against that.

use std::sync::Arc;

use axum::http::request::Parts;

tokio::task_local! {
    static CURRENT: Option<CallOrigin>;
}

/// What a function is called for.
#[derive(Clone, Debug)]
pub enum CallOrigin {
    /// A client's request.
    Request(Arc<Parts>),
    /// A management call or the host's own work, such as retention, in the repository of this name.
    Repository(String),
}

impl CallOrigin {
    /// The origin of the running function, or of the running task.
    pub fn current() -> Option<Self> {
        CURRENT.try_with(Option::clone).ok().flatten()
    }
}

pub(super) fn scope<F: Future>(origin: Option<CallOrigin>, work: F) -> impl Future<Output = F::Output> {
    CURRENT.scope(origin, work)
}

pub(super) fn sync_scope<T>(origin: Option<CallOrigin>, work: impl FnOnce() -> T) -> T {
    CURRENT.sync_scope(origin, work)
}
