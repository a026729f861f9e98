//! The calls of the admin API, each with its method, path and types. The router, the commands and OpenAPI share them.

mod table;

use std::fmt::Display;
use std::marker::PhantomData;

use gossamer_oci::{Digest, escape};
use serde_json::Value;

pub use table::*;

/// A call that takes `I` and answers with `A`. Its input is the query of a `GET`, and the body of any other method.
///
/// `P` is the parameter that its path still lacks. Clients send only calls that lack none, so they must use `of` first.
pub struct Call<I, A, P = ()> {
    endpoint: Endpoint,
    /// The parameter as it is written in the path.
    parameter: String,
    types: PhantomData<fn(I, P) -> A>,
}

/// Where a router serves a call.
#[derive(Clone, Copy, Debug)]
pub struct Endpoint {
    pub method: Method,
    /// The whole path, with at most one parameter: `{name}`, or `{*name}` if it may have slashes.
    pub pattern: &'static str,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Method {
    Get,
    Post,
    Put,
    Delete,
}

/// A parameter that is sent as one segment of the path, so its slashes are escaped.
pub enum Segment {}

/// A parameter that keeps its slashes, such as the name of a repository.
pub enum Segments {}

// === impl Call ===

impl<I, A, P> Call<I, A, P> {
    const fn new(endpoint: Endpoint) -> Self {
        Self { endpoint, parameter: String::new(), types: PhantomData }
    }

    pub fn endpoint(&self) -> Endpoint {
        self.endpoint
    }

    /// The same call with plain JSON as its answer, which keeps the keys that only a newer core knows.
    pub fn untyped(self) -> Call<I, Value, P> {
        Call { endpoint: self.endpoint, parameter: self.parameter, types: PhantomData }
    }

    fn with(self, parameter: &dyn Display) -> Call<I, A> {
        Call { endpoint: self.endpoint, parameter: parameter.to_string(), types: PhantomData }
    }
}

impl<I, A, P> Clone for Call<I, A, P> {
    fn clone(&self) -> Self {
        Self { parameter: self.parameter.clone(), ..*self }
    }
}

impl<I, A> Call<I, A> {
    /// The path of a request, without the query.
    pub fn path(&self) -> String {
        filled(self.endpoint.pattern, &self.parameter)
    }
}

impl<I, A> Call<I, A, Segment> {
    pub fn of(self, name: &str) -> Call<I, A> {
        self.with(&escape::component(name))
    }
}

impl<I, A> Call<I, A, Segments> {
    pub fn of(self, name: &str) -> Call<I, A> {
        self.with(&escape::path(name))
    }
}

impl<I, A> Call<I, A, u64> {
    pub fn of(self, number: u64) -> Call<I, A> {
        self.with(&number)
    }
}

impl<I, A> Call<I, A, Digest> {
    pub fn of(self, digest: &Digest) -> Call<I, A> {
        self.with(digest)
    }
}

fn filled(pattern: &str, parameter: &str) -> String {
    match pattern.split_once('{').zip(pattern.split_once('}')) {
        Some(((before, _), (_, after))) => [before, parameter, after].concat(),
        None => pattern.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_parameter_is_escaped_as_its_type_says() {
        assert_eq!(VERSION.path(), "/api/v1/version");
        assert_eq!(DIFF_POLICY.of("a/b?").path(), "/api/v1/policies/a%2Fb%3F/diff");
        assert_eq!(BROWSE_TAGS.of("a/b?").path(), "/api/v1/browse/a/b%3F");
        assert_eq!(EVENT.of(7).path(), "/api/v1/events/7");
        let digest = Digest::sha256(b"");
        assert_eq!(CHECK_BLOB.of(&digest).path(), format!("/api/v1/scrub/blobs/{digest}"));
    }
}
