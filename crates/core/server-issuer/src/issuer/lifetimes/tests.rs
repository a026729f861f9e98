//! Which overlaps an operator may configure.

use super::*;

#[test]
fn an_overlap_outlasts_every_certificate_of_the_old_root() {
    let day = Duration::from_secs(24 * 60 * 60);
    let lifetimes = Lifetimes::of(day);
    assert_eq!(lifetimes.overlap, day * 2 + GRACE.unsigned_abs());
    assert_eq!(lifetimes.with_overlap(day * 2).unwrap().overlap, day * 2);
    let short = lifetimes.with_overlap(day);
    assert_eq!(short, Err(OverlapTooShort { overlap: day, least: day * 2 }));
    let said = short.unwrap_err().to_string();
    assert!(said.contains("86400") && said.contains("172800"), "{said}");
}
