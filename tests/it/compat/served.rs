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

/// Where the recorded webhook leads. Nothing has listened there before.
const RECEIVER: &str = "
from http.server import BaseHTTPRequestHandler, HTTPServer
class Receiver(BaseHTTPRequestHandler):
    def do_POST(self):
        print(self.rfile.read(int(self.headers[\"content-length\"])).decode())
        self.send_response(204)
        self.end_headers()
HTTPServer((\"127.0.0.1\", 3001), Receiver).serve_forever()";

fn unpack() -> Option<Site> {
    tool::find("jq")?;
    tool::find("python3")?;
    let site = Site::of(PROGRAMS.gossamer, &["host"])?;
    site.write("env", ENV);
    site.sh(&format!("tar -xzf {RECORDINGS}/{}/served.tar.gz", RAC0FD97B.directory));
    Some(site)
}

fn catalog_version(site: &Site) -> i64 {
    let catalog = rusqlite::Connection::open(site.path("depot/data/core/registry/catalog.db")).unwrap();
    catalog.query_row("PRAGMA user_version", [], |row| row.get(0)).unwrap()
}

/// Does what the messages say.
fn upgrade(site: &Site) {
    site.refuses_with_all(
        "gossamer upgrade depot",
        &["registry.collection.rules stays", "npm/proxy --hiding-uploads warn"],
    );
    site.refuses("gossamer core --config depot/core.toml", "protected tags");
    site.sh("sed -i '/registry.collection.rules/,$d' depot/core.toml");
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
    site.refuses_with_all("gossamer core --config depot/core.toml", &["access.rules", "gossamer upgrade"]);
    let plan = site.sh("gossamer upgrade depot --dry-run || true");
    assert!(plan.contains("create webhook ci") && plan.contains("Would remove GOSSAMER_NETRC"), "{plan}");
    assert_eq!(catalog_version(&site), 19);

    // As if it was killed after it had stored everything, and before it had rewritten a file.
    site.sh("cp depot/core.toml depot/*.json .; gossamer upgrade depot || true; cp core.toml *.json depot");
    upgrade(&site);
    site.sh("cmp core.toml depot/core.toml.before-upgrade; ! grep NETRC depot/*.json");
    let _receiver = site.start("host", "receiver.log", &format!("exec python3 -u -c '{RECEIVER}'"));
    let _serve = serve(&site);
    site.eventually("grep 'shop/web.*\"v1\"\\|\"v1\".*shop/web' receiver.log");
    is_whole(&site);
    logins_are_those_of_the_files(&site);
    deletions_can_be_undone(&site);
    let found = site.sh("gossamer doctor 2>&1 || true");
    assert!(found.contains("plugin/notes pull from every repository"), "{found}");
    site.eventually("gossamer doctor | grep 'notes sees its user.s files'");
}

#[test]
fn a_start_on_a_backup_from_before_the_upgrade_loses_no_rule() {
    let Some(site) = unpack() else { return };
    upgrade(&site);
    let start = || {
        let _core = site.start("host", "core.log", ". ./env; exec gossamer core --config depot/core.toml");
        site.eventually("gossamer rule list");
        site.sh("gossamer rule list --output json | jq -r '[.rules[].name] | join(\" \")'")
    };
    let rules = start();
    site.sh("rm -r depot/data/core/registry");
    let said = site.sh("gossamer restore backup --config depot/core.toml --age-key backup.key");
    assert!(said.contains("run `gossamer upgrade depot/core.toml` again"), "{said}");
    assert!(!start().contains("admins"));

    site.sh("for copy in depot/*.before-upgrade; do mv $copy ${copy%.before-upgrade}; done");
    upgrade(&site);
    assert_eq!(start(), rules);
}

#[test]
fn an_export_after_the_upgrade_changes_nothing() {
    let Some(site) = unpack() else { return };
    site.sh(r#"cp depot/core.toml old; { sed '/registry.collection.rules/,$d' old
        printf '[[caches]]\nprefix = "npm/hub"\nurl = "http://127.0.0.1:1"\n'; } >depot/core.toml
        gossamer upgrade depot"#);
    let _serve = serve(&site);
    site.sh("gossamer repo keep 'images:**' 100 --yes; gossamer export | grep /npm/hub");
    let plan = "gossamer export | gossamer apply -f - --prune --dry-run --output json | jq -c .changes";
    assert_eq!(site.sh(plan).trim(), "[]");
}

#[test]
fn the_encrypted_backup_of_0_4_0_brings_the_whole_directory_back() {
    let Some(site) = unpack() else { return };
    site.sh("rm -r depot; gossamer verify backup");
    site.sh("gossamer restore backup --config depot/core.toml --age-key backup.key");
    upgrade(&site);
    let _serve = serve(&site);
    is_whole(&site);
}

#[test]
fn what_init_of_0_4_0_wrote_needs_no_upgrade_and_is_imported_once() {
    let Some(site) = unpack() else { return };
    let recorded = site.read("depot/core.toml");
    let (written, _) = recorded.split_once("token_days_max").unwrap();
    let rule = r#"{ principals = ["group/admins"], repositories = ["**"], actions = ["*", "administer", "deploy"] }"#;
    site.write(
        "depot/core.toml",
        format!("safe_defaults = true\n{written}update_includes_configure = false\nrules = [{rule}]\n"),
    );
    site.sh("sed -i /^cleo/d depot/accounts");
    site.sh("echo GOSSAMER_HIDING_UPLOADS=refuse >npm.env; gossamer config check npm.env depot/core.toml");
    for expected in [200, 403] {
        let mut core = site.start("host", "core.log", ". ./env; exec gossamer core --config depot/core.toml");
        site.eventually("gossamer rule list");
        assert_eq!(status(&site, "-u admin:admin-password", "/api/v1/members"), expected);
        site.sh("gossamer rule delete admins || true");
        assert!(core.stop().success());
    }
    site.sh("sed -i s/:admins/:dev/ depot/accounts");
    site.refuses("gossamer core --config depot/core.toml", "access.accounts");
}

/// Each upstream is the registry itself, at the one host of the netrc files.
fn logins_are_those_of_the_files(site: &Site) {
    for (repository, user) in [
        ("hub", "cleo"),
        ("npm/proxy", "cleo"),
        ("pypi/proxy", "cleo"),
        ("yum/copy", "cleo"),
        ("ostree/copy", "cleo"),
        ("mirror/tree", "cleo"),
        ("npm/shop", "null"),
    ] {
        let shown = site.sh(&format!(
            "gossamer repo show {repository} --output json | jq -r .resource.upstream.username"
        ));
        assert_eq!(shown.trim(), user, "{repository}");
    }
    site.sh("gossamer rule delete public; gossamer yum sync copy");
    site.sh("gossamer rule set public --principals anonymous --repositories '**' --rights pull");
}

fn is_whole(site: &Site) {
    let plan = site.sh("gossamer apply -f registry.toml --dry-run --output json");
    let plan: serde_json::Value = serde_json::from_str(&plan).unwrap();
    assert_eq!(
        plan["changes"],
        serde_json::json!([]),
        "all is as it was exported, and the carried logins stay"
    );
    let rules = site.sh("gossamer rule list --output json | jq -r '[.rules[].name] | join(\" \")'");
    assert_eq!(rules.trim(), "admins notes-reads-all public rule-2 rule-3");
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
