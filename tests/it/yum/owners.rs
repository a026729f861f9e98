//! Several instances of the plugin share its repositories.

use gossamer_tests::rpms::Rpm;
use reqwest::{Method, StatusCode};
use serde_json::json;

use super::{ask_about, dnf, files, put};
use crate::core;

#[tokio::test(flavor = "multi_thread")]
async fn repositories_stay_complete_with_another_instance() {
    let mut mesh = core().await.plugin("yum").await.plugin("yum").await;
    let Some(dnf) = dnf(&mesh) else { return };
    put(&mesh, &Rpm::new("hello", "1.0")).await;
    put(&mesh, &Rpm::new("goodbye", "1.0")).await;

    // Whichever instance owned it, each of the two has gone once: one was stopped and one was killed.
    mesh.process("yum-1").stop();
    put(&mesh, &Rpm::new("hello", "2.0")).await;
    assert_eq!(files(&mesh).await, ["goodbye-1.0", "hello-1.0", "hello-2.0"]);
    mesh.restart_plugin("yum", "yum-1").await;
    mesh.process("yum-2").kill();
    mesh.until_instances("yum", 1).await;
    put(&mesh, &Rpm::new("hello", "3.0")).await;

    assert_eq!(files(&mesh).await, ["goodbye-1.0", "hello-1.0", "hello-2.0", "hello-3.0"]);
    dnf.run(&["install", "hello", "goodbye"]);
    assert_eq!(dnf.installed("hello") + &dnf.installed("goodbye"), "hello 3.0\ngoodbye 1.0\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn each_repository_has_one_owner_that_handles_its_requests() {
    let mesh = core().await.plugin("yum").await.plugin("yum").await;
    for number in 0..8 {
        let rpm = Rpm::new("hello", &number.to_string());
        mesh.put(&format!("/artifacts/yum/r{number}/repo/{}", rpm.file()), rpm.content).await;
    }
    for number in 0..8 {
        let list = (Method::GET, "/package:list");
        let (status, list) = ask_about(&mesh, &format!("r{number}"), list, json!({})).await;
        assert_eq!(status, StatusCode::OK);
        assert_eq!(list["repository_packages"][0]["version"], number.to_string(), "{list}");
    }
}
