//! Routes to a plugin that do not contain its name: by host, prefix and media type.

use std::process::Command;

use gossamer_tests::mesh::TestMesh;
use gossamer_tests::oci::Artifact;
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};

use crate::PROGRAMS;

/// The media type that the guest claims.
pub const GUEST_TYPE: &str = "application/vnd.guest.file.v1.config+json";

/// Forwards every request, including reads of the registry's own paths.
pub const EVERYTHING: &str = r#"
package router
import rego.v1
output := {"action": "forward", "repository": input.path}
"#;

/// Forwards only what is below the guest's own path.
const ITS_OWN: &str = r#"
package router
import rego.v1
default output := {"action": "not_found", "reason": "not mine"}
output := {"action": "forward", "repository": input.path} if startswith(input.path, "/artifacts/guest/")
"#;

async fn guest(settings: &str, policy: &str) -> TestMesh {
    let mut mesh = TestMesh::start_with(PROGRAMS, settings).await;
    mesh.start_guest("guest-1", "guest", policy).await;
    mesh.until_instances("guest", 1).await;
    mesh
}

/// Starts a second plugin with the same claim as the guest.
async fn twin(mesh: &mut TestMesh) {
    claim_too(mesh).await;
    mesh.until_instances("twin", 1).await;
}

async fn claim_too(mesh: &mut TestMesh) {
    let token = mesh.token("twin", &["application/vnd.guest.*"]).await;
    let module = mesh.path("guest-1.rego");
    let mut command = Command::new(PROGRAMS.guest);
    command.env("GUEST_POLICY", module).env("GUEST_TWIN", "1");
    mesh.spawn_plugin(command, "twin-1", &token);
}

fn claimed(content: &str) -> Artifact {
    Artifact { config_type: GUEST_TYPE, ..Artifact::file("f", content) }
}

async fn seen(answer: reqwest::Response) -> Value {
    assert_eq!(answer.status(), StatusCode::OK, "{}", answer.text().await.unwrap());
    answer.json().await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_prefix_is_mapped_to_the_plugins_own_path() {
    let mesh = guest("gateway.mounts = [{ prefix = \"/files/guest\", plugin = \"guest\" }]\n", ITS_OWN).await;

    let answer = seen(mesh.get("/files/guest/a%20b/c?x=1").await).await;
    assert_eq!(answer["uri"], "/artifacts/guest/a%20b/c?x=1");
    assert_eq!(mesh.get("/files/guest2/x").await.status(), StatusCode::NOT_FOUND);
    let climbing = mesh.get("/files%2Fguest/x").await;
    assert_eq!(climbing.status(), StatusCode::BAD_REQUEST, "the prefix cannot be spelt in another way");
}

#[tokio::test(flavor = "multi_thread")]
async fn on_a_mounted_host_every_path_is_the_plugins() {
    let mesh = guest("gateway.mounts = [{ host = \"files.example\", plugin = \"guest\" }]\n", ITS_OWN).await;
    let ask = async |path: &str| {
        mesh.request(Method::GET, path).header("host", "Files.Example:8080").send().await.unwrap()
    };

    for (path, sent) in [
        ("/", "/artifacts/guest/"),
        ("/v2/", "/artifacts/guest/v2/"),
        ("/api/v1/members", "/artifacts/guest/api/v1/members"),
    ] {
        assert_eq!(seen(ask(path).await).await["uri"], sent);
    }
    assert_eq!(mesh.get("/v2/").await.status(), StatusCode::OK, "on any other host it is the registry");
    assert!(mesh.api("/api/v1/members").await.is_object());
}

#[tokio::test(flavor = "multi_thread")]
async fn blobs_are_answered_inline_on_a_host_without_a_registry() {
    let settings = "gateway.blobs = \"redirect\"\n\
                    gateway.mounts = [{ host = \"files.example\", plugin = \"static\" }]\n";
    let mesh = TestMesh::start_with(PROGRAMS, settings).await.plugin("static").await;
    mesh.put("/artifacts/static/docs/file/a", "content").await;

    let elsewhere = mesh.get("/artifacts/static/docs/file/a").await;
    assert_eq!(elsewhere.status(), StatusCode::TEMPORARY_REDIRECT);
    let there =
        mesh.request(Method::GET, "/docs/file/a").header("host", "files.example").send().await.unwrap();
    assert_eq!(there.status(), StatusCode::OK);
    assert_eq!(there.text().await.unwrap(), "content");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hanging_claimant_does_not_hold_up_a_tag_that_the_registry_has() {
    let mesh = guest("", EVERYTHING).await;
    mesh.push("team/app", "hang", &claimed("x")).await;
    let began = std::time::Instant::now();
    let manifest: Value = mesh.get("/v2/team/app/manifests/hang").await.json().await.unwrap();
    assert_eq!(manifest["schemaVersion"], 2);
    assert!(began.elapsed() < std::time::Duration::from_secs(20), "{:?}", began.elapsed());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_media_type_leads_to_the_plugin_that_claims_it() {
    let mesh = guest("", ITS_OWN).await;
    mesh.push("team/app", "v1", &claimed("x")).await;

    let accepting = mesh.request(Method::GET, "/artifacts/-/x/y").header("accept", GUEST_TYPE);
    assert_eq!(seen(accepting.send().await.unwrap()).await["uri"], "/artifacts/guest/x/y");
    let carrying = mesh.request(Method::PUT, "/artifacts/-/x/y").header("content-type", GUEST_TYPE).body("b");
    assert_eq!(seen(carrying.send().await.unwrap()).await["body"], "b");
    let named = seen(mesh.get("/artifacts/-/team/app/manifests/v1").await).await;
    assert_eq!(named["uri"], "/artifacts/guest/team/app/manifests/v1", "by the manifest's own type");
    assert_eq!(
        mesh.get("/artifacts/-/x/y").await.status(),
        StatusCode::NOT_FOUND,
        "nothing shows which plugin it belongs to"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn two_claimants_of_a_media_type_are_a_conflict_that_names_both_where_both_are_routed() {
    let mut mesh = guest("gateway.conflicts = \"refuse\"\n", EVERYTHING).await;
    mesh.push("team/app", "v1", &claimed("x")).await;
    twin(&mut mesh).await;

    for path in ["/artifacts/-/x", "/artifacts/-/team/app/manifests/v1"] {
        let answer = mesh.request(Method::GET, path).header("accept", GUEST_TYPE).send().await.unwrap();
        assert_eq!(answer.status(), StatusCode::CONFLICT);
        let problem: Value = answer.json().await.unwrap();
        assert_eq!(problem["detail"], format!("{GUEST_TYPE} is claimed by guest and twin"));
    }
    let manifest: Value = mesh.get("/v2/team/app/manifests/v1").await.json().await.unwrap();
    assert_eq!(manifest["config"]["mediaType"], GUEST_TYPE, "the registry answers for itself");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_claim_that_is_held_back_is_listed_with_the_rules_of_both_and_a_request_that_shows_them() {
    let mut mesh = guest("", ITS_OWN).await;
    claim_too(&mut mesh).await;

    let mut said = Value::Null;
    mesh.until("the claim is listed as a conflict", async || {
        said = mesh.api("/api/v1/policies").await;
        !said["overlaps"].as_array().unwrap().is_empty()
    })
    .await;

    let policies = said["policies"].as_array().unwrap();
    let held = &policies.iter().find(|policy| policy["name"] == "twin").unwrap()["not_routed"][0];
    assert_eq!(held["standing"], "held_back", "{held:#}");
    assert_eq!(held["obstacle"], json!({ "media_type": GUEST_TYPE, "holder": "guest" }));
    let conflict = &said["overlaps"][0];
    assert_eq!((&conflict["overlap"], &conflict["media_type"]), (&json!("claimed"), &json!(GUEST_TYPE)));
    for (side, plugin, rule) in [("first", "guest", 5), ("second", "twin", 4)] {
        let side = &conflict[side];
        assert_eq!(
            (&side["plugin"], &side["rules"]),
            (&json!(plugin), &json!([["output", rule]])),
            "{conflict:#}"
        );
    }
    let witness = &conflict["witness"];
    let (path, accept) = (witness["path"].as_str().unwrap(), witness["accept"][0].as_str().unwrap());
    let asked = mesh.request(Method::GET, path).header("accept", accept).send().await.unwrap();
    let id = asked.headers()["gossamer-decision"].to_str().unwrap();
    let record = mesh.api(&format!("/api/v1/decisions/{id}")).await;
    assert_eq!(record["selected"]["plugin"], "guest", "{record:#}");
    for command in [["policy", "list"].as_slice(), &["policy", "show", "twin"]] {
        let listed = gossamer_tests::tool::run(mesh.command().args(command));
        for line in ["is held back: guest was given", "for example GET /artifacts/-/", "by output (line 5)"] {
            assert!(listed.contains(line), "{line}: {listed}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tag_of_the_registry_is_answered_by_the_claimant_whose_policy_forwards_it() {
    let mut mesh = guest("", EVERYTHING).await;
    let digest = mesh.push("team/app", "v1", &claimed("x")).await;
    mesh.push("team/app", "other", &Artifact::file("f", "y")).await;

    let by_tag = mesh.get("/v2/team/app/manifests/v1").await;
    let decision = by_tag.headers()["gossamer-decision"].to_str().unwrap().to_owned();
    assert_eq!(seen(by_tag).await["uri"], "/v2/team/app/manifests/v1");
    let record = mesh.api(&format!("/api/v1/decisions/{decision}")).await;
    assert_eq!(record["selected"]["plugin"], "guest");
    let by_digest: Value = mesh.get(&format!("/v2/team/app/manifests/{digest}")).await.json().await.unwrap();
    assert_eq!(by_digest["schemaVersion"], 2, "what a digest names cannot be answered otherwise");
    let other: Value = mesh.get("/v2/team/app/manifests/other").await.json().await.unwrap();
    assert_eq!(other["schemaVersion"], 2, "no plugin claims this type");
    let absent = mesh.request(Method::GET, "/v2/team/app/manifests/absent").header("accept", GUEST_TYPE);
    let absent = seen(absent.send().await.unwrap()).await;
    assert_eq!(absent["uri"], "/v2/team/app/manifests/absent", "what is not here may be elsewhere");

    mesh.process("guest-1").kill();
    let without: Value = mesh.get("/v2/team/app/manifests/v1").await.json().await.unwrap();
    assert_eq!(without["schemaVersion"], 2, "the registry depends on no plugin");
    let absent = mesh.get("/v2/team/app/manifests/absent").await;
    let error: Value = absent.json().await.unwrap();
    assert_eq!(error["errors"][0]["code"], "MANIFEST_UNKNOWN");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_registry_answers_where_the_claimants_policy_does_not_forward() {
    let mesh = guest("", ITS_OWN).await;
    mesh.push("team/app", "v1", &claimed("x")).await;
    let manifest: Value = mesh.get("/v2/team/app/manifests/v1").await.json().await.unwrap();
    assert_eq!(manifest["schemaVersion"], 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_policy_that_forwards_whatever_it_does_not_know_has_not_asked_for_the_registrys_paths() {
    let mut mesh = crate::core().await;
    mesh.push("team/app", "v1", &claimed("x")).await;
    let (found, forward) = (r#"{"repository": "", "found": true}"#, r#"{"action": "forward"}"#);
    let deny = r#"output := {"action": "deny"} if"#;
    let rows = [
        (format!("output := {found}"), false),
        (format!("default output := {forward}"), false),
        (format!("default output := {found}\n{deny} input.path == \"/artifacts/guest/secret\""), false),
        (format!("{deny} {{ input.method == \"DELETE\" }} else := {forward}"), false),
        (r#"output := {"found": true, "repository": concat("/", array.slice(split(input.path, "/"), 2, 4))}"#.into(), false),
        (format!("output := {forward}"), true),
        (format!("default output := {{}}\noutput := {found} if startswith(input.path, \"/v2/team/\")"), true),
    ];
    for (number, (rules, asks)) in rows.into_iter().enumerate() {
        let instance = format!("guest-{number}");
        mesh.start_guest(&instance, "guest", &format!("package router\nimport rego.v1\n{rules}\n")).await;
        mesh.until_instances("guest", 1).await;
        let answer: Value = mesh.get("/v2/team/app/manifests/v1").await.json().await.unwrap();
        assert_eq!((answer["uri"].is_string(), answer["schemaVersion"] == 2), (asks, !asks), "{rules}");
        mesh.process(&instance).stop();
        mesh.until_instances("guest", 0).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_stored_or_forwarded_is_no_page_of_this_origin() {
    let mesh = guest("", EVERYTHING).await.plugin("static").await;
    let page = "<script>alert(1)</script>";
    mesh.put("/artifacts/static/docs/file/a.html", page).await;
    mesh.push("team/app", "claimed", &claimed(page)).await;
    let digest = mesh.push("team/app", "plain", &Artifact::file("f", page)).await;
    for (path, varies) in [
        ("/artifacts/static/docs/file/a.html".to_owned(), false),
        ("/artifacts/static/docs/file/".to_owned(), false),
        ("/artifacts/guest/x".to_owned(), false),
        ("/artifacts/-/team/app/manifests/claimed".to_owned(), true),
        ("/v2/team/app/manifests/claimed".to_owned(), true),
        (format!("/v2/team/app/manifests/{digest}"), false),
        (format!("/v2/team/app/blobs/{}", gossamer_tests::oci::digest(page.as_bytes())), false),
    ] {
        let answer = mesh.get(&path).await;
        let all = |name| {
            answer.headers().get_all(name).iter().map(|value| value.to_str().unwrap()).collect::<Vec<_>>()
        };
        assert_eq!(all("x-content-type-options"), ["nosniff"], "{path}");
        assert!(all("content-security-policy").contains(&"sandbox allow-downloads"), "{path}");
        assert_eq!(all("vary").contains(&"accept, content-type"), varies, "{path}");
    }
}
