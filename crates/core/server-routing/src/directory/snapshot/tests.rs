//! Tests of which plugin a request is for, with the bundled router as the policy of every plugin.

mod events;

use gossamer_policy::rollout::{Command, Guard, Versions};
use gossamer_policy::{Policies, PolicySource};
use gossamer_wire::{Announcement, Generation, Policy as PolicyText};

use super::*;
use crate::trials::{self, Plans, canary_for};

const MODULE: &str = "package router\nimport rego.v1\noutput := {\"found\": false}\n";

async fn known(
    policies: &Policies,
    plugins: &[(&str, &str)],
) -> BTreeMap<PluginName, roster::Plugin<Arc<Policy>>> {
    let text = PolicyText { module: MODULE.to_owned(), data: "{}".to_owned() };
    let source = PolicySource::parse(text.digest(), MODULE, "{}").unwrap();
    let policy = policies.trust(&source).unwrap();
    let plugin = |(index, (name, media_type)): (usize, &(&str, &str))| {
        let node = NodeId::from_bytes([u8::try_from(index).unwrap(); 16]);
        let announcement = Arc::new(Announcement {
            node,
            generation: Generation::new(1),
            plugin: name.parse().unwrap(),
            version: "1.0.0".parse().unwrap(),
            media_types: vec![media_type.parse().unwrap()],
            kinds: Vec::new(),
            service: "127.0.0.1:1".parse().unwrap(),
            policy: text.clone(),
            events: gossamer_wire::EventsWanted::default(),
        });
        let hint = Hint { node, plugin: announcement.plugin.clone(), announcement: announcement.digest() };
        let announced = Announced {
            standing: AnnouncementState::Admitted,
            announcement: Some(Arc::clone(&announcement)),
        };
        let active = Active { announcement, policy_digest: policy.digest(), policy: Arc::clone(&policy) };
        let announced = BTreeMap::from([(hint, announced)]);
        let plugin = roster::Plugin { candidates: vec![active], announced, ..roster::Plugin::default() };
        (name.parse().unwrap(), plugin)
    };
    plugins.iter().enumerate().map(plugin).collect()
}

fn select(snapshot: &Snapshot, path: &str) -> Result<String, StatusCode> {
    let selected = snapshot.select(&Input::new("GET", path));
    selected.map(|route| route.plugin.to_string()).map_err(|none| none.status)
}

#[tokio::test]
async fn a_path_names_its_plugin_and_a_mount_its_own() {
    let policies = crate::testing::policies().await;
    let known = known(&policies, &[("yum", "a/yum"), ("static", "a/static")]).await;
    let mount = Mount {
        host: None,
        prefix: Some("/rpms".to_owned()),
        plugin: "yum".parse().unwrap(),
        repository: None,
    };
    let snapshot = Snapshot::new(known, &[mount], &BTreeMap::new());
    assert_eq!(select(&snapshot, "/artifacts/static/docs/file/a"), Ok("static".to_owned()));
    assert_eq!(select(&snapshot, "/rpms/a.rpm"), Ok("yum".to_owned()));
    assert_eq!(select(&snapshot, "/artifacts/pypi/simple"), Err(StatusCode::NOT_FOUND));
    assert_eq!(select(&snapshot, "/elsewhere"), Err(StatusCode::NOT_FOUND));
}

#[test]
fn every_way_to_a_plugin_that_exists_without_a_route_is_unavailable() {
    let yum: PluginName = "yum".parse().unwrap();
    let mount = Mount { host: None, prefix: Some("/rpms".to_owned()), plugin: yum.clone(), repository: None };
    let snapshot = Snapshot::new(BTreeMap::new(), &[mount], &BTreeMap::new());
    let snapshot = snapshot.expecting([(yum.clone(), vec!["a/yum".parse().unwrap()])].into());
    assert!(snapshot.plugins()[&yum].active.is_none());
    for (path, accepted, status) in [
        ("/artifacts/yum/a/repo/a.rpm", "a/other", 503),
        ("/artifacts/yum/api/v1/repository", "a/other", 503),
        ("/rpms/a.rpm", "a/other", 503),
        ("/artifacts/-/a", "a/yum", 503),
        ("/artifacts/-/a", "a/other", 404),
        ("/artifacts/dnf/a", "a/yum", 404),
        ("/elsewhere", "a/yum", 404),
    ] {
        let mut input = Input::new("GET", path);
        input.accept = vec![accepted.parse().unwrap()];
        assert_eq!(snapshot.select(&input).unwrap_err().status, status, "{path} {accepted}");
    }
}

#[tokio::test]
async fn two_claimants_that_are_both_routed_are_a_conflict() {
    let policies = crate::testing::policies().await;
    let known = known(&policies, &[("yum", "a/same"), ("dnf", "a/same")]).await;
    let snapshot = Snapshot::new(known, &[], &BTreeMap::new());
    let mut input = Input::new("GET", "/artifacts/-/x");
    input.accept = vec!["a/same".parse().unwrap()];
    assert_eq!(snapshot.select(&input).unwrap_err().status, StatusCode::CONFLICT);
    assert_eq!(snapshot.claimant(&"a/same".parse().unwrap()), None);
    assert_eq!(snapshot.conflicts().len(), 1);
}

#[tokio::test]
async fn repositories_in_a_canarys_slice_are_owned_by_an_instance_of_the_canary() {
    let policies = crate::testing::policies().await;
    let yum: PluginName = "yum".parse().unwrap();
    let mut known = known(&policies, &[("yum", "a/yum")]).await;
    let plugin = known.get_mut(&yum).unwrap();
    let mut canary = plugin.candidates[0].clone();
    let later = Announcement {
        node: NodeId::from_bytes([7; 16]),
        version: "2.0.0".parse().unwrap(),
        ..Announcement::clone(&canary.announcement)
    };
    canary.announcement = Arc::new(later);
    let announcement = Some(Arc::clone(&canary.announcement));
    let hint = Hint {
        node: NodeId::from_bytes([7; 16]),
        plugin: yum.clone(),
        announcement: canary.announcement.digest(),
    };
    plugin.announced.insert(hint, Announced { standing: AnnouncementState::Admitted, announcement });
    plugin.candidates.push(canary);

    let directory = tempfile::tempdir().unwrap();
    let (plans, _worker) = Plans::open(directory.path().join("plans"), NodeId::from_bytes([1; 16])).unwrap();
    let version = |text: &str| text.parse::<Version>().unwrap();
    let versions =
        Versions { active: Some(version("1.0.0")), admitted: vec![version("1.0.0"), version("2.0.0")] };
    let half = Canary { version: version("2.0.0"), percent: 50.try_into().unwrap(), guard: Guard::default() };
    plans.ask(yum.clone(), Command::Canary(half), versions).await.unwrap();
    let pins = BTreeMap::from([(yum.clone(), version("1.0.0"))]);
    let snapshot = Snapshot::new(known, &[], &pins).planned(plans.table());

    let keys: Vec<String> = (0..32).map(|number| format!("artifacts/yum/r{number}")).collect();
    let mut owned_by_canary = 0;
    for key in &keys {
        let owner = trials::owner(&snapshot, &yum, key).unwrap();
        let is_canarys = canary_for(&snapshot, &yum, key).is_some();
        assert_eq!(owner.version, version(if is_canarys { "2.0.0" } else { "1.0.0" }), "{key}");
        owned_by_canary += usize::from(is_canarys);
    }
    assert!((1..keys.len()).contains(&owned_by_canary), "{owned_by_canary}");
}

#[tokio::test]
async fn instances_are_those_that_were_admitted() {
    let policies = crate::testing::policies().await;
    let mut known = known(&policies, &[("yum", "a/yum")]).await;
    let yum: PluginName = "yum".parse().unwrap();
    assert_eq!(Snapshot::new(known.clone(), &[], &BTreeMap::new()).instances(&yum).len(), 1);
    for announced in known.get_mut(&yum).unwrap().announced.values_mut() {
        announced.standing = AnnouncementState::Refused { reason: "no".to_owned() };
    }
    assert_eq!(Snapshot::new(known, &[], &BTreeMap::new()).instances(&yum), []);
}
