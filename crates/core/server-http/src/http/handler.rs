//! One type for all handlers, whatever their extractors and their state.
//!
//! axum compiles a service and its boxes for each handler, and its whole router for each type of state. The registry and
//! the gateway do not use this, because their few handlers answer nearly all requests.

use std::sync::Arc;

use axum::extract::Request;
use axum::handler::Handler;
use axum::response::Response;
use futures::future::BoxFuture;

type Answer = BoxFuture<'static, Response>;

/// A handler with its state. A router of these still needs `with_state(())`, or axum builds a service for each request.
#[derive(Clone)]
pub(super) struct Boxed(Arc<dyn Fn(Request) -> Answer + Send + Sync>);

pub(super) fn boxed<T, S>(state: &S, handler: impl Handler<T, S, Future = Answer>) -> Boxed
where
    S: Clone + Send + Sync + 'static,
{
    let state = state.clone();
    Boxed(Arc::new(move |request| handler.clone().call(request, state.clone())))
}

impl Handler<(), ()> for Boxed {
    type Future = Answer;

    fn call(self, request: Request, (): ()) -> Answer {
        (self.0)(request)
    }
}
