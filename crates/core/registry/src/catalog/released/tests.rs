//! Tests that a released name keeps its digest, whatever becomes of its file or its repository.

use std::sync::Arc;

use bytes::Bytes;
use gossamer_oci::files::released::{Query, Released, Selection};
use gossamer_oci::files::{self, Commit, Naming, PutFile};
use gossamer_oci::{Digest, Manifest};
use serde_json::{Value, json};

use crate::files::tests::delete;
use crate::files::{FileError, Put, Write};
use crate::premises::tests::request;
use crate::premises::{self, NoRival, Premises, Stated};
use crate::testing::{Fixture, IMAGE, name};
use crate::{Error, StoredManifest};

const OWN: &str = "artifacts/maven/shop/files";
const FETCHED: &str = "artifacts/maven/shop/upstream";

/// A file of `lib` 1.0, as the host of package formats stores it.
fn hosted(part: &str, file: &str, content: &str, mut facts: Value) -> Write {
    let mut put =
        PutFile::new(file.parse().unwrap(), Digest::sha256(content.as_bytes()), content.len() as u64);
    facts["format"] = json!(1);
    put.package = Some("lib".parse().unwrap());
    put.version = Some("1.0".parse().unwrap());
    put.facts = Some(facts.to_string().parse().unwrap());
    let role = if part == OWN { "file" } else { "upstream" };
    let commit = Commit::new(format!("application/vnd.gossamer.maven.{role}.v1").parse().unwrap());
    let content = Bytes::from(commit.manifest(&put).unwrap());
    let manifest = Manifest::parse(&content, Some(&IMAGE.parse().unwrap())).unwrap();
    let manifest = Arc::new(StoredManifest { digest: Digest::sha256(&content), content, manifest });
    Write {
        tag: Naming::Sha256.tag(file),
        expected: None,
        put: Some(Put { manifest, from: None, may_replace: true, is_upkeep: false }),
    }
}

impl Fixture {
    /// Returns the refusal of a name that is taken.
    async fn offer(&self, part: &str, file: &str, content: &str, facts: Value) -> Result<(), String> {
        self.blob(part, content.as_bytes()).await;
        match self.commit(part, vec![hosted(part, file, content, facts)]).await {
            Ok(_) => Ok(()),
            Err(FileError::Registry(Error::NameTaken(taken))) => Err(taken.to_string()),
            Err(error) => panic!("{error:?}"),
        }
    }

    async fn release(&self, part: &str, file: &str, content: &str) -> Result<(), String> {
        self.offer(part, file, content, json!({ "kind": "immutable" })).await
    }

    async fn records(&self, part: &str) -> Vec<Released> {
        self.registry.released(&name(part), Query { selection: Selection::All, after: None }).await.unwrap()
    }

    async fn free(&self, part: &str, is_meant: impl Fn(&Released) -> bool) {
        let keys = self.records(part).await.into_iter().filter(is_meant).map(|record| record.key).collect();
        self.registry.forget_released(&name(part), keys).await.unwrap();
    }

    /// As a group learns it.
    async fn has_or_had_lib(&self) -> bool {
        let mut query = files::Query::default();
        query.package = Some("lib".parse().unwrap());
        self.registry.files(&name(OWN), &query).await.unwrap().revision != Digest::sha256(b"")
    }
}

#[tokio::test]
async fn a_name_takes_other_content_only_once_it_is_forgotten_and_its_package_stays() {
    let fixture = Fixture::new().await;
    fixture.release(OWN, "lib.jar", "first").await.unwrap();
    let refusal = fixture.release(OWN, "lib.jar", "second").await.unwrap_err();
    assert!(refusal.ends_with("`gossamer package delete maven/shop lib@1.0 --forget`"), "{refusal}");
    fixture.offer(OWN, "lib.jar", "second", json!({ "kind": "mutable" })).await.unwrap_err();
    let stored = vec![Naming::Sha256.tag("lib.jar")];
    assert_eq!(fixture.registry.forget_released(&name(OWN), stored).await.unwrap(), 0);

    fixture.commit(OWN, vec![delete("lib.jar")]).await.unwrap();
    fixture.release(OWN, "lib.jar", "second").await.unwrap_err();
    fixture.release(OWN, "lib.jar", "first").await.unwrap();
    fixture.commit(OWN, vec![delete("lib.jar")]).await.unwrap();

    fixture.free(OWN, |record| record.digest.is_some()).await;
    assert!(fixture.has_or_had_lib().await);
    fixture.free(OWN, |_| true).await;
    assert!(!fixture.has_or_had_lib().await);
    fixture.release(OWN, "lib.jar", "second").await.unwrap();
}

#[tokio::test]
async fn a_file_of_another_request_is_a_rival_also_after_a_later_one_of_the_own() {
    let fixture = Fixture::new().await;
    fixture.blob(OWN, b"content").await;
    let head = || fixture.registry.events_head().borrow().get();
    let commit = async |number: u32, since: u64, file: &str| {
        let no_rival = Some(NoRival { since, request: Some(number), ..NoRival::default() });
        let writes = vec![hosted(OWN, file, "content", json!({ "kind": "immutable" }))];
        request(Premises::new(Stated { no_rival, ..Stated::default() }), fixture.commit(OWN, writes)).await
    };
    let first = head();
    commit(1, first, "lib.jar").await.unwrap();
    commit(1, first, "lib.pom").await.unwrap();
    let lost = commit(2, first, "lib.zip").await;
    assert!(matches!(lost, Err(FileError::Registry(Error::Rival(_)))));
    commit(2, head(), "lib.zip").await.unwrap();
    let outdated = commit(2, first, "lib.war").await;
    assert!(matches!(outdated, Err(FileError::Registry(Error::Rival(_)))));
}

#[tokio::test]
async fn a_commit_after_several_checks_confirms_the_first_too() {
    let fixture = Fixture::new().await;
    let first = fixture.registry.events_head().borrow().get();
    fixture.release(OWN, "lib.jar", "content").await.unwrap();
    let second = fixture.registry.events_head().borrow().get();
    let checked_at = async |heads: &[u64]| {
        let mut earlier = None;
        for &since in heads {
            premises::rely_on_no_rival(&name(OWN), NoRival { since, request: Some(1), ..NoRival::default() });
            premises::also_rely_on_no_rival(&name(OWN), &mut earlier);
        }
        fixture.commit(OWN, vec![hosted(OWN, "lib.pom", "content", json!({ "kind": "immutable" }))]).await
    };
    let lost = request(Premises::default(), checked_at(&[first, second])).await;
    assert!(matches!(lost, Err(FileError::Registry(Error::Rival(_)))));
    request(Premises::default(), checked_at(&[second, second])).await.unwrap();
}

#[tokio::test]
async fn a_fetched_name_keeps_its_digest_for_every_upstream() {
    let fixture = Fixture::new().await;
    fixture.release(FETCHED, "one/lib.jar", "first").await.unwrap();
    fixture.commit(FETCHED, vec![delete("one/lib.jar")]).await.unwrap();
    for file in ["one/lib.jar", "other/lib.jar"] {
        let refusal = fixture.release(FETCHED, file, "second").await.unwrap_err();
        assert!(refusal.ends_with("`gossamer package purge maven/shop lib`"), "{refusal}");
    }
    fixture.release(FETCHED, "other/lib.jar", "first").await.unwrap();
}

#[tokio::test]
async fn what_may_change_is_no_released_name() {
    let fixture = Fixture::new().await;
    let changing = [
        ("latest", json!({ "kind": "pointer" })),
        ("lib-SNAPSHOT.jar", json!({ "kind": "mutable" })),
        ("lib-20260101.120000-1.jar", json!({ "kind": "immutable", "group": "1.0-SNAPSHOT" })),
    ];
    for (file, facts) in changing {
        for content in ["first", "second"] {
            fixture.offer(OWN, file, content, facts.clone()).await.unwrap();
        }
        fixture.commit(OWN, vec![delete(file)]).await.unwrap();
    }
    assert!(fixture.has_or_had_lib().await);
}

#[tokio::test]
async fn the_migration_records_stored_files_and_tombstones() {
    let fixture = Fixture::new().await;
    fixture.release(OWN, "lib.jar", "first").await.unwrap();
    fixture.release(FETCHED, "one/lib.jar", "first").await.unwrap();
    let checksums = json!({ "sha256": Digest::sha256(b"first").hex() });
    let tombstone = json!({ "kind": "immutable", "deleted": "1.0", "checksums": checksums });
    fixture.offer(OWN, "lib.pom/.deleted", "", tombstone).await.unwrap();

    let database = fixture.database();
    let migrate = || database.execute("DELETE FROM released").and_then(|_| super::fill(&*database));
    database.transaction(migrate).unwrap();
    fixture.commit(OWN, vec![delete("lib.jar"), delete("lib.pom/.deleted")]).await.unwrap();
    for (part, file) in [(OWN, "lib.jar"), (OWN, "lib.pom"), (FETCHED, "one/lib.jar")] {
        fixture.release(part, file, "second").await.unwrap_err();
    }
    assert!(fixture.has_or_had_lib().await);
}
