//! The guard of a deleted repository is gone for the next of its name, and still holds for all that it has refused.

use gossamer_test_stores::packages::{npm_publish, npm_tarball};

use super::*;

async fn download(person: &Person<'_>, repository: &str, package: &str) -> u16 {
    person.status(Method::GET, &format!("/artifacts/npm/{repository}/{package}/-/{package}-1.0.0.tgz")).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_guard_ends_with_its_repository_and_comes_back_with_any_of_its_content() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await.plugin("npm").await;
    let admin = Person::admin(&mesh);
    for repository in ["undone", "restored"] {
        assert_eq!(admin.publish(repository, "old").await, 201);
        for package in ["old", "new"] {
            admin.run(&format!("block add npm {package} --repo npm/{repository} --reason earlier"));
        }
    }
    admin.run("repo snapshot npm/undone npm/frozen");
    admin.run("backup backups --config core.toml");
    admin.run("repo delete npm/undone --yes");
    admin.run("repo delete npm/restored --yes");
    assert_eq!(download(&admin, "frozen", "old").await, 403, "a snapshot stays under the guard");

    assert_eq!(admin.publish("undone", "new").await, 201);
    assert_eq!(download(&admin, "undone", "new").await, 200);
    admin.run("package delete npm/undone new@1.0.0");
    admin.run("repo undo npm/undone new@1.0.0");
    assert_eq!(download(&admin, "undone", "new").await, 200, "that was deleted in the later repository");
    assert!(
        admin.warnings("repo undo npm/undone old@1.0.0").contains("guard of the deleted npm/undone is back")
    );
    assert_eq!(download(&admin, "undone", "old").await, 403);

    admin.run("repo delete-snapshot npm/frozen");
    admin.is_refused("repo undo npm/frozen *", "was a snapshot of npm/undone");
    admin.run("repo delete npm/undone --yes");
    admin.is_refused("repo undo npm/frozen *", "was a snapshot of npm/undone");
    admin.run("restore backups --repository npm/frozen");
    assert_eq!(download(&admin, "frozen", "old").await, 403, "and also comes back with it");

    admin.run("restore backups --repository npm/restored --dry-run");
    assert!(!admin.run("block list").contains("npm/restored"));
    admin.run("restore backups --repository npm/restored");
    assert_eq!(download(&admin, "restored", "old").await, 403);

    assert_eq!(admin.push("shop/web", "1", "bad").await, 201);
    admin.run("block add image shop/web:1 --repo shop/web --reason digest");
    admin.run("block add image shop/*:2 --repo shop/web --reason name");
    admin.run("repo keep shop/web 5 --yes");
    admin.run("repo snapshot shop/web shop/then");
    admin.run("repo delete-snapshot shop/then");
    admin.is_refused("repo undo shop/then 1", "was a snapshot of shop/web");
    assert_eq!(admin.status(Method::DELETE, "/api/v1/repositories/shop/web").await, 202);
    assert_eq!(admin.json("repo keep shop/web")["keep"], json!({}));
    for (tag, note, status) in [("3", "bad", 403), ("2", "good", 200)] {
        assert_eq!(admin.push("shop/web", tag, note).await, 201);
        assert_eq!(
            admin.status(Method::GET, &format!("/v2/shop/web/manifests/{tag}")).await,
            status,
            "{tag}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_undo_of_a_clean_up_and_no_restore_serves_what_an_ended_guard_has_refused() {
    let mut mesh = TestMesh::start_private(PROGRAMS, "", "").await.plugin("npm").await;
    let admin = Person::admin(&mesh);
    for repository in ["cleaned", "restored"] {
        assert_eq!(admin.publish(repository, "ui").await, 201);
    }
    admin.run("backup backups --config core.toml");
    for repository in ["cleaned", "restored"] {
        admin.run(&format!("block add npm ui@1.0.0 --repo npm/{repository} --reason later"));
    }
    let newer = npm_publish("ui", "2.0.0", &npm_tarball("ui", "2.0.0", ""));
    let published =
        admin.request(Method::PUT, "/artifacts/npm/cleaned/ui").json(&newer).send().await.unwrap();
    assert_eq!(published.status(), 201);
    admin.run("repo keep npm/cleaned 1 --yes");
    admin.run("repo delete npm/cleaned --yes");
    admin.run("repo delete npm/restored --yes");
    assert_eq!(admin.publish("cleaned", "other").await, 201);
    admin.run("repo set npm/cleaned --refuse malware");
    admin.run("gc --undo");
    admin.run("repo set npm/cleaned --no-guard");
    assert_eq!(download(&admin, "cleaned", "ui").await, 403);

    mesh.core().kill();
    std::fs::remove_dir_all(mesh.path("core/registry")).unwrap();
    Person::admin(&mesh).run("restore backups --config core.toml");
    mesh.start_core();
    assert!(Person::admin(&mesh).run("block list").contains("npm/restored"));
}
