//! The routes of the bundled plugins, with the rights that each needs.

use gossamer_tests::oci::digest;
use gossamer_tests::python::Distribution;
use gossamer_tests::rpms::Rpm;
use gossamer_tests::wait;
use md5::{Digest as _, Md5};
use serde_json::{Value, json};

use super::{Call, Mesh, STRANGER, call, upstream};

/// A call of a plugin's management API, such as `GET /repository`, with these parameters besides the repository.
fn api(plugin: &str, line: &str, mut parameters: Value) -> Call {
    parameters["repository"] = json!("{r}");
    call(&line.replace(' ', &format!(" /artifacts/{plugin}/api/v1")), parameters.to_string())
}

fn tag(name: &str) -> String {
    hex::encode(Md5::digest(name))
}

fn put(rpm: &Rpm) -> Call {
    call(&format!("PUT /{{r}}/repo/{}", rpm.file()), rpm.content.clone())
}

fn upload(path: &str, distribution: &Distribution) -> Call {
    let (content_type, form) = distribution.form();
    Call { content_type, ..call(&format!("POST /{{r}}/{path}"), form) }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_route_of_static_needs_the_rights_that_v2_needs() {
    let mesh = Mesh::bundled("static", "").await;
    let api = |line, parameters| api("static", line, parameters);
    let routes = [
        (call("GET /{r}/file/d/a", ""), "pull"),
        (call("HEAD /{r}/file/d/a", ""), "pull"),
        (call("GET /{r}/", ""), "pull"),
        (call("GET /{r}/file/d/", ""), "pull"),
        (call("PUT /{r}/file/d/b", "new"), "create"),
        (call("PUT /{r}/file/d/a", "longer"), "update"),
        (call("PUT /{r}/file/d/a", "OLD"), "update"),
        (call(&format!("PUT /{{r}}/file/d/a?digest={}", digest(b"OLD")), "OLD"), "update"),
        (call("PUT /{r}/file/d/a", "old"), "write"),
        (call("DELETE /{r}/file/d/a", ""), "delete"),
        (api("GET /repository/logs", json!({})), "pull"),
        (api("GET /repository/file:list", json!({})), "pull"),
        (api("GET /repository/file:byname", json!({ "name": "d/a" })), "pull"),
        (api("GET /repository/file:bytag", json!({ "tag": tag("d/a") })), "pull"),
        (api("DELETE /repository/file", json!({ "tag": tag("d/a") })), "delete"),
        (api("DELETE /repository", json!({ "delete_files": true })), "delete"),
    ];
    mesh.check("static", &[call("PUT /{r}/file/d/a", "old")], &routes).await;
    for path in ["GET /artifacts/static/", "GET /artifacts/static/api/v1/doc/swagger.yaml"] {
        let (status, said) = mesh.send("pull-push-delete", &call(path, ""), "").await;
        assert!(status == 403 && said.contains("`pull` on artifacts/static\""), "{path}: {status} {said}");
    }
}

fn lets_replace_rpms() -> Call {
    api("yum", "POST /repository", json!({ "properties": { "replace_packages": true } }))
}

#[tokio::test(flavor = "multi_thread")]
async fn every_route_of_yum_needs_the_rights_that_v2_needs() {
    let mesh = Mesh::bundled("yum", "").await;
    let api = |line, parameters| api("yum", line, parameters);
    let ours = Rpm::new("ours", "1");
    let by_id = json!({ "id": digest(&ours.content).trim_start_matches("sha256:") });
    let by_tag = json!({ "tag": tag(&ours.file()) });
    let zstd = json!({ "properties": { "compression": "zstd" } });
    let routes = [
        (call("GET /{r}/repo/repodata/repomd.xml", ""), "pull"),
        (call("GET /{r}/repo/Packages/o/ours-1-1.noarch.rpm", ""), "pull"),
        (put(&Rpm::new("ours", "2")), "create"),
        (put(&ours), "write"),
        (call("DELETE /{r}/repo/ours-1-1.noarch.rpm", ""), "delete"),
        (api("GET /repository", json!({})), "pull"),
        (api("GET /repository/logs", json!({})), "pull"),
        (api("GET /repository/package:list", json!({})), "pull"),
        (api("GET /repository/package", by_id.clone()), "pull"),
        (api("GET /repository/package:bytag", by_tag.clone()), "pull"),
        (api("DELETE /repository/package", by_id), "delete"),
        (api("DELETE /repository/package:bytag", by_tag), "delete"),
        (api("DELETE /repository", json!({ "delete_packages": true })), "delete"),
    ];
    mesh.check("yum", &[put(&ours)], &routes).await;
    let other = put(&Rpm::with("ours", "1", b"other".to_vec()));
    mesh.check("yum", &[lets_replace_rpms(), put(&ours)], &[(other, "update")]).await;
    mesh.check("yum", &[], &[(api("POST /repository", zstd.clone()), "create configure")]).await;
    let created = api("POST /repository", json!({ "properties": {} }));
    let served_at_once = call("GET /{r}/repo/repodata/repomd.xml", "");
    mesh.check("yum", &[created, served_at_once], &[(api("PUT /repository", zstd), "update configure")])
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mirror_needs_every_right_that_its_syncs_use() {
    let mesh = Mesh::bundled("yum", "").await;
    let Some(upstream) = upstream(&mesh.stage).await else { return };
    let api = |line, parameters| api("yum", line, parameters);
    let (syncing, all) = ("create update delete", "create update delete configure");
    let properties = json!({ "mirror": true, "mirror_urls": [upstream.url()] });
    let mirror = json!({ "properties": properties, "force": true });
    // The properties are an artifact, which a user can push without asking the plugin.
    let config = json!({ "mediaType": "application/vnd.gossamer.yum.properties.v1+json", "digest": digest(b""), "size": 0 });
    let manifest = json!({
        "schemaVersion": 2, "config": config, "layers": [],
        "annotations": { "dev.gossamer.yum.properties": properties.to_string() },
    });
    let content_type = "application/vnd.oci.image.manifest.v1+json".to_owned();
    let pushed =
        Call { content_type, ..call("PUT /v2/{r}/repodata/manifests/properties", manifest.to_string()) };
    let hosted = [put(&Rpm::new("ours", "1"))];
    mesh.check("yum", &hosted, &[(api("PUT /repository", mirror.clone()), all), (pushed, all)]).await;
    mesh.check("yum", &[], &[(api("POST /repository", mirror.clone()), all)]).await;

    let routes = [
        (api("GET /repository/sync:status", json!({})), "pull"),
        (api("PUT /repository", json!({ "properties": { "mirror_urls": ["http://127.0.0.1:1/"] } })), all),
        (api("GET /repository/sync", json!({ "wait": true })), syncing),
        (api("GET /repository/sync:url", json!({ "wait": true, "mirror_url": upstream.url() })), syncing),
    ];
    mesh.check("yum", &[hosted[0].clone(), api("PUT /repository", mirror)], &routes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn yum_obeys_conditions_and_writes_only_to_the_authorised_repository() {
    let mesh = Mesh::bundled("yum", "").await;
    let (old, new) = (Rpm::new("ours", "1"), Rpm::with("ours", "1", b"new".to_vec()));
    let repository = mesh.repository("yum", &[lets_replace_rpms(), put(&old)]).await;
    let before = mesh.tags(&repository).await;

    let long = format!("{repository}/repo/{}", "x".repeat(250 - repository.len() - "/repo//testing".len()));
    let (status, said) = mesh.send(STRANGER, &put(&new), &format!("{long}/testing")).await;
    assert!(status == 400 && said.contains("at most 246 bytes"), "{status} {said}");
    assert_eq!(mesh.tags(&repository).await, before);

    let delete = call("DELETE /{r}/repo/ours-1-1.noarch.rpm", "");
    let [old_tag, new_tag] = [&old, &new].map(|rpm| format!("\"{}\"", digest(&rpm.content)));
    let rows = [
        (put(&new), "if-none-match", "*", 412),
        (put(&new), "if-match", &new_tag, 412),
        (delete.clone(), "if-match", &new_tag, 412),
        (put(&new), "if-match", &old_tag, 201),
        (delete, "if-match", &new_tag, 204),
        (put(&old), "if-match", "*", 412),
        (put(&old), "if-none-match", "*", 201),
    ];
    for (call, condition, value, status) in rows {
        let answer = mesh.request("admin", &call, &repository).header(condition, value).send().await.unwrap();
        assert_eq!(answer.status(), status, "{} {condition}: {value}", call.method);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_route_of_pypi_needs_the_rights_that_v2_needs() {
    let mesh = Mesh::bundled("pypi", "").await;
    let demo = Distribution::wheel("demo", "1.0", &[]);
    let file = |method: &str, body: &str| call(&format!("{method} /{{r}}/simple/demo/{}", demo.file), body);
    let upstream = |url: &str| call("PUT /{r}/upstream", json!({ "url": url }).to_string());
    let routes = [
        (call("GET /{r}/simple/", ""), "pull"),
        (call("GET /{r}/simple/demo/", ""), "pull"),
        (file("GET", ""), "pull"),
        (call(&format!("GET /{{r}}/simple/demo/{}.metadata", demo.file), ""), "pull"),
        (upload("", &Distribution::wheel("demo", "2.0", &[])), "create"),
        (upload("legacy/", &Distribution::wheel("other", "1.0", &[])), "create"),
        (upload("", &demo), "write"),
        (file("PATCH", r#"{"yanked": true}"#), "update"),
        (call("PATCH /{r}/simple/demo/", r#"{"version": "1.0", "yanked": true}"#), "update"),
        (file("DELETE", ""), "delete"),
        (call("DELETE /{r}/simple/demo/", ""), "delete"),
        (upstream("http://127.0.0.1:1/a/"), "create configure"),
    ];
    mesh.check("pypi", &[upload("", &demo)], &routes).await;
    let routes = [
        (call("GET /{r}/upstream", ""), "pull"),
        (upstream("http://127.0.0.1:1/b/"), "update configure"),
        (call("DELETE /{r}/upstream", ""), "delete"),
    ];
    mesh.check("pypi", &[upstream("http://127.0.0.1:1/a/")], &routes).await;

    // What the plugin derives needs no right: an upload replaces the pages, and a download is kept.
    let world = mesh.repository("pypi", &[upload("", &demo)]).await;
    let newer = Distribution::wheel("demo", "2.0", &[]);
    assert_eq!(mesh.send("create", &upload("", &newer), &world).await.0, 200);
    assert!(mesh.send("pull", &call("GET /{r}/simple/demo/", ""), &world).await.1.contains(&newer.file));
    let team = mesh.repository("pypi", &[upstream(&serve_index(&demo).await)]).await;
    let fetched = mesh.request("pull", &file("GET", ""), &team).send().await.unwrap();
    assert_eq!(fetched.bytes().await.unwrap(), demo.content);
    for part in ["demo.upstream", "upstream.index"] {
        let kept = format!("/v2/{team}/{part}/tags/list");
        let has_one = async || mesh.json(&kept).await["tags"].as_array().is_some_and(|tags| tags.len() == 1);
        wait::until("the download and the page are kept", has_one).await;
    }
    assert_eq!(mesh.tags(&team).await.len(), 3, "with the setting");
}

/// The URL of an index with one file of the project `demo`.
async fn serve_index(file: &Distribution) -> String {
    let hashes = json!({ "sha256": digest(&file.content).trim_start_matches("sha256:") });
    let files = json!([{ "filename": file.file, "url": "/file", "hashes": hashes }]);
    let page = json!({ "meta": { "api-version": "1.0" }, "name": "demo", "files": files }).to_string();
    let page = ([("content-type", "application/vnd.pypi.simple.v1+json")], page);
    let routes = axum::Router::new()
        .route("/demo/", axum::routing::get(page))
        .route("/file", axum::routing::get(file.content.clone()));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, routes).await });
    url
}
