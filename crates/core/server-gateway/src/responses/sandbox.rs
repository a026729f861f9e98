//! Keeps browsers from treating what users stored, or what plugins answer, as a page of this origin.

use http::header::{CONTENT_SECURITY_POLICY, X_CONTENT_TYPE_OPTIONS};
use http::{HeaderMap, HeaderValue};

/// The page has an origin of its own, and no scripts or forms. Links to files still work.
const POLICY: HeaderValue = HeaderValue::from_static("sandbox allow-downloads");

/// A plugin's own policy stays: browsers enforce all of them, so it can only forbid more.
pub fn apply(headers: &mut HeaderMap) {
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.append(CONTENT_SECURITY_POLICY, POLICY);
}
