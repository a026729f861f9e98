//! Mirrors of third-party repositories, whose servers do not always work.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use gossamer_tests::files::{Fault, FileServer};
use gossamer_tests::mesh::TestMesh;
use gossamer_tests::process::Process;
use gossamer_tests::rpms::{Dnf, Packager, Rpm};
use gossamer_tests::tool;
use md5::{Digest as _, Md5};
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};

use super::{ask_about, mesh_with, start_with};

const REPO: &str = "/artifacts/yum/mirror/epel/repo";

/// The upstreams of these tests are on the loopback interface, which mirrors may not reach by default.
const NEAR: &[(&str, &str)] = &[("GOSSAMER_EGRESS_ALLOW", "127.0.0.1")];

/// A directory that createrepo_c turns into a repository.
struct Origin {
    createrepo: PathBuf,
    directory: PathBuf,
}

// === impl Origin ===

impl Origin {
    fn find(directory: &Path) -> Option<Self> {
        let createrepo = tool::find("createrepo_c")?;
        std::fs::create_dir_all(directory.join("Packages")).unwrap();
        Some(Self { createrepo, directory: directory.to_owned() })
    }

    fn add(&self, rpm: &Rpm) {
        std::fs::write(self.path(rpm), &rpm.content).unwrap();
    }

    /// Changes a byte of a package, so that it no longer matches its metadata.
    fn damage(&self, rpm: &Rpm) {
        let mut content = rpm.content.clone();
        *content.last_mut().unwrap() ^= 1;
        std::fs::write(self.path(rpm), content).unwrap();
    }

    fn remove(&self, rpm: &Rpm) {
        std::fs::remove_file(self.path(rpm)).unwrap();
    }

    fn path(&self, rpm: &Rpm) -> PathBuf {
        self.directory.join("Packages").join(rpm.file())
    }

    fn publish(&self) {
        tool::run(Command::new(&self.createrepo).arg("--quiet").arg(&self.directory));
    }

    fn repomd(&self) -> PathBuf {
        self.directory.join("repodata/repomd.xml")
    }
}

async fn ask(mesh: &TestMesh, method: Method, path: &str, body: Value) -> (StatusCode, Value) {
    ask_about(mesh, "mirror/epel", (method, path), body).await
}

async fn create(mesh: &TestMesh, properties: Value) {
    let (status, answer) = ask(mesh, Method::POST, "", json!({ "properties": properties })).await;
    assert_eq!(status, StatusCode::OK, "{answer}");
}

async fn sync(mesh: &TestMesh) -> (StatusCode, Value) {
    ask(mesh, Method::GET, "/sync", json!({ "wait": true })).await
}

/// Runs a sync that must succeed, and returns the number of packages.
async fn synced(mesh: &TestMesh) -> u64 {
    let (status, answer) = sync(mesh).await;
    assert_eq!(status, StatusCode::OK, "{answer}");
    let (_, answer) = ask(mesh, Method::GET, "/sync:status", json!({})).await;
    let status = &answer["sync_status"];
    assert_eq!((&status["syncing"], &status["sync_error"]), (&json!(false), &json!("")), "{status}");
    assert_eq!(status["synced_packages"], status["total_packages"], "{status}");
    status["total_packages"].as_u64().unwrap()
}

async fn status_of(mesh: &TestMesh, path: &str) -> StatusCode {
    mesh.get(&format!("{REPO}/{path}")).await.status()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mirror_matches_its_upstream_byte_for_byte_and_follows_it() {
    let mesh = mesh_with(NEAR).await;
    let Some(origin) = Origin::find(&mesh.path("origin")) else { return };
    let (old, kept, new) = (Rpm::new("hello", "1.0"), Rpm::new("goodbye", "1.0"), Rpm::new("hello", "2.0"));
    origin.add(&old);
    origin.add(&kept);
    origin.publish();
    let server = FileServer::start(&origin.directory, Fault::None).await;
    create(&mesh, json!({ "mirror": true, "mirror_urls": [server.url()] })).await;
    assert_eq!(synced(&mesh).await, 2);

    origin.remove(&old);
    origin.add(&new);
    origin.publish();
    server.packages_asked_for();
    assert_eq!(synced(&mesh).await, 2);

    assert_eq!(server.packages_asked_for(), [format!("/Packages/{}", new.file())]);
    let repomd = mesh.get(&format!("{REPO}/repodata/repomd.xml")).await.bytes().await.unwrap();
    assert_eq!(repomd, std::fs::read(origin.repomd()).unwrap());
    assert_eq!(status_of(&mesh, &format!("Packages/{}", old.file())).await, StatusCode::NOT_FOUND);
    let put = mesh.request(Method::PUT, &format!("{REPO}/{}", old.file())).body(old.content);
    assert_eq!(put.send().await.unwrap().status(), StatusCode::BAD_REQUEST, "it takes no packages of others");
    let Some(dnf) = Dnf::find(&mesh.path("root"), &format!("{}{REPO}", mesh.base())) else { return };
    dnf.run(&["install", "hello", "goodbye"]);
    assert_eq!(dnf.installed("hello") + &dnf.installed("goodbye"), "hello 2.0\ngoodbye 1.0\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_servers_of_a_metalink_have_no_effect_if_one_is_good() {
    let mesh = mesh_with(NEAR).await;
    let Some(origin) = Origin::find(&mesh.path("origin")) else { return };
    for number in 0..12 {
        origin.add(&Rpm::new(&format!("p{number}"), "1.0"));
    }
    origin.publish();
    let faults = [Fault::BreaksOff, Fault::Corrupts, Fault::HasNoPackages, Fault::None];
    let mut urls = vec!["http://127.0.0.1:1".to_owned()]; // nothing listens there
    for fault in faults {
        urls.push(FileServer::start(&origin.directory, fault).await.url());
    }
    let urls = urls.iter().map(|url| format!("<url protocol=\"http\">{url}/repodata/repomd.xml</url>"));
    let digest = gossamer_sdk::Digest::sha256(&std::fs::read(origin.repomd()).unwrap()).hex();
    let metalink = format!(
        "<metalink xmlns=\"http://www.metalinker.org/\"><files><file name=\"repomd.xml\"><verification>\
         <hash type=\"sha256\">{digest}</hash></verification><resources>{}</resources></file></files></metalink>",
        urls.collect::<String>()
    );
    std::fs::write(origin.directory.join("metalink"), metalink).unwrap();
    let list = FileServer::start(&origin.directory, Fault::None).await;

    create(&mesh, json!({ "mirror": true, "mirror_urls": [format!("{}/metalink?repo=epel", list.url())] }))
        .await;
    assert_eq!(synced(&mesh).await, 12);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_sync_changes_nothing_and_the_next_one_continues_it() {
    let mesh = mesh_with(NEAR).await;
    let Some(origin) = Origin::find(&mesh.path("origin")) else { return };
    let (first, kept) = (Rpm::new("first", "1.0"), Rpm::new("kept", "1.0"));
    origin.add(&first);
    origin.add(&kept);
    origin.publish();
    let server = FileServer::start(&origin.directory, Fault::None).await;
    create(&mesh, json!({ "mirror": true, "mirror_urls": [server.url()] })).await;
    synced(&mesh).await;
    let before = mesh.get(&format!("{REPO}/repodata/repomd.xml")).await.bytes().await.unwrap();

    origin.remove(&first);
    let (rebuilt, second) = (Rpm::with("kept", "1.0", b"rebuilt\n".to_vec()), Rpm::new("second", "1.0"));
    origin.add(&rebuilt);
    origin.add(&second);
    origin.publish();
    origin.damage(&second);
    let (status, answer) = sync(&mesh).await;
    assert_eq!(status, StatusCode::BAD_REQUEST, "{answer}");
    assert!(answer["error"]["message"].as_str().unwrap().contains("checksum"), "{answer}");
    assert_eq!(mesh.get(&format!("{REPO}/repodata/repomd.xml")).await.bytes().await.unwrap(), before);
    assert_eq!(status_of(&mesh, &first.file()).await, StatusCode::OK);
    let served = async || mesh.get(&format!("{REPO}/{}", kept.file())).await.bytes().await.unwrap();
    assert_eq!(served().await, kept.content, "metadata and packages belong together");

    origin.add(&second);
    assert_eq!(synced(&mesh).await, 2);
    assert_eq!(served().await, rebuilt.content);
    assert_eq!(status_of(&mesh, &first.file()).await, StatusCode::NOT_FOUND);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sync_reverts_what_others_have_pushed_to_a_mirror() {
    let mesh = mesh_with(NEAR).await;
    let Some(origin) = Origin::find(&mesh.path("origin")) else { return };
    let (upstream, pushed) = (Rpm::new("hello", "1.0"), Rpm::with("hello", "1.0", b"another\n".to_vec()));
    origin.add(&upstream);
    origin.publish();
    let server = FileServer::start(&origin.directory, Fault::None).await;
    create(&mesh, json!({ "mirror": true, "mirror_urls": [server.url()] })).await;
    assert_eq!(synced(&mesh).await, 1);

    let packages = "artifacts/yum/mirror/epel/packages";
    let tag = hex::encode(Md5::digest(pushed.file()));
    let known = mesh.get(&format!("/v2/{packages}/manifests/{tag}")).await.bytes().await.unwrap();
    let manifest = mesh.push(packages, &tag, &pushed.artifact()).await;
    mesh.until("the plugin has skipped it", async || {
        let (_, answer) = ask(&mesh, Method::GET, "/logs", json!({})).await;
        answer["logs"].as_array().is_some_and(|logs| !logs.is_empty())
    })
    .await;
    let manifest = format!("/v2/{packages}/manifests/{manifest}");
    assert_eq!(mesh.get(&manifest).await.status(), StatusCode::OK);
    // The upstream's package stays even if somebody has given it another tag.
    let put = mesh.request(Method::PUT, &format!("/v2/{packages}/manifests/latest")).body(known);
    let put = put.header("content-type", "application/vnd.oci.image.manifest.v1+json");
    assert_eq!(put.send().await.unwrap().status(), StatusCode::CREATED);

    assert_eq!(synced(&mesh).await, 1);
    let served = mesh.get(&format!("{REPO}/{}", upstream.file())).await.bytes().await.unwrap();
    assert_eq!(served, upstream.content);
    assert_eq!(mesh.get(&manifest).await.status(), StatusCode::NOT_FOUND, "it takes no space either");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repository_that_is_no_longer_a_mirror_is_not_synced_to_the_end() {
    let mesh = mesh_with(NEAR).await;
    let Some(origin) = Origin::find(&mesh.path("origin")) else { return };
    origin.add(&Rpm::new("hello", "1.0"));
    origin.publish();
    let server = FileServer::start(&origin.directory, Fault::None).await;
    create(&mesh, json!({ "mirror": true, "mirror_urls": [server.url()] })).await;
    assert_eq!(synced(&mesh).await, 1);

    origin.add(&Rpm::new("hello", "2.0"));
    origin.publish();
    server.set_fault(Fault::Stalls);
    let deletion = async || ask(&mesh, Method::DELETE, "", json!({})).await.0;
    assert_eq!(ask(&mesh, Method::GET, "/sync", json!({})).await.0, StatusCode::OK);
    assert_eq!(deletion().await, StatusCode::CONFLICT, "it is being synced");
    let change = json!({ "properties": { "mirror": false } });
    assert_eq!(ask(&mesh, Method::PUT, "", change).await.0, StatusCode::OK);
    // At its end, the sync would remove what others have pushed since.
    mesh.until("the sync has ended", async || deletion().await == StatusCode::BAD_REQUEST).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mirror_with_a_key_takes_only_what_that_key_signed() {
    let mesh = mesh_with(NEAR).await;
    let Some(origin) = Origin::find(&mesh.path("origin")) else { return };
    let Some(packager) = Packager::find(&mesh.path("packager")) else { return };
    origin.add(&packager.sign(Rpm::new("hello", "1.0")));
    origin.publish();
    let server = FileServer::start(&origin.directory, Fault::None).await;
    let key = BASE64.encode(packager.public_key());
    create(&mesh, json!({ "mirror": true, "mirror_urls": [server.url()], "gpg_key": key })).await;
    assert_eq!(synced(&mesh).await, 1);

    origin.add(&Rpm::new("goodbye", "1.0"));
    origin.publish();
    let (status, answer) = sync(&mesh).await;
    assert_eq!(status, StatusCode::BAD_REQUEST, "{answer}");
    assert!(answer["error"]["message"].as_str().unwrap().contains("not signed"), "{answer}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upstream_that_signed_its_metadata_must_continue_to_unless_configured_otherwise() {
    let mesh = mesh_with(NEAR).await;
    let Some(origin) = Origin::find(&mesh.path("origin")) else { return };
    let Some(packager) = Packager::find(&mesh.path("packager")) else { return };
    origin.add(&packager.sign(Rpm::new("hello", "1.0")));
    origin.publish();
    let server = FileServer::start(&origin.directory, Fault::None).await;
    let key = BASE64.encode(packager.public_key());
    create(&mesh, json!({ "mirror": true, "mirror_urls": [server.url()], "gpg_key": key })).await;
    assert_eq!(synced(&mesh).await, 1, "it need not have begun to");

    let signature = origin.directory.join("repodata/repomd.xml.asc");
    packager.sign_document(&origin.repomd(), &signature);
    assert_eq!(synced(&mesh).await, 1);
    std::fs::remove_file(signature).unwrap();
    let (status, answer) = sync(&mesh).await;
    assert_eq!(status, StatusCode::BAD_REQUEST, "{answer}");
    assert!(answer["error"]["message"].as_str().unwrap().contains("signed_metadata"), "{answer}");

    let properties = json!({ "properties": { "signed_metadata": false } });
    let (status, answer) = ask(&mesh, Method::PUT, "", properties).await;
    assert_eq!(status, StatusCode::OK, "{answer}");
    assert_eq!(synced(&mesh).await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mirror_cannot_reach_internal_addresses_of_the_plugin() {
    let mesh = mesh_with(&[]).await;
    let url = format!("{}/artifacts/yum/secret/repo", mesh.base());
    create(&mesh, json!({ "mirror": true, "mirror_urls": [url] })).await;
    let (status, answer) = sync(&mesh).await;
    assert_eq!(status, StatusCode::BAD_REQUEST, "{answer}");
    assert!(answer["error"]["message"].as_str().unwrap().contains("loopback"), "{answer}");
}

/// Runs `repo set` on the mirror, and returns what it prints.
fn set(mesh: &TestMesh, flags: &str) -> String {
    tool::run(mesh.command().args(["repo", "set", "yum/mirror/epel"]).args(flags.split(' ')))
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_line_creates_syncs_and_shows_a_mirror() {
    let mesh = mesh_with(NEAR).await;
    let Some(origin) = Origin::find(&mesh.path("origin")) else { return };
    origin.add(&Rpm::new("hello", "1.0"));
    origin.publish();
    let server = FileServer::start(&origin.directory, Fault::None).await;
    let run = |arguments: &[&str]| tool::run(mesh.command().arg("yum").args(arguments));

    let unknown = tool::output(mesh.command().args(["yum", "status", "mirror/epel"]));
    assert_eq!(unknown.status.code(), Some(3));
    set(&mesh, &format!("--upstream {}/ --upstream-allow 127.0.0.1", server.url()));
    assert!(run(&["status", "mirror/epel"]).contains("Never synced"));
    assert!(run(&["sync", "mirror/epel"]).starts_with("Synced 1 packages"));

    assert!(run(&["status", "mirror/epel"]).starts_with("Synced 1 packages"));

    // A scheduled mirror is synced at once, without a request.
    origin.add(&Rpm::new("goodbye", "1.0"));
    origin.publish();
    set(&mesh, "--refresh 1h");
    mesh.until("the second package is there, too", async || {
        let status = run(&["--output", "json", "status", "mirror/epel"]);
        serde_json::from_str::<Value>(&status).unwrap()["synced_packages"] == 2
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_line_changes_every_setting() {
    let mesh = mesh_with(NEAR).await;
    let Some(packager) = Packager::find(&mesh.path("packager")) else { return };
    let key = BASE64.encode(packager.public_key());
    let settings = async |flags: &str| {
        set(&mesh, flags);
        ask_about(&mesh, "mirror/epel", (Method::GET, ""), json!({})).await.1["properties"].take()
    };

    let upstream = "--upstream http://127.0.0.1:1/epel/ --upstream-allow 127.0.0.1";
    let mirror = settings(&format!("{upstream} --option gpg_key={key} --option signed_metadata=true")).await;
    assert_eq!((&mirror["mirror"], &mirror["signed_metadata"]), (&json!(true), &json!(true)), "{mirror}");
    assert_eq!(mirror["gpg_key"], key);
    assert!(
        tool::run(mesh.command().args(["repo", "show", "yum/mirror/epel"])).contains("http://127.0.0.1:1")
    );

    assert_eq!(settings("--option signed_metadata=false").await["signed_metadata"], false);
    assert_eq!(settings("--option signed_metadata --remove").await.get("signed_metadata"), None);
    let scheduled = settings("--refresh 1h").await;
    assert_eq!(scheduled["sync_every_seconds"], 3600);
    assert_eq!(scheduled["mirror_urls"], json!(["http://127.0.0.1:1/epel/"]), "the rest stays");
    set(&mesh, "--option gpg_key --remove");
    let hosted = settings("--no-upstream --refresh 0 --option compression=zstd").await;
    assert_eq!((&hosted["mirror"], &hosted["gpg_key"]), (&json!(false), &json!("")), "{hosted}");
    assert_eq!((&hosted["sync_every_seconds"], &hosted["compression"]), (&json!(0), &json!("zstd")));
}

/// The owner of a mirror ends in the middle of a sync that somebody waits for.
async fn change_the_owner_during_a_sync(end: impl FnOnce(&mut Process)) {
    let mut mesh = mesh_with(NEAR).await;
    start_with(&mut mesh, "yum-2", NEAR).await;
    let Some(origin) = Origin::find(&mesh.path("origin")) else { return };
    origin.add(&Rpm::new("hello", "1.0"));
    origin.publish();
    let server = FileServer::start(&origin.directory, Fault::None).await;
    create(&mesh, json!({ "mirror": true, "mirror_urls": [server.url()] })).await;
    assert_eq!(synced(&mesh).await, 1);
    origin.add(&Rpm::new("goodbye", "1.0"));
    origin.publish();

    server.packages_asked_for();
    server.set_fault(Fault::Stalls);
    let mut sync = mesh.command();
    let sync = sync.args(["yum", "sync", "mirror/epel"]).stdout(Stdio::piped()).stderr(Stdio::piped());
    let sync = sync.spawn().unwrap();
    mesh.until("the download has begun", async || !server.packages_asked_for().is_empty()).await;
    let is_owner = mesh.process("yum-1").logged().contains("Mirroring");
    end(mesh.process(if is_owner { "yum-1" } else { "yum-2" }));

    mesh.until("the next owner continues the sync", async || !server.packages_asked_for().is_empty()).await;
    let (_, answer) = ask(&mesh, Method::GET, "/sync:status", json!({})).await;
    let status = &answer["sync_status"];
    assert_eq!((&status["syncing"], &status["total_packages"]), (&json!(true), &json!(2)), "{answer}");
    assert_ne!(status["success_time"], "", "clients have had content all the time");
    server.set_fault(Fault::None);
    let output = sync.wait_with_output().unwrap();
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(said.starts_with("Synced 2 packages"), "{said}{}", String::from_utf8_lossy(&output.stderr));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sync_continues_at_the_next_owner_if_its_owner_stops() {
    change_the_owner_during_a_sync(|owner| assert!(owner.stop().success())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sync_continues_at_the_next_owner_if_its_owner_dies() {
    change_the_owner_during_a_sync(Process::kill).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_call_that_waits_for_a_sync_is_answered_by_the_next_owner() {
    let mut mesh = mesh_with(NEAR).await;
    start_with(&mut mesh, "yum-2", NEAR).await;
    let Some(origin) = Origin::find(&mesh.path("origin")) else { return };
    origin.add(&Rpm::new("hello", "1.0"));
    origin.publish();
    let server = FileServer::start(&origin.directory, Fault::Stalls).await;
    create(&mesh, json!({ "mirror": true, "mirror_urls": [server.url()] })).await;
    let call = json!({ "repository": "artifacts/yum/mirror/epel", "wait": true });
    let call =
        tokio::spawn(mesh.request(Method::GET, "/artifacts/yum/api/v1/repository/sync").json(&call).send());
    mesh.until("the download has begun", async || !server.packages_asked_for().is_empty()).await;
    let is_owner = mesh.process("yum-1").logged().contains("Mirroring");
    assert!(mesh.process(if is_owner { "yum-1" } else { "yum-2" }).stop().success());
    mesh.until("the next owner downloads", async || !server.packages_asked_for().is_empty()).await;
    server.set_fault(Fault::None);
    let answer = call.await.unwrap().unwrap();
    assert_eq!(answer.status(), StatusCode::OK, "{:?}", answer.text().await);
}
