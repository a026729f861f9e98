//! `gossamer backup`, `restore` and `verify`, on private cores with each kind of storage.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;

use gossamer_test_stores::{Postgres, S3};
use gossamer_tests::standalone::StandaloneCore;
use gossamer_tests::{oci, tool, wait};
use serde_json::json;

use crate::ownership::{core, database, invitation, objects, starts_with, used};

mod buckets;
mod keys;
mod mistakes;
mod repository;

const WITH_KEY: &str = "--age-key=copy.key";

fn blob(core: &StandaloneCore, store: &str, tag: &str) -> PathBuf {
    let hex = oci::digest(tag.as_bytes()).replace("sha256:", "");
    core.path(&format!("{store}/blobs/sha256/{}/{hex}", &hex[..2]))
}

/// Copies the key that a backup has made out of the data directory, for [`WITH_KEY`].
fn keep_key(core: &StandaloneCore) {
    fs::copy(core.path("data/backup.key"), core.path("copy.key")).unwrap();
}

/// Backs up during pushes, and restores to other storage on an empty disk.
async fn round_trip(from: &str, to: &str) {
    let mut core = core(from);
    core.start();
    let mut pushed = vec!["t0000".to_owned()];
    core.push("t0000").await;
    let mut command = core.command(&["backup", "backups"]);
    let backup = std::thread::spawn(move || tool::run(&mut command));
    while !backup.is_finished() && pushed.len() < 500 {
        pushed.push(format!("t{:04}", pushed.len()));
        core.push(pushed.last().unwrap()).await;
    }
    backup.join().unwrap();
    let verified = core.run(&["verify", "backups"]);
    let secrets = |core: &StandaloneCore| {
        ["data/identity/ca.key", "data/admin.token"].map(|name| fs::read(core.path(name)).unwrap())
    };
    let before = secrets(&core);
    assert_eq!(fs::metadata(core.path("backups/snapshots/1.db")).unwrap().permissions().mode() & 0o077, 0);

    keep_key(&core);
    core.lose("data");
    core.configure(to);
    core.run(&["restore", "backups", WITH_KEY]);
    core.start();
    let restored = core.pull_all().await;
    assert!(!restored.is_empty() && pushed.starts_with(&restored), "not one instant: {restored:?}");
    assert_eq!(verified["manifests"], restored.len());
    assert!(secrets(&core) == before);
    core.run(&["events", "verify"]);
    core.push("later").await;
    assert_eq!(core.run(&["verify", "--config", "core.toml"])["manifests"], restored.len() + 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_during_pushes_restores_one_instant_and_the_authority() {
    round_trip("", "").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_of_either_kind_of_storage_restores_to_the_other() {
    let Some(postgres) = Postgres::shared() else { return };
    let s3 = S3::start();
    round_trip("", &(database(&postgres.database()) + &objects(&s3, "to"))).await;
    round_trip(&(database(&postgres.database()) + &objects(&s3, "from")), "").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn later_backups_copy_only_new_blobs_and_pruning_keeps_what_snapshots_need() {
    let mut core = used("").await;
    assert_eq!(core.run(&["backup", "backups"])["copied_blobs"], 2);
    let delete = core.client().delete(format!("{}/api/v1/repositories/team/app", core.base()));
    delete.send().await.unwrap().error_for_status().unwrap();
    core.push("v2").await;
    assert_eq!(core.run(&["backup", "backups", "--keep", "2"])["copied_blobs"], 1);
    assert_eq!(core.run(&["verify", "backups", "--snapshot", "1"])["blobs"], 2);
    core.push("v3").await;
    let third = core.run(&["backup", "backups", "--keep", "2"]);
    assert_eq!((&third["removed"], &third["freed_bytes"]), (&json!([1]), &json!(2)));
    assert_eq!(core.run(&["backup", "backups", "--list"])["snapshots"][0]["number"], 2);
    core.lose("data");
    core.fails(&["restore", "backups", "--snapshot", "1"], 1, "no such restore point");
    core.run(&["restore", "backups", "--snapshot", "2"]);
    starts_with(&mut core, "", &["v2"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn damage_is_named_and_never_displaces_a_whole_snapshot() {
    let mut core = used("").await;
    core.run(&["backup", "backups"]);
    fs::write(blob(&core, "backups", "v1"), "xx").unwrap();
    core.push("v2").await;
    fs::write(blob(&core, "data/registry", "v2"), "xx").unwrap();
    let named = format!("{} in team/app", oci::digest(b"v2"));
    core.fails(&["verify", "--config", "core.toml"], 6, &named);
    core.fails(&["backup", "backups", "--keep", "1"], 6, &oci::digest(b"v2"));
    core.fails(&["verify", "backups"], 6, &named);
    assert_eq!(core.run(&["backup", "backups", "--prune", "--keep", "1"])["last_whole"], 1);
    // The second backup has replaced the damaged copy.
    core.run(&["verify", "backups", "--snapshot", "1"]);

    fs::write(blob(&core, "backups", "v1"), "xx").unwrap();
    core.fails(&["verify", "backups", "--snapshot", "1"], 6, &oci::digest(b"v1"));
    fs::write(core.path("backups/snapshots/2.db"), "cut").unwrap();
    core.fails(&["backup", "backups", "--prune", "--keep", "1"], 1, "nothing was removed");
    core.lose("data");
    core.fails(&["restore", "backups"], 1, "the catalog of restore point 2 is damaged");
    core.fails(&["restore", "backups", "--snapshot", "1"], 6, &oci::digest(b"v1"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_directory_is_refused_and_nothing_is_replaced() {
    let (mut one, mut other) = (used("").await, used("").await);
    let backups = one.path("backups").display().to_string();
    one.run(&["backup", &backups]);
    one.push("v2").await;
    one.fails(&["backup", "data"], 1, "has other files");
    one.fails(&["restore", "data"], 1, "not a directory of backups");
    one.fails(&["restore", &backups], 1, "another process has the registry open");
    core("").fails(&["backup", "backups"], 1, "no core has run in");
    other.fails(&["backup", &backups], 1, "the backups of another core");
    other.kill();
    other.fails(&["restore", &backups], 1, "the data directory of another core");
    one.kill();
    one.fails(&["restore", &backups], 1, "a restore replaces nothing");
    starts_with(&mut one, "", &["v1", "v2"]).await;
    fs::write(one.path("backups/backup.json"), "{\"format\":2}").unwrap();
    one.fails(&["backup", &backups], 1, "format version 2");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_or_a_restore_that_is_killed_continues_and_no_core_starts_in_between() {
    let mut core = used("").await;
    fs::create_dir(core.path("tmp")).unwrap();
    let kill_at = |core: &StandaloneCore, command: &[&str], place: &str| {
        let killed = tool::output(
            core.command(command)
                .env("TMPDIR", core.path("tmp"))
                .env("GOSSAMER_FAILPOINT", format!("{place}:1:kill")),
        );
        assert_eq!(killed.status.signal(), Some(9), "{place}: {killed:?}");
        let left =
            ["tmp", "backups/uploads"].into_iter().flat_map(|name| fs::read_dir(core.path(name)).unwrap());
        for file in left.map(|entry| entry.unwrap().path()) {
            assert!(
                fs::read(&file).is_ok_and(|content| !content.starts_with(b"SQLite")),
                "{place}: {file:?}"
            );
        }
    };
    kill_at(&core, &["backup", "backups"], "publish.rename");
    core.fails(&["verify", "backups"], 1, "no such restore point");
    core.run(&["backup", "backups"]);
    keep_key(&core);
    core.lose("data");
    for place in ["move.begun", "move.blobs", "move.rows", "move.left"] {
        kill_at(&core, &["restore", "backups", WITH_KEY], place);
        core.refuses("not complete yet");
    }
    core.run(&["restore", "backups", WITH_KEY]);
    starts_with(&mut core, "", &["v1"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_disk_or_the_database_alone_can_be_restored() {
    let Some(postgres) = Postgres::shared() else { return };
    let s3 = S3::start();
    let [old, new] = [(); 2].map(|()| database(&postgres.database()) + &objects(&s3, "main"));
    let mut core = used(&old).await;
    core.run(&["backup", "backups"]);
    core.push("v2").await;
    keep_key(&core);
    core.lose("data");
    core.refuses("--identity-only");
    core.fails(&["restore", "backups"], 1, "--identity-only");
    core.fails(&["restore", "backups", "--identity-only"], 1, "--age-key");
    core.run(&["restore", "backups", "--identity-only", WITH_KEY]);
    starts_with(&mut core, &old, &["v1", "v2"]).await;

    core.configure(&new);
    core.refuses("belongs to another catalog");
    core.fails(&["restore", "backups"], 1, "--reuse-store");
    let before = s3.objects();
    assert_eq!(core.run(&["restore", "backups", "--reuse-store"])["identity"], false);
    assert_eq!(s3.objects(), before, "nothing is copied or removed");
    starts_with(&mut core, &new, &["v1"]).await;
    core.configure(&old);
    core.refuses("another catalog of this registry");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_target_is_pruned_by_the_next_backup_or_without_a_configuration() {
    let core = used("").await;
    for _ in 0..3 {
        core.run(&["backup", "backups"]);
    }
    core.push("v2").await;
    let mut full = core.command(&["backup", "backups", "--keep", "2"]);
    let said = tool::run(full.env("GOSSAMER_FAILPOINT", "publish.rename:1:full"));
    assert!(said.contains("Stored restore point 4") && said.contains("Removed 2 older"), "{said}");

    fs::write(core.path("backups/snapshots/5.db"), "unfinished").unwrap();
    let mut unconfigured = core.command(&["backup", "backups", "--keep", "1"]);
    assert_eq!(unconfigured.env_remove("GOSSAMER_CONFIG").output().unwrap().status.code(), Some(2));
    let mut prune = core.command(&["backup", "backups", "--prune", "--keep", "1"]);
    tool::run(prune.env_remove("GOSSAMER_CONFIG").env("TMPDIR", core.path("missing")));
    assert_eq!(fs::read_dir(core.path("backups/snapshots")).unwrap().count(), 2);
    assert_eq!(core.run(&["verify", "backups"])["snapshot"], 4);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_core_without_the_root_key_continues_the_backups_and_keeps_that_key_in_them() {
    let Some(postgres) = Postgres::shared() else { return };
    let s3 = S3::start();
    let stores = database(&postgres.database()) + &objects(&s3, "main");
    let mut first = used(&stores).await;
    let mut second = core(&(invitation(&first) + &stores));
    let backups = first.path("backups").display().to_string();
    first.run(&["backup", &backups]);
    second.fails(&["backup", &backups], 1, "no core has run in");
    second.start();
    for (core, key) in [(&first, "# old"), (&second, "# new")] {
        fs::write(core.path("data/tls.key"), key).unwrap();
        let [certificate, key] = ["tls.pem", "data/tls.key"].map(|name| core.path(name));
        fs::write(&certificate, "").unwrap();
        core.configure(&format!("tls = {{ certificate = {certificate:?}, key = {key:?} }}\n{stores}"));
    }
    assert_eq!(second.run(&["backup", &backups, "--keep", "1"])["identity_from"], 1);

    second.run(&["backup", &backups]);
    fs::write(first.path("backups/snapshots/3.db"), "damaged").unwrap();
    assert_eq!(second.run(&["backup", &backups])["identity_from"], 2);

    first.run(&["ca", "rotate"]);
    let roots = |core: &StandaloneCore| fs::read(core.path("data/identity/ca.roots.crt")).ok();
    wait::until("both cores know the new root", async || roots(&first) == roots(&second)).await;
    second.fails(&["backup", &backups], 6, "from before the last `ca rotate`");
    first.run(&["backup", &backups]);
    assert_eq!(second.run(&["backup", &backups])["identity_from"], 6);

    let key = fs::read(first.path("data/identity/ca.key")).unwrap();
    keep_key(&first);
    first.lose("data");
    first.run(&["restore", &backups, "--identity-only", WITH_KEY]);
    assert!(fs::read(first.path("data/identity/ca.key")).unwrap() == key);
    assert_eq!(fs::read(first.path("data/tls.key")).unwrap(), b"# new");
    fs::write(first.path("data/tls.key"), "# newer").unwrap();
    let again = first.run(&["restore", &backups, "--identity-only", WITH_KEY]);
    assert!(
        again["kept"][0].as_str().unwrap().ends_with("data/tls.key") && again["lacks_root_key"].is_null()
    );
    assert_eq!(second.run(&["backup", &format!("{backups}-new")])["lacks_root_key"], true);
}
