//! One type for all handlers, whatever their extractors and their state.
//!
//! axum compiles a service and its boxes for each handler, and its whole router for each type of state. The registry and
//! the gateway do not use this, because their few handlers answer nearly all requests.

mod signature;

use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::handler::Handler;
use axum::response::Response;
use axum::routing::{delete, get, post, put};
use futures::future::BoxFuture;
use gossamer_server_api::api::calls::{Call, Endpoint, Method};

use self::signature::Handles;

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

/// Adds the calls of the admin API to a router.
pub(super) trait Serve {
    /// Compiles only if the handler reads the call's input and gives its answer.
    fn serve<I, A, P, S, T, Arguments>(
        self,
        call: Call<I, A, P>,
        state: &S,
        handler: impl Handler<T, S, Future = Answer> + Handles<Arguments, I, A>,
    ) -> Self
    where
        S: Clone + Send + Sync + 'static;
}

impl Serve for Router {
    fn serve<I, A, P, S, T, Arguments>(
        self,
        call: Call<I, A, P>,
        state: &S,
        handler: impl Handler<T, S, Future = Answer> + Handles<Arguments, I, A>,
    ) -> Self
    where
        S: Clone + Send + Sync + 'static,
    {
        route(self, call.endpoint(), boxed(state, handler))
    }
}

/// Serves an endpoint without a check of the handler's types.
pub(super) fn route(router: Router, Endpoint { method, pattern }: Endpoint, handler: Boxed) -> Router {
    let by_method = match method {
        Method::Get => get(handler),
        Method::Post => post(handler),
        Method::Put => put(handler),
        Method::Delete => delete(handler),
    };
    router.route(pattern, by_method)
}
