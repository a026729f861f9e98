//! Access that was taken away comes back only when somebody grants it anew.

use gossamer_tests::oci::digest;

use super::*;

async fn pull(person: &Person<'_>, repository: &str) -> u16 {
    person.status(Method::GET, &format!("/v2/{repository}/manifests/1")).await
}

fn owner<'a>(admin: &Person<'a>, team: &str, name: &str) -> Person<'a> {
    let owner = admin.add_user(name);
    admin.run(&format!("team add {team} user/{name} --role owner"));
    owner
}

#[tokio::test(flavor = "multi_thread")]
async fn the_robot_tokens_of_a_leaver_wait_until_somebody_takes_them_over() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await;
    let admin = Person::admin(&mesh);
    admin.run("team create shop");
    assert_eq!(admin.push("shop/web", "1", "").await, 201);
    let otto = owner(&admin, "shop", "otto");
    let stranger = admin.add_user("eve");
    let of_otto = otto.token("access-token create of-otto --robot ci --team shop");
    for (name, leave) in
        [("ann", "user disable ann"), ("ben", "user delete ben"), ("cat", "team remove shop user/cat")]
    {
        let robot = owner(&admin, "shop", name)
            .token(&format!("access-token create of-{name} --robot ci --team shop"));
        assert_eq!(pull(&robot, "shop/web").await, 200);
        let said = String::from_utf8(admin.output(leave).stderr).unwrap();
        let resume = format!("access-token resume of-{name} --owner robot/shop/ci");
        assert!(said.contains(&resume), "{said}");
        assert_eq!(pull(&robot, "shop/web").await, 401, "{leave}");
        stranger.is_refused(&resume, "administer");
        otto.run(&resume);
        assert_eq!(pull(&robot, "shop/web").await, 200, "{leave}");
    }
    assert_eq!(pull(&of_otto, "shop/web").await, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_namesake_of_a_user_a_team_or_a_repository_inherits_nothing() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await.plugin("static").await;
    let admin = Person::admin(&mesh);
    admin.run("rule set personal --principals user/* --repositories users/${user}/** --rights *");
    assert_eq!(admin.add_user("sam").push("users/sam/private", "1", "").await, 201);
    admin.run("user delete sam");
    let sam = admin.add_user("sam");
    assert_eq!(pull(&sam, "users/sam/private").await, 403);
    admin.run("rule set sam --principals user/sam --repositories users/sam/** --rights *");
    assert_eq!(pull(&sam, "users/sam/private").await, 200);

    let bob = admin.add_user("bob");
    admin.run("repo set users/sam/private --readers user/bob");
    assert_eq!(pull(&bob, "users/sam/private").await, 200);
    assert_eq!(admin.status(Method::DELETE, "/api/v1/repositories/users/sam/private").await, 202);
    assert_eq!(sam.push("users/sam/private", "1", "later").await, 201);
    assert_eq!(pull(&bob, "users/sam/private").await, 403);

    admin.run("rule set files --principals user/sam --repositories static/demo --rights pull,push,delete");
    sam.run("push static --repo demo sam");
    admin.run("repo set static/demo --readers user/bob");
    sam.run("repo delete static/demo --yes");
    admin.run("push static --repo demo sam");
    assert_eq!(bob.status(Method::GET, "/artifacts/static/demo/file/sam").await, 403);

    admin.run("team create shop");
    let olga = owner(&admin, "shop", "olga");
    assert_eq!(olga.push("shop/merger", "1", "").await, 201);
    olga.run("repo delete shop/merger --yes");
    assert!(olga.run("activity shop").contains("merger"));
    admin.run("team delete shop --yes");
    admin.run("team create shop");
    let nina = owner(&admin, "shop", "nina");
    assert!(!nina.run("activity shop").contains("merger"));
    nina.is_refused("repo undo shop/merger 1", "is not among");
    assert!(admin.run("activity").contains("merger"));
    admin.run("repo undo shop/merger 1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_login_stores_a_token_that_makes_others_and_can_be_revoked() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await;
    let admin = Person::admin(&mesh);
    admin.add_user("bob");
    let bob = Person::with(&mesh, "");
    let log_in = || {
        bob.run(&format!("login {} --user bob --password-file bob", mesh.base()));
        let stored = std::fs::read(mesh.path("home/gossamer/logins.json")).unwrap();
        let stored: Value = serde_json::from_slice(&stored).unwrap();
        assert!(!stored.to_string().contains("bob-password"), "{stored}");
        Person::with(&mesh, stored["cores"][mesh.base()]["token"].as_str().unwrap())
    };
    let copy = log_in();
    bob.run("access-token create laptop --repositories shop/**");
    bob.run("logout");
    assert!(!copy.may_log_in().await);

    let copy = log_in();
    let tokens = admin.json("access-token list --owner user/bob")["tokens"].take();
    let login = tokens.as_array().unwrap().iter().find(|token| token["name"] != "laptop").unwrap();
    let session: Value =
        copy.request(Method::POST, "/api/v1/session").send().await.unwrap().json().await.unwrap();
    admin.run(&format!("access-token revoke {}", login["id"].as_str().unwrap()));
    assert!(
        !copy.may_log_in().await
            && !Person::with(&mesh, session["token"].as_str().unwrap()).may_log_in().await
    );

    let copy = log_in();
    std::fs::write(mesh.path("new"), "another-password").unwrap();
    bob.run("user passwd --old-password-file bob --password-file new");
    assert!(bob.run("whoami").starts_with("user/bob") && !copy.may_log_in().await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_brings_back_no_access_that_was_withdrawn_after_the_backup() {
    let mut mesh = TestMesh::start_private(PROGRAMS, "", "").await;
    let admin = Person::admin(&mesh);
    admin.run("team create shop");
    for repository in ["shop/web", "shop/bad"] {
        assert_eq!(admin.push(repository, "1", repository).await, 201);
    }
    let names = ["stays", "disabled", "deleted", "removed", "changed"];
    let mut logins = Vec::from_iter(names.map(|name| owner(&admin, "shop", name).credentials));
    logins.extend(["reader", "ruled"].map(|name| admin.add_user(name).credentials));
    admin.run("repo set shop/web --readers user/reader");
    admin.run("rule set ruled --principals user/ruled --repositories shop/** --rights pull");
    logins.push(admin.run("access-token create ci --robot ci --team shop"));
    assert_eq!(admin.push("ci/app", "1", "one").await, 201);
    admin.run("repo keep ci/app --unused-for 1s --yes");
    std::fs::write(mesh.path("password"), "of-the-upstream").unwrap();
    admin.run(
        "repo set hub --upstream https://hub.invalid --upstream-user ada --upstream-password-file password",
    );
    admin.run("backup saved --config core.toml");
    std::fs::write(mesh.path("before.toml"), admin.output("export").stdout).unwrap();
    for command in [
        "repo set hub --no-upstream-login",
        "user disable disabled",
        "user delete deleted",
        "team remove shop user/removed",
        "user passwd changed --password-file stays",
        "repo set shop/web --remove --readers user/reader",
        "rule set ruled --principals user/ruled --repositories other/** --rights *",
        "access-token revoke ci --owner robot/shop/ci",
        "block add image shop/bad:1 --reason malware",
    ] {
        admin.run(command);
    }

    let rule = "[[rules]]\nname = 'brief'\nprincipals = ['user/reader']\nrepositories = ['**']\nactions = ['pull']\n";
    std::fs::write(mesh.path("brief.toml"), rule).unwrap();
    admin.run("apply -f brief.toml");
    admin.run("rule delete brief");
    std::fs::write(mesh.path("after.toml"), admin.output("export").stdout).unwrap();

    assert!(mesh.core().stop().success());
    std::fs::rename(mesh.path("core/registry"), mesh.path("set-aside")).unwrap();
    let said = Person::admin(&mesh).run("restore saved --config core.toml");
    assert!(said.contains("rule ruled") && said.contains("robot/shop/ci"), "{said}");
    mesh.start_core();
    let mut statuses = Vec::new();
    for login in &logins {
        statuses.push(pull(&Person::with(&mesh, login), "shop/web").await);
    }
    assert_eq!(statuses, [200, 401, 401, 403, 401, 403, 403, 401]);
    assert_eq!(pull(&Person::with(&mesh, "changed:stays-password"), "shop/web").await, 200);
    let admin = Person::admin(&mesh);
    assert_eq!(pull(&admin, "shop/bad").await, 403);
    assert!(!admin.run("export").contains("username"));
    admin.is_refused("apply -f before.toml", "restored since");
    admin.run("apply -f after.toml");
    admin.is_refused("apply -f brief.toml", "restored since");
    tokio::time::sleep(std::time::Duration::from_secs(2)).await;
    admin.run("gc --grace-seconds 0 --force");
    assert_eq!(pull(&admin, "ci/app").await, 200);

    assert!(mesh.core().stop().success());
    for directory in ["core/registry", "core/withdrawals"] {
        std::fs::remove_dir_all(mesh.path(directory)).unwrap();
    }
    let said = Person::admin(&mesh).run("restore saved --config core.toml");
    assert!(said.contains("no record") && said.contains("user disabled"), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_owner_through_a_group_leaves_with_the_group_and_a_restore_is_not_cleaned_up_again() {
    let mesh = TestMesh::start_private(PROGRAMS, "registry.collection.grace_seconds = 0\n", "").await;
    let admin = Person::admin(&mesh);
    admin.run("team create shop");
    admin.run("team add shop group/leads --role owner");
    let ann = admin.add_user("ann");
    admin.run("user groups ann leads");
    for tag in ["1", "2"] {
        assert_eq!(admin.push("shop/web", tag, tag).await, 201);
    }
    let robot = ann.token("access-token create of-ann --robot ci --team shop");
    assert_eq!(pull(&robot, "shop/web").await, 200);
    admin.run("user groups ann");
    assert_eq!(pull(&robot, "shop/web").await, 401);

    admin.run("backup saved --config core.toml");
    admin.run("repo keep shop/web 1 --yes");
    admin.run("gc");
    assert_eq!(pull(&admin, "shop/web").await, 404);
    admin.run("restore saved --repository shop/web");
    admin.run("gc");
    assert_eq!(pull(&admin, "shop/web").await, 200);

    // Here the rule comes back too, after the images.
    admin.run("backup saved --config core.toml");
    admin.run("repo delete shop/web --yes");
    admin.run("restore saved --repository shop/web");
    assert!(admin.run("repo keep shop/web").contains('1'));
    admin.run("gc");
    assert_eq!(pull(&admin, "shop/web").await, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reader_gets_the_path_of_an_upstream_in_no_way() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await.plugin("static").await;
    let admin = Person::admin(&mesh);
    admin.run("team create shop");
    let bob = owner(&admin, "shop", "bob");
    admin.run("team add shop user/bob --role reader");
    admin.run("rule set own --principals user/bob --repositories static/bob --rights *");
    admin.run("repo set static/shop --upstream http://127.0.0.1:9/tangerine/ --upstream-allow 127.0.0.1/32");
    assert!(admin.run("repo show static/shop").contains("tangerine"));
    for command in ["repo show static/shop", "activity --output json"] {
        let shown = bob.run(command);
        assert!(shown.contains("127.0.0.1:9/…") && !shown.contains("tangerine"), "{shown}");
    }
    let tag = &gossamer_tests::oci::digest(b"settings")["sha256:".len()..];
    let settings = format!("/v2/artifacts/static/shop/settings/manifests/{tag}");
    let stub = bob.request(Method::GET, &settings).send().await.unwrap().error_for_status().unwrap();
    assert!(!stub.text().await.unwrap().contains("tangerine"));
    for (person, status) in [(&admin, 200), (&bob, 403)] {
        let document = person.request(Method::GET, &settings).header("gossamer-document", "1").send().await;
        assert_eq!(document.unwrap().status(), status);
    }
    bob.is_refused("repo snapshot static/shop static/bob", "configure");

    // No plugin says which parts of this repository are settings.
    let part = "artifacts/yum/shop/repodata";
    let config = admin.request(Method::POST, &format!("/v2/{part}/blobs/uploads/?digest={}", digest(b"{}")));
    assert_eq!(config.body("{}").send().await.unwrap().status(), 201);
    let empty =
        json!({ "mediaType": "application/vnd.oci.empty.v1+json", "digest": digest(b"{}"), "size": 2 });
    let media_type = "application/vnd.oci.image.manifest.v1+json";
    let annotations = json!({ "dev.gossamer.yum.properties": r#"{"mirror_urls":["https://h/tangerine"]}"# });
    let manifest = json!({ "schemaVersion": 2, "mediaType": media_type, "config": empty, "layers": [], "annotations": annotations });
    let put =
        admin.request(Method::PUT, &format!("/v2/{part}/manifests/old")).header("content-type", media_type);
    assert_eq!(put.body(manifest.to_string()).send().await.unwrap().status(), 201);
    for (person, expected) in [(&admin, "https://h/tangerine"), (&bob, "https://h/…")] {
        let shown = person.request(Method::GET, &format!("/api/v1/content/artifact?stored={part}&tag=old"));
        let shown = shown.send().await.unwrap().text().await.unwrap();
        assert!(shown.contains(expected), "{shown}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_the_catalog_that_is_put_back_by_hand_is_not_cleaned_up() {
    let mut mesh = TestMesh::start_private(PROGRAMS, "registry.collection.grace_seconds = 0\n", "")
        .await
        .plugin("npm")
        .await;
    let admin = Person::admin(&mesh);
    admin.run("repo keep ci/app 1 --yes");
    for tag in ["1", "2"] {
        assert_eq!(admin.push("ci/app", tag, tag).await, 201);
    }
    assert!(mesh.core().stop().success());
    let mut copy = std::process::Command::new("cp");
    assert!(copy.arg("-a").args([mesh.path("core/registry"), mesh.path("copy")]).status().unwrap().success());
    mesh.start_core();
    mesh.until_routed("npm", "npm-1").await;
    let admin = Person::admin(&mesh);
    // A format keeps this rule, so it changes no resource.
    admin.run("repo keep npm/shop 5");
    admin.run("export");

    assert!(mesh.core().stop().success());
    std::fs::remove_dir_all(mesh.path("core/registry")).unwrap();
    std::fs::rename(mesh.path("copy"), mesh.path("core/registry")).unwrap();
    mesh.start_core();
    let admin = Person::admin(&mesh);
    admin.run("gc --force");
    assert_eq!(pull(&admin, "ci/app").await, 200);
}
