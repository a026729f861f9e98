//! What a cache serves when its upstream is away or slow, or has deleted something.

use gossamer_oci::Digest;
use gossamer_test_stores::Reply;

use super::{Attached, Hub, Miss, blob_path, until};

#[tokio::test(start_paused = true)]
async fn stored_images_and_the_last_list_of_tags_are_served_while_the_upstream_hangs_or_is_down() {
    let hub = Hub::start("tag_seconds = 0").await;
    hub.push("app:1", &["a", "b"]);
    hub.push("app:unseen", &["a"]);
    hub.list(&["1", "unseen"]);
    hub.pull("app:1").await;
    hub.tags().await.unwrap();
    hub.until_idle().await;

    hub.upstream.handle(|_, usual| usual.hang());
    assert_eq!(hub.pull("app:1").await, 2);
    hub.upstream.go_down();
    assert_eq!(hub.pull("app:1").await, 2);
    assert_eq!(hub.tags().await.unwrap(), "1 unseen");
    assert!(matches!(hub.manifest("app:unseen").await, Err(Miss::Unavailable(_))));
}

#[tokio::test(start_paused = true)]
async fn an_image_is_whole_in_an_outage_although_its_client_had_layers_and_wanted_no_referrers() {
    let hub = Hub::start("tag_seconds = 0").await;
    let app = hub.repository("app");
    hub.push("base:1", &["a", "b"]);
    let image = hub.push("app:1", &["a", "b", "c"]);
    let signature = hub.sign(&image, Attached::UnderTheTagForReferrers);
    for (name, layers_of_client) in [("base:1", 1), ("app:1", 2)] {
        let manifest = hub.manifest(name).await.unwrap();
        hub.pull_blobs(name, &manifest.layers()[layers_of_client..]).await;
    }
    hub.until_idle().await;

    // A proxy in front of a registry that is away may answer 404, too.
    let sorry = Reply::status(404).body("<html>Sorry</html>");
    for fault in [sorry.clone(), sorry.close()] {
        hub.upstream.handle(move |asked, usual| if asked.path == "v2/" { usual } else { fault.clone() });
        assert_eq!([hub.pull("base:1").await, hub.pull("app:1").await], [2, 3]);
        assert!(app.referrers(image.digest).await.unwrap().is_none(), "the stored ones are the answer");
        assert_eq!(app.stored_referrers(&image.digest).await.unwrap(), [signature]);
        assert_eq!(hub.pull(&format!("app:{signature}")).await, 1);
        assert!(matches!(hub.tags().await, Err(Miss::Unavailable(_))));
    }
    let cosigns_tag = format!("app:sha256-{}.sig", image.digest.hex());
    assert!(matches!(hub.manifest(&cosigns_tag).await, Err(Miss::Unknown(_))));
    assert!(matches!(app.referrers(Digest::sha256(b"unknown")).await, Err(Miss::Unavailable(_))));
    assert_eq!(hub.caches.findings().await[0].cause(), "upstream-failing");
}

#[tokio::test(start_paused = true)]
async fn a_tag_that_the_upstream_has_deleted_stays_if_the_operator_wants_that() {
    let hub = Hub::start("tag_seconds = 0\nkeep_deleted_tags = true").await;
    let image = hub.push("app:deleted", &["a"]);
    hub.pull("app:deleted").await;
    hub.until_idle().await;

    hub.upstream.remove("v2/app/manifests/deleted");
    hub.upstream.remove(&format!("v2/app/manifests/{}", image.digest));
    hub.list(&["other"]);
    assert_eq!(hub.pull("app:deleted").await, 1);
    assert_eq!(hub.tags().await.unwrap(), "deleted other");
}

#[tokio::test(start_paused = true)]
async fn a_tag_moves_only_to_an_image_that_is_whole_and_also_when_the_upstream_is_slow() {
    let hub = Hub::start("tag_seconds = 0\nkeep_deleted_tags = true").await;
    for name in ["app:slow", "app:broken"] {
        hub.push(name, &["a"]);
        assert_eq!(hub.pull(name).await, 1);
    }
    hub.until_idle().await;
    hub.push("app:slow", &["a", "b"]);
    hub.push("app:broken", &["a", "b", "c"]);

    // The upstream answers only after the client has been served.
    hub.upstream.handle(|_, usual| usual.hang());
    assert_eq!(hub.inspect("app:slow").await, 1);
    hub.upstream.recover();
    hub.until_idle().await;

    hub.upstream.handle(|asked, usual| if asked.path.contains("/blobs/") { usual.hang() } else { usual });
    assert_eq!(hub.inspect("app:broken").await, 1);
    hub.upstream.go_down();
    assert_eq!([hub.pull("app:slow").await, hub.pull("app:broken").await], [2, 1]);
}

#[tokio::test(start_paused = true)]
async fn a_signed_image_is_kept_for_outages_until_its_unsigned_successor_is_pulled() {
    let hub = Hub::start("tag_seconds = 0").await;
    hub.push("app:inspected", &["a"]);
    let image = hub.push("app:pulled", &["a"]);
    hub.sign(&image, Attached::UnderTheTagForReferrers);
    assert_eq!([hub.pull("app:inspected").await, hub.inspect("app:pulled").await], [1, 1]);
    hub.until_idle().await;
    hub.push("app:inspected", &["a", "b"]);
    hub.push("app:pulled", &["a", "b", "c"]);
    assert_eq!([hub.inspect("app:inspected").await, hub.pull("app:pulled").await], [2, 3]);

    hub.upstream.handle(|_, _| Reply::status(503));
    until(async || hub.inspect("app:pulled").await == 3).await;
    assert_eq!(hub.inspect("app:inspected").await, 1);
}

#[tokio::test(start_paused = true)]
async fn a_completion_that_a_restart_has_ended_goes_on_when_the_manifest_is_asked_for() {
    let mut hub = Hub::start("tag_seconds = 3600").await;
    hub.push("app:1", &["a", "b"]);
    let refused = blob_path("app", "a");
    hub.upstream.put_reply(&refused, Reply::status(403));
    let manifest = hub.manifest("app:1").await.unwrap();
    hub.pull_blobs("app:1", &manifest.layers()[1..]).await;
    until(async || hub.upstream.count(&refused) > 0).await;

    hub.restart().await;
    hub.upstream.put(&refused, "a");
    assert_eq!(hub.inspect("app:1").await, 2);
    hub.until_idle().await;
    hub.upstream.go_down();
    assert_eq!(hub.pull("app:1").await, 2);
}
