//! Each test makes the change that would come between a request's checks and its commit.

use std::sync::Arc;

use gossamer_oci::{Digest, Tag};
use serde_json::{Value, json};

use super::{Premises, Stated, limit_deletions, rely_on_absent, rely_on_no_snapshot};
use crate::Error;
use crate::audit::Requester;
use crate::deleted::Deleted;
use crate::immutable::ImmutableRules;
use crate::testing::{Fixture, IMAGE, INDEX, author, body_of, descriptor, digest_of, image, name, put};

pub(crate) fn request<F: Future>(premises: Premises, work: F) -> impl Future<Output = F::Output> {
    let requester = Requester {
        principal: "ada".into(),
        user: "ada".into(),
        token: None,
        client: None,
        method: "DELETE".into(),
        path: "/".into(),
        adds_no_content: false,
        premises,
    };
    Requester::scope(Some(requester), work)
}

fn tag(text: &str) -> Tag {
    text.parse().unwrap()
}

fn index_of(media_type: &str, child: &Value) -> Value {
    let manifests = [descriptor(media_type, child.to_string().as_bytes())];
    json!({ "schemaVersion": 2, "mediaType": INDEX, "manifests": manifests })
}

/// The tag `v1` names an index, which lists an index, which lists the image of this layer.
async fn with_release(layer: &[u8]) -> (Fixture, [Digest; 3]) {
    let fixture = Fixture::new().await;
    let platform = image(layer);
    let inner = index_of(IMAGE, &platform);
    let outer = index_of(INDEX, &inner);
    fixture.image("a", &digest_of(&platform).to_string(), layer).await;
    fixture.registry.put_manifest(put("a", &digest_of(&inner).to_string(), INDEX, &inner)).await.unwrap();
    fixture.registry.put_manifest(put("a", "v1", INDEX, &outer)).await.unwrap();
    (fixture, [&outer, &inner, &platform].map(digest_of))
}

#[tokio::test]
async fn no_change_takes_an_immutable_tag_or_anything_below_it() {
    let (fixture, manifests) = with_release(b"layer").await;
    let (registry, repository) = (&fixture.registry, name("a"));
    let other = fixture.image("a", "latest", b"other").await.digest;
    let mut rules = ImmutableRules::default();
    rules.set("a", vec!["v*".to_owned()]);
    registry.protect_tags(Arc::new(rules), Arc::default());
    let before = fixture.events().await.len();

    let mut answers = vec![
        registry.delete_tag(&repository, &tag("v1"), author()).await.map(drop),
        registry.delete_repository(&repository, author()).await.map(drop),
        registry.delete_blob(&repository, &Digest::sha256(b"layer")).await,
        registry.put_manifest(put("a", "v1", IMAGE, &image(b"other"))).await.map(drop),
    ];
    for manifest in &manifests {
        answers.push(registry.delete_manifest(&repository, manifest, author()).await.map(drop));
    }
    for answer in answers {
        let Err(Error::Immutable(reason)) = answer else { panic!("{answer:?}") };
        assert!(reason.contains("a:v1 is immutable"), "{reason}");
    }
    assert_eq!(fixture.events().await.len(), before);
    for manifest in manifests {
        registry.manifest(&repository, &manifest.into()).await.unwrap();
    }

    fixture.image("a", "v2", b"new").await;
    fixture.image("a", "v2", b"new").await;
    registry.delete_manifest(&repository, &other, author()).await.unwrap();
}

#[tokio::test]
async fn a_limited_deletion_names_the_tags_that_were_not_checked() {
    let (fixture, [.., platform]) = with_release(b"layer").await;
    let (registry, repository) = (&fixture.registry, name("a"));
    fixture.image("a", "amd64", b"layer").await;
    let deleting = async {
        let unchecked = async || match registry.delete_manifest(&repository, &platform, author()).await {
            Err(Error::Unchecked(tags)) => tags,
            other => other.map(|_| Vec::new()).unwrap(),
        };
        limit_deletions(&repository, []);
        assert_eq!(unchecked().await, [tag("amd64"), tag("v1")]);
        limit_deletions(&repository, [tag("amd64")]);
        assert_eq!(unchecked().await, [tag("v1")]);
        let of_repository = registry.delete_repository(&repository, author()).await;
        assert!(matches!(of_repository, Err(Error::Unchecked(tags)) if tags == [tag("v1")]));
        limit_deletions(&repository, [tag("v1")]);
        assert!(unchecked().await.is_empty());
    };
    request(Premises::default(), deleting).await;
    assert!(registry.manifest(&repository, &platform.into()).await.is_err());
}

#[tokio::test]
async fn a_repository_that_has_become_a_snapshot_takes_no_push_that_was_checked_before() {
    let fixture = Fixture::new().await;
    let pushing = async {
        rely_on_no_snapshot(&name("a"));
        fixture.image("a", "early", b"layer").await;
        fixture.image("a/gossamer.snapshot", "begun", b"mark").await;
        fixture.registry.put_manifest(put("a", "late", IMAGE, &image(b"layer"))).await
    };
    assert!(matches!(request(Premises::default(), pushing).await, Err(Error::Snapshot(_))));
}

#[tokio::test]
async fn derived_content_creates_a_part_only_while_its_repository_has_another() {
    let fixture = Fixture::new().await;
    let store_index = async || {
        let (part, digest) = (name("artifacts/notes/shop/index"), Digest::sha256(b"index"));
        request(
            Premises::new(Stated { if_exists: true, ..Stated::default() }),
            fixture.registry.put_blob(&part, "ada", &digest, body_of(b"index")),
        )
        .await
    };
    fixture.image("artifacts/notes/shop/nested/files", "a", b"a").await;
    fixture.image("artifacts/notes/shop-2/files", "a", b"a").await;
    assert!(matches!(store_index().await, Err(Error::Deleted(name)) if name == "artifacts/notes/shop"));
    fixture.image("artifacts/notes/shop/files", "a", b"a").await;
    store_index().await.unwrap();
}

#[tokio::test]
async fn a_repository_that_has_got_content_does_not_become_a_snapshot() {
    let fixture = Fixture::new().await;
    fixture.image("artifacts/notes/a/nested/files", "a", b"a").await;
    fixture.image("artifacts/notes/b/files", "a", b"a").await;
    fixture.image("c", "a", b"a").await;
    fixture.image("d/nested", "a", b"a").await;
    for (part, is_used) in
        [("artifacts/notes/a/files", false), ("artifacts/notes/b/files", true), ("c", true), ("d", false)]
    {
        let snapshot = part.trim_end_matches("/files");
        let marks = gossamer_events::snapshot_marks_of_any(&name(part));
        let stated = Premises::new(Stated { if_unused: true, ..Stated::default() });
        let marked = request(stated, fixture.try_image(marks.unwrap().as_str(), "begun", b"mark")).await;
        assert_eq!(matches!(&marked, Err(Error::Used(name)) if name == snapshot), is_used, "{snapshot}");
        assert_eq!(marked.is_err(), is_used, "{snapshot}");
    }
}

#[tokio::test]
async fn of_two_members_that_take_a_name_at_once_the_second_is_refused() {
    let fixture = Fixture::new().await;
    let push = async |repository: &str, other: &str| {
        let pushing = async {
            rely_on_absent(&name(repository), vec![name(other)]);
            fixture.try_image(repository, "1", b"layer").await
        };
        request(Premises::default(), pushing).await
    };
    push("shop/app", "web/app").await.unwrap();
    assert!(matches!(push("web/app", "shop/app").await, Err(Error::Rival(_))));
    fixture.image("web/app", "1", b"layer").await;
    push("shop/app", "web/app").await.unwrap();
}

#[tokio::test]
async fn an_undo_is_refused_if_its_file_was_overwritten_again_since_its_list() {
    let (fixture, part) = (Fixture::new().await, "artifacts/static/a/files");
    let undo_latest = async |listed: &[Deleted]| {
        super::rely_on_last_deletions(&name(part), listed);
        let latest = listed.iter().max_by_key(|it| it.at).unwrap();
        let references = [vec![(latest.digest, latest.tag.clone())], Vec::new()];
        fixture.registry.undo(name(part), references, author()).await
    };
    let list = async || fixture.registry.deletions(name(part)).await.unwrap().0;
    let undoing = async {
        for content in ["first", "second"] {
            fixture.store_files(part, &["a"], content).await;
        }
        let outdated = list().await;
        fixture.store_files(part, &["a"], "third").await;
        assert!(matches!(undo_latest(&outdated).await, Err(Error::Rival(_))));
        undo_latest(&list().await).await.unwrap();
    };
    request(Premises::default(), undoing).await;
    fixture.registry.blob(&name(part), &Digest::sha256(b"second")).await.unwrap();
}
