//! The event that the tests of the sinks deliver.

use bytes::Bytes;
use gossamer_events::{Action, Event, Occasion, Origin, Sequence};
use gossamer_oci::Digest;
use time::macros::datetime;

const MANIFEST: &[u8] = b"{ \"schemaVersion\":  2 }";

pub(crate) fn event() -> Event {
    Event {
        sequence: Sequence::new(7),
        repository: "artifacts/static/docs".parse().unwrap(),
        digest: Digest::sha256(MANIFEST),
        tag: Some("v1".parse().unwrap()),
        media_type: Some("application/vnd.ciq.static.file.v1.config+json".parse().unwrap()),
        payload: Bytes::from_static(MANIFEST),
        action: Action::ManifestPut,
        origin: Origin::External { principal: "admin".to_owned() },
        time: datetime!(2026-11-21 04:30:00.5 UTC),
        traceparent: Some("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01".to_owned()),
        occasion: Occasion::Live,
    }
}
