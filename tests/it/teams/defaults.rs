//! The safe defaults: a new registry has them, and any other once an administrator adopts them.

use gossamer_test_stores::packages;

use super::*;

const ALL: [&str; 10] = [
    "configure",
    "event-log",
    "hide-malware",
    "hiding-uploads",
    "metrics",
    "passwords",
    "robot-readers",
    "scans",
    "team-names",
    "undo",
];

fn missing(admin: &Person<'_>) -> Vec<String> {
    admin.json("doctor")["missing_defaults"].as_object().unwrap().keys().cloned().collect()
}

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
async fn a_registry_that_exists_keeps_its_defaults_until_each_is_adopted() {
    let rules =
        r#"rules = [{ principals = ["authenticated"], repositories = ["**"], actions = ["pull", "push"] }]"#;
    let mut mesh = TestMesh::start_private(PROGRAMS, "", rules).await;
    assert!(mesh.core().stop().success());
    mesh.set_settings("safe_defaults = true\n");
    mesh.start_core();
    let mesh = mesh.plugin("npm").await;
    let admin = Person::admin(&mesh);
    admin.run("team create shop --quota 1B");
    admin.run("repo set npm/public --readers anonymous");
    let upstream = format!("{}/artifacts/npm/public", mesh.base());
    admin.run(&format!("repo set npm/cache --upstream {upstream} --upstream-allow 127.0.0.0/8"));
    assert_eq!(missing(&admin), ALL);
    assert!(admin.run("doctor").contains("gossamer adopt default"));
    assert_eq!(in_force(&admin, "before").await, [""; 0]);

    admin.add_user("bob").is_refused("adopt default metrics", "`administer`");
    admin.is_refused("adopt default password", "there are configure, ");
    admin.run("adopt default metrics passwords");
    assert_eq!(
        missing(&admin),
        [
            "configure",
            "event-log",
            "hide-malware",
            "hiding-uploads",
            "robot-readers",
            "scans",
            "team-names",
            "undo"
        ]
    );
    assert_eq!(in_force(&admin, "between").await, ["metrics", "passwords"]);
    admin.run(&format!("adopt default {}", ALL.join(" ")));
    assert_eq!(missing(&admin), [""; 0]);
    assert_eq!(in_force(&admin, "after").await, ["configure", "hiding-uploads", "metrics", "passwords"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_registry_has_all_defaults_and_its_configuration_still_decides() {
    let access = r#"update_includes_configure = true
        rules = [{ principals = ["authenticated"], repositories = ["**"], actions = ["pull", "push"] }]"#;
    let mesh = TestMesh::start_private(PROGRAMS, "safe_defaults = true\n", access).await;
    let admin = Person::admin(&mesh);
    assert_eq!(missing(&admin), [""; 0]);
    assert_eq!(admin.add_user("bob").status(Method::GET, "/api/v1/repository-settings/shop/web").await, 200);
    let adopted = admin.json("adopt default configure");
    assert!(adopted["notes"].to_string().contains("access.update_includes_configure"), "{adopted}");

    std::fs::write(mesh.path("short"), "x\n").unwrap();
    admin.run("rule set earlier --principals user/eve --repositories shop/** --rights pull");
    let added = admin.output("user add eve --password-file short");
    assert!(String::from_utf8_lossy(&added.stderr).contains("the rule earlier already names"), "{added:?}");
    assert!(
        added.status.success() && String::from_utf8_lossy(&added.stderr).contains("easy to guess"),
        "{added:?}"
    );
}
