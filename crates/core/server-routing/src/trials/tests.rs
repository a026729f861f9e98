//! Tests of what is stored and recorded.

use std::collections::BTreeMap;

use gossamer_policy::rollout::{Canary, Command, Guard, Versions};
use gossamer_policy::{Difference, RuleDifference};
use semver::Version;

use super::difference::Pair;
use super::*;

fn version(text: &str) -> Version {
    text.parse().unwrap()
}

fn node(number: u8) -> NodeId {
    NodeId::from_bytes([number; 16])
}

fn yum() -> PluginName {
    "yum".parse().unwrap()
}

fn versions() -> Versions {
    Versions { active: Some(version("1.0.0")), admitted: vec![version("1.0.0"), version("2.0.0")] }
}

#[test]
fn reads_writes_and_missing_files_of_a_repository_are_in_one_slice() {
    let repository: gossamer_oci::RepositoryName = "artifacts/static/docs/files".parse().unwrap();
    let lookup = gossamer_policy::Lookup::Tags { repository: repository.clone() };
    let answer = gossamer_policy::Answer::Tags(Arc::from([]));
    let digest = gossamer_oci::Digest::sha256(b"");
    let trail = |decision: Decision, lookups: &[(gossamer_policy::Lookup, gossamer_policy::Answer)]| Trail {
        policy: digest,
        input: Arc::new(gossamer_policy::Input::new("GET", "/artifacts/static/docs/file/a")),
        lookups: lookups.into(),
        body_read: false,
        decision,
        micros: 0,
        how: gossamer_policy::How::Trusted,
    };
    let looked = [(lookup, answer)];
    let blob = Decision::Blob { repository, digest, media_type: None, cache_control: None };
    let missing = || Decision::NotFound { reason: String::new() };
    let forward = Decision::Forward { key: Some("artifacts/static/docs".to_owned()) };
    for trail in [trail(blob, &looked), trail(missing(), &looked), trail(forward, &[])] {
        assert_eq!(key(&trail), "artifacts/static/docs", "{trail:?}");
    }
    assert_eq!(key(&trail(missing(), &[])), "/artifacts/static/docs/file/a");
}

#[tokio::test]
async fn a_plan_is_on_disk_when_it_is_answered() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("rollouts.json");
    let (plans, _worker) = Plans::open(file.clone(), node(1)).unwrap();
    let canary =
        Canary { version: version("2.0.0"), percent: 10.try_into().unwrap(), guard: Guard::default() };
    let plan = plans.ask(yum(), Command::Canary(canary), versions()).await.unwrap();
    let (again, _worker) = Plans::open(file, node(1)).unwrap();
    assert_eq!(again.table().get("yum"), Some(&plan));
    assert_eq!(pins(&BTreeMap::new(), &again.table()), BTreeMap::from([(yum(), version("1.0.0"))]));
}

#[tokio::test]
async fn a_guard_ends_a_canary_without_being_asked() {
    let directory = tempfile::tempdir().unwrap();
    let (plans, _worker) = Plans::open(directory.path().join("rollouts.json"), node(1)).unwrap();
    let canary =
        Canary { version: version("2.0.0"), percent: 10.try_into().unwrap(), guard: Guard::default() };
    plans.ask(yum(), Command::Canary(canary), versions()).await.unwrap();
    for _ in 0..20 {
        plans.answered(&yum(), &version("2.0.0"), Outcome::ServerError);
    }
    assert_eq!(plans.table().get("yum").unwrap().canary, None);
}

fn opened(directory: &tempfile::TempDir, number: u8) -> Plans {
    Plans::open(directory.path().join(format!("{number}.json")), node(number)).unwrap().0
}

#[tokio::test]
async fn cores_that_tell_each_other_their_plans_end_with_the_same_ones() {
    let directory = tempfile::tempdir().unwrap();
    let [one, two] = [opened(&directory, 1), opened(&directory, 2)];
    one.ask(yum(), Command::Pin(version("1.0.0")), versions()).await.unwrap();
    two.adopt(&one.table().register());
    assert_eq!(two.table(), one.table());
    assert_eq!(two.table().get("yum").unwrap().pin, Some(version("1.0.0")));

    // The later generation wins, and older plans change nothing.
    let old = one.table().register();
    two.ask(yum(), Command::Pin(version("2.0.0")), versions()).await.unwrap();
    two.adopt(&old);
    assert_eq!(two.table().get("yum").unwrap().pin, Some(version("2.0.0")));

    // Of two plans made without knowing of each other, the one of the larger node wins.
    one.ask(yum(), Command::Shadow(version("2.0.0")), versions()).await.unwrap();
    let of_one = one.table().register();
    let of_two = two.table().register();
    one.adopt(&of_two);
    two.adopt(&of_one);
    assert_eq!(two.table(), one.table());
    assert_eq!(one.table().get("yum").unwrap().shadow, None);
}

#[tokio::test]
async fn a_core_that_was_away_does_not_bring_back_a_withdrawn_plan() {
    let directory = tempfile::tempdir().unwrap();
    let [one, two] = [opened(&directory, 1), opened(&directory, 2)];
    one.ask(yum(), Command::Shadow(version("2.0.0")), versions()).await.unwrap();
    two.adopt(&one.table().register());
    one.ask(yum(), Command::Unshadow, versions()).await.unwrap();
    assert_eq!(one.table().get("yum"), None);
    let one = opened(&directory, 1); // as its disk remembers
    one.adopt(&two.table().register());
    assert_eq!(one.table().get("yum"), None);
    two.adopt(&one.table().register());
    assert_eq!(two.table().get("yum"), None);
}

#[test]
fn plans_of_one_core_are_still_read() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("rollouts.json");
    std::fs::write(&path, "{\"yum\": {\"pin\": \"1.0.0\"}}").unwrap();
    let (plans, _worker) = Plans::open(path, node(1)).unwrap();
    assert_eq!(plans.table().get("yum").unwrap().pin, Some(version("1.0.0")));
    assert_eq!(plans.table().stamps()["yum"], Stamp { generation: 1, by: node(1) });
}

#[test]
fn plans_that_cannot_be_read_are_an_error() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("rollouts.json");
    std::fs::write(&path, "{\"yum\": 1}").unwrap();
    assert!(Plans::open(path, node(1)).is_err());
}

fn different(rule: &str) -> Difference {
    let decision = Decision::NotFound { reason: String::new() };
    Difference {
        method: "GET".to_owned(),
        path: "/".to_owned(),
        ours: decision.clone(),
        theirs: Ok(decision),
        rules: vec![RuleDifference { rule: rule.to_owned(), ours: None, theirs: None }],
    }
}

#[test]
fn differences_are_gathered_by_rule_and_bounded() {
    let mut differences = Differences::default();
    let pair = Pair { plugin: yum(), ours: version("1.0.0"), theirs: version("2.0.0") };
    differences.note(pair.clone(), None);
    for _ in 0..3 {
        differences.note(pair.clone(), Some(different("file")));
    }
    let shown = differences.show(&yum());
    assert_eq!(shown[0]["requests"], 4);
    assert_eq!(shown[0]["differences"][0]["count"], 3);
    assert_eq!(shown[0]["differences"][0]["rules"][0], "file");
    for number in 0..1000 {
        differences.note(pair.clone(), Some(different(&format!("rule_{number}"))));
    }
    let shown = differences.show(&yum());
    assert_eq!(shown[0]["differences"].as_array().unwrap().len(), 64);
    assert_eq!(shown[0]["others"], 1000 - 63);

    // Rare, late, and by the same rule as many harmless ones.
    let denial = Ok(Decision::Deny { status: 403, reason: String::new() });
    for theirs in [Ok(Decision::Forward { key: None }), Err("broken".to_owned()), denial] {
        differences.note(pair.clone(), Some(Difference { theirs, ..different("file") }));
    }
    let shown = differences.show(&yum());
    let outcomes: Vec<_> = (0..4).map(|at| shown[0]["differences"][at]["to"].as_str().unwrap()).collect();
    assert_eq!(outcomes, ["deny", "failure", "forward", "not_found"]);
}
