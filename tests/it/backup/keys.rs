//! The key that a backup makes for its secrets: until it has a copy, and when it is lost.

use std::fs;

use gossamer_tests::standalone::StandaloneCore;
use gossamer_tests::tool;
use serde_json::json;

use super::{WITH_KEY, keep_key};
use crate::ownership::{starts_with, used};

fn misses_copy(core: &StandaloneCore) -> bool {
    let said = tool::output(&mut core.command(&["doctor"]));
    let is_missed = String::from_utf8(said.stdout).unwrap().contains("backup-key-unverified");
    assert!(!(is_missed && said.status.success()), "it is a fault");
    is_missed
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_backup_makes_a_key_and_doctor_fails_until_that_has_a_copy() {
    let core = used("").await;
    assert!(!misses_copy(&core));
    let first = core.run(&["backup", "backups"]);
    assert!(first["unverified_key"].as_str().unwrap().ends_with("data/backup.key"), "{first}");
    let stored =
        String::from_utf8_lossy(&fs::read(core.path("backups/snapshots/1.db")).unwrap()).into_owned();
    let token = fs::read_to_string(core.path("data/admin.token")).unwrap();
    for secret in [token.trim(), "PRIVATE KEY", "AGE-SECRET-KEY"] {
        assert!(!stored.contains(secret), "{secret}");
    }

    // Neither the original nor its recipient shows that there is a copy.
    core.run(&["verify", "backups", "--age-key", "data/backup.key"]);
    let recipient = fs::read_to_string(core.path("data/backup.unverified")).unwrap();
    core.run(&["backup", "backups", "--age-recipient", &recipient]);
    assert!(misses_copy(&core));

    fs::rename(core.path("data/backup.key"), core.path("copy.key")).unwrap();
    core.run(&["verify", "backups", WITH_KEY]);
    assert!(!misses_copy(&core));
    for place in ["backups", "another"] {
        assert!(core.run(&["backup", place])["unverified_key"].is_null());
        core.run(&["verify", place, WITH_KEY]);
    }
    assert!(!misses_copy(&core) && !core.path("data/backup.key").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_that_cannot_make_its_key_leaves_the_secrets_out_and_does_not_fail() {
    let core = used("").await;
    fs::create_dir(core.path("data/backup.key")).unwrap();
    let report = core.run(&["backup", "backups"]);
    assert_eq!(report["keys"], "left_out");
    assert!(report["without_secrets"].as_str().unwrap().contains("backup.key"), "{report}");
}

#[tokio::test(flavor = "multi_thread")]
async fn without_the_key_the_content_restores_into_a_new_mesh_whose_backups_get_a_new_key() {
    let mut core = used("").await;
    core.run(&["backup", "backups"]);
    keep_key(&core);
    core.run(&["verify", "backups", WITH_KEY]);
    let root = fs::read(core.path("data/identity/ca.key")).unwrap();
    core.lose("data");
    assert_eq!(core.run(&["restore", "backups"])["founds_mesh"], true);
    starts_with(&mut core, "", &["v1"]).await;
    assert!(fs::read(core.path("data/identity/ca.key")).unwrap() != root);

    assert_eq!(core.run(&["backup", "backups", "--keep", "1"])["last_with_keys"], 1);
    core.fails(&["verify", "backups", WITH_KEY], 1, "has no key for the recipients");
    assert!(misses_copy(&core));
    keep_key(&core);
    core.run(&["verify", "backups", WITH_KEY]);
    assert_eq!(core.run(&["backup", "backups", "--keep", "1"])["removed"], json!([1, 2]));
}
