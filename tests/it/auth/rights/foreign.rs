//! What the core enforces for a plugin that checks nothing, and for one that does not send the delegation back.

use std::process::Command;

use super::{Mesh, STRANGER, Stage, call};

/// `/artifacts/guest/A/B/…` is about the repository `artifacts/guest/A/B`. The core serves `…/served/TAG` itself.
const POLICY: &str = r#"package router
import rego.v1
parts := split(input.path, "/")
repository := concat("/", array.slice(parts, 1, 5))
output := {
    "found": digest != "", "redirect_url": sprintf("/v2/%s/files/blobs/sha256:%s", [repository, digest]),
} if {
    input.method == "GET"
    parts[5] == "served"
    digest := oci.blob_digest(sprintf("%s/files:%s", [repository, parts[6]]), "mediatype", "text/plain")
} else := {"action": "forward", "repository": request.body().repository} if {
    parts[3] == "api"
} else := {"action": "forward", "repository": repository}
"#;

async fn guest(stage: Stage, access: &str) -> Mesh {
    std::fs::write(stage.path("guest.rego"), POLICY).unwrap();
    let mut command = Command::new(crate::PROGRAMS.guest);
    command.env("GUEST_POLICY", stage.path("guest.rego"));
    Mesh::start(stage, ("guest", command), access).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plugin_that_checks_nothing_does_only_what_its_user_may() {
    let mesh = guest(Stage::quiet(), "").await;
    let ask = |query: &str, body: &str| call(&format!("POST /{{r}}/x?in={{r}}/files&{query}"), body);
    let routes = [
        (ask("do=put&tag=b", "new"), "create"),
        (ask("do=put&tag=a", "new"), "update"),
        (ask("do=put&tag=a&how=spawn", "new"), "update"),
        (ask("do=delete&tag=a", ""), "write delete"),
        (ask("do=drop", ""), "write delete"),
        (call("GET /{r}/x?in={r}/files&do=put&tag=b", ""), "pull create"),
        (ask("do=put&tag=a&how=own", "derived"), "write"),
    ];
    mesh.check("guest", &[ask("do=put&tag=a", "old")], &routes).await;

    let rows = [
        ("put&tag=a&in=artifacts/guest/u/a/files", 200, ""),
        ("put&tag=a&in=artifacts/guest/t/a/files", 403, "`push` on artifacts/guest/t/a/files"),
        (
            "put&tag=a&in=artifacts/guest/v/a/files",
            403,
            "reach artifacts/guest/v/a/files with a request about",
        ),
        ("list&in=artifacts/guest/v/a/files", 200, ""),
        ("list&in=team/secret", 403, "`pull` on team/secret"),
        ("delete&tag=a&in=team/secret", 403, "`pull` on team/secret"),
    ];
    for (query, status, expected) in rows {
        let request =
            mesh.request(STRANGER, &call(&format!("POST /{{r}}/x?do={query}"), ""), "artifacts/guest/u/a");
        // The client has no say in whom the plugin acts for.
        let request = request.header("gossamer-delegation", "user=admin&repository=artifacts");
        let answer = request.header("connection", "gossamer-delegation").send().await.unwrap();
        assert_eq!(answer.status(), status, "{query}");
        assert!(answer.text().await.unwrap().contains(expected), "{query}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_gateway_keeps_create_from_update_for_a_plugin_that_sends_nothing_back() {
    let mesh = guest(Stage::quiet(), "").await;
    let put = |tag: &str, body: &str| {
        call(&format!("PUT /{{r}}/served/{tag}?do=put&how=own&in={{r}}/files&tag={tag}"), body)
    };
    let routes = [
        (put("b", "new"), "create"),
        (put("a", "longer"), "update"),
        (put("a", "OLD"), "update"),
        (put("a", "old"), "write"),
        (call("PATCH /{r}/x", ""), "update"),
    ];
    mesh.check("guest", &[put("a", "old")], &routes).await;

    let mirror = r#"{"repository": "{r}", "properties": {"mirror": true}}"#;
    let routes = [
        (call("POST /artifacts/guest/api/v1/repository", mirror), "create update delete"),
        (call("GET /artifacts/guest/api/v1/repository/sync", mirror), "create update delete"),
    ];
    mesh.check("guest", &[], &routes).await;

    // Where the policy does not show what exists, the request becomes conditional.
    for (user, expected) in
        [("create", [true, false]), ("update", [false, true]), ("pull-push", [false, false])]
    {
        let request = mesh.request(user, &call("PUT /{r}/x", ""), "artifacts/guest/t/a");
        let echo = request.header("connection", "if-match, if-none-match").send().await.unwrap();
        let echo: serde_json::Value = echo.json().await.unwrap();
        assert_eq!(
            ["if-none-match", "if-match"].map(|name| echo["headers"][name] == "*"),
            expected,
            "{user}"
        );
    }
    let (status, said) = mesh.send("create", &call("PUT /{r}/x?do=unmet", ""), "artifacts/guest/t/a").await;
    assert!(status == 403 && said.contains("`update` on artifacts/guest/t/a"), "{status} {said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tag_that_the_operators_policy_protects_is_protected_from_plugins() {
    let stage = Stage::quiet();
    let policy = r#"package authz
import rego.v1
default output := {"action": "forward"}
output := {"action": "deny", "status": 403} if {
    input.access.principal.kind == "password"
    input.access.action in {"update", "delete"}
    input.access.tag == "stable"
}"#;
    std::fs::write(stage.path("authz.rego"), policy).unwrap();
    let access = format!("policy = {:?}", stage.path("authz.rego"));
    let mesh = guest(stage, &access).await;
    let ask = |query: &str, body: &str| call(&format!("POST /{{r}}/x?in={{r}}/files&do={query}"), body);
    let repository = mesh.repository("guest", &[ask("put&tag=a", "1"), ask("put&tag=stable", "2")]).await;
    let unaware = call("PUT /{r}/served/stable?do=put&how=own&in={r}/files&tag=stable", "other");
    for call in [ask("put&tag=stable", "3"), ask("delete&tag=stable", ""), ask("drop", ""), unaware] {
        let (status, said) = mesh.send(STRANGER, &call, &repository).await;
        assert!(status == 403 && said.contains("for the tag stable"), "{}: {status} {said}", call.path);
    }
    assert_eq!(mesh.send(STRANGER, &ask("put&tag=a", "3"), &repository).await.0, 200);
}
