//! Plugins as resources, their rollouts, and what agents are told of them.

use gossamer_oci::Digest;
use gossamer_wire::assignment::AssignmentsRequest;
use gossamer_wire::rollout::{Rollout, Rollouts};

use super::*;

/// The settings of a version, with further keys.
fn settings(version: &str, mut more: Value) -> Value {
    more["archive"] = json!({ "digest": Digest::sha256(version.as_bytes()), "version": version });
    more
}

/// The request of an agent on which this version of `notes` has served.
fn request(agent: &str, served: &str) -> AssignmentsRequest {
    let served = [("notes".parse().unwrap(), Digest::sha256(served.as_bytes()))].into();
    AssignmentsRequest { agent: agent.to_owned(), served }
}

impl World {
    /// A world with `notes` 1.0.0, whose secret TOKEN is `first`.
    fn with_notes() -> Self {
        let mut world = Self::new();
        world.defined = Arc::new(Defined { bundled: ["npm".to_owned()].into(), ..Defined::default() });
        let notes =
            json!({ "settings": settings("1.0.0", json!({ "secret_values": { "TOKEN": "first" } })) });
        world.put(Kind::Plugin, "notes", notes).unwrap();
        world
    }

    fn step(&mut self, call: Value) -> Result<Vec<String>, String> {
        let call = serde_json::from_value(call).unwrap();
        self.change(None, |draft, caller| draft.roll_out(caller, "notes", &call))
    }

    /// The version and the secrets of each plugin that this agent gets.
    fn assigned(&self, agent: &str, rollouts: &Rollouts) -> String {
        self.assigned_after(agent, "1.0.0", rollouts)
    }

    fn assigned_after(&self, agent: &str, served: &str, rollouts: &Rollouts) -> String {
        let request = request(agent, served);
        let assignments = InForce(Arc::new(self.state())).assignments(&request, &|_| true, rollouts).unwrap();
        let words = assignments.into_iter().flat_map(|it| {
            let secrets = it.secrets.into_values().map(|secret| secret.value.unwrap_or("?".to_owned()));
            it.archive.map(|archive| archive.version.to_string()).into_iter().chain(secrets)
        });
        words.collect::<Vec<_>>().join(" ")
    }

    fn held(&self) -> Vec<&'static str> {
        let archives = self.state().archives();
        let versions = ["1.0.0", "2.0.0", "3.0.0"].into_iter();
        versions.filter(|version| archives.contains(&Digest::sha256(version.as_bytes()))).collect()
    }
}

#[test]
fn a_cancelled_rollout_leaves_no_trace_and_a_finished_one_keeps_one_earlier_archive() {
    let mut world = World::with_notes();
    let none = &Rollouts::new();
    let with_new_secret = settings("2.0.0", json!({ "secret_values": { "TOKEN": "second" } }));
    assert_eq!(
        world.step(json!({ "step": "begin", "next": with_new_secret })).unwrap(),
        ["change plugin notes"]
    );
    assert_eq!(world.assigned("a", none), "2.0.0 second");
    world.step(json!({ "step": "cancel" })).unwrap();
    assert_eq!((world.assigned("a", none).as_str(), world.held()), ("1.0.0 first", vec!["1.0.0"]));

    let scaled = settings("3.0.0", json!({ "secrets": ["TOKEN"], "instances": 2 }));
    let [second, third] =
        ["2.0.0", "3.0.0"].map(|version| settings(version, json!({ "secrets": ["TOKEN"] })));
    for next in [second, third, scaled] {
        world.step(json!({ "step": "begin", "next": next })).unwrap();
        world.step(json!({ "step": "finish" })).unwrap();
    }
    assert_eq!((world.assigned("a", none).as_str(), world.held()), ("3.0.0 first", vec!["2.0.0", "3.0.0"]));
    assert_refused(world.step(json!({ "step": "finish" })), "no rollout");
    world.delete(Kind::Plugin, "notes").unwrap();
    assert!(world.held().is_empty());
}

#[test]
fn what_is_read_has_no_secret_and_can_be_written_back_also_during_a_rollout() {
    let mut world = World::with_notes();
    world.step(json!({ "step": "begin", "next": settings("2.0.0", json!({})), "is_canary": true })).unwrap();
    let [notes] = &world.documents(Kind::Plugin)[..] else { panic!() };
    assert!(!notes.json().to_string().contains("first") && !world.rows[0].record.contains("first"));
    assert_eq!(
        notes.written(),
        json!({ "name": "notes", "settings": settings("1.0.0", json!({ "secrets": ["TOKEN"] })) })
    );
    assert_eq!(world.put(Kind::Plugin, "notes", notes.json()), Ok(Vec::new()));
    assert_eq!(world.apply(json!({ "plugins": [notes.written()] }), false), Ok(Vec::new()));
    let other = settings("3.0.0", json!({}));
    assert_refused(world.put(Kind::Plugin, "notes", json!({ "settings": other })), "a rollout is under way");
    assert_refused(world.step(json!({ "step": "begin", "next": other })), "a rollout is under way");
}

#[test]
fn an_agent_keeps_the_earlier_settings_while_a_plugin_moves_away_and_gets_them_back_after_a_bad_canary() {
    let mut world = World::with_notes();
    let moved = settings("2.0.0", json!({ "agents": ["b"] }));
    world.step(json!({ "step": "begin", "next": moved, "is_canary": true })).unwrap();
    let none = &Rollouts::new();
    assert_eq!(["a", "b"].map(|agent| world.assigned(agent, none)), ["1.0.0 first", "2.0.0"]);
    let ended = Rollout { rolled_back: "2.0.0".parse().ok(), ..Rollout::default() };
    assert_eq!(world.assigned("b", &[("notes".parse().unwrap(), ended)].into()), "1.0.0 first");
    world.step(json!({ "step": "finish" })).unwrap();
    assert_eq!(["a", "b"].map(|agent| world.assigned(agent, none)), ["", "2.0.0"]);
}

#[test]
fn an_agent_is_told_nothing_beyond_its_grant_and_nothing_at_all_if_a_plugin_is_unreadable() {
    let mut world = World::with_notes();
    let told = |world: &World, may_run| {
        InForce(Arc::new(world.state())).assignments(&request("a", "1.0.0"), &|_| may_run, &Rollouts::new())
    };
    assert_eq!(told(&world, false), Some(Vec::new()));
    world.rows[0].record = r#"{"of a later release": true}"#.to_owned();
    assert_eq!(told(&world, true), None);
}

#[test]
fn mistakes_are_refused_with_their_cause() {
    let mut world = World::with_notes();
    world.put(Kind::Plugin, "npm", json!({})).unwrap();
    world.put(Kind::Team, "shop", json!({})).unwrap();
    for (name, wanted, cause) in [
        ("nmp", json!({}), "no bundled plugin"),
        ("Notes", settings("1.0.0", json!({})), "plugin"),
        ("shop", settings("1.0.0", json!({})), "a team has this name"),
        ("notes", settings("one", json!({})), "version"),
        ("npm", json!({ "instances": 0 }), "1 to 100 instances"),
        ("npm", json!({ "variables": { "A=B": "" } }), "not the name of a variable"),
        ("npm", json!({ "variables": { "A": "\0" } }), "null byte"),
        ("npm", json!({ "variables": { "A": "" }, "secrets": ["A"] }), "both a variable and a secret"),
    ] {
        assert_refused(world.put(Kind::Plugin, name, json!({ "settings": wanted })), cause);
    }
    let same = json!({ "step": "begin", "next": settings("1.0.0", json!({})), "is_canary": true });
    assert_refused(world.step(same), "a version after 1.0.0");
    assert_refused(world.put_as(Some("shop"), Kind::Plugin, "npm", json!({})), "administer");
}

#[test]
fn an_agent_gets_a_canary_only_once_the_present_version_has_served_there() {
    let mut world = World::with_notes();
    world.step(json!({ "step": "begin", "next": settings("2.0.0", json!({})), "is_canary": true })).unwrap();
    let assigned =
        ["0.9.0", "1.0.0", "2.0.0"].map(|served| world.assigned_after("a", served, &Rollouts::new()));
    assert_eq!(assigned, ["1.0.0 first", "2.0.0", "2.0.0"]);
}

#[test]
fn the_record_of_a_change_has_no_login_of_a_url() {
    let variables =
        json!({ "variables": { "HTTPS_PROXY": "http://ada:p@ss@proxy:3128", "MAIL": "ada@example.org" } });
    let mut plugin = json!({ "settings": variables, "next": variables });
    crate::resources::plugins::hide_logins(&mut plugin);
    let hidden =
        json!({ "variables": { "HTTPS_PROXY": "http://(hidden)@proxy:3128", "MAIL": "ada@example.org" } });
    assert_eq!(plugin, json!({ "settings": hidden, "next": hidden }));
}
