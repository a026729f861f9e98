//! The safe defaults: every registry has them, and an upgrade neither deletes data nor widens access by them.

use gossamer_test_stores::packages;

use super::*;

async fn publish(person: &Person<'_>, repository: &str, package: &str) -> u16 {
    let body = packages::npm_publish(package, "1.0.0", &packages::npm_tarball(package, "1.0.0", repository));
    let request = person.request(Method::PUT, &format!("/artifacts/npm/{repository}/{package}"));
    request.json(&body).send().await.unwrap().status().as_u16()
}

/// Which of the defaults are in force, as far as one request shows it. `round` keeps the names apart.
async fn in_force(admin: &Person<'_>, round: &str) -> Vec<&'static str> {
    let user = admin.add_user(round);
    let mut found = Vec::new();
    if !user.output(&format!("repo set npm/{round} --minimum-age 1d")).status.success() {
        found.push("configure");
    }

    assert_eq!(publish(admin, "public", round).await, 201);
    admin.request(Method::GET, &format!("/artifacts/npm/cache/{round}")).send().await.unwrap();
    assert_eq!(
        admin.status(Method::GET, &format!("/artifacts/npm/cache/{round}/-/{round}-1.0.0.tgz")).await,
        200
    );
    if publish(&user, "cache", round).await == 409 {
        found.push("hiding-uploads");
    }

    // The refusal is counted under the name of the team.
    assert_eq!(publish(admin, "shop", round).await, 403);
    let metrics = async |request: RequestBuilder| request.send().await.unwrap().text().await.unwrap();
    assert!(metrics(admin.request(Method::GET, "/metrics")).await.contains("shop"));
    let client = Client::builder().tls_certs_only([]).build().unwrap();
    let of_visitor = metrics(client.get(format!("{}/metrics", admin.base))).await;
    assert!(of_visitor.contains("gossamer_build_info"), "{of_visitor}");
    if !of_visitor.contains("shop") {
        assert!(!metrics(user.request(Method::GET, "/metrics")).await.contains("shop"));
        found.push("metrics");
    }

    // Seven characters, of two bytes each.
    let change = json!({ "name": round, "password": format!("{round}-password"), "new_password": "äöüäöüä" });
    if user.request(Method::POST, "/api/v1/password").json(&change).send().await.unwrap().status() == 400 {
        found.push("passwords");
    }
    found
}

#[tokio::test(flavor = "multi_thread")]
async fn a_registry_is_safe_without_any_key_for_that() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await.plugin("npm").await;
    let admin = Person::admin(&mesh);
    admin.run("rule set publishers --principals authenticated --repositories ** --rights pull,push");
    admin.run("team create shop --quota 1B");
    admin.run("repo set npm/public --readers anonymous");
    let upstream = format!("{}/artifacts/npm/public", mesh.base());
    admin.run(&format!("repo set npm/cache --upstream {upstream} --upstream-allow 127.0.0.0/8"));
    assert_eq!(in_force(&admin, "bob").await, ["configure", "hiding-uploads", "metrics", "passwords"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_turns_a_protection_off_holds_and_doctor_names_it() {
    let mesh = TestMesh::start_private(PROGRAMS, "registry.collection.undo_seconds = 60\n", "").await;
    let admin = Person::admin(&mesh);
    let page = admin.run("doctor");
    assert!(page.contains("unsafe-setting") && page.contains("undo_seconds"), "{page}");

    std::fs::write(mesh.path("short"), "x\n").unwrap();
    admin.run("rule set earlier --principals user/eve --repositories shop/** --rights pull");
    let added = admin.output("user create eve --password-file short");
    assert!(String::from_utf8_lossy(&added.stderr).contains("the rule earlier already names"), "{added:?}");
    assert!(
        added.status.success() && String::from_utf8_lossy(&added.stderr).contains("easy to guess"),
        "{added:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_built_in_policy_judges_configure_if_an_own_one_does_not() {
    let mut mesh = TestMesh::start_private(PROGRAMS, "", "").await;
    let policy = include_str!("../../../policies/authz.rego").replace("gossamer_configure := true", "");
    std::fs::write(mesh.path("own.rego"), policy).unwrap();
    assert!(mesh.core().stop().success());
    mesh.set_access(&format!("policy = {:?}", mesh.path("own.rego")));
    mesh.start_core();
    let admin = Person::admin(&mesh);
    admin.run("team create shop");
    for (role, expected) in [("developer", 403), ("maintainer", 200)] {
        let member = admin.add_user(role);
        admin.run(&format!("team add shop user/{role} --role {role}"));
        assert_eq!(member.status(Method::GET, "/api/v1/repository-settings/shop/web").await, expected);
    }
}

/// The tables of the catalog's version 20 are the same, so setting that version makes a registry without the switches.
#[tokio::test(flavor = "multi_thread")]
async fn a_registry_that_lacked_the_switches_gains_no_reader_and_keeps_its_events() {
    let Some(python) = tool::find("python3") else { return };
    let mut mesh = TestMesh::start_private(PROGRAMS, "", "").await;
    let admin = Person::admin(&mesh);
    admin.run("team create shop");
    let robot = admin.run("access-token create ci --robot ci --team shop");
    admin.add_user("bob");
    assert_eq!(admin.push("base/os", "1", "").await, 201);
    admin.run("repo set base/os --readers authenticated");
    std::fs::write(mesh.path("registry.toml"), admin.run("export")).unwrap();
    assert!(!admin.run("doctor").contains("event-log-unlimited"));

    assert!(mesh.core().stop().success());
    let downgrade = "import sqlite3, sys; sqlite3.connect(sys.argv[1]).executescript(\
        'DROP TABLE duplicates; DROP TABLE arrivals; PRAGMA user_version = 20')";
    let mut command = std::process::Command::new(python);
    assert!(
        command
            .args(["-c", downgrade])
            .arg(mesh.path("core/registry/catalog.db"))
            .status()
            .unwrap()
            .success()
    );
    mesh.start_core();

    let admin = Person::admin(&mesh);
    let pulls = async || {
        let [robot, bob] = [robot.as_str(), "bob:bob-password"].map(|login| Person::with(&mesh, login));
        let path = "/v2/base/os/manifests/1";
        [robot.status(Method::GET, path).await, bob.status(Method::GET, path).await]
    };
    assert_eq!(pulls().await, [403, 200]);
    admin.run("apply -f registry.toml --yes");
    assert_eq!(pulls().await, [403, 200]);
    admin.run("repo set base/os --readers authenticated");
    assert_eq!(pulls().await, [200, 200]);
    assert!(admin.run("doctor").contains("event-log-unlimited"));
}
