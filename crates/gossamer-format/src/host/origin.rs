//! What the host calls a format's function for. A sidecar counts a crash of its program against that.

use std::sync::Arc;

use axum::http::request::Parts;
use gossamer_sdk::Delegation;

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

/// Notes the user of a request, for whom much of the work runs with the plugin's rights.
pub(super) fn with_caller(mut head: Parts) -> Arc<Parts> {
    head.extensions.insert(Delegation::current());
    Arc::new(head)
}

/// How the core has named the user of the running request.
pub(super) fn caller() -> Option<String> {
    let Some(CallOrigin::Request(head)) = CallOrigin::current() else { return None };
    head.extensions.get::<Delegation>()?.as_str().map(str::to_owned)
}

/// A header of the running request.
pub(super) fn header(name: &str) -> Option<String> {
    let Some(CallOrigin::Request(head)) = CallOrigin::current() else { return None };
    head.headers.get(name)?.to_str().ok().map(str::to_owned)
}

pub(super) fn scope<F: Future>(origin: Option<CallOrigin>, work: F) -> impl Future<Output = F::Output> {
    CURRENT.scope(origin, work)
}

pub(super) fn sync_scope<T>(origin: Option<CallOrigin>, work: impl FnOnce() -> T) -> T {
    CURRENT.sync_scope(origin, work)
}
