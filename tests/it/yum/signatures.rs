//! Signatures of incoming packages and outgoing metadata.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use gossamer_tests::rpms::{Packager, Rpm};
use gossamer_tests::tool;
use reqwest::{Method, StatusCode};
use serde_json::json;

use super::{EPEL, ask, dnf, files, mesh_with, put, start_with};

#[tokio::test(flavor = "multi_thread")]
async fn dnf_installs_what_the_packager_signed_from_metadata_that_the_mesh_signed() {
    let homes = tempfile::tempdir().unwrap();
    let Some(packager) = Packager::find(&homes.path().join("packager")) else { return };
    let key = packager.secret_key();
    let mesh = mesh_with(&[("GOSSAMER_YUM_SIGNING_KEY", key.to_str().unwrap())]).await;
    let Some(dnf) = dnf(&mesh) else { return };
    let properties = json!({ "gpg_key": BASE64.encode(packager.public_key()) });
    let (status, answer) = ask(&mesh, Method::POST, "", json!({ "properties": properties })).await;
    assert_eq!(status, StatusCode::OK, "{answer}");

    let (hello, goodbye) = (packager.sign(Rpm::new("hello", "1.0")), Rpm::new("goodbye", "1.0"));
    put(&mesh, &hello).await;
    let unsigned = mesh.request(Method::PUT, &format!("{EPEL}/{}", goodbye.file())).body(goodbye.content);
    let refused = unsigned.send().await.unwrap();
    assert_eq!(refused.status(), StatusCode::BAD_REQUEST);
    assert!(refused.text().await.unwrap().contains("not signed"));

    let (_, list) = ask(&mesh, Method::GET, "/package:list", json!({})).await;
    assert_eq!(list["repository_packages"].as_array().unwrap().len(), 1, "{list}");
    assert_eq!(list["repository_packages"][0]["verified"], true, "{list}");

    let key = format!("gpgkey={}{EPEL}/repodata/repomd.xml.key", mesh.base());
    let dnf = dnf.with(&["gpgcheck=1", "repo_gpgcheck=1", &key]);
    dnf.run(&["install", "hello"]);
    assert_eq!(dnf.installed("hello"), "hello 1.0\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_package_that_was_changed_after_it_was_signed_is_refused() {
    let homes = tempfile::tempdir().unwrap();
    let Some(packager) = Packager::find(&homes.path().join("packager")) else { return };
    let Some(stranger) = Packager::find(&homes.path().join("stranger")) else { return };
    let mesh = mesh_with(&[]).await;
    let properties = json!({ "gpg_key": BASE64.encode(packager.public_key()) });
    ask(&mesh, Method::POST, "", json!({ "properties": properties })).await;

    let mut changed = packager.sign(Rpm::new("hello", "1.0"));
    *changed.content.last_mut().unwrap() ^= 1;
    for rpm in [changed, stranger.sign(Rpm::new("hello", "1.0"))] {
        let put = mesh.request(Method::PUT, &format!("{EPEL}/{}", rpm.file())).body(rpm.content);
        let refused = put.send().await.unwrap();
        assert_eq!(refused.status(), StatusCode::BAD_REQUEST, "{}", refused.text().await.unwrap());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn one_signature_of_several_is_enough() {
    let homes = tempfile::tempdir().unwrap();
    let Some(packager) = Packager::find(&homes.path().join("packager")) else { return };
    let Some(stranger) = Packager::find(&homes.path().join("stranger")) else { return };
    let mesh = mesh_with(&[]).await;
    let properties = json!({ "gpg_key": BASE64.encode(packager.public_key()) });
    ask(&mesh, Method::POST, "", json!({ "properties": properties })).await;

    put(&mesh, &Packager::sign_by_all(&[&stranger, &packager], Rpm::new("last", "1.0"))).await;
    put(&mesh, &Packager::sign_by_all(&[&packager, &stranger], Rpm::new("first", "1.0"))).await;
    let rpm = Packager::sign_by_all(&[&stranger, &stranger], Rpm::new("none", "1.0"));
    let refused = mesh.request(Method::PUT, &format!("{EPEL}/{}", rpm.file())).body(rpm.content);
    assert!(refused.send().await.unwrap().text().await.unwrap().contains("not the repository's"));
}

#[tokio::test(flavor = "multi_thread")]
async fn without_its_key_the_plugin_keeps_signed_metadata_and_refuses_uploads() {
    let keys = tempfile::tempdir().unwrap();
    let Some(packager) = Packager::find(&keys.path().join("packager")) else { return };
    let key = packager.secret_key();
    let mut mesh = mesh_with(&[("GOSSAMER_YUM_SIGNING_KEY", key.to_str().unwrap())]).await;
    put(&mesh, &Rpm::new("hello", "1.0")).await;
    mesh.process("yum-1").stop();
    let signature = format!("{EPEL}/repodata/repomd.xml.asc");
    let signed = mesh.get(&signature).await.error_for_status().unwrap().text().await.unwrap();

    mesh.restart_plugin("yum", "yum-1").await;
    mesh.until("doctor names the key", async || {
        let said = tool::output(mesh.command().arg("doctor"));
        said.status.code() == Some(6) && String::from_utf8_lossy(&said.stdout).contains("signing-key-missing")
    })
    .await;
    let next = Rpm::new("hello", "2.0");
    let upload = mesh.request(Method::PUT, &format!("{EPEL}/{}", next.file())).body(next.content.clone());
    let refused = upload.send().await.unwrap();
    assert_eq!(refused.status(), StatusCode::BAD_REQUEST);
    assert!(refused.text().await.unwrap().contains("signing key"));
    let (status, answer) = ask(&mesh, Method::PUT, "", json!({ "properties": { "mirror": false } })).await;
    assert!(status == StatusCode::BAD_REQUEST && answer.to_string().contains("not published"), "{answer}");
    assert_eq!(files(&mesh).await, ["hello-1.0"]);
    assert_eq!(mesh.get(&signature).await.text().await.unwrap(), signed);

    mesh.process("yum-1").stop();
    start_with(&mut mesh, "new-disk", &[]).await;
    let delete = mesh.request(Method::DELETE, &format!("{EPEL}/{}", Rpm::new("hello", "1.0").file()));
    let refused = delete.send().await.unwrap().text().await.unwrap();
    assert!(refused.contains("nothing was changed"), "{refused}");

    mesh.process("new-disk").stop();
    start_with(&mut mesh, "yum-2", &[("GOSSAMER_YUM_UNSIGNED", "tools, epel/9")]).await;
    put(&mesh, &next).await;
    mesh.eventually(&signature, StatusCode::NOT_FOUND).await;
}
