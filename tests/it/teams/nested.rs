//! The settings of a repository, and the repositories whose names begin with its own.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn repo_show_says_what_a_cache_of_images_covers() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await;
    let admin = Person::admin(&mesh);
    admin.run(&format!("repo set hub --upstream {} --readers anonymous", mesh.base()));
    let row = |shown: &str, key: &str| {
        let mut rows = shown.lines().filter_map(|line| line.split_once(' '));
        rows.find(|(first, _)| *first == key)
            .map(|(_, value)| value.split_whitespace().collect::<Vec<_>>().join(" "))
    };
    assert_eq!(row(&admin.run("repo show hub"), "covers").as_deref(), Some("hub/** hub"));
    let below = admin.run("repo show hub/library/alpine");
    assert_eq!(
        [row(&below, "cache"), row(&below, "cache_readers")],
        ["hub hub", "anonymous hub"].map(|it| Some(it.into()))
    );
}
