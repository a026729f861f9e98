//! What an import makes of the lists of Harbor and Quay, which are not all that they store.

use gossamer_test_stores::{Reply, Upstream};
use gossamer_tests::oci::digest;
use gossamer_tests::standalone::{OPEN, StandaloneCore};
use serde_json::{Value, json};

use crate::PROGRAMS;

const INDEX: &str = "application/vnd.oci.image.index.v1+json";

fn core() -> StandaloneCore {
    let mut core = StandaloneCore::new(PROGRAMS.gossamer, OPEN);
    core.start();
    core
}

fn source(catalog: &[&str]) -> Upstream {
    let source = Upstream::start();
    source.put("v2/", "{}");
    source.put("v2/_catalog", json!({ "repositories": catalog }).to_string());
    source
}

/// Gives the source a manifest, and makes these the tags of its repository. Returns it as Harbor lists it.
fn add(source: &Upstream, repository: &str, content: &str, tags: &[&str]) -> Value {
    let manifest =
        json!({ "schemaVersion": 2, "mediaType": INDEX, "manifests": [], "annotations": { "of": content } });
    let digest = digest(manifest.to_string().as_bytes());
    for reference in tags.iter().chain([&digest.as_str()]) {
        source.put(&format!("v2/{repository}/manifests/{reference}"), manifest.to_string());
    }
    source
        .put(&format!("v2/{repository}/tags/list"), json!({ "name": repository, "tags": tags }).to_string());
    let tags: Vec<_> = tags.iter().map(|tag| json!({ "name": tag })).collect();
    json!({ "digest": digest, "tags": (!tags.is_empty()).then_some(tags) })
}

fn has(core: &StandaloneCore, repository: &str, image: &Value) -> bool {
    let path = format!("/v2/{repository}/manifests/{}", image["digest"].as_str().unwrap());
    core.send("GET", &path, &[], b"").status == 200
}

#[test]
fn images_without_a_tag_come_from_harbor_and_its_caches_are_only_named() {
    let (core, harbor) = (core(), source(&["hub/library/base", "shop/web"]));
    let api = |call: &str, answer: Value| harbor.put(&format!("api/v2.0/{call}"), answer.to_string());
    api("systeminfo", json!({ "auth_mode": "db_auth" }));
    api("projects", json!([{ "name": "hub", "registry_id": 1 }, { "name": "shop" }]));
    api("projects/shop/repositories", json!([{ "name": "shop/web" }, { "name": "shop/jobs/nightly" }]));
    let mut web: Vec<_> = (0..101).map(|number| add(&harbor, "shop/web", &number.to_string(), &[])).collect();
    web.insert(0, add(&harbor, "shop/web", "newest", &["latest"]));
    let nightly = add(&harbor, "shop/jobs/nightly", "pinned", &[]);
    api("projects/shop/repositories/jobs%252Fnightly/artifacts", json!([nightly]));
    add(&harbor, "hub/library/base", "at the upstream", &["3"]);
    let stopped = format!("v2/shop/web/manifests/{}", web[1]["digest"].as_str().unwrap());
    harbor.put_reply(&stopped, Reply::status(412).body(r#"{"errors":[{"message":"it is vulnerable"}]}"#));
    let listed = web.clone();
    harbor.handle(move |asked, usual| {
        if asked.path != "api/v2.0/projects/shop/repositories/web/artifacts" {
            return usual;
        }
        let page =
            listed.chunks(100).zip(1..).find(|(_, page)| asked.query == format!("page={page}&page_size=100"));
        Reply::ok(json!(page.map(|(items, _)| items)).to_string()).header("x-total-count", "102")
    });

    let report = core.run(&["import", &harbor.url("")]);
    assert_eq!(json!([report["copied"], report["untagged"]]), json!([1, 101]), "{report}");
    assert!(has(&core, "shop/web", &web[101]) && has(&core, "shop/jobs/nightly", &nightly));
    let warnings = report["warnings"].to_string();
    assert!(warnings.contains("hub is a proxy cache") && warnings.contains("it is vulnerable"), "{warnings}");
    core.fails(&["import", &harbor.url(""), "hub/library/base"], 1, "it is a proxy cache");
    assert!(harbor.requests().iter().all(|asked| !asked.path.starts_with("v2/hub/")));

    // Only an administrator gets the catalog, and the API shows others a part.
    harbor.put_reply("v2/_catalog", Reply::status(401));
    core.fails(&["import", &harbor.url("")], 4, "--credentials-file");
    assert_eq!(core.run(&["import", &harbor.url(""), "shop"])["present"], 1);
    let named = format!("shop/web@{}", web[1]["digest"].as_str().unwrap());
    core.fails(&["import", &harbor.url(""), &named], 1, "it is vulnerable");

    // A robot that may only pull.
    harbor.handle(
        |asked, usual| if asked.path.starts_with("api/v2.0/projects/") { Reply::status(403) } else { usual },
    );
    let report = core.run(&["import", &harbor.url(""), "shop/web"]);
    assert!(report["present"] == 1 && report["warnings"].to_string().contains("untagged images of shop/web"));
}

#[test]
fn what_another_registry_may_not_have_listed_is_named_and_an_image_can_be_asked_for_by_its_digest() {
    let (core, quay) = (core(), source(&[]));
    let pinned = add(&quay, "shop/web", "earlier", &[]);
    add(&quay, "shop/web", "newest", &["latest"]);
    core.fails(&["import", &quay.url("")], 4, "lists no repository");
    quay.put_reply("v2/_catalog", Reply::status(507));
    core.fails(&["import", &quay.url("")], 1, "Run the command again");

    quay.put("v2/_catalog", r#"{"repositories":["shop/web"]}"#);
    let warnings = core.run(&["import", &quay.url("")])["warnings"].to_string();
    assert!(warnings.contains("what this login may read") && warnings.contains("@DIGEST"), "{warnings}");
    assert!(!has(&core, "shop/web", &pinned));
    let signed = format!("{}.sig", pinned["digest"].as_str().unwrap().replace(':', "-"));
    let signature = add(&quay, "shop/web", "signature", &[&signed]);
    let prefixed = add(&quay, "shop/web", "prefixed", &[&format!("team.{signed}")]);
    let named = format!("shop/web:latest@{}", pinned["digest"].as_str().unwrap());
    assert_eq!(core.run(&["import", &quay.url(""), &named])["untagged"], 1);
    assert!(has(&core, "shop/web", &pinned) && has(&core, "shop/web", &signature));
    assert!(has(&core, "shop/web", &prefixed));
    core.fails(&["import", &quay.url(""), &format!("shop/web@{}", digest(b"absent"))], 1, "404");
}
