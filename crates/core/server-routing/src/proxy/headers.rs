//! Determines which headers cross the gateway in each direction, and adds the gateway's own.

use std::net::SocketAddr;

use http::header::{self, HeaderMap, HeaderName, HeaderValue};

/// Headers that apply to a single connection, not to the message (RFC 9110 section 7.6.1).
const HOP_BY_HOP: [HeaderName; 7] = [
    header::CONNECTION,
    HeaderName::from_static("keep-alive"),
    HeaderName::from_static("proxy-connection"),
    header::TE,
    header::TRAILER,
    header::TRANSFER_ENCODING,
    header::UPGRADE,
];

/// Credentials, which plugins must not see, and headers that only the core may set.
const NOT_FOR_PLUGINS: [HeaderName; 18] = [
    USER,
    RETRY,
    HeaderName::from_static("gossamer-registry"), // from a sidecar to its program
    HeaderName::from_static(gossamer_oci::files::supplied::Serve::HEADER),
    header::AUTHORIZATION,
    header::COOKIE,
    header::PROXY_AUTHORIZATION,
    header::EXPECT,
    gossamer_server_base::headers::ADMISSION,
    gossamer_server_base::headers::BASE_URL,
    gossamer_server_base::headers::DELEGATION,
    gossamer_server_base::headers::GUARDS,
    gossamer_server_base::headers::REPOSITORY_URL,
    gossamer_server_base::headers::STORED,
    FORWARDED,
    X_FORWARDED_FOR,
    X_FORWARDED_HOST,
    X_FORWARDED_PROTO,
];

/// From the gateway to a plugin: the name of the caller.
pub const USER: HeaderName = HeaderName::from_static("gossamer-user");

/// From the gateway to a plugin: another instance may have processed this request.
pub const RETRY: HeaderName = HeaderName::from_static("gossamer-retry");

/// From a sidecar to the gateway, with 429: the call is refused because it has crashed the program.
pub const REFUSED_CALL: HeaderName = HeaderName::from_static("gossamer-refused-call");

const FORWARDED: HeaderName = header::FORWARDED;
const X_FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
const X_FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");
const X_FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");
const TRACEPARENT: HeaderName = HeaderName::from_static("traceparent");

/// A valid W3C `traceparent` is `00-<32 hex>-<16 hex>-<2 hex>`.
const TRACEPARENT_LENGTH: usize = 55;

/// What the gateway tells the plugin about the client.
#[derive(Clone, Debug)]
pub struct ClientSide {
    /// The address of the client.
    pub address: Option<SocketAddr>,
    /// The host that the client requested, unchecked.
    pub host: Option<String>,
    /// Whether the request came over TLS.
    pub is_secured: bool,
}

/// Removes connection-specific headers, including those listed in `Connection`.
pub fn strip_hop_by_hop(headers: &mut HeaderMap) {
    let named: Vec<HeaderName> = headers
        .get_all(header::CONNECTION)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','))
        .filter_map(|name| name.trim().parse().ok())
        .collect();
    for name in HOP_BY_HOP.iter().chain(&named) {
        headers.remove(name);
    }
}

/// Like [`strip_hop_by_hop`], but the next hop still learns which trailers come, and that they are welcome.
pub fn strip_keeping_trailers(headers: &mut HeaderMap) {
    let announced: Vec<_> = headers.get_all(header::TRAILER).iter().cloned().collect();
    let are_welcome = lists(headers, &header::TE, "trailers");
    strip_hop_by_hop(headers);
    headers.extend(announced.into_iter().map(|names| (header::TRAILER, names)));
    if are_welcome {
        headers.insert(header::TE, HeaderValue::from_static("trailers"));
    }
}

/// Whether the header `name` has `word` among its elements.
pub fn lists(headers: &HeaderMap, name: &HeaderName, word: &str) -> bool {
    let values = headers.get_all(name).iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).any(|element| element.trim().eq_ignore_ascii_case(word))
}

/// Removes credentials and all forwarding headers sent by the client, also with `_` for `-`: CGI and WSGI make no
/// difference between the two.
pub fn strip_client_only(headers: &mut HeaderMap) {
    let is_alike = |name: &&HeaderName| {
        name.as_str().contains('_')
            && NOT_FOR_PLUGINS.iter().any(|ours| *ours == *name.as_str().replace('_', "-"))
    };
    let alike: Vec<_> = headers.keys().filter(is_alike).cloned().collect();
    for name in NOT_FOR_PLUGINS.iter().chain(&alike) {
        headers.remove(name);
    }
}

/// Adds information about the client (RFC 7239, and the older `X-Forwarded-*` that frameworks read).
pub fn add_forwarded(headers: &mut HeaderMap, client: &ClientSide) {
    let mut elements = Vec::with_capacity(3);
    if let Some(address) = client.address {
        elements.push(format!("for=\"{}\"", node(address)));
        insert(headers, X_FORWARDED_FOR, &address.ip().to_string());
    }
    if let Some(host) = client.host.as_deref().filter(|host| is_host(host)) {
        elements.push(format!("host=\"{host}\""));
        insert(headers, X_FORWARDED_HOST, host);
    }
    let scheme = if client.is_secured { "https" } else { "http" };
    elements.push(format!("proto={scheme}"));
    insert(headers, X_FORWARDED_PROTO, scheme);
    insert(headers, FORWARDED, &elements.join(";"));
}

/// Keeps a valid `traceparent` or starts a new trace. Returns the value of the header.
pub fn ensure_traceparent(headers: &mut HeaderMap) -> Option<String> {
    let given = headers.get(TRACEPARENT).and_then(|value| value.to_str().ok());
    if let Some(given) = given.filter(|text| is_traceparent(text)) {
        return Some(given.to_owned());
    }
    let made = format!("00-{:032x}-{:016x}-01", rand::random::<u128>(), rand::random::<u64>());
    insert(headers, TRACEPARENT, &made);
    Some(made)
}

/// Whether `text` is a version-0 `traceparent` (W3C Trace Context section 3.2).
fn is_traceparent(text: &str) -> bool {
    let lengths = text.split('-').map(str::len);
    text.len() == TRACEPARENT_LENGTH
        && text.starts_with("00-")
        && lengths.eq([2, 32, 16, 2])
        && text.bytes().all(|byte| matches!(byte, b'-' | b'0'..=b'9' | b'a'..=b'f'))
}

/// RFC 7239 section 6: an IPv6 address is written in brackets.
fn node(address: SocketAddr) -> String {
    match address {
        SocketAddr::V4(address) => address.ip().to_string(),
        SocketAddr::V6(address) => format!("[{}]", address.ip()),
    }
}

/// Whether the text is free of characters that could end the quoted string that it is written into.
fn is_host(text: &str) -> bool {
    text.bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b':' | b'[' | b']' | b'_'))
}

fn insert(headers: &mut HeaderMap, name: HeaderName, text: &str) {
    if let Ok(value) = HeaderValue::from_str(text) {
        headers.insert(name, value);
    }
}
