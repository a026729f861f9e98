//! Tests of the calls for files, with real stores.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use gossamer_events::Action;
use gossamer_oci::files::{Commit, Expected, Facts, Naming, PutFile, Unmet};
use gossamer_oci::{Manifest, Reference};
use serde_json::json;

use super::*;
use crate::catalog::file_rows;
use crate::catalog::sql::params;
use crate::testing::{CONFIG, Fixture, IMAGE, INDEX, author, descriptor, name};
use crate::{CollectionPolicy, Config, Quota, StoredManifest};

mod model;

pub(crate) fn tag(file: &str) -> Tag {
    Naming::Sha256.tag(file)
}

/// A put of `content`, which may not be stored yet. A name such as `a/1` belongs to the package `a`.
pub(crate) fn put(file: &str, content: &str) -> Write {
    let mut put =
        PutFile::new(file.parse().unwrap(), Digest::sha256(content.as_bytes()), content.len() as u64);
    put.package = file.split_once('/').map(|(package, _)| package.parse().unwrap());
    write_of(&put)
}

pub(crate) fn put_in_version(file: &str, content: &str, version: &str) -> Write {
    let mut put =
        PutFile::new(file.parse().unwrap(), Digest::sha256(content.as_bytes()), content.len() as u64);
    put.package = Some("lib".parse().unwrap());
    put.version = Some(version.parse().unwrap());
    write_of(&put)
}

/// The same file with other facts.
pub(crate) fn yank(file: &str, content: &str) -> Write {
    let mut put =
        PutFile::new(file.parse().unwrap(), Digest::sha256(content.as_bytes()), content.len() as u64);
    put.facts = Some(json!({ "yanked": true }).to_string().parse().unwrap());
    write_of(&put)
}

pub(crate) fn copy(file: &str, content: &str, from: &str) -> Write {
    let mut write = put(file, content);
    write.put.as_mut().unwrap().from = Some(name(from));
    write
}

fn write_of(put: &PutFile) -> Write {
    let content = Bytes::from(Commit::new(CONFIG.parse().unwrap()).manifest(put).unwrap());
    let manifest = Manifest::parse(&content, Some(&IMAGE.parse().unwrap())).unwrap();
    let manifest = Arc::new(StoredManifest { digest: Digest::sha256(&content), content, manifest });
    Write {
        tag: tag(put.name.as_str()),
        expected: None,
        put: Some(Put { manifest, from: None, may_replace: true, is_upkeep: false }),
    }
}

pub(crate) fn delete(file: &str) -> Write {
    Write { tag: tag(file), expected: None, put: None }
}

fn expecting(write: Write, expected: Expected) -> Write {
    Write { expected: Some(expected), ..write }
}

pub(crate) fn transaction(repository: &str, writes: Vec<Write>) -> Transaction {
    Transaction {
        repository: name(repository),
        writes,
        revisions: Vec::new(),
        collects_replaced: true,
        is_repeated: false,
        author: author(),
    }
}

fn of_package(package: &str) -> Query {
    let mut query = Query::default();
    query.package = Some(package.parse().unwrap());
    query
}

pub(crate) fn at_once(config: &mut Config) {
    config.collection = CollectionPolicy { grace_seconds: 0, undo_seconds: 0 };
}

impl Fixture {
    pub(crate) async fn commit(&self, repository: &str, writes: Vec<Write>) -> Result<Written, FileError> {
        self.registry.commit_files(transaction(repository, writes)).await
    }

    /// Stores files that all have this content.
    pub(crate) async fn store_files(&self, repository: &str, files: &[impl AsRef<str>], content: &str) {
        self.blob(repository, content.as_bytes()).await;
        self.commit(repository, files.iter().map(|file| put(file.as_ref(), content)).collect())
            .await
            .unwrap();
    }

    /// The files on all pages.
    pub(crate) async fn listed(&self, repository: &str, mut query: Query) -> Vec<File> {
        let mut files = Vec::new();
        loop {
            let page = self.registry.files(&name(repository), &query).await.unwrap();
            files.extend(page.files);
            query.after = page.next;
            if query.after.is_none() {
                return files;
            }
        }
    }

    pub(crate) async fn names(&self, repository: &str) -> Vec<String> {
        self.listed(repository, Query::default()).await.iter().map(|file| file.name.to_string()).collect()
    }

    async fn revision(&self, repository: &str, query: &Query) -> Digest {
        self.registry.files(&name(repository), query).await.unwrap().revision
    }

    /// Sets a tag with the statements of 0.1.0, which knows no table of files.
    async fn put_as_older_core(&self, repository: &str, file: &str, content: &str) {
        self.blob(repository, b"").await;
        self.blob(repository, content.as_bytes()).await;
        let manifest = put(file, content).put.unwrap().manifest;
        let digest = manifest.digest.to_string();
        self.put(repository, &digest, IMAGE, &serde_json::from_slice(&manifest.content).unwrap())
            .await
            .unwrap();
        let database = self.database();
        let set = || {
            let id = database.integer(&format!("SELECT id FROM repositories WHERE name = '{repository}'"))?;
            let sequence = database.integer("UPDATE log SET head = head + 1 RETURNING head")?;
            let tag = tag(file);
            let row = params![id, tag.as_str(), digest, database.clock()?, sequence];
            let insert =
                "INSERT INTO tags (repository, name, digest, moved, sequence) VALUES (?1, ?2, ?3, ?4, ?5)
                ON CONFLICT DO NOTHING";
            if database.prepare_cached(insert)?.execute(row)? > 0 {
                return database.execute(&format!("UPDATE repositories SET tags = tags + 1 WHERE id = {id}"));
            }
            let update = "UPDATE tags SET digest = ?3, moved = ?4, sequence = ?5
                WHERE repository = ?1 AND name = ?2 AND digest <> ?3";
            database.prepare_cached(update)?.execute(row)
        };
        database.transaction(set).unwrap();
    }

    /// Collects until the store has lost what it can, and checks that each dry run foresees its real run.
    async fn collect_all(&self) {
        for _ in 0..2 {
            tokio::time::sleep(Duration::from_millis(5)).await;
            let planned = self.registry.collect(true).await.unwrap();
            let done = self.registry.collect(false).await.unwrap();
            let counts = |report: &crate::CollectionReport| {
                [report.tags, report.manifests, report.links, report.blobs]
            };
            assert_eq!(counts(&planned), counts(&done));
        }
    }

    async fn has_manifest(&self, repository: &str, digest: Digest) -> bool {
        self.registry.manifest(&name(repository), &Reference::Digest(digest)).await.is_ok()
    }
}

#[tokio::test]
async fn files_are_listed_by_name_in_pages_and_by_prefix_or_package() {
    let fixture = Fixture::new().await;
    let all = ["B", "a", "a b", "a/1", "a/2", "a0", "b/1", "é/1", "\u{10ffff}\u{10ffff}"];
    fixture.store_files("r", &all.iter().rev().collect::<Vec<_>>(), "x").await;
    fixture.store_files("other", &["a/3"], "x").await;
    fixture.image("r", "no-file", b"layer").await;
    for limit in [1, 2, 9, 5_000] {
        let names = async |prefix: &str, package: Option<&str>| {
            let mut query = package.map(of_package).unwrap_or_default();
            prefix.clone_into(&mut query.prefix);
            query.limit = NonZeroUsize::new(limit);
            fixture.listed("r", query).await.iter().map(|file| file.name.to_string()).collect::<Vec<_>>()
        };
        assert_eq!(names("", None).await, all);
        assert_eq!(names("a/", None).await, ["a/1", "a/2"]);
        assert_eq!(names("a0", None).await, ["a0"]);
        assert_eq!(names("\u{10ffff}", None).await, ["\u{10ffff}\u{10ffff}"]);
        assert_eq!(names("", Some("a")).await, ["a/1", "a/2"]);
        assert_eq!(names("a/2", Some("a")).await, ["a/2"]);
        for nothing in ["%", "_", "c", "a\0"] {
            assert!(names(nothing, None).await.is_empty(), "{nothing:?}");
        }
    }
    let listed = fixture.listed("r", of_package("é")).await;
    assert_eq!(fixture.registry.file(&name("r"), &tag("é/1"), None).await.unwrap().as_ref(), listed.first());
    assert_eq!(fixture.registry.file(&name("r"), &"no-file".parse().unwrap(), None).await.unwrap(), None);
    assert!(fixture.names("unknown").await.is_empty());
}

#[tokio::test]
async fn a_page_of_large_facts_ends_early() {
    let fixture = Fixture::new().await;
    let facts: Facts = json!({ "a": "x".repeat(60_000) }).to_string().parse().unwrap();
    let write = |number: u32| {
        let mut put = PutFile::new(number.to_string().parse().unwrap(), Digest::sha256(b""), 0);
        put.facts = Some(facts.clone());
        write_of(&put)
    };
    fixture.commit("r", (0..80).map(write).collect()).await.unwrap();
    let first = fixture.registry.files(&name("r"), &Query::default()).await.unwrap();
    assert_eq!(first.files.len(), List::FACTS_BYTES_MAX / facts.as_str().len());
    let all = fixture.listed("r", Query::default()).await;
    assert_eq!(all.iter().filter(|file| file.facts.as_ref() == Some(&facts)).count(), 80);
}

#[tokio::test]
async fn a_commit_changes_all_or_nothing_and_has_one_event_for_each_tag() {
    let quota = Quota { below: None, bytes: None, manifests: None, tags: Some(3) };
    let fixture = Fixture::with(|config| config.quotas = vec![quota]).await;
    fixture.store_files("r", &["a", "b"], "old").await;
    fixture.blob("r", b"new").await;
    let before = fixture.listed("r", Query::default()).await;
    let mut kept = put("b", "new");
    kept.put.as_mut().unwrap().may_replace = false;
    let refusals = [
        (vec![put("c", "missing")], "Registry(ManifestBlobUnknown("),
        (vec![copy("c", "missing", "other")], "Registry(BlobUnknown("),
        (vec![kept], "Registry(TagKept("),
        (vec![expecting(put("b", "old"), Expected::Absent)], "Unmet(Change(1))"),
        (vec![expecting(put("b", "new"), Expected::AbsentOrSame)], "Unmet(Change(1))"),
        (
            vec![expecting(Write { tag: tag("b"), ..put("other", "old") }, Expected::AbsentOrSame)],
            "Unmet(Change(1))",
        ),
        (vec![expecting(delete("c"), Expected::Present)], "Unmet(Change(1))"),
        (vec![expecting(delete("b"), Expected::Manifest(before[0].manifest))], "Unmet(Change(1))"),
        (vec![put("c", "new"), put("d", "new")], "Registry(QuotaExceeded"),
    ];
    for (last, expected) in refusals {
        let refused = fixture.commit("r", [vec![put("a", "new")], last].concat()).await.unwrap_err();
        assert!(format!("{refused:?}").starts_with(expected), "{refused:?}");
        assert_eq!(fixture.listed("r", Query::default()).await, before);
        let served = fixture.registry.manifest(&name("r"), &tag("a").into()).await.unwrap();
        assert_eq!(served.digest, before[0].manifest);
    }
    let writes = vec![
        expecting(put("a", "new"), Expected::Manifest(before[0].manifest)),
        expecting(put("c", "new"), Expected::Absent),
        expecting(delete("b"), Expected::Present),
        delete("never"),
    ];
    let written = fixture.commit("r", writes.clone()).await.unwrap();
    assert_eq!(written.moves.iter().map(Move::is_change).collect::<Vec<_>>(), [true, true, true, false]);
    let events = fixture.events().await;
    let actions: Vec<_> = events[2..].iter().map(|event| (event.action, event.tag.clone())).collect();
    let of_tags = [(Action::ManifestPut, "a"), (Action::ManifestPut, "c"), (Action::TagDelete, "b")];
    assert_eq!(actions[..3], of_tags.map(|(action, file)| (action, Some(tag(file)))));
    assert_eq!(actions[3..], [(Action::ManifestDelete, None), (Action::ManifestDelete, None)]);
    assert_eq!(written.sequence, events.last().map(|event| event.sequence));
    let second = fixture.commit("r", writes.clone()).await;
    assert!(matches!(second, Err(FileError::Unmet(Unmet::Change(0)))), "only one of two equal writers wins");
    let repeated =
        fixture.registry.commit_files(Transaction { is_repeated: true, ..transaction("r", writes) }).await;
    assert!(
        repeated
            .is_ok_and(|written| written.sequence.is_none() && !written.moves.iter().any(Move::is_change))
    );
}

#[tokio::test]
async fn a_refused_commit_creates_no_repository() {
    let quota = Quota { below: Some(name("new")), bytes: None, manifests: None, tags: Some(1) };
    let fixture = Fixture::with(|config| config.quotas = vec![quota]).await;
    let repositories = || fixture.database().integer("SELECT count(*) FROM repositories").unwrap();
    fixture.commit("new", vec![put("a", "missing")]).await.unwrap_err();
    fixture.commit("new", vec![delete("a")]).await.unwrap();
    assert_eq!(repositories(), 0);
    fixture.store_files("r", &["a", "b"], "x").await;
    for second in [copy("b", "missing", "r"), expecting(delete("b"), Expected::Present), copy("b", "x", "r")]
    {
        fixture.commit("new", vec![copy("a", "x", "r"), second]).await.unwrap_err();
        assert_eq!(repositories(), 1);
    }
    fixture.commit("new", vec![copy("a", "x", "r")]).await.unwrap();
    crate::quota::tests::check_usage(&fixture, "new").await;
}

#[tokio::test]
async fn writes_of_one_commit_may_share_a_manifest() {
    let fixture = Fixture::new().await;
    fixture.commit("r", vec![put("a", ""), Write { tag: tag("b"), ..put("a", "") }]).await.unwrap();
    fixture.commit("r", vec![delete("a"), Write { tag: tag("c"), ..put("a", "") }]).await.unwrap();
    let actions: Vec<_> = fixture.events().await.iter().map(|event| event.action).collect();
    assert_eq!(actions, [Action::ManifestPut, Action::TagPut, Action::TagDelete, Action::TagPut]);
    crate::quota::tests::check_usage(&fixture, "r").await;
}

#[tokio::test]
async fn a_file_that_never_changes_can_be_put_again_with_the_same_content_and_keeps_its_facts() {
    let fixture = Fixture::new().await;
    let publish = async |facts: &str| {
        let mut put = PutFile::new("a".parse().unwrap(), Digest::sha256(b""), 0);
        put.facts = Some(facts.parse().unwrap());
        fixture.commit("r", vec![expecting(write_of(&put), Expected::AbsentOrSame)]).await.unwrap().moves[0]
    };
    let first = publish(r#"{"at": 1}"#).await;
    assert_eq!(publish(r#"{"at": 2}"#).await, Move { before: first.after, after: first.after });
    assert_eq!(
        fixture.listed("r", Query::default()).await[0].facts.as_ref().unwrap().as_str(),
        r#"{"at": 1}"#
    );
    assert_eq!(fixture.events().await.len(), 1);
}

#[tokio::test]
async fn a_revision_changes_with_its_files_and_guards_a_commit() {
    let fixture = Fixture::new().await;
    let guarded = async |query: &Query, revision, file: &str| {
        let revisions = vec![Precondition { package: query.package.clone(), revision }];
        fixture
            .registry
            .commit_files(Transaction { revisions, ..transaction("r", vec![put(file, "")]) })
            .await
    };
    let whole = Query::default();
    let package = of_package("a");
    let of_nothing = fixture.revision("r", &package).await;
    guarded(&whole, of_nothing, "b/1").await.unwrap();
    guarded(&package, of_nothing, "a/1").await.unwrap();
    let refused = guarded(&package, of_nothing, "a/2").await;
    assert!(matches!(refused, Err(FileError::Unmet(Unmet::Revision(Some(_))))), "{refused:?}");

    let (of_whole, of_a) = (fixture.revision("r", &whole).await, fixture.revision("r", &package).await);
    fixture.store_files("r", &["b/2"], "").await;
    assert!(guarded(&whole, of_whole, "a/2").await.is_err());
    guarded(&package, of_a, "a/2").await.unwrap();

    let of_a = fixture.revision("r", &package).await;
    fixture.put_as_older_core("r", "a/3", "").await;
    assert!(guarded(&package, of_a, "a/4").await.is_err(), "the file of the older core counts");
    assert_eq!(fixture.names("r").await, ["a/1", "a/2", "a/3", "b/1", "b/2"]);
}

#[tokio::test]
async fn existing_tags_are_listed_in_slices_and_no_partial_list_is_returned() {
    let fixture = Fixture::new().await;
    let all: Vec<_> = (0..600).map(|number| format!("{number:03}")).collect();
    fixture.store_files("r", &all, "x").await;
    let before = fixture.listed("r", Query::default()).await;
    for table in ["files", "file_lists"] {
        fixture.database().execute(&format!("DELETE FROM {table}")).unwrap(); // as after the migration
    }
    let stored = async || {
        fixture.registry.query(|catalog| catalog.files(&name("r"), &Query::default())).await.unwrap()
    };
    assert_eq!(fixture.registry.list_slice(&name("r")).await.unwrap(), 256);
    fixture.store_files("r", &["newest"], "x").await;
    assert_eq!(stored().await, None, "a later push does not make the list complete");
    assert_eq!(fixture.registry.file(&name("r"), &tag("599"), None).await.unwrap().as_ref(), before.last());
    let late = fixture.registry.catch_up_until(&name("r"), Instant::now()).await;
    assert!(matches!(late, Err(FileError::Incomplete(_))), "{late:?}");
    fixture.registry.until_deferred().await;
    fixture.registry.finish_deferred().await.unwrap();
    assert_eq!(stored().await.unwrap().files[..600], before);
}

#[tokio::test]
async fn many_tags_of_a_manifest_with_many_layers_are_listed_after_their_push() {
    let fixture = Fixture::new().await;
    fixture.store_files("r", &["x"], "").await;
    let layer = |number: u32| {
        let mut layer = descriptor(CONFIG, b"");
        layer["annotations"] = json!({ "org.opencontainers.image.title": number.to_string() });
        layer
    };
    let layers: Vec<_> = (0..100).map(layer).collect();
    let content = json!({ "schemaVersion": 2, "config": descriptor(CONFIG, b""), "layers": layers });
    let mut push = crate::testing::put("r", tag("x").as_str(), IMAGE, &content);
    push.tags = (0..10).map(|number| format!("v{number}").parse().unwrap()).collect();
    fixture.registry.put_manifest(push).await.unwrap();
    let names = fixture.names("r").await;
    assert_eq!((names.len(), names.last().unwrap().as_str()), (1_100, "99"));
    fixture.registry.delete_repository(&name("r"), author()).await.unwrap();
    assert_eq!(fixture.database().integer("SELECT count(*) FROM files").unwrap(), 1_100, "they go in slices");
    fixture.registry.finish_deferred().await.unwrap();
    assert_eq!(fixture.database().integer("SELECT count(*) FROM files").unwrap(), 0);
}

#[tokio::test]
async fn a_wrong_row_is_found_and_written_again() {
    let fixture = Fixture::new().await;
    let database = fixture.database();
    fixture.store_files("right", &["a"], "x").await;
    fixture.store_files("wrong", &["a", "b"], "y").await;
    let of_wrong = format!("tag = '{}'", tag("b"));
    for damage in [
        format!("UPDATE files SET size = 9 WHERE {of_wrong}"),
        format!("UPDATE files SET layer = 1 WHERE {of_wrong}"),
        format!("DELETE FROM files WHERE {of_wrong}"),
    ] {
        assert!(file_rows::mismatches(&*database).unwrap().is_empty());
        database.execute(&damage).unwrap();
        assert_eq!(file_rows::mismatches(&*database).unwrap(), ["wrong"], "{damage}");
        database.execute("DELETE FROM file_lists").unwrap();
        fixture.registry.finish_deferred().await.unwrap();
    }
    assert_eq!(fixture.names("wrong").await, ["a", "b"]);
}

#[tokio::test]
async fn what_a_commit_replaces_is_collected_unless_something_refers_to_it() {
    let fixture = Fixture::with(at_once).await;
    let kept = ["tagged", "indexed", "pushed again", "deletes are off", "by v2"];
    let gone = ["replaced", "deleted", "signed", "cosigned", "prefixed"];
    for file in gone.iter().chain(&kept) {
        fixture.store_files("r", &[file], file).await;
    }
    let manifest = |file: &str| put(file, file).put.unwrap().manifest;
    let content = |file: &str| serde_json::from_slice(&manifest(file).content).unwrap();
    let of = |file: &str| descriptor(IMAGE, &manifest(file).content);
    fixture.put("r", "latest", IMAGE, &content("tagged")).await.unwrap();
    fixture
        .put("r", "index", INDEX, &json!({ "schemaVersion": 2, "manifests": [of("indexed")] }))
        .await
        .unwrap();
    let signature = json!({ "schemaVersion": 2, "config": descriptor(CONFIG, b""), "subject": of("signed") });
    fixture.put("r", &crate::testing::digest_of(&signature).to_string(), IMAGE, &signature).await.unwrap();
    fixture.image("r", &format!("sha256-{}.sig", manifest("cosigned").digest.hex()), b"signature").await;

    fixture.image("r", &format!("mine-sha256-{}.sig", manifest("prefixed").digest.hex()), b"signature").await;
    fixture.store_files("r", &["replaced"], "new").await;
    let deleted = ["deleted", "tagged", "indexed", "signed", "cosigned", "prefixed", "pushed again"];
    fixture.commit("r", deleted.map(delete).into()).await.unwrap();
    fixture
        .put("r", &manifest("pushed again").digest.to_string(), IMAGE, &content("pushed again"))
        .await
        .unwrap();
    let keeping =
        Transaction { collects_replaced: false, ..transaction("r", vec![delete("deletes are off")]) };
    fixture.registry.commit_files(keeping).await.unwrap();
    fixture.registry.delete_tag(&name("r"), &tag("by v2"), author()).await.unwrap();

    let blobs = fixture.files("blobs");
    fixture.collect_all().await;
    for file in gone.iter().chain(&kept) {
        assert_eq!(fixture.has_manifest("r", manifest(file).digest).await, kept.contains(file), "{file}");
    }
    assert_eq!(fixture.files("blobs"), blobs - 5);
    assert_eq!(fixture.registry.undo_collection().await.unwrap().restored, 0);
    crate::quota::tests::check_usage(&fixture, "r").await;
}

#[tokio::test]
async fn a_replaced_file_stays_for_the_grace_period_and_if_it_comes_back() {
    let fixture = Fixture::new().await;
    fixture.store_files("r", &["a", "b"], "old").await;
    fixture.store_files("r", &["a", "b"], "new").await;
    assert!(fixture.registry.collect(false).await.unwrap().removals.is_empty());
    fixture.store_files("r", &["a"], "old").await;
    let fixture = fixture.reopen_with(at_once).await;
    fixture.collect_all().await;
    for (file, content, is_kept) in
        [("a", "old", true), ("a", "new", false), ("b", "old", false), ("b", "new", true)]
    {
        assert_eq!(
            fixture.has_manifest("r", put(file, content).manifest().unwrap()).await,
            is_kept,
            "{file} {content}"
        );
    }
}
