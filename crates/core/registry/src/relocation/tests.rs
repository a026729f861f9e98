//! Tests of moving a registry: complete, during pushes, and never active in two places.

use std::fs;
use std::sync::{Arc, Mutex};

use gossamer_oci::Digest;
use gossamer_test_stores::Postgres;
use serde_json::json;

use super::{Progress, ProgressCallback, RelocationError, RelocationReport};
use crate::testing::{Fixture, IMAGE, author, image, name, share};
use crate::{Config, Error, Page, Registry};

fn silent() -> ProgressCallback {
    Arc::new(|_| ())
}

async fn relocate(from: &Fixture, to: &Config) -> Result<RelocationReport, RelocationError> {
    from.config().clone().relocate(to.clone(), silent()).await
}

/// Everything that clients and subscribers can see.
async fn contents(registry: &Registry) -> String {
    let mut seen = format!("log {} at {}\n", registry.log(), *registry.events_head().borrow());
    for repository in registry.repositories(&Page::default()).await.unwrap().items {
        for tag in registry.tags(&repository, &Page::default()).await.unwrap().items {
            let manifest = registry.manifest(&repository, &tag.clone().into()).await.unwrap();
            seen.push_str(&format!("{repository}:{tag} {}\n", manifest.digest));
            for layer in manifest.manifest.blobs() {
                let blob = registry.blob(&repository, &layer.digest).await.unwrap();
                let whole = blob.read(0..blob.size()).await.unwrap().take_whole().unwrap();
                assert_eq!(Digest::sha256(&whole), layer.digest);
            }
            let about = registry.referrers(&repository, &manifest.digest, None, &Page::default()).await;
            seen.push_str(&format!("{:?}\n", about.unwrap().items));
        }
    }
    seen
}

async fn fill(fixture: &Fixture) {
    for number in 0..20 {
        let repository = format!("team/r{}", number % 3);
        let stored = fixture.image(&repository, &format!("v{number}"), format!("{number}").as_bytes()).await;
        if number % 5 == 0 {
            let mut about = image(b"0");
            about["subject"] = json!({ "mediaType": IMAGE, "digest": stored.digest, "size": 1 });
            about["annotations"] = json!({ "of": number.to_string() });
            fixture.blob(&repository, b"0").await;
            fixture.put(&repository, &format!("about-{number}"), IMAGE, &about).await.unwrap();
        }
    }
    fixture.registry.delete_tag(&name("team/r0"), &"v3".parse().unwrap(), author()).await.unwrap();
}

#[test]
fn rounds_end_when_little_is_left_or_pushes_outrun_them() {
    for counts in [&[9000, 900, 0][..], &[900, 2000, 900, 0], &[900, 2000, 4000]] {
        let mut left = counts.iter();
        super::copy_in_rounds(|| Ok(*left.next().unwrap())).unwrap();
        assert_eq!(left.len(), 0, "{counts:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn everything_arrives_and_the_old_place_refuses_writes() {
    let old = Fixture::new().await;
    fill(&old).await;
    let (directory, stages) = (tempfile::tempdir().unwrap(), Arc::new(Mutex::new(Vec::new())));
    let (to, heard) = (Config::new(directory.path()), Arc::clone(&stages));
    let on_progress: ProgressCallback = Arc::new(move |Progress { stage, done, total }| {
        assert!(done <= total, "{stage}: {done} of {total}");
        heard.lock().unwrap().push(stage);
    });
    let moved = old.config().clone().relocate(to.clone(), on_progress).await.unwrap();
    assert!(moved.blobs >= 20 && moved.damaged.is_empty() && moved.head >= 24, "{moved:?}");
    stages.lock().unwrap().dedup();
    assert_eq!(*stages.lock().unwrap(), ["blobs", "rows", "compare"]);

    // Cores of the old place may pull, and nothing else.
    let before = contents(&old.registry).await;
    let refused = old.put("team/r0", "late", IMAGE, &image(b"0")).await;
    assert!(matches!(&refused, Err(Error::Moved(place)) if *place == moved.place), "{refused:?}");
    assert!(matches!(old.registry.probe_catalog().await, Err(Error::Moved(_))));
    let config = old.config().clone();
    let directory_of_old = old.close().await;
    assert!(matches!(config.open().await, Err(Error::Moved(_))), "no core starts there again");

    let new = Fixture::at(directory).await;
    assert_eq!(contents(&new.registry).await, before);
    let stored = new.image("team/new", "v1", b"after").await;
    assert_eq!(stored.sequence.unwrap().get(), moved.head + 1, "one log, without a gap");
    drop(directory_of_old);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn it_moves_to_postgresql_and_s3_and_back_under_pushes() {
    if Postgres::shared().is_none() {
        return;
    }
    let mut old = Fixture::new().await;
    fill(&old).await;
    for shared in [true, false] {
        let directory = tempfile::tempdir().unwrap();
        let mut to = Config::new(directory.path());
        if shared {
            share(&mut to);
        }
        let acknowledged = Mutex::new(Vec::new());
        // Until the old place refuses.
        let push = async |pusher: usize| {
            for number in 0.. {
                // Ever slower, so that the copy catches up however fast the disk is.
                tokio::time::sleep(std::time::Duration::from_millis(number / 2)).await;
                let (repository, tag) = (format!("pushed/{pusher}"), format!("{shared}-{number}"));
                match old.try_image(&repository, &tag, format!("{pusher} {tag}").as_bytes()).await {
                    Ok(stored) => acknowledged.lock().unwrap().push((repository, tag, stored.digest)),
                    Err(Error::Moved(_)) => return,
                    // The last step holds the write lock, on a slow machine for longer than a push waits.
                    Err(Error::Busy) => {}
                    Err(error) => panic!("{error}"),
                }
            }
        };
        let moving = async { relocate(&old, &to).await.unwrap() };
        let (moved, (), ()) = tokio::join!(moving, push(0), push(1));
        let left = contents(&old.registry).await;
        let new = Fixture::over(to, directory).await;
        assert_eq!(contents(&new.registry).await, left, "no push came after it");
        assert!(new.events().await.iter().map(|event| event.sequence.get()).eq(1..=moved.head));
        for (repository, tag, digest) in acknowledged.into_inner().unwrap() {
            let found = new.registry.manifest(&name(&repository), &tag.parse().unwrap()).await.unwrap();
            assert_eq!(found.digest, digest);
        }
        new.image("team/new", &format!("after-{shared}"), b"after").await;
        old = new;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_interrupted_attempt_changes_nothing_and_the_next_one_continues() {
    let old = Fixture::new().await;
    fill(&old).await;
    let directory = tempfile::tempdir().unwrap();
    let to = Config::new(directory.path());
    // The last rows arrive, and then the new place loses power.
    let on_progress: ProgressCallback =
        Arc::new(|progress| assert_ne!(progress.stage, "compare", "power cut"));
    let broken_off = old.config().clone().relocate(to.clone(), on_progress).await;
    assert!(matches!(broken_off, Err(RelocationError::Registry { .. })), "{broken_off:?}");
    assert!(matches!(to.clone().open().await, Err(Error::Arriving)), "it is incomplete");
    old.image("team/r0", "meanwhile", b"meanwhile").await;

    let moved = relocate(&old, &to).await.unwrap();
    assert_eq!(moved.blobs, 1, "only new blobs are copied");
    let again = relocate(&old, &to).await;
    assert!(matches!(&again, Err(RelocationError::Gone(place)) if *place == moved.place), "{again:?}");
    let new = Fixture::at(directory).await;
    assert_eq!(contents(&new.registry).await, contents(&old.registry).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_target_that_is_occupied_or_in_use_is_left_alone() {
    let (old, other) = (Fixture::new().await, Fixture::new().await);
    fill(&old).await;
    let used = relocate(&old, other.config()).await;
    assert!(matches!(used, Err(RelocationError::Registry { source: Error::Locked, .. })), "{used:?}");
    other.image("a", "v1", b"other").await;
    let to = other.config().clone();
    let _directory = other.close().await;
    assert!(matches!(relocate(&old, &to).await, Err(RelocationError::Occupied)));
    old.image("a", "v1", b"still here").await;
    let empty = tempfile::tempdir().unwrap();
    let nothing = Config::new(empty.path()).relocate(to, silent()).await;
    assert!(matches!(nothing, Err(RelocationError::Registry { place: "the source", .. })), "{nothing:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn known_damage_is_moved_along_and_a_push_repairs_it() {
    let old = Fixture::new().await;
    fill(&old).await;
    let digest = Digest::sha256(b"7");
    let hex = digest.hex();
    let file = old.directory.path().join(format!("blobs/sha256/{}/{hex}", &hex[..2]));
    fs::write(file, b"8").unwrap();
    let directory = tempfile::tempdir().unwrap();
    let moved = relocate(&old, &Config::new(directory.path())).await.unwrap();
    assert_eq!(moved.damaged, [digest]);
    let new = Fixture::at(directory).await;
    assert_eq!(new.registry.damaged_blobs().await.unwrap(), [digest]);
    new.blob("team/r1", b"7").await;
    assert!(new.registry.damaged_blobs().await.unwrap().is_empty());
    let blob = new.registry.blob(&name("team/r1"), &digest).await.unwrap();
    assert_eq!(blob.read(0..1).await.unwrap().take_whole().unwrap(), &b"7"[..]);
}
