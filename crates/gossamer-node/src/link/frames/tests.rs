//! Tests of what is counted, and of where a receipt may be inserted.

use super::*;

const DATA: u8 = 0x0;

fn frame(kind: u8, flags: u8, stream: u8, length: u16) -> Vec<u8> {
    let [middle, low] = length.to_be_bytes();
    let mut frame = vec![0, middle, low, kind, flags, 0, 0, 0, stream];
    frame.resize(HEAD_BYTES + usize::from(length), PING);
    frame
}

#[test]
fn frames_are_counted_alike_however_they_are_divided() {
    let bytes = [
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(),
        frame(SETTINGS, 0, 0, 0),
        frame(HEADERS, END_HEADERS, 1, 20),
        frame(PING, 0, 0, 8),
        receipt(5),
        frame(DATA, 0, 1, 1000),
        frame(PING, ACK, 0, 8),
        frame(PING, ACK, 0, 8),
        receipt(0x01_0203_0405),
        frame(GOAWAY, 0, 0, 8),
    ]
    .concat();
    let expected = Counts {
        bytes: bytes.len() as u64,
        stream_bytes: 29 + 1009,
        pings: 1,
        pongs: 2,
        receipt: Some(0x01_0203_0405),
        has_goaway: true,
    };
    for size in [1, 2, 7, 9, 10, 100, bytes.len()] {
        let mut frames = Frames::of_client();
        for piece in bytes.chunks(size) {
            frames.observe(piece);
        }
        assert_eq!(frames.counts(), expected, "in pieces of {size}");
    }
}

#[test]
fn a_receipt_keeps_its_bytes_and_counts_only_when_it_is_whole() {
    let bytes = receipt(258);
    assert_eq!(bytes, [0, 0, 8, 0xf0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 2]);
    let mut frames = Frames::of_server();
    frames.observe(&bytes[..16]);
    assert_eq!(frames.counts().receipt, None);
    frames.observe(&bytes[16..]);
    assert_eq!(frames.counts().receipt, Some(258));
}

#[test]
fn nothing_is_inserted_before_the_settings_or_within_a_frame_or_a_block_of_headers() {
    let mut frames = Frames::of_server();
    assert!(!frames.allows_insertion());
    let mut allows_after = |bytes: &[u8]| {
        frames.observe(bytes);
        frames.allows_insertion()
    };
    assert!(allows_after(&frame(SETTINGS, 0, 0, 6)));
    assert!(!allows_after(&frame(HEADERS, 0, 1, 100)));
    assert!(!allows_after(&frame(CONTINUATION, 0, 1, 100)));
    assert!(allows_after(&frame(CONTINUATION, END_HEADERS, 1, 100)));
    let data = frame(DATA, 0, 1, 100);
    assert!(!allows_after(&data[..4]));
    assert!(!allows_after(&data[4..50]));
    assert!(allows_after(&data[50..]));
}
