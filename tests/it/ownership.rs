//! A store belongs to one catalog, and a catalog to one mesh: what a core refuses, and each remedy that it names.

use std::fs;

use gossamer_test_stores::{Postgres, S3};
use gossamer_tests::standalone::StandaloneCore;

use crate::PROGRAMS;

pub(crate) fn objects(s3: &S3, prefix: &str) -> String {
    format!("registry.objects = {}\n", crate::stores::bucket(s3, "").replace("/mesh", &format!("/{prefix}")))
}

pub(crate) fn database(url: &str) -> String {
    format!("registry.postgres.url = {url:?}\n")
}

pub(crate) fn core(settings: &str) -> StandaloneCore {
    StandaloneCore::new(PROGRAMS.gossamer, settings)
}

/// A running core that has the tag `v1`.
pub(crate) async fn used(settings: &str) -> StandaloneCore {
    let mut core = core(settings);
    core.start();
    core.push("v1").await;
    core
}

pub(crate) async fn starts_with(core: &mut StandaloneCore, settings: &str, tags: &[&str]) {
    core.configure(settings);
    core.start();
    assert_eq!(core.pull_all().await, tags);
}

/// The setting with which a core joins this one.
pub(crate) fn invitation(core: &StandaloneCore) -> String {
    fs::write(core.path("token"), core.run(&["token", "create", "--core"])["token"].as_str().unwrap())
        .unwrap();
    format!("join_file = {:?}\n", core.path("token"))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_core_does_not_start_without_a_part_of_its_data_and_does_once_it_is_back() {
    let mut core = used("").await;
    for (part, cause) in [
        ("data/registry/catalog.db", "its catalog is missing"),
        ("data/registry/blobs", "lacks 2 of 2 sampled blobs"),
        ("data/registry", "this core has run with another one"),
        ("data/identity", "would found a second one"),
    ] {
        core.kill();
        fs::rename(core.path(part), core.path("aside")).unwrap();
        // A supervisor tries again.
        core.refuses(cause);
        core.refuses(cause);
        if core.path(part).is_dir() {
            core.lose(part);
        }
        fs::rename(core.path("aside"), core.path(part)).unwrap();
        starts_with(&mut core, "", &["v1"]).await;
    }
    for (marker, cause) in [("{\"format\":2}", "format version 2"), ("", "unreadable marker")] {
        fs::write(core.path("data/registry/store.json"), marker).unwrap();
        core.refuses(cause);
    }
    core.lose("data/registry/store.json");
    fs::write(core.path("data/registry/blobs/.DS_Store"), "").unwrap();
    starts_with(&mut core, "", &["v1"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bucket_serves_only_its_own_catalog_with_or_without_a_marker() {
    let s3 = S3::start();
    let (mut first, mut second) = (used(&objects(&s3, "main")).await, core(&objects(&s3, "other")));
    second.start();
    for wrong in [objects(&s3, "mian"), objects(&s3, ""), String::new()] {
        first.configure(&wrong);
        first.refuses("lacks 2 of 2 sampled blobs");
    }
    second.configure(&objects(&s3, "main"));
    second.refuses("belongs to another catalog");
    core(&objects(&s3, "main")).refuses("its catalog is missing");

    fs::remove_file(s3.bucket().join("main/store.json")).unwrap();
    second.refuses("has blobs that this catalog does not know (2 of 2");
    core(&objects(&s3, "main")).refuses("its catalog is missing");
    starts_with(&mut first, &objects(&s3, "main"), &["v1"]).await;

    // A core that loses its store while it runs deletes nothing there.
    second.run(&["adopt", "store"]);
    first.fails(&["gc"], 5, "belongs to another catalog");
    assert_eq!(first.get("/readyz").await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn after_adopting_an_empty_store_a_push_repairs_what_was_lost() {
    let mut core = used("").await;
    core.fails(&["adopt", "store"], 1, "another process has the registry open");
    core.lose("data/registry/blobs");
    assert_eq!(core.run(&["adopt", "store"])["missing"], 2);
    core.start();
    core.push("v1").await;
    assert_eq!(core.pull_all().await, ["v1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shared_catalog_has_one_certificate_authority() {
    let Some(postgres) = Postgres::shared() else { return };
    let (s3, url) = (S3::start(), postgres.database());
    let shared = database(&url) + &objects(&s3, "main");
    let mut cores = [core(&shared), core(&shared)];
    let started = std::thread::scope(|scope| {
        cores.each_mut().map(|core| scope.spawn(|| core.try_start())).map(|start| start.join().unwrap())
    });
    assert_ne!(started[0].is_ok(), started[1].is_ok(), "{started:?}");
    cores.rotate_left(usize::from(started[1].is_ok()));
    let [mut first, mut second] = cores;
    first.push("v1").await;
    second.refuses("would found a second one");
    // As in a catalog that is older than this rule.
    postgres.ask(&url, "UPDATE binding SET mesh = NULL");
    second.refuses("would found a second one");
    assert!(!second.path("data/identity/ca.crt").exists());

    first.start();
    first.run(&["ca", "rotate"]);
    first.start();
    starts_with(&mut second, &(invitation(&first) + &shared), &["v1"]).await;

    let mut other = used("").await;
    other.configure(&shared);
    other.refuses("it belongs to the mesh test/");
    other.run(&["adopt", "catalog"]);
    starts_with(&mut other, &shared, &["v1"]).await;
    first.refuses("it belongs to the mesh test/");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_core_with_a_registry_of_its_own_is_refused_before_its_token_is_used() {
    let Some(postgres) = Postgres::shared() else { return };
    let s3 = S3::start();
    let shared = database(&postgres.database()) + &objects(&s3, "main");
    let first = used(&shared).await;
    let (join, mut second) = (invitation(&first), core(""));
    for own in [String::new(), database(&postgres.database()) + &objects(&s3, "own")] {
        second.configure(&(own + &join));
        second.refuses("Plugins expect one registry");
    }
    starts_with(&mut second, &(shared + &join), &["v1"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_migration_may_keep_its_bucket_and_its_mesh_but_not_take_those_of_others() {
    let Some(postgres) = Postgres::shared() else { return };
    let (s3, database) = (S3::start(), database(&postgres.database()));
    let (mut moved, _other) = (used(&objects(&s3, "main")).await, used(&objects(&s3, "other")).await);
    fs::copy(moved.path("core.toml"), moved.path("old.toml")).unwrap();
    let migrate = ["migrate", "--from", "old.toml", "--to", "core.toml"];
    moved.configure(&(objects(&s3, "other") + &database));
    moved.fails(&migrate, 1, "belongs to another catalog");
    let shared = objects(&s3, "main") + &database;
    moved.configure(&shared);
    moved.run(&migrate);
    core(&shared).refuses("would found a second one");
    starts_with(&mut moved, &shared, &["v1"]).await;
}
