//! RPM repositories through the gateway, with dnf and createrepo_c.

mod mirrors;
mod owners;
mod signatures;

use std::path::Path;
use std::process::{Command, Stdio};

use gossamer_tests::mesh::TestMesh;
use gossamer_tests::oci::Artifact;
use gossamer_tests::rpms::{Dnf, Rpm};
use gossamer_tests::tool;
use md5::{Digest as _, Md5};
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};

use crate::core;

const EPEL: &str = "/artifacts/yum/epel/9/repo";

fn dnf(mesh: &TestMesh) -> Option<Dnf> {
    Dnf::find(&mesh.path("root"), &format!("{}{EPEL}", mesh.base()))
}

async fn put(mesh: &TestMesh, rpm: &Rpm) {
    mesh.put(&format!("{EPEL}/{}", rpm.file()), rpm.content.clone()).await;
}

/// Pushes a package in the same way as Beskar's command line.
async fn push(mesh: &TestMesh, rpm: &Rpm) {
    let tag = hex::encode(Md5::digest(rpm.file()));
    mesh.push("artifacts/yum/epel/9/packages", &tag, &rpm.artifact()).await;
}

/// A mesh whose yum plugin has these environment variables.
async fn mesh_with(variables: &[(&str, &str)]) -> TestMesh {
    let mut mesh = core().await;
    start_with(&mut mesh, "yum-1", variables).await;
    mesh
}

/// Starts an instance of the yum plugin with these environment variables.
async fn start_with(mesh: &mut TestMesh, instance: &str, variables: &[(&str, &str)]) {
    let token = mesh.token("yum", &["*"]).await;
    let mut command = mesh.command();
    command.args(["plugin", "run", "yum"]).envs(variables.iter().copied());
    mesh.spawn_plugin(command, instance, &token);
    mesh.until_routed("yum", instance).await;
}

/// Sends a request about `epel/9` to the management API.
async fn ask(mesh: &TestMesh, method: Method, path: &str, body: Value) -> (StatusCode, Value) {
    ask_about(mesh, "epel/9", (method, path), body).await
}

/// Sends a request to the management API as Beskar's clients do, with a JSON body for every method.
async fn ask_about(
    mesh: &TestMesh,
    repository: &str,
    (method, path): (Method, &str),
    mut body: Value,
) -> (StatusCode, Value) {
    body["repository"] = json!(format!("artifacts/yum/{repository}"));
    let request = mesh.request(method, &format!("/artifacts/yum/api/v1/repository{path}"));
    let answer = request.json(&body).send().await.unwrap();
    (answer.status(), answer.json().await.unwrap())
}

async fn files(mesh: &TestMesh) -> Vec<String> {
    let (status, list) = ask(mesh, Method::GET, "/package:list", json!({})).await;
    assert_eq!(status, StatusCode::OK, "{list}");
    let packages = list["repository_packages"].as_array().unwrap();
    let text = |package: &Value, key: &str| package[key].as_str().unwrap().to_owned();
    let file = |package| format!("{}-{}", text(package, "name"), text(package, "version"));
    packages.iter().map(file).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn dnf_installs_what_was_put_and_sees_the_next_version() {
    let mesh = core().await.plugin("yum").await;
    let Some(dnf) = dnf(&mesh) else { return };

    put(&mesh, &Rpm::new("hello", "1.0")).await;
    dnf.run(&["install", "hello"]);
    assert_eq!(dnf.installed("hello"), "hello 1.0\n");

    put(&mesh, &Rpm::new("hello", "2.0")).await;
    dnf.run(&["upgrade", "--refresh"]);
    assert_eq!(dnf.installed("hello"), "hello 2.0\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn dnf_installs_what_beskars_clients_pushed_even_if_the_plugin_dies_in_between() {
    let mut mesh = core().await.plugin("yum").await;
    let Some(dnf) = dnf(&mesh) else { return };
    for rpm in [Rpm::new("hello", "1.0"), Rpm::new("goodbye", "1.0")] {
        push(&mesh, &rpm).await;
    }
    mesh.until("both are published", async || {
        let found = dnf.output(&["repoquery", "--refresh", "hello", "goodbye"]).stdout;
        String::from_utf8_lossy(&found).matches("-0:1.0-").count() == 2
    })
    .await;

    mesh.process("yum-1").kill();
    dnf.run(&["install", "--refresh", "hello", "goodbye"]);

    assert_eq!(dnf.installed("hello") + &dnf.installed("goodbye"), "hello 1.0\ngoodbye 1.0\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dnf_transaction_succeeds_even_if_the_plugin_dies_during_it() {
    let mut mesh = core().await.plugin("yum").await;
    let Some(dnf) = dnf(&mesh) else { return };
    // Some 4 MiB that cannot be compressed further, at 1 MiB/s: enough time to interrupt the download.
    let data: String =
        (0..260_000_u32).map(|number| hex::encode(Md5::digest(number.to_be_bytes()))).collect();
    put(&mesh, &Rpm::with("large", "1.0", data.clone().into_bytes())).await;
    put(&mesh, &Rpm::new("hello", "1.0")).await;
    let dnf = dnf.with(&["throttle=1M"]);
    let mut install = dnf.command(&["install", "large", "hello"]);
    let install = install.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    mesh.until("the download has begun", async || {
        let mut find = Command::new("find"); // fails until dnf has created the directory
        !tool::output(find.arg(mesh.path("root")).args(["-name", "large*.rpm"])).stdout.is_empty()
    })
    .await;

    mesh.process("yum-1").kill();

    let output = install.wait_with_output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert_eq!(dnf.installed("hello"), "hello 1.0\n");
    assert!(dnf.installed("large") == data);
}

/// Pushes additional metadata in the way that `beskarctl yum push-metadata` is meant to, and waits until clients find
/// it.
async fn push_metadata(mesh: &TestMesh, (kind, known_as): (&str, &str), content: &str) {
    let layer_type = format!("application/vnd.ciq.rpm.repomd.extra.v1.{kind}");
    let artifact = Artifact {
        config_type: "application/vnd.ciq.rpm.repomd.extra.v1.config+xml",
        layer_type: layer_type.leak(),
        title: format!("{kind}.xml"),
        content: content.as_bytes().to_vec(),
    };
    mesh.push("artifacts/yum/epel/9/repodata", kind, &artifact).await;
    mesh.until(&format!("repomd.xml names {kind}"), async || {
        let repomd = mesh.get(&format!("{EPEL}/repodata/repomd.xml")).await.text().await.unwrap();
        repomd.contains(&format!("<data type=\"{known_as}\">"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn dnf_knows_groups_and_advisories_that_were_pushed_and_reads_zstd() {
    let mesh = core().await.plugin("yum").await;
    let Some(dnf) = dnf(&mesh) else { return };
    let (status, answer) =
        ask(&mesh, Method::POST, "", json!({ "properties": { "compression": "zstd" } })).await;
    assert_eq!(status, StatusCode::OK, "{answer}");
    put(&mesh, &Rpm::new("hello", "1.0")).await;
    let comps = "<comps><group><id>greetings</id><name>Greetings</name><uservisible>true</uservisible><packagelist>\
        <packagereq type=\"mandatory\">hello</packagereq></packagelist></group></comps>";
    push_metadata(&mesh, ("comps", "group"), comps).await;
    dnf.run(&["install", "@greetings"]);
    assert_eq!(dnf.installed("hello"), "hello 1.0\n");

    put(&mesh, &Rpm::new("hello", "2.0")).await;
    let advisory = "<updates><update from=\"t\" status=\"final\" type=\"security\" version=\"1\"><id>MESH-7</id>\
        <title>hello</title><issued date=\"2024-01-01 00:00:00\"/><pkglist><collection short=\"x\"><name>x</name>\
        <package name=\"hello\" version=\"2.0\" release=\"1\" epoch=\"0\" arch=\"noarch\" src=\"hello.src.rpm\">\
        <filename>hello-2.0-1.noarch.rpm</filename></package></collection></pkglist></update></updates>";
    push_metadata(&mesh, ("updateinfo", "updateinfo"), advisory).await;
    let advisories = dnf.run(&["updateinfo", "list", "--refresh"]);
    assert!(advisories.contains("MESH-7"), "{advisories}");
    let repomd = mesh.get(&format!("{EPEL}/repodata/repomd.xml")).await.text().await.unwrap();
    assert!(repomd.contains("-primary.xml.zst"), "{repomd}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_package_pushed_again_is_listed_once_and_a_deleted_one_is_gone() {
    let mesh = core().await.plugin("yum").await;
    let (hello, goodbye) = (Rpm::new("hello", "1.0"), Rpm::new("goodbye", "1.0"));
    for rpm in [&hello, &goodbye, &hello, &hello] {
        put(&mesh, rpm).await;
        push(&mesh, rpm).await;
    }
    assert_eq!(files(&mesh).await, ["goodbye-1.0", "hello-1.0"]);

    let path = format!("{EPEL}/{}", hello.file());
    let deleted = mesh.request(Method::DELETE, &path).send().await.unwrap();
    assert_eq!(deleted.status(), StatusCode::NO_CONTENT);
    assert_eq!(mesh.get(&path).await.status(), StatusCode::NOT_FOUND);
    assert_eq!(files(&mesh).await, ["goodbye-1.0"]);

    let (status, _) = ask(&mesh, Method::DELETE, "", json!({ "delete_packages": false })).await;
    assert_eq!(status, StatusCode::BAD_REQUEST);
    let (status, _) = ask(&mesh, Method::DELETE, "", json!({ "delete_packages": true })).await;
    assert_eq!(status, StatusCode::OK);
    assert_eq!(mesh.get(&format!("{EPEL}/repodata/repomd.xml")).await.status(), StatusCode::NOT_FOUND);
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_packages_are_refused_and_change_nothing() {
    let mesh = core().await.plugin("yum").await;
    let hello = Rpm::new("hello", "1.0");
    let truncated = hello.content[..600].to_vec();
    for (name, content) in [
        ("hello-1.0-1.noarch.rpm", b"<html>an error page</html>".to_vec()),
        ("hello-1.0-1.noarch.rpm", Vec::new()),
        ("hello-1.0-1.noarch.rpm", truncated),
        ("hello world.rpm", hello.content),
    ] {
        let path = format!("{EPEL}/{}", name.replace(' ', "%20"));
        let refused = mesh.request(Method::PUT, &path).body(content).send().await.unwrap();
        assert_eq!(refused.status(), StatusCode::BAD_REQUEST, "{name}");
    }
    assert!(files(&mesh).await.is_empty());
}

/// Downloads `repomd.xml` and the files that it lists to `place`.
async fn download_metadata(mesh: &TestMesh, place: &Path) {
    std::fs::create_dir_all(place.join("repodata")).unwrap();
    let repomd = mesh.get(&format!("{EPEL}/repodata/repomd.xml")).await.text().await.unwrap();
    for part in repomd.split("href=\"").skip(1) {
        let (path, _) = part.split_once('"').unwrap();
        let content = mesh.get(&format!("{EPEL}/{path}")).await;
        assert_eq!(content.status(), StatusCode::OK, "{path}");
        std::fs::write(place.join(path), content.bytes().await.unwrap()).unwrap();
    }
    std::fs::write(place.join("repodata/repomd.xml"), repomd).unwrap();
}

/// The package elements of a list, sorted, without the modification times of files.
fn elements(repository: &Path, list: &str) -> Vec<String> {
    let files = std::fs::read_dir(repository.join("repodata")).unwrap().map(|file| file.unwrap().path());
    let suffix = format!("-{list}.xml.gz");
    let file = files.into_iter().find(|file| file.to_string_lossy().ends_with(&suffix)).unwrap();
    let text = tool::run(Command::new("zcat").arg(file));
    let untimed = |element: &str| {
        let lines = element.lines().map(|line| match line.split_once("<time file=\"") {
            Some((_, rest)) => rest.split_once('"').unwrap().1.to_owned(),
            None => line.to_owned(),
        });
        lines.collect::<Vec<_>>().join("\n")
    };
    let packages = text.split("<package ").skip(1).map(|rest| rest.split_once("</package>").unwrap().0);
    let mut elements: Vec<_> = packages.map(untimed).collect();
    elements.sort();
    elements
}

#[tokio::test(flavor = "multi_thread")]
async fn the_metadata_is_what_createrepo_writes_and_reads() {
    let Some(createrepo) = tool::find("createrepo_c") else { return };
    let mesh = core().await.plugin("yum").await;
    let (ours, theirs) = (mesh.path("ours"), mesh.path("theirs"));
    for number in 0..30 {
        let rpm = Rpm::new(&format!("p{number}"), "1.0");
        put(&mesh, &rpm).await;
        std::fs::create_dir_all(theirs.join("Packages/p")).unwrap();
        std::fs::write(theirs.join("Packages/p").join(rpm.file()), &rpm.content).unwrap();
    }
    download_metadata(&mesh, &ours).await;
    let run = |arguments: &[&str], place: &Path| {
        tool::run(Command::new(&createrepo).args(["--no-database"]).args(arguments).arg(place))
    };
    run(&["--quiet"], &theirs);

    for list in ["primary", "filelists", "other"] {
        assert_eq!(elements(&ours, list), elements(&theirs, list), "{list}");
    }
    // createrepo_c reuses every package from our metadata, so it has read and understood all of it.
    std::os::unix::fs::symlink(theirs.join("Packages"), ours.join("Packages")).unwrap();
    let updated = tool::output(
        Command::new(&createrepo).args(["--no-database", "--update", "--skip-stat", "--verbose"]).arg(&ours),
    );
    let said = String::from_utf8_lossy(&updated.stderr) + String::from_utf8_lossy(&updated.stdout);
    assert_eq!(said.matches("CACHE HIT").count(), 30, "{said}");
}
