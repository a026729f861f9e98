//! Which core forwarded the current request.
//!
//! Cores may or may not share their storage. What a handler writes therefore goes to the core that forwarded the
//! request, if it can be reached, so that the client finds it there.

use axum::Router;
use axum::middleware::{Next, from_fn};
use gossamer_wire::NodeId;

tokio::task_local! {
    static FORWARDING_CORE: Option<NodeId>;
}

/// The same routes, with handlers that know that `core` forwarded the request.
pub(crate) fn forwarded_by(core: NodeId, router: Router) -> Router {
    router.layer(from_fn(move |request, next: Next| forwarded(Some(core), next.run(request))))
}

pub(crate) fn forwarded<F: Future>(core: Option<NodeId>, work: F) -> impl Future<Output = F::Output> {
    FORWARDING_CORE.scope(core, work)
}

/// The core whose request is being answered. None outside of a request, and in tasks that its handler spawned.
pub(crate) fn forwarding_core() -> Option<NodeId> {
    FORWARDING_CORE.try_with(|core| *core).ok().flatten()
}
