//! The guard of a deleted repository is gone for the next of its name, and still holds for all that it has refused.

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
    admin.run("repo undo npm/undone old@1.0.0");
    assert_eq!(download(&admin, "undone", "old").await, 403);

    admin.run("restore backups --repository npm/restored --dry-run");
    assert!(!admin.run("block list").contains("npm/restored"));
    admin.run("restore backups --repository npm/restored");
    assert_eq!(download(&admin, "restored", "old").await, 403);

    assert_eq!(admin.push("shop/web", "1", "bad").await, 201);
    admin.run("block add image shop/web:1 --repo shop/web --reason digest");
    admin.run("block add image shop/web:2* --repo shop/web --reason name");
    admin.run("repo keep shop/web 5 --yes");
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
