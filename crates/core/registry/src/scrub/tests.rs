//! Tests of detecting damage, and of scrubbing during a push.

use std::fs;
use std::io;
use std::time::Duration;

use futures::TryStreamExt as _;
use gossamer_oci::Digest;
use rustix::io::Errno;
use tokio::time::timeout;

use super::{State, judge};
use crate::testing::{Fixture, name};
use crate::{CollectionOptions, Error};

#[test]
fn an_unreadable_blob_is_damaged_and_other_failures_are_no_evidence() {
    let (digest, other) = (Digest::sha256(b"x"), Digest::sha256(b"y"));
    assert_eq!(judge(&digest, Ok(Some(digest))).unwrap(), State::Intact);
    assert_eq!(judge(&digest, Ok(Some(other))).unwrap(), State::Damaged);
    assert_eq!(judge(&digest, Ok(None)).unwrap(), State::Gone);
    let failed = |errno: Errno| judge(&digest, Err(io::Error::from(errno).into()));
    assert_eq!(failed(Errno::IO).unwrap(), State::Damaged);
    assert!(matches!(failed(Errno::MFILE), Err(Error::Io(_))));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_blob_that_is_pushed_during_its_scrub_is_kept() {
    let fixture = Fixture::new().await;
    let digest = fixture.blob("a", b"content").await;
    let path = fixture.registry.inner.files.blob(&digest);
    fs::write(&path, b"c0ntent").unwrap();
    let pushing = fixture.registry.inner.guards.publish(digest).await;
    let mut scrub = Box::pin(fixture.registry.scrub_blob(&digest));
    // However far the scrub gets in that time, it has to wait for the push.
    assert!(timeout(Duration::from_millis(100), &mut scrub).await.is_err());
    fs::write(&path, b"content").unwrap();
    drop(pushing);
    scrub.await.unwrap();
    let blob = fixture.registry.blob(&name("a"), &digest).await.unwrap();
    assert_eq!(blob.read(0..7).await.unwrap().take_whole().unwrap(), &b"content"[..]);
}

async fn is_known(fixture: &Fixture, digest: &Digest) -> bool {
    match fixture.registry.blob(&name("a"), digest).await {
        Err(Error::BlobUnknown(_)) => false,
        found => found.map(|_| true).unwrap(),
    }
}

#[tokio::test]
async fn a_read_that_finds_a_blob_missing_or_short_lets_a_push_repair_it() {
    let (fixture, content) = (Fixture::new().await, vec![7; 100_000]);
    let digest = fixture.blob("a", &content).await;
    for left in [None, Some(90_000), Some(0)] {
        let path = fixture.path_of(&digest).await;
        left.map_or_else(|| fs::remove_file(&path), |left| fs::write(&path, &content[..left])).unwrap();
        let blob = fixture.registry.blob(&name("a"), &digest).await.unwrap();
        assert!(matches!(blob.read(0..blob.size()).await, Err(Error::Damaged(_))), "{left:?}");
        assert!(!is_known(&fixture, &digest).await);
        assert_eq!(fixture.registry.damaged_blobs().await.unwrap(), [digest]);
        fixture.blob("a", &content).await;
        fixture.registry.scrub_blob(&digest).await.unwrap();
    }
}

#[tokio::test]
async fn a_push_repairs_a_blob_whose_loss_nobody_has_noticed() {
    let fixture = Fixture::new().await;
    let digest = fixture.blob("a", b"content").await;
    fs::remove_file(fixture.path_of(&digest).await).unwrap();
    fixture.blob("a", b"content").await;
    fixture.registry.scrub_blob(&digest).await.unwrap();
}

#[tokio::test]
async fn a_missing_blob_is_served_again_when_its_content_returns() {
    let fixture = Fixture::with(|config| config.collection.grace_seconds = 0).await;
    fixture.image("a", "v1", b"content").await;
    let digest = Digest::sha256(b"content");
    let path = fixture.path_of(&digest).await;
    let scrub = async || fixture.registry.scrub(Duration::ZERO, u64::MAX, || false).await.unwrap().damaged;
    fs::remove_file(&path).unwrap();
    assert_eq!(scrub().await, [digest]);
    assert_eq!(fixture.path_of(&digest).await, path);
    for (content, is_whole, stays) in
        [("con", false, true), ("c0ntent", false, false), ("content", true, true)]
    {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, content).unwrap();
        assert_eq!((is_known(&fixture, &digest).await, path.exists()), (is_whole, stays), "{content}");
    }

    // Earlier versions dropped the location of a missing blob.
    let sql = format!("UPDATE blobs SET location = NULL, damaged = 1 WHERE digest = '{digest}'");
    fixture.database().execute(&sql).unwrap();
    let at_once = CollectionOptions { force: true, orphan_days: Some(0), ..CollectionOptions::default() };
    assert_eq!(fixture.registry.collect_with(at_once).await.unwrap().report.orphans, 0);
    assert_eq!(scrub().await, []);
    assert_eq!(fixture.registry.damaged_blobs().await.unwrap(), []);
    assert_eq!(fixture.path_of(&digest).await, path);
}

/// Pushes ten blobs, which is more than two pages, and removes the content of every other one. Returns those.
async fn lose_half(fixture: &Fixture) -> Vec<Digest> {
    let mut lost = Vec::new();
    for number in 0..10 {
        let digest = fixture.blob("a", &[number; 3]).await;
        if number % 2 == 0 {
            fs::remove_file(fixture.path_of(&digest).await).unwrap();
            lost.push(digest);
        }
    }
    lost.sort_by_key(ToString::to_string);
    lost
}

#[tokio::test]
async fn the_first_loss_has_all_blobs_checked_by_another_core_or_after_a_restart() {
    for is_noticed_by_read in [true, false] {
        let fixture = Fixture::new().await;
        let lost = lose_half(&fixture).await;
        fixture.registry.finish_presence_check(&mut None).await.unwrap();
        assert_eq!(fixture.registry.damaged_blobs().await.unwrap(), [], "nothing has asked for a check");

        if is_noticed_by_read {
            let blob = fixture.registry.blob(&name("a"), &lost[0]).await.unwrap();
            assert!(blob.read(0..3).await.is_err());
        } else {
            fixture.registry.check_blob(lost[0]).await.unwrap();
        }
        fixture.registry.until_loss().await;

        let other = match fixture.second().await {
            Some(second) => second,
            None => fixture.reopen().await,
        };
        assert!(other.registry.is_presence_check_wanted().await.unwrap());
        other.registry.finish_presence_check(&mut None).await.unwrap();
        assert_eq!(other.registry.damaged_blobs().await.unwrap(), lost);
        assert!(!other.registry.is_presence_check_wanted().await.unwrap());
    }
}

#[tokio::test]
async fn a_check_marks_nothing_and_stays_wanted_while_the_store_is_away() {
    let fixture = Fixture::new().await;
    let lost = lose_half(&fixture).await;
    fixture.registry.check_blob(lost[0]).await.unwrap();
    let mut position = fixture.registry.check_presence(None).await.unwrap();
    let (reached, known) = (position, fixture.registry.damaged_blobs().await.unwrap());

    let (marker, aside) = (fixture.store().join("store.json"), fixture.store().join("aside"));
    fs::rename(&marker, &aside).unwrap();
    assert!(fixture.registry.finish_presence_check(&mut position).await.is_err());
    assert_eq!((position, fixture.registry.damaged_blobs().await.unwrap()), (reached, known));
    assert!(fixture.registry.is_presence_check_wanted().await.unwrap());

    fs::rename(&aside, &marker).unwrap();
    fixture.registry.finish_presence_check(&mut position).await.unwrap();
    assert_eq!(fixture.registry.damaged_blobs().await.unwrap(), lost);
}

/// Pushes a blob, and changes one byte of it in the store.
async fn rotten(fixture: &Fixture, size: usize) -> Digest {
    let digest = fixture.blob("a", &vec![7; size]).await;
    fs::write(fixture.path_of(&digest).await, [vec![8], vec![7; size - 1]].concat()).unwrap();
    digest
}

#[tokio::test]
async fn a_whole_read_never_delivers_all_of_a_damaged_blob_and_records_the_damage() {
    let fixture = Fixture::new().await;
    for size in [10, 100_000, 1_000_000] {
        let digest = rotten(&fixture, size).await;
        let blob = fixture.registry.blob(&name("a"), &digest).await.unwrap();
        let mut delivered = 0;
        let read = async {
            let mut content = blob.read(0..blob.size()).await?;
            while let Some(piece) = content.try_next().await? {
                delivered += piece.len();
            }
            Ok(())
        };
        assert!(matches!(read.await, Err(Error::Damaged(_))), "{size}");
        assert!(delivered < size && !is_known(&fixture, &digest).await, "{size}");
    }
}

#[tokio::test]
async fn a_check_of_hashes_finds_the_damage_that_leaves_the_size_as_it_is() {
    let fixture = Fixture::new().await;
    let mut damaged = Vec::new();
    for size in 1..=5 {
        fixture.blob("a", &vec![1; size]).await;
        damaged.push(rotten(&fixture, size).await);
    }
    damaged.sort_by_key(ToString::to_string);
    let mut position = None;
    while let Some(next) = fixture.registry.check_hashes(position).await.unwrap() {
        position = Some(next);
    }
    assert_eq!(fixture.registry.damaged_blobs().await.unwrap(), damaged);
    assert!(!fixture.registry.is_presence_check_wanted().await.unwrap());
}
