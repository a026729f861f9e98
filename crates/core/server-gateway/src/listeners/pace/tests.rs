//! Tests of how long the core waits for slow senders.

use super::*;

const PATIENCE: Patience = Patience {
    grace: Duration::from_secs(20),
    bytes_per_second_min: 500,
    silence_max: Duration::from_secs(60),
};

/// For how many seconds the core waits for a sender of `bytes` per second, up to 600.
fn heard(bytes: u64) -> u64 {
    let mut pace = Pace::new(PATIENCE);
    for second in 0..600 {
        if pace.left() <= Duration::from_secs(1) {
            return second;
        }
        pace.waited += Duration::from_secs(1);
        pace.bytes += bytes;
    }
    600
}

#[test]
fn a_byte_a_second_is_heard_for_little_longer_than_silence() {
    assert_eq!(heard(0), 19);
    assert_eq!(heard(1), 20);
}

#[test]
fn a_modem_may_take_all_the_time_it_needs() {
    assert_eq!(heard(3_000), 600);
    assert_eq!(heard(PATIENCE.bytes_per_second_min), 600);
}

#[test]
fn nobody_is_silent_for_longer_than_a_minute_whatever_it_has_sent() {
    let mut pace = Pace::new(PATIENCE);
    pace.bytes = 1 << 30;
    assert_eq!(pace.left(), PATIENCE.silence_max);
}
