//! The plugin in the test's own process, with a registry and a source in memory.

use std::collections::BTreeMap;

use axum::body::{Body, to_bytes};
use axum::http::Request;
use gossamer_guards::source::{Source, read_shard};
use gossamer_sdk::testing::{InProcess, Registry};
use gossamer_sdk::{Digest, RegistryClient};
use gossamer_test_stores::packages::zip;
use gossamer_test_stores::{Reply, Upstream};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use tower::ServiceExt as _;

use crate::Advisories;
use crate::store::Store;

const V3: &str = "CVSS:3.1/AV:N/AC:L/PR:N/UI:R/S:C/C:H/I:H/A:H";
const V4: &str = "CVSS:4.0/AV:N/AC:L/AT:P/PR:N/UI:A/VC:N/VI:L/VA:N/SC:N/SI:L/SA:N";

struct World {
    plugin: InProcess,
    store: Store,
    upstream: Upstream,
    lists: BTreeMap<&'static str, String>,
    _directory: tempfile::TempDir,
}

fn record(id: &str, day: u32, ecosystem: &str, package: &str, mut record: Value) -> Value {
    record["id"] = json!(id);
    record["modified"] = json!(format!("{}-01-01T00:00:00Z", 2000 + day));
    record["affected"] = json!([{ "package": { "ecosystem": ecosystem, "name": package }, "versions": ["1"], "ranges": null }]);
    record
}

impl World {
    async fn start() -> Self {
        let registry = Registry::default();
        let _directory = tempfile::tempdir().unwrap();
        let plugin = InProcess::start::<Advisories>(_directory.path(), registry.router()).await.unwrap();
        let store = Store::new(&RegistryClient::in_process(registry.router())).unwrap();
        Self { plugin, store, upstream: Upstream::start(), lists: BTreeMap::new(), _directory }
    }

    /// As an editor on Windows saves them.
    fn publish(&mut self, directory: &'static str, record: &Value) {
        let [id, time] = ["id", "modified"].map(|key| record[key].as_str().unwrap());
        self.upstream.put(&format!("{directory}/{id}.json"), format!("\u{feff}{record}"));
        let list = self.lists.entry(directory).or_insert("\u{feff}".to_owned());
        *list += &format!("{time},{id}\r\n");
        let etag = format!("\"{}\"", Digest::sha256(list.as_bytes()));
        self.upstream
            .put_reply(&format!("{directory}/modified_id.csv"), Reply::ok(list).header("etag", &etag));
    }

    async fn call(&self, method: &str, path: &str) -> Result<Source, String> {
        let settings =
            json!({ "location": self.upstream.url(""), "every_seconds": 3600, "allow": ["127.0.0.1"] });
        let request =
            Request::builder().method(method).uri(format!("/artifacts/advisories/api/v1/sources/{path}"));
        let request =
            request.header("content-type", "application/json").body(Body::from(settings.to_string()));
        let answer = self.plugin.service().oneshot(request.unwrap()).await.unwrap();
        let lines = to_bytes(answer.into_body(), usize::MAX).await.unwrap();
        let last: Value = str::from_utf8(&lines).unwrap().lines().last().unwrap().parse().unwrap();
        serde_json::from_value(last["source"].clone()).map_err(|_| last.to_string())
    }

    async fn add(&self) -> Result<Source, String> {
        self.call("PUT", "osv").await
    }

    async fn sync(&self) -> Source {
        self.call("POST", "osv/sync").await.unwrap()
    }

    /// Each as `ID PACKAGE SEVERITY`.
    async fn in_force(&self, directory: &str) -> Vec<String> {
        let stored = self.store.read(&"osv".parse().unwrap()).await.unwrap().unwrap();
        let table = self.store.table(directory, &stored.layers).await.unwrap();
        let all = table.shards.values().flat_map(|shard| read_shard(shard, None).unwrap());
        let lines = all
            .filter(|it| !it.package.is_empty())
            .map(|it| format!("{} {} {}", it.id, it.package, it.severity));
        let mut lines: Vec<_> = lines.collect();
        lines.sort();
        lines
    }
}

#[tokio::test]
async fn a_sync_fetches_only_the_news_also_those_that_come_late() {
    let mut world = World::start().await;
    let [old, stale] = ["MAL-1", "MAL-2"].map(|id| record(id, 5, "npm", "a", json!({})));
    world.upstream.put(
        "npm/all.zip",
        zip(&[("1.json", old.to_string().as_bytes()), ("2.json", stale.to_string().as_bytes())]),
    );
    world.publish("npm", &old);
    world.publish("npm", &record("MAL-2", 6, "npm", "b", json!({})));
    world.add().await.unwrap();
    assert_eq!(world.upstream.count("npm/MAL-1.json"), 0);

    world.upstream.take_requests();
    world.sync().await;
    let asked: Vec<_> = world.upstream.take_requests().into_iter().map(|it| it.path).collect();
    assert!(asked.len() == 8 && asked.iter().all(|path| path.ends_with(".csv")), "{asked:?}");

    world.publish("npm", &record("MAL-3", 1, "npm", "c", json!({})));
    world.sync().await;
    assert_eq!(world.upstream.take_requests().len(), 9);
    assert_eq!(world.in_force("npm").await, ["MAL-1 a malware", "MAL-2 b malware", "MAL-3 c malware"]);
}

#[tokio::test]
async fn a_severity_follows_aliases_until_the_record_that_has_it_is_withdrawn() {
    let mut world = World::start().await;
    let vector = |score| json!({ "severity": [{ "score": score }], "aliases": ["CVE-1"] });
    world.publish("PyPI", &record("PYSEC-1", 1, "PyPI", "A_b", json!({ "aliases": ["CVE-1"] })));
    world.publish("PyPI", &record("PYSEC-2", 1, "PyPI", "c", json!({ "aliases": null })));
    world.publish("Go", &record("GO-1", 1, "Go", "d", vector("AV:N/AC:L/Au:N/C:P/I:N/A:N")));
    world.publish(
        "npm",
        &record(
            "GHSA-1",
            1,
            "npm",
            "e",
            vector("CVSS:4.0/AV:N/AC:L/AT:N/PR:N/UI:N/VC:H/VI:H/VA:H/SC:N/SI:N/SA:N"),
        ),
    );
    assert_eq!(world.add().await.unwrap().directories["PyPI"].unrated, 1);
    assert_eq!(world.in_force("PyPI").await, ["PYSEC-1 a-b critical", "PYSEC-2 c unrated"]);
    assert_eq!(world.in_force("Go").await, ["GO-1 d medium"]);

    world.publish("[EMPTY]", &record("GHSA-1", 2, "", "", json!({ "withdrawn": "2026-01-01T00:00:00Z" })));
    assert_eq!(world.sync().await.directories["npm"].advisories, 0);
    assert_eq!(world.in_force("PyPI").await[0], "PYSEC-1 a-b medium");
}

#[tokio::test]
async fn a_broken_source_lifts_nothing_and_is_reported_until_it_is_whole() {
    let mut world = World::start().await;
    assert!(world.add().await.unwrap_err().contains("none of OSV's files"));
    world.publish("npm", &record("MAL-1", 1, "npm", "a", json!({})));
    world.add().await.unwrap();
    for reply in [Reply::ok("<html>Log in</html>"), Reply::ok(""), Reply::status(404), Reply::status(401)] {
        world.upstream.put_reply("npm/modified_id.csv", reply);
        assert_eq!(world.sync().await.failures.len(), 1);
        world.add().await.unwrap_err();
        assert_eq!(world.in_force("npm").await, ["MAL-1 a malware"]);
    }
    let moved = record("MAL-1", 2, "npm", "b", json!({}));
    world.publish("npm", &moved);
    world.publish("npm", &record("MAL-2", 2, "npm", "c", json!({})));
    world.upstream.put("npm/MAL-1.json", "{");
    assert!(world.sync().await.failures[0].starts_with("npm/MAL-1.json: "));
    assert_eq!(world.in_force("npm").await, ["MAL-1 a malware", "MAL-2 c malware"]);
    world.upstream.put("npm/MAL-1.json", moved.to_string());
    assert_eq!(world.sync().await.failures, [""; 0]);
    assert_eq!(world.in_force("npm").await, ["MAL-1 b malware", "MAL-2 c malware"]);
}

#[tokio::test]
async fn any_series_of_syncs_ends_as_one_reading_of_everything_does() {
    let mut world = World::start().await;
    let mut random = StdRng::seed_from_u64(1);
    for day in 0..60 {
        let [id, package, alias] = [(); 3].map(|()| format!("x-{}", random.random_range(0..12)));
        let kinds = [
            json!({ "aliases": [alias] }),
            json!({ "severity": [{ "score": "high" }] }),
            json!({ "withdrawn": "now" }),
        ];
        let kind = kinds[random.random_range(0..if day == 0 { 2 } else { 3 })].clone();
        world.publish("npm", &record(&id, day, "npm", &package, kind));
        if day == 0 {
            world.add().await.unwrap();
        } else if day % 4 == 3 {
            world.sync().await;
        }
    }
    let synced = world.in_force("npm").await;
    world.add().await.unwrap();
    assert!(synced.len() > 3 && synced == world.in_force("npm").await, "{synced:?}");
}

#[test]
fn each_database_has_its_own_way_to_rate_and_to_end_a_range() {
    let read = |ecosystem: &str, fields: Value, of_package: Value| {
        let mut record = record("X-1", 1, ecosystem, "a", fields);
        record["affected"][0].as_object_mut().unwrap().extend(of_package.as_object().cloned().unwrap());
        crate::osv::record(ecosystem.split(':').next().unwrap(), &record.to_string()).unwrap().remove(0)
    };
    let critical = json!({ "severity": [{ "score": "critical" }] });
    let urgency = |word| json!({ "ecosystem_specific": { "urgency": word } });
    for (ecosystem, fields, of_package, expected) in [
        (
            "npm",
            json!({ "database_specific": { "severity": "HIGH", "cwe_ids": ["CWE-506"] } }),
            json!({}),
            "malware",
        ),
        ("npm", json!({ "summary": "Important: an update" }), json!({}), "unrated"),
        ("AlmaLinux:9", json!({ "summary": "Important: an update" }), json!({}), "high"),
        ("Debian:12", critical.clone(), urgency("unimportant"), "low"),
        ("Debian:12", critical.clone(), urgency("not yet assigned"), "critical"),
        (
            "npm",
            json!({ "database_specific": { "severity": "LOW" }, "severity": [{ "score": V3 }] }),
            json!({}),
            "low",
        ),
        ("npm", json!({ "severity": [{ "score": V3 }, { "score": V4 }] }), json!({}), "low"),
        ("npm", json!({ "severity": [{ "score": format!("{V3}/") }] }), json!({}), "critical"),
        (
            "Ubuntu:24.04",
            critical,
            json!({ "severity": [{ "type": "Ubuntu", "score": "medium" }] }),
            "medium",
        ),
    ] {
        assert_eq!(read(ecosystem, fields, of_package).stated_severity.to_string(), expected, "{ecosystem}");
    }
    let bundle = read("Debian:12", json!({ "upstream": ["CVE-1", "CVE-2"] }), json!({})).flaw(None);
    assert!(bundle.is_about("cve-2") && !bundle.is_called("CVE-2"));
    let open = json!({
        "ranges": [{ "type": "ECOSYSTEM", "events": [{ "introduced": "0" }] }],
        "database_specific": { "last_known_affected_version_range": "< 2" },
    });
    assert_eq!(
        json!(read("npm", json!({}), open).versions.ranges),
        json!([[{ "introduced": "0" }, { "fixed": "2" }]])
    );
}

#[tokio::test]
async fn a_directory_without_usable_records_covers_nothing_and_replaces_nothing() {
    let mut world = World::start().await;
    world.publish("npm", &record("MAL-1", 1, "npm", "a", json!({})));
    world.publish("Go", &record("MAL-2", 1, "Go", "b", json!({})));
    world.publish("PyPI", &record("MAL-3", 1, "pypi", "c", json!({})));
    let source = world.add().await.unwrap();
    assert!(source.covers("npm") && !source.covers("PyPI"));
    assert_eq!(["npm", "PyPI"].map(|name| source.directories[name].without_effect), [0, 1]);
    world.upstream.put("npm/modified_id.csv", "");
    assert!(world.add().await.unwrap_err().contains("no advisories for npm"));
}

#[test]
fn each_entry_of_a_record_keeps_its_own_severity_and_its_best_range() {
    let entry = |ecosystem: &str, severity: &str, version: &str| {
        let package = json!({ "ecosystem": ecosystem, "name": "a" });
        json!({ "package": package, "severity": [{ "score": severity }], "versions": [version] })
    };
    let read = |directory: &str, affected: Value| {
        let mut record = record("X-1", 1, "", "", json!({}));
        record["affected"] = affected;
        crate::osv::record(directory, &record.to_string()).unwrap()
    };
    let both =
        read("Maven", json!([entry("Maven", "low", "1"), entry("Maven:https://example.org/", "high", "2")]));
    let both =
        both.iter().map(|it| format!("{} {} {:?}", it.ecosystem, it.stated_severity, it.versions.listed));
    assert_eq!(Vec::from_iter(both), [r#"Maven low ["1"]"#, r#"Maven high ["2"]"#]);

    let mut custom = entry("Debian:12", "low", "7");
    custom["ranges"] = json!([{ "type": "SEMVER", "events": [{ "introduced": "0" }] }]);
    let fixed = json!([{ "introduced": "0" }, { "fixed": "2.1.0" }]);
    custom["ecosystem_specific"] = json!({ "custom_ranges": [{ "type": "ECOSYSTEM", "events": fixed }] });
    assert_eq!(
        json!(read("Debian", json!([custom]))[0].versions),
        json!({ "listed": ["7"], "ranges": [fixed] })
    );
}

#[tokio::test]
async fn a_record_that_applies_only_in_part_is_listed_and_fails_no_sync() {
    let mut world = World::start().await;
    for (day, events) in [
        (1, json!([{ "fixed": "2.0.0" }])),
        (2, json!([{ "introduced": "0", "fixed": "0.11.82.1218" }])),
        (3, json!([{ "introduced": "0" }, { "mended": "2.0.0" }])),
    ] {
        let mut record = record(&format!("GO-{day}"), day, "Go", "a", json!({}));
        record["affected"][0]["ranges"] = json!([{ "type": "SEMVER", "events": events }]);
        world.publish("Go", &record);
    }
    let source = world.add().await.unwrap();
    assert_eq!((source.failures.len(), world.in_force("Go").await.len()), (0, 3));
    assert_eq!(
        source.directories["Go"].partial_records,
        [
            "GO-3: its event `mended` cannot be read",
            "GO-2: 0.11.82.1218 is no semantic version, so only its leading numbers count",
            "GO-1: a range lacks `introduced`, so it begins with the first version",
        ]
    );
}

#[tokio::test]
async fn a_record_that_moves_to_another_directory_leaves_the_first() {
    let mut world = World::start().await;
    world.publish("npm", &record("MAL-1", 1, "npm", "a", json!({})));
    world.add().await.unwrap();
    world.lists.remove("npm");
    world.publish("npm", &record("MAL-2", 1, "npm", "b", json!({})));
    world.publish("PyPI", &record("MAL-1", 2, "PyPI", "a", json!({})));
    world.sync().await;
    assert_eq!(world.in_force("npm").await, ["MAL-2 b malware"]);
    assert_eq!(world.in_force("PyPI").await, ["MAL-1 a malware"]);
}

#[tokio::test]
async fn records_that_an_earlier_release_has_read_are_read_once_more() {
    let mut world = World::start().await;
    world.publish("npm", &record("MAL-1", 1, "npm", "a", json!({})));
    let source = world.add().await.unwrap();
    let name = "osv".parse().unwrap();
    let stored = world.store.read(&name).await.unwrap().unwrap();
    let earlier = Source { reader: 0, ..source };
    world.store.replace(&name, Some(stored.manifest), &earlier, stored.layers).await.unwrap();
    for expected in [2, 2] {
        world.sync().await;
        assert_eq!(world.upstream.count("npm/MAL-1.json"), expected);
    }
}
