//! Which plugins and instances an event is for, and what it means to users.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use gossamer_events::subscription::{self, Limits};
use gossamer_events::{Action, ContentKind, Event, Head, Occasion, Origin, Sequence};
use gossamer_oci::files::Naming;
use gossamer_oci::{Digest, PluginName};
use gossamer_policy::{Policies, Policy, PolicySource, parts};
use gossamer_wire::{AdmissionStatus, Announcement, EventsWanted, Generation, NodeId, Policy as PolicyText};
use serde_json::{Value, json};
use time::OffsetDateTime;

use super::{MODULE, trials};
use crate::directory::reach::Unreachable;
use crate::directory::{Active, Announced, AnnouncementState, Hint, Instance, Snapshot, roster};

const NOTE: &str = "application/vnd.notes.file.v1";
const IMAGE: &str = "application/vnd.oci.image.config.v1+json";
const INDEX: &str = "application/vnd.oci.image.index.v1+json";

/// What a package format says of its repositories.
const PRESENTATION: &str = r#"
gossamer_presentation := {
	"label": "Notes",
	"shows": "packages",
	"parts": "files|upstream",
	"hidden_names": ".*/tags/.*",
	"packages": `[a-z]+/(?P<package>[a-z]+)-(?P<version>[0-9.]+)\.txt`,
}
"#;

/// What the instances of a plugin announce.
struct Declared {
    name: &'static str,
    claims: &'static [&'static str],
    module: String,
    data: Value,
    instances: u8,
}

fn claimant(name: &'static str) -> Declared {
    Declared { name, claims: &[NOTE], module: MODULE.to_owned(), data: json!({}), instances: 1 }
}

fn subscriber(name: &'static str, subscription: Value) -> Declared {
    Declared { claims: &[], data: json!({ subscription::KEY: subscription }), ..claimant(name) }
}

/// The plugin `notes`, with the parts of the bundled formats.
fn package_format() -> Declared {
    let parts = include_str!("../../../../../../../policies/format.parts.json");
    let parts: Value = serde_json::from_str(parts).unwrap();
    let module = format!("{MODULE}{PRESENTATION}");
    Declared { module, data: json!({ parts::KEY: parts }), ..claimant("notes") }
}

fn admitted(policies: &Policies, declared: &Declared) -> roster::Plugin<Arc<Policy>> {
    let text = PolicyText { module: declared.module.clone(), data: declared.data.to_string() };
    let source = PolicySource::parse(text.digest(), text.module.as_str(), &text.data).unwrap();
    let policy = policies.trust(&source).unwrap();
    let mut plugin = roster::Plugin::default();
    for number in 0..declared.instances {
        let node = NodeId::from_bytes([number; 16]);
        let announcement = Arc::new(Announcement {
            node,
            generation: Generation::new(1),
            plugin: name(declared.name),
            version: "1.0.0".parse().unwrap(),
            media_types: declared.claims.iter().map(|claimed| claimed.parse().unwrap()).collect(),
            kinds: Vec::new(),
            service: "127.0.0.1:1".parse().unwrap(),
            policy: text.clone(),
            events: EventsWanted::default(),
        });
        let hint = Hint { node, plugin: name(declared.name), announcement: announcement.digest() };
        let standing = AnnouncementState::Admitted;
        plugin.announced.insert(hint, Announced { standing, announcement: Some(Arc::clone(&announcement)) });
        let active = Active { announcement, policy_digest: policy.digest(), policy: Arc::clone(&policy) };
        plugin.candidates.push(active);
    }
    plugin
}

async fn snapshot(plugins: &[Declared]) -> Snapshot {
    limited(plugins, json!({})).await
}

async fn limited(plugins: &[Declared], limits: Value) -> Snapshot {
    let policies = crate::testing::policies().await;
    let known = plugins.iter().map(|declared| (name(declared.name), admitted(&policies, declared))).collect();
    let limits: Limits = serde_json::from_value(limits).unwrap();
    Snapshot::new(known, &[], &BTreeMap::new()).subscribing(&limits)
}

fn name(plugin: &str) -> PluginName {
    plugin.parse().unwrap()
}

/// The names of the plugins that an event is for, separated by spaces.
fn receivers(snapshot: &Snapshot, repository: &str, media_type: Option<&str>) -> String {
    let media_type = media_type.map(|text| text.parse().unwrap());
    let head = Head { sequence: Sequence::new(1), repository: repository.parse().unwrap(), media_type };
    let plugins = snapshot.plugins().keys().filter(|plugin| snapshot.is_for(plugin, &head));
    plugins.map(PluginName::as_str).collect::<Vec<_>>().join(" ")
}

/// The manifest of one file.
fn manifest(file: &str) -> Value {
    let digest = Digest::sha256(b"{}").to_string();
    let annotations = json!({ "org.opencontainers.image.title": file });
    json!({
        "schemaVersion": 2,
        "config": { "mediaType": NOTE, "digest": digest, "size": 2 },
        "layers": [{ "mediaType": "text/plain", "digest": digest, "size": 2, "annotations": annotations }],
    })
}

/// A user has stored this file.
fn upload(repository: &str, file: &str) -> Event {
    let payload = Bytes::from(manifest(file).to_string());
    Event {
        sequence: Sequence::new(1),
        repository: repository.parse().unwrap(),
        digest: Digest::sha256(&payload),
        tag: Some(Naming::Sha256.tag(file)),
        media_type: Some(NOTE.parse().unwrap()),
        payload,
        action: Action::ManifestPut,
        origin: Origin::External { principal: "user/ann".to_owned() },
        time: OffsetDateTime::UNIX_EPOCH,
        traceparent: None,
        occasion: Occasion::Live,
    }
}

fn takes(snapshot: &Snapshot, plugin: &str, event: &Event) -> bool {
    snapshot.takes(&name(plugin), event, &snapshot.summary(event))
}

#[tokio::test]
async fn an_event_is_for_its_claimant_and_for_every_subscriber_that_selects_it() {
    let snapshot = snapshot(&[
        claimant("notes"),
        subscriber("shop", json!({ "repositories": ["notes/shop"] })),
        subscriber("team", json!({ "repositories": ["team/**"] })),
        subscriber("typed", json!({ "media_types": ["application/vnd.notes.*"] })),
    ])
    .await;
    for (repository, media_type, expected) in [
        ("team/app", Some(NOTE), "notes team typed"),
        ("team/app", Some(IMAGE), "team"),
        ("other", Some(IMAGE), ""),
        ("artifacts/notes/shop/files", Some(NOTE), "notes shop typed"),
        ("artifacts/notes/shop/files", Some(INDEX), "notes shop"),
        ("artifacts/notes/other/files", Some(NOTE), "notes typed"),
        ("artifacts/typed/shop/files", Some(NOTE), "typed"),
        // No plugin has this name, so the path says nothing.
        ("artifacts/builds/app", Some(NOTE), "notes typed"),
        ("artifacts/builds/app", Some(INDEX), ""),
        // The deletion of a repository has no media type.
        ("team/app", None, "team typed"),
        ("artifacts/notes/shop/files", None, "notes shop typed"),
        // A plugin that only subscribes does not claim its own path either.
        ("artifacts/shop/reports/files", None, "typed"),
    ] {
        assert_eq!(receivers(&snapshot, repository, media_type), expected, "{repository} {media_type:?}");
    }
}

#[tokio::test]
async fn a_subscriber_causes_no_conflict() {
    let snapshot = snapshot(&[claimant("notes"), subscriber("scan", json!({ "media_types": [NOTE] }))]).await;
    assert_eq!(snapshot.claimant(&NOTE.parse().unwrap()), Some(&name("notes")));
    assert!(snapshot.conflicts().is_empty());
}

/// Both are routed under `conflicts = "refuse"`.
#[tokio::test]
async fn a_contested_type_is_for_each_of_its_claimants() {
    let snapshot = snapshot(&[claimant("index"), claimant("notes")]).await;
    assert_eq!(snapshot.claimant(&NOTE.parse().unwrap()), None);
    assert_eq!(receivers(&snapshot, "team/app", Some(NOTE)), "index notes");
    assert_eq!(receivers(&snapshot, "artifacts/notes/shop/files", Some(NOTE)), "notes");
}

#[tokio::test]
async fn a_limit_narrows_subscriptions_and_leaves_claims_alone() {
    let both = Declared { claims: &[NOTE], ..subscriber("both", json!({})) };
    let plugins = [both, subscriber("free", json!({})), subscriber("scan", json!({}))];
    let limits = json!({ "free": {}, "scan": { "repositories": ["team/**"] }, "*": { "repositories": [] } });
    let snapshot = limited(&plugins, limits).await;
    assert_eq!(receivers(&snapshot, "team/app", Some(IMAGE)), "free scan");
    assert_eq!(receivers(&snapshot, "other", Some(IMAGE)), "free");
    assert_eq!(receivers(&snapshot, "other", Some(NOTE)), "both free");
}

#[tokio::test]
async fn a_plugin_takes_its_own_changes_only_by_a_claim() {
    let both = Declared { claims: &[NOTE], ..subscriber("both", json!({})) };
    let snapshot = snapshot(&[both, subscriber("scan", json!({}))]).await;
    let by_scan = Event { origin: Origin::Plugin { name: name("scan") }, ..upload("team/app", "a") };
    assert!(!takes(&snapshot, "scan", &by_scan));
    assert!(takes(&snapshot, "both", &by_scan));

    let claimed = Event { origin: Origin::Plugin { name: name("both") }, ..upload("team/app", "a") };
    assert!(takes(&snapshot, "both", &claimed));
    let unclaimed = Event { media_type: Some(IMAGE.parse().unwrap()), ..claimed };
    assert!(!takes(&snapshot, "both", &unclaimed));
    assert!(takes(&snapshot, "scan", &unclaimed));
}

#[tokio::test]
async fn a_subscriber_can_leave_out_derived_parts_and_files() {
    let plugins =
        [package_format(), subscriber("all", json!({})), subscriber("lean", json!({ "derived": false }))];
    let snapshot = snapshot(&plugins).await;
    assert_eq!(receivers(&snapshot, "artifacts/notes/shop/index", Some(NOTE)), "all notes");
    assert_eq!(receivers(&snapshot, "artifacts/notes/shop/files", Some(NOTE)), "all lean notes");

    let pointer = upload("artifacts/notes/shop/files", "left/tags/latest");
    assert_eq!(
        ["all", "lean", "notes"].map(|plugin| takes(&snapshot, plugin, &pointer)),
        [true, false, true]
    );
    assert!(takes(&snapshot, "lean", &upload("artifacts/notes/shop/files", "left-1.2.txt")));
}

#[tokio::test]
async fn a_summary_has_the_kind_and_the_package_that_the_plugin_presents() {
    let snapshot = snapshot(&[package_format()]).await;
    let summary = snapshot.summary(&upload("artifacts/notes/shop/files", "left-1.2.txt"));
    assert_eq!(summary.repository, "notes/shop");
    assert_eq!(summary.package.as_deref(), Some("left"));
    assert_eq!(summary.version.as_deref(), Some("1.2"));
    assert_eq!(summary.file.as_deref(), Some("left-1.2.txt"));
    assert_eq!(summary.user.as_deref(), Some("user/ann"));

    for (repository, file, kind) in [
        ("artifacts/notes/shop/files", "left-1.2.txt", ContentKind::Published),
        ("artifacts/notes/shop/files", "left/tags/latest", ContentKind::Derived),
        ("artifacts/notes/shop/upstream", "left-1.2.txt", ContentKind::Fetched),
        ("artifacts/notes/shop/upstream.index", "left", ContentKind::Derived),
        ("artifacts/notes/shop/index", "left", ContentKind::Derived),
        ("artifacts/notes/shop/settings", "settings", ContentKind::Derived),
        ("artifacts/unknown/shop/index", "left", ContentKind::Published),
        ("team/index", "left", ContentKind::Published),
    ] {
        assert_eq!(snapshot.summary(&upload(repository, file)).kind, kind, "{repository} {file}");
    }

    let mut report = manifest("report");
    report["subject"] = report["config"].clone();
    let attached =
        Event { payload: report.to_string().into(), ..upload("artifacts/notes/shop/files", "report") };
    assert_eq!(snapshot.summary(&attached).kind, ContentKind::Attached);
}

#[tokio::test]
async fn a_manifest_without_a_file_is_derived_unless_a_user_has_pushed_it() {
    let snapshot = snapshot(&[package_format()]).await;
    let mut page = manifest("page");
    page["layers"] = json!([]);
    let pushed = Event { payload: page.to_string().into(), ..upload("artifacts/notes/shop/files", "page") };
    assert_eq!(snapshot.summary(&pushed).kind, ContentKind::Published);
    let written = Event { origin: Origin::Plugin { name: name("notes") }, ..pushed };
    assert_eq!(snapshot.summary(&written).kind, ContentKind::Derived);
    let deleted = Event { action: Action::RepositoryDelete, tag: None, payload: Bytes::new(), ..written };
    assert_eq!(snapshot.summary(&deleted).kind, ContentKind::Published);
}

/// The plugin `notes` with two instances, of which the first is among those that this core or another cannot reach.
async fn avoiding_first(is_from_here: bool) -> (Snapshot, Vec<Instance>) {
    let snapshot = snapshot(&[Declared { instances: 2, ..claimant("notes") }]).await;
    let instances = snapshot.instances(&name("notes")).to_vec();
    let mut unreachable = Unreachable::default();
    let digests = if is_from_here { &mut unreachable.from_here } else { &mut unreachable.from_elsewhere };
    digests.insert(instances[0].announcement);
    (snapshot.avoiding(unreachable), instances)
}

fn standing(snapshot: &Snapshot, instance: &Instance) -> AdmissionStatus {
    let hint =
        Hint { node: instance.node, plugin: instance.plugin.clone(), announcement: instance.announcement };
    snapshot.standing(&hint)
}

#[tokio::test]
async fn an_instance_that_any_core_cannot_reach_owns_nothing_and_stays_admitted() {
    for is_from_here in [true, false] {
        let (snapshot, instances) = avoiding_first(is_from_here).await;
        assert_eq!(snapshot.instances(&name("notes")), &instances[1..]);
        assert_eq!(snapshot.admitted(), instances.as_slice(), "it is still probed");
        for number in 0..16 {
            let owner = trials::owner(&snapshot, &name("notes"), &format!("team/r{number}"));
            assert_eq!(owner.as_ref(), Some(&instances[1]));
        }
        assert_eq!(snapshot.is_unreachable(&instances[0]), is_from_here);
        assert_eq!(snapshot.is_unreachable_elsewhere(&instances[0]), !is_from_here);
    }
}

#[tokio::test]
async fn only_the_core_that_cannot_reach_an_instance_tells_it_so() {
    let (snapshot, instances) = avoiding_first(true).await;
    let told = standing(&snapshot, &instances[0]);
    let AdmissionStatus::Refused { reason } = &told else { panic!("{told:?}") };
    assert!(reason.contains("cannot reach it at 127.0.0.1:1 over TCP"), "{reason}");
    assert_eq!(standing(&snapshot, &instances[1]), AdmissionStatus::Admitted);

    let (snapshot, instances) = avoiding_first(false).await;
    assert_eq!(standing(&snapshot, &instances[0]), AdmissionStatus::Admitted);
}

#[tokio::test]
async fn a_core_tells_others_only_what_it_has_seen_itself_and_nothing_if_it_reaches_none() {
    let (snapshot, instances) = avoiding_first(true).await;
    assert_eq!(snapshot.unreachable_report(), format!("{}\n", instances[0].announcement));
    let (snapshot, _) = avoiding_first(false).await;
    assert_eq!(snapshot.unreachable_report(), "");

    let from_here = instances.iter().map(|instance| instance.announcement).collect();
    let cut_off = snapshot.avoiding(Unreachable { from_here, ..Unreachable::default() });
    assert_eq!(cut_off.unreachable_report(), "");
}
