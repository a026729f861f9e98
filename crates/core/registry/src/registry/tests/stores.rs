//! Runs the same suite with PostgreSQL and S3, and tests what only shared stores have to do.

use std::process::Command;
use std::time::Duration;

use gossamer_events::{EventLog as _, LeaseRequest, Sequence};
use gossamer_oci::{Algorithm, Digest};
use gossamer_test_stores::Postgres;

use crate::testing::{Fixture, IMAGE, SHARED, body_of, bucket, image, is_shared, name};
use crate::{Config, Error};

/// Longer than anything here takes, even on a busy machine.
const PATIENCE: Duration = Duration::from_secs(60);

/// Modules whose tests must pass with all stores.
const SUITE: [&str; 18] = [
    "activity::tests::",
    "blobs::tests::",
    "browse::tests::",
    "catalog::sql_catalog::apply::tests::",
    "catalog::sql_catalog::team_usage::tests::",
    "collection::tests::",
    "condition::tests::",
    "deferred::tests::",
    "events::tests::",
    "files::tests::",
    "identity::tests::",
    "listings::tests::",
    "manifests::tests::",
    "quota::tests::",
    "registry::tests::stores::shared::",
    "scrub::tests::",
    "uploads::tests::",
    "search::tests::",
];

/// Tests that look at the files of SQLite or of blobs.
const OF_FILES: [&str; 10] = [
    "an_upload_continues_at_its_exact_offset_after_a_restart",
    "an_upload_whose_file_lost_acknowledged_bytes_ends",
    "of_files",
    "damage_is_found_on_reading_and_recorded",
    "crash",
    "a_scrub_moves_damaged_blobs_to_quarantine",
    "small_parts_come_in_one_piece_and_large_ones_do_not",
    "a_blob_missing_from_the_disk_is_damaged_and_a_push_repairs_it",
    "a_request_waits_for_the_unfinished_write_of_another",
    "a_blob_that_is_pushed_during_its_scrub_is_kept",
];

#[test]
fn the_suite_passes_with_postgresql_and_s3() {
    if Postgres::shared().is_none() {
        return;
    }
    let mut suite = Command::new(std::env::current_exe().unwrap());
    suite.args(SUITE).args(OF_FILES.iter().flat_map(|test| ["--skip", test])).env(SHARED, "1");
    let output = suite.output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{text}{}", String::from_utf8_lossy(&output.stderr));
    assert!(text.contains("test registry::tests::stores::shared::"), "the suite ran: {text}");
}

#[tokio::test]
async fn a_shared_catalog_requires_shared_blobs_and_hides_its_password() {
    let directory = tempfile::tempdir().unwrap();
    let mut config = Config::new(directory.path());
    let url = "postgresql://ann:hunter2@127.0.0.1:1/x?connect_timeout=1".to_owned();
    config.postgres = Some(crate::SharedCatalog { url, password_file: None, ca: None });
    assert!(!format!("{config:?}").contains("hunter"), "{config:?}");
    let refused = config.open().await.err().unwrap();
    assert!(matches!(refused, Error::Catalog(_)));
    assert!(!format!("{refused:?}").contains("hunter"), "{refused:?}");
}

/// Run by the test above, in a process that has the stores; otherwise they pass without testing anything.
mod shared {
    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_push_to_one_core_is_served_by_another_at_once() {
        let one = Fixture::new().await;
        let Some(two) = one.second().await else { return };
        for number in 0..20 {
            let (pusher, puller) = if number % 2 == 0 { (&one, &two) } else { (&two, &one) };
            let stored = pusher.image("a/b", "latest", number.to_string().as_bytes()).await;
            let found = puller.registry.manifest(&name("a/b"), &"latest".parse().unwrap()).await.unwrap();
            assert_eq!(found.digest, stored.digest, "push {number}");
            let layer = Digest::sha256(number.to_string().as_bytes());
            let blob = puller.registry.blob(&name("a/b"), &layer).await.unwrap();
            let mut stream = blob.read(0..blob.size()).await.unwrap();
            assert_eq!(stream.take_whole().unwrap(), number.to_string());
            puller
                .registry
                .delete_tag(&name("a/b"), &"latest".parse().unwrap(), crate::testing::author())
                .await
                .unwrap();
            let gone = pusher.registry.manifest(&name("a/b"), &"latest".parse().unwrap()).await;
            assert!(matches!(gone, Err(Error::ManifestUnknown(_))));
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn the_events_of_all_cores_form_one_log_without_gaps_and_reach_every_core() {
        let one = Fixture::new().await;
        let Some(two) = one.second().await else { return };
        one.blob("a", b"{}").await;
        one.blob("a", b"layer").await;
        let push = async |fixture: &Fixture, prefix: &str| {
            let mut last = Sequence::ZERO;
            for number in 0..40 {
                let mut content = image(b"layer");
                content["annotations"] = serde_json::json!({ "number": format!("{prefix}{number}") });
                let stored = fixture.put("a", &format!("{prefix}{number}"), IMAGE, &content).await.unwrap();
                let sequence = stored.sequence.unwrap();
                assert!(sequence > last, "later events have larger sequences");
                last = sequence;
            }
        };
        let pushes = [push(&one, "x"), push(&one, "y"), push(&two, "z"), push(&two, "w")];
        futures::future::join_all(pushes).await;
        for fixture in [&one, &two] {
            let events = fixture.events().await;
            assert!(events.iter().map(|event| event.sequence.get()).eq(1..=160));
            let mut head = fixture.registry.events_head();
            let heard = head.wait_for(|head| head.get() == 160);
            tokio::time::timeout(PATIENCE, heard).await.unwrap().unwrap();
        }
    }

    /// Nothing is in the log, so these notifications are the only way to learn of a sequence.
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn of_many_notifications_at_once_the_newest_counts() {
        let fixture = Fixture::new().await;
        let Some(url) = fixture.postgres_url() else { return };
        let (postgres, mut head) = (Postgres::shared().unwrap(), fixture.registry.events_head());
        let notify = |sequences: &str| {
            let sql = "SELECT pg_notify('gossamer_events', number::text) FROM generate_series";
            postgres.ask(url, &format!("{sql}({sequences}) AS number"));
        };
        while head.borrow().get() == 0 {
            notify("1, 1"); // until the core listens
        }
        notify("2, 1000");
        let heard = head.wait_for(|head| head.get() == 1_000);
        tokio::time::timeout(PATIENCE, heard).await.unwrap().unwrap();
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn one_of_several_cores_has_the_turn_to_collect_and_a_dead_one_loses_it() {
        let one = Fixture::new().await;
        let Some(two) = one.second().await else { return };
        let (one, two, long) = (&one.registry, &two.registry, Duration::from_secs(600));
        assert!(one.lease("collect", long).await.unwrap());
        assert!(!two.lease("collect", long).await.unwrap());
        assert!(two.lease("scrub", long).await.unwrap(), "another turn");
        one.end_lease("collect").await.unwrap();
        assert!(two.lease("collect", Duration::from_millis(100)).await.unwrap());
        // The second core makes no further requests.
        let taken_over = async {
            while !one.lease("collect", long).await.unwrap() {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(PATIENCE, taken_over).await.unwrap();
        assert!(!two.lease("collect", long).await.unwrap());
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn one_core_has_the_turn_to_deliver_until_it_gives_it_up_or_it_expires() {
        let one = Fixture::new().await;
        let Some(two) = one.second().await else { return };
        let ask = async |core: &Fixture, in_reach: bool, lasts: Duration| {
            let subscriber = "yum".parse().unwrap();
            let given =
                core.registry.take_turns(vec![LeaseRequest { subscriber, in_reach }], lasts).await.unwrap();
            given.len() == 1
        };
        let (long, short) = (Duration::from_secs(600), Duration::from_millis(1));
        assert!(ask(&one, true, long).await && ask(&one, true, long).await);
        assert!(!ask(&two, true, long).await);
        assert!(ask(&one, true, Duration::ZERO).await, "the turn was given up");
        assert!(ask(&two, true, short).await);
        tokio::time::sleep(2 * short).await;
        assert!(!ask(&one, false, long).await, "it cannot deliver, and another core may be about to");
        assert!(ask(&one, true, long).await);
        assert!(ask(&one, false, long).await, "it keeps its turn");
        assert!(ask(&two, true, long).await, "a core that can deliver takes precedence");
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn an_upload_continues_on_another_core() {
        let one = Fixture::new().await;
        let Some(two) = one.second().await else { return };
        let upload = one.registry.start_upload(&name("a"), "ann", Algorithm::Sha256).await.unwrap();
        let mut whole = Vec::new();
        for number in 0..6_u8 {
            let core = if number % 2 == 0 { &one } else { &two };
            let piece = vec![number; 700_000];
            let start = whole.len() as u64;
            assert_eq!(core.registry.upload_status(&upload).await.unwrap(), start);
            let span = Some(start..start + piece.len() as u64);
            core.registry.append(&upload, span, body_of(&piece)).await.unwrap();
            whole.extend(piece);
        }
        let gap = two.registry.append(&upload, Some(1..2), body_of(b"x")).await;
        assert!(matches!(gap, Err(Error::RangeInvalid { offset }) if offset == whole.len() as u64));
        let digest = Digest::sha256(&whole);
        let size = two.registry.finish(&upload, &digest, None, body_of(b"")).await.unwrap();
        assert_eq!(size, whole.len() as u64);
        assert!(matches!(one.registry.upload_status(&upload).await, Err(Error::UploadUnknown)));
        let blob = one.registry.blob(&name("a"), &digest).await.unwrap();
        let part = blob.read(699_999..700_002).await.unwrap().take_whole().unwrap();
        assert_eq!(part, [0, 1, 1][..]);
        assert_eq!((one.files("uploads"), one.files("blobs")), (0, 1));
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn if_two_cores_append_or_finish_one_is_too_late() {
        let one = Fixture::new().await;
        let Some(two) = one.second().await else { return };
        for number in 0..10 {
            let upload = one.registry.start_upload(&name("a"), "ann", Algorithm::Sha256).await.unwrap();
            let bytes = format!("part {number}");
            let append = |core: &Fixture| {
                let (registry, upload, body) =
                    (core.registry.clone(), upload.clone(), body_of(bytes.as_bytes()));
                async move {
                    registry.append(&upload, Some(0..6 + number.to_string().len() as u64 - 1), body).await
                }
            };
            let (left, right) = tokio::join!(append(&one), append(&two));
            assert!(left.is_ok() != right.is_ok(), "{left:?} {right:?}");
            assert!(matches!(left.and(right), Err(Error::RangeInvalid { .. })));
            let digest = Digest::sha256(bytes.as_bytes());
            let finish = |core: &Fixture| {
                let (registry, upload) = (core.registry.clone(), upload.clone());
                async move { registry.finish(&upload, &digest, None, body_of(b"")).await }
            };
            let (left, right) = tokio::join!(finish(&one), finish(&two));
            assert!(left.is_ok() != right.is_ok(), "{left:?} {right:?}");
            let blob = two.registry.blob(&name("a"), &digest).await.unwrap();
            assert_eq!(blob.read(0..99).await.unwrap().take_whole().unwrap(), bytes);
        }
        assert_eq!(one.files("uploads"), 0);
        assert_eq!(one.files("blobs"), 10, "content that came too late is removed");
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_large_blob_is_written_in_parts_and_read_in_pieces() {
        let fixture = Fixture::new().await;
        if !is_shared() {
            return;
        }
        let whole: Vec<u8> = (0..40_u32 << 20).map(|number| (number % 251) as u8).collect();
        let digest = Digest::sha256(&whole);
        let pieces = whole.chunks(300_000).map(|piece| Ok::<_, Error>(bytes::Bytes::copy_from_slice(piece)));
        let body = futures::stream::iter(pieces.collect::<Vec<_>>());
        let size = fixture.registry.put_blob(&name("a"), "ann", &digest, body).await.unwrap();
        assert_eq!(size, whole.len() as u64);
        let blob = fixture.registry.blob(&name("a"), &digest).await.unwrap();
        let stream = blob.read(5..size).await.unwrap();
        let read: Vec<bytes::Bytes> = futures::TryStreamExt::try_collect(stream).await.unwrap();
        assert_eq!(Digest::sha256(&read.concat()), Digest::sha256(&whole[5..]));
        let wrong = Digest::sha256(b"other");
        let refused = fixture.registry.put_blob(&name("a"), "ann", &wrong, body_of(&whole)).await;
        assert!(matches!(refused, Err(Error::DigestMismatch { .. })));
        assert_eq!(fixture.files("blobs"), 1);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_scrub_moves_damaged_objects_to_quarantine_and_a_push_repairs_them() {
        let one = Fixture::new().await;
        let Some(two) = one.second().await else { return };
        let digest = one.blob("a", b"content").await;
        let good = one.registry.scrub(Duration::ZERO, u64::MAX, || false).await.unwrap();
        assert_eq!((good.blobs, good.damaged.len()), (1, 0));
        let object = bucket().objects().into_iter().find(|name| name.contains(&digest.hex())).unwrap();
        std::fs::write(bucket().bucket().join(object), b"c0ntent").unwrap();
        let found = two.registry.scrub(Duration::ZERO, u64::MAX, || false).await.unwrap();
        assert_eq!(found.damaged, [digest]);
        assert_eq!((one.files("blobs"), one.files("quarantine")), (0, 1));
        assert!(matches!(one.registry.blob(&name("a"), &digest).await, Err(Error::BlobUnknown(_))));
        assert_eq!(one.registry.damaged_blobs().await.unwrap(), [digest]);
        two.blob("b", b"content").await;
        let blob = one.registry.blob(&name("a"), &digest).await.unwrap();
        assert_eq!(blob.read(0..7).await.unwrap().take_whole().unwrap(), &b"content"[..]);
        assert!(one.registry.damaged_blobs().await.unwrap().is_empty());
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn clients_are_redirected_to_the_bucket_if_configured() {
        if !is_shared() {
            return;
        }
        let fixture = Fixture::with(|config| {
            config.objects.as_mut().unwrap().redirect_seconds = Some(60);
        })
        .await;
        let digest = fixture.blob("a", b"far away").await;
        let blob = fixture.registry.blob(&name("a"), &digest).await.unwrap();
        let url = blob.signed_url().await.unwrap().unwrap();
        assert!(url.starts_with(&bucket().endpoint()) && url.contains("X-Amz-Signature"), "{url}");
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_core_continues_after_its_connections_were_cut() {
        let fixture = Fixture::new().await;
        if !is_shared() {
            return;
        }
        fixture.image("a", "before", b"layer").await;
        let postgres = Postgres::shared().unwrap();
        let cut = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity
            WHERE datname = current_database() AND pid <> pg_backend_pid()";
        postgres.ask(fixture.postgres_url().unwrap(), cut);
        tokio::time::sleep(Duration::from_millis(50)).await; // closed connections are noticed
        fixture.image("a", "after", b"layer").await;
        let tags = fixture.registry.tags(&name("a"), &Default::default()).await.unwrap();
        assert_eq!(tags.items.len(), 2);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_core_whose_wait_for_the_writers_lock_was_cancelled_writes_again() {
        let fixture = Fixture::new().await;
        let Some(url) = fixture.postgres_url() else { return };
        let other = fixture.database();
        other.begin(true).unwrap();
        // What the statement timeout does after a minute.
        let cancel = "SELECT count(pg_cancel_backend(pid)) FROM pg_stat_activity
            WHERE datname = current_database() AND wait_event = 'advisory'";
        let cancelled = async {
            while Postgres::shared().unwrap().ask(url, cancel) == "0" {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        let (refused, ()) = tokio::join!(fixture.try_image("a", "v1", b"layer"), cancelled);
        assert!(matches!(refused, Err(Error::Busy)), "{refused:?}");
        other.roll_back().unwrap();
        fixture.image("a", "v1", b"layer").await;
    }
}
