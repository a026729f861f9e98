//! Registry-specific headers, and functions that format their values.

use std::fmt::Display;
use std::io::Write as _;

use gossamer_oci::escape::component;
use http::{HeaderName, HeaderValue};
use percent_encoding::{AsciiSet, CONTROLS, percent_decode, utf8_percent_encode};

pub const DOCKER_CONTENT_DIGEST: HeaderName = HeaderName::from_static("docker-content-digest");
pub const DOCKER_UPLOAD_UUID: HeaderName = HeaderName::from_static("docker-upload-uuid");
/// The sequence of the event that the change caused, so that a plugin can wait until it has handled its own change.
pub const GOSSAMER_SEQUENCE: HeaderName = HeaderName::from_static("gossamer-sequence");
/// The fence, per log, that a plugin received when it became the owner of the repository. Former owners may not write.
pub const GOSSAMER_FENCE: HeaderName = HeaderName::from_static("gossamer-fence");
/// On the start of an upload, and on its answer if the core agrees: a `PATCH` with this header is answered with the digest
/// so far.
pub const GOSSAMER_HASH: HeaderName = HeaderName::from_static("gossamer-hash");
/// The log that the sequence belongs to.
pub const GOSSAMER_LOG: HeaderName = HeaderName::from_static("gossamer-log");
pub const OCI_CHUNK_MIN_LENGTH: HeaderName = HeaderName::from_static("oci-chunk-min-length");
pub const OCI_FILTERS_APPLIED: HeaderName = HeaderName::from_static("oci-filters-applied");
pub const OCI_SUBJECT: HeaderName = HeaderName::from_static("oci-subject");
pub const OCI_TAG: HeaderName = HeaderName::from_static("oci-tag");
pub const TRACEPARENT: HeaderName = HeaderName::from_static("traceparent");

/// From the gateway to a plugin, and from there back to the registry: the user for whom the plugin acts.
pub const DELEGATION: HeaderName = HeaderName::from_static("gossamer-delegation");
/// From the gateway to a plugin: the URL that stands for `/artifacts/PLUGIN` to this client.
pub const BASE_URL: HeaderName = HeaderName::from_static("gossamer-base-url");
/// From the gateway to a plugin: the URL of the repository for this client, if a mount leads to it.
pub const REPOSITORY_URL: HeaderName = HeaderName::from_static("gossamer-repository-url");
/// With the value `no`, nginx passes each piece of a response on at once.
pub const X_ACCEL_BUFFERING: &str = "x-accel-buffering";
/// From the gateway to a plugin, in place of a body that a route has stored: its digest, its size and its repository.
pub const STORED: HeaderName = HeaderName::from_static("gossamer-stored");
/// From the gateway to a plugin: an admission policy judges this download, if the plugin reads it from the registry.
pub const ADMISSION: HeaderName = HeaderName::from_static("gossamer-admission");
/// From the gateway to a plugin: its indexes leave out what guards refuse, and that can change only with this value.
pub const GUARDS: HeaderName = HeaderName::from_static("gossamer-guards");
/// From the registry to a plugin, and from there back to the gateway: the right that the user lacks.
pub const REFUSAL: HeaderName = HeaderName::from_static("gossamer-refusal");

/// Formats `text` as a header value. It must be a digest, name, tag, media type or path of this registry, all of which
/// are printable ASCII.
pub fn value(text: impl Display) -> HeaderValue {
    // Most values fit here, and then take one allocation instead of one for each piece.
    let mut short = std::io::Cursor::new([0; 160]);
    let written =
        write!(short, "{text}").ok().and_then(|()| short.get_ref().get(..short.position() as usize));
    written
        .map_or_else(|| text.to_string().try_into(), HeaderValue::from_bytes)
        .unwrap_or(HeaderValue::from_static(""))
}

/// The `Link` to the page of `path` after `last`, with the other `parameters` unchanged.
pub fn next_page(path: &str, last: &str, parameters: &[(&str, Option<&str>)]) -> HeaderValue {
    let mut link = format!("<{path}?last={}", component(last));
    for (key, given) in parameters {
        if let Some(given) = given {
            link.push_str(&format!("&{key}={}", component(given)));
        }
    }
    value(link + ">; rel=\"next\"")
}

/// Any text as a header value: percent-encoded where it is not printable ASCII.
pub fn escape(text: &impl Display) -> HeaderValue {
    const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');
    value(utf8_percent_encode(&text.to_string(), ESCAPED))
}

pub fn unescape(value: &HeaderValue) -> String {
    percent_decode(value.as_bytes()).decode_utf8_lossy().into_owned()
}
