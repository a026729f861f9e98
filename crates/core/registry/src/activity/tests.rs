//! Tests of pushers and of the counts of downloads.

use gossamer_events::Origin;
use gossamer_oci::{Digest, media_type};
use serde_json::json;

use super::{Activity, Pusher, Served};
use crate::audit::Requester;
use crate::testing::{Fixture, author, image, name, put};

const PART: &str = "artifacts/notes/docs/files";

/// The plugin stores a file for `user`.
async fn store(fixture: &Fixture, user: &str, tag: &str, content: &[u8], facts: &str) {
    let mut manifest = image(content);
    manifest["layers"][0]["annotations"] = json!({ "org.opencontainers.image.title": tag, "facts": facts });
    let mut put = put(PART, tag, media_type::IMAGE_MANIFEST, &manifest);
    put.author.origin = Origin::Plugin { name: "notes".parse().unwrap() };
    let requester = Requester {
        principal: "plugin/notes".into(),
        user: user.into(),
        token: None,
        client: None,
        method: "PUT".into(),
        path: "/".into(),
        adds_no_content: false,
        premises: Default::default(),
    };
    Requester::scope(Some(requester), fixture.registry.put_sparse_manifest(put)).await.unwrap();
}

async fn of_file(fixture: &Fixture, tag: &str) -> (Option<Pusher>, u64) {
    let file = fixture.registry.file(&name(PART), &tag.parse().unwrap(), None).await.unwrap().unwrap();
    let Activity { pusher, downloads, .. } =
        fixture.registry.activity(&name(PART), file.manifest, Some(&file)).await.unwrap();
    (pusher, downloads.map_or(0, |downloads| downloads.total))
}

#[tokio::test]
async fn a_file_keeps_its_pusher_and_downloads_until_its_content_changes() {
    let fixture = Fixture::new().await;
    let by = |user: &str| Some(Pusher { principal: user.into(), plugin: Some("notes".into()) });
    store(&fixture, "user/ann", "a", b"one", "").await;
    store(&fixture, "plugin/notes", "copy", b"one", "").await;
    fixture.registry.count_download(&name(PART), Served::File(Digest::sha256(b"one"), &"a".parse().unwrap()));
    assert_eq!(of_file(&fixture, "a").await, (by("user/ann"), 1));
    fixture.registry.flush_downloads().await.unwrap();
    assert_eq!(
        of_file(&fixture, "copy").await,
        (Some(Pusher { principal: "plugin/notes".into(), plugin: None }), 0)
    );
    for facts in ["yanked", "", "yanked"] {
        store(&fixture, "user/bob", "a", b"one", facts).await;
        assert_eq!(of_file(&fixture, "a").await, (by("user/ann"), 1));
    }
    store(&fixture, "user/bob", "a", b"two", "").await;
    assert_eq!(of_file(&fixture, "a").await, (by("user/bob"), 0));

    // As if an older release had stored it.
    fixture.database().execute("DELETE FROM pushes").unwrap();
    fixture.registry.count_download(&name(PART), Served::Content(Digest::sha256(b"two")));
    store(&fixture, "user/eve", "a", b"two", "yanked").await;
    assert_eq!(of_file(&fixture.reopen().await, "a").await, (None, 1));
}

#[tokio::test]
async fn downloads_add_up_over_cores_and_failures_and_go_with_their_manifest() {
    let fixture = Fixture::new().await;
    let second = fixture.second().await;
    let digest = fixture.image("r", "1", b"layer").await.digest;
    let registry = &fixture.registry;
    let rows = |sql| fixture.database().integer(sql).unwrap();
    for core in [registry, &second.as_ref().unwrap_or(&fixture).registry] {
        core.count_download(&name("r"), Served::Manifest(digest));
        fixture.database().execute("ALTER TABLE downloads RENAME TO away").unwrap();
        core.flush_downloads().await.unwrap_err();
        fixture.database().execute("ALTER TABLE away RENAME TO downloads").unwrap();
        core.count_download(&name("r"), Served::Manifest(digest));
        core.flush_downloads().await.unwrap();
    }
    assert_eq!(rows("SELECT total FROM downloads"), 4);
    registry.count_download(&name("r"), Served::Manifest(digest));
    registry.delete_manifest(&name("r"), &digest, author()).await.unwrap();
    registry.flush_downloads().await.unwrap();
    assert_eq!(rows("SELECT (SELECT count(*) FROM downloads) + (SELECT count(*) FROM pushes)"), 0);
}

#[tokio::test]
async fn a_manifest_that_keeps_another_tag_keeps_its_downloads() {
    let fixture = Fixture::new().await;
    let push = async |tag, note: &str| {
        let mut manifest = image(b"same");
        manifest["annotations"] = json!({ "note": note });
        let put = put(PART, tag, media_type::IMAGE_MANIFEST, &manifest);
        fixture.registry.put_sparse_manifest(put).await.unwrap().digest
    };
    let first = push("1", "first").await;
    push("latest", "first").await;
    fixture.registry.count_download(&name(PART), Served::Manifest(first));
    fixture.registry.flush_downloads().await.unwrap();
    push("latest", "second").await;
    assert_eq!(
        fixture.registry.activity(&name(PART), first, None).await.unwrap().downloads.unwrap().total,
        1
    );
}
