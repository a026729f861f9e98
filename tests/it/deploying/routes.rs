//! Routes of a sidecar's policy on a private core: their rights, the uploads that the core stores, and repeated downloads.

use gossamer_tests::oci::digest;
use gossamer_tests::process::Process;
use gossamer_tests::site::Site;
use serde_json::{Value, json};

use super::programs::{private, sidecar};
use super::site;

const HOST: &str = "host";
const URL: &str = "127.0.0.1:5000/artifacts/notes";
const ADMIN: &str = "admin:$(cat admin.token)";
/// She may read and add files in `docs`.
const ANN: &str = "ann:long-password";
/// He may read them.
const BOB: &str = "bob:long-password";

/// Commits what the core has stored unless it begins with `bad`. Answers other requests with their body's length.
const PROGRAM: &str = r#"
import json, os
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit
class Notes(BaseHTTPRequestHandler):
    def call(self, method, target, body=None):
        url = urlsplit(self.headers["Gossamer-Registry"])
        connection = HTTPConnection(url.netloc)
        connection.request(method, url.path + target, body)
        answer = connection.getresponse()
        return answer.status, answer.read()
    def decide(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.path.endswith("/own"):
            return 412 if self.headers["If-None-Match"] == "*" else 200, b""
        if self.path.endswith("?write"):
            return self.call("PUT", "/files/artifacts/notes/docs/files?name=written", body)
        if body or "Gossamer-Stored" not in self.headers:
            return 200, f"{len(body)} bytes, {self.headers['Gossamer-Stored']}".encode()
        digest, size, repository = self.headers["Gossamer-Stored"].split()
        if self.call("GET", f"/v2/{repository}/blobs/{digest}")[1].startswith(b"bad"):
            return 422, b"no note"
        put = {"name": self.path.split("/")[-1], "digest": digest, "size": int(size), "package": "kept"}
        return self.call("POST", f"/files/{repository}", json.dumps({"changes": [{"put": put}]}))
    def do_PUT(self):
        status, body = self.decide()
        self.send_response(status)
        self.end_headers()
        self.wfile.write(body)
    do_POST = do_PUT
ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Notes).serve_forever()
"#;

const MANIFEST: &str = "name: notes\ncommand: [python3, notes.py]\n\
    mesh: { version: 1.0.0, media_types: [application/vnd.notes.v1], policy: notes.rego }\n";

const MORE: &str = r#"{"path": "/{repository}/checked/{name}", "action": "store", "then": "forward", "bytes_max": 200000, "methods": ["PUT", "POST"]},
    {"path": "/{repository}/own", "action": "forward", "methods": ["PUT"], "right": "create"},"#;

const ADMISSION: &str = r#"package admission
import rego.v1
default output := {"action": "forward"}
output := {"action": "deny", "reason": "no programs"} if {
    endswith(input.access.artifact.layers[_].annotations["org.opencontainers.image.title"], ".exe")
}
"#;

/// A site, its core and the plugin. The policy is the manual's, after routes whose uploads the program checks or keeps.
fn notes(settings: &str) -> Option<(Site, Process, Process)> {
    let site = site(&[HOST], &["python3"])?;
    let example = include_str!("../../../docs/extending/routes.md").split("```").nth(1).unwrap();
    site.write("notes.rego", example.strip_prefix("rego").unwrap().replace(":= [", &format!(":= [{MORE}")));
    site.write("notes.py", PROGRAM);
    site.write("notes.yaml", MANIFEST);
    site.write("admission.rego", ADMISSION);
    let core = private(&site, &["bob"], settings);
    let plugin = sidecar(&site, "notes.yaml", "");
    Some((site, core, plugin))
}

/// The status and the body of the answer.
fn ask(site: &Site, user: &str, path: &str, options: &str) -> (u16, String) {
    site.curl(&format!("-u {user} {options} '{URL}/{path}'"))
}

fn put(site: &Site, user: &str, path: &str, content: &str, options: &str) -> (u16, String) {
    site.write("body", content);
    ask(site, user, path, &format!("-T body {options}"))
}

/// Sends half of the content, and the rest once the file `go` exists.
fn begin_upload(site: &Site, path: &str) -> Process {
    let content = "{ printf no; until test -e go; do sleep 0.1; done; printf te; }";
    let curl = format!("{content} | curl -fv -m 120 -u {ADMIN} -T - 127.0.0.1:5000/artifacts/{path} 2>said");
    let upload = site.start(HOST, "upload.log", &curl);
    site.eventually("grep '100 Continue' said");
    upload
}

/// Of the last request.
fn explanation(site: &Site) -> Value {
    let head = site.read("head");
    let id = head.lines().find_map(|line| line.strip_prefix("gossamer-decision: ")).unwrap();
    site.json(HOST, &format!("gossamer explain {id} --output json"))
}

const CHUNKED: &str = "-H 'Transfer-Encoding: chunked'";

#[test]
fn the_core_commits_and_serves_files_while_no_instance_runs() {
    let Some((site, _core, mut plugin)) = notes("") else { return };
    assert!(plugin.stop().success());
    for (size, options) in [(0, ""), (5, CHUNKED), (65_536, "-C -"), (65_537, CHUNKED), (700_000, "")] {
        let content = "x".repeat(size);
        let path = format!("docs/a%20b/{size}");
        let (status, answer) = put(&site, ANN, &path, &content, options);
        let expected =
            json!({ "name": format!("a b/{size}"), "digest": digest(content.as_bytes()), "size": size });
        assert_eq!((status, serde_json::from_str(&answer).unwrap()), (201, expected));
        assert_eq!(ask(&site, BOB, &path, ""), (200, content));
    }
    let explained = explanation(&site);
    assert_eq!([&explained["trail"]["how"], &explained["rules"][0]["rule"]], ["route", "gossamer_routes[3]"]);
    assert_eq!(site.json(HOST, "gossamer verify --config host.toml --output json")["files"], 5);
    assert_eq!(put(&site, ANN, "docs/checked/a", "note", "").0, 503);
}

#[test]
fn a_refused_upload_names_its_cause_and_changes_nothing() {
    let settings = "admission.policy = 'admission.rego'\nregistry.quotas = [{ below = 'artifacts/notes/small', bytes = 100000 }]";
    let Some((site, _core, _plugin)) = notes(settings) else { return };
    assert_eq!(put(&site, ANN, "docs/there", "old", "").0, 201);
    let large = "x".repeat(150_000);
    for way in ["/", "/checked/"] {
        for (user, path, content, options, status, cause) in [
            (BOB, "docs/new", "new", "", 403, "`push`"),
            (ANN, "other/new", "new", "", 403, "`push`"),
            (ANN, "docs/there", "new", "", 403, "`update`"),
            (ADMIN, "docs/there", "new", "-H 'If-None-Match: *'", 412, r#""code":"FailedPrecondition""#),
            (ADMIN, "docs/new", "new", "-H 'If-Match: *'", 412, "If-Match"),
            (ADMIN, "docs/there", "new", "-H 'Content-Range: bytes 3-5/6'", 400, "Content-Range"),
            (ADMIN, "docs/new.exe", "new", "", 403, "no programs"),
            (ADMIN, "small/new", &large, "", 403, "quota"),
            (ADMIN, "small/new", &large, CHUNKED, 403, "quota"),
        ] {
            let answer = put(&site, user, &path.replace('/', way), content, options);
            assert!(answer.0 == status && answer.1.contains(cause), "{way} {path} {options}: {answer:?}");
        }
    }
    for options in [CHUNKED, "-H 'Expect: 100-continue'"] {
        assert_eq!(put(&site, ADMIN, "docs/checked/new", &"x".repeat(200_001), options).0, 413);
    }
    assert!(!site.read("head").contains("100 Continue"), "the body was not asked for");
    assert_eq!(put(&site, ADMIN, "docs/checked/there", "bad", ""), (422, "no note".into()));
    assert_eq!(put(&site, ANN, "docs/checked/there", "new", "-X POST").0, 403);
    assert_eq!(ask(&site, ADMIN, "docs/there", "-X POST").0, 404);
    // The client goes away before the end of its body.
    site.write("body", "x".repeat(600_000));
    site.fails(
        HOST,
        &format!(
            "curl -sS -m 1 -u {ADMIN} -H 'Content-Length: 700000' -X PUT --data-binary @body {URL}/docs/there"
        ),
    );
    site.eventually("test -z \"$(ls host-data/registry/uploads)\"");
    assert_eq!(ask(&site, BOB, "docs/there", ""), (200, "old".into()));
    assert_eq!(site.json(HOST, "gossamer verify --config host.toml --output json")["files"], 1);
    assert_eq!(put(&site, ANN, "docs/there", "old", "").0, 201, "an upload can be repeated");
}

#[test]
fn a_program_gets_a_digest_only_from_the_core_and_no_more_rights_than_its_user() {
    let Some((site, _core, _plugin)) = notes("") else { return };
    let forged = format!("-H 'Gossamer-Stored: {} 0 artifacts/notes/docs/files'", digest(b""));
    assert_eq!(put(&site, ANN, "docs/checked/a", "note", &format!("{forged} {CHUNKED}")).0, 200);
    assert_eq!(ask(&site, BOB, "docs/a", ""), (200, "note".into()));
    // Without `update`, these succeed only if they find the file and leave its package.
    assert_eq!(["docs/a", "docs/checked/a"].map(|path| put(&site, ANN, path, "note", "").0), [201, 200]);
    assert_eq!(ask(&site, BOB, "docs/-/search", &format!("-d note {forged}")), (200, "4 bytes, None".into()));
    assert_eq!(ask(&site, BOB, "docs/-/search?write", "-d note").0, 403);
    assert_eq!(ask(&site, BOB, "other/-/search", "-d note").0, 403);
    assert_eq!([ADMIN, ANN].map(|user| put(&site, user, "docs/own", "exists", "").0), [200, 403]);
    assert_eq!(ask(&site, ANN, "docs/a", "-X DELETE").0, 403);
    assert_eq!([ask(&site, BOB, "docs/written", "").0, ask(&site, BOB, "other/missing", "").0], [404, 403]);
    assert!(ask(&site, ADMIN, "Docs/a", "").1.contains("notes are at"), "`output` decides the rest");
}

#[test]
fn an_upload_outlives_its_instance_and_one_without_the_route_gets_the_body() {
    let Some((site, _core, mut plugin)) = notes("") else { return };
    let mut upload = begin_upload(&site, "notes/docs/checked/a");
    assert!(plugin.stop().success());
    plugin = sidecar(&site, "notes.yaml", "");
    site.write("go", "");
    assert!(upload.wait().success(), "{}", site.read("said"));
    assert_eq!(ask(&site, BOB, "docs/a", ""), (200, "note".into()));

    site.sh("gossamer policy pin notes 1.0.0");
    assert!(plugin.stop().success());
    site.write("notes.yaml", MANIFEST.replace("1.0.0", "0.9.0").replace(", policy: notes.rego", ""));
    let _plugin = sidecar(&site, "notes.yaml", "");
    assert_eq!(put(&site, ADMIN, "docs/checked/b", "note", ""), (200, "4 bytes, None".into()));
    assert_eq!(explanation(&site)["rules"][0]["value"]["action"], "store");
}

#[test]
fn a_core_that_stops_lets_plugins_commit_the_uploads_that_are_running() {
    let Some((site, mut core, _plugin)) = notes("") else { return };
    let mut upload = begin_upload(&site, "notes/docs/checked/a");
    core.signal(rustix::process::Signal::TERM);
    site.eventually("! curl -s 127.0.0.1:5000/livez");
    site.write("go", "");
    assert!(upload.wait().success(), "{}", site.read("said"));
    assert!(core.wait().success());
    assert_eq!(site.json(HOST, "gossamer verify --config host.toml --output json")["files"], 1);
}

/// Prints the answers on one connection, between which the file and the accounts change.
const ONE_CONNECTION: &str = r#"
import base64, subprocess
from http.client import HTTPConnection
connection = HTTPConnection("127.0.0.1:5000")
connection.connect()
connection.auto_open = 0
def ask(user, method="GET", body=None, path="docs/a", **headers):
    headers["Authorization"] = "Basic " + base64.b64encode(user.encode()).decode()
    connection.request(method, "/artifacts/notes/" + path, body, headers)
    answer = connection.getresponse()
    content = answer.read().decode()
    return content if answer.status in (200, 206) else answer.status
admin, bob = "admin:" + open("admin.token").read().strip(), "bob:long-password"
print(ask(admin, "PUT", "old"), ask(admin, "PUT", "old", "other/a"), *{ask(bob) for _ in range(40)})
print(ask(bob, Range="bytes=1-"), ask(bob, path="other/a"), ask("bob:wrong"), ask(admin, "PUT", "new"), ask(bob))
print(ask("ann:long-password", "PUT", "b", "docs/b"), ask(bob, "PUT", "c", "docs/c"))
subprocess.run("gossamer user delete bob >&2", shell=True, check=True)
print(ask(bob))
"#;

#[test]
fn a_repeated_download_follows_each_change_of_the_file_and_the_user() {
    let Some((site, _core, _plugin)) = notes("") else { return };
    site.write("client.py", ONE_CONNECTION);
    let said = site.sh("python3 client.py");
    assert_eq!(said.lines().collect::<Vec<_>>(), ["201 201 old", "ld 403 401 201 new", "201 403", "401"]);
}

/// Sends each body only after its refusal, and prints the status, `Connection`, and the status of the next request.
const LATE_BODIES: &str = r#"
import base64
from http.client import HTTPConnection
def refused(user, path, headers):
    connection = HTTPConnection("127.0.0.1:5000")
    connection.putrequest("PUT", path)
    for header in [("Authorization", b"Basic " + base64.b64encode(user)), *headers.items()]:
        connection.putheader(*header)
    connection.endheaders()
    answer = connection.getresponse()
    answer.read()
    if not answer.will_close:
        connection.send(b"c")
    connection.request("GET", "/livez")
    print(answer.status, answer.headers["Connection"], connection.getresponse().status)
bob, file, one = b"bob:long-password", "/artifacts/notes/docs/c", {"Content-Length": "1"}
for user, path in (bob, file), (bob, "/api/v1/gc"), (b"bob:wrong", "/v2/a/manifests/1"):
    refused(user, path, one)
for headers in {"Content-Length": "1000000"}, {"Transfer-Encoding": "chunked"}, {**one, "Expect": "100-continue"}:
    refused(bob, file, headers)
"#;

#[test]
fn after_a_refusal_that_precedes_the_body_the_connection_goes_on_or_is_said_to_end() {
    let Some((site, _core, _plugin)) = notes("") else { return };
    site.write("client.py", LATE_BODIES);
    let said = site.sh("python3 client.py");
    let expected = [["403 None 200", "403 None 200", "401 None 200"], ["403 close 200"; 3]];
    assert_eq!(said.lines().collect::<Vec<_>>(), expected.concat());
}
