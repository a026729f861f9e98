//! What `docs/formats/packages.md` and `promotion.md` promise, checked for every format on a real core.
//!
//! A new format describes its requests in `promises/formats.rs`, and gets a line in `suite!`. Where it departs from a
//! promise on purpose, it goes into `DIFFERENCES`, and the suite then checks that it does depart.

mod deleted;
mod formats;
mod groups;
mod lost;
mod read_only;
mod repository;
mod restarts;
mod roles;
mod verbs;

use futures::future::join_all;
use gossamer_tests::mesh::TestMesh;
use gossamer_tests::{tool, wait};
use reqwest::Method;
use serde_json::json;

use self::formats::Format;
use self::repository::Repository;

macro_rules! suite {
    ($($test:ident: $format:ident,)*) => {$(
        #[tokio::test(flavor = "multi_thread")]
        async fn $test() {
            check(&formats::$format).await;
        }
    )*};
}

suite! {
    apt_keeps_its_promises: APT,
    cargo_keeps_its_promises: CARGO,
    gems_keeps_its_promises: GEMS,
    go_keeps_its_promises: GO,
    helm_keeps_its_promises: HELM,
    maven_keeps_its_promises: MAVEN,
    npm_keeps_its_promises: NPM,
    nuget_keeps_its_promises: NUGET,
    pypi_keeps_its_promises: PYPI,
    yum_keeps_its_promises: YUM,
}

const DIFFERENCES: &[(Difference, &[&str])] = &[
    (Difference::RefusesTheSameFileAgain, &["cargo", "gems", "npm", "nuget"]),
    (Difference::AnswersOtherContentWith400, &["pypi"]),
    (Difference::Answers409OnlyToDuplicates, &["nuget"]),
    (Difference::AcceptsWhatRetentionDeletes, &["yum"]),
    (Difference::ListsWithheldVersions, &["apt"]),
    (Difference::FollowsRebuiltPackages, &["apt"]),
    (Difference::HasNoGroups, &["apt", "yum"]),
    (Difference::MergesUpstreams, &["maven"]),
    (Difference::HasBeskarsApi, &["yum"]),
];

#[derive(Clone, Copy, PartialEq)]
enum Difference {
    /// A version is published once, as its clients expect. Elsewhere the same upload can be repeated.
    RefusesTheSameFileAgain,
    /// It answers as PyPI does, and not with 409.
    AnswersOtherContentWith400,
    /// Its clients can take any 409 for success, so other conflicts get 422.
    Answers409OnlyToDuplicates,
    /// An upload of an old version is acknowledged, and deleted a moment later.
    AcceptsWhatRetentionDeletes,
    /// An upstream's index passes unchanged, because it is signed.
    ListsWithheldVersions,
    /// An upstream's index cannot keep the checksum of a stored file, so the file follows the index.
    FollowsRebuiltPackages,
    /// Its indexes are signed together, so those of several repositories cannot be merged.
    HasNoGroups,
    /// A group has the versions of all its upstreams.
    MergesUpstreams,
    /// It has no calls for packages and settings, and mirrors whole repositories instead of fetching on demand.
    HasBeskarsApi,
}

/// Each promise has repositories of its own on one core.
async fn check(format: &Format) {
    let mut mesh = crate::core().await;
    start_instance(&mut mesh, format, "first").await;
    let own = Repository { mesh: &mesh, format, name: "own" };
    what_is_acknowledged_is_listed_and_served(own).await;
    assert_eq!(own.announced("published").await, [1, 2, 9, 10]);
    a_published_file_never_changes(own.beside("changed")).await;
    one_of_racing_uploads_wins(own.beside("raced")).await;
    a_damaged_upload_leaves_nothing(own.beside("damaged")).await;
    deleted::a_name_stays_taken(own.beside("deleted"), own).await;
    deleted::a_name_outlasts_its_file_and_its_repository(own.beside("gone"), own).await;
    deleted::a_deletion_can_be_undone(own.beside("undone")).await;
    a_promotion_copies_what_is_named_and_replaces_nothing(own, own.beside("promoted")).await;
    a_snapshot_never_changes(own.beside("live"), own.beside("frozen")).await;
    retention_keeps_the_highest_versions(own.beside("trimmed")).await;
    a_clean_up_spares_what_is_protected_and_can_be_undone(own.beside("cleaned")).await;
    if own.differs(Difference::HasBeskarsApi) {
        assert!(own.call(Method::GET, "/packages", json!({})).await.status.is_client_error());
        let copy = own.beside("copy");
        assert!(copy.follow(own, json!({ "minimum_age_seconds": 60 })).await.status.is_client_error());
        copy.follow(own, json!({})).await.ok();
        an_option_lets_rpms_be_replaced(own.beside("replacing"), own).await;
        an_rpm_under_another_file_name_keeps_its_version(own.beside("renamed")).await;
    } else {
        a_search_finds_own_packages(own).await;
        a_first_download_does_not_return_to_the_plugin(own.beside("direct"), own).await;
        unused_fetched_files_go_while_nothing_is_pushed(own.beside("unused"), own).await;
        local_and_reserved_names_hide_the_upstream(own.beside("hiding"), own).await;
        a_young_version_is_withheld_even_if_it_was_fetched(own.beside("waiting"), own).await;
        a_fetched_file_stays_as_it_is_until_a_purge(own.beside("cache"), own.beside("public")).await;
        deleted::no_upstream_fills_the_gap(own.beside("merged"), own).await;
        deleted::a_forgotten_version_leaves_its_package_taken(own.beside("forgetting"), own).await;
        deleted::what_was_served_outlasts_a_clean_up(own.beside("emptied"), own.beside("changing")).await;
        groups::a_name_stays_with_the_member_that_has_served_it(own).await;
    }
    lost::content_comes_back(own.beside("lost")).await;
    own_files_outlast_every_instance(&mut mesh, format).await;
    groups::only_a_purge_frees_the_name(Repository { mesh: &mesh, format, name: "own" }).await;

    start_instance(&mut mesh, format, "second").await;
    mesh.until_instances(format.name, 2).await;
    let shared = Repository { mesh: &mesh, format, name: "shared" };
    what_is_acknowledged_is_listed_and_served(shared).await;
    one_of_racing_uploads_wins(shared.beside("raced-by-two")).await;
}

async fn start_instance(mesh: &mut TestMesh, format: &Format, instance: &str) {
    start_plugin(mesh, format.name, instance).await;
}

/// The instance may reach the core, one of whose repositories is the upstream of another.
async fn start_plugin(mesh: &mut TestMesh, plugin: &str, instance: &str) {
    let token = mesh.token(plugin, &["*"]).await;
    let mut command = mesh.command();
    command.args(["plugin", "run", plugin]).env("GOSSAMER_EGRESS_ALLOW", "127.0.0.1");
    mesh.spawn_plugin(command, instance, &token);
    mesh.until_routed(plugin, instance).await;
}

/// Leaves the versions 1, 2, 9 and 10, which later promises read.
async fn what_is_acknowledged_is_listed_and_served(repository: Repository<'_>) {
    let publish = async |minor: u8| {
        repository.upload(minor, "own").await.ok();
        assert!(repository.listed().await.contains(&minor));
        assert!(repository.serves(minor, "own").await);
    };
    join_all([1, 2, 9, 10].map(publish)).await;
    assert_eq!(repository.listed().await, [1, 2, 9, 10]);

    let head = repository.file(Method::HEAD, 1).send().await.unwrap();
    assert_eq!(head.headers()["content-length"], repository.content(1, "own").len().to_string());
}

/// The plugin pushes the file, and that is the only time that its bytes cross between plugin and core.
async fn a_first_download_does_not_return_to_the_plugin(cache: Repository<'_>, upstream: Repository<'_>) {
    let url = format!("{}/{}/{}", upstream.mesh.base(), upstream.full_name(), upstream.format.root);
    cache.call(Method::PUT, "/settings", json!({ "settings": { "upstream": url } })).await.ok();
    let mut downloads = vec![(cache, 1)];
    if !cache.differs(Difference::HasNoGroups) {
        let group = cache.beside("direct-group");
        let settings = json!({ "includes": [cache.full_name()] });
        group.call(Method::PUT, "/settings", json!({ "settings": settings })).await.ok();
        downloads.push((group, 2));
    }
    for (repository, minor) in downloads {
        assert_eq!(repository.listed().await, [1, 2, 9, 10]);
        let rest = repository.file(Method::GET, minor).header("range", "bytes=1-").send().await.unwrap();
        assert_eq!(rest.status(), 206);
        assert_eq!(rest.bytes().await.unwrap(), repository.content(minor, "own")[1..]);
        assert_eq!(crate::served::ranges_read(cache.mesh).await, 0, "{}", repository.name);
    }
}

async fn a_published_file_never_changes(repository: Repository<'_>) {
    repository.upload(1, "first").await.ok();
    let again = repository.upload(1, "first").await;
    if repository.differs(Difference::RefusesTheSameFileAgain) {
        again.is_refused(409, "already exists");
    } else {
        again.ok();
    }

    repository.upload(1, "other").await.is_refused(conflict(repository), "already exists");
    assert!(repository.serves(1, "first").await);
    assert_eq!(repository.listed().await, [1]);
}

async fn an_rpm_under_another_file_name_keeps_its_version(repository: Repository<'_>) {
    let put = |file: &str, note: &str| {
        let request = repository.request(Method::PUT, &format!("repo/{file}"));
        repository::Answer::to(request.body(repository.content(1, note)))
    };
    for file in ["build.rpm", "latest.rpm"] {
        put(file, "first").await.ok();
    }
    put("third.rpm", "other").await.is_refused(409, "another build");
    repository.upload(1, "other").await.is_refused(409, "another build");

    let run = |line: String| super::lifecycle::run(repository.mesh, &line);
    let name = repository.full_name();
    let version = format!("{}@{}-1", repository.format.package, repository.version(1));
    let target = repository.beside("renamed-target");
    run(format!("repo promote {name} {} {version}", target.full_name()));
    target.upload(1, "other").await.is_refused(409, &format!("{version} --forget"));

    // A name is free for the next release, while the version stays taken.
    run(format!("package delete {name} latest.rpm --forget"));
    repository.upload(1, "other").await.is_refused(409, "another build");
    let next = repository.request(Method::PUT, "repo/latest.rpm").body(repository.content(2, "next"));
    repository::Answer::to(next).await.ok();

    put("again.rpm", "first").await.ok();
    let said = run(format!("package delete {name} {version} --forever"));
    assert!(said.contains("Deleted 2 files"), "{said}");
    repository.upload(1, "other").await.is_refused(409, "another build");
    run(format!("package delete {name} {version} --forget"));
    put("build.rpm", "other").await.ok();
}

/// `source` lets RPMs be replaced, so it can have both.
async fn two_builds_of_an_rpm_are_not_promoted_together(source: Repository<'_>) {
    for (file, note) in [("a.rpm", "first"), ("b.rpm", "other")] {
        let request = source.request(Method::PUT, &format!("repo/{file}"));
        repository::Answer::to(request.body(source.content(7, note))).await.ok();
    }
    let target = source.beside("two-builds");
    let mut promotion = source.mesh.command();
    promotion.args(["repo", "promote", &source.full_name(), &target.full_name(), "a.rpm", "b.rpm"]);
    let promoted = tool::output(&mut promotion);
    let said = String::from_utf8_lossy(&promoted.stderr);
    assert!(!promoted.status.success() && said.contains("different builds"), "{said}");
}

/// `source` has version 1 with other content.
async fn an_option_lets_rpms_be_replaced(repository: Repository<'_>, source: Repository<'_>) {
    let set = |value: bool| {
        let command = format!("repo set {} --option replace_packages={value}", repository.full_name());
        super::lifecycle::run(repository.mesh, &command);
    };
    repository.upload(1, "first").await.ok();
    let renamed = repository.request(Method::PUT, "repo/a.rpm").body(repository.content(1, "other"));
    repository::Answer::to(renamed).await.is_refused(409, "already exists");
    set(true);
    two_builds_of_an_rpm_are_not_promoted_together(repository).await;
    repository.upload(1, "other").await.ok();
    assert!(repository.serves(1, "other").await);
    let from = json!({ "from": source.full_name(), "force": true });
    repository.call(Method::POST, "/promote", from).await.ok();
    set(false);
    repository.upload(1, "first").await.is_refused(409, "already exists");
    assert!(repository.serves(1, "own").await);
}

fn conflict(repository: Repository<'_>) -> u16 {
    if repository.differs(Difference::AnswersOtherContentWith400) { 400 } else { 409 }
}

/// For an upload of a version that the repository lacks, in place of the `usual` status.
fn other_conflict(repository: Repository<'_>, usual: u16) -> u16 {
    if repository.differs(Difference::Answers409OnlyToDuplicates) { 422 } else { usual }
}

async fn one_of_racing_uploads_wins(repository: Repository<'_>) {
    let notes = ["a", "b", "c", "d"];
    let answers = join_all(notes.map(|note| repository.upload(1, note))).await;
    let mut accepted = Vec::new();
    for (note, answer) in notes.into_iter().zip(answers) {
        if answer.status.is_success() {
            accepted.push(repository.content(1, note));
        } else {
            answer.is_refused(conflict(repository), "");
        }
    }
    assert_eq!(accepted.len(), 1);
    assert!(accepted.contains(&repository.download(1).await.body));
}

async fn a_damaged_upload_leaves_nothing(repository: Repository<'_>) {
    let mut content = repository.content(1, "whole");
    content.truncate(content.len() - 20);
    repository.upload_content(1, content).await.is_refused(400, "");
    assert!(repository.listed().await.is_empty());
    repository.download(1).await.is_refused(404, "");
    repository.upload(1, "whole").await.ok();
}

async fn a_promotion_copies_what_is_named_and_replaces_nothing(
    source: Repository<'_>,
    target: Repository<'_>,
) {
    let promote = async |names: &[String], force: bool| {
        target
            .call(
                Method::POST,
                "/promote",
                json!({ "from": source.full_name(), "names": names, "force": force }),
            )
            .await
    };
    let release = if source.format.name == "yum" { "-1" } else { "" };
    let ninth = format!("{}@{}{release}", source.format.package, source.version(9));
    promote(&[ninth], false).await.ok();
    assert_eq!(target.listed().await, [9]);
    assert!(target.serves(9, "own").await);

    target.upload(1, "other").await.ok();
    promote(&[], false).await.is_refused(409, "");
    assert_eq!(target.listed().await, [1, 9]);
    promote(&[], true).await.is_refused(409, "");
    assert_eq!(target.listed().await, [1, 9]);
    assert!(target.serves(1, "other").await);
}

async fn a_snapshot_never_changes(source: Repository<'_>, snapshot: Repository<'_>) {
    let from = json!({ "from": source.full_name() });
    for minor in [1, 2] {
        source.upload(minor, "own").await.ok();
    }
    snapshot.call(Method::POST, "/snapshot", from.clone()).await.ok();
    source.upload(3, "own").await.ok();
    source.keep(1).await.ok();

    snapshot.upload(3, "own").await.is_refused(other_conflict(snapshot, 409), "is a snapshot");
    snapshot.delete(1).await.is_refused(409, "is a snapshot");
    snapshot.call(Method::POST, "/promote", from).await.is_refused(409, "is a snapshot");
    snapshot.keep(1).await.is_refused(400, "is a snapshot");
    if !snapshot.differs(Difference::HasBeskarsApi) {
        snapshot.follow(source, json!({})).await.is_refused(409, "is a snapshot");
    }
    assert_eq!(snapshot.listed().await, [1, 2]);
    assert!(snapshot.serves(1, "own").await);
}

async fn retention_keeps_the_highest_versions(repository: Repository<'_>) {
    let kept =
        async || repository.call(Method::GET, "/retention", json!({})).await.json()["keep_versions"].take();
    assert_eq!(kept().await, 0);
    let warning = repository.keep(3).await.json()["warning"].to_string();
    assert!(warning.contains("has nothing yet"), "{warning}");
    assert_eq!(kept().await, 3);

    for minor in [9, 8, 7] {
        repository.upload(minor, "first").await.ok();
    }
    repository.keep(2).await.ok();
    assert_eq!(repository.listed().await, [8, 9]);
    repository.upload(10, "first").await.ok();
    let old = repository.upload(1, "first").await;
    if repository.differs(Difference::AcceptsWhatRetentionDeletes) {
        old.ok();
    } else {
        old.is_refused(other_conflict(repository, 409), "not among the 2 highest");
    }
    let trimmed = async || wait::equal(repository.listed().await, vec![9, 10]);
    repository.mesh.until("only the two highest versions are left", trimmed).await;
    repository.download(8).await.is_refused(404, "");

    repository.keep(0).await.ok();
    let reused = repository.upload(7, "other").await;
    reused.is_refused(other_conflict(repository, conflict(repository)), "was published and deleted");
}

async fn a_clean_up_spares_what_is_protected_and_can_be_undone(repository: Repository<'_>) {
    let keep = async |rule| repository.call(Method::PUT, "/retention", json!({ "keep": rule })).await.json();
    for minor in 1..=4 {
        repository.upload(minor, "first").await.ok();
    }
    for rule in [json!({ "pre_releases": 1 }), json!({ "versions": 1, "older_than": "1d" })] {
        assert_eq!(keep(rule).await["deleted"], json!([]));
    }
    let rule = json!({ "versions": 1, "protect": [repository.version(2)] });
    keep(rule.clone()).await;
    let stored = repository.call(Method::GET, "/retention", json!({})).await.json();
    assert_eq!(stored, json!({ "keep": rule, "keep_versions": 0 }));
    assert_eq!(repository.listed().await, [2, 4]);

    super::lifecycle::run(repository.mesh, &format!("gc --undo {}", repository.full_name()));
    let restored = async || wait::equal(repository.listed().await, vec![1, 2, 3, 4]);
    repository.mesh.until("all versions are back", restored).await;
    assert!(repository.serves(1, "first").await);
    repository.keep(0).await.ok();
    repository.upload(3, "other").await.is_refused(conflict(repository), "already exists");
}

async fn unused_fetched_files_go_while_nothing_is_pushed(cache: Repository<'_>, upstream: Repository<'_>) {
    let rule = json!({ "unused_for": "1s", "only": "both", "protect": [cache.version(2)] });
    cache.follow(upstream, json!({})).await.ok();
    cache.call(Method::PUT, "/retention", json!({ "keep": rule })).await.ok();
    cache.listed().await;
    assert!(cache.serves(2, "own").await && cache.serves(1, "own").await);
    let path = format!("/api/v1/events?derived=false&name={}/{}", cache.format.name, cache.name);
    let deleted = async || {
        let page = cache.mesh.api(&path).await;
        let mut events = page["events"].as_array().unwrap().clone();
        events.retain(|event| event["action"].as_str().unwrap().ends_with("-delete"));
        wait::equal(events.len(), 1)
    };
    cache.mesh.until("the unprotected file is deleted", deleted).await;
    assert!(cache.serves(1, "own").await, "it is fetched again");
}

async fn a_search_finds_own_packages(repository: Repository<'_>) {
    let search =
        async |words: &str| repository.call(Method::GET, "/packages", json!({ "words": words })).await.json();
    let found = search("dem").await;
    assert_eq!(found["total"], 1);
    assert_eq!(found["packages"][0]["name"], repository.format.package);
    assert_eq!(found["packages"][0]["versions"], json!([1, 2, 9, 10].map(|minor| repository.version(minor))));
    assert_eq!(search("absent").await["total"], 0);
}

async fn local_and_reserved_names_hide_the_upstream(repository: Repository<'_>, upstream: Repository<'_>) {
    repository.follow(upstream, json!({})).await.ok();
    assert_eq!(repository.listed().await, [1, 2, 9, 10]);
    assert!(repository.serves(1, "own").await);

    let assert_hidden = async || {
        // The first was fetched before, and the second never was.
        for minor in [1, 2] {
            repository.download(minor).await.is_refused(404, "");
        }
    };
    repository.follow(upstream, json!({ "reserved": [repository.format.package] })).await.ok();
    assert_hidden().await;
    repository.follow(upstream, json!({})).await.ok();
    assert!(repository.serves(1, "own").await);

    // Builds have got the package from the upstream, so it takes a decision to hide that.
    assert!(repository.upload(5, "local").await.status.is_client_error());
    assert!(repository.serves(1, "own").await);
    repository.follow(upstream, json!({ "reserved": [repository.format.package] })).await.ok();
    repository.upload(5, "local").await.ok();
    repository.follow(upstream, json!({})).await.ok();
    assert_eq!(repository.listed().await, [5]);
    assert_hidden().await;
    repository.delete(5).await.ok();
    assert_hidden().await;
}

async fn a_young_version_is_withheld_even_if_it_was_fetched(
    repository: Repository<'_>,
    upstream: Repository<'_>,
) {
    repository.follow(upstream, json!({})).await.ok();
    assert_eq!(repository.listed().await, [1, 2, 9, 10]);
    assert!(repository.serves(1, "own").await);

    let exception = format!("{}@{}", repository.format.package, repository.version(9));
    repository
        .follow(upstream, json!({ "minimum_age_seconds": 3600, "age_exceptions": [exception] }))
        .await
        .ok();
    let is_listed = repository.differs(Difference::ListsWithheldVersions);
    assert_eq!(repository.listed().await, if is_listed { vec![1, 2, 9, 10] } else { vec![9] });
    for minor in [1, 2] {
        repository.download(minor).await.is_refused(403, "minimum age");
    }
    assert!(repository.serves(9, "own").await);
}

async fn a_fetched_file_stays_as_it_is_until_a_purge(repository: Repository<'_>, upstream: Repository<'_>) {
    upstream.upload(1, "first").await.ok();
    repository.follow(upstream, json!({})).await.ok();
    assert_eq!(repository.listed().await, [1]);
    repository.fetch(1).await;
    assert_eq!(repository.announced("fetched").await, [1]);

    upstream.delete_whole().await.ok();
    assert_eq!(repository.listed().await, [1]);
    assert!(repository.serves(1, "first").await);
    upstream.forget(None).await.ok();
    upstream.upload(1, "changed").await.ok();
    assert_eq!(repository.listed().await, [1]);
    let follows = repository.differs(Difference::FollowsRebuiltPackages);
    assert!(repository.serves(1, if follows { "changed" } else { "first" }).await);

    repository.call(Method::DELETE, "/fetched", json!({ "package": repository.format.package })).await.ok();
    assert_eq!(repository.listed().await, [1]);
    assert!(repository.serves(1, "changed").await);
}

async fn own_files_outlast_every_instance(mesh: &mut TestMesh, format: &Format) {
    mesh.process("first").stop();
    assert!(Repository { mesh, format, name: "own" }.serves(1, "own").await);
    let cache = Repository { mesh, format, name: "cache" };
    assert!(cache.differs(Difference::HasBeskarsApi) || cache.serves(1, "changed").await);

    start_instance(mesh, format, "empty").await;
    let repository = Repository { mesh, format, name: "own" };
    assert_eq!(repository.listed().await, [1, 2, 9, 10]);
    repository.upload(3, "own").await.ok();
    assert_eq!(repository.listed().await, [1, 2, 3, 9, 10]);
}
