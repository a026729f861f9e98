//! The settings of a repository, and the repositories whose names begin with its own.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn readers_open_their_repository_and_no_other() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await.plugin("static").await;
    let admin = Person::admin(&mesh);
    let bob = admin.add_user("bob");
    for repository in ["data", "data/internal", "data/files"] {
        mesh.put(&format!("/artifacts/static/{repository}/file/a.txt"), repository).await;
    }
    std::fs::write(mesh.path("a.txt"), "private").unwrap();
    admin.is_refused("push static --repo data/file/private a.txt", "cannot be a repository");
    let ways = async |repository: &str| {
        let mut statuses = Vec::new();
        for path in [
            format!("/artifacts/static/{repository}/file/a.txt"),
            format!("/artifacts/static/{repository}/file/"),
            format!("/v2/artifacts/static/{repository}/files/tags/list"),
            format!("/api/v1/content/repository?repository=artifacts/static/{repository}"),
        ] {
            statuses.push(bob.status(Method::GET, &path).await);
        }
        statuses
    };
    for open in ["data", "data/internal", "data/files"] {
        admin.run(&format!("repo set static/{open} --readers authenticated"));
        for repository in ["data", "data/internal", "data/files"] {
            let expected = if repository == open { 200 } else { 403 };
            assert_eq!(ways(repository).await, [expected; 4], "{repository}, with {open} open");
        }
        let found = bob.run("search a.txt");
        assert_eq!(found.matches("a.txt").count(), 1, "{found}");
        admin.run(&format!("repo set static/{open} --readers authenticated --remove"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn repo_show_says_what_a_cache_of_images_covers() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await;
    let admin = Person::admin(&mesh);
    admin.run(&format!("repo set hub --upstream {} --readers anonymous", mesh.base()));
    let row = |shown: &str, key: &str| {
        let mut rows = shown.lines().filter_map(|line| line.split_once(' '));
        rows.find(|(first, _)| *first == key).map(|(_, value)| value.trim().to_owned())
    };
    assert_eq!(row(&admin.run("repo show hub"), "covers").as_deref(), Some("hub/**"));
    let below = admin.run("repo show hub/library/alpine");
    assert_eq!(
        [row(&below, "cache"), row(&below, "cache_readers")],
        ["hub", "anonymous"].map(|it| Some(it.into()))
    );
}
