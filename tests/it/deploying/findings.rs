//! Findings of `doctor` that no other test causes on its way.

use gossamer_tests::site::Site;

use super::{CURL, LOOPBACK, core, site};

const HOST: &str = "host";

/// Waits until `doctor` has a fault or a warning of this cause, with a line that matches grep's pattern `evidence`.
#[track_caller]
pub(super) fn until_found(site: &Site, cause: &str, evidence: &str) {
    site.eventually(&format!(
        "GOSSAMER_TOKEN=$(cat admin.token) gossamer doctor | tee doctor.page
        sed -n '/^{cause} (/,/^$/p' doctor.page | grep '{evidence}'"
    ));
}

#[test]
fn doctor_names_an_unsafe_setting_and_a_resource_of_a_later_release() {
    let Some(site) = site(&[HOST], &["python3"]) else { return };
    let settings = format!("{LOOPBACK}registry.collection.undo_seconds = 60");
    let mut first = core(&site, HOST, &settings);
    site.sh("gossamer team create shop; gossamer team add shop group/staff --role developer");
    until_found(&site, "unsafe-setting", "gives deletions up in less than seven days");

    assert!(first.stop().success());
    let execute = "import sqlite3, sys; sqlite3.connect(sys.argv[1]).executescript(sys.argv[2])";
    let change = r#"UPDATE resources SET record = '{\"only_on_mondays\": true}' WHERE kind = 'team'"#;
    site.sh(&format!("python3 -c '{execute}' host-data/registry/catalog.db \"{change}\""));
    let _second = core(&site, HOST, &settings);
    until_found(&site, "resource-unreadable", "the team shop cannot be read");
}

#[test]
fn doctor_names_an_index_without_a_usable_key_and_a_plugin_that_cannot_report() {
    let Some(site) = site(&[HOST], &["dpkg-deb"]) else { return };
    let _core = core(&site, HOST, LOOPBACK);
    site.sh("mkdir -m 700 keys; gossamer token create --plugin apt >token");
    let apt = "GOSSAMER_APT_SIGNING_KEY=$PWD/keys exec gossamer plugin run apt --data apt --join-file token";
    let _apt = site.start(HOST, "apt.log", apt);
    site.until_instances(HOST, "apt", 1);

    site.write("demo/DEBIAN/control", "Package: demo\nVersion: 1\nArchitecture: all\nDescription: demo\n");
    site.sh("chmod 755 demo/DEBIAN; dpkg-deb -Zgzip -b demo; gossamer push apt --repo team demo.deb");
    let index = format!("{CURL} -L 127.0.0.1:5000/artifacts/apt/team/dists/stable/Release");
    site.sh(&index);
    until_found(&site, "index-unsigned", "apt/team");

    site.sh("umask 077; echo damaged >keys/team.asc");
    site.refuses(&index, "500");
    until_found(&site, "index-failing", "apt/team: .*cannot use the signing key");

    // Reading a pipe without a writer blocks, as a disk that hangs would.
    site.sh("mkfifo keys/slow.asc");
    until_found(&site, "member-unchecked", "concerns plugin/apt");
}
