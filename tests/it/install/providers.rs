//! Plugins from buckets, git repositories and web servers that ask for credentials.

use std::fs;
use std::path::Path;
use std::process::Command;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use gossamer_test_stores::{Fault, S3};
use gossamer_tests::tool;

use super::server::Server;
use super::{Machine, archive, read};

#[tokio::test(flavor = "multi_thread")]
async fn buckets_are_read_with_a_service_account_that_is_never_shown() {
    let s3 = S3::start();
    fs::create_dir(s3.bucket().join("etl")).unwrap();
    fs::write(s3.bucket().join("etl/bq.tar.gz"), archive(&[("bq", b"from s3")])).unwrap();
    let account = format!(
        "[default]\naws_access_key_id = {}\naws_secret_access_key = {}\n",
        S3::ACCESS_KEY,
        S3::SECRET_KEY
    );
    let machine = Machine::new();
    let provider = |account: &str| {
        let (bucket, url) = (S3::BUCKET, s3.endpoint());
        format!("type: s3, bucket: {bucket}, url: '{url}', service_account: {account}")
    };
    machine.configure(&provider(&BASE64.encode(&account)), "path: etl/bq.tar.gz");
    let said = machine.run(&["install"]);
    assert!(said.contains("s3://artifacts/etl/bq.tar.gz"), "{said}");
    assert_eq!(read(&machine.installed("bq", "bq")), "from s3");
    let lock = read(&machine.path("plugins.lock"));
    assert!(!lock.contains(S3::SECRET_KEY) && !lock.contains(S3::ACCESS_KEY));

    let stranger = Machine::new();
    stranger
        .configure(&provider(&BASE64.encode(account.replace("a-secret", "another"))), "path: etl/bq.tar.gz");
    let said = stranger.fails(&["install"], 4);
    assert!(said.contains("service_account") && !said.contains("another"), "{said}");
}

#[test]
fn a_bucket_that_the_environment_describes_is_read_in_spite_of_broken_connections() {
    let (s3, machine, content) = (S3::start(), Machine::new(), "0123456".repeat(1_000));
    fs::write(s3.bucket().join("bq"), &content).unwrap();
    s3.misbehave(|_| Some(Fault::CutAfter(1_500)));
    machine.configure(&format!("type: s3, bucket: {}, service_account: ambient", S3::BUCKET), "path: bq");
    tool::run(machine.command(&["install"]).envs([
        ("AWS_ENDPOINT_URL_S3", s3.endpoint().as_str()),
        ("AWS_ALLOW_HTTP", "true"),
        ("AWS_ACCESS_KEY_ID", S3::ACCESS_KEY),
        ("AWS_SECRET_ACCESS_KEY", S3::SECRET_KEY),
    ]));
    assert_eq!(read(&machine.installed("bq", "bq")), content);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_google_bucket_is_read_with_its_json_key() {
    let server = Server::start().await;
    server.offer("plugins/bq", b"from gcs".to_vec());
    let key = serde_json::json!({
        "disable_oauth": true, "client_email": "", "private_key": "", "private_key_id": "",
    });
    let machine = Machine::new();
    fs::write(machine.path("key.json"), key.to_string()).unwrap();
    let provider =
        format!("type: gcs, bucket: plugins, url: '{}', service_account: 'file:key.json'", server.url());
    machine.configure(&provider, "path: bq");
    machine.run(&["install"]);
    assert_eq!(read(&machine.installed("bq", "bq")), "from gcs");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_web_server_gets_the_token_that_the_environment_has() {
    let server = Server::start().await;
    server.offer("bq", b"x".to_vec());
    let machine = Machine::new();
    machine.configure(&format!("type: url, url: '{}', auth: 'env:PLUGINS_TOKEN'", server.url()), "path: bq");
    assert!(machine.fails(&["install"], 1).contains("PLUGINS_TOKEN"));
    tool::run(machine.command(&["install"]).env("PLUGINS_TOKEN", "secret-token"));
    assert_eq!(server.authorization(), "Bearer secret-token");
    tool::run(machine.command(&["install", "--update"]).env("PLUGINS_TOKEN", "me:secret"));
    assert_eq!(server.authorization(), format!("Basic {}", BASE64.encode("me:secret")));
}

fn git(repository: &Path, arguments: &[&str]) -> String {
    let mut command = Command::new("git");
    command
        .arg("-C")
        .arg(repository)
        .args(["-c", "user.name=t", "-c", "user.email=t@t.test"])
        .args(arguments);
    tool::run(&mut command).trim().to_owned()
}

#[test]
fn git_repositories_are_pinned_to_a_commit() {
    if tool::find("git").is_none() {
        return;
    }
    let (first, second) = (Machine::new(), Machine::new());
    let repository = first.path("repository");
    fs::create_dir_all(repository.join("tools/bq/lib")).unwrap();
    git(&repository, &["init", "--quiet", "--initial-branch=main"]);
    let commit = |text: &str| {
        fs::write(repository.join("tools/bq/lib/x"), text).unwrap();
        git(&repository, &["add", "."]);
        git(&repository, &["commit", "--quiet", "--message", text]);
        git(&repository, &["rev-parse", "HEAD"])
    };
    let old = commit("old");
    let provider = format!("type: git, url: 'file://{}'", repository.display());
    for machine in [&first, &second] {
        machine.configure(&provider, "path: tools/bq, config: {ref: main}");
    }
    first.run(&["install"]);
    assert_eq!(read(&first.installed("bq", "lib/x")), "old");
    let lock = read(&first.path("plugins.lock"));
    assert!(lock.contains(&old), "{lock}");

    commit("new");
    fs::copy(first.path("plugins.lock"), second.path("plugins.lock")).unwrap();
    second.run(&["install", "--locked"]);
    assert_eq!(read(&second.installed("bq", "lib/x")), "old");
    assert_eq!(second.run(&["verify"]), "bq: intact\n");
    second.run(&["install", "--update"]);
    assert_eq!(read(&second.installed("bq", "lib/x")), "new");
    first.configure(&provider, "path: tools/bq/lib/x, config: {ref: main}");
    first.run(&["install"]);
    assert_eq!(read(&first.installed("bq", "x")), "new", "a single file");

    let without = tool::output(second.command(&["install", "--update"]).env("PATH", "/nonexistent"));
    assert!(String::from_utf8_lossy(&without.stderr).contains("git is needed for"));
}
