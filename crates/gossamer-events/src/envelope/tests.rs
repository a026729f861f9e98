//! What a receiver gets for an event, in both modes.

use gossamer_oci::Digest;
use serde_json::{Value, json};
use time::macros::datetime;

use super::*;
use crate::Sequence;

const MANIFEST: &[u8] = b"{ \"schemaVersion\":  2 }";

fn event() -> Event {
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

fn envelope(mode: Mode) -> Envelope {
    Envelope { mesh: "prod".to_owned(), mode, manifest_bytes_max: 1024 }
}

fn body(message: &Message) -> Value {
    serde_json::from_slice(&message.body).unwrap()
}

#[test]
fn a_structured_event_is_one_document_with_every_attribute() {
    let log = LogId::from_bytes([1; 16]);
    let message = envelope(Mode::Structured).wrap(log, &event()).unwrap();

    let id = format!("{log}-7");
    assert_eq!(message.id, id);
    assert_eq!(message.headers, [("content-type".to_owned(), STRUCTURED.to_owned())]);
    let body = body(&message);
    assert_eq!(body["specversion"], "1.0");
    assert_eq!(body["id"], id);
    assert_eq!(body["source"], "gossamer://prod/artifacts/static/docs");
    assert_eq!(body["type"], "io.github.gossamer-mesh.manifest-put");
    assert_eq!(body["subject"], Digest::sha256(MANIFEST).to_string());
    assert_eq!(body["time"], "2026-11-21T04:30:00.5Z");
    assert_eq!(body["sequence"], "00000000000000000007");
    assert_eq!(body["data"]["origin"], json!({ "principal": "admin" }));
    assert_eq!(body["data"]["tag"], "v1");
    assert_eq!(body["data"]["manifest"], json!({ "schemaVersion": 2 }));
}

#[test]
fn the_manifest_comes_byte_for_byte() {
    let message = envelope(Mode::Binary).wrap(LogId::UNNAMED, &event()).unwrap();
    let text = std::str::from_utf8(&message.body).unwrap();
    assert!(text.contains(std::str::from_utf8(MANIFEST).unwrap()), "{text}");
}

#[test]
fn a_manifest_that_would_not_hash_to_its_digest_does_not_come_along() {
    for payload in [&b" {}"[..], b"{}\n", b"not json", &[0xff]] {
        let event = Event { payload: Bytes::copy_from_slice(payload), ..event() };
        let data = body(&envelope(Mode::Binary).wrap(LogId::UNNAMED, &event).unwrap());
        assert_eq!(data["manifest"], Value::Null);
        assert_eq!(data["manifest_omitted"], true);
    }
}

#[test]
fn a_large_manifest_is_left_to_be_pulled() {
    let small = Envelope { manifest_bytes_max: 4, ..envelope(Mode::Structured) };
    let body = body(&small.wrap(LogId::UNNAMED, &event()).unwrap());
    assert_eq!(body["data"]["manifest"], Value::Null);
    assert_eq!(body["data"]["manifest_omitted"], true);
    assert_eq!(body["data"]["digest"], Digest::sha256(MANIFEST).to_string());
}

#[test]
fn a_binary_event_has_its_attributes_in_headers() {
    let message = envelope(Mode::Binary).wrap(LogId::UNNAMED, &event()).unwrap();
    let header =
        |name: &str| message.headers.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str());
    assert_eq!(header("content-type"), Some("application/json"));
    assert_eq!(header("ce-specversion"), Some("1.0"));
    assert_eq!(header("ce-id"), Some(message.id.as_str()));
    assert_eq!(header("ce-type"), Some("io.github.gossamer-mesh.manifest-put"));
    assert_eq!(header("ce-source"), Some("gossamer://prod/artifacts/static/docs"));
    assert_eq!(header("ce-sequence"), Some("00000000000000000007"));
    assert!(header("ce-traceparent").is_some_and(|value| value.starts_with("00-4bf9")));
    assert_eq!(body(&message)["action"], "manifest-put");
}

#[test]
fn header_values_are_printable_ascii() {
    assert_eq!(encoded("a b\"%é\n"), "a%20b%22%25%C3%A9%0A");
}

#[test]
fn the_end_of_a_repository_has_neither_digest_nor_subject() {
    let event = Event {
        action: Action::RepositoryDelete,
        payload: Bytes::new(),
        tag: None,
        media_type: None,
        ..event()
    };
    let body = body(&envelope(Mode::Structured).wrap(LogId::UNNAMED, &event).unwrap());
    assert_eq!(body.get("subject"), None);
    assert_eq!(body["data"]["digest"], Value::Null);
    assert_eq!(body["data"]["manifest_omitted"], false);
}

#[test]
fn only_what_is_to_be_handled_again_has_another_id() {
    let id_of = |occasion| id(LogId::UNNAMED, &Event { occasion, ..event() });
    assert_eq!(id_of(Occasion::Live), id_of(Occasion::Backfill));
    assert_ne!(id_of(Occasion::Live), id_of(Occasion::Again { order: 1 }));
    assert_ne!(id_of(Occasion::Again { order: 1 }), id_of(Occasion::Again { order: 2 }));
}
