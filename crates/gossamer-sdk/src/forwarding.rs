//! Which core forwarded the current request.
//!
//! Cores may or may not share their storage. What a handler writes therefore goes to the core that forwarded the
//! request, if it can be reached, so that the client finds it there.

use std::convert::Infallible;

use axum::Router;
use axum::routing::future::RouteFuture;
use gossamer_wire::NodeId;
use tower::util::MapFutureLayer;

tokio::task_local! {
    static FORWARDING_CORE: Option<NodeId>;
}

/// The same routes, with handlers that know that `core` forwarded the request.
pub(crate) fn forwarded_by(core: NodeId, router: Router) -> Router {
    // A route does nothing until its future is polled, so all of its work is in the scope.
    router.layer(MapFutureLayer::new(move |answer: RouteFuture<Infallible>| forwarded(Some(core), answer)))
}

pub(crate) fn forwarded<F: Future>(core: Option<NodeId>, work: F) -> impl Future<Output = F::Output> {
    FORWARDING_CORE.scope(core, work)
}

/// The core whose request is being answered. None outside of a request, and in tasks that its handler spawned.
pub(crate) fn forwarding_core() -> Option<NodeId> {
    FORWARDING_CORE.try_with(|core| *core).ok().flatten()
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use http::Request;
    use tower::ServiceExt as _;

    use super::*;

    #[tokio::test]
    async fn a_handler_knows_the_core_that_forwarded_its_request() {
        let core = NodeId::random();
        let plugin: Router = Router::new().fallback(async || format!("{:?}", forwarding_core()));
        let router = forwarded_by(core, Router::new().fallback_service(plugin));
        let request = Request::get("/any").body(Body::empty()).unwrap();
        let answer = router.oneshot(request).await.unwrap();
        let text = axum::body::to_bytes(answer.into_body(), 1000).await.unwrap();
        assert_eq!(text, format!("{:?}", Some(core)));
    }
}
