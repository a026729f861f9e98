//! Tests of when a peer is given up and when a link counts as delayed, with samples in place of a network.

use super::*;

const PINGS: Pings = Pings { after: Duration::from_secs(1), answer_max: Duration::from_secs(4) };

/// What a link of 256 kbit/s carries between two looks.
const BYTES_PER_LOOK: u64 = 8_000;

const UPLOAD_BYTES: u64 = 4_000_000;

/// What the looks of one minute have found, in milliseconds from its start.
#[derive(Debug, Default, PartialEq, Eq)]
struct Found {
    delayed_from: Option<u128>,
    silent_at: Option<u128>,
}

#[expect(clippy::disallowed_methods, reason = "any instant will do")]
fn start() -> Instant {
    Instant::now()
}

/// Looks at a connection for a minute, and applies `change` to its sample before each look.
fn watch(mut sample: Sample, link_round_trip: Duration, change: fn(&mut Sample)) -> Found {
    let start = start();
    let mut progress = Progress::new(PINGS, start);
    let mut found = Found::default();
    for look in 1..=240_u32 {
        let elapsed = LOOK_EVERY * look;
        change(&mut sample);
        let verdict = progress.look(sample, link_round_trip, start + elapsed);
        if verdict.is_delayed {
            found.delayed_from = found.delayed_from.or(Some(elapsed.as_millis()));
        }
        if verdict.is_silent {
            found.silent_at = Some(elapsed.as_millis());
            break;
        }
    }
    found
}

fn pinged() -> Sample {
    let mut sample = Sample::default();
    sample.sent.pings = 1;
    sample
}

/// An upload has been written, and a ping after it. A released peer sends no `receipt`.
fn uploading(receipt: Option<u64>) -> Sample {
    let mut sample = pinged();
    sample.sent.stream_bytes = UPLOAD_BYTES;
    sample.tcp.bytes_written = UPLOAD_BYTES;
    sample.received.receipt = receipt;
    sample
}

fn acknowledge(sample: &mut Sample) {
    sample.tcp.bytes_acked += BYTES_PER_LOOK;
    sample.tcp.segments_delivered += 6;
}

#[test]
fn acknowledgements_of_queued_data_keep_a_released_peer_alive() {
    let found = watch(uploading(None), Duration::ZERO, acknowledge);
    assert_eq!(found, Found { delayed_from: Some(1250), silent_at: None });
}

#[test]
fn receipts_keep_a_peer_alive_behind_a_relay_that_has_acknowledged_everything() {
    let mut sample = uploading(Some(0));
    sample.tcp.bytes_acked = UPLOAD_BYTES;
    let found = watch(sample, Duration::ZERO, |sample| {
        sample.received.bytes += 17;
        sample.received.receipt = sample.received.receipt.map(|read| read + BYTES_PER_LOOK);
    });
    assert_eq!(found, Found { delayed_from: Some(1250), silent_at: None });
}

#[test]
fn segments_that_arrive_keep_a_peer_alive_before_they_can_be_read() {
    let found = watch(pinged(), Duration::ZERO, |sample| sample.tcp.segments_received += 1);
    assert_eq!(found, Found::default());
}

#[test]
fn a_peer_whose_packets_are_dropped_is_given_up_after_five_seconds() {
    let found = watch(pinged(), Duration::ZERO, |_| {});
    assert_eq!(found, Found { delayed_from: None, silent_at: Some(5000) });
    let found = watch(uploading(Some(0)), Duration::ZERO, |_| {});
    assert_eq!(found, Found { delayed_from: None, silent_at: Some(5000) });
}

#[test]
fn a_frozen_peer_is_given_up_although_its_kernel_acknowledges_every_small_request() {
    let found = watch(pinged(), Duration::ZERO, |sample| {
        sample.tcp.bytes_written += BYTES_PER_LOOK;
        acknowledge(sample);
    });
    assert_eq!(found, Found { delayed_from: None, silent_at: Some(5000) });
}

#[test]
fn a_frozen_peer_is_given_up_before_a_slow_link_has_filled_its_buffer() {
    let found = watch(uploading(Some(0)), Duration::ZERO, acknowledge);
    assert_eq!(found.silent_at, Some(6250));
}

#[test]
fn a_full_socket_counts_like_a_ping() {
    let sample = Sample { is_blocked: true, ..Sample::default() };
    assert_eq!(watch(sample, Duration::ZERO, |_| {}).silent_at, Some(5000));
}

#[test]
fn a_long_round_trip_allows_a_longer_pause_up_to_a_limit() {
    for (round_trip_ms, silent_at) in [(300, 5000), (1000, 13_000), (10_000, 31_000)] {
        let round_trip = Duration::from_millis(round_trip_ms);
        let mut sample = pinged();
        assert_eq!(watch(sample, round_trip, |_| {}).silent_at, Some(silent_at), "of another connection");
        sample.tcp.round_trip = round_trip;
        assert_eq!(watch(sample, Duration::ZERO, |_| {}).silent_at, Some(silent_at), "of this one");
    }
}

#[test]
fn a_busy_link_that_keeps_up_is_not_delayed() {
    let found = watch(Sample::default(), Duration::ZERO, |sample| {
        sample.received.bytes += 17;
        sample.received.receipt = Some(sample.sent.stream_bytes);
        sample.tcp.bytes_acked = sample.tcp.bytes_written;
        sample.sent.stream_bytes += UPLOAD_BYTES;
        sample.tcp.bytes_written += UPLOAD_BYTES;
    });
    assert_eq!(found, Found::default());
}

#[test]
fn no_receipt_is_expected_after_a_goaway() {
    let mut sample = Sample::default();
    sample.sent.stream_bytes = 100;
    sample.sent.has_goaway = true;
    sample.received.receipt = Some(0);
    assert_eq!(watch(sample, Duration::ZERO, |_| {}), Found::default());
}

#[test]
fn looks_end_when_the_peer_owes_nothing() {
    let now = start();
    let mut progress = Progress::new(PINGS, now);
    let mut sample = uploading(Some(0));
    sample.received.pongs = 1;
    sample.tcp.bytes_acked = UPLOAD_BYTES;
    assert!(!progress.look(sample, Duration::ZERO, now).is_settled);
    sample.received.receipt = Some(UPLOAD_BYTES);
    assert!(progress.look(sample, Duration::ZERO, now + LOOK_EVERY).is_settled);
}
