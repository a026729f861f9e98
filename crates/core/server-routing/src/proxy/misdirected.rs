//! A request that an instance has given back, because it is not the owner of the repository, or not yet.

use std::sync::{Arc, Mutex, PoisonError};

use axum::body::Body;
use http::{HeaderName, Request, Response, StatusCode};

/// Comes with 503.
const NOT_OWNER: HeaderName = HeaderName::from_static("gossamer-not-owner");

/// An extension of the instance's answer. It has the request, unless the body was too large to keep.
#[derive(Clone)]
pub struct Misdirected(Arc<Mutex<Option<Box<Request<Body>>>>>);

impl Misdirected {
    pub(super) fn attach<B>(
        response: &mut Response<B>,
        request: impl FnOnce() -> Option<Box<Request<Body>>>,
    ) {
        if response.status() == StatusCode::SERVICE_UNAVAILABLE
            && response.headers_mut().remove(NOT_OWNER).is_some()
        {
            response.extensions_mut().insert(Self(Arc::new(Mutex::new(request()))));
        }
    }

    /// The request that `response` gives back, if it does.
    pub fn take(response: &Response<Body>) -> Option<Box<Request<Body>>> {
        response.extensions().get::<Self>()?.0.lock().unwrap_or_else(PoisonError::into_inner).take()
    }
}
