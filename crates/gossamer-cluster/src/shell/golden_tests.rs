//! Calls and the codes on connections have the bytes that the release gave them.

use bytes::Bytes;
use serde_json::json;

use super::frame::{decode_answer, decode_request, encode_answer, encode_request};
use super::quic::Close;
use super::transport::{KIND_FAREWELL, KIND_LETTER, KIND_PACKET};
use crate::RefusalKind::{Forbidden, Invalid, Unavailable, UnknownMethod};
use crate::golden::Golden;
use crate::{Refusal, TimedReport};

const GOLDEN: Golden = Golden("calls");

#[test]
fn frames_and_codes_keep_their_bytes() {
    GOLDEN.message(
        "request",
        ("pull".to_owned(), Bytes::from("body")),
        |(method, body)| encode_request(method, body).unwrap(),
        |bytes| decode_request(Bytes::copy_from_slice(bytes)).unwrap(),
    );
    let decode = |bytes: &[u8]| decode_answer(Bytes::copy_from_slice(bytes)).unwrap();
    GOLDEN.message("answer", Ok("body".into()), encode_answer, decode);
    for kind in [UnknownMethod, Forbidden, Invalid, Unavailable] {
        GOLDEN.message(
            &format!("refusal.{kind:?}"),
            Err(Refusal::new(kind, "reason")),
            encode_answer,
            decode,
        );
    }
    GOLDEN.bytes("streams", [KIND_PACKET, KIND_LETTER, KIND_FAREWELL]);
    let codes = [Close::Leaving, Close::Refused, Close::Expired, Close::Done, Close::Evicted];
    GOLDEN.bytes("close", codes.map(|code| code as u8));
}

#[test]
fn the_answer_to_diagnose_keeps_its_bytes() {
    let (node, address) = ("ab".repeat(16), "192.0.2.1:5002");
    let suspicions = ["open", "refuted", "confirmed"]
        .map(|outcome| json!({ "accused": node, "accuser": node, "seconds_ago": 1, "outcome": outcome }));
    let contacts = [
        (json!("answered"), "open"),
        (json!("silent"), "silent"),
        (json!({ "untrusted": "reason" }), "refused"),
        (json!({ "somebody": node }), "open"),
        (json!({ "failed": "reason" }), "open"),
    ]
    .map(|(handshake, port)| {
        json!({
            "node": node, "address": address, "handshake": handshake,
            "round_trip_ms": 2, "path_bytes": 3, "service": [address, port],
        })
    });
    let report = json!({ "asked_ms": 4, "answered_ms": 5, "report": {
        "node": node, "clock_ahead_ms": -6, "late_ms": 7, "suspicions": suspicions, "contacts": contacts,
        "lives": [{ "node": node, "address": address, "service": address, "deaths": 8, "moves": 9, "dead_seconds": 10 }],
    } });
    let report: TimedReport = serde_json::from_value(report).unwrap();
    GOLDEN.bytes("diagnose", serde_json::to_vec(&report).unwrap());
}
