//! Tests of what a deletion takes, and of what an undo brings back.

use std::collections::BTreeSet;
use std::time::Duration;

use gossamer_events::Origin;
use gossamer_oci::Digest;
use gossamer_oci::attachments::name_of;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use super::Deleted;
use crate::catalog::sql::params;
use crate::clean_up::{KeepRule, KeepRules};
use crate::files::tests::{delete, put, put_in_version, tag};
use crate::quota::teams::{TeamShare, TeamShares};
use crate::quota::tests::check_usage;
use crate::testing::{Fixture, IMAGE, INDEX, author, descriptor, digest_of, image, name};
use crate::{Author, CollectionOptions, Config, Error, Quota};

const PART: &str = "artifacts/static/a/files";

fn with_undo(bytes: u64) -> impl FnOnce(&mut Config) {
    move |config| {
        quota(bytes)(config);
        config.collection.undo_seconds = crate::CollectionPolicy::default().undo_seconds;
    }
}

fn quota(bytes: u64) -> impl FnOnce(&mut Config) {
    move |config| {
        config.collection.grace_seconds = 0;
        config.quotas.push(Quota { below: None, bytes: Some(bytes), manifests: None, tags: None });
    }
}

impl Fixture {
    async fn used(&self) -> u64 {
        self.registry.query(|catalog| catalog.usage(None)).await.unwrap().bytes
    }

    /// What can be brought back.
    async fn deleted(&self, repository: &str) -> Vec<Deleted> {
        if self.registry.with_deletions(name(repository)).await.unwrap().is_empty() {
            return Vec::new();
        }
        let (all, _) = self.registry.deletions(name(repository)).await.unwrap();
        all.into_iter().filter(|deleted| !deleted.is_lost && !deleted.is_platform).collect()
    }

    /// The oldest first.
    async fn deleted_tags(&self, repository: &str) -> Vec<String> {
        let mut deleted = self.deleted(repository).await;
        deleted.sort_by_key(|it| it.at);
        deleted.iter().map(|it| it.tag.as_ref().unwrap().to_string()).collect()
    }

    async fn undo(&self, repository: &str, deleted: &Deleted) -> Result<u64, Error> {
        let references = [vec![(deleted.digest, deleted.tag.clone())], Vec::new()];
        Ok(self.registry.undo(name(repository), references, author()).await?.restored)
    }

    async fn remove(&self, repository: &str, manifest: &Digest) {
        self.registry.delete_manifest(&name(repository), manifest, author()).await.unwrap();
    }

    async fn serves(&self, repository: &str, content: &[u8]) -> bool {
        self.registry.blob(&name(repository), &Digest::sha256(content)).await.is_ok()
    }

    async fn is_stored(&self, content: &[u8]) -> bool {
        let digest = Digest::sha256(content);
        self.registry.query(move |catalog| catalog.stored(&digest)).await.unwrap().is_some()
    }

    /// Attaches `content` as a referrer.
    async fn attach(&self, repository: &str, subject: Digest, content: &[u8]) -> Digest {
        self.blob(repository, b"{}").await;
        self.blob(repository, content).await;
        let mut report = image(content);
        report["subject"] = json!({ "mediaType": IMAGE, "digest": subject, "size": 1 });
        self.put(repository, &digest_of(&report).to_string(), IMAGE, &report).await.unwrap().digest
    }

    async fn manifest_of(&self, file: &str) -> Digest {
        self.registry.manifest(&name(PART), &tag(file).into()).await.unwrap().digest
    }

    async fn collect_within(&self, grace_seconds: Option<u32>) {
        tokio::time::sleep(Duration::from_millis(5)).await;
        let options = CollectionOptions { grace_seconds, ..CollectionOptions::default() };
        assert_eq!(self.registry.collect_with(options).await.unwrap().needs_force, None);
    }
}

fn index(children: &[&Value]) -> Value {
    let children: Vec<_> =
        children.iter().map(|child| descriptor(IMAGE, child.to_string().as_bytes())).collect();
    json!({ "schemaVersion": 2, "mediaType": INDEX, "manifests": children })
}

#[tokio::test]
async fn an_image_goes_and_comes_back_with_its_attachments_but_not_with_a_signature_that_was_deleted_before()
{
    let fixture = Fixture::new().await;
    let subject = fixture.image("a", "v1", b"layer").await.digest;
    let revoked = fixture.attach("a", subject, b"revoked").await;
    fixture.remove("a", &revoked).await;
    let report = fixture.attach("a", subject, b"report").await;
    fixture.attach("a", report, b"signature of the report").await;
    let signature = format!("{}.sig", name_of(&subject));
    fixture.image("a", &signature, b"signature").await;
    let before = fixture.used().await;

    fixture.remove("a", &subject).await;
    assert_eq!(fixture.used().await, 0);
    assert!(!fixture.serves("a", b"layer").await && !fixture.serves("a", b"signature").await);
    // Clients go on to delete these themselves, which succeeds once.
    let registry = &fixture.registry;
    for is_first in [true, false] {
        assert_eq!(registry.delete_manifest(&name("a"), &report, author()).await.is_ok(), is_first);
        assert_eq!(
            registry.delete_tag(&name("a"), &signature.parse().unwrap(), author()).await.is_ok(),
            is_first
        );
    }
    let deleted = fixture.deleted("a").await;
    assert_eq!(Vec::from_iter(deleted.iter().map(|it| it.digest)), [subject, revoked]);

    fixture.undo("a", &deleted[0]).await.unwrap();
    assert_eq!(fixture.used().await, before);
    assert!(registry.manifest(&name("a"), &signature.parse().unwrap()).await.is_ok());
    assert!(fixture.serves("a", b"signature of the report").await && !fixture.serves("a", b"revoked").await);
    check_usage(&fixture, "a").await;
}

#[tokio::test]
async fn a_report_keeps_no_file_and_only_a_replaced_one_can_still_be_read() {
    let fixture = Fixture::new().await;
    for file in ["deleted", "replaced"] {
        fixture.store_files(PART, &[file], file).await;
        fixture.attach(PART, fixture.manifest_of(file).await, format!("about {file}").as_bytes()).await;
    }
    fixture.store_files(PART, &["replaced"], "new").await;
    fixture.commit(PART, vec![delete("deleted")]).await.unwrap();
    let left = fixture.registry.manifest(&name(PART), &tag("replaced").into()).await.unwrap();
    assert_eq!(fixture.used().await, left.content.len() as u64 + 3);
    assert_eq!(
        (fixture.serves(PART, b"deleted").await, fixture.serves(PART, b"replaced").await),
        (false, true)
    );
    assert_eq!(
        Vec::from_iter(fixture.deleted(PART).await.into_iter().map(|it| it.file.unwrap())),
        ["deleted", "replaced"]
    );
    fixture.collect_within(Some(0)).await;
    for content in ["deleted", "replaced", "about deleted", "about replaced"] {
        assert!(!fixture.is_stored(content.as_bytes()).await, "{content}");
    }
    assert_eq!(fixture.deleted(PART).await, []);
}

#[tokio::test]
async fn a_yank_keeps_the_signature_of_a_file_until_the_file_goes() {
    let fixture = Fixture::new().await;
    fixture.store_files(PART, &["file"], "content").await;
    let signature = fixture.attach(PART, fixture.manifest_of("file").await, b"signature").await;
    fixture.commit(PART, vec![crate::files::tests::yank("file", "content")]).await.unwrap();
    fixture.collect_within(Some(0)).await;
    assert!(fixture.registry.manifest(&name(PART), &signature.into()).await.is_ok());
    let before = fixture.used().await;
    fixture.commit(PART, vec![delete("file")]).await.unwrap();
    assert_eq!(fixture.used().await, 0);
    fixture.undo(PART, &fixture.deleted(PART).await[0]).await.unwrap();
    assert_eq!(fixture.used().await, before);
}

#[tokio::test]
async fn a_push_gets_the_layer_back_that_a_deletion_has_taken_meanwhile_but_none_of_another_repository() {
    let fixture = Fixture::with(|config| config.sparse = true).await;
    fixture.image("other", "v1", b"secret").await;
    let old = fixture.image("a", "old", b"layer").await.digest;
    let stealing = fixture.put("a", "stealing", IMAGE, &image(b"secret")).await.unwrap().digest;
    fixture.remove("a", &old).await;
    fixture.remove("a", &stealing).await;
    let mut new = image(b"layer");
    new["annotations"] = json!({ "build": "2" });
    fixture.put("a", "new", IMAGE, &new).await.unwrap();
    assert!(fixture.serves("a", b"layer").await);
    for deleted in fixture.deleted("a").await {
        fixture.undo("a", &deleted).await.unwrap();
    }
    assert!(!fixture.serves("a", b"secret").await);
    check_usage(&fixture, "a").await;
}

#[tokio::test]
async fn an_undo_needs_quota_and_overwrites_nothing() {
    let fixture = Fixture::with(quota(3_000)).await;
    let first = fixture.image("a", "main", &[1; 2_000]).await.digest;
    // It is left of a push that was broken off.
    fixture.blob("a", &[9; 300]).await;
    fixture.remove("a", &first).await;
    assert_eq!(fixture.used().await, 0);
    let second = fixture.image("a", "main", &[2; 2_000]).await.digest;
    let deleted = fixture.deleted("a").await.remove(0);
    assert!(deleted.is_taken);
    assert!(matches!(fixture.undo("a", &deleted).await, Err(Error::TagKept(_))));
    let untagged = Deleted { tag: None, ..deleted };
    assert!(matches!(fixture.undo("a", &untagged).await, Err(Error::QuotaExceeded { .. })));
    assert!(!fixture.serves("a", &[1; 2_000]).await);
    fixture.remove("a", &second).await;
    assert_eq!(fixture.undo("a", &untagged).await.unwrap(), 1);
    check_usage(&fixture, "a").await;
}

#[tokio::test]
async fn a_registry_keeps_deletions_within_the_quota_once_more_until_they_are_dropped() {
    let fixture = Fixture::with(with_undo(5_000)).await;
    for number in 1..=4 {
        let image = fixture.image("a", &format!("v{number}"), &[number; 2_000]).await.digest;
        fixture.remove("a", &image).await;
    }
    fixture.registry.limit_deleted().await.unwrap();
    assert!(!fixture.is_stored(&[2; 2_000]).await, "it waits for no collection");
    fixture.collect_within(None).await;
    let mut kept = fixture.deleted("a").await;
    kept.sort_by_key(|it| it.at);
    assert_eq!(Vec::from_iter(kept.iter().map(|it| it.tag.as_ref().unwrap().as_str())), ["v3", "v4"]);

    fixture.image("copy", "v4", &[4; 2_000]).await;
    let keepers = fixture.registry.forget(&name("a"), &[kept[0].digest, kept[1].digest]).await.unwrap();
    assert_eq!(Vec::from_iter(keepers.of_manifests), [name("copy")]);
    assert!(!fixture.is_stored(&[3; 2_000]).await && fixture.serves("copy", &[4; 2_000]).await);
    assert_eq!(fixture.deleted("a").await, []);
}

#[tokio::test]
async fn giving_up_an_old_deletion_of_an_image_spares_a_tag_that_was_deleted_after_its_return() {
    let fixture = Fixture::with(with_undo(5_000)).await;
    for number in 1..=4 {
        let image = fixture.image("a", &format!("v{number}"), &[number; 2_000]).await.digest;
        fixture.remove("a", &image).await;
    }
    fixture.image("a", "again", &[1; 2_000]).await;
    fixture.registry.delete_tag(&name("a"), &"again".parse().unwrap(), author()).await.unwrap();
    fixture.registry.limit_deleted().await.unwrap();
    assert_eq!(fixture.deleted_tags("a").await, ["v3", "v4", "again"]);

    fixture.registry.forget(&name("a"), &[digest_of(&image(&[1; 2_000]))]).await.unwrap();
    assert_eq!(fixture.deleted_tags("a").await, ["v3", "v4"]);
}

#[tokio::test]
async fn a_deleted_repository_of_any_size_comes_back_by_name() {
    let fixture = Fixture::new().await;
    let files: Vec<_> = (0..300).map(|number| format!("package/{number}")).collect();
    fixture.store_files(PART, &files, "content").await;
    let platform = image(b"layer");
    fixture.image("a", &digest_of(&platform).to_string(), b"layer").await;
    fixture.put("a", "v1", INDEX, &index(&[&platform])).await.unwrap();
    for repository in [PART, "a"] {
        fixture.registry.delete_repository(&name(repository), author()).await.unwrap();
    }
    let deleted = fixture.deleted(PART).await;
    assert_eq!(deleted.iter().filter(|it| it.file.is_some()).count(), 300);
    fixture.undo(PART, &deleted[7]).await.unwrap();
    assert_eq!(fixture.names(PART).await, [deleted[7].file.clone().unwrap()]);
    assert!(fixture.serves(PART, b"content").await);
    let images = fixture.deleted("a").await;
    assert_eq!(images.len(), 1, "the platform comes back with its index");
    fixture.undo("a", &images[0]).await.unwrap();
    assert!(fixture.serves("a", b"layer").await);
}

#[tokio::test]
async fn replaced_files_stop_no_collection() {
    let fixture = Fixture::new().await;
    for number in 0..120 {
        fixture.store_files(PART, &["index"], &number.to_string()).await;
    }
    fixture.collect_within(Some(0)).await;
    assert!(!fixture.is_stored(b"118").await && fixture.is_stored(b"119").await);
}

#[tokio::test]
async fn after_any_pushes_deletions_and_undos_only_what_is_live_counts() {
    for seed in 0..4 {
        let fixture = Fixture::new().await;
        let mut random = StdRng::seed_from_u64(seed);
        for _ in 0..60 {
            let file = format!("file{}", random.random_range(0..3));
            let content = format!("content{}", random.random_range(0..4));
            let present = fixture.registry.manifest(&name(PART), &tag(&file).into()).await.ok();
            match (random.random_range(0..4), present) {
                (0, Some(_)) => drop(fixture.commit(PART, vec![delete(&file)]).await.unwrap()),
                (1, Some(present)) => drop(fixture.attach(PART, present.digest, content.as_bytes()).await),
                (2, _) => {
                    for deleted in fixture.deleted(PART).await.iter().take(1) {
                        assert_eq!(
                            fixture.undo(PART, deleted).await.is_err(),
                            deleted.is_taken && deleted.by != super::DeletedBy::Overwrite,
                            "seed {seed}"
                        );
                    }
                }
                _ => fixture.store_files(PART, &[&file], &content).await,
            }
        }
        check_usage(&fixture, PART).await;
        let names = fixture.names(PART).await;
        fixture.commit(PART, names.iter().map(|file| delete(file)).collect()).await.unwrap();
        assert_eq!(fixture.used().await, 0, "seed {seed}");
    }
}

#[test]
fn a_teams_pattern_reaches_no_repository_of_another_team() {
    let share = |team: &str| TeamShare {
        team: name(team),
        owned: vec![format!("artifacts/*/{team}/**").parse().unwrap()],
        quota_bytes: None,
    };
    let mut rules =
        KeepRules { teams: TeamShares::new(["shop", "bank"].map(share)).into(), ..KeepRules::default() };
    rules.set("artifacts/**/shop/**", KeepRule::of_count(1));
    assert!(rules.inherited("artifacts/npm/shop/a").is_some());
    assert!(rules.inherited("artifacts/npm/bank/shop/a").is_none());
}

#[tokio::test]
async fn an_undo_leaves_an_empty_file_that_only_came_with_the_deletion() {
    let fixture = Fixture::new().await;
    fixture.store_files(PART, &["a", "b"], "x").await;
    let writes = vec![delete("a"), put("empty", ""), delete("b"), put("b.gone", "")];
    fixture.commit(PART, writes).await.unwrap();
    for deleted in fixture.deleted(PART).await {
        fixture.undo(PART, &deleted).await.unwrap();
    }
    assert_eq!(fixture.names(PART).await, ["a", "b", "empty"]);
}

#[tokio::test]
async fn untagged_for_leaves_a_signature_that_is_stored_apart_from_its_image() {
    let fixture = Fixture::with(|config| config.collection.grace_seconds = 0).await;
    fixture.attach("a", Digest::sha256(b"elsewhere"), b"signature").await;
    let untagged = digest_of(&image(b"untagged"));
    fixture.image("a", &untagged.to_string(), b"untagged").await;
    fixture.database().prepare_cached("UPDATE manifests SET pushed = 0").unwrap().execute(params![]).unwrap();
    let mut rules = KeepRules::default();
    rules.set("a", serde_json::from_value(json!({ "untagged_for": "1d" })).unwrap());
    let cleaned = fixture.registry.clean_up("a", rules, false).await.unwrap();
    assert_eq!(cleaned.deleted, [format!("a@{untagged}")]);

    fixture.registry.delete_repository(&name("a"), author()).await.unwrap();
    assert_eq!(fixture.registry.undo_collection().await.unwrap().restored, 0, "it recreates no repository");
}

#[tokio::test]
async fn giving_up_an_old_index_spares_what_its_platforms_have_lost_since() {
    let fixture = Fixture::with(with_undo(5_000)).await;
    let live = fixture.image("a", "live", b"live").await.digest;
    let deleted = fixture.image("a", "deleted", b"deleted").await.digest;
    let index = index(&[&image(b"live"), &image(b"deleted")]);
    fixture.put("a", "index", INDEX, &index).await.unwrap();
    fixture.remove("a", &digest_of(&index)).await;
    for number in 1..=3 {
        let image = fixture.image("a", &format!("v{number}"), &[number; 2_000]).await.digest;
        fixture.remove("a", &image).await;
    }
    fixture.registry.delete_tag(&name("a"), &"live".parse().unwrap(), author()).await.unwrap();
    fixture.remove("a", &deleted).await;
    fixture.registry.limit_deleted().await.unwrap();
    assert_eq!(fixture.deleted_tags("a").await, ["v2", "v3", "live", "deleted"]);

    fixture.registry.forget(&name("a"), &[live]).await.unwrap();
    assert_eq!(fixture.deleted_tags("a").await, ["v2", "v3", "deleted"]);
}

#[tokio::test]
async fn a_plugin_that_deletes_the_tag_of_a_file_keeps_its_manifest() {
    let fixture = Fixture::new().await;
    fixture.store_files(PART, &["file".to_owned()], "content").await;
    let plugin = Author { origin: Origin::Plugin { name: "static".parse().unwrap() }, ..author() };
    fixture.registry.delete_tag(&name(PART), &tag("file"), plugin).await.unwrap();
    assert_ne!(fixture.used().await, 0);
    assert!(fixture.serves(PART, b"content").await);
}

#[tokio::test]
async fn a_deleted_version_is_given_up_with_all_its_files() {
    let fixture = Fixture::with(with_undo(7_000)).await;
    for version in ["1", "2"] {
        let files = ["jar", "pom"].map(|extension| format!("{version}.{extension}"));
        for file in &files {
            let content = file.repeat(400);
            fixture.blob(PART, content.as_bytes()).await;
            fixture.commit(PART, vec![put_in_version(file, &content, version)]).await.unwrap();
        }
        fixture.commit(PART, files.iter().map(|file| delete(file)).collect()).await.unwrap();
    }
    fixture.registry.limit_deleted().await.unwrap();
    let kept = fixture.deleted(PART).await.into_iter().map(|it| it.file.unwrap());
    assert_eq!(BTreeSet::from_iter(kept), ["2.jar", "2.pom"].map(str::to_owned).into());
}
