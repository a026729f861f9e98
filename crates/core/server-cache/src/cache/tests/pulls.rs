//! What a cache fetches, follows and evicts while its upstream answers.

use gossamer_oci::{Descriptor, media_type};
use gossamer_test_stores::Reply;
use serde_json::json;

use super::{Attached, Hub, Miss, image, until};

#[tokio::test(start_paused = true)]
async fn an_image_is_fetched_once_and_its_tag_follows_the_upstream() {
    let hub = Hub::start("tag_seconds = 0").await;
    hub.push("app:1", &["a", "b"]);
    assert_eq!([hub.pull("app:1").await, hub.pull("app:1").await], [2, 2]);
    hub.until_idle().await;
    assert_eq!([hub.gets("/blobs/"), hub.gets("/manifests/")], [3, 1]);

    hub.push("app:1", &["a", "b", "c"]);
    hub.list(&["1", "unseen"]);
    assert_eq!(hub.pull("app:1").await, 3);
    assert_eq!(hub.tags().await.unwrap(), "1 unseen");
    assert!(matches!(hub.manifest("app:absent").await, Err(Miss::Unknown(_))));
}

#[tokio::test(start_paused = true)]
async fn an_image_arrives_whole_from_an_unreliable_upstream_whose_tag_moves_during_the_pull() {
    let hub = Hub::start("").await;
    for seed in 1..=6 {
        let name = format!("app-{seed}:latest");
        hub.upstream.be_unreliable(seed);
        hub.push(&name, &[&format!("first of {seed}"), &format!("second of {seed}")]);
        let manifest = hub.manifest(&name).await.unwrap();
        hub.push(&name, &["another"]);
        hub.pull_blobs(&name, manifest.blobs()).await;
        assert_eq!(manifest.layers().len(), 2, "seed {seed}");
    }
    assert!(hub.gets("/blobs/") > 6 * 3, "some downloads have failed at first");
}

#[tokio::test(start_paused = true)]
async fn the_upstream_is_not_asked_again_for_what_it_lacks_or_while_it_limits_pulls() {
    let hub = Hub::start("tag_seconds = 3600").await;
    hub.push("app:1", &["a"]);
    assert_eq!(hub.inspect("app:1").await, 1);
    for _ in 0..5 {
        assert!(matches!(hub.manifest("app:absent").await, Err(Miss::Unknown(_))));
    }
    assert_eq!(hub.upstream.count("v2/app/manifests/absent"), 1);

    hub.upstream.handle(|asked, usual| {
        let is_limited = asked.method == "GET" && asked.path.contains("/manifests/");
        if is_limited { Reply::status(429).header("retry-after", "600") } else { usual }
    });
    for number in 0..5 {
        let miss = hub.manifest(&format!("app:limited-{number}")).await.unwrap_err();
        assert!(matches!(miss, Miss::Limited(_, Some(590..=600))), "{miss:?}");
    }
    assert_eq!(hub.gets("limited"), 1);
    assert_eq!(hub.pull("app:1").await, 1);
}

#[tokio::test(start_paused = true)]
async fn a_signature_is_stored_from_the_first_pull_until_the_upstream_withdraws_it() {
    let hub = Hub::start("tag_seconds = 0").await;
    let app = hub.repository("app");
    for attached in [Attached::InReferrers, Attached::UnderTheTagForReferrers, Attached::UnderCosignsTag] {
        let name = format!("app:{attached:?}");
        let image = hub.push(&name, &[&name]);
        let seen_by_admission = async || {
            hub.inspect(&name).await;
            app.attachments(image.digest, Box::new(|_| true)).await.unwrap();
            let stored = app.stored_attachments(&image.digest).await.unwrap();
            hub.until_idle().await;
            stored
        };
        let signature = hub.sign(&image, attached);
        assert_eq!(seen_by_admission().await, [signature], "{attached:?}");

        let tag = format!("v2/app/manifests/sha256-{}", image.digest.hex());
        match attached {
            Attached::InReferrers => {
                hub.upstream.put(&format!("v2/app/referrers/{}", image.digest), r#"{"manifests": []}"#);
            }
            Attached::UnderTheTagForReferrers => hub.upstream.remove(&tag),
            Attached::UnderCosignsTag => hub.upstream.remove(&format!("{tag}.sig")),
        }
        assert_eq!(seen_by_admission().await, [], "{attached:?}");

        hub.sign(&image, attached);
        assert_eq!(seen_by_admission().await, [signature], "{attached:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn eviction_takes_what_was_pulled_longest_ago_and_nothing_that_was_pushed() {
    let hub = Hub::start("tag_seconds = 0\nbytes_max = 35000").await;
    hub.push_locally("app:own", &["own"]).await;
    hub.push("app:own", &["a", "b"]);
    hub.push("app:large", &[&"x".repeat(90_000)]);
    assert_eq!(hub.pull("app:own").await, 1);

    for tag in ["a", "b", "c", "a", "d"] {
        hub.push(&format!("app:{tag}"), &[&tag.repeat(10_000)]);
        hub.pull(&format!("app:{tag}")).await;
        hub.inspect("app:large").await;
        hub.until_idle().await;
    }
    let (app, oldest) = hub.split("app:b");
    until(async || app.stored(&oldest).await.unwrap().is_none()).await;

    hub.upstream.go_down();
    assert!(matches!(hub.manifest("app:b").await, Err(Miss::Unavailable(_))));
    for tag in ["a", "c", "d", "own"] {
        assert_eq!(hub.pull(&format!("app:{tag}")).await, 1, "{tag}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_scan_keeps_no_image_in_the_cache() {
    let hub = Hub::start("tag_seconds = 0").await;
    let image = hub.push("app:1", &["layer"]).digest;
    hub.pull("app:1").await;
    hub.until_idle().await;
    let (proxied, reference) = hub.split("app:1");
    let last_pull = async || proxied.cache.last_pull(&proxied.local, &image).await.unwrap().unwrap();
    let pulled = last_pull().await;

    proxied.clone().without_use().manifest(&reference).await.unwrap();
    hub.until_idle().await;
    assert_eq!(last_pull().await, pulled);
    proxied.manifest(&reference).await.unwrap();
    assert!(last_pull().await > pulled);
}

#[tokio::test(start_paused = true)]
async fn age_evicts_an_image_only_if_the_upstream_confirms_that_it_has_it() {
    for is_down in [false, true] {
        let hub = Hub::start("tag_seconds = 0").await;
        hub.push("app:1", &["layer"]);
        hub.pull("app:1").await;
        hub.until_idle().await;
        if is_down {
            hub.upstream.go_down();
        }
        let (app, tag) = hub.split("app:1");
        app.cache.evict(time::OffsetDateTime::now_utc() + time::Duration::days(31)).await.unwrap();
        assert_eq!(app.stored(&tag).await.unwrap().is_some(), is_down);
    }
}

#[tokio::test(start_paused = true)]
async fn a_registrys_verdict_on_a_name_or_an_image_is_no_outage_but_the_same_status_of_a_proxy_is() {
    let hub = Hub::start("tag_seconds = 0").await;
    let error = |status, message: &str| {
        Reply::status(status).body(json!({ "errors": [{ "code": "ANY", "message": message }] }).to_string())
    };
    hub.push("app:1", &["a"]);
    assert_eq!(hub.pull("app:1").await, 1);
    hub.upstream.put_reply("v2/short/manifests/1", error(400, "it has no project"));
    for tag in ["1", "2"] {
        hub.upstream.put_reply(&format!("v2/app/manifests/{tag}"), error(412, "it is\nvulnerable"));
        let miss = hub.manifest(&format!("app:{tag}")).await.unwrap_err();
        assert!(matches!(&miss, Miss::Withheld(reason) if reason.ends_with("it is vulnerable")), "{miss:?}");
    }
    assert!(hub.repository("app").is_at_upstream(Some(&"2".parse().unwrap())).await.unwrap());
    assert!(hub.manifest("short:1").await.unwrap_err().is_final());
    assert!(!hub.repository("app").has_just_failed());

    hub.upstream.put_reply("v2/app/manifests/1", error(400, "the token has expired"));
    assert_eq!(hub.pull("app:1").await, 1, "only a 404 means that a tag is deleted");

    for status in [400, 412] {
        hub.upstream.put_reply(&format!("v2/app/manifests/{status}"), Reply::status(status).body("<html>"));
        assert!(matches!(hub.manifest(&format!("app:{status}")).await, Err(Miss::Unavailable(_))));
    }
}

/// Moves `app:1` to an index as BuildKit writes it. Returns its entries, in which each platform precedes its attestation.
fn push_attested(hub: &Hub, version: &str) -> Vec<Descriptor> {
    let mut entries = Vec::new();
    for machine in ["amd64", "arm64"] {
        let mut platform = json!(hub.push("app:part", &[&format!("{machine} {version}")]));
        platform["platform"] = json!({ "os": "linux", "architecture": machine });
        let statement = format!("provenance of {machine} {version}");
        hub.push("app:part", &[&statement]);
        let mut attestation = image(&[&statement]);
        attestation["layers"][0]["mediaType"] = json!("application/vnd.in-toto+json");
        let mut attestation = json!(hub.push_manifest("app", &attestation, None));
        attestation["platform"] = json!({ "os": "unknown", "architecture": "unknown" });
        attestation["annotations"] = json!({ "vnd.docker.reference.digest": platform["digest"] });
        entries.extend([platform, attestation]);
    }
    let index = json!({ "schemaVersion": 2, "mediaType": media_type::IMAGE_INDEX, "manifests": entries });
    hub.push_manifest("app", &index, Some("1"));
    serde_json::from_value(json!(entries)).unwrap()
}

/// As podman does, which asks for no attestation.
async fn pull_first_platform(hub: &Hub) {
    let platform = hub.manifest("app:1").await.unwrap().children()[0].digest;
    hub.pull(&format!("app:{platform}")).await;
    hub.until_idle().await;
}

#[tokio::test(start_paused = true)]
async fn the_last_pull_stays_with_its_index_and_its_attestation_however_small_the_cache_is() {
    let hub = Hub::start("tag_seconds = 0\nbytes_max = 1").await;
    let parts = push_attested(&hub, "first");
    pull_first_platform(&hub).await;
    hub.caches.0[0].evict(time::OffsetDateTime::now_utc()).await.unwrap();

    hub.upstream.go_down();
    pull_first_platform(&hub).await;
    assert_eq!(hub.pull(&format!("app:{}", parts[1].digest)).await, 1);
}

#[tokio::test(start_paused = true)]
async fn after_a_tag_has_moved_only_the_platform_that_the_upstream_stops_is_refused() {
    let hub = Hub::start("tag_seconds = 0").await;
    push_attested(&hub, "first");
    pull_first_platform(&hub).await;
    let parts = push_attested(&hub, "second");
    let stopped = format!("v2/app/manifests/{}", parts[0].digest);
    hub.upstream
        .put_reply(&stopped, Reply::status(412).body(r#"{"errors":[{"message":"it is vulnerable"}]}"#));
    assert_eq!(hub.manifest("app:1").await.unwrap().children()[0].digest, parts[0].digest);
    assert!(matches!(hub.manifest(&format!("app:{}", parts[0].digest)).await, Err(Miss::Withheld(_))));
    assert_eq!(hub.pull(&format!("app:{}", parts[2].digest)).await, 1);
    assert!(!hub.caches.0[0].health.has_failed("the new image of hub/app:1"));
}

#[tokio::test(start_paused = true)]
async fn only_the_attestation_of_a_pulled_platform_comes_with_it_also_after_its_tag_has_moved() {
    let hub = Hub::start("tag_seconds = 0").await;
    let mut parts = Vec::new();
    for version in ["first", "second"] {
        parts = push_attested(&hub, version);
        pull_first_platform(&hub).await;
    }

    hub.upstream.go_down();
    assert_eq!(hub.pull(&format!("app:{}", parts[1].digest)).await, 1);
    assert!(hub.repository("app").referrers(parts[1].digest).await.unwrap().is_none());
    assert!(hub.manifest(&format!("app:{}", parts[3].digest)).await.is_err());
}
