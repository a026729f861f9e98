//! The commands of `gossamer repo` for images, and the signatures that promotions take along in every format.

use gossamer_oci::files::Naming;
use gossamer_tests::mesh::TestMesh;
use gossamer_tests::oci::{self, Artifact};
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};

use super::World;
use super::lifecycle::{refuses, run};
use crate::PROGRAMS;

/// What is no attachment can be neither pushed to nor pulled from `prod` unless it is signed, or an index above it is.
const SIGNED: &str = r#"package admission
artifact := input.access.artifact
output := {"action": "deny", "reason": "it is not signed"} if {
    contains(input.access.repository, "prod")
    not endswith(input.access.repository, "/gossamer.snapshot")
    not artifact.is_attachment
    not is_signed
} else := {"action": "forward"}
is_signed if {
    some signed in array.concat([artifact], artifact.indexes)
    count(signed.signatures) > 0
}"#;

/// `sign` and `verify` run cosign without a transparency log. With `$TAGS`, it uses tags and no bundles.
pub(super) const COSIGN: &str = r#"
export COSIGN_PASSWORD= HERE=127.0.0.1:5000 TAGS=--new-bundle-format=false
as_ada() { cosign "$@" --registry-username ada --registry-password a-long-password; }
sign() { as_ada sign --yes --key release.key --use-signing-config=false --tlog-upload=false "$@"; }
verify() { as_ada verify --key release.pub --insecure-ignore-tlog "$@"; }
"#;

fn demanding_signatures(plugins: &[&str]) -> Option<World> {
    let world = World::new(&["cosign", "oras"])?;
    world.write("env", world.read("env") + COSIGN);
    world.write("admission.rego", SIGNED);
    world.sh("cosign generate-key-pair --output-key-prefix release");
    let settings = "admission.policy = 'admission.rego'\nadmission.keys = { release = 'release.pub' }";
    Some(world.with_core(settings, plugins))
}

pub(super) fn image(content: &str) -> Artifact {
    Artifact { config_type: "application/vnd.example.config", ..Artifact::file("layer", content) }
}

pub(super) async fn tags(mesh: &TestMesh, repository: &str) -> Value {
    mesh.api(&format!("/v2/{repository}/tags/list")).await["tags"].clone()
}

/// Attaches a referrer with this content, and returns its digest.
async fn attach(mesh: &TestMesh, repository: &str, subject: &str, content: &str) -> String {
    oci::put_blob(mesh.client(), &mesh.base(), repository, content.as_bytes()).await;
    let mut manifest = image(content).manifest();
    manifest["subject"] = json!({ "mediaType": manifest["mediaType"], "digest": subject, "size": 1 });
    let manifest = manifest.to_string();
    let digest = oci::digest(manifest.as_bytes());
    let answer = oci::put_manifest(mesh.client(), &mesh.base(), repository, &digest, &manifest).await;
    assert_eq!(answer.status(), StatusCode::CREATED);
    digest
}

async fn has(mesh: &TestMesh, repository: &str, reference: &str) -> bool {
    mesh.get(&format!("/v2/{repository}/manifests/{reference}")).await.status() == StatusCode::OK
}

#[tokio::test(flavor = "multi_thread")]
async fn deleting_a_tag_leaves_its_image_and_says_so() {
    let mesh = crate::core().await;
    let digest = mesh.push("shop/web", "v1", &image("1")).await;
    mesh.push("shop/web", "latest", &image("1")).await;
    refuses(&mesh, "repo delete shop/web:v1", "--yes");
    refuses(&mesh, "repo delete shop/web:v2 --yes", "shop/web has no tag v2");
    refuses(&mesh, &format!("repo delete shop/web@{digest}"), "--yes");
    refuses(&mesh, "repo delete localhost:5000/shop/web --yes", "without a host");

    let said: Value =
        serde_json::from_str(&run(&mesh, "repo delete shop/web:v1 --yes --output json")).unwrap();
    assert_eq!(said, json!({ "deleted": "shop/web:v1", "digest": digest, "remaining_tags": ["latest"] }));
    assert!(
        run(&mesh, "repo delete shop/web:latest --yes").contains(&format!("repo delete shop/web@{digest}"))
    );
    assert_eq!(mesh.api("/v2/shop/web/tags/list").await["tags"], json!([]));
    assert_eq!(mesh.get(&format!("/v2/shop/web/manifests/{digest}")).await.status(), StatusCode::OK);
}

#[test]
fn a_file_arrives_with_its_signatures_where_a_push_needs_one() {
    let Some(world) = demanding_signatures(&["static"]) else { return };
    let stored = |repository: &str, name: &str| {
        format!("$HERE/artifacts/static/{repository}/files:{}", Naming::Md5.tag(name))
    };
    world.sh("for name in bundle tag unsigned; do echo $name >$name; done; gossamer push static --repo new bundle tag unsigned");
    world.sh(&format!("sign {}; sign $TAGS {}", stored("new", "bundle"), stored("new", "tag")));
    world.refuses(
        "gossamer repo promote static/new static/prod",
        "\"unsigned\": refused by the admission policy",
    );
    assert!(!world.get("/v2/_catalog").contains("static/prod"));

    let promote = "gossamer repo promote static/new static/prod bundle tag";
    for option in ["--dry-run", ""] {
        let said = world.sh(&format!("{promote} {option}"));
        assert!(said.ends_with("Signatures and other attachments: 2."), "{said}");
    }
    world.sh(&format!("sign {}", stored("new", "tag")));
    let said = world.sh(promote);
    assert!(said.ends_with("had 2 already.\nSignatures and other attachments: 1."), "{said}");

    world.sh("gossamer repo snapshot static/prod static/prod-2026");
    for repository in ["prod", "prod-2026"] {
        assert_eq!(world.get(&format!("/artifacts/static/{repository}/file/bundle")), "bundle");
        world.sh(&format!(
            "verify {}; verify $TAGS {}",
            stored(repository, "bundle"),
            stored(repository, "tag")
        ));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promotion_of_images_is_checked_as_a_whole_and_brings_what_is_attached() {
    let mesh =
        TestMesh::start_with(PROGRAMS, "registry.quotas = [{ below = 'shop/full', manifests = 3 }]\n").await;
    let first = mesh.push("shop/web", "v1", &image("1")).await;
    let second = mesh.push("shop/web", "v2", &image("2")).await;
    let sbom = attach(&mesh, "shop/web", &first, "sbom").await;
    let signature = attach(&mesh, "shop/web", &sbom, "signature").await;
    mesh.push("shop/prod", "v2", &image("other")).await;

    refuses(&mesh, "repo promote shop/web shop/prod", "shop/prod:v2 names another image");
    refuses(&mesh, "repo promote shop/web shop/prod v1 v3*", "no tag of shop/web matches \"v3*\"");
    refuses(&mesh, "repo promote shop/none shop/prod", "shop/none has no tags");
    refuses(&mesh, "repo promote shop/web:v1 shop/prod", "without a host and a tag");
    refuses(&mesh, "repo promote shop/web static/prod", "different kinds, image and static");
    refuses(&mesh, "repo promote shop/web shop/full", "the quota of 3 manifests");
    assert!(run(&mesh, "repo promote shop/web shop/prod v1 --dry-run").starts_with("Would promote 1 tags"));
    assert_eq!(tags(&mesh, "shop/prod").await, json!(["v2"]));
    assert!(!has(&mesh, "shop/prod", &signature).await);
    assert!(!mesh.api("/v2/_catalog").await.to_string().contains("shop/full"));

    let promote = |more: &str| -> Value {
        serde_json::from_str(&run(&mesh, &format!("repo promote shop/web shop/prod {more} --output json")))
            .unwrap()
    };
    assert_eq!(promote("v1"), json!({ "copied": 1, "present": 0, "attachments": 2 }));
    assert!(has(&mesh, "shop/prod", &signature).await);
    let layer = mesh.get(&format!("/v2/shop/prod/blobs/{}", oci::digest(b"sbom"))).await;
    assert_eq!(layer.text().await.unwrap(), "sbom");
    attach(&mesh, "shop/web", &first, "later").await;
    assert_eq!(promote("v* --force"), json!({ "copied": 1, "present": 1, "attachments": 1 }));
    assert!(has(&mesh, "shop/prod", &second).await);
    assert_eq!(promote("v*"), json!({ "copied": 0, "present": 2, "attachments": 0 }));

    let pinned = mesh.push("shop/web", "v3", &image("pinned")).await;
    mesh.push("shop/web", "v3", &image("3")).await;
    promote("*");
    assert!(!has(&mesh, "shop/prod", &pinned).await);
    run(&mesh, "repo promote shop/web shop/prod");
    run(&mesh, "repo snapshot shop/web shop/then");
    assert!(has(&mesh, "shop/prod", &pinned).await && has(&mesh, "shop/then", &pinned).await);

    let blocked = mesh.push("shop/web", "v4", &image("blocked")).await;
    run(&mesh, "block add image shop/web:v4 --repo shop/web --reason broken");
    let fixed = mesh.push("shop/web", "v4", &image("fixed")).await;
    run(&mesh, "repo promote shop/web shop/prod");
    assert!(has(&mesh, "shop/prod", &fixed).await && !has(&mesh, "shop/prod", &blocked).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_changes_a_snapshot_of_images() {
    let mesh = crate::core().await;
    run(&mesh, "repo keep shop/** 1 --untagged-for 1s --yes");
    let first = mesh.push("shop/web", "v1", &image("1")).await;
    mesh.push("shop/web", "v2", &image("2")).await;
    mesh.push("other", "v1", &image("other")).await;
    let sbom = attach(&mesh, "shop/web", &first, "sbom").await;
    refuses(&mesh, "repo snapshot shop/web other", "other exists");
    assert_eq!(run(&mesh, "repo snapshot shop/web shop/then"), "shop/then is a snapshot of shop/web.");

    for (method, path) in [
        (Method::PUT, "/v2/shop/then/manifests/v3".to_owned()),
        (Method::POST, format!("/v2/shop/then/blobs/uploads/?mount={}&from=other", oci::digest(b"other"))),
        (Method::DELETE, format!("/v2/shop/then/manifests/{sbom}")),
        (Method::DELETE, format!("/v2/shop/then/blobs/{}", oci::digest(b"1"))),
        (Method::DELETE, "/v2/shop/then/gossamer.snapshot/manifests/frozen".to_owned()),
        (Method::DELETE, "/api/v1/repositories/shop/then/gossamer.snapshot".to_owned()),
        (Method::PUT, "/v2/shop/web/gossamer.snapshot/manifests/frozen".to_owned()),
    ] {
        let answer = mesh.request(method.clone(), &path).send().await.unwrap();
        assert_eq!(answer.status(), StatusCode::CONFLICT, "{method} {path}");
    }
    for command in [
        "delete shop/then:v1 --yes",
        "delete shop/then --yes",
        "promote other shop/then --force",
        "snapshot shop/web shop/then",
    ] {
        refuses(&mesh, &format!("repo {command}"), "shop/then is a snapshot");
    }
    run(&mesh, "gc --grace-seconds 0");
    assert_eq!(tags(&mesh, "shop/web").await, json!(["v2"]));
    assert_eq!(tags(&mesh, "shop/then").await, json!(["v1", "v2"]));
    assert!(has(&mesh, "shop/then", &sbom).await);
    assert!(!run(&mesh, "repo list").contains("gossamer.snapshot"));
    assert_eq!(mesh.api("/api/v1/content/repository?repository=shop/then").await["is_snapshot"], true);
    mesh.push("shop/then/below", "v1", &image("1")).await;

    refuses(&mesh, "repo delete-snapshot shop/web", "shop/web is no snapshot");
    run(&mesh, "repo delete-snapshot shop/then");
    mesh.push("shop/then", "new", &image("3")).await;
    assert_eq!(tags(&mesh, "shop/then").await, json!(["new"]));
    assert!(has(&mesh, "shop/then/below", "v1").await);
}

#[test]
fn a_signed_index_arrives_with_its_platforms_where_a_push_needs_a_signature() {
    let Some(world) = demanding_signatures(&[]) else { return };
    world.sh(r#"oras login --plain-http -u ada -p a-long-password $HERE
        for name in amd arm unsigned; do echo $name >$name; oras push --plain-http $HERE/shop/web:$name $name:application/x-layer; done
        for name in amd arm; do oras manifest fetch --plain-http --descriptor $HERE/shop/web:$name; done |
            jq -s '{schemaVersion: 2, mediaType: "application/vnd.oci.image.index.v1+json", manifests: .}' |
            oras manifest push --plain-http $HERE/shop/web:v1 -
        sign $HERE/shop/web:v1; sign $TAGS $HERE/shop/web:v1"#);
    let promote = "gossamer repo promote shop/web shop/prod";
    world.refuses(&format!("GOSSAMER_TOKEN=bob:a-long-password {promote} v1"), "403");
    world.refuses(&format!("{promote} v1 unsigned --dry-run"), "it is not signed");
    // The index that signs it would not come along.
    world.refuses(&format!("{promote} amd"), "it is not signed");
    assert!(!world.get("/v2/_catalog").contains("shop/prod"));

    let said = world.sh(&format!("{promote} v1"));
    assert_eq!(
        said,
        "Promoted 1 tags to shop/prod, which had 0 already.\nSignatures and other attachments: 2."
    );
    world.sh("gossamer repo snapshot shop/prod shop/prod-2026
        for name in prod prod-2026; do verify $HERE/shop/$name:v1; verify $TAGS $HERE/shop/$name:v1; done
        oras pull --plain-http --output pulled $HERE/shop/prod-2026@$(oras resolve --plain-http $HERE/shop/web:arm)");
    assert_eq!(world.read("pulled/arm"), "arm\n");

    // A restore brings the snapshot back as one.
    world.sh("gossamer repo snapshot shop/web shop/then; gossamer backup saved --config core.toml
        gossamer repo delete-snapshot shop/then; for again in 1 2; do GOSSAMER_TOKEN_FILE=admin.token gossamer restore saved --repository shop/then; done");
    world.refuses("gossamer repo delete shop/then:v1 --yes", "shop/then is a snapshot, and does not change");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rule_for_images_is_shown_first_waits_for_the_grace_period_and_can_be_undone() {
    let mesh = crate::core().await;
    mesh.push("shop/web", "v1", &image("1")).await;
    let old = mesh.push("shop/web", "old", &image("2")).await;
    let signature = attach(&mesh, "shop/web", &old, "signature").await;
    mesh.push("shop/web", "new", &image("3")).await;
    run(&mesh, "repo snapshot shop/web shop/frozen");
    refuses(&mesh, "repo keep shop/frozen 1", "is a snapshot");

    let keep = "repo keep shop/web 1 --protect v*";
    assert_eq!(
        run(&mesh, &format!("{keep} --dry-run")),
        "Would delete shop/web:old after the grace period\nshop/web would keep the last 1 versions, and what matches v*."
    );
    refuses(&mesh, keep, "--yes");
    assert_eq!(run(&mesh, "repo keep shop/web"), "shop/web keeps all versions.");
    run(&mesh, &format!("{keep} --yes"));
    refuses(&mesh, "repo keep shop/web 1", "Would delete shop/web:v1");
    assert!(run(&mesh, "gc").contains("Waiting for the grace period of 1h"));

    run(&mesh, "gc --grace-seconds 0");
    assert_eq!(tags(&mesh, "shop/web").await, json!(["new", "v1"]));
    assert!(!has(&mesh, "shop/web", &signature).await);
    run(&mesh, "repo keep shop/web 0");
    refuses(&mesh, "gc --undo shop/wbe", "no clean-up to undo");
    run(&mesh, "gc --undo shop/web");
    assert!(has(&mesh, "shop/web", "old").await && has(&mesh, "shop/web", &signature).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn files_without_a_version_go_by_time_and_take_their_signatures_along() {
    let mesh = crate::core().await.plugin("static").await;
    let part = "artifacts/static/logs/files";
    let path = |name: &str| format!("/artifacts/static/logs/file/{name}");
    for name in ["notes.txt.asc", "notes.txt", "build.log"] {
        mesh.put(&path(name), name).await;
    }
    let manifest = mesh.get(&format!("/v2/{part}/manifests/{}", Naming::Md5.tag("build.log"))).await;
    let signature = attach(&mesh, part, &oci::digest(&manifest.bytes().await.unwrap()), "signature").await;
    refuses(&mesh, "repo keep static/logs --pre-releases 1", "cannot clean up with pre_releases");

    run(&mesh, "repo keep static/logs --older-than 1s --protect *.txt --yes");
    mesh.eventually(&path("build.log"), StatusCode::NOT_FOUND).await;
    assert_eq!(mesh.get(&path("notes.txt.asc")).await.status(), StatusCode::OK);
    assert!(!has(&mesh, part, &signature).await);
    run(&mesh, "gc --undo");
    assert_eq!(mesh.get(&path("build.log")).await.status(), StatusCode::OK);
    assert!(has(&mesh, part, &signature).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn neither_a_promotion_nor_an_import_makes_a_rule_delete_the_newest_images() {
    let mesh = crate::core().await;
    for tag in ["1.9", "1.10"] {
        mesh.push("shop/web", tag, &image(tag)).await;
    }
    run(&mesh, "repo promote shop/web shop/live 1.10 1.9");
    refuses(&mesh, "repo keep shop/live 1", "Would delete shop/live:1.9 ");

    let target = crate::core().await;
    run(&target, "repo keep shop/web 1");
    target.push("shop/web", "2.0", &image("2.0")).await;
    run(&target, &format!("import {} shop/web", mesh.base()));
    let planned = run(&target, "repo keep shop/web 1 --dry-run");
    assert!(
        planned.matches("Would delete shop/web:1.").count() == 2 && !planned.contains("2.0"),
        "{planned}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_from_another_gossamer_brings_untagged_images_and_guards() {
    let source = crate::core().await;
    let pinned = source.push("shop/web", "1", &image("pinned")).await;
    source.push("shop/web", "1", &image("newer")).await;
    run(&source, "block add image shop/web:bad --repo shop/web --reason own-ticket");
    run(&source, "block add image shop/web:worse --reason wide-ticket");
    run(&source, "block add image other/app:1 --reason unrelated");
    run(&source, "repo set shop/** --immutable v*");
    run(&source, "repo set all --include shop");

    let target = crate::core().await;
    let import = format!("import {}", source.base());
    run(&target, &format!("{import} shop/web --without-guards"));
    assert!(has(&target, "shop/web", &pinned).await);
    assert!(!run(&target, "block list").contains("ticket"));
    refuses(&target, &format!("{import} shop/web"), "refuses less here than the source's guard **");
    let blocks = run(&target, "block list");
    assert!(blocks.contains("own-ticket") && !blocks.contains("wide-ticket"), "{blocks}");
    run(&target, &import);
    assert!(run(&target, "block list").contains("wide-ticket"));
    assert!(has(&target, "all/web", &pinned).await);
    assert!(run(&target, "export").contains("immutable"));
    run(&target, "block remove image other/app:1");
    run(&target, &format!("{import} shop/web"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_keeps_the_order_and_lifting_a_rule_shows_what_the_rule_for_all_images_deletes() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await;
    let admin = crate::teams::Person::admin(&mesh);
    for minor in 1..=12 {
        mesh.push("shop/web", &format!("1.{minor}"), &image(&minor.to_string())).await;
    }
    let plans = || [1, 4, 8].map(|count| admin.run(&format!("repo keep shop/web {count} --dry-run")));
    let before = plans();
    admin.run("backup saved --config core.toml");
    admin.run("repo delete shop/web --yes");
    admin.run("restore saved --repository shop/web");
    assert_eq!(plans(), before);

    admin.run("repo keep images:** 1 --yes");
    let inherited = admin.run("repo keep shop/web");
    assert!(inherited.contains("the last 1 versions, by the rule of images:**"), "{inherited}");
    admin.run("repo keep shop/web 20");
    admin.run("rule set all --principals authenticated --repositories ** --rights pull");
    assert!(admin.add_user("bob").run("repo keep shop/web").contains("the last 20"));
    assert_eq!(admin.run("repo keep shop/web 0 --dry-run").matches("Would delete").count(), 11);
}
