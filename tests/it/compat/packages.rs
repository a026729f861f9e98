//! The recording of 0.2.0, with what that release was the first to store: package formats, access tokens, counts of
//! downloads, paused jobs, and the revisions that have served under an agent.

use std::fs;
use std::process::Command;

use gossamer_test_stores::Postgres;
use gossamer_tests::{oci, tool, wait};
use reqwest::{Client, Response};
use serde_json::{Value, json};

use super::recording::{R1C2FE342, Recording};
use super::{KEEP_UPLOADS, additions, on_postgres, opens_whole};

#[tokio::test(flavor = "multi_thread")]
async fn a_mesh_of_0_2_0_on_sqlite_and_files_opens_whole() {
    let mesh = Recording::unpack(R1C2FE342, "sqlite");
    let _processes = opens_whole(&mesh, &format!("registry.{KEEP_UPLOADS}\n")).await;
    goes_on(&mesh).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mesh_of_0_2_0_on_postgresql_and_a_bucket_opens_whole() {
    let Some(postgres) = Postgres::shared() else { return };
    let (mesh, _, _s3, stores) = on_postgres(R1C2FE342, postgres);
    let _processes = opens_whole(&mesh, &stores).await;
    goes_on(&mesh).await;
}

/// Only the core is asked. The plugins answer from the same data, as the tests above show.
#[tokio::test(flavor = "multi_thread")]
async fn the_backups_that_0_2_0_made_are_verified_and_restored_whole() {
    for name in ["sqlite", "postgres"] {
        let mesh = Recording::unpack(R1C2FE342, name);
        fs::remove_dir_all(mesh.path("core-1")).unwrap();
        mesh.run("verify backup");
        mesh.run("restore backup --config core-1.toml");
        mesh.run("backup backup --config core-1.toml --keep 2");
        let _core = mesh.start_core("");
        mesh.assert_same_answers_of_core().await;
        downloads_are_still_counted(&mesh).await;
    }
}

#[tokio::test]
async fn access_tokens_of_0_2_0_keep_their_owners_and_their_scopes() {
    let mesh = Recording::unpack(R1C2FE342, "sqlite");
    let host = Recording::unpack(R1C2FE342, "host");
    mesh.write("core-1.toml", &mesh.read("core-1.toml").replace("\"open\"", "\"private\""));
    let rule = r#"{ principals = ["group/dev", "robot/ci"], repositories = ["**"], actions = ["*"] }"#;
    let accounts = host.path("accounts");
    let _core = mesh.start_core(&format!("access.accounts = {accounts:?}\naccess.rules = [{rule}]\n"));

    let client = Client::new();
    let inside = mesh.url("/v2/artifacts/npm/team/files/tags/list");
    let outside = mesh.url("/v2/team/app/tags/list");
    let upload = mesh.url("/v2/artifacts/npm/team/files/blobs/uploads/");
    for (name, owner) in [("of-admin", "admin"), ("of-ann", "user/ann"), ("of-robot", "robot/ci")] {
        let token = mesh.read(&format!("access-tokens/{name}"));
        let token = token.trim();
        let session = client.get(mesh.url("/api/v1/session")).bearer_auth(token).send().await.unwrap();
        assert_eq!(json_of(session).await["access_token"]["owner"], owner);
        for (request, status) in
            [(client.get(&inside), 200), (client.get(&outside), 403), (client.post(&upload), 403)]
        {
            let answer = request.bearer_auth(token).send().await.unwrap();
            assert_eq!(answer.status(), status, "{name}: {}", answer.url());
        }
    }
    let revoked = client.get(&inside).bearer_auth(mesh.read("access-tokens/revoked").trim());
    assert_eq!(revoked.send().await.unwrap().status(), 401);
}

/// The configuration names another manifest, but until a core says that nothing is pinned, the agent wants the old one.
#[tokio::test]
async fn an_agent_of_0_2_0_keeps_the_revision_that_has_served() {
    let mesh = Recording::unpack(R1C2FE342, "sqlite");
    let recorded = mesh.read("agent/runs/served");
    let served: Value = serde_json::from_str(&recorded).unwrap();
    let revision = served["pypi"]["revision"].as_str().unwrap();

    // Confinement is a part of the revision, and that release had none by default.
    mesh.write("agent.toml", &format!("confine = false\n{}", mesh.read("agent.toml")));
    let mut agent = mesh.start("agent --config agent.toml");
    let status = || mesh.json("agent --config agent.toml status")["processes"][0].clone();
    wait::until("the agent reports its process", async || !status().is_null()).await;
    assert_eq!(status()["wanted"], revision);
    assert!(agent.stop().success());
    assert_eq!(mesh.read("agent/runs/served"), recorded);
}

pub(super) async fn goes_on(mesh: &Recording) {
    downloads_are_still_counted(mesh).await;
    refusals_still_hold(mesh).await;
    yanks_and_tags_can_be_changed(mesh).await;
    the_suite_is_signed_anew(mesh).await;

    let _jobs = additions::goes_on(mesh).await;
    let project = json_of(get(mesh, "/artifacts/jobs/reports").await).await;
    let jobs = project["jobs"].as_array().unwrap();
    let paused: Vec<_> = jobs.iter().filter(|job| job["paused"] == true).map(|job| &job["name"]).collect();
    assert_eq!(paused, ["broken"]);
}

/// The release has counted 50, and a test adds only a few.
async fn downloads_are_still_counted(mesh: &Recording) {
    let artifact = json_of(get(mesh, "/api/v1/content/artifact?stored=team/app&tag=v1").await).await;
    assert!(artifact["downloads"].as_u64() > Some(50), "{artifact}");
}

async fn refusals_still_hold(mesh: &Recording) {
    let withheld = get(mesh, "/artifacts/npm/cautious/sample/-/sample-1.1.0.tgz").await;
    assert_eq!(withheld.status(), 403);
    // A name that is not reserved would get the failure of the upstream, which is away.
    assert_eq!(get(mesh, "/artifacts/npm/proxy/acme-ui").await.status(), 404);

    // Each jar has its version in it, so this one differs from the deleted and from the published one.
    let other = get(mesh, &jar("team", "1.1.0")).await.bytes().await.unwrap();
    for (repository, version, status) in
        [("team", "0.9.0", 409), ("team", "1.0.0", 409), ("frozen", "3.0.0", 409), ("team", "3.0.0", 201)]
    {
        let upload = Client::new().put(mesh.url(&jar(repository, version))).body(other.clone());
        assert_eq!(upload.send().await.unwrap().status(), status, "{repository} {version}");
    }
    // A new version is listed once it is whole.
    let pom = gossamer_test_stores::packages::pom("org.example", "sample", "3.0.0", "");
    let upload = Client::new().put(mesh.url(&jar("team", "3.0.0").replace(".jar", ".pom"))).body(pom);
    assert_eq!(upload.send().await.unwrap().status(), 201);
    let metadata = text(mesh, "/artifacts/maven/team/org/example/sample/maven-metadata.xml").await;
    assert!(metadata.contains("<version>1.0.0<") && metadata.contains("<version>3.0.0<"), "{metadata}");
}

fn jar(repository: &str, version: &str) -> String {
    format!("/artifacts/maven/{repository}/org/example/sample/{version}/sample-{version}.jar")
}

async fn yanks_and_tags_can_be_changed(mesh: &Recording) {
    let client = Client::new();
    let index = "/artifacts/cargo/team/index/sa/mp/sample";
    let yanked = text(mesh, index).await;
    assert!(yanked.contains(r#""yanked":true"#), "{yanked}");
    let unyank = client.put(mesh.url("/artifacts/cargo/team/api/v1/crates/sample/1.0.0/unyank"));
    unyank.send().await.unwrap().error_for_status().unwrap();
    assert_eq!(text(mesh, index).await, yanked.replace(r#""yanked":true"#, r#""yanked":false"#));

    let tags = "/artifacts/npm/team/-/package/sample/dist-tags";
    let tag = client.put(mesh.url(&format!("{tags}/stable"))).body(r#""1.1.0""#);
    tag.send().await.unwrap().error_for_status().unwrap();
    assert_eq!(json_of(get(mesh, tags).await).await, json!({ "latest": "1.1.0", "stable": "1.1.0" }));
}

/// A new instance signs a new edition. It does so with the recorded option, which adds riscv64.
async fn the_suite_is_signed_anew(mesh: &Recording) {
    let suite = "/artifacts/apt/team/dists/stable";
    let signed = text(mesh, &format!("{suite}/InRelease")).await;
    let list = text(mesh, &format!("{suite}/main/binary-riscv64/Packages")).await;
    let versions: Vec<_> = list.lines().filter_map(|line| line.strip_prefix("Version: ")).collect();
    assert_eq!(versions, ["1.0.0", "1.1.0"]);
    let digest = oci::digest(list.as_bytes());
    assert!(signed.contains(digest.trim_start_matches("sha256:")), "{signed}");

    let Some(gpgv) = tool::find("gpgv") else { return };
    mesh.write("InRelease", &signed);
    tool::run(Command::new(gpgv).arg("--keyring").args([mesh.path("apt.gpg"), mesh.path("InRelease")]));
}

pub(super) async fn get(mesh: &Recording, path: &str) -> Response {
    reqwest::get(mesh.url(path)).await.unwrap()
}

async fn text(mesh: &Recording, path: &str) -> String {
    get(mesh, path).await.error_for_status().unwrap().text().await.unwrap()
}

async fn json_of(answer: Response) -> Value {
    serde_json::from_slice(&answer.error_for_status().unwrap().bytes().await.unwrap()).unwrap()
}
