//! A deleted file can be brought back, and its name gets no other content, by whichever way that comes.

use gossamer_tests::wait;
use reqwest::Method;
use serde_json::json;

use super::repository::{Answer, Repository};
use super::{Difference, conflict, other_conflict};

const TAKEN: &str = "was published and deleted";

/// `source` has the versions 1 and 2 with other content.
pub(super) async fn a_name_stays_taken(repository: Repository<'_>, source: Repository<'_>) {
    for minor in [1, 2] {
        repository.upload(minor, "first").await.ok();
    }
    repository.delete(1).await.ok();
    assert_eq!(repository.listed().await, [2]);
    repository.download(1).await.is_refused(404, "");

    let status = other_conflict(repository, conflict(repository));
    repository.upload(1, "other").await.is_refused(status, TAKEN);
    let same = repository.upload(1, "first").await;
    if repository.differs(Difference::RefusesTheSameFileAgain) {
        same.is_refused(status, TAKEN);
    } else {
        same.ok();
        assert!(repository.serves(1, "first").await);
    }
    a_whole_package_keeps_its_names(repository, source).await;
    repository.forget(Some(1)).await.ok();
    repository.upload(2, "other").await.is_refused(status, TAKEN);
    repository.upload(1, "other").await.ok();
    assert!(repository.serves(1, "other").await);

    repository.delete_whole().await.ok();
    assert!(repository.listed().await.is_empty());
    for minor in [1, 2] {
        repository.download(minor).await.is_refused(404, "");
    }
}

async fn a_whole_package_keeps_its_names(repository: Repository<'_>, source: Repository<'_>) {
    if repository.differs(Difference::HasBeskarsApi) {
        for minor in [1, 2] {
            repository.delete(minor).await.ok();
        }
    } else {
        let package = json!({ "package": repository.format.package });
        repository.call(Method::DELETE, "/packages", package).await.ok();
    }
    let release = if source.format.name == "yum" { "-1" } else { "" };
    let name = format!("{}@{}{release}", source.format.package, source.version(2));
    let from = json!({ "from": source.full_name(), "names": [name], "force": true });
    repository.call(Method::POST, "/promote", from).await.is_refused(409, TAKEN);
    assert!(repository.listed().await.is_empty());
}

/// `source` has version 1 with other content, and further versions.
pub(super) async fn a_name_outlasts_its_file_and_its_repository(
    repository: Repository<'_>,
    source: Repository<'_>,
) {
    let status = other_conflict(repository, conflict(repository));
    let command = format!("`gossamer package delete {}/{} ", repository.format.name, repository.name);
    repository.upload(1, "first").await.ok();
    repository.delete_whole().await.ok();
    let refusal = repository.upload(1, "other").await;
    refusal.is_refused(status, &command);
    let from = json!({ "from": source.full_name(), "force": true });
    repository.call(Method::POST, "/promote", from).await.is_refused(409, TAKEN);
    assert!(repository.listed().await.is_empty());

    repository.upload(1, "first").await.ok();
    repository.delete_through_v2().await;
    let is_gone = async || repository.listed().await.is_empty();
    repository.mesh.until("the version is not listed", is_gone).await;
    repository.upload(1, "other").await.is_refused(status, &command);

    let refusal = String::from_utf8_lossy(&refusal.body);
    let (_, advice) = refusal.split_once("`gossamer ").unwrap();
    crate::formats::lifecycle::run(repository.mesh, advice.split('`').next().unwrap());
    repository.upload(1, "other").await.ok();
    assert!(repository.serves(1, "other").await);
}

/// `upstream` has the versions 1, 2, 9 and 10.
pub(super) async fn a_forgotten_version_leaves_its_package_taken(
    repository: Repository<'_>,
    upstream: Repository<'_>,
) {
    // An import states the date, and so reserves no Maven group.
    let upload = (repository.format.upload)(&repository.version(1), repository.content(1, "local"));
    let request = repository.request(upload.method, &upload.path).header("content-type", upload.content_type);
    Answer::to(request.header("gossamer-published", "2024-05-01T12:00:00Z").body(upload.body)).await.ok();
    repository.follow(upstream, json!({})).await.ok();
    repository.forget(Some(1)).await.ok();
    repository.download(1).await.is_refused(404, "");

    repository.forget(None).await.ok();
    repository.listed().await;
    assert!(repository.serves(1, "own").await);
}

pub(super) async fn what_was_served_outlasts_a_clean_up(cache: Repository<'_>, upstream: Repository<'_>) {
    upstream.upload(1, "first").await.ok();
    cache.follow(upstream, json!({ "hiding_uploads": "refuse" })).await.ok();
    assert_eq!(cache.listed().await, [1]);
    cache.fetch(1).await;
    let rule = json!({ "keep": { "older_than": "1s", "only": "fetched" } });
    cache.call(Method::PUT, "/retention", rule.clone()).await.ok();
    let path = format!("/api/v1/events?derived=false&name={}/{}", cache.format.name, cache.name);
    let is_trimmed = async || {
        cache.call(Method::PUT, "/retention", rule.clone()).await.ok();
        cache.mesh.api(&path).await["events"].to_string().contains("-delete")
    };
    cache.mesh.until("the fetched file is deleted", is_trimmed).await;
    cache.keep(0).await.ok();
    cache.call(Method::DELETE, "/fetched", json!({})).await.ok();
    cache.upload(2, "local").await.is_refused(other_conflict(cache, 409), "upstream");
    cache.push_through_v2(upstream).await.is_refused(409, "--reserve");

    upstream.forget(Some(1)).await.ok();
    upstream.upload(1, "changed").await.ok();
    assert_eq!(cache.listed().await, [1]);
    if !cache.differs(Difference::FollowsRebuiltPackages) {
        cache.download(1).await.is_refused(502, "gossamer package purge");
        cache.call(Method::DELETE, "/fetched", json!({ "package": cache.format.package })).await.ok();
        assert_eq!(cache.listed().await, [1]);
    }
    assert!(cache.serves(1, "changed").await);
}

/// `upstream` has the versions 1, 2, 9 and 10.
pub(super) async fn no_upstream_fills_the_gap(repository: Repository<'_>, upstream: Repository<'_>) {
    // An upstream's index that passes unchanged cannot be merged with own packages.
    if repository.differs(Difference::ListsWithheldVersions) {
        return;
    }
    repository.follow(upstream, json!({ "merged": [repository.format.package] })).await.ok();
    for minor in [1, 3] {
        repository.upload(minor, "local").await.ok();
    }
    repository.delete(1).await.ok();
    assert_eq!(repository.listed().await, [2, 3, 9, 10]);
    repository.download(1).await.is_refused(404, "");

    repository.forget(Some(1)).await.ok();
    assert_eq!(repository.listed().await, [1, 2, 3, 9, 10]);
    assert!(repository.serves(1, "own").await);

    let rule = json!({ "keep": { "older_than": "1s", "only": "fetched" }, "dry_run": true });
    let planned = async || {
        let deleted = repository.call(Method::PUT, "/retention", rule.clone()).await.json()["deleted"].take();
        (deleted != json!([])).then(|| deleted.to_string())
    };
    let planned = repository.mesh.until("the fetched version is old enough", planned).await;
    assert!(!planned.contains(&repository.version(3)), "the own version is older, and stays: {planned}");
}

pub(super) async fn a_deletion_can_be_undone(repository: Repository<'_>) {
    let mesh = repository.mesh;
    let name = repository.full_name();
    let deletions =
        async || mesh.api(&format!("/api/v1/deletions?repository={name}")).await["deleted"].take();
    let undo = async |pattern: &serde_json::Value, listed: Vec<u8>| {
        let request = mesh.request(Method::POST, "/api/v1/deletions/undo");
        let answer =
            Answer::to(request.json(&json!({ "repository": name, "names": [pattern] }))).await.json();
        assert_eq!([&answer["failures"], &answer["warnings"]], [&json!([]); 2]);
        mesh.until("it is listed again", async || wait::equal(repository.listed().await, listed.clone()))
            .await;
        assert!(repository.serves(1, "undone").await);
    };
    for minor in [1, 2] {
        repository.upload(minor, "undone").await.ok();
    }
    repository.delete(1).await.ok();
    let deleted = deletions().await;
    assert_eq!(deleted.as_array().unwrap().len(), 1, "{deleted}");
    undo(&deleted[0]["name"], vec![1, 2]).await;
    assert_eq!(deletions().await, json!([]));

    repository.delete_whole().await.ok();
    undo(&json!("*"), vec![1, 2]).await;
}
