//! Tests of readiness.

use gossamer_identity::Validity;
use gossamer_node::readiness::{ends, in_time};
use time::{Duration as Span, OffsetDateTime};

use super::identity::authority;
use super::*;

#[test]
fn an_expired_certificate_is_not_ready() {
    let now = OffsetDateTime::UNIX_EPOCH;
    assert!(ends("certificate", now + Span::HOUR, now).ok);
    let ended = ends("certificate", now - Span::HOUR, now);
    assert!(!ended.ok);
    assert_eq!(ended.detail, "expired 3600 s ago");
}

#[test]
fn a_certificate_with_overdue_renewal_is_not_ready_before_it_expires() {
    let now = OffsetDateTime::UNIX_EPOCH;
    let validity = Validity { not_before: now, not_after: now + Span::hours(24) };
    assert!(in_time(validity, now + Span::hours(13)).ok);
    let overdue = in_time(validity, now + Span::hours(19));
    assert!(!overdue.ok && overdue.detail == "overdue for 3600 s", "{overdue:?}");
}

#[test]
fn an_authority_that_ends_before_what_it_would_issue_is_not_ready() {
    let now = OffsetDateTime::UNIX_EPOCH;
    let day = Duration::from_secs(24 * 60 * 60);
    let validity = Validity { not_before: now, not_after: now + Span::days(90) };
    assert!(!authority("authority", Some(validity), std::time::Duration::ZERO, now - Span::DAY).ok);
    let at = |days: i64| authority("authority", Some(validity), day, now + Span::days(days));
    assert!(at(1).ok && !at(1).detail.contains("renewed"), "{:?}", at(1));
    assert!(at(80).ok && at(80).detail.contains("should have been renewed 12 days ago"), "{:?}", at(80));
    assert!(!at(90).ok && at(90).detail.contains("expired"), "{:?}", at(90));
    let late = authority("authority", Some(validity), day, now + Span::hours(90 * 24 - 12));
    assert!(!late.ok && late.detail.contains("before a certificate"), "{late:?}");
    assert!(!authority("root", None, day, now).ok);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_checks_share_one_probe_of_the_disk() {
    let directory = tempfile::tempdir().unwrap();
    let disk = Disk::new(directory.path());
    let mut asking = tokio::task::JoinSet::new();
    for _ in 0..64 {
        let disk = disk.clone();
        asking.spawn(async move { disk.check().await });
    }
    for check in asking.join_all().await {
        assert!(check.ok, "{check:?}");
    }
    let last = Check::failed("disk", "full");
    *disk.seen.lock().await = Some((Instant::now() + Duration::from_secs(60), last.clone()));
    assert_eq!(disk.check().await, last, "a recent result is reused");
}

#[test]
fn the_probe_leaves_no_file_on_a_writable_disk() {
    let directory = tempfile::tempdir().unwrap();
    probe(directory.path()).unwrap();
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
    assert!(probe(&directory.path().join("missing")).is_err());
}

#[test]
fn a_check_that_fails_is_a_finding_too() {
    let failed = Condition::from(Check::failed("renewal", "overdue"));
    assert!(!failed.allows_reads());
    assert_eq!(failed.finding.as_ref().unwrap().cause(), "core-unready");
    assert_eq!(failed.finding.unwrap().evidence(), ["renewal: overdue"]);
    assert_eq!(Condition::from(Check::ok("renewal", "in time")).finding, None);
}

#[test]
fn a_backup_is_overdue_only_where_one_is_expected() {
    for (age_days, limit_days, is_overdue) in [
        (None, None, false),
        (None, Some(8), true),
        (None, Some(0), false),
        (Some(2), None, false),
        (Some(3), None, true),
        (Some(3), Some(8), false),
        (Some(9), Some(8), true),
        (Some(9), Some(0), false),
    ] {
        let limit = limit_days.map(|days| Span::days(days).unsigned_abs());
        let condition = storage::backup(age_days.map(Span::days), limit);
        assert!(condition.check.ok);
        assert_eq!(condition.finding.is_some(), is_overdue, "{age_days:?} {limit_days:?}");
    }
}
