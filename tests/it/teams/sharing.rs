//! What a team gets of the repositories of others: through readers, through a group, and from a private network.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use gossamer_test_stores::packages::{npm_publish, npm_tarball};
use gossamer_test_stores::{Reply, Upstream};
use gossamer_tests::mesh::TestMesh;
use reqwest::Method;
use serde_json::json;
use sha2::{Digest as _, Sha512};

use super::Person;

/// Lists these versions of an npm package. Its files are at `store`.
pub(super) fn offer(upstream: &Upstream, store: &Upstream, name: &str, versions: &[&str]) {
    let mut packument = json!({ "name": name });
    for version in versions {
        let (file, content) = (format!("{name}-{version}.tgz"), npm_tarball(name, version, "public"));
        let integrity = format!("sha512-{}", BASE64_STANDARD.encode(Sha512::digest(&content)));
        let dist = json!({ "tarball": store.url(&file), "integrity": integrity });
        packument["versions"][version] = json!({ "name": name, "version": version, "dist": dist });
        packument["dist-tags"]["latest"] = json!(version);
        store.put(&file, content);
    }
    upstream.put(name, packument.to_string());
}

/// `npm/public` has the package `free` from its upstream. The teams are `shop` and `blog`.
async fn with_cache() -> (TestMesh, Upstream) {
    let mesh = TestMesh::start_private(crate::PROGRAMS, "", "").await.plugin("npm").await;
    let upstream = Upstream::start();
    offer(&upstream, &upstream, "free", &["1.0.0"]);
    let admin = Person::admin(&mesh);
    admin.run(&format!("repo set npm/public --upstream {} --upstream-allow 127.0.0.1", upstream.url("")));
    admin.run("team create shop");
    admin.run("team create blog");
    (mesh, upstream)
}

impl Person<'_> {
    async fn install(&self, repository: &str, name: &str) -> u16 {
        let index = self.status(Method::GET, &format!("/artifacts/npm/{repository}/{name}")).await;
        let path = format!("/artifacts/npm/{repository}/{name}/-/{name}-1.0.0.tgz");
        // The core may answer the second time without the plugin.
        for _ in 0..2 {
            assert_eq!(self.status(Method::GET, &path).await, index, "{path}");
        }
        index
    }

    pub(super) async fn publish(&self, repository: &str, name: &str) -> u16 {
        let body = npm_publish(name, "1.0.0", &npm_tarball(name, "1.0.0", repository));
        let request = self.request(Method::PUT, &format!("/artifacts/npm/{repository}/{name}"));
        request.json(&body).send().await.unwrap().status().as_u16()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_robot_leaves_its_team_only_as_a_reader() {
    let (mesh, _upstream) = with_cache().await;
    let admin = Person::admin(&mesh);
    let robot = admin.token("access-token create ci --robot ci --team shop --rights pull,push");
    let stranger = admin.token("access-token create ci --robot ci --team blog --rights pull");
    let narrow = admin
        .token("access-token create narrow --robot ci --team shop --rights pull --repositories shop/web");
    admin.run("rule set all --principals authenticated --repositories npm/public --rights pull");
    admin.run("repo set npm/public --readers authenticated-except-team-robots");
    assert_eq!(robot.install("public", "free").await, 403);

    assert_eq!(admin.push("base/debian", "12", "").await, 201);
    for reader in ["team/shop", "robot/shop/ci"] {
        for (flag, expected) in [("", 200), (" --remove", 403)] {
            admin.run(&format!("repo set npm/public --readers {reader}{flag}"));
            admin.run(&format!("repo set base/debian --readers {reader}{flag}"));
            assert_eq!(robot.install("public", "free").await, expected, "{reader}");
            assert_eq!(robot.status(Method::GET, "/v2/base/debian/manifests/12").await, expected, "{reader}");
            assert_eq!(
                [stranger.install("public", "free").await, narrow.install("public", "free").await],
                [403; 2]
            );
            assert_eq!(robot.publish("public", "planted").await, 403);
        }
    }
    admin.is_refused("repo set npm/public --readers team/nobody", "nobody");
    admin.run("repo set npm/public --readers authenticated");
    assert_eq!(
        [stranger.install("public", "free").await, narrow.install("public", "free").await],
        [200, 403]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_for_a_group_reaches_the_members_of_its_owner_only_through_that() {
    let (mesh, _upstream) = with_cache().await;
    let admin = Person::admin(&mesh);
    let ann = admin.add_user("ann");
    admin.run("team add shop user/ann --role developer");
    assert_eq!([admin.publish("shop", "ours").await, admin.publish("blog", "theirs").await], [201; 2]);
    admin.run(
        "repo set npm/all --include npm/shop --include npm/blog --include npm/public --readers user/ann",
    );
    admin.run("repo set npm/public --readers user/ann");
    let token = ann.token("access-token create builds --rights pull --repositories npm/all");
    for (name, member, expected) in [("ours", "shop", 200), ("free", "public", 200), ("theirs", "blog", 403)]
    {
        assert_eq!(token.install("all", name).await, expected, "{name}");
        assert_eq!(token.install(member, name).await, 403, "{name}");
    }
    assert_eq!(token.status(Method::GET, "/v2/artifacts/npm/shop/files/tags/list").await, 403);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_group_of_another_team_binds_a_member_only_while_that_team_may_read_it() {
    let (mesh, _upstream) = with_cache().await;
    let admin = Person::admin(&mesh);
    admin.add_user("bert");
    admin.run("team add blog user/bert --role owner");
    assert_eq!(admin.publish("shop", "ours").await, 201);
    admin.run("repo set npm/shop --readers team/blog");
    admin.run("repo set npm/blog --include npm/shop --include npm/public");
    assert_eq!(admin.install("blog", "free").await, 200);
    assert_eq!(admin.publish("shop", "free").await, 409);
    admin.is_refused("repo delete npm/shop --yes", "is in a group");

    // Whoever is in the one group may be in the other.
    admin.run("repo set npm/shop --remove --readers team/blog");
    admin.run("repo set npm/shop --readers group/staff");
    admin.run("team add blog group/authors --role reader");
    assert_eq!(admin.publish("shop", "free").await, 409);

    admin.run("repo set npm/shop --remove --readers group/staff");
    assert_eq!(admin.publish("shop", "free").await, 201);
    admin.run("repo delete npm/shop --yes");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_team_is_told_what_its_cache_loses_and_an_allowed_network_holds_for_links_and_redirects() {
    let mut mesh = TestMesh::start_private(crate::PROGRAMS, "", "").await;
    let token = mesh.token("npm", &["*"]).await;
    let mut command = mesh.command();
    command.args(["plugin", "run", "npm"]).env("GOSSAMER_EGRESS_ALLOW", "127.0.0.1");
    mesh.spawn_plugin(command, "npm-1", &token);
    mesh.until_routed("npm", "npm-1").await;
    let admin = Person::admin(&mesh);
    let [upstream, store, last] = [(); 3].map(|()| Upstream::start());
    offer(&upstream, &store, "free", &["1.0.0"]);
    last.put("file", npm_tarball("free", "1.0.0", "public"));
    store.put_reply("free-1.0.0.tgz", Reply::status(302).header("location", &last.url("file")));
    admin.run(&format!("repo set npm/shop --upstream {}", upstream.url("")));
    let said = String::from_utf8(admin.output("team create shop").stderr).unwrap();
    assert!(said.contains("the cache npm/shop") && said.contains("--upstream-allow"), "{said}");
    let refusal =
        admin.request(Method::GET, "/artifacts/npm/shop/free").send().await.unwrap().text().await.unwrap();
    assert!(refusal.contains("GOSSAMER_EGRESS_ALLOW does not hold for teams"), "{refusal}");

    std::fs::write(mesh.path("secret"), "secret").unwrap();
    admin.run("repo set npm/shop --upstream-allow 127.0.0.1 --upstream-token-file secret");
    assert_eq!(admin.install("shop", "free").await, 200);
    let onward = [store.requests(), last.requests()].concat();
    assert!(onward.len() == 2 && onward.iter().all(|asked| asked.header("authorization").is_none()));
}
