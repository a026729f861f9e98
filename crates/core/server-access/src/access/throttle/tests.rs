//! Tests of who waits while somebody guesses.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;

fn attempt<'a>(name: &'a str, password: &'a str, address: &str) -> Attempt<'a> {
    Attempt::new(name, password, address.parse().ok())
}

#[test]
fn guesses_at_any_pace_are_bounded_and_the_owner_skips_their_queue() {
    for (seed, accounts) in [(1, 1), (2, 1), (3, 100_000)] {
        let mut random = StdRng::seed_from_u64(seed);
        let (throttle, began) = (Throttle::default(), tokio::time::Instant::now().into_std());
        let beside = attempt("0", "right", "2001:db8::1");
        throttle.note(&beside, true, began);
        let (mut now, mut checked) = (began, 0);
        while now < began + Duration::from_secs(200) {
            now += Duration::from_millis(random.random_range(0..100));
            let name = random.random_range(0..accounts).to_string();
            let guess = attempt(&name, "wrong", &format!("2001:db8::{:x}", random.random::<u16>()));
            if let Some(turn) = throttle.turn(&guess, now) {
                assert!(turn <= now + WAIT_MAX);
                throttle.note(&guess, false, now);
                checked += 1;
            }
            let neighbour = (accounts == 1).then(|| attempt("other", "right", "2001:db8::1"));
            for owner in [beside, attempt("0", "right", "192.0.2.1")].iter().chain(&neighbour) {
                assert_eq!(throttle.turn(owner, now), Some(now));
            }
        }
        assert!((100..140).contains(&checked), "{checked}");
        let admitted = (0..1000).filter_map(|_| throttle.admission(&beside, now)).count();
        assert_eq!(admitted, 321);
        let later = now + FORGET_AFTER;
        assert_eq!(throttle.turn(&attempt("0", "new", "2001:db8::1"), later), Some(later));
    }
}

#[test]
fn a_repeated_password_counts_once_and_different_ones_each_time() {
    let (throttle, now) = (Throttle::default(), tokio::time::Instant::now().into_std());
    let attempt = |password| Attempt::new("ann", password, Some([192, 0, 2, 1].into()));
    (0..100).for_each(|_| throttle.note_wrong_once(&attempt("old"), now));
    assert_eq!(throttle.turn(&attempt("right"), now), Some(now));
    for password in ["a", "b", "c", "d", "e"] {
        throttle.note_wrong_once(&attempt(password), now);
    }
    assert!(throttle.turn(&attempt("right"), now) > Some(now));
}

#[test]
fn another_domain_before_a_name_gives_no_further_guesses() {
    let (throttle, now) = (Throttle::default(), tokio::time::Instant::now().into_std());
    for domain in 1..=6 {
        throttle.note(&attempt(&format!(r"{domain}\ann"), "wrong", "192.0.2.1"), false, now);
    }
    assert!(throttle.turn(&attempt(r"7\ann", "wrong", "192.0.2.1"), now) > Some(now));
    assert_eq!(throttle.turn(&attempt(r"7\bob", "wrong", "192.0.2.1"), now), Some(now));
}
