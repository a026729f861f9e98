//! An operator's policy refuses pushes and pulls by what the registry knows of the artifact.

use std::process::Command;

use gossamer_tests::mesh::TestMesh;
use gossamer_tests::oci::{self, Artifact};
use gossamer_tests::standalone::StandaloneCore;
use gossamer_tests::tool;
use reqwest::{Method, Response};
use serde_json::{Value, json};

use crate::PROGRAMS;
use crate::governed::{self, PASSWORD, explain, explain_in_words, request};

const UNVERIFIED: &str = include_str!("admission/unverified.rego");
const EVERYBODY: &str = r#"{ principals = ["authenticated"], repositories = ["**"], actions = ["*"] }"#;
const NOTARY: &str = "application/vnd.cncf.notary.signature";

/// The manifest of an artifact with one layer, whose blobs are then in the repository.
async fn manifest(mesh: &TestMesh, repository: &str, layer_type: &'static str, content: &str) -> Value {
    for blob in ["", content] {
        oci::put_blob(mesh.client(), &mesh.base(), repository, blob.as_bytes()).await;
    }
    Artifact { config_type: "application/vnd.example.config", layer_type, ..Artifact::file("f", content) }
        .manifest()
}

fn with(mut manifest: Value, key: &str, value: Value) -> Value {
    manifest[key] = value;
    manifest
}

fn sourced(manifest: Value) -> Value {
    with(manifest, "annotations", json!({ "org.opencontainers.image.source": "https://example.org/app" }))
}

fn digest(manifest: &Value) -> String {
    oci::digest(manifest.to_string().as_bytes())
}

fn descriptor(manifest: &Value) -> Value {
    json!({ "mediaType": manifest["mediaType"], "digest": digest(manifest), "size": manifest.to_string().len() })
}

async fn push(mesh: &TestMesh, user: &str, place: &str, manifest: &Value) -> Response {
    let request = request(mesh, user, Method::PUT, &format!("/v2/{place}"));
    let request = request.header("content-type", manifest["mediaType"].as_str().unwrap());
    request.body(manifest.to_string()).send().await.unwrap()
}

async fn get(mesh: &TestMesh, user: &str, path: &str) -> Response {
    request(mesh, user, Method::GET, path).send().await.unwrap()
}

/// Expects 403 with this reason, and returns the id of the decision.
async fn refused(response: Response, reason: &str) -> String {
    let (status, headers) = (response.status(), response.headers().clone());
    let text = response.text().await.unwrap();
    assert!(status == 403 && text.contains(reason), "expected {reason:?}: {status} {text}");
    headers["gossamer-decision"].to_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_released_policy_admits_only_what_has_a_source_and_a_signature() {
    let rules = r#"{ principals = ["user/ann"], repositories = ["**"], actions = ["pull", "push"] },
        { principals = ["user/sam"], repositories = ["**"], actions = ["*"] }"#;
    let mesh = governed::start(rules, Some(UNVERIFIED)).await;
    let bare = manifest(&mesh, "prod/app", "application/vnd.example.layer", "one").await;
    let by_digest = format!("prod/app/manifests/{}?tag=other", digest(&bare));
    for place in ["prod/app/manifests/1", &by_digest] {
        refused(push(&mesh, "ann", place, &bare).await, "needs the annotation").await;
    }
    assert_eq!(get(&mesh, "sam", "/v2/prod/app/manifests/1").await.status(), 404, "nothing was stored");
    let (image, path) = (sourced(bare), "/v2/prod/app/manifests/1");
    assert_eq!(push(&mesh, "ann", "prod/app/manifests/1", &image).await.status(), 201);

    let id = refused(get(&mesh, "ann", path).await, "it is not signed").await;
    refused(get(&mesh, "ann", &format!("/v2/prod/app/manifests/{}", digest(&image))).await, "not signed")
        .await;
    assert_eq!(request(&mesh, "ann", Method::HEAD, path).send().await.unwrap().status(), 200, "ann may push");
    assert_eq!(get(&mesh, "sam", path).await.status(), 200);
    for arguments in [&[id.as_str()][..], &["--user", "ann", "GET", path]] {
        let said = explain(&mesh, arguments);
        assert_eq!(said["status"], 403, "{said:#}");
        assert_eq!(said["denied_by"]["policy"], "admission", "{said:#}");
        assert_eq!(said["replay"]["equal"], true, "{said:#}");
        let words = explain_in_words(&mesh, arguments);
        assert!(words.contains("user/ann") && words.contains("it is not signed"), "{words}");
    }
    if let Some(skopeo) = tool::find("skopeo") {
        let mut command = Command::new(skopeo);
        command.args(["inspect", "--raw", "--tls-verify=false", "--creds", &format!("ann:{PASSWORD}")]);
        let said = tool::output(command.arg(format!("docker://{}/prod/app:1", mesh.registry()))).stderr;
        assert!(String::from_utf8_lossy(&said).contains("it is not signed"), "{said:?}");
    }

    let signature = manifest(&mesh, "prod/app", "application/jose+json", "signed").await;
    let signature = with(with(signature, "subject", descriptor(&image)), "artifactType", json!(NOTARY));
    let place = format!("prod/app/manifests/{}", digest(&signature));
    refused(push(&mesh, "ann", &place, &signature).await, "only the group signers").await;
    assert_eq!(push(&mesh, "sam", &place, &signature).await.status(), 201);
    assert_eq!(get(&mesh, "ann", path).await.status(), 200);
    assert_eq!(get(&mesh, "ann", &format!("/v2/{place}")).await.status(), 200, "clients verify it");
    request(&mesh, "sam", Method::DELETE, &format!("/v2/{place}")).send().await.unwrap();
    refused(get(&mesh, "ann", path).await, "it is not signed").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_signature_under_cosigns_tag_on_an_index_admits_its_platforms() {
    let mesh = governed::start(EVERYBODY, Some(UNVERIFIED)).await;
    let platform = manifest(&mesh, "prod/app", "application/vnd.example.layer", "amd64").await;
    let place = format!("prod/app/manifests/{}", digest(&platform));
    assert_eq!(push(&mesh, "ann", &place, &platform).await.status(), 201);
    let index = sourced(json!({
        "schemaVersion": 2, "mediaType": "application/vnd.oci.image.index.v1+json",
        "manifests": [descriptor(&platform)],
    }));
    assert_eq!(push(&mesh, "ann", "prod/app/manifests/1", &index).await.status(), 201);
    refused(get(&mesh, "ann", &format!("/v2/{place}")).await, "it is not signed").await;
    let id = refused(get(&mesh, "ann", "/v2/prod/app/manifests/1").await, "it is not signed").await;
    let size = index.to_string().len() + platform.to_string().len() + "amd64".len();
    assert_eq!(explain(&mesh, &[&id])["trail"]["input"]["access"]["artifact"]["size"], size);

    let signature =
        manifest(&mesh, "prod/app", "application/vnd.dev.cosign.simplesigning.v1+json", "s").await;
    let tag = format!("prod/app/manifests/{}.sig", digest(&index).replace(':', "-"));
    refused(push(&mesh, "ann", &tag, &signature).await, "only the group signers").await;
    assert_eq!(push(&mesh, "sam", &tag, &signature).await.status(), 201);
    for place in ["prod/app/manifests/1", &place, &tag] {
        assert_eq!(get(&mesh, "ann", &format!("/v2/{place}")).await.status(), 200, "{place}");
    }
}

/// A manifest with the config of an image and one layer. Its blobs are then in the repository.
async fn labelled(mesh: &TestMesh, config: &Value, layer_type: &str, layer: &[u8]) -> Value {
    let config = config.to_string();
    for blob in [config.as_bytes(), layer] {
        oci::put_blob(mesh.client(), &mesh.base(), "prod/app", blob).await;
    }
    let blob = |kind: &str, content: &[u8]| json!({ "mediaType": kind, "digest": oci::digest(content), "size": content.len() });
    sourced(json!({
        "schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json",
        "config": blob("application/vnd.oci.image.config.v1+json", config.as_bytes()),
        "layers": [blob(layer_type, layer)],
    }))
}

/// Pushes a manifest under a tag, and pulls it.
async fn pushed_and_pulled(mesh: &TestMesh, tag: &str, manifest: &Value) -> Response {
    assert_eq!(push(mesh, "ann", &format!("prod/app/manifests/{tag}"), manifest).await.status(), 201);
    get(mesh, "ann", &format!("/v2/prod/app/manifests/{tag}")).await
}

#[tokio::test(flavor = "multi_thread")]
async fn an_image_is_no_attachment_whatever_its_labels_also_under_a_released_policy() {
    const SBOM: &str = "application/spdx+json";
    for policy in [UNVERIFIED, include_str!("../../policies/admission.rego")] {
        let mesh = governed::start(EVERYBODY, Some(policy)).await;
        let cosigns = |layer: &[u8]| json!({ "config": {}, "rootfs": { "type": "layers", "diff_ids": [oci::digest(layer)] } });
        let document = br#"{"spdxVersion": "SPDX-2.3"}"#;
        let sbom = labelled(&mesh, &cosigns(document), SBOM, document).await;
        assert_eq!(pushed_and_pulled(&mesh, "sbom", &sbom).await.status(), 200);

        let packed = b"\x1f\x8b\x08 and so on";
        let image = labelled(&mesh, &cosigns(packed), SBOM, packed).await;
        refused(pushed_and_pulled(&mesh, "packed", &image).await, "not signed").await;
        refused(
            get(&mesh, "ann", &format!("/v2/prod/app/blobs/{}", oci::digest(packed))).await,
            "not signed",
        )
        .await;
        let borrowing = labelled(&mesh, &cosigns(packed), SBOM, document).await;
        refused(pushed_and_pulled(&mesh, "borrowing", &borrowing).await, "not signed").await;
        let ambiguous = with(sbom, "Layers", image["layers"].clone());
        refused(push(&mesh, "ann", "prod/app/manifests/ambiguous", &ambiguous).await, "Layers").await;

        // The example admits an index under this tag, because its entries are judged by themselves.
        let tag = digest(&image).replace(':', "-");
        let index = |entry: Value| {
            sourced(
                json!({ "schemaVersion": 2, "mediaType": "application/vnd.oci.image.index.v1+json", "manifests": [entry] }),
            )
        };
        let listing = pushed_and_pulled(&mesh, &tag, &index(descriptor(&image))).await;
        assert_eq!(listing.status() == 200, policy != UNVERIFIED);
        let embedding = index(with(descriptor(&image), "urls", json!(["https://example.org/manifest"])));
        refused(pushed_and_pulled(&mesh, &tag, &embedding).await, "not signed").await;
    }
}

const FILES: &str = r#"package admission
import rego.v1
title := input.access.artifact.layers[0].annotations["org.opencontainers.image.title"]
output := {"action": "deny", "reason": "no programs"} if {
	input.access.action == "push"
	input.access.principal.name == "user/ann"
	endswith(title, ".exe")
} else := {"action": "deny", "reason": "it is embargoed"} if {
	input.access.action == "pull"
	startswith(title, "embargoed")
} else := {"allow": true} if {
	input.access.action == "pull"
	title == "mistake"
} else := {"action": "forward"}
"#;

#[tokio::test(flavor = "multi_thread")]
async fn plugins_are_no_way_around_the_policy() {
    let mut mesh = governed::start(EVERYBODY, Some(FILES)).await.plugin("static").await;
    let path = |name: &str| format!("/artifacts/static/docs/file/{name}");
    let upload = request(&mesh, "ann", Method::PUT, &path("a.exe")).body("x").send().await.unwrap();
    let id = refused(upload, "no programs").await;
    assert_eq!(get(&mesh, "ann", &path("a.exe")).await.status(), 404);
    assert!(explain_in_words(&mesh, &[&id]).contains("no programs"));
    for name in ["embargoed", "mistake", "plain"] {
        mesh.put(&path(name), "x").await;
    }

    assert_eq!(get(&mesh, "ann", &path("plain")).await.status(), 200);
    assert_eq!(get(&mesh, "ann", &path("mistake")).await.status(), 500, "no answer is no permission");
    let id = refused(get(&mesh, "ann", &path("embargoed")).await, "it is embargoed").await;
    for arguments in [&[id.as_str()][..], &["GET", &path("embargoed")]] {
        let said = explain(&mesh, arguments);
        assert_eq!((&said["status"], &said["denied_by"]["policy"]), (&json!(403), &json!("admission")));
    }
    let list = "/artifacts/static/api/v1/repository/file:list?repository=artifacts/static/docs";
    mesh.until("the plugin lists it", async || {
        mesh.get(list).await.text().await.unwrap().contains("embargoed")
    })
    .await;

    mesh.start_guest("guest-1", "guest", crate::mounts::EVERYTHING).await;
    mesh.until_instances("guest", 1).await;
    for name in ["embargoed", "plain"] {
        let claimed = Artifact { config_type: crate::mounts::GUEST_TYPE, ..Artifact::file(name, "x") };
        mesh.push("team/app", name, &claimed).await;
    }
    refused(get(&mesh, "ann", "/v2/team/app/manifests/embargoed").await, "it is embargoed").await;
    let echo: Value = get(&mesh, "ann", "/v2/team/app/manifests/plain").await.json().await.unwrap();
    assert_eq!(echo["uri"], "/v2/team/app/manifests/plain");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_core_starts_only_with_a_policy_that_it_can_use() {
    let mut core =
        StandaloneCore::new(PROGRAMS.gossamer, "admission = { policy = \"a.rego\", data = \"a.json\" }\n");
    core.refuses("a.rego");
    let module = "package admission\r\noutput := {\"action\": data.action}\r\n";
    for (module, data, cause) in [
        (module, "{", "a.json"),
        ("package admission\noutput := {", "{}", "a.rego"),
        ("package admission\ndeny := true", "{}", "output"),
    ] {
        std::fs::write(core.path("a.rego"), module).unwrap();
        std::fs::write(core.path("a.json"), data).unwrap();
        core.refuses(cause);
    }
    std::fs::write(core.path("a.rego"), format!("\u{feff}{module}")).unwrap();
    std::fs::write(core.path("a.json"), "\u{feff}{\"action\": \"forward\"}\r\n").unwrap();
    core.start();
    core.push("1").await;

    // Both of the operator's policies may be directories.
    std::fs::create_dir_all(core.path("rego/lib")).unwrap();
    std::fs::write(core.path("rego/main.rego"), "package site\noutput := data.site.lib.yes").unwrap();
    std::fs::write(core.path("rego/lib/yes.rego"), "package site.lib\nyes := {\"action\": \"forward\"}")
        .unwrap();
    core.configure("admission.policy = \"rego\"\naccess.policy = \"rego\"\n");
    core.start();
    assert_eq!(core.pull_all().await, ["1"]);
    core.run(&["backup", "copy"]);
}
