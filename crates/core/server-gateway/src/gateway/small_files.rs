//! Small files that are downloaded again and again, in memory with their headers.
//!
//! Content is kept by its digest, and only if it has that digest, so nothing here is ever outdated and all cores of a
//! process can share it. Whether a repository has it, and who may read it, is decided for each request before.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use axum::body::Body;
use bytes::Bytes;
use gossamer_oci::{Digest, Hasher};
use http::header::{IF_MATCH, IF_NONE_MATCH, RANGE};
use http::request::Parts;
use http::{HeaderMap, Method, Response};

/// With [`BYTES_MAX`], at most 16 MiB are kept.
const SLOTS: usize = 1024;
const BYTES_MAX: u64 = 16 << 10;

static TABLE: [Mutex<Slot>; SLOTS] = [const { Mutex::new(Slot { kept: None, last_missed: 0 }) }; SLOTS];

struct Slot {
    kept: Option<Arc<SmallFile>>,
    /// The hash of a key. Only a file that is missed twice in a row is kept, so that a scan displaces and costs nothing.
    last_missed: u64,
}

struct SmallFile {
    digest: Digest,
    content_type: String,
    cache_control: Option<String>,
    headers: HeaderMap,
    content: Bytes,
}

/// All that the answer to a plain `GET` depends on.
#[derive(Clone, Copy, Hash, PartialEq, Eq)]
pub(super) struct Key<'a> {
    pub(super) digest: &'a Digest,
    pub(super) content_type: &'a str,
    pub(super) cache_control: Option<&'a str>,
}

pub(super) enum Found {
    Answer(Response<Body>),
    /// It is worth [`keep`].
    MissedAgain,
    Missed,
}

/// Looks for the answer, if the request is for the whole of a small file.
pub(super) fn find(head: &Parts, key: Key<'_>, size: u64) -> Found {
    let is_plain = [RANGE, IF_MATCH, IF_NONE_MATCH].iter().all(|name| !head.headers.contains_key(name));
    let is_wanted = head.method == Method::GET && size <= BYTES_MAX && is_plain;
    let Some((hash, mut slot)) = is_wanted.then(|| slot(key)).flatten() else { return Found::Missed };
    if let Some(file) = slot.kept.as_ref().filter(|file| file.key() == key).cloned() {
        drop(slot);
        let mut response = Response::new(file.content.clone().into());
        *response.headers_mut() = file.headers.clone();
        return Found::Answer(response);
    }
    if std::mem::replace(&mut slot.last_missed, hash) == hash { Found::MissedAgain } else { Found::Missed }
}

pub(super) fn keep(key: Key<'_>, headers: &HeaderMap, content: &[u8]) {
    let mut hasher = Hasher::new(key.digest.algorithm());
    hasher.update(content);
    // Damaged content would still be served after it has been repaired.
    if hasher.finish() != *key.digest {
        return;
    }
    let file = SmallFile {
        digest: *key.digest,
        content_type: key.content_type.to_owned(),
        cache_control: key.cache_control.map(str::to_owned),
        headers: headers.clone(),
        content: Bytes::copy_from_slice(content),
    };
    if let Some((_, mut slot)) = slot(key) {
        slot.kept = Some(Arc::new(file));
    }
}

fn slot(key: Key<'_>) -> Option<(u64, MutexGuard<'static, Slot>)> {
    let mut hasher = DefaultHasher::new();
    key.hash(&mut hasher);
    let hash = hasher.finish();
    let slot = TABLE.get((hash % SLOTS as u64) as usize)?;
    Some((hash, slot.lock().unwrap_or_else(PoisonError::into_inner)))
}

impl SmallFile {
    fn key(&self) -> Key<'_> {
        Key {
            digest: &self.digest,
            content_type: &self.content_type,
            cache_control: self.cache_control.as_deref(),
        }
    }
}

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;

    #[test]
    fn only_undamaged_content_is_kept_and_only_for_the_same_plain_request() {
        let digest = Digest::sha256(b"small");
        let key = Key { digest: &digest, content_type: "text/plain", cache_control: None };
        let ask =
            |request: http::request::Builder, key| find(&request.body(()).unwrap().into_parts().0, key, 5);
        assert!(matches!(ask(Request::get("/"), key), Found::Missed));
        keep(key, &HeaderMap::new(), b"smell");
        assert!(matches!(ask(Request::get("/"), key), Found::MissedAgain));
        keep(key, &HeaderMap::new(), b"small");
        assert!(matches!(ask(Request::get("/"), key), Found::Answer(_)));
        for (request, key) in [
            (Request::head("/"), key),
            (Request::get("/").header(RANGE, "bytes=1-"), key),
            (Request::get("/").header(IF_MATCH, "\"a\""), key),
            (Request::get("/").header(IF_NONE_MATCH, "*"), key),
            (Request::get("/"), Key { content_type: "text/html", ..key }),
            (Request::get("/"), Key { cache_control: Some("no-cache"), ..key }),
        ] {
            assert!(matches!(ask(request, key), Found::Missed));
        }
    }
}
