//! A team gets out of its quota, undoes deletions, and sets clean-ups that do what it means.

use gossamer_test_stores::Upstream;
use gossamer_test_stores::packages::{npm_publish, npm_tarball};
use gossamer_tests::mesh::TestMesh;
use gossamer_tests::oci::{Artifact, digest};
use gossamer_tests::python::Distribution;
use gossamer_tests::wait;
use reqwest::Method;
use serde_json::{Value, json};

use super::Person;
use crate::PROGRAMS;

const INDEX: &str = "application/vnd.oci.image.index.v1+json";
const NO_GRACE: &str = "registry.collection.grace_seconds = 0\n";

/// The owner of the team `shop`.
fn owner<'a>(mesh: &'a TestMesh, quota: &str) -> Person<'a> {
    let admin = Person::admin(mesh);
    let olga = admin.add_user("olga");
    admin.run(&format!("team create shop --quota {quota}"));
    admin.run("team add shop user/olga --role owner");
    olga
}

fn image(fill: u8) -> Artifact {
    Artifact {
        config_type: "application/vnd.oci.image.config.v1+json",
        layer_type: "application/vnd.oci.image.layer.v1.tar",
        title: String::new(),
        content: vec![fill; 10_000],
    }
}

impl Person<'_> {
    fn used(&self) -> u64 {
        self.json("usage")["teams"][0]["bytes"].as_u64().unwrap()
    }

    fn deleted(&self, repository: &str) -> Vec<String> {
        let listed = self.json(&format!("repo undo {repository}"));
        let name = |deletion: &Value| deletion["name"].as_str().unwrap().to_owned();
        let mut names: Vec<_> = listed["deleted"].as_array().unwrap().iter().map(name).collect();
        names.sort();
        names
    }

    async fn tags(&self, repository: &str) -> Value {
        let answer = self.request(Method::GET, &format!("/v2/{repository}/tags/list")).send().await.unwrap();
        answer.json::<Value>().await.unwrap()["tags"].take()
    }

    /// Standard output and standard error.
    fn says(&self, command: &str) -> String {
        let output = self.output(command);
        assert!(output.status.success(), "{command}: {output:?}");
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_deleted_stops_counting_and_comes_back_if_it_fits_and_its_name_is_free() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await.plugin("static").await;
    let olga = owner(&mesh, "30KiB");
    let developer = Person::admin(&mesh).add_user("bob");
    olga.run("team add shop user/bob --role developer");
    for (name, fill) in [("a", b'a'), ("b", b'b'), ("c", b'c')] {
        std::fs::write(mesh.path(name), vec![fill; 12_000]).unwrap();
    }
    olga.run("push static --repo shop a b");
    let full = olga.used();
    olga.is_refused("push static --repo shop c", "quota");
    olga.run("package delete static/shop a");
    assert!(olga.used() <= full - 12_000);
    olga.run("push static --repo shop c");

    assert_eq!(olga.deleted("static/shop"), ["a"]);
    developer.is_refused("repo undo static/shop a", "delete");
    olga.is_refused("repo undo static/shop a", "quota");
    olga.is_refused("repo undo static/shop d", "d is not among");
    olga.run("package delete static/shop c --forever");
    olga.run("repo undo static/shop a");
    assert_eq!(olga.used(), full);
    assert_eq!(olga.status(Method::GET, "/artifacts/static/shop/file/a").await, 200);
    assert_eq!(olga.deleted("static/shop"), [""; 0]);

    olga.run("package delete static/shop a");
    std::fs::write(mesh.path("a"), "newer").unwrap();
    olga.run("push static --repo shop a");
    olga.is_refused("repo undo static/shop a", "is not overwritten");

    let served = async || {
        let answer = olga.request(Method::GET, "/artifacts/static/shop/file/a").send().await.unwrap();
        answer.text().await.unwrap()
    };
    olga.run("repo delete static/shop --yes");
    assert_eq!(olga.used(), 0);
    olga.run("repo undo static/shop *");
    assert_eq!(served().await, "newer");

    for content in ["second", "third"] {
        std::fs::write(mesh.path("a"), content).unwrap();
        developer.run("push static --repo shop a");
    }
    olga.is_refused("repo undo static/shop *", "stay deleted");
    assert_eq!(served().await, "third", "a pattern leaves overwritten files alone");
    let first = olga.json("repo undo static/shop")["deleted"][1]["digest"].clone();
    olga.run(&format!("repo undo static/shop {}", first.as_str().unwrap()));
    assert_eq!(served().await, "newer");
    olga.run("repo undo static/shop a");
    assert_eq!(served().await, "third", "the undo has lost nothing");

    for fill in 1..=4 {
        let digest = mesh.push("shop/web", &fill.to_string(), &image(fill)).await;
        olga.run(&format!("repo delete shop/web@{digest} --yes"));
    }
    mesh.until("the oldest is given up", async || olga.deleted("shop/web") == ["2", "3", "4"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_repository_comes_back_with_its_settings_but_without_its_readers() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await.plugin("npm").await;
    let admin = Person::admin(&mesh);
    let upstream = "--upstream http://127.0.0.1:9/ --upstream-allow 127.0.0.1/32 --offline";
    admin.run(&format!("repo set npm/shop {upstream} --reserve @shop/* --minimum-age 3d"));
    admin.run("repo keep npm/shop 3 --yes");
    mesh.push("shop/web", "1", &image(1)).await;
    admin.run("repo keep shop/web 5 --yes");
    let before = super::without_stamp(&admin.run("export"));

    for name in ["npm/shop", "shop/web"] {
        admin.run(&format!("repo set {name} --readers anonymous"));
        admin.run(&format!("repo delete {name} --yes"));
    }
    assert!(!admin.run("export").contains("shop"));
    for name in ["npm/shop", "shop/web"] {
        assert!(admin.run(&format!("repo undo {name} *")).contains("Restored the settings"));
    }
    assert_eq!(super::without_stamp(&admin.run("export")), before);

    admin.run("repo delete npm/shop --yes");
    admin.run(&format!("repo set npm/shop {upstream}"));
    admin.is_refused("repo undo npm/shop *", "it has newer ones");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upstream_that_was_removed_stays_removed_after_an_undo_of_everything() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await.plugin("pypi").await;
    let admin = Person::admin(&mesh);
    let (content_type, form) = Distribution::wheel("demo", "1.0", &[]).form();
    let upload = admin.request(Method::POST, "/artifacts/pypi/shop/").header("content-type", content_type);
    assert_eq!(upload.body(form).send().await.unwrap().status(), 200);
    admin.run("repo set pypi/shop --upstream http://127.0.0.1:9/ --upstream-allow 127.0.0.1/32");
    let upstream =
        async |method| admin.request(method, "/artifacts/pypi/shop/upstream").send().await.unwrap();
    assert_eq!(upstream(Method::DELETE).await.status(), 204);
    admin.run("package delete pypi/shop demo@1.0");
    admin.run("repo undo pypi/shop *");
    assert_eq!(upstream(Method::GET).await.status(), 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_group_comes_back_with_the_sources_of_its_names() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await.plugin("npm").await;
    let admin = Person::admin(&mesh);
    let package = npm_publish("ui", "1.0.0", &npm_tarball("ui", "1.0.0", ""));
    let published = admin.request(Method::PUT, "/artifacts/npm/shop/ui").json(&package).send().await.unwrap();
    assert!(published.status().is_success());
    admin.run("repo set npm/public --upstream http://127.0.0.1:9/ --upstream-allow 127.0.0.1/32");
    admin.run("repo set npm/all --include npm/shop --include npm/public");
    admin.run("repo set npm/all --remove --include npm/shop");
    admin.run("repo delete npm/all --yes");
    admin.run("repo undo npm/all *");
    let answer = admin.request(Method::GET, "/artifacts/npm/all/ui").send().await.unwrap();
    assert_eq!(answer.status(), 403);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_dropped_for_good_leaves_the_store_and_its_copies_are_named() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await.plugin("static").await;
    let olga = owner(&mesh, "1MiB");
    let [copied, single] = (*b"cs").map(image);
    mesh.push("shop/web", "copied", &copied).await;
    olga.run("repo snapshot shop/web shop/frozen");
    mesh.push("shop/web", "single", &single).await;

    assert!(olga.run("repo delete shop/web:copied --yes --forever").contains("still have it: shop/frozen."));
    olga.run("repo delete shop/web:single --yes");
    assert!(!olga.run("repo delete shop/web:single --yes --forever").contains("still have it"));
    assert_eq!(olga.deleted("shop/web"), [""; 0]);
    let overwritten = Artifact::file("config", "a secret");
    for content in ["a secret", "harmless"] {
        std::fs::write(mesh.path("config"), content).unwrap();
        olga.run("push static --repo shop config");
    }
    olga.run("package delete static/shop config --forever");
    olga.run("repo delete static/shop --yes --forever");
    let is_stored = |artifact: &Artifact| {
        let hex = digest(&artifact.content).split_off("sha256:".len());
        let found = gossamer_tests::tool::output(
            std::process::Command::new("find").arg(mesh.path("")).args(["-name", &format!("*{}", &hex[8..])]),
        );
        !found.stdout.is_empty()
    };
    assert_eq!([&copied, &single, &overwritten].map(is_stored), [true, false, false]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rule_counts_platforms_with_their_index_and_removes_untagged_images_on_request() {
    let mesh = TestMesh::start_private(PROGRAMS, NO_GRACE, "").await;
    let olga = owner(&mesh, "1MiB");
    for release in 1..=3 {
        let platform = image(release);
        let manifest = platform.manifest();
        let digest = mesh.push("shop/web", &format!("{release}.0-amd64"), &platform).await;
        let size = manifest.to_string().len();
        let platforms = [json!({ "mediaType": manifest["mediaType"], "digest": digest, "size": size })];
        let index = json!({ "schemaVersion": 2, "mediaType": INDEX, "manifests": platforms });
        let put = olga.request(Method::PUT, &format!("/v2/shop/web/manifests/{release}.0"));
        put.header("content-type", INDEX)
            .body(index.to_string())
            .send()
            .await
            .unwrap()
            .error_for_status()
            .unwrap();
    }
    assert!(!olga.run("repo keep shop/web 1 --protect >=1.0 --dry-run").contains("Would delete"));
    assert!(olga.says("repo keep shop/web 1 --protect 1.x --dry-run").contains("protects nothing"));
    olga.run("repo keep shop/web 2 --protect >=3.1 --yes");
    let admin = Person::admin(&mesh);
    std::fs::write(mesh.path("all.toml"), admin.run("export")).unwrap();
    assert_eq!(admin.run("apply -f all.toml"), "Nothing to change.\n");
    assert_eq!(olga.tags("shop/web").await, json!(["2.0", "2.0-amd64", "3.0", "3.0-amd64"]));
    olga.run("repo keep shop/web 0");
    olga.run("repo undo shop/web 1.0");
    assert_eq!(olga.tags("shop/web").await.as_array().unwrap().len(), 6);
    olga.is_refused("repo keep shop/web 1", "shop/web:1.0-amd64");
    olga.run("repo keep shop/web 1 --yes");
    assert_eq!(olga.tags("shop/web").await, json!(["3.0", "3.0-amd64"]));
    olga.run("repo keep shop/web 0");
    olga.run("repo undo shop/web 1.0* 2.0*");
    assert_eq!(olga.tags("shop/web").await.as_array().unwrap().len(), 6);

    let replaced = mesh.push("shop/app", "latest", &image(b'a')).await;
    mesh.push("shop/app", "latest", &image(b'b')).await;
    assert!(olga.run("repo keep shop/app 1 --yes").contains("without a tag stay: 1 now"));
    olga.run("repo keep shop/app --untagged-for 1d --yes");
    let path = format!("/v2/shop/app/manifests/{replaced}");
    assert_eq!(olga.status(Method::GET, &path).await, 200);
    let is_deleted = async || olga.run("repo keep shop/app --untagged-for 1s --yes").contains(&replaced);
    mesh.until("it has been without a tag for a second", is_deleted).await;
    assert_eq!(
        (olga.status(Method::GET, &path).await, olga.tags("shop/app").await),
        (404, json!(["latest"]))
    );
    olga.run(&format!("repo undo shop/app@{replaced}"));
    assert_eq!(olga.status(Method::GET, &path).await, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_most_specific_rule_applies_also_to_a_new_repository() {
    let mesh = TestMesh::start_private(PROGRAMS, NO_GRACE, "").await.plugin("static").await;
    let olga = owner(&mesh, "1MiB");
    olga.is_refused("repo keep ** 1 --yes", "administrator");
    olga.run("repo keep team:shop 1 --yes");
    olga.run("repo keep shop/ci/** 2 --yes");
    for repository in ["shop/web", "shop/ci/web", "shop/ci/own", "other"] {
        for tag in ["a", "b", "c", "d"] {
            assert_eq!(Person::admin(&mesh).push(repository, tag, tag).await, 201);
        }
    }
    olga.run("repo keep shop/ci/own 3 --yes");
    Person::admin(&mesh).run("gc --force");
    for (repository, kept) in [("shop/web", 1), ("shop/ci/web", 2), ("shop/ci/own", 3), ("other", 4)] {
        assert_eq!(
            Person::admin(&mesh).tags(repository).await.as_array().unwrap().len(),
            kept,
            "{repository}"
        );
    }
    assert!(olga.run("repo keep shop/ci/web").contains("by the rule of shop/ci/**"));
    olga.is_refused("repo keep shop/ci/own 0", "--yes");
    let admin = Person::admin(&mesh);
    admin.run("repo keep static/docs/** 5 --yes");
    admin.is_refused("repo keep /static/** 6 --yes", "begins with the name of a format");
    assert!(admin.run("repo keep static/docs").contains("by the rule of static/docs/**"));
    assert!(!admin.run("repo keep static/other").contains("by the rule of"));
    let exported = admin.run("export");
    assert!(exported.contains("\"artifacts/static/docs/**\""), "{exported}");
    std::fs::write(mesh.path("all.toml"), exported).unwrap();
    assert_eq!(admin.run("apply -f all.toml --prune"), "Nothing to change.\n");
    admin.run("repo keep static/docs/** 0 --yes");
    let applied = admin.run("apply -f all.toml --yes");
    assert!(applied.contains("repository artifacts/static/docs/**"), "{applied}");

    for name in ["app-1.1.tar", "app-1.2.tar"] {
        std::fs::write(mesh.path(name), name).unwrap();
    }
    olga.is_refused("push static --repo shop/file/private app-1.1.tar", "cannot be a repository");
    olga.run("push static --repo shop app-1.1.tar app-1.2.tar");
    let status = async |name| olga.status(Method::GET, &format!("/artifacts/static/shop/file/{name}")).await;
    mesh.until("the team's rule is applied", async || status("app-1.1.tar").await == 404).await;
    assert_eq!(status("app-1.2.tar").await, 200);
    assert!(olga.run("repo undo static/shop").contains("clean-up"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cache_above_its_quota_passes_files_on() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await.plugin("maven").await;
    let olga = owner(&mesh, "8KiB");
    let upstream = Upstream::start();
    let large = image(b'l');
    upstream.put("org/a/1/a-1.bin", large.content.clone());
    upstream.put("v2/", "{}");
    upstream.put("v2/app/manifests/1", large.manifest().to_string());
    upstream.put(&format!("v2/app/blobs/{}", digest(&large.content)), large.content.clone());
    for cache in ["maven/shop", "shop/hub"] {
        let set = format!("repo set {cache} --upstream {} --upstream-allow 127.0.0.0/8", upstream.url(""));
        Person::admin(&mesh).run(&set);
    }
    assert_eq!(olga.status(Method::GET, "/v2/shop/hub/app/manifests/1").await, 200);
    let layer = format!("/v2/shop/hub/app/blobs/{}", digest(&large.content));
    for path in ["/artifacts/maven/shop/org/a/1/a-1.bin", &layer] {
        let answer = olga.request(Method::GET, path).send().await.unwrap();
        assert_eq!(answer.error_for_status().unwrap().bytes().await.unwrap(), large.content, "{path}");
    }
    assert!(olga.used() < 8_192);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_verdict_of_a_deleted_version_is_removed() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await.plugin("npm").await;
    let admin = Person::admin(&mesh);
    admin.run("block add npm ui@<0.5.0 --reason old");
    for version in ["1.0.0", "1.1.0"] {
        let body = npm_publish("ui", version, &npm_tarball("ui", version, ""));
        let published = admin.request(Method::PUT, "/artifacts/npm/shop/ui").json(&body).send().await;
        published.unwrap().error_for_status().unwrap();
    }
    let catalog = rusqlite::Connection::open(mesh.path("core/registry/catalog.db")).unwrap();
    let verdicts =
        || catalog.query_row("SELECT count(*) FROM verdicts", [], |row| row.get::<_, i64>(0)).unwrap();
    mesh.until("both are judged", async || wait::equal(verdicts(), 2)).await;
    admin.run("package delete npm/shop ui@1.0.0");
    admin.run("block add npm ui@>5.0.0 --reason forged");
    mesh.until("one verdict is left", async || wait::equal(verdicts(), 1)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clean_up_spares_what_clients_use_and_what_was_brought_back() {
    let mesh = TestMesh::start_private(PROGRAMS, NO_GRACE, "").await.plugin("npm").await;
    let admin = Person::admin(&mesh);
    for tag in ["checked", "idle", "moved"] {
        assert_eq!(admin.push("shop/web", tag, tag).await, 201);
    }
    let moved = admin.request(Method::GET, "/v2/shop/web/manifests/moved").send().await.unwrap();
    let pinned = format!("/v2/shop/web/manifests/{}", digest(&moved.bytes().await.unwrap()));
    assert_eq!(admin.push("shop/web", "moved", "later").await, 201);
    tokio::time::sleep(std::time::Duration::from_secs(21)).await;
    assert_eq!(admin.status(Method::HEAD, "/v2/shop/web/manifests/checked").await, 200);
    assert_eq!(admin.status(Method::GET, &pinned).await, 200);
    admin.run("repo keep shop/web --untagged-for 20s --yes");
    assert_eq!(admin.status(Method::GET, &pinned).await, 200);
    admin.run("repo keep shop/web --unused-for 20s --yes");
    assert_eq!(admin.tags("shop/web").await, json!(["checked"]));

    for version in ["1.0.0", "2.0.0", "3.0.0"] {
        assert_eq!(admin.push("shop/app", version, version).await, 201);
        let body = npm_publish("ui", version, &npm_tarball("ui", version, ""));
        assert_eq!(
            admin.request(Method::PUT, "/artifacts/npm/shop/ui").json(&body).send().await.unwrap().status(),
            201
        );
    }
    for (repository, name) in [("shop/app", "1.0.0"), ("npm/shop", "ui@1.0.0")] {
        admin.run(&format!("repo keep {repository} 2 --yes"));
        admin.run(&format!("repo undo {repository} {name}"));
        admin.is_refused(&format!("repo keep {repository} 2"), "1.0.0");
        admin.run(&format!("repo keep {repository} 1 --yes"));
        admin.run(&format!("gc --undo {repository}"));
    }
    for version in ["4.0.0", "5.0.0"] {
        assert_eq!(admin.push("shop/app", version, version).await, 201);
    }
    let body = npm_publish("ui", "4.0.0", &npm_tarball("ui", "4.0.0", ""));
    admin.request(Method::PUT, "/artifacts/npm/shop/ui").json(&body).send().await.unwrap();
    admin.run("gc --force");
    assert_eq!(admin.tags("shop/app").await, json!(["1.0.0", "2.0.0", "5.0.0"]));
    mesh.until("npm has cleaned up", async || {
        wait::equal(admin.deleted("npm/shop"), vec!["ui@3.0.0".to_owned()])
    })
    .await;

    for repository in ["shop/app", "npm/shop"] {
        admin.run(&format!("repo keep {repository} 1 --yes"));
    }
    assert_eq!(admin.tags("shop/app").await, json!(["5.0.0"]));
    assert_eq!(admin.deleted("npm/shop").len(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_teams_rule_gains_stored_content_only_after_somebody_has_seen_the_list() {
    let mesh = TestMesh::start_private(PROGRAMS, NO_GRACE, "").await.plugin("npm").await;
    let admin = Person::admin(&mesh);
    admin.run("team create shop");
    admin.is_refused("repo keep team:shop --unused-for 90d --yes", "--only fetched");
    admin.run("repo keep team:shop --unused-for 90d --only both --yes");
    admin.run("repo keep team:shop 1 --yes");
    for version in ["1.0.0", "2.0.0"] {
        assert_eq!(admin.push("web/site", version, version).await, 201);
        let body = npm_publish("ui", version, &npm_tarball("ui", version, ""));
        assert_eq!(
            admin.request(Method::PUT, "/artifacts/npm/web/ui").json(&body).send().await.unwrap().status(),
            201
        );
    }
    admin.run("team set shop --own empty");
    for (owned, repository) in [("web", "web/site"), ("npm/web", "npm/web")] {
        admin.is_refused(&format!("team set shop --own {owned}"), repository);
        admin.run(&format!("repo keep {repository} --protect * --yes"));
        admin.run(&format!("team set shop --own {owned}"));
        admin.is_refused(&format!("repo keep {repository} 0"), "--yes");
    }
    for tag in ["1", "2"] {
        assert_eq!(admin.push("lab/ci/app", tag, tag).await, 201);
    }
    admin.run("repo keep lab/ci/** 5 --yes");
    admin.run("repo keep lab/** 1 --yes");
    admin.is_refused("repo keep lab/ci/** 0 --yes", "lab/ci/app");
    admin.run("gc");
    assert_eq!(admin.tags("web/site").await, json!(["1.0.0", "2.0.0"]));
    admin.run("repo keep lab/ci/** 1 --yes");
    admin.run("repo keep lab/ci/** 0");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_quota_refuses_an_upload_before_its_content() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await;
    let olga = owner(&mesh, "1MiB");
    mesh.push("shop/web", "1", &image(1)).await;
    let begin = async || olga.request(Method::POST, "/v2/shop/api/blobs/uploads/").send().await.unwrap();
    assert_eq!(begin().await.status(), 202);
    Person::admin(&mesh).run("team set shop --quota 5KiB");
    let refusal = begin().await;
    assert_eq!(refusal.status(), 403);
    assert!(refusal.text().await.unwrap().contains("quota"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promotion_within_a_team_needs_no_room() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await.plugin("static").await;
    let olga = owner(&mesh, "1MiB");
    let admin = Person::admin(&mesh);
    mesh.push("shop/web", "1", &image(1)).await;
    mesh.push("other/web", "2", &image(2)).await;
    mesh.put("/artifacts/static/shop/file/manual.pdf", vec![3; 10_000]).await;
    let used = olga.used();
    admin.run("team set shop --quota 1KiB");

    olga.run("repo promote shop/web shop/released 1");
    olga.run("repo promote static/shop static/shop-released manual.pdf");
    assert_eq!(olga.used(), used);
    admin.is_refused("repo promote other/web shop/released 2", "quota");
    olga.run("repo delete shop/web --yes");
    assert_eq!(olga.used(), used, "shop/released still has it");
    olga.run("repo delete shop/released --yes");
    assert!(olga.used() < used - 10_000);
}
