//! Groups of images, and what a cache of images can do: go offline, wait, and have an image blocked.

use gossamer_test_stores::{Reply, Upstream};
use gossamer_tests::mesh::TestMesh;
use gossamer_tests::oci;
use reqwest::{Method, StatusCode};
use serde_json::json;

use super::images::{image, tags};
use super::lifecycle::{refuses, run};
use crate::teams::Person;

const INDEX: &str = "application/vnd.oci.image.index.v1+json";

/// Sets the cache `hub`, which asks a new core at each pull, and the group `all` of `shop` and `hub`.
async fn add_upstream(run: impl Fn(&str) -> String) -> TestMesh {
    let upstream = crate::core().await;
    let options = "--refresh 0 --option default_namespace=library";
    run(&format!("repo set hub --upstream {} {options}", upstream.base()));
    run("repo set all --include hub --include shop");
    upstream
}

async fn open_with_upstream() -> (TestMesh, TestMesh) {
    let mesh = crate::core().await;
    let upstream = add_upstream(|command| run(&mesh, command)).await;
    (mesh, upstream)
}

/// The digest of the manifest, or else the status.
async fn pulled(mesh: &TestMesh, name: &str) -> String {
    let (repository, reference) = name.split_once('@').or(name.split_once(':')).unwrap();
    let answer = mesh.get(&format!("/v2/{repository}/manifests/{reference}")).await;
    match answer.status() {
        StatusCode::OK => oci::digest(&answer.bytes().await.unwrap()),
        status => status.as_str().to_owned(),
    }
}

async fn status(mesh: &TestMesh, method: Method, path: &str) -> StatusCode {
    mesh.request(method, &format!("/v2/{path}")).send().await.unwrap().status()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_published_name_never_goes_to_an_upstream_and_none_hides_what_was_served() {
    let (mesh, upstream) = open_with_upstream().await;
    let own = mesh.push("shop/web", "1", &image("own")).await;
    upstream.push("library/web", "1", &image("stranger")).await;
    assert_eq!(pulled(&mesh, "all/web:1").await, "403", "nobody has given the member this name");
    run(&mesh, "repo set all --reserve web");
    upstream.push("library/web", "2", &image("stranger")).await;
    let base = upstream.push("library/base", "1", &image("base")).await;

    assert_eq!(pulled(&mesh, "all/web:1").await, own);
    assert_eq!(pulled(&mesh, "all/web:2").await, "404");
    assert_eq!(tags(&mesh, "all/web").await, json!(["1"]));
    assert_eq!(pulled(&mesh, "all/base:1").await, base);
    assert_eq!(status(&mesh, Method::GET, &format!("all/base/blobs/{}", oci::digest(b"base"))).await, 200);
    assert!(run(&mesh, "explain GET /v2/all/web/manifests/1").contains("shop/web"));

    let listed = run(&mesh, "ls all");
    let has_row = |start: [&str; 2]| listed.lines().any(|row| row.split_whitespace().take(2).eq(start));
    assert!(has_row(["all/web", "shop/web"]) && listed.contains("hub/"), "{listed}");
    let of_web: serde_json::Value = serde_json::from_str(&run(&mesh, "ls all/web --output json")).unwrap();
    let tag = &of_web["entries"][0];
    assert_eq!([&of_web["repository"], &tag["name"], &tag["member"]], ["all/web", "1", "shop/web"]);
    refuses(&mesh, "ls all/absent", "all is a group");
    refuses(&mesh, "repo delete all/web:1 --yes", "all is a group, and serves all/web from shop/web");
    refuses(&mesh, "repo delete all/absent:1 --yes", "all is a group");

    assert_eq!(status(&mesh, Method::POST, "shop/base/blobs/uploads/").await, 409);
    run(&mesh, "repo set all --reserve base");
    let patched = mesh.push("shop/base", "1", &image("patched")).await;
    assert_eq!(pulled(&mesh, "all/base:1").await, patched);
    assert!(run(&mesh, "ls all/base").contains("shop/base"));

    run(&mesh, "repo set all --remove --reserve web");
    run(&mesh, "repo delete shop/web --yes");
    assert_eq!(pulled(&mesh, "all/web:1").await, "404");
    refuses(&mesh, "repo set shop --include hub", "would hide shop/base");
}

#[tokio::test(flavor = "multi_thread")]
async fn of_two_members_that_have_begun_an_upload_only_the_first_to_finish_gets_the_name() {
    let mesh = crate::core().await;
    run(&mesh, "repo set all --include shop --include web");
    let mut uploads = Vec::new();
    for member in ["shop", "web"] {
        let begun =
            mesh.request(Method::POST, &format!("/v2/{member}/app/blobs/uploads/")).send().await.unwrap();
        uploads.push(begun.headers()["location"].to_str().unwrap().to_owned());
    }
    for (upload, expected) in uploads.iter().zip([201, 409]) {
        let path = format!("{upload}?digest={}", oci::digest(b"layer"));
        assert_eq!(mesh.request(Method::PUT, &path).body("layer").send().await.unwrap().status(), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_that_is_pushed_during_its_first_pull_is_the_members() {
    let (mesh, upstream) = (crate::core().await, Upstream::start());
    run(&mesh, &format!("repo set hub --upstream {}", upstream.url("")));
    run(&mesh, "repo set all --include shop --include hub --upload-to shop");
    let index = json!({ "schemaVersion": 2, "mediaType": INDEX, "manifests": [] });
    upstream.put_reply("v2/app/manifests/1", Reply::ok(index.to_string()).header("content-type", INDEX));
    upstream.handle(|_, usual| usual.hang());
    let pushing = async {
        upstream.until_asked("v2/app/manifests/1", 1).await;
        let own = mesh.push("all/app", "1", &image("own")).await;
        upstream.recover();
        own
    };
    let (first, own) = tokio::join!(pulled(&mesh, "all/app:1"), pushing);
    assert_eq!([first, pulled(&mesh, "all/app:1").await], [own.as_str(); 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_stays_with_its_source_until_the_group_names_another() {
    let (mesh, upstream) = open_with_upstream().await;
    let own = mesh.push("bank/web", "1", &image("own")).await;
    let stranger = upstream.push("library/web", "1", &image("stranger")).await;
    let base = upstream.push("library/base", "1", &image("base")).await;
    run(&mesh, "repo set all --include hub --include shop --include bank");
    assert_eq!(pulled(&mesh, "all/web:1").await, own, "including a member gives it the names that it has");
    assert_eq!(status(&mesh, Method::POST, "shop/web/blobs/uploads/").await, 409);

    run(&mesh, "repo set all --remove --include bank");
    assert_eq!(pulled(&mesh, "all/web:1").await, "403");
    run(&mesh, "repo set all --assign hub=web");
    assert_eq!(pulled(&mesh, "all/web:1").await, stranger);

    assert_eq!(pulled(&mesh, "all/base:1").await, base);
    run(&mesh, "repo delete hub/base --yes");
    assert_eq!(status(&mesh, Method::POST, "shop/base/blobs/uploads/").await, 409);
}

#[tokio::test(flavor = "multi_thread")]
async fn no_change_of_a_group_gives_a_name_to_a_source_that_it_does_not_name() {
    let (mesh, upstream) = open_with_upstream().await;
    mesh.push("bank/web", "1", &image("own")).await;
    upstream.push("library/web", "1", &image("stranger")).await;
    let base = upstream.push("library/base", "1", &image("base")).await;
    run(&mesh, "repo set all --include shop=* --include bank --upload-to shop");
    run(&mesh, "repo set all --remove --include bank");
    assert_eq!(pulled(&mesh, "all/web:1").await, "403", "also if nobody has pulled it");
    assert_eq!(status(&mesh, Method::POST, "all/web/blobs/uploads/").await, 409);

    mesh.push("shop/base", "1", &image("developer's")).await;
    assert_eq!(pulled(&mesh, "all/base:1").await, "403");
    run(&mesh, "repo set all --assign hub=base");
    assert_eq!(pulled(&mesh, "all/base:1").await, base);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_stays_private_in_every_group_and_under_both_spellings() {
    let (mesh, upstream) = open_with_upstream().await;
    run(&mesh, "repo set top --include all");
    run(&mesh, "repo set all --reserve secret --reserve gone");
    for name in ["web", "db", "gone", "secret", "base"] {
        upstream.push(&format!("library/{name}"), "1", &image(name)).await;
    }
    for name in ["shop/web", "shop/library/db", "shop/gone"] {
        mesh.push(name, "1", &image("own")).await;
    }
    run(&mesh, "repo delete shop/gone --yes");
    run(&mesh, "repo set all --remove --reserve gone");
    for name in ["library/web", "db", "gone", "library/gone", "library/secret"] {
        for group in ["all", "top"] {
            assert_eq!(pulled(&mesh, &format!("{group}/{name}:1")).await, "404", "{group}/{name}");
        }
    }
    refuses(&mesh, "repo delete all/gossamer.cache --yes", "keeps deleted names");

    pulled(&mesh, "hub/library/base:1").await;
    assert_eq!(status(&mesh, Method::POST, "shop/base/blobs/uploads/").await, 409);
}

#[tokio::test(flavor = "multi_thread")]
async fn neither_another_spelling_nor_a_deletion_gets_around_the_minimum_age() {
    let (mesh, upstream) = open_with_upstream().await;
    run(&mesh, "repo set hub --minimum-age 3d");
    let old = upstream.push("library/app", "1", &image("old")).await;
    let layer = |name: &str| format!("{name}/blobs/{}", oci::digest(b"old"));
    pulled(&mesh, "hub/library/app:1").await;
    mesh.get(&format!("/v2/{}", layer("hub/library/app"))).await.bytes().await.unwrap();
    upstream.push("library/app", "1", &image("new")).await;
    assert_eq!(pulled(&mesh, "hub/app:1").await, old);

    run(&upstream, "repo delete library/app --yes");
    assert_eq!(status(&mesh, Method::GET, &layer("hub/app")).await, 200);
    assert_eq!(pulled(&mesh, "hub/app:1").await, "404");
    upstream.push("library/app", "1", &image("newer")).await;
    assert_eq!(pulled(&mesh, "hub/app:1").await, "404");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tag_that_appears_later_waits_for_the_minimum_age() {
    let (mesh, upstream) = open_with_upstream().await;
    run(&mesh, "repo set hub --minimum-age 3d");
    let first = upstream.push("library/app", "1", &image("1")).await;
    let second = upstream.push("library/app", "2", &image("2")).await;
    assert_eq!(pulled(&mesh, "hub/library/app:1").await, first);
    let third = upstream.push("library/app", "3", &image("3")).await;
    upstream.push("library/app", "4", &image("4")).await;
    tags(&mesh, "hub/library/app").await;
    for name in ["hub/library/app:3", "hub/app:3", "all/app:3"] {
        assert_eq!(pulled(&mesh, name).await, "403", "{name}");
    }
    assert_eq!(pulled(&mesh, "hub/library/app:2").await, second);

    run(&mesh, "repo delete hub/library/app --yes");
    upstream.push("library/app", "2", &image("moved")).await;
    assert_eq!(pulled(&mesh, "hub/library/app:1").await, first);
    assert_eq!(pulled(&mesh, "hub/library/app:2").await, "403", "a clean-up lets no new image in");

    run(&mesh, "repo set hub --age-exception library/app:3");
    assert_eq!(pulled(&mesh, "hub/app:3").await, third);
    run(&mesh, "repo set hub --minimum-age 1s");
    mesh.until("the new image is old enough", async || pulled(&mesh, "hub/app:4").await != "403").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_push_goes_to_one_member_which_alone_says_what_is_present() {
    let (mesh, upstream) = open_with_upstream().await;
    upstream.push("library/base", "1", &image("base")).await;
    let layer = format!("all/base/blobs/{}", oci::digest(b"base"));
    pulled(&mesh, "all/base:1").await;
    assert_eq!(status(&mesh, Method::HEAD, &layer).await, 200);
    assert_eq!(status(&mesh, Method::POST, "all/web/blobs/uploads/").await, 409);

    run(&mesh, "repo set all --upload-to shop");
    assert_eq!(status(&mesh, Method::HEAD, &layer).await, 404);
    assert_eq!(status(&mesh, Method::GET, &layer).await, 200);
    for (agent, expected) in [("crane/0.20 go-containerregistry/0.20", 404), ("containerd/2.0", 200)] {
        let request = mesh.request(Method::HEAD, "/v2/all/base/manifests/1").header("user-agent", agent);
        assert_eq!(request.send().await.unwrap().status(), expected, "{agent}");
    }
    let pushed = mesh.push("all/web", "1", &image("own")).await;
    assert_eq!(pulled(&mesh, "shop/web:1").await, pushed);
    assert_eq!(pulled(&mesh, "all/web:1").await, pushed);
    assert!(!mesh.api("/v2/_catalog").await.to_string().contains("all/web"));
}

#[tokio::test(flavor = "multi_thread")]
async fn each_member_keeps_its_rights_and_its_blocks() {
    let mesh = TestMesh::start_private(crate::PROGRAMS, "", "").await;
    let admin = Person::admin(&mesh);
    let upstream = add_upstream(|command| admin.run(command)).await;
    admin.run("repo set all --reserve web");
    mesh.push("shop/web", "1", &image("own")).await;
    upstream.push("library/web", "1", &image("stranger")).await;
    let bad = upstream.push("library/app", "1.4", &image("bad")).await;
    upstream.push("library/app", "latest", &image("bad")).await;
    let good = upstream.push("library/app", "1.5", &image("good")).await;
    let bob = admin.add_user("bob");
    admin.run("rule set bob --principals user/bob --repositories all/** --repositories hub/** --rights pull");
    assert_eq!(bob.status(Method::GET, "/v2/all/web/manifests/1").await, 403);
    assert_eq!(bob.status(Method::GET, "/v2/all/app/manifests/1.5").await, 200);
    bob.is_refused("repo set all --host docker.example.org", "bob");

    admin.run("block add image hub/library/app:1.4 --reason ticket");
    for name in [&format!("all/app@{bad}"), "hub/app:latest", "all/app:1.4", "hub/library/app:1.4"] {
        assert_eq!(pulled(&mesh, name).await, "403", "{name}");
    }
    assert_eq!(pulled(&mesh, "all/app:1.5").await, good);
    admin.run(&format!("block add image hub/library/app@{good} --reason ticket"));
    assert_eq!(pulled(&mesh, "all/app:1.5").await, "403");
    let moved = upstream.push("library/app", "1.4", &image("moved")).await;
    assert_eq!(pulled(&mesh, &format!("hub/app@{moved}")).await, moved);
    assert_eq!(pulled(&mesh, "hub/library/app:1.4").await, "403");
    assert_eq!(pulled(&mesh, &format!("hub/library/app@{bad}")).await, "403");

    a_block_follows_an_index_and_its_platforms(&mesh, &admin).await;
}

async fn a_block_follows_an_index_and_its_platforms(mesh: &TestMesh, admin: &Person<'_>) {
    const INDEX: &str = "application/vnd.oci.image.index.v1+json";
    let platform = mesh.push("shop/multi", "amd64", &image("back door")).await;
    let size = image("back door").manifest().to_string().len();
    let entry = json!({ "mediaType": "application/vnd.oci.image.manifest.v1+json", "digest": platform, "size": size });
    let index = json!({ "schemaVersion": 2, "mediaType": INDEX, "manifests": [entry] }).to_string();
    let request = mesh.request(Method::PUT, "/v2/shop/multi/manifests/1").header("content-type", INDEX);
    assert_eq!(request.body(index.clone()).send().await.unwrap().status(), 201);
    admin.run("repo promote shop/multi shop/released 1");
    mesh.push("other/alone", "1", &image("back door")).await;

    admin.run("block add image shop/multi:1 --reason ticket");
    let fixed = mesh.push("shop/multi", "1", &image("fixed")).await;
    assert_eq!(pulled(mesh, "shop/multi:1").await, fixed);
    let by_digest = format!("shop/multi@{}", oci::digest(index.as_bytes()));
    for name in [by_digest.as_str(), "shop/multi:amd64", "shop/released:1", "other/alone:1"] {
        assert_eq!(pulled(mesh, name).await, "403", "{name}");
    }
    let layer = format!("other/alone/blobs/{}", oci::digest(b"back door"));
    assert_eq!(status(mesh, Method::GET, &layer).await, 403);

    // A file without the digests neither frees the bad image nor blocks its fix.
    let file = json!({ "guards": [{ "name": "**", "blocks": [{ "format": "image", "package": "shop/multi", "versions": "1", "reason": "ticket" }] }] });
    std::fs::write(mesh.path("guards.json"), file.to_string()).unwrap();
    admin.run("apply -f guards.json --yes");
    assert_eq!([pulled(mesh, "shop/released:1").await, pulled(mesh, "shop/multi:1").await], ["403", &fixed]);

    admin.run("block add image shop/late:1 --reason ticket");
    mesh.push("other/late", "1", &image("late")).await;
    mesh.push("shop/late", "1", &image("late")).await;
    mesh.eventually("/v2/other/late/manifests/1", StatusCode::FORBIDDEN).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_moved_tag_waits_for_the_minimum_age_and_a_deleted_one_stays_away_in_an_outage() {
    let (mesh, upstream) = open_with_upstream().await;
    run(&mesh, "repo set hub --minimum-age 3d");
    let first = upstream.push("library/app", "latest", &image("1")).await;
    let other = upstream.push("library/app", "gone", &image("other")).await;
    assert_eq!(
        [pulled(&mesh, "all/app:latest").await, pulled(&mesh, "all/app:gone").await],
        [&*first, &*other]
    );

    let second = upstream.push("library/app", "latest", &image("2")).await;
    assert_eq!(pulled(&mesh, "all/app:latest").await, first);
    run(&mesh, "repo set hub --minimum-age 1s");
    mesh.until("the new image is old enough", async || pulled(&mesh, "all/app:latest").await == second).await;

    run(&upstream, "repo delete library/app:gone --yes");
    assert_eq!(pulled(&mesh, "all/app:gone").await, "404");
    upstream.push("library/app", "latest", &image("3")).await;
    run(&mesh, "repo set hub --offline --minimum-age 0");
    assert_eq!(pulled(&mesh, "all/app:latest").await, second);
    assert_eq!(pulled(&mesh, "all/app:gone").await, "404");

    run(&mesh, "repo set hub --online");
    drop(upstream);
    assert_eq!(pulled(&mesh, "all/app:latest").await, second);
    assert_eq!(pulled(&mesh, "all/app:gone").await, "404");
    assert_eq!(pulled(&mesh, "all/unknown:1").await, "502");
}
