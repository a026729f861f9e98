//! The settings of repositories as one resource, and the secrets among them.

use super::*;

/// Nobody answers there, and a secret is kept all the same.
fn silent_upstream() -> (tokio::net::TcpSocket, String) {
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let url = format!("http://{}", socket.local_addr().unwrap());
    (socket, url)
}

/// Whether the core can open the secret of the cache `hub`. A plan notes each secret that is missing.
async fn has_secret(admin: &Person<'_>) -> bool {
    let cache = admin.request(Method::GET, "/api/v1/repository-settings/hub").send().await.unwrap();
    let cache: Value = cache.json().await.unwrap();
    assert_eq!(cache["upstream"]["bearer"], true, "{cache}");
    let call = json!({ "resources": { "repositories": [cache] }, "dry_run": true });
    let plan = admin.request(Method::POST, "/api/v1/apply").json(&call).send().await.unwrap();
    plan.json::<Value>().await.unwrap()["notes"].as_array().unwrap().is_empty()
}

fn set_cache(admin: &Person<'_>, url: &str) {
    std::fs::write(admin.mesh.path("token"), "hunter2\r\n").unwrap();
    admin.run(&format!("repo set hub --upstream {url} --upstream-token-file token"));
}

#[tokio::test(flavor = "multi_thread")]
async fn export_and_apply_include_what_formats_keep() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await.plugin("npm").await.plugin("pypi").await;
    let admin = Person::admin(&mesh);
    let (_socket, url) = silent_upstream();
    set_cache(&admin, &url);
    let login = "--upstream-allow 127.0.0.1/32 --upstream-user ci --upstream-password-file token";
    admin.run(&format!("repo set npm/public --upstream {url}/npm {login} --readers anonymous"));
    admin.run("repo set npm/shop --reserve @shop/*");
    admin.run("repo set pypi/shop --reserve shop-*");
    admin.run("repo keep npm/shop 3");
    let exported = admin.run("export");
    for part in ["\"npm/shop\"", "@shop/*", "shop-*", "/npm/\"", "username = \"ci\"", "[repositories.keep]"] {
        assert!(exported.contains(part), "{part} in {exported}");
    }
    assert!(!exported.contains("hunter2") && !exported.contains("refresh_seconds"), "{exported}");
    let write = |text: &str| std::fs::write(mesh.path("registry.toml"), text).unwrap();
    write(&exported);
    assert_eq!(admin.run("apply -f registry.toml --prune"), "Nothing to change.\n");

    let team = "[[teams]]\nname = 'web'\n";
    let valid = "[[repositories]]\nname = 'npm/web'\nsettings.reserved = ['web']\n";
    write(&format!("{team}{valid}[[repositories]]\nname = 'pypi/web'\nsettings.reserve = ['web']\n"));
    admin.is_refused("apply -f registry.toml", "reserve");
    write(&format!("{team}{valid}"));
    assert!(admin.run("apply -f registry.toml --dry-run").contains("create repository npm/web"));
    assert_eq!(without_stamp(&admin.run("export")), without_stamp(&exported));

    assert!(admin.run("apply -f registry.toml --prune --yes").contains("reset repository npm/shop"));
    assert_eq!(admin.json("repo show npm/shop")["settings"]["reserved"], json!([]));
    write(&exported);
    admin.run("apply -f registry.toml --prune --yes");
    assert_eq!(without_stamp(&admin.run("export")), without_stamp(&exported));
    assert!(!has_secret(&admin).await);
    assert!(mesh.api("/api/v1/doctor").await.to_string().contains("secret-missing"));
}

#[tokio::test(flavor = "multi_thread")]
async fn readers_go_with_their_repository_and_no_cache_replaces_pushed_images() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await;
    let admin = Person::admin(&mesh);
    let bob = admin.add_user("bob");
    let pull = async || bob.status(Method::GET, "/v2/shop/web/tags/list").await;
    assert_eq!(admin.push("shop/web", "v1", "").await, 201);
    assert_eq!(pull().await, 403);
    bob.is_refused("repo set shop/web --readers authenticated", "`configure`");
    admin.run("repo set shop/web --readers authenticated");
    assert_eq!(pull().await, 200);

    let (_socket, url) = silent_upstream();
    admin.is_refused(&format!("repo set shop --upstream {url}"), "shop/web");
    admin.run("repo delete shop/web --yes");
    assert_eq!(admin.push("shop/web", "v1", "").await, 201);
    assert_eq!(pull().await, 403);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_secret_survives_a_rotation_of_the_root_and_a_restore() {
    let mut mesh = TestMesh::start_private(PROGRAMS, "", "").await;
    let (_socket, url) = silent_upstream();
    let admin = Person::admin(&mesh);
    set_cache(&admin, &url);
    admin.run("ca rotate");
    admin.run("backup saved --config core.toml");
    mesh.core().stop();
    assert!(!std::fs::read_to_string(mesh.path("core.log")).unwrap().contains("hunter2"));
    std::fs::rename(mesh.path("core/backup.key"), mesh.path("backup.key")).unwrap();
    std::fs::remove_dir_all(mesh.path("core")).unwrap();
    Person::admin(&mesh).run("restore saved --config core.toml --age-key backup.key");
    mesh.start_core();
    assert!(has_secret(&Person::admin(&mesh)).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_core_that_has_joined_gets_the_key_of_secrets() {
    let Some(postgres) = Postgres::shared() else { return };
    let s3 = S3::start();
    let settings = crate::stores::shared(&postgres.database(), &s3);
    let mut mesh = TestMesh::start_private(PROGRAMS, &settings, "").await;
    mesh.start_further_core("second").await;
    let second = mesh.further_core("second").base();
    let (_socket, url) = silent_upstream();
    set_cache(&Person::admin(&mesh), &url);
    let there = Person::admin(&mesh).at(&second);
    mesh.until("the second core opens the secret", async || has_secret(&there).await).await;
    set_cache(&there, &url);

    mesh.core().stop();
    mesh.further_core("second").process.stop();
    mesh.start_further_core("second").await;
    assert!(has_secret(&Person::admin(&mesh).at(&second)).await, "without the first core");
}
