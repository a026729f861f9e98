//! Rollouts on a model of an agent, whose runs start in random order.

use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;
use crate::restarts::RETRY_POLICY;
use crate::supervision::Restart;

/// One process of a program that uses the SDK. A revision is named after its version.
struct Machine {
    upgrades: Upgrades,
    actual: BTreeMap<SeatName, Actual>,
    rollout: Rollout,
    instances: u16,
    replacing: Replacing,
    random: StdRng,
}

impl Machine {
    fn new(seed: u64, replacing: Replacing) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let (upgrades, actual, rollout) = Default::default();
        let mut machine =
            Self { upgrades, actual, rollout, instances: random.random_range(1..4), replacing, random };
        machine.run("1.0.0");
        machine.rollout.pin = "1.0.0".parse().ok();
        machine
    }

    /// Lets runs start in any order, among restarts of the agent. Returns the revisions of its seats, each group once.
    fn run(&mut self, revision: &str) -> Vec<String> {
        self.steps(revision, 0..120)
    }

    /// The agent restarts only in the first 40.
    fn steps(&mut self, revision: &str, steps: std::ops::Range<u8>) -> Vec<String> {
        let (plugin, origin) = ("notes".parse().unwrap(), Origin::default());
        let wanted = Wanted {
            revision: revision.to_owned(),
            replacing: self.replacing,
            restart: Restart::Always,
            ready_max: Duration::MAX,
            retry_policy: RETRY_POLICY,
        };
        let seat = |instance| (SeatName { process: "it".to_owned(), instance }, wanted.clone());
        let configured = (1..=self.instances).map(seat).collect();
        for step in steps {
            if step == 0 || (step < 40 && self.random.random_ratio(1, 8)) {
                self.upgrades = Upgrades { served: self.upgrades.served.clone(), ..Upgrades::default() };
            } else if self.random.random() {
                self.upgrades.rollouts = Some([(PluginName::clone(&plugin), self.rollout.clone())].into());
            }
            let plugins = [Configured { process: "it", plugin: &plugin, origin: &origin, startable: None }];
            let (seats, had_pinned) =
                (self.upgrades.seats(&configured, &plugins, &self.actual), self.has_pinned());
            self.actual.retain(|seat, _| seats.wanted.contains_key(seat));
            for (seat, Wanted { revision, .. }) in seats.wanted {
                if self.actual.get(&seat).is_none_or(|now| now.revision.as_ref() != Some(&revision))
                    && self.random.random()
                {
                    let node = NodeId::from_bytes(self.random.random());
                    self.rollout.instances.insert(node, revision.parse().unwrap());
                    self.actual.insert(
                        seat,
                        Actual { state: State::Running, revision: Some(revision), node: Some(node) },
                    );
                }
            }
            assert!(self.has_pinned() || !had_pinned);
        }
        self.actual.values().step_by(self.instances.into()).filter_map(|now| now.revision.clone()).collect()
    }

    fn has_pinned(&self) -> bool {
        self.actual.values().any(|now| now.revision == self.rollout.pin.as_ref().map(Version::to_string))
    }
}

#[test]
fn the_pinned_version_runs_at_every_moment_of_a_trial_a_rollback_and_a_promotion() {
    for seed in 0..40 {
        let mut machine = Machine::new(seed, Replacing::SideBySide);
        assert_eq!(machine.run("2.0.0"), ["1.0.0", "2.0.0"]);
        machine.rollout.rolled_back = "2.0.0".parse().ok();
        assert_eq!(machine.run("2.0.0"), ["1.0.0"]);
        assert_eq!(machine.run("3.0.0"), ["1.0.0", "3.0.0"]);
        machine.rollout.pin = "3.0.0".parse().ok();
        assert_eq!(machine.run("3.0.0"), ["3.0.0"]);
        machine.rollout.pin = "1.0.0".parse().ok();
        assert_eq!(machine.run("1.0.0"), ["1.0.0"]);
    }
}

#[test]
fn a_program_that_cannot_run_twice_waits_until_it_is_unpinned() {
    let mut machine = Machine::new(0, Replacing::StopFirst);
    assert_eq!(machine.run("2.0.0"), ["1.0.0"]);
    machine.rollout.pin = None;
    assert_eq!(machine.run("2.0.0"), ["2.0.0"]);
}

#[test]
fn a_rollback_during_the_promotion_keeps_what_is_left_of_the_old_version() {
    let spared = (0..40).filter(|seed| {
        let mut machine = Machine::new(*seed, Replacing::SideBySide);
        machine.run("2.0.0");
        for (pin, steps) in [("2.0.0", 50..51), ("1.0.0", 51..90)] {
            machine.rollout.pin = pin.parse().ok();
            machine.upgrades.rollouts = Some([("notes".parse().unwrap(), machine.rollout.clone())].into());
            machine.steps("2.0.0", steps);
        }
        machine.has_pinned()
    });
    assert!(spared.count() > 10);
}
