//! What an agent runs after each answer of the cores, and after each thing that it sees of its processes.

use gossamer_wire::assignment::AssignedSecret;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;

/// `setting` stands for all that makes another revision of the process.
fn notes(revision: u64, setting: &str) -> Assignment {
    Assignment {
        plugin: "notes".parse().unwrap(),
        revision,
        instances: 1.try_into().unwrap(),
        archive: None,
        variables: [("SETTING".to_owned(), setting.to_owned())].into(),
        secrets: BTreeMap::new(),
    }
}

struct World {
    plugins: BTreeMap<PluginName, Followed>,
    now: Instant,
    has_cores: bool,
}

impl World {
    /// With `notes` serving the setting `old` of the catalog `a`.
    fn new() -> Self {
        let mut world = Self { plugins: BTreeMap::new(), now: crate::restarts::now(), has_cores: true };
        world.hear("a", Some(notes(1, "old")));
        assert_eq!(world.see(Progress::Serving), "serving old");
        world
    }

    fn hear(&mut self, catalog: &str, assignment: Option<Assignment>) {
        let answer = Assignments { catalog: catalog.to_owned(), plugins: Vec::from_iter(assignment) };
        learn(&mut self.plugins, vec![answer]);
        self.adopt();
    }

    fn notes(&mut self) -> &mut Followed {
        self.plugins.values_mut().next().unwrap()
    }

    fn adopt(&mut self) {
        let now = self.now;
        let followed = self.notes();
        if followed.is_due(now) {
            followed.adopt(followed.target().cloned());
        }
    }

    /// The state that cores are told, and the setting that runs afterwards.
    fn see(&mut self, progress: Progress) -> String {
        let (now, has_cores) = (self.now, self.has_cores);
        let status = self.notes().observe(&"notes".parse().unwrap(), progress, has_cores, now);
        self.adopt();
        let running = self.notes().adopted.as_ref().map_or("nothing", |it| &it.variables["SETTING"]);
        format!("{} {running}", status.map_or("gone", |status| status.state.as_str()))
    }
}

fn failed() -> Progress {
    Progress::Failed("exited with 1".to_owned())
}

#[test]
fn settings_that_do_not_start_give_way_until_the_next_revision() {
    let mut world = World::new();
    world.hear("a", Some(notes(2, "new")));
    assert_eq!(world.see(Progress::Changing(None)), "starting new");
    assert_eq!(world.see(failed()), "failed old");
    world.hear("a", Some(notes(2, "new")));
    assert_eq!(world.see(Progress::Serving), "failed old");
    world.hear("a", Some(notes(3, "new")));
    assert_eq!(world.see(Progress::Serving), "serving new");
    assert_eq!(world.see(failed()), "failed new");
}

#[test]
fn a_refusal_counts_only_if_it_lasts_and_nothing_counts_without_cores() {
    let blocked = || Progress::Blocked("refused: no".to_owned());
    let mut world = World::new();
    world.hear("a", Some(notes(2, "new")));
    world.has_cores = false;
    assert_eq!(world.see(failed()), "failed new");
    assert_eq!(world.see(blocked()), "starting new");
    world.now += BLOCKED_MAX;
    world.has_cores = true;
    assert_eq!(world.see(blocked()), "starting new");
    world.now += BLOCKED_MAX;
    assert_eq!(world.see(blocked()), "failed old");
}

#[test]
fn a_quick_failure_gets_a_second_attempt_and_a_slow_one_does_not() {
    let mut world = World::new();
    world.hear("a", Some(notes(2, "new")));
    let retrying = || Progress::Retrying("is not healthy".to_owned());
    assert_eq!(world.see(retrying()), "starting new");
    world.hear("a", Some(notes(3, "new")));
    assert_eq!(world.see(Progress::Changing(None)), "starting new");
    world.now += SLOW_FAILURE;
    assert_eq!(world.see(retrying()), "failed old");
}

#[test]
fn a_canary_that_has_started_is_left_to_the_cores() {
    let mut world = World::new();
    world.hear("a", Some(notes(2, "new")));
    assert_eq!(world.see(Progress::Trial), "trial new");
    assert_eq!(world.see(failed()), "failed new");
}

#[test]
fn only_its_own_catalog_takes_a_plugin_away() {
    let mut world = World::new();
    learn(&mut world.plugins, Vec::new());
    world.hear("b", None);
    assert_eq!(world.see(Progress::Serving), "serving old");
    world.hear("a", None);
    assert_eq!(world.see(Progress::Changing(None)), "stopping nothing");
    assert_eq!(world.see(Progress::Absent), "gone nothing");
}

#[test]
fn a_core_that_cannot_open_a_secret_changes_nothing() {
    let with_secret = |value: Option<&str>| {
        let secret = AssignedSecret { id: "7".to_owned(), value: value.map(str::to_owned) };
        Assignment { secrets: [("TOKEN".to_owned(), secret)].into(), ..notes(2, "old") }
    };
    let mut world = World::new();
    world.hear("a", Some(with_secret(Some("hunter2"))));
    world.hear("a", Some(with_secret(None)));
    assert_eq!(world.notes().adopted, Some(with_secret(Some("hunter2"))));
}

#[test]
fn what_runs_is_always_what_is_wanted_or_what_has_last_served() {
    for seed in 0..200 {
        let random = &mut StdRng::seed_from_u64(seed);
        let mut world = World::new();
        let (mut wanted, mut served) = ("old", "old".to_owned());
        for revision in 2..60 {
            world.now += Duration::from_secs(random.random_range(0..5));
            world.has_cores = random.random_bool(0.8);
            if random.random_bool(0.3) {
                wanted = ["old", "new", "newer"][random.random_range(0..3)];
                world.hear("a", Some(notes(revision, wanted)));
            }
            let seen = [Progress::Serving, Progress::Trial, Progress::Blocked(String::new()), failed()];
            let said = world.see(seen[random.random_range(0..seen.len())].clone());
            match said.split_once(' ').unwrap() {
                ("failed", running) => assert!(running == wanted || running == served, "seed {seed}: {said}"),
                (state, running) => {
                    assert_eq!(running, wanted, "seed {seed}: {said}");
                    served = if state == "serving" { running.to_owned() } else { served };
                }
            }
        }
    }
}
