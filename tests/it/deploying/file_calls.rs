//! The calls for files, made by a sidecar's program for its users, on a private core.

use gossamer_tests::process::Process;
use gossamer_tests::site::Site;
use serde_json::{Value, json};

use super::programs::sidecar;
use super::{CURL, LOOPBACK, core, site};

const HOST: &str = "host";
const DOCS: &str = "artifacts/notes/docs/files";
const OTHER: &str = "artifacts/notes/other/files";

/// Makes the call that the header `Call` names, with the body and the rights of the request.
const RELAY: &str = r#"
import os
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit
class Relay(BaseHTTPRequestHandler):
    def do_POST(self):
        url, (method, target) = urlsplit(self.headers["Gossamer-Registry"]), self.headers["Call"].split(" ")
        connection = HTTPConnection(url.netloc)
        connection.request(method, url.path + target, self.rfile.read(int(self.headers["Content-Length"])))
        answer = connection.getresponse()
        self.send_response(answer.status)
        self.end_headers()
        self.wfile.write(answer.read())
ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Relay).serve_forever()
"#;

const MANIFEST: &str = "name: notes\ncommand: [python3, relay.py]\nmesh: { version: 1.0.0, media_types: [application/vnd.notes.v1] }\n";

const ADMISSION: &str = r#"package admission
import rego.v1
default output := {"action": "forward"}
output := {"action": "deny", "reason": "no programs"} if {
    endswith(input.access.artifact.layers[_].annotations["org.opencontainers.image.title"], ".exe")
}
"#;

/// A core on which ann may only add files to `docs`, and the plugin.
struct Notes {
    site: Site,
    processes: Vec<Process>,
}

impl Notes {
    fn start(settings: &str) -> Option<Self> {
        let site = site(&[HOST], &["python3"])?;
        site.run(HOST, "echo long-password | gossamer user --accounts accounts add ann --scheme bcrypt");
        site.write("admission.rego", ADMISSION);
        site.write("relay.py", RELAY);
        site.write("relay.yaml", MANIFEST);
        let rule = "{ principals = ['user/ann'], repositories = ['artifacts/notes/docs/**'], actions = ['pull', 'create'] }";
        let core = core(
            &site,
            HOST,
            &format!("{LOOPBACK}access.accounts = 'accounts'\naccess.rules = [{rule}]\n{settings}"),
        );
        site.run(HOST, "gossamer token create --plugin notes --media-types 'application/vnd.notes.*' >token");
        let processes = vec![sidecar(&site, "relay.yaml", ""), core];
        Some(Self { site, processes })
    }

    /// The status and the body of the answer.
    fn call_as(&self, user: &str, call: &str, body: &str) -> (u16, String) {
        self.site.write("body", body);
        let url = "127.0.0.1:5000/artifacts/notes/docs";
        let curl = format!(
            "curl -sS -m 60 -u {user} -H 'Call: {call}' --data-binary @body -o answer -w '%{{http_code}}' {url}"
        );
        let status = self.site.run(HOST, &format!(": >answer; {curl}"));
        (status.parse().unwrap(), self.site.read("answer"))
    }

    fn call(&self, call: &str, body: &str) -> (u16, String) {
        self.call_as("admin:$(cat admin.token)", call, body)
    }

    fn json(&self, call: &str, body: &str) -> Value {
        let (status, answer) = self.call(call, body);
        assert!([200, 201].contains(&status), "{call}: {status} {answer}");
        serde_json::from_str(&answer).unwrap()
    }

    /// Stores the content, and returns the change that makes it a file.
    fn put(&self, repository: &str, name: &str, content: &str) -> Value {
        let mut put = self.json(&format!("POST /blobs/{repository}"), content);
        put["name"] = name.into();
        json!({ "put": put })
    }

    fn commit(&self, repository: &str, changes: &[Value]) -> Value {
        self.json(&format!("POST /files/{repository}"), &json!({ "changes": changes }).to_string())
    }

    /// The names on all pages.
    fn names(&self, query: &str) -> Vec<String> {
        let mut names = Vec::new();
        let mut after = String::new();
        loop {
            let page = self.json(&format!("GET /files/{DOCS}?{query}{after}"), "");
            names.extend(
                page["files"]
                    .as_array()
                    .unwrap()
                    .iter()
                    .map(|file| file["name"].as_str().unwrap().to_owned()),
            );
            let Some(next) = page["next"].as_str() else { return names };
            after = format!("&after={next}");
        }
    }
}

fn with(mut change: Value, fields: &Value) -> Value {
    let inner = change.as_object_mut().unwrap().values_mut().next().unwrap();
    inner.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    change
}

#[test]
fn a_program_commits_gets_and_lists_files_and_what_it_replaces_is_collected() {
    let Some(notes) = Notes::start("") else { return };
    let described =
        json!({ "package": "@a/b c", "version": "1.0.0+x", "facts": { "bin": "ä" }, "if": "absent_or_same" });
    let tarball = with(notes.put(DOCS, "b/ä +.tgz", "tarball"), &described);
    notes.commit(OTHER, &[notes.put(OTHER, "copied", "from elsewhere")]);
    let changes = [
        tarball.clone(),
        notes.put(DOCS, "a", "old"),
        json!({ "copy": { "name": "copied", "from": OTHER } }),
    ];
    let committed = notes.commit(DOCS, &changes);
    assert_eq!(notes.commit(DOCS, &changes)["changes"][0]["changed"], false, "it has the same content");

    let again = with(
        changes[2].clone(),
        &json!({ "manifest": committed["changes"][2]["manifest"], "from": "artifacts/notes/gone" }),
    );
    assert_eq!(notes.commit(DOCS, &[again])["changes"][0]["changed"], false, "even if its source is gone");

    let name = "b/%C3%A4%20%2B.tgz";
    let file = notes.json(&format!("GET /files/{DOCS}?name={name}"), "");
    assert_eq!(file["manifest"], committed["changes"][0]["manifest"]);
    for key in ["name", "digest", "size", "package", "version", "facts"] {
        assert_eq!(file[key], tarball["put"][key], "{key}");
    }
    assert_eq!(
        notes.call(&format!("GET /files/{DOCS}?name={name}&content=true"), ""),
        (200, "tarball".into())
    );
    assert_eq!(notes.call(&format!("GET /files/{DOCS}?name=copied&content=true"), "").1, "from elsewhere");
    assert_eq!(notes.names("limit=1"), ["a", "b/ä +.tgz", "copied"]);
    assert_eq!(notes.names("package=@a/b+c"), notes.names("prefix=b/%C3%A4%20%2B"));

    // A put of one file has the manifest that it has through `/v2`, which 0.1.0 used.
    let stored = notes.json(&format!("PUT /files/{DOCS}?name=a"), "new");
    let served =
        notes.site.run(HOST, &format!("{CURL} 127.0.0.1:5000/v2/{DOCS}/manifests/{}", stored["tag"]));
    let content = (gossamer_sdk::Digest::sha256(b"new"), 3);
    let image =
        gossamer_sdk::Image::of_file(("application/vnd.notes.v1", "application/octet-stream"), "a", content);
    assert_eq!(served.as_bytes(), image.unwrap().manifest());
    assert_eq!([(); 2].map(|()| notes.call(&format!("DELETE /files/{DOCS}?name={name}"), "").0), [204, 404]);
    assert_eq!(notes.call(&format!("PUT /files/{DOCS}?name=..//x"), "new").0, 201);
    assert_eq!(notes.call(&format!("DELETE /files/{DOCS}?name=..//x"), "").0, 204);

    let collected = notes.site.json(HOST, "sleep 0.1; gossamer gc --grace-seconds 0 --output json");
    assert_eq!([&collected["manifests"], &collected["links"]], [2, 2], "{collected}");
    assert_eq!(notes.names(""), ["a", "copied"]);
    let verified = notes.site.json(HOST, "gossamer verify --config host.toml --output json");
    assert_eq!((&verified["files"], &verified["wrong_file_lists"]), (&json!(3), &json!([])));
    let catalog = rusqlite::Connection::open(notes.site.path("host-data/registry/catalog.db")).unwrap();
    catalog.execute("UPDATE files SET size = 99", []).unwrap();
    let said = notes.site.fails(HOST, "gossamer verify --config host.toml");
    assert!(
        said.contains(&format!("wrong list of files: {DOCS}")) && said.contains("DELETE FROM file_lists"),
        "{said}"
    );
    catalog.execute("DELETE FROM file_lists", []).unwrap();
    assert_eq!(notes.json(&format!("GET /files/{DOCS}"), "")["files"][0]["size"], 3);
}

#[test]
fn one_refused_change_refuses_the_whole_commit_with_its_reason() {
    let settings = "admission.policy = 'admission.rego'\nregistry.quotas = [{ below = 'artifacts/notes/docs', tags = 3 }]";
    let Some(notes) = Notes::start(settings) else { return };
    notes.commit(DOCS, &[notes.put(DOCS, "there", "old")]);
    notes.commit(OTHER, &[notes.put(OTHER, "secret", "secret")]);
    let put = |name: &str| notes.put(DOCS, name, "new");
    let secret = with(notes.put(OTHER, "b", "secret"), &json!({ "from": OTHER }));
    let (admin, ann) = ("admin:$(cat admin.token)", "ann:long-password");
    let rows = [
        (ann, vec![put("there")], 403, "`update`"),
        (ann, vec![json!({ "delete": { "name": "there" } })], 403, "`delete`"),
        (ann, vec![json!({ "copy": { "name": "secret", "from": OTHER } })], 403, "`pull`"),
        (ann, vec![secret.clone()], 403, "`pull`"),
        (admin, vec![put("a.exe")], 403, "no programs"),
        (admin, vec![put("b"), put("c")], 403, "quota of 3 tags"),
        (admin, vec![with(put("there"), &json!({ "if": "absent" }))], 412, r#""unmet":{"change":1}"#),
        (
            admin,
            vec![json!({ "copy": { "name": "missing", "from": OTHER } })],
            412,
            r#""unmet":{"source":1}"#,
        ),
        (
            admin,
            vec![with(secret, &json!({ "from": null }))],
            400,
            "\\\"b\\\" is not stored in artifacts/notes/docs/files",
        ),
        (
            admin,
            vec![with(put("b"), &json!({ "from": OTHER, "digest": gossamer_tests::oci::digest(b"?") }))],
            400,
            "is not stored in artifacts/notes/other",
        ),
        (admin, vec![with(put("b"), &json!({ "size": 4 }))], 400, "has 3 bytes, not 4"),
        (admin, vec![put("first")], 400, "twice"),
        (admin, vec![put("../b")], 400, "neither . nor .."),
        (admin, vec![with(put("b"), &json!({ "when": "absent" }))], 400, "unknown field `when`"),
        (admin, vec![put("b"); 1_000], 400, "1 to 1000 changes"),
    ];
    let first = put("first");
    for (user, last, status, reason) in rows {
        let commit = json!({ "changes": ([vec![first.clone()], last].concat()) }).to_string();
        let answer = notes.call_as(user, &format!("POST /files/{DOCS}"), &commit);
        assert!(answer.0 == status && answer.1.contains(reason), "{reason}: {answer:?}");
    }
    assert_eq!(notes.names(""), ["there"]);
    assert_eq!(notes.call_as(ann, &format!("GET /files/{OTHER}"), "").0, 403);
    assert_eq!(notes.call_as(ann, &format!("GET /files/{OTHER}?name=secret"), "").0, 403);
    for query in ["limit=0", "after=x", "prefx=a", "name=a&prefix=b"] {
        assert_eq!(notes.call(&format!("GET /files/{DOCS}?{query}"), "").0, 400, "{query}");
    }

    let revision = notes.json(&format!("GET /files/{DOCS}"), "")["revision"].clone();
    let guarded = |change: &Value| {
        let commit = json!({ "changes": [change], "revision": revision }).to_string();
        notes.call_as(ann, &format!("POST /files/{DOCS}"), &commit)
    };
    assert_eq!(guarded(&first).0, 200);
    let (status, said) = guarded(&put("second"));
    assert!(status == 412 && said.contains("is outdated"), "{status} {said}");
}

#[test]
fn what_the_plugin_derives_needs_no_right_of_the_user_and_is_in_the_same_transaction() {
    let Some(notes) = Notes::start("") else { return };
    let publish = |version: &str, content: &str| {
        let latest = with(notes.put(DOCS, "latest", version), &json!({ "as_plugin": true }));
        let commit = json!({ "changes": [latest, notes.put(DOCS, version, content)] }).to_string();
        notes.call_as("ann:long-password", &format!("POST /files/{DOCS}"), &commit).0
    };
    assert_eq!([publish("1", "first"), publish("2", "second"), publish("1", "replaced")], [200, 200, 403]);
    assert_eq!(notes.call(&format!("GET /files/{DOCS}?name=latest&content=true"), "").1, "2");
}

#[test]
fn of_several_files_of_a_tag_the_name_selects_one_and_a_delete_takes_no_other_unasked() {
    let Some(notes) = gossamer_tests::tool::find("oras").and_then(|_| Notes::start("")) else { return };
    let oras = format!("oras push --plain-http -u admin -p $(cat admin.token) 127.0.0.1:5000/{DOCS}:v1 a b");
    notes.site.run(HOST, &format!("printf A >a; printf B >b; {oras}"));
    assert_eq!(notes.names(""), ["a", "b"]);
    assert_eq!(notes.call(&format!("GET /files/{DOCS}?tag=v1&name=b&content=true"), "").1, "B");
    assert_eq!(notes.call(&format!("GET /files/{DOCS}?tag=v1&name=c"), "").0, 404);
    let (status, said) = notes.call(&format!("DELETE /files/{DOCS}?tag=v1&name=b"), "");
    assert!(status == 400 && said.contains("has other content"), "{status} {said}");
    notes.json(&format!("PUT /files/{DOCS}?tag=v2&name=c"), "C");
    let copy = json!({ "changes": [{ "copy": { "name": "typo", "tag": "v2", "from": DOCS } }] }).to_string();
    assert_eq!(notes.call(&format!("POST /files/{DOCS}"), &copy).0, 412);
    let delete = |name: &str| notes.call(&format!("DELETE /files/{DOCS}?tag=v2&name={name}"), "").0;
    assert_eq!([delete("typo"), delete("c"), delete("c")], [400, 204, 404]);
    let manifest = notes.json(&format!("GET /files/{DOCS}?tag=v1"), "")["manifest"].clone();
    notes.commit(DOCS, &[json!({ "delete": { "name": "b", "tag": "v1", "if": { "manifest": manifest } } })]);
    assert!(notes.names("").is_empty());
}

#[test]
fn without_deletes_a_commit_deletes_nothing_and_what_it_replaces_stays() {
    let Some(mut notes) = Notes::start("registry.deletes = false") else { return };
    let old = notes.json(&format!("PUT /files/{DOCS}?name=a"), "old");
    notes.json(&format!("PUT /files/{DOCS}?name=a"), "new");
    assert_eq!(notes.call(&format!("DELETE /files/{DOCS}?name=a"), "").0, 403);
    notes.site.run(HOST, "sleep 0.1; gossamer gc --grace-seconds 0");
    notes.site.run(HOST, &format!("{CURL} 127.0.0.1:5000/v2/{DOCS}/manifests/{}", old["manifest"]));
    assert!(notes.processes.iter_mut().all(|process| process.stop().success()));
}
