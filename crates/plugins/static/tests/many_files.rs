//! A repository of any size is compared and listed in pages, with constant memory. Runs in its own process, since it
//! measures the memory of the process.

use axum::body::{Body, to_bytes};
use axum::http::{Request, StatusCode};
use gossamer_plugin_static::Static;
use gossamer_sdk::testing::{InProcess, Registry};
use serde_json::{Value, json};
use tower::ServiceExt as _;

/// Files in the repository, unless `GOSSAMER_FILES` is set. They fill more than one page.
const FILES: usize = 1_100;

/// How much memory the plugin may take for any number of files, in KiB: pages, statements and caches.
const GROWTH_KIB_MAX: usize = 48 * 1024;

/// Memory of this process, in KiB.
fn resident() -> Option<usize> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    line.trim().trim_end_matches(" kB").parse().ok()
}

fn manifest(number: usize) -> String {
    json!({
        "schemaVersion": 2,
        "config": {
            "mediaType": "application/vnd.ciq.static.file.v1.config+json", "size": 0,
            "digest": gossamer_sdk::Digest::sha256(b""),
        },
        "layers": [{
            "mediaType": "application/vnd.ciq.static.v1.file", "size": number,
            "digest": gossamer_sdk::Digest::sha256(&number.to_be_bytes()),
            "annotations": { "org.opencontainers.image.title": format!("{number:08}") },
        }],
    })
    .to_string()
}

#[tokio::test]
async fn a_repository_of_any_size_is_listed_in_pages_at_constant_memory() {
    let files = std::env::var("GOSSAMER_FILES").map_or(FILES, |count| count.parse().unwrap());
    let directory = tempfile::tempdir().unwrap();
    let registry = Registry::default();
    for number in 0..files {
        registry.keep_untold("artifacts/static/many/files", &format!("{number:08}"), manifest(number));
    }
    // The registry is in this process too, and keeps its last list. That memory is not the plugin's.
    let list = Request::get("/v2/_gossamer/files/artifacts/static/many/files").body(Body::empty()).unwrap();
    assert_eq!(registry.router().oneshot(list).await.unwrap().status(), StatusCode::OK);
    let plugin = InProcess::start::<Static>(directory.path(), registry.router()).await.unwrap();

    let (before, mut most) = (resident().unwrap(), 0);
    let (mut seen, mut token) = (0, String::new());
    loop {
        let path = format!("/artifacts/static/many/?page_size=1000&page_token={token}");
        let request = Request::get(path).body(Body::empty()).unwrap();
        let answer = plugin.service().oneshot(request).await.unwrap();
        most = most.max(resident().unwrap());
        if answer.status() == StatusCode::SERVICE_UNAVAILABLE {
            continue; // it still catches up with the registry
        }
        assert_eq!(answer.status(), StatusCode::OK);
        let page: Value =
            serde_json::from_slice(&to_bytes(answer.into_body(), 1 << 20).await.unwrap()).unwrap();
        for file in page["repository_files"].as_array().unwrap() {
            assert_eq!(file["name"], format!("{seen:08}"));
            seen += 1;
        }
        let Some(next) = page["next_page_token"].as_str() else { break };
        next.clone_into(&mut token);
    }
    assert_eq!(seen, files);
    let growth = most.saturating_sub(before);
    eprintln!("{files} files: {growth} KiB on top of {before} KiB");
    assert!(growth < GROWTH_KIB_MAX, "{growth} KiB for {files} files");
    plugin.stop().await;
}
