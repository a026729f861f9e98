//! Immutable tags, against every way to move or delete a tag.

use gossamer_tests::mesh::TestMesh;
use gossamer_tests::oci;
use reqwest::{Method, StatusCode};
use serde_json::json;

use super::images::{image, tags};
use super::lifecycle::{refuses, run};
use crate::teams::Person;

async fn put(mesh: &TestMesh, reference: &str, content: &str) -> StatusCode {
    mesh.push("shop/web", "staged", &image(content)).await;
    let manifest = image(content).manifest().to_string();
    oci::put_manifest(mesh.client(), &mesh.base(), "shop/web", reference, &manifest).await.status()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_immutable_tag_neither_moves_nor_goes_until_the_setting_is_lifted() {
    let mesh = TestMesh::start_private(crate::PROGRAMS, "", "").await;
    let admin = Person::admin(&mesh);
    mesh.push("shop/web", "v1", &image("before the backup")).await;
    admin.run("backup saved --config core.toml");
    let first = mesh.push("shop/web", "v1", &image("1")).await;
    mesh.push("shop/new", "v1", &image("2")).await;
    admin.run("repo set shop/** --immutable v* --immutable *.sig");

    assert_eq!(put(&mesh, "v1", "1").await, StatusCode::CREATED);
    assert_eq!(put(&mesh, "v1", "2").await, StatusCode::FORBIDDEN);
    let by_digest = format!("{}?tag=v1", oci::digest(image("2").manifest().to_string().as_bytes()));
    assert_eq!(put(&mesh, &by_digest, "2").await, StatusCode::FORBIDDEN);
    for moving in ["latest".to_owned(), format!("{}.sig", first.replace(':', "-"))] {
        for content in ["3", "4"] {
            assert_eq!(put(&mesh, &moving, content).await, StatusCode::CREATED, "{moving}");
        }
    }
    for path in
        ["manifests/v1".to_owned(), format!("manifests/{first}"), format!("blobs/{}", oci::digest(b"1"))]
    {
        let answer = mesh.request(Method::DELETE, &format!("/v2/shop/web/{path}")).send().await.unwrap();
        assert!(answer.status().is_client_error(), "{path}: {answer:?}");
    }
    for command in [
        "repo delete shop/web:v1 --yes",
        "repo delete shop/web --yes",
        "package delete shop/web v1",
        "repo promote shop/new shop/web v1 --force",
    ] {
        admin.is_refused(command, "immutable");
    }
    admin.is_refused("restore saved --repository shop/web --overwrite", "incomplete");
    admin.run("repo keep shop/web 1 --yes");
    admin.run("gc --grace-seconds 0");
    let served = mesh.get("/v2/shop/web/manifests/v1").await.bytes().await.unwrap();
    assert_eq!(oci::digest(&served), first);

    admin.run("repo set shop/** --remove --immutable v*");
    assert_eq!(put(&mesh, "v1", "2").await, StatusCode::CREATED);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_rule_of_a_pattern_spares_immutable_tags_and_an_import_moves_none() {
    let (mesh, source) = (crate::core().await, crate::core().await);
    for tag in ["v1", "old", "new"] {
        mesh.push("shop/web", tag, &image(tag)).await;
    }
    run(&mesh, "repo set shop/web --immutable v*");
    run(&mesh, "repo keep shop/** 1 --yes");
    run(&mesh, "gc --grace-seconds 0");
    assert_eq!(tags(&mesh, "shop/web").await, json!(["new", "v1"]));

    source.push("shop/web", "v1", &image("other")).await;
    refuses(&mesh, &format!("import {} --overwrite", source.base()), "immutable");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_names_the_images_that_a_pattern_only_seems_to_cover() {
    let mesh = TestMesh::start_private(crate::PROGRAMS, "", "").await;
    mesh.push("shop", "v1", &image("1")).await;
    let admin = Person::admin(&mesh);
    let said = |pattern: &str| {
        let output = admin.output(&format!("repo set {pattern} --immutable v*"));
        assert!(output.status.success(), "{output:?}");
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    for (pattern, missed) in [("**/builder", "builder"), ("team/**/base", "team/base"), ("shop/**", "shop")] {
        assert!(said(pattern).contains(&format!("give '{missed}' its own --immutable")), "{pattern}");
    }
    assert!(!said("other/**").contains("its own"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deletion_that_names_the_tags_spares_an_image_that_another_needs() {
    let mesh = crate::core().await;
    let digest = mesh.push("shop/web", "build", &image("1")).await;
    mesh.push("shop/web", "release", &image("1")).await;
    let delete = async |reference: &str| {
        let answer =
            mesh.request(Method::DELETE, &format!("/v2/shop/web/manifests/{reference}")).send().await;
        answer.unwrap().status()
    };
    let with_tags = |seen: &str| format!("{digest}?if_tags={}", oci::digest(seen.as_bytes()));
    for seen in ["build\n", ""] {
        assert_eq!(delete(&with_tags(seen)).await, StatusCode::CONFLICT, "{seen}");
    }
    let size = image("1").manifest().to_string().len();
    let platform =
        json!({ "mediaType": "application/vnd.oci.image.manifest.v1+json", "digest": digest, "size": size });
    let kind = "application/vnd.oci.image.index.v1+json";
    let index = json!({ "schemaVersion": 2, "mediaType": kind, "manifests": [platform] });
    let push = mesh.request(Method::PUT, "/v2/shop/web/manifests/all").header("content-type", kind);
    assert_eq!(push.body(index.to_string()).send().await.unwrap().status(), StatusCode::CREATED);
    assert_eq!(delete(&with_tags("build\nrelease\n")).await, StatusCode::CONFLICT);
    assert_eq!(tags(&mesh, "shop/web").await, json!(["all", "build", "release"]));

    for reference in ["all", "release", &with_tags("build\n")] {
        assert_eq!(delete(reference).await, StatusCode::ACCEPTED, "{reference}");
    }
    assert_eq!(tags(&mesh, "shop/web").await, json!([]));
}
