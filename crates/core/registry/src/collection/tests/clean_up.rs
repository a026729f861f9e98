//! Tests of the rules in the catalog, and of what plugins' clean-ups get from the registry.

use super::*;
use crate::activity::Served;
use crate::catalog::sql::params;
use crate::clean_up;
use crate::files::tests::{delete, put, tag};
use crate::testing::digest_of;

const PART: &str = "artifacts/npm/a/files";

/// The repository `a` and the cache `hub` keep one image, and nobody may delete the tag `fixed`.
struct Source;

impl RuleSource for Source {
    fn latest(&self) -> BoxFuture<'_, Result<KeepRules, Error>> {
        let by_name = ["a", "hub"].map(|name| (name.to_owned(), KeepRule::of_count(1))).into();
        async { Ok(KeepRules { by_name, caches: vec!["hub".to_owned()], ..KeepRules::default() }) }.boxed()
    }

    fn may_delete<'a>(&'a self, _: &'a RepositoryName, tag: &'a Tag) -> BoxFuture<'a, bool> {
        async move { tag.as_str() != "fixed" }.boxed()
    }

    fn is_at_upstream<'a>(&'a self, _: &'a RepositoryName, _: Digest) -> BoxFuture<'a, Option<bool>> {
        async { Some(true) }.boxed()
    }
}

#[tokio::test]
async fn only_the_rule_of_a_cache_reaches_below_its_name_and_each_is_undone_by_itself() {
    let fixture = Fixture::with(at_once).await;
    let registry = &fixture.registry;
    registry.take_keep_rules_from(Box::new(Source));
    fixture.image("hub/c", "pushed", b"it has no note").await;
    for tag in ["fixed", "old", "new"] {
        let note = clean_up::note_tag(&name("hub/c"), &digest_of(&image(tag.as_bytes()))).unwrap();
        fixture.image("hub/gossamer.cache", note.as_str(), tag.as_bytes()).await;
        for repository in ["a", "a/b", "hub/c", "hub-2"] {
            fixture.image(repository, tag, tag.as_bytes()).await;
        }
        pass().await;
    }
    let cleaned = registry.clean_up("hub", Source.latest().await.unwrap(), false).await.unwrap();
    assert_eq!(cleaned.deleted, ["hub/c:old"]);
    assert_eq!(registry.collect(false).await.unwrap().tags, 1);

    let is_restorable =
        async || registry.is_restorable(name("hub/c"), digest_of(&image(b"old"))).await.unwrap();
    assert!(is_restorable().await);
    assert_eq!(registry.undo_in(&name("hub")).await.unwrap().restored, 2);
    assert!(!is_restorable().await && !has(&fixture, "old").await);
}

#[tokio::test]
async fn an_undo_brings_back_a_file_with_its_signature_and_removes_what_kept_its_name() {
    let fixture = Fixture::new().await;
    let registry = &fixture.registry;
    fixture.store_files(PART, &["old", "taken"], "x").await;
    fixture.store_files(PART, &["new"], "y").await;
    let old = registry.manifest(&name(PART), &tag("old").into()).await.unwrap().digest;
    let signature = fixture.image(PART, &format!("sha256-{}.sig", old.hex()), b"signature").await.digest;
    let is_signed = async || registry.manifest(&name(PART), &signature.into()).await.is_ok();

    let writes = vec![delete("old"), put("old.gone", ""), delete("taken"), put("taken.gone", "")];
    clean_up::scope(Some(0), fixture.commit(PART, writes)).await.unwrap();
    assert!(!is_signed().await);
    fixture.store_files(PART, &["taken"], "y").await;
    pass().await;
    registry.collect(false).await.unwrap();

    let restored = async || {
        let page = registry.ages(name(PART), String::new()).await.unwrap();
        page.manifests.iter().any(|(digest, ages)| *digest == old.to_string() && ages.is_restored)
    };
    assert_eq!(registry.undo_collection().await.unwrap().not_restored, 1);
    for (file, exists) in [("old", true), ("old.gone", false), ("taken.gone", true)] {
        assert_eq!(registry.manifest(&name(PART), &tag(file).into()).await.is_ok(), exists, "{file}");
    }
    assert!(is_signed().await && restored().await);
    pass().await;
    fixture.registry.after_saving_rule(&name("artifacts/npm/a/gossamer.retention")).await;
    assert!(!restored().await);
}

#[tokio::test]
async fn a_file_is_unused_since_its_content_was_downloaded_or_else_since_it_was_stored() {
    let fixture = Fixture::new().await;
    fixture.store_files(PART, &["one", "same"], "x").await;
    fixture.store_files(PART, &["other"], "y").await;
    fixture
        .database()
        .prepare_cached("UPDATE tags SET moved = moved - 1000000000")
        .unwrap()
        .execute(params![])
        .unwrap();
    fixture.registry.count_download(&name(PART), Served::Content(Digest::sha256(b"x")));
    let page = fixture.registry.ages(name(PART), String::new()).await.unwrap();
    let mut ages: Vec<_> =
        page.manifests.iter().map(|(_, ages)| (ages.stored / 1000, ages.unused / 1000)).collect();
    ages.sort_unstable();
    assert_eq!(ages, [(1, 0), (1, 0), (1, 1)]);
}

#[tokio::test]
async fn what_an_undo_brings_back_is_as_old_as_before_and_counts_as_used() {
    let fixture = Fixture::new().await;
    fixture.store_files(PART, &["one"], "x").await;
    let ageing = "UPDATE tags SET moved = moved - 1000000000";
    fixture.database().prepare_cached(ageing).unwrap().execute(params![]).unwrap();
    clean_up::scope(Some(0), fixture.commit(PART, vec![delete("one")])).await.unwrap();
    fixture.registry.undo_collection().await.unwrap();
    let (_, ages) = fixture.registry.ages(name(PART), String::new()).await.unwrap().manifests.remove(0);
    assert_eq!([ages.stored / 1000, ages.unused / 1000], [1, 0]);
}
