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

    if !repository.differs(Difference::FreesDeletedNames) {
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
    }
    repository.upload(1, "other").await.ok();
    assert!(repository.serves(1, "other").await);

    repository.delete_whole().await.ok();
    assert!(repository.listed().await.is_empty());
    for minor in [1, 2] {
        repository.download(minor).await.is_refused(404, "");
    }
}

async fn a_whole_package_keeps_its_names(repository: Repository<'_>, source: Repository<'_>) {
    let package = json!({ "package": repository.format.package });
    repository.call(Method::DELETE, "/packages", package).await.ok();
    let name = format!("{}@{}", source.format.package, source.version(2));
    let from = json!({ "from": source.full_name(), "names": [name], "force": true });
    repository.call(Method::POST, "/promote", from).await.is_refused(409, TAKEN);
    assert!(repository.listed().await.is_empty());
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
