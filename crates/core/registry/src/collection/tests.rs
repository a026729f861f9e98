//! Tests of garbage collection with real stores, against a model, and during pushes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use gossamer_oci::{Digest, Reference};
use serde_json::json;

use futures::future::BoxFuture;
use gossamer_oci::{RepositoryName, Tag};

use crate::clean_up::{KeepRule, KeepRules, RuleSource};
use crate::quota::tests::check_usage;
use crate::registry::guards::Guards;
use crate::retention::{CollectionPolicy, Item};
use crate::testing::{Fixture, IMAGE, INDEX, author, body_of, descriptor, image, name};
use crate::{Config, Error, blocking};

mod clean_up;
mod safeguards;
mod slices;

fn at_once(config: &mut Config) {
    config.collection = CollectionPolicy { grace_seconds: 0, undo_seconds: 0 };
}

/// The repository `a` has this clean-up, and no other has one.
struct Keeping(KeepRule);

impl RuleSource for Keeping {
    fn latest(&self) -> BoxFuture<'_, Result<KeepRules, Error>> {
        async { Ok(KeepRules { by_name: [("a".to_owned(), self.0.clone())].into(), ..KeepRules::default() }) }
            .boxed()
    }

    fn may_delete<'a>(&'a self, _: &'a RepositoryName, _: &'a Tag) -> BoxFuture<'a, bool> {
        async { true }.boxed()
    }

    fn is_at_upstream<'a>(&'a self, _: &'a RepositoryName, _: Digest) -> BoxFuture<'a, Option<bool>> {
        async { None }.boxed()
    }
}

/// A registry without a grace period, in which `a` keeps what the rule says.
async fn keeping(rule: serde_json::Value) -> Fixture {
    let fixture = Fixture::with(at_once).await;
    fixture.registry.take_keep_rules_from(Box::new(Keeping(serde_json::from_value(rule).unwrap())));
    fixture
}

/// Waits until the clock has passed the time of the last write.
async fn pass() {
    tokio::time::sleep(Duration::from_millis(5)).await;
}

async fn has_blob(fixture: &Fixture, content: &[u8]) -> bool {
    fixture.registry.blob(&name("a"), &Digest::sha256(content)).await.is_ok()
}

async fn has(fixture: &Fixture, reference: &str) -> bool {
    let reference: Reference = reference.parse().unwrap();
    fixture.registry.manifest(&name("a"), &reference).await.is_ok()
}

#[tokio::test]
async fn unreferenced_blobs_are_removed_and_referenced_ones_kept() {
    let fixture = Fixture::with(at_once).await;
    fixture.image("a", "v1", b"layer").await;
    fixture.blob("a", b"nobody's").await;
    fixture.blob("b", b"shared").await;
    fixture.blob("a", b"shared").await;
    pass().await;
    let planned = fixture.registry.collect(true).await.unwrap();
    let items: Vec<_> = planned.removals.iter().map(|removal| removal.item.clone()).collect();
    assert_eq!(planned.links, 3, "{items:?}");
    assert!(items.contains(&Item::Blob(Digest::sha256(b"nobody's"))));
    assert!(has_blob(&fixture, b"nobody's").await, "a dry run removes nothing");

    let done = fixture.registry.collect(false).await.unwrap();
    assert_eq!((done.links, done.tags, done.manifests), (3, 0, 0));
    pass().await;
    fixture.registry.collect(false).await.unwrap();
    assert_eq!(fixture.files("blobs"), 2, "a config and a layer");
    assert!(has_blob(&fixture, b"layer").await && has_blob(&fixture, b"{}").await);
    assert!(!has_blob(&fixture, b"nobody's").await);
    let again = Digest::sha256(b"nobody's");
    fixture.registry.put_blob(&name("a"), "ann", &again, body_of(b"nobody's")).await.unwrap();
    assert!(has_blob(&fixture, b"nobody's").await, "it can be pushed again");
}

#[tokio::test]
async fn indexes_at_any_depth_and_referrers_keep_what_they_need() {
    let fixture = keeping(json!({ "versions": 1 })).await;
    let child = image(b"layer");
    fixture.blob("a", b"{}").await;
    fixture.blob("a", b"layer").await;
    let child_digest = Digest::sha256(child.to_string().as_bytes()).to_string();
    fixture.put("a", &child_digest, IMAGE, &child).await.unwrap();
    let index = |manifests: serde_json::Value| json!({ "schemaVersion": 2, "mediaType": INDEX, "manifests": manifests });
    let inner = index(json!([descriptor(IMAGE, child.to_string().as_bytes())]));
    let inner_digest = Digest::sha256(inner.to_string().as_bytes()).to_string();
    fixture.put("a", &inner_digest, INDEX, &inner).await.unwrap();
    let outer = index(json!([descriptor(INDEX, inner.to_string().as_bytes())]));
    fixture.put("a", "old", INDEX, &outer).await.unwrap();
    let mut signature = image(b"layer");
    signature["subject"] = descriptor(IMAGE, child.to_string().as_bytes());
    let signature_digest = Digest::sha256(signature.to_string().as_bytes()).to_string();
    fixture.put("a", &signature_digest, IMAGE, &signature).await.unwrap();
    pass().await;
    fixture.registry.collect(false).await.unwrap();
    for digest in [&child_digest, &inner_digest, &signature_digest] {
        assert!(has(&fixture, digest).await, "the tagged manifest needs it");
    }

    // A newer tag; the rule keeps one.
    fixture.image("a", "new", b"other").await;
    pass().await;
    let done = fixture.registry.collect(false).await.unwrap();
    assert_eq!((done.tags, done.manifests), (1, 4), "{done:?}");
    for digest in [&child_digest, &inner_digest, &signature_digest] {
        assert!(!has(&fixture, digest).await);
    }
    assert!(has(&fixture, "new").await && !has(&fixture, "old").await);
    assert!(has_blob(&fixture, b"other").await && !has_blob(&fixture, b"layer").await);
    let events = fixture.events().await;
    assert!(events.iter().map(|event| event.sequence.get()).eq(1..=events.len() as u64));
}

#[tokio::test]
async fn a_rule_keeps_tags_by_number_and_name_and_ignores_other_repositories() {
    let fixture = keeping(json!({ "versions": 1, "protect": ["v*"] })).await;
    for tag in ["v1", "nightly-1", "nightly-2", "nightly-3", "v2"] {
        fixture.image("a", tag, tag.as_bytes()).await;
        pass().await;
    }
    fixture.image("b", "nightly-1", b"x").await;
    pass().await;
    fixture.registry.collect(false).await.unwrap();
    let tags = fixture.registry.tags(&name("a"), &Default::default()).await.unwrap().items;
    assert_eq!(tags.iter().map(ToString::to_string).collect::<Vec<_>>(), ["nightly-3", "v1", "v2"]);
    assert_eq!(fixture.registry.tags(&name("b"), &Default::default()).await.unwrap().items.len(), 1);
}

#[tokio::test]
async fn pushing_an_unchanged_manifest_or_tag_renews_its_age() {
    let fixture = keeping(json!({ "older_than": "1d", "untagged_for": "1d" })).await;
    let mut untagged = image(b"again");
    untagged["annotations"] = json!({ "tagged": "no" });
    let digest = Digest::sha256(untagged.to_string().as_bytes()).to_string();
    for (tag, layer) in [("again", "again"), ("same", "again"), ("old", "old")] {
        fixture.image("a", tag, layer.as_bytes()).await;
    }
    fixture.put("a", &digest, IMAGE, &untagged).await.unwrap();
    for made_old in ["UPDATE tags SET moved = 0", "UPDATE manifests SET pushed = 0"] {
        fixture.database().execute(made_old).unwrap();
    }
    assert_eq!(fixture.image("a", "again", b"again").await.sequence, None, "nothing changed");
    assert_eq!(fixture.put("a", &digest, IMAGE, &untagged).await.unwrap().sequence, None);
    let done = fixture.registry.collect(false).await.unwrap();
    assert_eq!((done.tags, done.manifests), (1, 1), "{done:?}");
    assert!(has(&fixture, "again").await && has(&fixture, &digest).await && !has(&fixture, "old").await);
    assert!(has(&fixture, "same").await, "a tag goes only with its manifest");
}

#[tokio::test]
async fn a_removal_whose_future_was_dropped_still_excludes_pushes() {
    let (guards, digest) = (Arc::new(Guards::default()), Digest::sha256(b"x"));
    let (end, ended) = std::sync::mpsc::channel::<()>();
    let removal = blocking::run_under(guards.remove(digest).unwrap(), move || Ok(ended.recv().is_ok()));
    assert!(removal.now_or_never().is_none(), "it has started and is then dropped");
    assert!(guards.publish(digest).now_or_never().is_none());
    end.send(()).unwrap();
    drop(guards.publish(digest).await);
}

#[test]
fn a_refused_removal_does_not_release_the_guard_of_a_push() {
    let (guards, digest) = (Arc::new(Guards::default()), Digest::sha256(b"x"));
    let pushing = guards.publish(digest).now_or_never().unwrap();
    for _ in 0..2 {
        assert!(guards.remove(digest).is_none());
    }
    drop(pushing);
    assert!(guards.remove(digest).is_some());
}

#[tokio::test]
async fn an_open_upload_and_the_grace_period_keep_what_a_push_may_reference() {
    let fixture = Fixture::with(|config| config.collection.grace_seconds = 3_600).await;
    fixture.blob("a", b"young").await;
    pass().await;
    assert_eq!(fixture.registry.collect(false).await.unwrap().links, 0);
    let fixture = fixture.reopen_with(at_once).await;
    let upload =
        fixture.registry.start_upload(&name("a"), "ann", gossamer_oci::Algorithm::Sha256).await.unwrap();
    pass().await;
    assert_eq!(fixture.registry.collect(false).await.unwrap().links, 0, "a push is in progress");
    fixture.registry.cancel(&upload).await.unwrap();
    pass().await;
    assert_eq!(fixture.registry.collect(false).await.unwrap().links, 1);
}

/// Clients push shared and immediately collectable blobs while a collector runs without a grace period: a push either
/// completes, or is refused and repeated. The last acknowledged state of the model must exist completely.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_acknowledged_push_loses_anything_to_a_collector() {
    let fixture = Fixture::with(at_once).await;
    // If the stores are shared, another core collects.
    let second = fixture.second().await;
    let collector = second.as_ref().unwrap_or(&fixture);
    let ended = std::sync::atomic::AtomicBool::new(false);
    let collect = async {
        let mut removed = 0;
        while !ended.load(std::sync::atomic::Ordering::SeqCst) {
            let done = collector.registry.collect(false).await.unwrap();
            removed += done.links + done.blobs;
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        removed
    };
    // Without a grace period, another core may remove content that was pushed but is not linked yet: such a push is
    // refused.
    let blob = async |content: &[u8]| {
        let digest = Digest::sha256(content);
        loop {
            match fixture.registry.put_blob(&name("a"), "ann", &digest, body_of(content)).await {
                Ok(_) => break,
                Err(Error::UploadUnknown) if second.is_some() => {}
                Err(error) => panic!("{error:?}"),
            }
        }
    };
    let push = async |pusher: u64| {
        let (mut seed, mut model) = (pusher + 1, BTreeSet::new());
        for _ in 0..30 {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            let (number, tag) = ((seed >> 33) % 4, format!("t{pusher}-{}", (seed >> 40) % 3));
            let layer = format!("layer {number}");
            blob(format!("nobody's {pusher} {seed}").as_bytes()).await;
            if seed >> 62 == 0 && model.remove(&tag) {
                fixture.registry.delete_tag(&name("a"), &tag.parse().unwrap(), author()).await.unwrap();
                continue;
            }
            loop {
                blob(b"{}").await;
                blob(layer.as_bytes()).await;
                match fixture.put("a", &tag, IMAGE, &image(layer.as_bytes())).await {
                    Ok(_) => break,
                    Err(Error::ManifestBlobUnknown(_)) => {}
                    Err(error) => panic!("{error:?}"),
                }
            }
            model.insert(tag);
        }
        model
    };
    let pushes = async {
        let models = futures::future::join_all([push(0), push(1), push(2)]).await;
        ended.store(true, std::sync::atomic::Ordering::SeqCst);
        models
    };
    let (models, removed) = tokio::join!(pushes, collect);
    for tag in models.iter().flatten() {
        let manifest = fixture.registry.manifest(&name("a"), &tag.parse().unwrap()).await.unwrap();
        for blob in manifest.manifest.blobs() {
            fixture.registry.blob(&name("a"), &blob.digest).await.unwrap();
            fixture.registry.scrub_blob(&blob.digest).await.unwrap();
        }
    }
    pass().await;
    let last = fixture.registry.collect(false).await.unwrap();
    pass().await;
    fixture.registry.collect(false).await.unwrap();
    check_usage(&fixture, "a").await;
    assert!(removed + last.links >= 80, "every push left a blob to collect");
    assert!(fixture.files("blobs") <= 5, "unreferenced blobs are removed: {}", fixture.files("blobs"));
}
