//! An orderly restart costs no error.

use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use gossamer_test_stores::{Postgres, S3};
use gossamer_tests::mesh::TestMesh;
use gossamer_tests::oci::{self, Artifact};
use gossamer_tests::process::Process;
use gossamer_tests::{ports, running, site, tool, wait};
use reqwest::{Client, Method, StatusCode};
use rustix::process::Signal;
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::task::JoinSet;

use super::formats::{APT, CARGO, Format, GEMS, GO, HELM, MAVEN, NPM, NUGET, PYPI, Upload, YUM};
use super::repository::Answer;
use crate::formats::manual::blocks;
use crate::{PROGRAMS, stores};

/// A usual run takes the first four. The others run on the same code as npm and apt.
const FORMATS: [&Format; 10] = [&PYPI, &YUM, &NPM, &APT, &CARGO, &GEMS, &GO, &HELM, &MAVEN, &NUGET];

/// Leaves the processors some time for the restarts.
const PAUSE: Duration = Duration::from_millis(500);

#[tokio::test(flavor = "multi_thread")]
async fn no_request_fails_while_each_process_is_restarted_in_turn() {
    // So many processes fill a small machine. Beside another test they would take each other for dead.
    running::alone();
    let (Some(postgres), Some(_)) = (Postgres::shared(), tool::find("nginx")) else { return };
    let s3 = S3::start();
    let mut mesh = TestMesh::start_with(PROGRAMS, &stores::shared(&postgres.database(), &s3)).await;
    mesh.start_further_core("second").await;
    let size = std::env::var("GOSSAMER_FORMATS").map_or(4, |text| text.parse().unwrap());
    let formats = &FORMATS[..size];
    let plugins = formats.iter().map(|format| format.name).chain(["static", "ostree", "mirror", "jobs"]);
    let instances = plugins.flat_map(|plugin| [1, 2].map(|number| (plugin, format!("{plugin}-{number}"))));
    for (plugin, instance) in instances.clone() {
        mesh.start_plugin(plugin, &instance).await;
    }
    let second = mesh.further_core("second").base();
    let (_nginx, url) = balancer(&mesh, &second);
    let is_over = Arc::new(AtomicBool::new(false));
    let mut clients = JoinSet::new();
    for format in formats {
        clients.spawn(publish_and_download(mesh.client().clone(), url.clone(), format, Arc::clone(&is_over)));
    }
    let project = concat!(env!("CARGO_MANIFEST_DIR"), "/../config/checks");
    let deployed = tool::output(mesh.command().args(["job", "deploy", project]));
    assert!(deployed.status.success(), "{deployed:?}");
    Answer::to(mesh.request(Method::POST, "/artifacts/jobs/checks/jobs/no_keys/pause")).await.ok();
    let mirror = json!({ "repository": "artifacts/mirror/team", "properties": {} });
    Answer::to(mesh.request(Method::POST, "/artifacts/mirror/api/v1/repository").json(&mirror)).await.ok();
    clients.spawn(use_the_others(mesh.client().clone(), url, Arc::clone(&is_over)));

    mesh.core().signal(Signal::TERM);
    mesh.eventually("/readyz?reads", StatusCode::SERVICE_UNAVAILABLE).await;
    assert_eq!(mesh.get("/v2/").await.status(), StatusCode::OK);
    assert!(mesh.core().wait().success());
    mesh.start_core();
    mesh.eventually("/readyz", StatusCode::OK).await;
    let count = instances.clone().count();
    until_listed(&mesh, &mesh.base(), count).await;
    assert!(mesh.further_core("second").process.stop().success());
    mesh.start_further_core("second").await;
    until_listed(&mesh, &second, count).await;
    for (plugin, instance) in instances {
        assert!(mesh.process(&instance).stop().success());
        mesh.restart_plugin(plugin, &instance).await;
        until_listed(&mesh, &second, count).await;
    }
    is_over.store(true, Ordering::Relaxed);
    assert!(clients.join_all().await.into_iter().all(|versions| versions > 1));
}

/// The manual's condition for the next restart: until a core lists an instance, it cannot send requests there.
async fn until_listed(mesh: &TestMesh, core: &str, count: usize) {
    let is_listed = async || {
        let listed = Answer::to(mesh.client().get(format!("{core}/api/v1/plugins"))).await.json();
        let plugins = listed["plugins"].as_array().unwrap();
        let instances = plugins.iter().flat_map(|plugin| plugin["instances"].as_array().unwrap());
        wait::equal(instances.filter(|instance| instance["state"] == "admitted").count(), count)
    };
    mesh.until(&format!("{core} lists all instances"), is_listed).await;
}

/// The manual's nginx without TLS, and its URL.
fn balancer(mesh: &TestMesh, second: &str) -> (Process, String) {
    let address = format!("127.0.0.1:{}", ports::reserve());
    let http = blocks("operating/reverse-proxy", "nginx")
        .replace("127.0.0.1:5000 ", &format!("{} ", mesh.registry()))
        .replace("127.0.0.1:5010 ", &format!("{} ", second.trim_start_matches("http://")))
        .replace("443 ssl", &address)
        .replace("ssl_certificate", "#");
    std::fs::write(mesh.path("nginx.conf"), site::nginx_config(&http)).unwrap();
    let mut command = Command::new(tool::find("nginx").unwrap());
    command.args(["-e", "stderr", "-p", ".", "-c", "nginx.conf"]).current_dir(mesh.path(""));
    let nginx = Process::start(&mut command, &mesh.path("nginx.log"));
    wait::blocking("nginx listens", || mesh.path("nginx.pid").exists());
    (nginx, format!("http://{address}"))
}

/// Returns the number of versions.
async fn publish_and_download(client: Client, url: String, format: &Format, is_over: Arc<AtomicBool>) -> u32 {
    let at = |path: &str| format!("{url}/artifacts/{}/team/{path}", format.name);
    let mut versions = 0;
    while !is_over.load(Ordering::Relaxed) {
        versions += 1;
        let version = format!("{}1.{versions}.0", format.version_prefix);
        let content = (format.content)(&version, "");
        let Upload { method, path, content_type, body } = (format.upload)(&version, content.clone());
        let upload = client.request(method, at(&path)).header("content-type", content_type).body(body);
        let answer = upload.send().await.unwrap();
        assert!(answer.status().is_success(), "{}", explained(&client, &url, answer).await);
        answer.bytes().await.unwrap();
        Answer::to(client.get(at(format.index))).await.ok();
        assert!(Answer::to(client.get(at(&(format.file)(&version)))).await.ok() == content);
        tokio::time::sleep(PAUSE).await;
    }
    versions
}

/// A failure with the record of its decision, which says why each instance did not take the request.
async fn explained(client: &Client, url: &str, answer: reqwest::Response) -> String {
    let id = answer.headers().get("gossamer-decision").map_or("", |id| id.to_str().unwrap());
    let record = Answer::to(client.get(format!("{url}/api/v1/decisions/{id}"))).await.body;
    let head = format!("{answer:?}");
    format!("{head}\n{}\n{}", answer.text().await.unwrap(), String::from_utf8_lossy(&record))
}

/// Images, plain files, and the calls that only an owner can answer. Returns the number of rounds.
async fn use_the_others(client: Client, url: String, is_over: Arc<AtomicBool>) -> u32 {
    let get = async |path: &str| Answer::to(client.get(format!("{url}/{path}"))).await;
    let mut rounds = 0;
    while !is_over.load(Ordering::Relaxed) {
        rounds += 1;
        let name = format!("round-{rounds}");
        oci::push(&client, &url, "team/app", &name, &Artifact::file(&name, name.clone())).await;
        get(&format!("v2/team/app/manifests/{name}")).await.ok();
        for place in ["static/team/file", "ostree/team/repo"] {
            let path = format!("artifacts/{place}/{name}");
            Answer::to(client.put(format!("{url}/{path}")).body(name.clone())).await.ok();
            assert!(get(&path).await.ok() == name.as_bytes());
        }
        get("artifacts/mirror/api/v1/repository/sync:status?repository=artifacts/mirror/team").await.ok();
        get("artifacts/jobs/checks").await.ok();
        tokio::time::sleep(PAUSE).await;
    }
    rounds
}

/// The plugin publishes an RPM in the background, for which it needs the core that is stopping.
#[tokio::test(flavor = "multi_thread")]
async fn the_only_core_lets_a_plugin_finish_an_upload() {
    let mut mesh = crate::core().await.plugin("yum").await;
    let Upload { path, body, .. } = (YUM.upload)("1.0", (YUM.content)("1.0", ""));
    let address = mesh.registry().to_owned();
    let (answer, mut request) = tokio::net::TcpStream::connect(&address).await.unwrap().into_split();
    let mut lines = BufReader::new(answer).lines();
    let headers = format!("Host: {address}\r\nExpect: 100-continue\r\nContent-Length: {}", body.len());
    request
        .write_all(format!("PUT /artifacts/yum/team/{path} HTTP/1.1\r\n{headers}\r\n\r\n").as_bytes())
        .await
        .unwrap();
    assert_eq!(lines.next_line().await.unwrap().unwrap(), "HTTP/1.1 100 Continue");
    mesh.core().signal(Signal::TERM);
    wait::blocking("the port is shut", || std::net::TcpStream::connect(&address).is_err());
    request.write_all(&body).await.unwrap();
    assert_eq!(lines.next_line().await.unwrap().unwrap(), "");
    assert_eq!(lines.next_line().await.unwrap().unwrap(), "HTTP/1.1 201 Created");
    assert!(mesh.core().wait().success());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_core_that_has_just_started_waits_for_a_plugin_that_it_has_not_heard_of_yet() {
    let mut mesh = crate::core().await.plugin("npm").await;
    mesh.until_announcement_is_stored().await;
    assert!(mesh.core().stop().success());
    mesh.process("npm-1").signal(Signal::STOP);
    mesh.start_core();
    let asking = mesh.request(Method::GET, "/artifacts/npm/team/absent").send();
    let resuming = async {
        tokio::time::sleep(PAUSE).await;
        mesh.process("npm-1").signal(Signal::CONT);
    };
    let (answer, ()) = tokio::join!(asking, resuming);
    assert_eq!(answer.unwrap().status(), StatusCode::NOT_FOUND);
}
