//! No client freezes a private core, exhausts its memory or takes a plugin from others, and SIGTERM always ends it.

use std::process::Command;
use std::time::{Duration, Instant};

use futures::future::join_all;
use gossamer_tests::mesh::TestMesh;
use gossamer_tests::oci::{self, Artifact};
use gossamer_tests::tool;
use reqwest::Method;
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::governed::{self, request};

const INDEX: &str = "application/vnd.oci.image.index.v1+json";

/// Takes time in the square of the number of names.
const QUADRATIC: &str = r#"package router
output := {"action": "deny", "status": 400, "reason": "a name is listed twice"} if {
	input.method == "POST"
	names := request.body().names
	some i, j
	names[i] == names[j]
	i != j
} else := {"action": "forward", "repository": trim_prefix(input.path, "/")}
"#;

async fn status(mesh: &TestMesh, user: &str, method: Method, path: &str, body: &str) -> u16 {
    request(mesh, user, method, path).body(body.to_owned()).send().await.unwrap().status().as_u16()
}

async fn put_manifest(mesh: &TestMesh, place: &str, manifest: &Value) {
    let put = mesh.request(Method::PUT, &format!("/v2/{place}"));
    let put = put.header("content-type", manifest["mediaType"].as_str().unwrap());
    let response = put.body(manifest.to_string()).send().await.unwrap();
    assert_eq!(response.status(), 201, "{}", response.text().await.unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn many_rules_and_catalogs_at_once_stop_nothing_also_under_an_operators_slow_policy() {
    let rule = |team| {
        format!(
            r#"{{ principals = ["group/team{team}"], repositories = ["team{team}/**"], actions = ["*"] }},"#
        )
    };
    let own = r#"{ principals = ["group/dev"], repositories = ["team7*/**"], actions = ["pull"] }"#;
    let rules = (0..100).map(rule).collect::<String>() + own;
    let mut mesh = governed::start(&rules, None).await;
    let index = json!({ "schemaVersion": 2, "mediaType": INDEX, "manifests": [] });
    // More than a task may await before the runtime makes it yield.
    let places: Vec<_> = (0..160).map(|team| format!("team{team}/app/manifests/1")).collect();
    join_all(places.iter().map(|place| put_manifest(&mesh, place, &index))).await;
    let policy = concat!(env!("CARGO_MANIFEST_DIR"), "/../policies/authz.rego");
    for policy in [String::new(), format!("policy = {policy:?}")] {
        mesh.core().kill();
        mesh.set_access(&policy);
        mesh.start_core();
        let list = async |user| {
            let answer = request(&mesh, user, Method::GET, "/v2/_catalog").send().await.unwrap();
            answer.json::<Value>().await.unwrap()["repositories"].as_array().unwrap().len()
        };
        assert_eq!(join_all(["ann", "sam", "ann", "sam"].map(list)).await, [11, 0, 11, 0], "{policy}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_that_break_a_plugins_policy_shut_out_only_themselves() {
    let rules = r#"{ principals = ["anonymous"], repositories = ["artifacts/guest/public"], actions = ["pull"] },
        { principals = ["user/ann"], repositories = ["artifacts/guest/ann"], actions = ["*"] }"#;
    let mut mesh = governed::start(rules, None).await;
    mesh.start_guest("guest-1", "guest", QUADRATIC).await;
    mesh.until_instances("guest", 1).await;
    let long = json!({ "names": (0..11_000).collect::<Vec<_>>() }).to_string();
    let short = r#"{"names": [1, 2]}"#;
    for (client, refusal) in [("anonymous", 401), ("sam", 503)] {
        for _ in 0..3 {
            assert_eq!(status(&mesh, client, Method::POST, "/artifacts/guest/ann", &long).await, refusal);
        }
        assert_eq!(status(&mesh, client, Method::POST, "/artifacts/guest/ann", short).await, refusal);
        assert_eq!(status(&mesh, "ann", Method::POST, "/artifacts/guest/ann", short).await, 200);
    }
    assert_eq!(status(&mesh, "anonymous", Method::GET, "/artifacts/guest/public", "").await, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn admission_refuses_an_artifact_whose_referrers_are_too_large_to_judge() {
    let everybody = r#"{ principals = ["authenticated"], repositories = ["**"], actions = ["*"] }"#;
    let mesh =
        governed::start(everybody, Some("package admission\noutput := {\"action\": \"forward\"}")).await;
    let image = Artifact::file("f", "content");
    mesh.push("team/app", "1", &image).await;
    let text = mesh.get("/v2/team/app/manifests/1").await.bytes().await.unwrap();
    let subject = json!({ "mediaType": image.manifest()["mediaType"], "digest": oci::digest(&text), "size": text.len() });
    for number in 0..6 {
        let pulled = status(&mesh, "ann", Method::GET, "/v2/team/app/manifests/1", "").await;
        assert_eq!(pulled, 200, "with {number} referrers");
        let annotations = json!({ "note": number.to_string().repeat(3 << 20) });
        let referrer = json!({ "schemaVersion": 2, "mediaType": INDEX, "manifests": [], "subject": subject, "annotations": annotations });
        put_manifest(&mesh, &format!("team/app/manifests/note-{number}"), &referrer).await;
    }
    let refused = request(&mesh, "ann", Method::GET, "/v2/team/app/manifests/1").send().await.unwrap();
    assert_eq!(refused.status(), 403);
    assert!(refused.text().await.unwrap().contains("exceed 16 MiB"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rule_for_a_plugins_repository_alone_allows_uploads_there_and_not_below() {
    let rules = r#"{ principals = ["user/ann"], repositories = ["artifacts/static/docs"], actions = ["push", "delete"] },
        { principals = ["user/sam"], repositories = ["artifacts/static/docs"], actions = ["create"] }"#;
    let mesh = governed::start(rules, None).await.plugin("static").await;
    let rows = [
        ("sam", Method::PUT, "/artifacts/static/docs/file/a", 201),
        ("sam", Method::PUT, "/artifacts/static/docs/file/a", 403),
        ("ann", Method::PUT, "/artifacts/static/docs/file/b", 201),
        ("ann", Method::PUT, "/artifacts/static/docs/nested/file/a", 403),
        ("ann", Method::POST, "/v2/artifacts/static/docs/files/blobs/uploads/", 403),
        ("sam", Method::DELETE, "/artifacts/static/docs/file/a", 403),
        ("ann", Method::DELETE, "/artifacts/static/docs/file/a", 204),
    ];
    for (number, (user, method, path, expected)) in rows.into_iter().enumerate() {
        assert_eq!(status(&mesh, user, method, path, &number.to_string()).await, expected, "row {number}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sigterm_ends_a_core_that_hangs() {
    let mut mesh = governed::start("", Some("package admission\noutput := {\"action\": \"forward\"}")).await;
    let policy = mesh.path("admission.rego");
    mesh.core().kill();
    mesh.set_settings(&format!("grace_ms = 1000\nadmission.policy = {policy:?}\n"));
    mesh.start_core();
    std::fs::remove_file(&policy).unwrap();
    tool::run(Command::new("mkfifo").arg(&policy));
    mesh.core().signal(Signal::HUP);
    // Opening returns once the core has opened the other end. It then waits for text that never comes.
    let _silent = std::fs::OpenOptions::new().write(true).open(&policy).unwrap();
    assert_eq!(mesh.core().stop().code(), Some(1));
    assert!(mesh.core().logged().contains("did not stop within grace_ms"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_waits_for_an_instance_that_is_being_admitted_and_for_no_other() {
    let forward =
        "package router\noutput := {\"action\": \"forward\", \"repository\": \"artifacts/guest/r\"}\n";
    let mut mesh = crate::core().await;
    mesh.start_guest("guest-1", "guest", forward).await;
    mesh.until_instances("guest", 1).await;
    mesh.process("guest-1").stop();
    let announced = async |mesh: &TestMesh| {
        mesh.api("/api/v1/plugins").await["plugins"][0]["instances"].as_array().unwrap().len()
    };
    mesh.until("the guest has left", async || announced(&mesh).await == 0).await;
    let asked = Instant::now();
    assert_eq!(mesh.get("/artifacts/guest/r").await.status(), 503);
    assert!(asked.elapsed() < Duration::from_secs(10), "the request has waited for nobody");

    // The core needs a moment to check so many rules, during which the instance is known and not admitted.
    let rules: String = (0..300).map(|number| format!("rule_{number} := {number}\n")).collect();
    for (number, path) in [(2, "/artifacts/guest/r"), (3, "/v2/team/app/manifests/absent")] {
        let instance = format!("guest-{number}");
        mesh.start_guest(&instance, "guest", &format!("{forward}{rules}number := {number}\n")).await;
        mesh.until("the core knows of the instance", async || announced(&mesh).await == 1).await;
        let asked = mesh.request(Method::GET, path).header("accept", crate::mounts::GUEST_TYPE);
        assert_eq!(asked.send().await.unwrap().status(), 200, "{path}");
        mesh.process(&instance).stop();
        mesh.until("the guest has left", async || announced(&mesh).await == 0).await;
    }
}
