//! Tests that a collection reports what it removes, waits, asks, and can be undone.

use std::fs;

use serde_json::json;

use super::{at_once, has, has_blob, keeping, pass};
use crate::quota::tests::check_usage;
use crate::testing::{Fixture, IMAGE, INDEX, author, descriptor, digest_of, image, name, put};
use crate::{Collection, CollectionOptions, PutManifest};

/// Collects, and checks that the dry run before it has said the same.
async fn collect(fixture: &Fixture, force: bool) -> Collection {
    pass().await;
    let options = CollectionOptions { force, ..CollectionOptions::default() };
    let mut planned =
        fixture.registry.collect_with(CollectionOptions { dry_run: true, ..options }).await.unwrap();
    let done = fixture.registry.collect_with(options).await.unwrap();
    planned.report.dry_run = done.needs_force.is_some();
    assert_eq!(planned, done);
    done
}

/// Leaves an old blob in the store that the catalog does not know, as after a restore.
async fn orphan(fixture: &Fixture, content: &[u8]) -> fs::File {
    let digest = fixture.blob("lost", content).await;
    let file = fs::File::open(fixture.path_of(&digest).await).unwrap();
    file.set_modified(std::time::UNIX_EPOCH).unwrap();
    fixture.registry.delete_blob(&name("lost"), &digest).await.unwrap();
    fixture.database().execute(&format!("DELETE FROM blobs WHERE digest = '{digest}'")).unwrap();
    file
}

fn pass_days(fixture: &Fixture, days: i64) {
    fixture
        .database()
        .execute(&format!("UPDATE orphans SET found = found - {}", days * 86_400_000_000))
        .unwrap();
}

#[tokio::test]
async fn an_orphan_waits_a_week_from_when_it_was_found_and_foreign_files_stay() {
    let fixture = Fixture::with(at_once).await;
    fixture.image("a", "v1", b"layer").await;
    orphan(&fixture, b"orphan").await;
    let rewritten = orphan(&fixture, b"pushed again and lost again").await;
    for foreign in ["blobs/README", "blobs/sha256/README"] {
        fs::write(fixture.store().join(foreign), "not ours").unwrap();
    }
    for days in [6, 1] {
        let done = collect(&fixture, true).await;
        assert_eq!((done.report.orphans, done.orphans_waiting, done.orphans_waiting_bytes), (0, 2, 33));
        pass_days(&fixture, days);
    }
    rewritten.set_modified(std::time::UNIX_EPOCH + std::time::Duration::from_secs(9)).unwrap();
    let done = collect(&fixture, false).await;
    assert_eq!((done.report.orphans, done.orphan_bytes, done.orphans_waiting), (1, 6, 1));
    assert!(!fixture.store().join(&done.objects[0].location).exists());
    assert_eq!(fixture.files("blobs"), 5);
    assert_eq!(fixture.database().integer("SELECT count(*) FROM orphans").unwrap(), 1);
}

#[tokio::test]
async fn a_store_that_is_mostly_orphans_needs_force_each_time() {
    let fixture = Fixture::with(at_once).await;
    for content in [b"one", b"two"] {
        orphan(&fixture, content).await;
        collect(&fixture, false).await;
        pass_days(&fixture, 7);
        assert!(collect(&fixture, false).await.needs_force.unwrap().contains("1 orphans (3 bytes)"));
        assert!(fixture.registry.collect(false).await.is_err());
        assert_eq!((fixture.files("blobs"), fixture.registry.collection_warnings().len()), (1, 1));
        collect(&fixture, true).await;
        assert_eq!((fixture.files("blobs"), fixture.registry.collection_warnings().len()), (0, 0));
    }
}

#[tokio::test]
async fn rules_that_remove_most_tags_need_force_once() {
    let fill = async |fixture: &Fixture| {
        fixture.image("a", "t", b"layer").await;
        let tags = (0..105).map(|number| format!("t{number}").parse().unwrap()).collect();
        fixture
            .registry
            .put_manifest(PutManifest { tags, ..put("a", "t", IMAGE, &image(b"layer")) })
            .await
            .unwrap();
        pass().await;
        fixture.image("a", "new", b"new").await;
    };
    let fixture = keeping(json!({ "versions": 1 })).await;
    fill(&fixture).await;
    assert!(collect(&fixture, false).await.needs_force.unwrap().contains("106 of the 107 tags"));
    assert_eq!(collect(&fixture, true).await.report.tags, 106);
    fill(&fixture).await;
    assert_eq!(collect(&fixture, false).await.needs_force, None);
}

#[tokio::test]
async fn the_dry_run_has_the_bytes_of_a_deleted_repository() {
    let fixture = Fixture::with(at_once).await;
    fixture.image("a", "v1", b"layer").await;
    fixture.registry.delete_repository(&name("a"), author()).await.unwrap();
    let done = collect(&fixture, false).await;
    assert_eq!(
        (done.report.blobs, done.report.bytes, done.objects.len(), fixture.files("blobs")),
        (2, 7, 2, 0)
    );
}

#[tokio::test]
async fn a_collection_can_be_undone_until_its_blobs_are_removed() {
    let fixture = keeping(json!({ "versions": 1 })).await;
    let child = image(b"child");
    let by_digest = digest_of(&child).to_string();
    fixture.image("a", &by_digest, b"child").await;
    let children = [descriptor(IMAGE, child.to_string().as_bytes())];
    let index = json!({ "schemaVersion": 2, "mediaType": INDEX, "manifests": children });
    fixture.put("a", "old", INDEX, &index).await.unwrap();
    fixture.image("a", &by_digest, b"child").await; // now newer than its index
    fixture.image("a", "moved", b"before").await;
    fixture.image("a", "new", b"new").await;
    assert_eq!(collect(&fixture, false).await.report.manifests, 3);
    let moved = fixture.image("a", "moved", b"after").await.digest;

    let undone = fixture.registry.undo_collection().await.unwrap();
    assert_eq!((undone.restored, undone.not_restored), (4, 1), "{undone:?}");
    assert!(has(&fixture, "old").await && has_blob(&fixture, b"child").await);
    assert_eq!(fixture.registry.manifest(&name("a"), &"moved".parse().unwrap()).await.unwrap().digest, moved);
    check_usage(&fixture, "a").await;

    fixture.registry.forget_restored(&name("a")).await.unwrap();
    collect(&fixture, false).await;
    assert!(has(&fixture, "moved").await && !has(&fixture, "old").await, "a restored tag keeps its age");
    collect(&fixture, false).await;
    let undone = fixture.registry.undo_collection().await.unwrap();
    assert_eq!((undone.restored, undone.not_restored), (0, 5));
}

#[tokio::test]
async fn no_rule_applies_to_a_snapshot_from_when_it_is_begun_until_it_is_deleted() {
    let fixture = keeping(json!({ "versions": 1 })).await;
    let marks = "a/gossamer.snapshot".to_owned();
    for tag in ["old", "new"] {
        fixture.image("a", tag, tag.as_bytes()).await;
        pass().await;
    }
    fixture.image(&marks, "begun", b"mark").await;
    let changed = |collection: Collection| {
        let mut names: Vec<_> =
            collection.report.removals.iter().map(|removal| removal.repository.to_string()).collect();
        names.dedup();
        names
    };
    assert_eq!(changed(collect(&fixture, false).await), [""; 0]);

    fixture.registry.delete_tag(&name(&marks), &"begun".parse().unwrap(), author()).await.unwrap();
    assert_eq!(changed(collect(&fixture, false).await), ["a"]);
}
