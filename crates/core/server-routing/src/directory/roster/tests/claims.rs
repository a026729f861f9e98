//! Two plugins that claim one media type: the first one keeps it, whichever is heard of first.

use super::*;

fn claiming(node: u8, plugin: &str, version: &str, media_types: &[&str]) -> Announcement {
    Announcement {
        plugin: plugin.parse().unwrap(),
        media_types: media_types.iter().map(|text| text.parse().unwrap()).collect(),
        ..announce(node, version, &format!("{plugin} {version}"))
    }
}

/// Returns the version by which each plugin is routed.
fn routed(roster: &Roster<String>) -> Vec<String> {
    let plugins = roster.plugins();
    let best = plugins.values().filter_map(|plugin| plugin.candidates.first());
    best.map(|active| active.policy.clone()).collect()
}

fn standing(roster: &Roster<String>, plugin: &str) -> AnnouncementState {
    let known = roster.plugins().remove(&plugin.parse::<PluginName>().unwrap()).unwrap();
    known.announced.into_values().next().unwrap().standing
}

fn claim(plugin: &str, media_type: &str, since_ms: u64) -> Claim {
    Claim {
        plugin: plugin.parse().unwrap(),
        media_type: media_type.parse().unwrap(),
        since: Since::from_millis(since_ms),
    }
}

#[test]
fn a_later_claim_is_held_back_and_told_why() {
    let mut roster = roster(BTreeMap::new());
    let yum = claiming(1, "yum", "1.0.0", &["a/rpm"]);
    let dnf = claiming(2, "dnf", "1.0.0", &["a/deb", "a/rpm"]);
    settle(&mut roster, &[&yum], start());
    settle(&mut roster, &[&yum, &dnf], start());
    assert_eq!(routed(&roster), ["yum 1.0.0"]);
    let obstacle = Obstacle { media_type: "a/rpm".parse().unwrap(), holder: "yum".parse().unwrap() };
    assert_eq!(standing(&roster, "dnf"), AnnouncementState::HeldBack(obstacle));
    assert_eq!(standing(&roster, "yum"), AnnouncementState::Admitted);
    let dnf = &roster.plugins()["dnf"];
    assert!(dnf.unrouted[0].reason.contains("yum was given a/rpm first"), "{:?}", dnf.unrouted);
}

#[test]
fn a_version_that_is_held_back_leaves_the_last_good_one_active() {
    let mut roster = roster(BTreeMap::new());
    let yum = claiming(1, "yum", "1.0.0", &["a/rpm"]);
    let old = claiming(2, "dnf", "1.0.0", &["a/deb"]);
    let new = claiming(2, "dnf", "2.0.0", &["a/deb", "a/rpm"]);
    settle(&mut roster, &[&yum, &old], start());
    settle(&mut roster, &[&yum, &new], start());
    assert_eq!(routed(&roster), ["dnf 1.0.0", "yum 1.0.0"]);
}

#[test]
fn a_claim_stays_while_its_plugin_is_away_and_ends_when_the_plugin_drops_it() {
    let mut roster = roster(BTreeMap::new());
    let yum = claiming(1, "yum", "1.0.0", &["a/rpm"]);
    let dnf = claiming(2, "dnf", "1.0.0", &["a/rpm"]);
    settle(&mut roster, &[&yum], start());
    settle(&mut roster, &[&dnf], start());
    assert_eq!(routed(&roster), ["yum 1.0.0"], "it may be back in a moment");
    let without = claiming(1, "yum", "2.0.0", &["a/srpm"]);
    settle(&mut roster, &[&without, &dnf], start());
    assert_eq!(routed(&roster), ["dnf 1.0.0", "yum 2.0.0"]);
}

#[test]
fn the_older_claim_wins_on_every_core_once_they_have_told_each_other() {
    let yum = claiming(1, "yum", "1.0.0", &["a/rpm"]);
    let dnf = claiming(2, "dnf", "1.0.0", &["a/rpm"]);
    for order in [[&yum, &dnf], [&dnf, &yum]] {
        let mut roster = roster(BTreeMap::new());
        settle(&mut roster, &order[..1], start());
        settle(&mut roster, &order, start());
        roster.handle(Input::Offered(Vec::new(), vec![claim("yum", "a/rpm", 5)]), start());
        assert_eq!(routed(&roster), ["yum 1.0.0"]);
        assert_eq!(roster.claims(), [claim("yum", "a/rpm", 5)], "only what is routed by is a claim");
    }
}

#[test]
fn an_operator_can_give_a_media_type_to_one_plugin_or_to_none() {
    let yum = claiming(1, "yum", "1.0.0", &["a/rpm"]);
    let dnf = claiming(2, "dnf", "1.0.0", &["a/rpm"]);
    let live = |rules: Rules| {
        let clock = Clock { at: start(), since: Since::default() };
        let mut roster = Roster::new(Preferences::default(), rules, clock);
        settle(&mut roster, &[&yum], start());
        settle(&mut roster, &[&yum, &dnf], start());
        routed(&roster)
    };
    let given = BTreeMap::from([("a/rpm".parse().unwrap(), "dnf".parse().unwrap())]);
    assert_eq!(live(Rules { given, ..Rules::default() }), ["dnf 1.0.0"]);
    let refuse = Rules { conflicts: Conflicts::Refuse, ..Rules::default() };
    assert_eq!(live(refuse), ["dnf 1.0.0", "yum 1.0.0"], "requests by the type are told of both");
}

#[test]
fn what_was_held_back_is_shown_after_a_restart_and_what_was_good_is_routed() {
    let mut roster = roster(BTreeMap::new());
    let yum = claiming(1, "yum", "1.0.0", &["a/rpm"]);
    let dnf = claiming(2, "dnf", "1.0.0", &["a/rpm"]);
    let bad = announce(3, "3.0.0", "bad");
    settle(&mut roster, &[&yum], start());
    settle(&mut roster, &[&yum, &dnf, &bad], start());
    let kept = roster.kept();
    let mut again = self::roster(BTreeMap::new());
    let claims = kept.iter().flat_map(Claim::remembered).collect();
    let outputs = again.handle(Input::Offered(kept, claims), start());
    answer(&mut again, outputs, &[], start());
    assert_eq!(routed(&again), ["yum 1.0.0"]);
    assert_eq!(again.plugins()["dnf"].unrouted[0].reason, roster.plugins()["dnf"].unrouted[0].reason);
    assert_eq!(again.plugins()["yum"].unrouted[0].reason, "it is bad");
    settle(&mut again, &[&dnf], start());
    assert_eq!(routed(&again), ["yum 1.0.0"], "returning first makes no difference");
}

#[test]
fn a_version_that_a_plan_names_is_there_after_a_restart() {
    let pins: BTreeMap<PluginName, Version> = [("yum".parse().unwrap(), "1.0.0".parse().unwrap())].into();
    let mut roster = self::roster(pins.clone());
    settle(&mut roster, &[&announce(1, "1.0.0", "old"), &announce(2, "2.0.0", "new")], start());
    settle(&mut roster, &[&announce(2, "2.0.0", "new")], start());
    assert_eq!(candidates(&roster), ["new", "old"]);
    let mut again = self::roster(pins);
    let outputs = again.handle(Input::Offered(roster.kept(), Vec::new()), start());
    answer(&mut again, outputs, &[], start());
    settle(&mut again, &[&announce(2, "2.0.0", "new")], start());
    assert_eq!(candidates(&again), ["new", "old"]);
}
