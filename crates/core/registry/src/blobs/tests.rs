//! Tests of blobs: reading whole and in parts, separation of repositories, and damaged files.

use std::fs;
use std::os::unix::fs::symlink;

use futures::{StreamExt, TryStreamExt};
use gossamer_oci::{Algorithm, Digest};

use crate::Error;
use crate::testing::{Fixture, IMAGE, author, body_of, image, name};

async fn read(fixture: &Fixture, digest: &Digest, part: std::ops::Range<u64>) -> Vec<u8> {
    let blob = fixture.registry.blob(&name("a"), digest).await.unwrap();
    let stream = blob.read(part).await.unwrap();
    let promised = stream.remaining();
    let content = stream.map_ok(|bytes| bytes.to_vec()).try_concat().await.unwrap();
    assert_eq!(content.len() as u64, promised);
    content
}

/// Content in which all parts differ.
fn counted(words: u32) -> Vec<u8> {
    (0..words).flat_map(u32::to_be_bytes).collect()
}

#[tokio::test]
async fn small_and_large_blobs_come_back_whole_and_in_parts() {
    let fixture = Fixture::new().await;
    for words in [0, 1, 256, 16 << 10, 64 << 10, (64 << 10) + 1, 1 << 20] {
        let content = counted(words);
        let digest = fixture.blob("a", &content).await;
        let size = content.len() as u64;
        assert!(read(&fixture, &digest, 0..size).await == content, "{words} words");
        for (from, to) in
            [(0, 1), (1, size / 2), (size / 2, size), (size - size.min(5), u64::MAX), (size, size)]
        {
            let end = to.min(size).max(from.min(size));
            let expected = &content[from.min(size) as usize..end as usize];
            assert!(read(&fixture, &digest, from..to).await == expected, "{from}..{to} of {size}");
        }
    }
}

#[tokio::test]
async fn small_parts_come_in_one_piece_and_large_ones_do_not() {
    let fixture = Fixture::new().await;
    let content = counted(1 << 20);
    let digest = fixture.blob("a", &content).await;
    let blob = fixture.registry.blob(&name("a"), &digest).await.unwrap();
    let mut small = blob.read(4..1_028).await.unwrap();
    assert_eq!(small.take_whole().unwrap(), &content[4..1_028]);
    assert_eq!(small.remaining(), 0);
    assert!(small.try_next().await.unwrap().is_none());
    let mut large = blob.read(0..blob.size()).await.unwrap();
    assert!(large.take_whole().is_none());
    assert_eq!(large.try_next().await.unwrap().unwrap().len(), 256 << 10);
}

#[tokio::test]
async fn a_blob_deleted_in_one_repository_stays_in_another() {
    let fixture = Fixture::new().await;
    let digest = fixture.blob("a", b"shared").await;
    assert!(matches!(fixture.registry.blob(&name("b"), &digest).await, Err(Error::BlobUnknown(_))));
    assert!(fixture.registry.mount(&name("b"), &digest, &name("a")).await.unwrap());
    fixture.registry.blob(&name("b"), &digest).await.unwrap();

    fixture.registry.delete_blob(&name("a"), &digest).await.unwrap();
    assert!(matches!(fixture.registry.blob(&name("a"), &digest).await, Err(Error::BlobUnknown(_))));
    assert!(matches!(fixture.registry.delete_blob(&name("a"), &digest).await, Err(Error::BlobUnknown(_))));
    fixture.registry.blob(&name("b"), &digest).await.unwrap();

    fixture.registry.delete_repository(&name("b"), author()).await.unwrap();
    assert!(matches!(fixture.registry.blob(&name("b"), &digest).await, Err(Error::BlobUnknown(_))));
    assert!(!fixture.registry.mount(&name("a"), &digest, &name("b")).await.unwrap());
}

#[tokio::test]
async fn mounts_use_a_repository_that_has_the_blob() {
    let fixture = Fixture::new().await;
    let digest = Digest::sha256(b"x");
    assert!(fixture.registry.mount_candidates(&digest).await.unwrap().is_empty());
    assert!(!fixture.registry.mount(&name("c"), &digest, &name("a")).await.unwrap());
    assert!(matches!(
        fixture.registry.tags(&name("c"), &Default::default()).await,
        Err(Error::NameUnknown(_))
    ));
    fixture.blob("a", b"x").await;
    fixture.blob("b", b"x").await;
    let candidates = fixture.registry.mount_candidates(&digest).await.unwrap();
    assert_eq!(candidates, [name("a"), name("b")]);
    assert!(fixture.registry.mount(&name("c"), &digest, &candidates[1]).await.unwrap());
}

#[tokio::test]
async fn a_blob_missing_from_the_disk_is_damaged_and_a_push_repairs_it() {
    let fixture = Fixture::new().await;
    let digest = fixture.blob("a", b"content").await;
    let path = fixture.registry.inner.files.blob(&digest);
    let blob = fixture.registry.blob(&name("a"), &digest).await.unwrap();

    fs::write(&path, b"con").unwrap();
    assert!(matches!(blob.read(0..3).await, Err(Error::Damaged(_))), "too short");
    fs::remove_file(&path).unwrap();
    assert!(matches!(blob.read(0..3).await, Err(Error::Damaged(_))), "gone");
    let secret = fixture.directory.path().join("secret");
    fs::write(&secret, b"content").unwrap();
    symlink(&secret, &path).unwrap();
    assert!(blob.read(0..3).await.is_err(), "a planted link is not followed");

    fixture.blob("a", b"content").await;
    assert_eq!(read(&fixture, &digest, 0..7).await, b"content");
}

#[tokio::test]
async fn a_scrub_moves_damaged_blobs_to_quarantine() {
    let fixture = Fixture::new().await;
    let digest = fixture.blob("a", b"content").await;
    fixture.registry.scrub_blob(&digest).await.unwrap();
    fs::write(fixture.registry.inner.files.blob(&digest), b"c0ntent").unwrap();
    assert!(matches!(fixture.registry.scrub_blob(&digest).await, Err(Error::Damaged(_))));
    assert_eq!((fixture.files("blobs"), fixture.files("quarantine")), (0, 1));

    // Clients that are told that a blob exists do not push it again.
    assert!(matches!(fixture.registry.blob(&name("a"), &digest).await, Err(Error::BlobUnknown(_))));
    assert!(!fixture.registry.mount(&name("b"), &digest, &name("a")).await.unwrap());
    fixture.blob("a", b"{}").await;
    let refused = fixture.put("a", "v1", IMAGE, &image(b"content")).await;
    assert!(matches!(refused, Err(Error::ManifestBlobUnknown(missing)) if missing == digest));
    fixture.image("a", "v1", b"content").await;
    assert_eq!(read(&fixture, &digest, 0..7).await, b"content");
    fixture.registry.scrub_blob(&digest).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_same_blob_may_be_pushed_by_many_at_once() {
    let fixture = Fixture::new().await;
    let content = counted(50_000);
    let digest = Digest::sha256(&content);
    let pushes = (0..16).map(|number| {
        let (registry, content) = (fixture.registry.clone(), content.clone());
        let repository = name(&format!("r{}", number % 3));
        async move { registry.put_blob(&repository, "ann", &digest, body_of(&content)).await }
    });
    for pushed in futures::future::join_all(pushes).await {
        assert_eq!(pushed.unwrap(), 200_000);
    }
    assert_eq!((fixture.files("blobs"), fixture.files("uploads")), (1, 0));
}

#[tokio::test]
async fn a_blob_without_a_stated_digest_is_stored_whole_and_a_dropped_one_keeps_no_upload_open() {
    let fixture = Fixture::with(|config| config.limits.uploads_per_principal_max = 1).await;
    let repository = name("a");
    let body = |content: &[u8]| body_of(content).map_err(crate::Cause::from);
    for words in [0, 16 << 10, (16 << 10) + 1, 1 << 20] {
        let content = counted(words);
        let (digest, size) = (Digest::sha256(&content), content.len() as u64);
        for length in [None, Some(size)] {
            let received = fixture.registry.receive_blob(&repository, "ann", length, body(&content).boxed());
            assert_eq!(received.await.unwrap(), (digest, size));
            assert!(read(&fixture, &digest, 0..size).await == content, "{words} words");
        }
    }
    let stalled = tokio::sync::Notify::new();
    let endless = body(&counted(1 << 20)).chain(futures::stream::once(async {
        stalled.notify_one();
        std::future::pending().await
    }));
    tokio::select! {
        ended = fixture.registry.receive_blob(&repository, "ann", None, endless.boxed()) => panic!("{ended:?}"),
        () = stalled.notified() => {}
    }
    let has_room = async {
        while fixture.registry.start_upload(&repository, "ann", Algorithm::Sha256).await.is_err() {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(std::time::Duration::from_secs(60), has_room).await.unwrap();
}

#[tokio::test]
async fn blobs_in_bulk_are_all_stored_within_the_limit_of_uploads() {
    let fixture = Fixture::with(|config| config.limits.uploads_per_principal_max = 2).await;
    for count in [5, 20] {
        let contents = (0..count).chain([1]).map(|words| counted(words).into()).collect();
        fixture.registry.put_blobs(&name("a"), "ada", contents).await.unwrap();
        for content in (0..count).map(counted) {
            assert_eq!(read(&fixture, &Digest::sha256(&content), 0..u64::MAX).await, content);
        }
    }
}
