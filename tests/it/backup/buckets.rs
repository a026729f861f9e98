//! Backups in a bucket: as a job beside cores without disks, beside other commands, and when the bucket fails.

use std::fs::{self, File};
use std::time::{Duration, SystemTime};

use gossamer_test_stores::{Fault, Postgres, S3};
use gossamer_tests::standalone::StandaloneCore;
use gossamer_tests::tool;
use reqwest::Method;
use serde_json::json;

use crate::ownership::{core, database, objects, starts_with, used};

const NIGHTLY: &str = "s3://artifacts/nightly";
const OPTIONS: &str = "--options-file=options";

fn variables(s3: &S3) -> [(&'static str, String); 4] {
    [
        ("AWS_ENDPOINT_URL", s3.endpoint()),
        ("AWS_ALLOW_HTTP", "true".to_owned()),
        ("AWS_ACCESS_KEY_ID", S3::ACCESS_KEY.to_owned()),
        ("AWS_SECRET_ACCESS_KEY", S3::SECRET_KEY.to_owned()),
    ]
}

fn with_options(core: StandaloneCore, s3: &S3) -> StandaloneCore {
    fs::write(core.path("options"), variables(s3).map(|(key, value)| format!("{key} = {value}\n")).concat())
        .unwrap();
    core
}

fn below(s3: &S3, folder: &str) -> Vec<String> {
    let prefix = format!("nightly/{folder}/");
    s3.objects().iter().filter_map(|name| name.strip_prefix(&prefix)).map(str::to_owned).collect()
}

fn refuse_writes(s3: &S3, part: &'static str, code: &'static str) {
    s3.misbehave(move |request| {
        (request.method == Method::PUT && request.uri.path().contains(part))
            .then_some(Fault::Refuse(403, code))
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_without_a_disk_continues_the_backups_of_a_core_and_restores_them() {
    let Some(postgres) = Postgres::shared() else { return };
    let [store, vault] = [(); 2].map(|()| S3::start());
    let [old, new] = ["old", "new"].map(|prefix| database(&postgres.database()) + &objects(&store, prefix));
    let mut founder = with_options(used(&old).await, &vault);
    founder.run(&["backup", NIGHTLY, OPTIONS]);
    founder.push("v2").await;

    let [certificate, key] = ["crt", "key"].map(|kind| founder.path(&format!("data/identity/ca.{kind}")));
    let root = format!("ca = {{ certificate = {certificate:?}, key = {key:?} }}\n");
    let mut job = with_options(core(&(old + &root)), &vault);
    let mut backup = job.command(&["backup", NIGHTLY, "--config", "core.toml", "--keep", "1"]);
    let said = tool::run(backup.env_remove("AWS_ENDPOINT_URL_S3").envs(variables(&vault)));
    assert!(said.contains("1 blobs (2 B) were new"), "{said}");
    assert_eq!(below(&vault, "snapshots"), ["2.db", "2.json"]);
    assert_eq!(job.run(&["verify", "--config", "core.toml"])["blobs"], 3);
    assert!(!job.path("data").exists() && below(&vault, "locks").is_empty());
    assert_eq!(job.run(&["backup", NIGHTLY, OPTIONS, "--list"])["snapshots"][0]["number"], 2);
    let as_directory = vault.bucket().join("nightly").display().to_string();
    assert_eq!(job.run(&["verify", NIGHTLY, OPTIONS]), job.run(&["verify", &as_directory]));

    let mut elsewhere = job.command(&["backup", "elsewhere"]);
    let said = String::from_utf8(tool::output(&mut elsewhere).stderr).unwrap();
    assert!(said.contains("a core without a disk makes no key") && !job.path("data").exists(), "{said}");
    job.fails(&["restore", "elsewhere", "--identity-only"], 1, "name that root in `ca`");

    founder.kill();
    let new = new + &root;
    job.configure(&new);
    refuse_writes(&vault, "/", "AccessDenied");
    assert!(job.run(&["restore", NIGHTLY, OPTIONS])["founds_mesh"].is_null());
    starts_with(&mut job, &new, &["v1", "v2"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn backups_and_a_registry_never_share_a_prefix_and_no_url_is_a_directory() {
    let s3 = S3::start();
    let one = with_options(used(&objects(&s3, "a/main")).await, &s3);
    one.run(&["backup", NIGHTLY, OPTIONS]);
    let before = s3.objects();
    for (prefix, cause) in [
        ("a/main", "overlaps"),
        ("a/main/uploads/b", "overlaps"),
        ("a", "has other files"),
        ("", "has other files"),
    ] {
        one.fails(&["backup", &format!("s3://artifacts/{prefix}"), OPTIONS], 1, cause);
    }
    with_options(core(&objects(&s3, "nightly/in")), &s3).fails(&["restore", NIGHTLY, OPTIONS], 1, "overlaps");
    for command in ["backup", "verify", "restore"] {
        one.fails(&[command, "s3:/artifacts/nightly"], 1, "looks like a URL");
    }
    assert!(s3.objects() == before && !one.path("s3:").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bucket_that_fails_keeps_its_snapshots_and_a_full_one_can_be_pruned() {
    let s3 = S3::start();
    let core = with_options(used("").await, &s3);
    core.run(&["backup", NIGHTLY, OPTIONS]);
    core.push("v2").await;
    for part in ["/locks/", "/blobs/", "2.db", "2.json"] {
        refuse_writes(&s3, part, "AccessDenied");
        core.fails(&["backup", NIGHTLY, OPTIONS, "--keep", "1"], 1, "AccessDenied");
        assert_eq!(below(&s3, "snapshots"), ["1.db", "1.json"], "{part}");
    }
    s3.misbehave(|_| None);
    assert_eq!(core.run(&["backup", NIGHTLY, OPTIONS])["copied_blobs"], 0);

    refuse_writes(&s3, "/", "QuotaExceeded");
    core.fails(&["backup", NIGHTLY, OPTIONS], 1, "--prune");
    assert_eq!(core.run(&["backup", NIGHTLY, OPTIONS, "--prune", "--keep", "1"])["removed"], json!([1]));
    assert_eq!(core.run(&["verify", NIGHTLY, OPTIONS])["blobs"], 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bucket_has_one_writer_and_a_lock_ends_with_its_heartbeat() {
    let s3 = S3::start();
    let core = with_options(used("").await, &s3);
    core.run(&["backup", NIGHTLY, OPTIONS]);
    let locks = s3.bucket().join("nightly/locks");
    fs::create_dir_all(&locks).unwrap();
    let other = File::create(locks.join("other.write")).unwrap();
    let alive = other.try_clone().unwrap();
    s3.misbehave(move |_| {
        alive.set_modified(alive.metadata().unwrap().modified().unwrap() + Duration::from_secs(10)).unwrap();
        None
    });
    core.fails(&["backup", NIGHTLY, OPTIONS], 1, "is in use");
    core.fails(&["backup", NIGHTLY, OPTIONS, "--prune", "--keep", "1"], 1, "is in use");

    // The other has died. This one then loses its own claim before it stores the snapshot.
    s3.misbehave(move |request| {
        if request.method == Method::HEAD && request.uri.path().ends_with(".write") {
            drop(fs::remove_file(locks.join(request.uri.path().rsplit('/').next().unwrap())));
        }
        None
    });
    other.set_modified(SystemTime::now() - Duration::from_secs(60)).unwrap();
    core.fails(&["backup", NIGHTLY, OPTIONS, "--keep", "1"], 1, "has taken over");
    assert_eq!(below(&s3, "snapshots"), ["1.db", "1.json"]);
    assert!(below(&s3, "locks").is_empty());
}
