//! Tests of streams that arrive whole, in pieces, or crafted to mislead.

use super::Heads;

const BOTH: &str = "PATCH /x HTTP/1.1\r\nHost: a\r\ncontent-length: 3\r\nTransfer-Encoding: chunked\r\n\r\n";
const BOTH_TURNED: &str = "PUT /x HTTP/1.1\r\ntransfer-encoding:chunked\r\nCONTENT-LENGTH:3\r\n\r\n";
const PLAIN: &str = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";
const LONG: &str = "PUT / HTTP/1.1\r\nContent-Length: 21\r\n\r\nTransfer-Encoding: \r\n\n";
const CHUNKED: &str = "PUT / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n14;x=\"y\"\r\nContent-Length: 20\r\n\r\n1\r\n!\r\n0\r\nContent-Length: 1\r\n\r\n";

/// The verdict on the stream, which must not depend on the pieces in which it arrives.
fn verdict(stream: &str) -> Option<u64> {
    let whole = Heads::default().observe(stream.as_bytes());
    for size in [1, 2, 7] {
        let mut heads = Heads::default();
        let found = stream.as_bytes().chunks(size).find_map(|piece| heads.observe(piece));
        assert_eq!(found, whole, "in pieces of {size}");
    }
    whole
}

#[test]
fn a_request_with_two_lengths_is_found_wherever_it_is() {
    assert_eq!(verdict(BOTH), Some(0));
    assert_eq!(verdict(BOTH_TURNED), Some(0));
    for before in [PLAIN, LONG, CHUNKED, "\r\n"] {
        let heads = u64::from(before != "\r\n");
        assert_eq!(verdict(&format!("{before}{BOTH}")), Some(heads), "after {before}");
    }
    assert_eq!(verdict(&format!("{PLAIN}{CHUNKED}{LONG}{PLAIN}{BOTH_TURNED}")), Some(4));
}

#[test]
fn a_length_that_hides_behind_white_space_is_a_length() {
    let hidden = BOTH_TURNED.replace("LENGTH:", &format!("LENGTH:{}", " ".repeat(500)));
    assert_eq!(verdict(&hidden), Some(0));
}

#[test]
fn bodies_that_look_like_heads_are_bodies() {
    assert_eq!(verdict(&format!("{LONG}{CHUNKED}{PLAIN}")), None);
    let body = format!("PUT / HTTP/1.1\r\nContent-Length: {}\r\n\r\n{BOTH}{PLAIN}", BOTH.len());
    assert_eq!(verdict(&body), None);
}

#[test]
fn other_protocols_and_nonsense_are_left_alone() {
    let http2 = format!("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n{BOTH}");
    let unreadable = format!("PUT / HTTP/1.1\r\nContent-Length: +5\r\n\r\n{BOTH}");
    let chunk = format!("PUT / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\nxyz\r\n{BOTH}");
    for stream in [http2, unreadable, chunk, "\u{16}\u{3}\u{1}".to_owned()] {
        assert_eq!(verdict(&stream), None, "{stream}");
    }
}
