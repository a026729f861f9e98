//! Tests of which plugins exist, and of what cores make of each other's records.

use gossamer_wire::NodeId;
use rand::rngs::SmallRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::super::cache::tests::kept;
use super::*;

fn name(plugin: &str) -> PluginName {
    plugin.parse().unwrap()
}

fn claiming(plugin: &str, media_type: &str, since_ms: u64) -> Kept {
    let mut announcement = Announcement::clone(&kept(plugin).announcement);
    announcement.media_types = vec![media_type.parse().unwrap()];
    Kept { since: Since::from_millis(since_ms), announcement: Arc::new(announcement), part: Part::LastGood }
}

/// Plans in which yum has this generation and retirement.
fn retiring(generation: u64, retirement: Option<Retirement>) -> PlanTable {
    let stamp = Stamp { generation, by: NodeId::from_bytes([1; 16]) };
    let retired = retirement.map(|retirement| (name("yum"), retirement));
    PlanTable::new(BTreeMap::new(), [(name("yum"), stamp)].into(), retired.into_iter().collect())
}

/// The record of yum at a core that keeps this.
fn record(kept: &[Kept], plans: &PlanTable) -> Record {
    let mut existing = Existing::default();
    existing.follow(kept, plans, Since::default());
    existing.records(kept, plans).remove(&name("yum")).unwrap()
}

#[test]
fn a_stored_record_gives_back_the_announcements_and_the_plan() {
    let planned = Kept { since: Since::default(), part: Part::Planned, ..kept("yum") };
    let all = [claiming("yum", "text/rpm", 7), planned];
    let pinned = Plan { pin: Some("1.0.0".parse().unwrap()), ..Plan::default() };
    let stamps = retiring(3, None).stamps().clone();
    let table = PlanTable::new([(name("yum"), pinned)].into(), stamps, BTreeMap::new());
    let read: Record = serde_json::from_str(&serde_json::to_string(&record(&all, &table)).unwrap()).unwrap();
    assert_eq!(read.kept(), all);
    assert_eq!(plans(&[(name("yum"), read)].into()), table);
}

#[test]
fn a_core_that_missed_a_removal_does_not_undo_it_but_a_new_instance_does() {
    let stale = record(&[kept("yum")], &PlanTable::default());
    let removed = stale.merge(&record(&[], &retiring(1, Some(Retirement::Removed))));
    assert_eq!(removed.kept(), []);
    assert_eq!(removed.merge(&stale), removed);
    assert_eq!(removed.merge(&record(&[kept("yum")], &retiring(2, None))).kept(), [kept("yum")]);
}

#[test]
fn a_plugin_whose_policy_is_no_longer_admitted_is_expected_until_it_is_retired() {
    let stored = record(&[claiming("yum", "text/rpm", 7)], &PlanTable::default());
    let mut existing = Existing::of(&[(name("yum"), stored.clone())].into());
    existing.follow(&[], &PlanTable::default(), Since::from_millis(9));
    assert_eq!(existing.expected(&PlanTable::default())[&name("yum")], ["text/rpm"]);
    assert_eq!(existing.records(&[], &PlanTable::default())[&name("yum")], stored);
    assert!(existing.expected(&retiring(1, Some(Retirement::Forgotten))).is_empty());

    existing.follow(&[], &retiring(2, Some(Retirement::Removed)), Since::from_millis(9));
    assert!(existing.expected(&PlanTable::default()).is_empty());
}

#[test]
fn a_plugin_that_has_lost_its_media_type_keeps_only_its_name() {
    let none = PlanTable::default();
    let stored = record(&[claiming("yum", "text/rpm", 7)], &none);
    let mut existing = Existing::of(&[(name("yum"), stored.clone())].into());
    let heir = [claiming("dnf", "text/rpm", 8)];
    existing.follow(&heir, &none, Since::from_millis(9));
    let records = existing.records(&heir, &none);
    assert_eq!(stored.merge(&records[&name("yum")]).kept(), []);
    assert_eq!(records[&name("dnf")].kept(), heir);
    assert!(existing.expected(&none).contains_key(&name("yum")));

    existing.follow(&heir, &none, Since::from_millis(10));
    assert_eq!(existing.records(&heir, &none), records, "nothing is written while nothing changes");
}

#[test]
fn cores_that_write_in_any_order_arrive_at_one_record_and_then_change_nothing() {
    for seed in 0..300 {
        let mut random = SmallRng::seed_from_u64(seed);
        let mut cores = Vec::new();
        for core in 0..4 {
            let kept = claiming("yum", &format!("text/{core}"), random.random_range(0..3));
            let retirements = [None, Some(Retirement::Forgotten), Some(Retirement::Removed)];
            let plans = retiring(random.random_range(1..4), retirements[random.random_range(0..3)]);
            cores.push(record(&[kept], &plans));
        }
        // What a removal has dropped comes back when its core next compares, hence two rounds.
        let first = cores.iter().chain(&cores).fold(Record::default(), |stored, known| stored.merge(known));
        cores.shuffle(&mut random);
        let second = cores.iter().chain(&cores).fold(Record::default(), |stored, known| stored.merge(known));
        assert_eq!(first, second, "seed {seed}");
        assert!(cores.iter().all(|known| first.merge(known) == first), "seed {seed}");
    }
}
