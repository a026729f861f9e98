//! What a policy may know about a request.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::hash::Hash;
use std::sync::Arc;

use bytes::Bytes;
use gossamer_oci::MediaType;
use serde::Serialize;

use crate::strikes::ClientKey;
use crate::{Headers, Observed};

/// Largest request body that a policy may read, in bytes. Beskar's 8 KiB were too small for a signing key.
pub const BODY_BYTES_MAX: usize = 64 * 1024;

/// One request as policies see it. The body is not part of it; a policy reads that with `request.body()`.
///
/// Credentials are never included: [`Input::set_headers`] drops the headers that carry them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Input {
    /// The percent-decoded path, without the query.
    pub path: String,
    pub method: Cow<'static, str>,
    /// Decoded query parameters, each with all its values in order.
    pub query: BTreeMap<String, Vec<String>>,
    headers: Headers,
    /// The requested host, without the port.
    pub host: String,
    /// The `Content-Type` of the request.
    pub media_type: Option<MediaType>,
    /// The media types that the client accepts, the preferred one first. Ranges such as `*/*` are left out.
    pub accept: Vec<MediaType>,
    /// Who made the request: `anonymous`, `admin` or `plugin/<name>`.
    pub principal: Cow<'static, str>,
    /// The question to a core's own access policy: who wants to do what, and where. Routers never see it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub access: Option<serde_json::Value>,
    #[serde(skip)]
    pub body: Body,
    /// Who is refused for a while if evaluations of this input break an evaluator. `None` stands for everybody.
    #[serde(skip)]
    pub(crate) client: Option<ClientKey>,
    /// Only in the record of an evaluation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) observed: Option<Arc<Observed>>,
}

/// The body of a request, as far as the caller has read it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Body {
    /// There is no body.
    #[default]
    Absent,
    /// There is a body that has not been read. A policy that reads it fails with `EvalError::BodyWanted`.
    Unread,
    /// The whole body. An empty one counts as absent, one of more than [`BODY_BYTES_MAX`] as too large.
    Whole(Bytes),
    /// The body is larger than [`BODY_BYTES_MAX`].
    TooLarge,
}

/// The usual methods, whose names need no allocation.
const METHODS: [&str; 7] = ["GET", "HEAD", "PUT", "POST", "PATCH", "DELETE", "OPTIONS"];

/// Headers that carry credentials.
const SECRET_HEADERS: [&str; 3] = ["authorization", "cookie", "proxy-authorization"];

// === impl Input ===

impl Input {
    /// Creates a request with only a method and a decoded path.
    pub fn new(method: impl AsRef<str>, path: impl Into<String>) -> Self {
        let method = method.as_ref();
        let known = METHODS.into_iter().find(|known| *known == method);
        let method = known.map_or_else(|| Cow::Owned(method.to_owned()), Cow::Borrowed);
        Self { method, path: path.into(), ..Self::default() }
    }

    /// Sets the headers, with names in lower case, repeated ones joined with `, `, and credentials left out.
    pub fn set_headers<N, V>(&mut self, headers: impl IntoIterator<Item = (N, V)>)
    where
        N: AsRef<str>,
        V: AsRef<str>,
    {
        let open = headers.into_iter().filter(|(name, _)| {
            !SECRET_HEADERS.iter().any(|secret| name.as_ref().eq_ignore_ascii_case(secret))
        });
        self.headers = Headers::new(open);
    }

    /// Makes evaluations of this input that break an evaluator count against `client` instead of the policy. That
    /// client is then refused for a while, and the policy goes on deciding for all others.
    pub fn attribute_to(&mut self, client: impl Hash) {
        self.client = Some(ClientKey::new(client));
    }

    pub fn headers(&self) -> &Headers {
        &self.headers
    }

    pub fn with_body(mut self, body: impl Into<Bytes>) -> Self {
        self.body = Body::Whole(body.into());
        self
    }
}

#[cfg(test)]
mod tests;
