//! What a sidecar's program can do, and the programs that `plugin new` writes.

use gossamer_tests::process::Process;
use gossamer_tests::site::Site;
use rustix::process::Signal;

use super::{CURL, LOOPBACK, core, site};

const HOST: &str = "host";
const URL: &str = "127.0.0.1:5000/artifacts/notes";

/// Shows what it was given, ends its answers with a trailer, and handles no event while there is a file `locked`.
const PROBE: &str = r#"
import json, os
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
class Probe(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_GET(self):
        body = json.dumps({"environment": dict(os.environ), "headers": [[k.lower(), v] for k, v in self.headers.items()]}).encode()
        self.wfile.write(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTrailer: Checksum\r\n\r\n%x\r\n%s\r\n0\r\nChecksum: 7\r\n\r\n" % (len(body), body))
    def do_POST(self):
        event = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["data"]
        if os.path.exists("locked"):
            return self.wfile.write(b"HTTP/1.1 500 No\r\nContent-Length: 15\r\n\r\nindex is locked")
        with open("handled", "a") as file: print(event["tag"], file=file)
        self.wfile.write(b"HTTP/1.1 204 No Content\r\n\r\n")
ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Probe).serve_forever()
"#;

const MANIFEST: &str = "name: notes\ncommand: [python3, probe.py]\nmesh: { version: 1.0.0, media_types: [application/vnd.notes.v1], events: /events }\n";

/// A private core with these settings, and a token for the plugin. `ann` may read and add files in `docs`, and each of the
/// `readers` may read them.
pub(super) fn private(site: &Site, readers: &[&str], settings: &str) -> Process {
    let core = core(site, HOST, &format!("{LOOPBACK}{settings}"));
    let account = |user: &str, rights: &str| {
        site.sh(&format!(
            "echo long-password | gossamer user create {user}
            gossamer rule set {user} --principals user/{user} --repositories 'artifacts/notes/docs/**' --rights {rights}"
        ))
    };
    account("ann", "pull,create");
    for user in readers {
        account(user, "pull");
    }
    site.sh("gossamer token create --plugin notes --media-types 'application/vnd.notes.*' --uses 9 >token");
    core
}

pub(super) fn sidecar(site: &Site, manifest: &str, environment: &str) -> Process {
    let sidecar = format!("gossamer sidecar --manifest {manifest} --join-file token --data node");
    let sidecar = site.start(
        HOST,
        "sidecar.log",
        &format!("exec env GOSSAMER_HEALTH=127.0.0.1:9100 {environment} {sidecar}"),
    );
    site.until(HOST, "curl -sf 127.0.0.1:9100/readyz");
    sidecar
}

fn probe(site: &Site, environment: &str) -> Process {
    site.write("probe.py", PROBE);
    site.write("probe.yaml", MANIFEST);
    sidecar(site, "probe.yaml", environment)
}

fn variable(site: &Site, name: &str) -> String {
    site.run(HOST, &format!("{CURL} {URL}/docs | jq -er .environment.{name}"))
}

fn new_plugin_works(language: &str, program: &str) {
    let Some(site) = site(&[HOST], &[program]) else { return };
    site.run(HOST, &format!(
        "export GOTOOLCHAIN=local GOTELEMETRY=off
         gossamer plugin new notes --language {language}; gossamer manifest check notes/plugin.json; gossamer plugin test notes"
    ));
    let _running = (private(&site, &[], ""), sidecar(&site, "notes/plugin.json", ""));
    let (file, ann) =
        (format!("'{URL}/docs/%C3%A4%20b+c.bin'"), "curl -sS --fail-with-body -u ann:long-password");
    site.run(
        HOST,
        &format!("head -c 3000000 /dev/urandom >large; {ann} -T large {file}; {ann} {file} | cmp large"),
    );
    site.until(HOST, "grep 'has 3000000 bytes' sidecar.log");
    site.run(HOST, &format!("{ann} -T - {URL}/docs/chunked <large; {ann} {URL}/docs/chunked | cmp large"));
    for (request, right) in
        [(format!("-X PUT -d other {file}"), "update"), (format!("-X DELETE {file}"), "delete")]
    {
        assert!(site.fails(HOST, &format!("{ann} {request}")).contains(&format!("`{right}`")), "{request}");
    }
    site.run(HOST, &format!("{CURL} -X DELETE {file}"));
    assert!(site.fails(HOST, &format!("{ann} {file}")).contains("404"));
    let deleted = site.json(HOST, "gossamer repo undo notes/docs --output json");
    assert_eq!(deleted["deleted"][0]["name"], "ä b+c.bin", "{deleted}");
}

#[test]
fn a_new_plugin_in_python_keeps_the_contract_and_stores_files_with_its_users_rights() {
    new_plugin_works("python", "python3");
}

#[test]
fn a_new_plugin_in_go_keeps_the_contract_and_stores_files_with_its_users_rights() {
    new_plugin_works("go", "go");
}

#[test]
fn a_new_plugin_for_node_keeps_the_contract_and_stores_files_with_its_users_rights() {
    new_plugin_works("node", "node");
}

#[test]
fn a_program_knows_its_caller_has_the_plugins_rights_and_keeps_its_state() {
    let Some(site) = site(&[HOST], &["python3", "oras"]) else { return };
    let (_core, sidecar) = (private(&site, &[], ""), probe(&site, ""));
    let forged =
        "-H 'Gossamer-User: admin' -H 'Gossamer_User: admin' -H 'Gossamer-Registry: http://elsewhere.test'";
    let ours = ".headers | map(select(.[0] | test(\"gossamer.(user|registry)\"))) | sort";
    let told = site.json(HOST, &format!("curl -sf -u ann:long-password {forged} {URL}/docs | jq '{ours}'"));
    assert_eq!((told.as_array().unwrap().len(), &told[1][1]), (2, &"user/ann".into()), "{told}");
    let status = |request: &str| site.run(HOST, &format!("curl -so /dev/null -w '%{{http_code}}' {request}"));
    site.until(HOST, &format!("curl -s {}/v2/ | grep 'not answered yet'", told[0][1]));

    let registry = variable(&site, "GOSSAMER_REGISTRY");
    let (origin, secret) = registry.rsplit_once('/').unwrap();
    assert_eq!(status(&format!("-T ca.crt '{registry}/files/artifacts/notes/own?name=a&tag=v1'")), "201");
    assert_eq!(
        status(&format!(
            "-T ca.crt -H 'If-None-Match: *' '{registry}/files/artifacts/notes/own?name=a&tag=v1'"
        )),
        "412"
    );
    assert_eq!(status(&format!("-T ca.crt '{registry}/files/team/app?name=a'")), "403");
    assert_eq!(status(&format!("{origin}/v2/artifacts/notes/own/tags/list")), "401");
    let (oras, host) = (format!("--plain-http -u any -p {secret}"), origin.trim_start_matches("http://"));
    site.run(HOST, &format!("oras push {oras} {host}/artifacts/notes/own:v2 ca.crt; oras pull {oras} -o got {host}/artifacts/notes/own:v1; cmp got/a ca.crt"));
    assert!(!sidecar.logged().contains(secret));

    assert!(site.run(HOST, &format!("{CURL} --raw -H 'TE: trailers' {URL}/docs")).ends_with("checksum: 7"));
    let said =
        site.fails(HOST, &format!("{CURL} -H 'Connection: Upgrade' -H 'Upgrade: websocket' {URL}/docs"));
    assert!(said.contains("501") && said.contains("WebSocket"), "{said}");

    site.write(format!("{}/state", variable(&site, "GOSSAMER_TASK_DIR")), "kept");
    site.write("probe.yaml", MANIFEST.replace("1.0.0", "1.1.0"));
    sidecar.signal(Signal::HUP);
    site.until(HOST, "gossamer mesh plugins | grep 'admitted *1.1.0'");
    assert_eq!(site.read(format!("{}/state", variable(&site, "GOSSAMER_TASK_DIR"))), "kept");
}

#[test]
fn a_stuck_plugin_says_so_everywhere_and_without_a_lasting_disk_its_events_wait_at_the_core() {
    let Some(site) = site(&[HOST], &["python3"]) else { return };
    let (_core, mut sidecar) = (private(&site, &[], ""), probe(&site, "GOSSAMER_EPHEMERAL=true"));
    site.write("locked", "");
    let registry = variable(&site, "GOSSAMER_REGISTRY");
    site.run(HOST, &format!("for tag in a b; do curl -sf -T ca.crt \"{registry}/files/artifacts/notes/docs?name=a&tag=$tag\"; done"));
    site.until(HOST, "gossamer doctor | grep 'event 1 of artifacts/notes/docs.*index is locked'");
    let lanes = site.run(HOST, "gossamer events lanes");
    assert!(lanes.contains(" stuck ") && lanes.contains("index is locked"), "{lanes}");
    assert!(site.fails(HOST, "curl -sS --fail-with-body 127.0.0.1:9100/readyz").contains("[-] "));
    sidecar.kill();
    site.run(HOST, "mv node lost");
    site.until_instances(HOST, "notes", 0);
    site.run(HOST, "rm locked");
    let _sidecar = probe(&site, "GOSSAMER_EPHEMERAL=true");
    site.until(HOST, "[ \"$(uniq handled | xargs)\" = 'a b' ]");
    site.until(HOST, "gossamer events lanes | grep 'notes *delivering'");
}

#[test]
fn dev_is_ready_when_its_plugins_are_and_follows_their_files() {
    let Some(site) = site(&[HOST], &["python3"]) else { return };
    site.run(HOST, "gossamer plugin new notes --language python");
    let mut dev = site.start(
        HOST,
        "dev.log",
        "http_proxy=http://127.0.0.1:9 exec gossamer dev --data data --plugin notes",
    );
    site.run(
        HOST,
        &format!(
            "curl -sf --retry 120 --retry-delay 1 --retry-all-errors 127.0.0.1:5000/readyz
         curl -sf -T ca.crt 127.0.0.1:5000/artifacts/static/docs/file/a; curl -sf -T ca.crt {URL}/docs/a"
        ),
    );
    site.until(HOST, "grep Ctrl-C dev.log");
    let change = |file: &str, old: &str, new: &str| site.write(file, site.read(file).replace(old, new));
    change("notes/plugin.py", "self.answer(stored.status, stored.read())", "self.answer(201, b'changed')");
    println!(
        "program after {:?}",
        site.until(HOST, &format!("curl -s -T ca.crt {URL}/docs/a | grep changed"))
    );
    change("notes/policy.rego", "files are at", "look at");
    println!("policy after {:?}", site.until(HOST, &format!("curl -s {URL}/ | grep 'look at'")));
    change("notes/plugin.json", "0.1.0", "next");
    site.until(HOST, "grep 'keeps running as it was.*mesh.version' dev.log");
    assert!(site.fails(HOST, "gossamer manifest check notes/plugin.json").contains("mesh.version"));
    site.until(HOST, &format!("curl -sf -T ca.crt {URL}/docs/b"));
    assert!(dev.stop().success());
}

#[test]
fn a_program_learns_the_base_url_and_the_client_behind_a_proxy() {
    let Some(site) = site(&[HOST], &["python3"]) else { return };
    let settings = "public_url = 'https://r.test'\ntrusted_proxies = ['127.0.0.2']
        gateway.mounts = [{ prefix = '/short', plugin = 'notes' }, { host = 'own.test', plugin = 'notes' }]";
    let _core = core(&site, HOST, &format!("{LOOPBACK}{settings}"));
    site.run(HOST, "gossamer token create --plugin notes --media-types '*' >token");
    let _probe = probe(&site, "");
    for (peer, host, path, expected) in [
        (2, "core", "/artifacts/notes/a", "https://r.test/artifacts/notes https 192.0.2.1"),
        (2, "core", "/short/a", "https://r.test/short https 192.0.2.1"),
        (2, "own.test", "/a", "https://own.test https 192.0.2.1"),
        (3, "core:5000", "/short/a", "http://core:5000/short http 127.0.0.3"),
    ] {
        let told =
            format!("-H 'Host: {host}' -H 'X-Forwarded-For: 192.0.2.1' -H 'Gossamer-Base-Url: forged'");
        let seen = r#".headers | map({(.[0]): .[1]}) | add | [.["gossamer-base-url", "x-forwarded-proto", "x-forwarded-for"]] | join(" ")"#;
        assert_eq!(
            site.run(
                HOST,
                &format!("{CURL} --interface 127.0.0.{peer} {told} 127.0.0.1:5000{path} | jq -r '{seen}'")
            ),
            expected
        );
    }
}
