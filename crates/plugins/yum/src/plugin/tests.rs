//! The plugin from its clients' point of view, with its real inbox and a registry in memory.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::http::{Method, Request, StatusCode};
use axum::middleware::{Next, from_fn};
use axum::response::IntoResponse as _;
use gossamer_sdk::testing::{InProcess, Registry};
use gossamer_sdk::{Digest, Image, Manifest, Precondition};
use serde_json::{Value, json};
use tower::ServiceExt as _;

use super::PACKAGE_CONFIG_TYPE;
use crate::Yum;
use crate::repository::{FileName, Repository};
use crate::rpm_file::tests::rpm;

const EPEL: &str = "artifacts/yum/epel";
const STABLE: &str = "artifacts/yum/stable";

/// Less than an answer waits for metadata that never comes, and far more than publishing takes.
const PROMPT: Duration = Duration::from_secs(25);

struct Plugin {
    process: InProcess,
    registry: Registry,
    _directory: tempfile::TempDir,
}

impl Plugin {
    async fn start() -> Self {
        Self::start_at(Registry::default()).await
    }

    async fn start_at(registry: Registry) -> Self {
        Self::start_behind(registry, |_| false).await
    }

    /// The registry answers some requests as if a quota was used up.
    async fn start_behind(registry: Registry, refuses: fn(&str) -> bool) -> Self {
        let router = registry.router().layer(from_fn(move |request: Request<Body>, next: Next| async move {
            if refuses(&format!("{} {}", request.method(), request.uri())) {
                let body = json!({ "errors": [{ "message": "the quota of 1 tags is used up" }] });
                return (StatusCode::FORBIDDEN, [("gossamer-code", "quota")], body.to_string())
                    .into_response();
            }
            next.run(request).await
        }));
        Self::start_with(registry, router).await
    }

    async fn start_with(registry: Registry, router: axum::Router) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let process = InProcess::start::<Yum>(directory.path(), router).await.unwrap();
        registry.tell(process.service());
        Self { process, registry, _directory: directory }
    }

    async fn ask(&self, method: Method, path: &str, body: impl Into<Body>) -> (StatusCode, Value) {
        let request = Request::builder().method(method).uri(path).body(body.into()).unwrap();
        let answer = self.process.service().oneshot(request).await.unwrap();
        let status = answer.status();
        let body = to_bytes(answer.into_body(), usize::MAX).await.unwrap();
        (status, serde_json::from_slice(&body).unwrap_or(Value::Null))
    }

    async fn delete(&self, body: Value) -> StatusCode {
        self.ask(Method::DELETE, "/artifacts/yum/api/v1/repository", body.to_string()).await.0
    }

    async fn set(&self, method: Method, properties: Value, force: bool) -> StatusCode {
        let body = json!({ "repository": EPEL, "properties": properties, "force": force });
        self.ask(method, "/artifacts/yum/api/v1/repository", body.to_string()).await.0
    }

    async fn put(&self, name: &str) {
        let path = format!("/{EPEL}/repo/{name}-1-1.x86_64.rpm");
        let put = self.ask(Method::PUT, &path, rpm(name, "1"));
        let (status, answer) = tokio::time::timeout(PROMPT, put).await.expect("clients find it at once");
        assert_eq!(status, StatusCode::CREATED, "{answer}");
    }

    async fn promote(&self) -> (StatusCode, Value) {
        let body = json!({ "from": EPEL, "repository": STABLE });
        self.ask(Method::POST, "/artifacts/yum/api/v1/repository/promote", body.to_string()).await
    }

    /// The metadata of a repository that clients see.
    async fn shown(&self, repository: &str) -> Option<(Digest, Manifest)> {
        let repository: Repository = repository.parse().unwrap();
        let tag: gossamer_sdk::Tag = "repomdxml".parse().unwrap();
        self.registry.client().manifest(repository.metadata(), &tag.into()).await.unwrap()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_registry_that_deletes_nothing_holds_nobody_up() {
    let plugin = Plugin::start().await;
    plugin.registry.keep_all();
    for name in ["a", "b", "c"] {
        plugin.put(name).await;
    }
    let path = format!("/{EPEL}/repo/a-1-1.x86_64.rpm");
    assert_eq!(plugin.ask(Method::DELETE, &path, "").await.0, StatusCode::FORBIDDEN);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repository_that_the_core_cannot_read_out_of_a_request_stays_whole() {
    let plugin = Plugin::start().await;
    plugin.process.own(EPEL, 1).await; // so that an upload waits until it is visible
    plugin.put("a").await;
    let before = plugin.shown(EPEL).await.unwrap().0;
    let array = json!([EPEL, null, null, true, null, null, null]);
    assert_eq!(plugin.delete(array).await, StatusCode::BAD_REQUEST);
    assert_eq!(plugin.shown(EPEL).await.unwrap().0, before);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_package_that_something_else_has_replaced_is_no_longer_listed() {
    let plugin = Plugin::start().await;
    plugin.put("a").await;
    plugin.put("b").await;
    let listed = async || {
        let path = format!("/artifacts/yum/api/v1/repository/package:list?repository={EPEL}");
        let (_, list) = plugin.ask(Method::GET, &path, "").await;
        let packages = list["repository_packages"].as_array().unwrap().clone();
        packages.iter().map(|package| package["name"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    assert_eq!(listed().await, ["a", "b"]);
    let (repository, file): (Repository, FileName) =
        (EPEL.parse().unwrap(), "a-1-1.x86_64.rpm".parse().unwrap());
    let config_media_type = PACKAGE_CONFIG_TYPE.parse().unwrap();
    let image = Image { config_media_type, layers: Vec::new(), annotations: BTreeMap::new() };
    let (registry, tag) = (plugin.registry.client(), file.tag().unwrap());
    registry.put_image(repository.content(), &tag, &image, Precondition::Anything).await.unwrap();
    plugin.process.handled(plugin.registry.head()).await.unwrap();
    assert_eq!(listed().await, ["b"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn deleting_what_is_not_there_makes_nothing() {
    let plugin = Plugin::start().await;
    plugin.put("a").await;
    let typo = "artifacts/yum/eple";
    let wanted = |repository| json!({ "repository": repository, "delete_packages": true });
    assert_eq!(plugin.delete(wanted(typo)).await, StatusCode::NOT_FOUND);
    assert!(plugin.shown(typo).await.is_none());
    assert_eq!(plugin.delete(wanted(EPEL)).await, StatusCode::OK);
    assert!(plugin.registry.is_empty());
    assert_eq!(plugin.delete(wanted(EPEL)).await, StatusCode::NOT_FOUND);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_owner_of_a_mirror_syncs_it_and_says_how_far_it_is() {
    let plugin = Plugin::start().await;
    let api = "/artifacts/yum/api/v1/repository";
    let properties = json!({ "mirror": true, "mirror_urls": ["http://127.0.0.1:1"] });
    let mirror = json!({ "repository": EPEL, "properties": properties });
    assert_eq!(plugin.ask(Method::POST, api, mirror.to_string()).await.0, StatusCode::OK);
    let ask = async |what| {
        let path = format!("{api}/{what}?repository={EPEL}");
        plugin.ask(Method::GET, &path, "").await.0
    };
    let refused = futures::join!(ask("sync"), ask("sync:status"));
    assert_eq!(refused, (StatusCode::SERVICE_UNAVAILABLE, StatusCode::SERVICE_UNAVAILABLE));
    plugin.process.own(EPEL, 1).await;
    assert_eq!(ask("sync").await, StatusCode::OK);
    assert_eq!(ask("sync:status").await, StatusCode::OK);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_owner_publishes_what_the_old_one_did_not_live_to() {
    let plugin = Plugin::start().await;
    plugin.put("a").await;
    let old = json!({
        "schemaVersion": 2,
        "config": { "mediaType": "application/json", "digest": Digest::sha256(b""), "size": 0 },
        "layers": [],
    });
    plugin.registry.keep_untold(&format!("{EPEL}/repodata"), "repomdxml", old.to_string());
    assert_eq!(plugin.process.own(EPEL, 1).await, StatusCode::OK);
    let renewed = async {
        while plugin.shown(EPEL).await.unwrap().1.layers().is_empty() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(PROMPT, renewed).await.expect("clients see what there is");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_owner_knows_how_the_last_sync_ended() {
    let old = Plugin::start().await;
    let api = "/artifacts/yum/api/v1/repository";
    old.process.own(EPEL, 1).await;
    // The egress guard refuses this address at once.
    let properties = json!({ "mirror": true, "mirror_urls": ["http://127.0.0.1:1"] });
    let mirror = json!({ "repository": EPEL, "properties": properties });
    assert_eq!(old.ask(Method::POST, api, mirror.to_string()).await.0, StatusCode::OK);
    let sync = format!("{api}/sync?repository={EPEL}&wait=true");
    assert_eq!(old.ask(Method::GET, &sync, "").await.0, StatusCode::BAD_REQUEST);
    let path = format!("{api}/sync:status?repository={EPEL}");
    let (_, known) = old.ask(Method::GET, &path, "").await;
    assert!(known["sync_status"]["sync_error"].as_str().unwrap().contains("loopback"), "{known}");

    let new = Plugin::start_at(old.registry.clone()).await;
    new.process.own(EPEL, 2).await;
    assert_eq!(new.ask(Method::GET, &path, "").await, (StatusCode::OK, known));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repository_with_packages_becomes_a_mirror_only_by_force() {
    let plugin = Plugin::start().await;
    plugin.process.own(EPEL, 1).await; // a repeated upload has no event by which to tell the owner
    let mirror = |is_mirror| json!({ "mirror": is_mirror });
    // First without stored properties, then as a former mirror.
    for name in ["a", "b"] {
        plugin.put(name).await;
        assert_eq!(plugin.set(Method::POST, mirror(true), false).await, StatusCode::CONFLICT);
        assert_eq!(plugin.set(Method::PUT, mirror(true), false).await, StatusCode::BAD_REQUEST);
        plugin.put("still-hosted").await;
        assert_eq!(plugin.set(Method::PUT, mirror(true), true).await, StatusCode::OK);
        assert_eq!(plugin.set(Method::PUT, mirror(true), false).await, StatusCode::OK);
        assert_eq!(plugin.set(Method::PUT, mirror(false), false).await, StatusCode::OK);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unreadable_properties_accept_no_package_until_they_are_replaced() {
    let plugin = Plugin::start().await;
    let (registry, repository) = (plugin.registry.client(), EPEL.parse::<Repository>().unwrap());
    for (text, reason) in [
        (None, "is missing"),
        (Some("{"), "EOF"),
        (Some("[]"), "JSON object"),
        (Some(r#"{"compression": "xz"}"#), "xz"),
        (Some(r#"{"gpg_keys": ["a"]}"#), "gpg_keys"),
        (Some(r#"{"gpg_key": [], "format": 2}"#), "format version 2"),
    ] {
        let annotation = text.map(|text| ("dev.gossamer.yum.properties".to_owned(), text.to_owned()));
        let config_media_type = super::PROPERTIES_CONFIG_TYPE.parse().unwrap();
        let image =
            Image { config_media_type, layers: Vec::new(), annotations: annotation.into_iter().collect() };
        let tag = "properties".parse().unwrap();
        registry.put_image(repository.metadata(), &tag, &image, Precondition::Anything).await.unwrap();
        let path = format!("/{EPEL}/repo/a-1-1.x86_64.rpm");
        let (status, answer) = plugin.ask(Method::PUT, &path, rpm("a", "1")).await;
        assert_eq!(status, StatusCode::BAD_REQUEST, "{text:?}");
        assert!(answer.to_string().contains(reason), "{answer}");
    }
    assert_eq!(plugin.set(Method::PUT, json!({ "gpg_key": "" }), false).await, StatusCode::BAD_REQUEST);
    assert_eq!(plugin.set(Method::PUT, json!({}), true).await, StatusCode::BAD_REQUEST);
    assert_eq!(plugin.set(Method::PUT, json!({ "gpg_key": "" }), true).await, StatusCode::OK);
    plugin.put("a").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_package_without_facts_stays_as_it_is_until_other_content_replaces_it() {
    let plugin = Plugin::start().await;
    plugin.process.own(STABLE, 1).await;
    let (registry, stable) = (plugin.registry.client(), STABLE.parse::<Repository>().unwrap());
    let (file, content) = ("a-1-1.x86_64.rpm", rpm("a", "1"));
    let tag = file.parse::<FileName>().unwrap().tag().unwrap();
    let blob = registry.push_blob(stable.content(), Body::from(content.clone())).await.unwrap();
    let image = crate::package::image(file, blob).unwrap();
    let old = registry.put_image(stable.content(), &tag, &image, Precondition::Nothing).await.unwrap();
    plugin.put("a").await;
    assert_eq!(plugin.promote().await, (StatusCode::OK, json!({ "copied": 0, "present": 1 })));
    let put = async |content: Vec<u8>| {
        let (status, answer) = plugin.ask(Method::PUT, &format!("/{STABLE}/repo/{file}"), content).await;
        assert_eq!(status, StatusCode::CREATED, "{answer}");
        registry.manifest(stable.content(), &tag.clone().into()).await.unwrap().unwrap()
    };
    assert_eq!(put(content).await.0, old.manifest);
    let (new, manifest) = put(rpm("a", "2")).await;
    assert!(manifest.layers()[0].annotations[gossamer_sdk::files::facts::FACTS].contains("libc >= 2:2.36-1"));
    assert_eq!(put(rpm("a", "2")).await.0, new);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promoted_package_is_not_read_again() {
    let is_read = |call: &str| call.starts_with("GET /v2/artifacts/yum/stable/packages/blobs/");
    let plugin = Plugin::start_behind(Registry::default(), is_read).await;
    plugin.put("a").await;
    assert_eq!(plugin.promote().await, (StatusCode::OK, json!({ "copied": 1, "present": 0 })));
    let filelists = async |repository| {
        let (_, shown) = plugin.shown(repository).await.unwrap();
        shown.layers().iter().find(|layer| layer.media_type.as_str().contains("filelists")).unwrap().digest
    };
    assert_eq!(filelists(STABLE).await, filelists(EPEL).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promotion_brings_errata_and_groups_and_replaces_no_groups() {
    let plugin = Plugin::start().await;
    let push = async |repository: &str, name: &str, content: &'static str| {
        let (status, answer) =
            plugin.ask(Method::PUT, &format!("/{repository}/repo/repodata/{name}"), content).await;
        assert!(status.is_success(), "{answer}");
    };
    plugin.put("a").await;
    push(EPEL, "updateinfo.xml", "<updates><update><id>NEW</id></update></updates>").await;
    push(STABLE, "updateinfo.xml", "<updates><update><id>OLD</id></update></updates>").await;
    push(EPEL, "comps.xml", "<comps/>").await;
    assert_eq!(plugin.promote().await.0, StatusCode::OK);

    let (_, shown) = plugin.shown(STABLE).await.unwrap();
    let layer =
        |kind| shown.layers().iter().find(|layer| layer.media_type.as_str().ends_with(kind)).unwrap().digest;
    assert_eq!(layer(".group"), Digest::sha256(b"<comps/>"));
    let stable: Repository = STABLE.parse().unwrap();
    let errata = plugin.registry.client().blob(stable.metadata(), &layer(".updateinfo")).await.unwrap();
    let errata = to_bytes(errata.unwrap(), usize::MAX).await.unwrap();
    let errata = std::io::read_to_string(crate::compressed::open(&*errata).unwrap().0).unwrap();
    assert!(errata.contains("OLD") && errata.contains("NEW"), "{errata}");

    push(EPEL, "comps.xml", "<comps><group/></comps>").await;
    let (status, answer) = plugin.promote().await;
    assert!(status == StatusCode::CONFLICT && answer.to_string().contains("--force"), "{answer}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promotion_fails_with_the_cause_until_its_metadata_is_accepted() {
    static IS_FULL: AtomicBool = AtomicBool::new(true);
    let refuses = |call: &str| {
        IS_FULL.load(Ordering::Relaxed)
            && call.starts_with("PUT /v2/artifacts/yum/stable/repodata/manifests/")
    };
    let plugin = Plugin::start_behind(Registry::default(), refuses).await;
    plugin.put("a").await;
    // So often that the pause between attempts would outlast a request.
    for _ in 0..12 {
        let (status, answer) = plugin.promote().await;
        assert_eq!(status, StatusCode::FORBIDDEN, "{answer}");
        assert!(
            answer.to_string().contains("the quota of 1 tags is used up; the change is stored"),
            "{answer}"
        );
    }
    IS_FULL.store(false, Ordering::Relaxed);
    assert_eq!(plugin.promote().await, (StatusCode::OK, json!({ "copied": 0, "present": 1 })));
    assert!(plugin.shown(STABLE).await.is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_does_not_wait_for_metadata_that_the_next_owner_publishes() {
    let registry = Registry::default();
    let router = registry.router().layer(from_fn(async |request: Request<Body>, next: Next| {
        if request.method() == Method::PUT && request.uri().path().ends_with("/repomdxml") {
            return (StatusCode::PRECONDITION_FAILED, [("gossamer-fence", "2")]).into_response();
        }
        next.run(request).await
    }));
    let plugin = Plugin::start_with(registry, router).await;
    plugin.process.own(EPEL, 1).await;
    let path = format!("/{EPEL}/repo/a-1-1.x86_64.rpm");
    assert_eq!(plugin.ask(Method::PUT, &path, rpm("a", "1")).await.0, StatusCode::ACCEPTED);
    assert_eq!(plugin.promote().await.0, StatusCode::GATEWAY_TIMEOUT, "it promises metadata");
    assert_eq!(plugin.ask(Method::DELETE, &path, "").await.0, StatusCode::NO_CONTENT);
}
