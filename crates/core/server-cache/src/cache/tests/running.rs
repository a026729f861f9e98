//! Caches of the catalog, which come and go.

use std::sync::Arc;

use gossamer_server_api::api;

use super::*;
use crate::cache::RunningCaches;

fn resource(name: &str, url: &str, settings: Value) -> api::RepositoryResource {
    serde_json::from_value(json!({ "name": name, "upstream": { "url": url }, "settings": settings })).unwrap()
}

#[tokio::test(start_paused = true)]
async fn only_a_changed_cache_is_replaced() {
    let hub = Hub::start("").await;
    let tasks = TaskTracker::new();
    let mut running =
        RunningCaches::new(&hub.registry, hub.directory.path(), (&tasks, CancellationToken::new()));
    let cache = |name, seconds: u32| resource(name, &hub.upstream.url(""), json!({ "tag_seconds": seconds }));

    let unusable = resource("c", "https://registry.example/library", json!({}));
    let first = running.adopt(vec![cache("a", 1), cache("b", 1), unusable]).unwrap();
    assert_eq!(Vec::from_iter(first.0.iter().map(|cache| cache.config.tag_seconds)), [1, 1]);
    assert!(first.try_upstream(&"c".parse().unwrap()).await.unwrap_err().contains("without a path"));
    assert_eq!(first.findings().await[0].cause(), "upstream-failing");

    let second = running.adopt(vec![cache("a", 1), cache("b", 2)]).unwrap();
    assert!(Arc::ptr_eq(&first.0[0], &second.0[0]));
    assert_eq!(second.0[1].config.tag_seconds, 2);
    assert!(!first.0[1].closing.is_cancelled(), "its downloads go on");
    until(async || tasks.len() == 2).await;

    assert!(running.adopt(Vec::new()).is_none());
    assert!(first.0[1].closing.is_cancelled());
    until(async || tasks.is_empty()).await;
}

#[test]
fn a_resource_has_the_keys_of_a_cache_and_no_others() {
    let url = "https://registry.example";
    let good = resource("hub", url, json!({ "mirror_of": ["a.example"], "default_namespace": "library" }));
    assert_eq!(Config::of_resource(&good).unwrap().mirror_of, ["a.example"]);
    for (url, settings, mistake) in [
        (url, json!({ "credentials_file": "login" }), "no setting credentials_file"),
        (url, json!({ "prefix": "other" }), "no setting prefix"),
        (url, json!({ "tag_seconds": "soon" }), "tag_seconds: "),
        (url, json!({ "bytes_max": 0 }), "keep nothing"),
        ("https://registry.example/library", json!({}), "without a path"),
    ] {
        let error = Config::of_resource(&resource("hub", url, settings)).unwrap_err();
        assert!(error.contains(mistake), "{error}");
    }
}
