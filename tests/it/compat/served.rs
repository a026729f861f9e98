//! The directory that `init` of 0.4.0 wrote and its `serve` ran, with what no other recording has: deletions that can be
//! undone, added plugins, groups of images, users of a directory and of a provider, a logout, and an encrypted backup.

use gossamer_tests::process::Process;
use gossamer_tests::site::Site;
use gossamer_tests::tool;

use super::recording::{RAC0FD97B, RECORDINGS};
use crate::PROGRAMS;

/// The recorded files name paths below `/srv`.
const ENV: &str = "mount --bind . /srv; cd /srv
export GOSSAMER_ADDRESS=http://127.0.0.1:5000 GOSSAMER_TOKEN_FILE=depot/data/core/admin.token";

fn unpack() -> Option<Site> {
    tool::find("jq")?;
    tool::find("python3")?;
    let site = Site::of(PROGRAMS.gossamer, &["host"])?;
    site.write("env", ENV);
    site.sh(&format!("tar -xzf {RECORDINGS}/{}/served.tar.gz", RAC0FD97B.directory));
    Some(site)
}

/// Neither the directory nor the provider runs, so only what is stored can admit their users.
fn serve(site: &Site) -> Process {
    let serve = site.start("host", "serve.log", ". ./env; exec gossamer serve depot");
    site.eventually(
        "gossamer mesh plugins --output json \
         | jq '[.plugins[] | select(any(.instances[]; .state == \"admitted\"))] | length' | grep -x 7",
    );
    serve
}

fn status(site: &Site, options: &str, path: &str) -> u16 {
    let curl = format!("curl -sS -o /dev/null -w '%{{http_code}}' {options} http://127.0.0.1:5000{path}");
    site.sh(&curl).parse().unwrap()
}

#[test]
fn a_directory_of_0_4_0_is_served_whole() {
    let Some(site) = unpack() else { return };
    let _serve = serve(&site);
    is_whole(&site);
    deletions_can_be_undone(&site);
    let found = site.sh("gossamer doctor 2>&1 || true");
    assert!(found.contains("plugin/notes pull from every repository"), "{found}");
    site.eventually("gossamer doctor | grep 'notes sees its user.s files'");
}

#[test]
fn the_encrypted_backup_of_0_4_0_brings_the_whole_directory_back() {
    let Some(site) = unpack() else { return };
    site.sh("rm -r depot; gossamer verify backup");
    site.sh("gossamer restore backup --config depot/core.toml --age-key backup.key");
    let _serve = serve(&site);
    is_whole(&site);
}

fn is_whole(site: &Site) {
    let changes = site.sh("gossamer apply -f registry.toml --prune --dry-run --output json | jq -c .changes");
    let changes: Vec<serde_json::Value> = serde_json::from_str(&changes).unwrap();
    let names: Vec<_> = changes.iter().map(|change| &change["name"]).collect();
    assert_eq!(names, ["notes-reads-all"], "only the rule that keeps the plugin's rights is new");
    let recorded = format!("{RECORDINGS}/{}/rights.txt", RAC0FD97B.directory);
    assert_eq!(
        site.sh(&format!("{RECORDINGS}/rights | diff {recorded} - || true")),
        "",
        "everybody's rights"
    );
    content_is_served(site);
    logins_hold(site);

    let other = "$(curl -sf http://127.0.0.1:5000/v2/shop/web/manifests/latest)";
    let push = format!(
        "-u cleo:cleo-password -X PUT -H 'Content-Type: application/vnd.oci.image.manifest.v1+json' -d \"{other}\""
    );
    assert_eq!(status(site, &push, "/v2/shop/web/manifests/next"), 201);
    let (refused, why) = site.curl(&format!("{push} http://127.0.0.1:5000/v2/shop/web/manifests/v1"));
    assert!(refused >= 400 && why.contains("immutable"), "{refused}: {why}");
}

fn content_is_served(site: &Site) {
    for path in [
        "/v2/all/web/manifests/v1",
        "/v2/all/ci/app/manifests/v1",
        "/v2/ci/app/manifests/a",
        "/artifacts/notes/shop/file/note.txt",
        "/artifacts/static/shop/file/kept.txt",
        "/artifacts/npm/proxy/sample/-/sample-1.0.0.tgz",
        "/artifacts/pypi/proxy/simple/sample/",
        "/artifacts/yum/copy/repo/plain-1-1.noarch.rpm",
        "/artifacts/ostree/copy/repo/refs/heads/linux/stable",
        "/artifacts/mirror/web/v1/tree/README",
    ] {
        assert_eq!(status(site, "-L", path), 200, "{path}");
    }
    assert_eq!(status(site, "-H 'Host: docker.example.org'", "/v2/web/manifests/v1"), 200);
}

fn logins_hold(site: &Site) {
    for (token, expected) in
        [("of-directory", 202), ("of-provider", 202), ("session", 202), ("logged-out", 401)]
    {
        let options = format!("-X POST -H \"Authorization: Bearer $(cat tokens/{token})\"");
        assert_eq!(status(site, &options, "/v2/shop/web/blobs/uploads/"), expected, "{token}");
    }
    site.refuses("GOSSAMER_TOKEN_FILE=tokens/logged-out gossamer whoami", "logout");
}

fn deletions_can_be_undone(site: &Site) {
    for (undo, path) in [
        ("shop/old 1", "/v2/shop/old/manifests/1"),
        ("static/shop deleted.txt", "/artifacts/static/shop/file/deleted.txt"),
        ("npm/shop sample@1.1.0", "/artifacts/npm/shop/sample/-/sample-1.1.0.tgz"),
    ] {
        assert_eq!(status(site, "-L", path), 404, "{path}");
        site.sh(&format!("gossamer repo undo {undo}"));
        assert_eq!(status(site, "-L", path), 200, "{path}");
    }
}
