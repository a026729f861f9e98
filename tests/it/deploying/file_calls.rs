//! The calls for files, made by a sidecar's program for its users, on a private core.

use gossamer_tests::process::Process;
use gossamer_tests::site::Site;
use serde_json::{Value, json};

use super::programs::{private, sidecar};
use super::{CURL, site};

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

/// A site with the plugin and a core on which ann may only add files to `docs`.
fn notes(settings: &str) -> Option<(Site, [Process; 2])> {
    let site = site(&[HOST], &["python3"])?;
    site.write("admission.rego", ADMISSION);
    site.write("relay.py", RELAY);
    site.write("relay.yaml", MANIFEST);
    let core = private(&site, &[], settings);
    let plugin = sidecar(&site, "relay.yaml", "");
    Some((site, [plugin, core]))
}

/// The status and the body of the answer.
fn call_as(site: &Site, user: &str, call: &str, body: &str) -> (u16, String) {
    site.write("body", body);
    site.curl(&format!("-u {user} -H 'Call: {call}' --data-binary @body 127.0.0.1:5000/artifacts/notes/docs"))
}

fn call(site: &Site, call: &str, body: &str) -> (u16, String) {
    call_as(site, "admin:$(cat admin.token)", call, body)
}

fn call_json(site: &Site, line: &str, body: &str) -> Value {
    let (status, answer) = call(site, line, body);
    assert!([200, 201].contains(&status), "{line}: {status} {answer}");
    serde_json::from_str(&answer).unwrap()
}

/// Stores the content, and returns the change that makes it a file.
fn store(site: &Site, repository: &str, name: &str, content: &str) -> Value {
    let mut put = call_json(site, &format!("POST /blobs/{repository}"), content);
    put["name"] = name.into();
    json!({ "put": put })
}

fn commit(site: &Site, repository: &str, changes: &[Value]) -> Value {
    call_json(site, &format!("POST /files/{repository}"), &json!({ "changes": changes }).to_string())
}

/// The names on all pages.
fn names(site: &Site, query: &str) -> Vec<String> {
    let mut names = Vec::new();
    let mut after = String::new();
    loop {
        let page = call_json(site, &format!("GET /files/{DOCS}?{query}{after}"), "");
        names.extend(
            page["files"].as_array().unwrap().iter().map(|file| file["name"].as_str().unwrap().to_owned()),
        );
        let Some(next) = page["next"].as_str() else { return names };
        after = format!("&after={next}");
    }
}

fn with(mut change: Value, fields: &Value) -> Value {
    let inner = change.as_object_mut().unwrap().values_mut().next().unwrap();
    inner.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    change
}

#[test]
fn a_program_commits_gets_and_lists_files_and_what_it_replaces_is_collected() {
    let Some((site, _processes)) = notes("") else { return };
    let described =
        json!({ "package": "@a/b c", "version": "1.0.0+x", "facts": { "bin": "ä" }, "if": "absent_or_same" });
    let tarball = with(store(&site, DOCS, "b/ä +.tgz", "tarball"), &described);
    commit(&site, OTHER, &[store(&site, OTHER, "copied", "from elsewhere")]);
    let changes = [
        tarball.clone(),
        store(&site, DOCS, "a", "old"),
        json!({ "copy": { "name": "copied", "from": OTHER } }),
    ];
    let committed = commit(&site, DOCS, &changes);
    assert_eq!(commit(&site, DOCS, &changes)["changes"][0]["changed"], false, "it has the same content");

    let again = with(
        changes[2].clone(),
        &json!({ "manifest": committed["changes"][2]["manifest"], "from": "artifacts/notes/gone" }),
    );
    assert_eq!(commit(&site, DOCS, &[again])["changes"][0]["changed"], false, "even if its source is gone");

    let name = "b/%C3%A4%20%2B.tgz";
    let file = call_json(&site, &format!("GET /files/{DOCS}?name={name}"), "");
    assert_eq!(file["manifest"], committed["changes"][0]["manifest"]);
    for key in ["name", "digest", "size", "package", "version", "facts"] {
        assert_eq!(file[key], tarball["put"][key], "{key}");
    }
    assert_eq!(
        call(&site, &format!("GET /files/{DOCS}?name={name}&content=true"), ""),
        (200, "tarball".into())
    );
    assert_eq!(call(&site, &format!("GET /files/{DOCS}?name=copied&content=true"), "").1, "from elsewhere");
    assert_eq!(names(&site, "limit=1"), ["a", "b/ä +.tgz", "copied"]);
    assert_eq!(names(&site, "package=@a/b+c"), names(&site, "prefix=b/%C3%A4%20%2B"));

    // A put of one file has the manifest that it has through `/v2`, which 0.1.0 used.
    let stored = call_json(&site, &format!("PUT /files/{DOCS}?name=a"), "new");
    let served = site.sh(&format!("{CURL} 127.0.0.1:5000/v2/{DOCS}/manifests/{}", stored["tag"]));
    let content = (gossamer_sdk::Digest::sha256(b"new"), 3);
    let image =
        gossamer_sdk::Image::of_file(("application/vnd.notes.v1", "application/octet-stream"), "a", content);
    assert_eq!(served.as_bytes(), image.unwrap().manifest());
    assert_eq!([(); 2].map(|()| call(&site, &format!("DELETE /files/{DOCS}?name={name}"), "").0), [204, 404]);
    assert_eq!(call(&site, &format!("PUT /files/{DOCS}?name=..//x"), "new").0, 201);
    assert_eq!(call(&site, &format!("DELETE /files/{DOCS}?name=..//x"), "").0, 204);

    let collected = site.json(HOST, "sleep 0.1; gossamer gc --grace-seconds 0 --output json");
    assert_eq!([&collected["manifests"], &collected["blobs"]], [0, 2], "{collected}");
    assert_eq!(names(&site, ""), ["a", "copied"]);
    let verified = site.json(HOST, "gossamer verify --config host.toml --output json");
    assert_eq!((&verified["files"], &verified["wrong_file_lists"]), (&json!(3), &json!([])));
    let catalog = rusqlite::Connection::open(site.path("host-data/registry/catalog.db")).unwrap();
    catalog.execute("UPDATE files SET size = 99", []).unwrap();
    let said = site.fails(HOST, "gossamer verify --config host.toml");
    assert!(
        said.contains(&format!("wrong list of files: {DOCS}")) && said.contains("DELETE FROM file_lists"),
        "{said}"
    );
    catalog.execute("DELETE FROM file_lists", []).unwrap();
    assert_eq!(call_json(&site, &format!("GET /files/{DOCS}"), "")["files"][0]["size"], 3);
}

#[test]
fn one_refused_change_refuses_the_whole_commit_with_its_reason() {
    let settings = "admission.policy = 'admission.rego'\nregistry.quotas = [{ below = 'artifacts/notes/docs', tags = 3 }]";
    let Some((site, _processes)) = notes(settings) else { return };
    commit(&site, DOCS, &[store(&site, DOCS, "there", "old")]);
    commit(&site, OTHER, &[store(&site, OTHER, "secret", "secret")]);
    let put = |name: &str| store(&site, DOCS, name, "new");
    let secret = with(store(&site, OTHER, "b", "secret"), &json!({ "from": OTHER }));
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
        let answer = call_as(&site, user, &format!("POST /files/{DOCS}"), &commit);
        assert!(answer.0 == status && answer.1.contains(reason), "{reason}: {answer:?}");
    }
    assert_eq!(names(&site, ""), ["there"]);
    assert_eq!(call_as(&site, ann, &format!("GET /files/{OTHER}"), "").0, 403);
    assert_eq!(call_as(&site, ann, &format!("GET /files/{OTHER}?name=secret"), "").0, 403);
    for query in ["limit=0", "after=x", "prefx=a", "name=a&prefix=b"] {
        assert_eq!(call(&site, &format!("GET /files/{DOCS}?{query}"), "").0, 400, "{query}");
    }

    let revision = call_json(&site, &format!("GET /files/{DOCS}"), "")["revision"].clone();
    let guarded = |change: &Value| {
        let commit = json!({ "changes": [change], "revision": revision }).to_string();
        call_as(&site, ann, &format!("POST /files/{DOCS}"), &commit)
    };
    assert_eq!(guarded(&first).0, 200);
    let (status, said) = guarded(&put("second"));
    assert!(status == 412 && said.contains("is outdated"), "{status} {said}");
}

#[test]
fn what_the_plugin_derives_needs_no_right_of_the_user_and_is_in_the_same_transaction() {
    let Some((site, _processes)) = notes("") else { return };
    let publish = |version: &str, content: &str| {
        let latest = with(store(&site, DOCS, "latest", version), &json!({ "as_plugin": true }));
        let commit = json!({ "changes": [latest, store(&site, DOCS, version, content)] }).to_string();
        call_as(&site, "ann:long-password", &format!("POST /files/{DOCS}"), &commit).0
    };
    assert_eq!([publish("1", "first"), publish("2", "second"), publish("1", "replaced")], [200, 200, 403]);
    assert_eq!(call(&site, &format!("GET /files/{DOCS}?name=latest&content=true"), "").1, "2");
}

#[test]
fn of_several_files_of_a_tag_the_name_selects_one_and_a_delete_takes_no_other_unasked() {
    let Some((site, _processes)) = gossamer_tests::tool::find("oras").and_then(|_| notes("")) else { return };
    let oras = format!("oras push --plain-http -u admin -p $(cat admin.token) 127.0.0.1:5000/{DOCS}:v1 a b");
    site.sh(&format!("printf A >a; printf B >b; {oras}"));
    assert_eq!(names(&site, ""), ["a", "b"]);
    assert_eq!(call(&site, &format!("GET /files/{DOCS}?tag=v1&name=b&content=true"), "").1, "B");
    assert_eq!(call(&site, &format!("GET /files/{DOCS}?tag=v1&name=c"), "").0, 404);
    let (status, said) = call(&site, &format!("DELETE /files/{DOCS}?tag=v1&name=b"), "");
    assert!(status == 400 && said.contains("has other content"), "{status} {said}");
    call_json(&site, &format!("PUT /files/{DOCS}?tag=v2&name=c"), "C");
    let copy = json!({ "changes": [{ "copy": { "name": "typo", "tag": "v2", "from": DOCS } }] }).to_string();
    assert_eq!(call(&site, &format!("POST /files/{DOCS}"), &copy).0, 412);
    let delete = |name: &str| call(&site, &format!("DELETE /files/{DOCS}?tag=v2&name={name}"), "").0;
    assert_eq!([delete("typo"), delete("c"), delete("c")], [400, 204, 404]);
    let manifest = call_json(&site, &format!("GET /files/{DOCS}?tag=v1"), "")["manifest"].clone();
    commit(&site, DOCS, &[json!({ "delete": { "name": "b", "tag": "v1", "if": { "manifest": manifest } } })]);
    assert!(names(&site, "").is_empty());
}

#[test]
fn without_deletes_a_commit_deletes_nothing_and_what_it_replaces_stays() {
    let Some((site, mut processes)) = notes("registry.deletes = false") else { return };
    let old = call_json(&site, &format!("PUT /files/{DOCS}?name=a"), "old");
    call_json(&site, &format!("PUT /files/{DOCS}?name=a"), "new");
    assert_eq!(call(&site, &format!("DELETE /files/{DOCS}?name=a"), "").0, 403);
    site.sh("sleep 0.1; gossamer gc --grace-seconds 0");
    site.sh(&format!("{CURL} 127.0.0.1:5000/v2/{DOCS}/manifests/{}", old["manifest"]));
    assert!(processes.iter_mut().all(|process| process.stop().success()));
}
