//! Tests of single delivery rules, and simulations with random failures from a seed.

mod runs;
#[path = "../../../../tests/seeds.rs"]
mod seeds;
mod sim;

use std::num::NonZeroU32;
use std::time::{Duration, Instant};

use gossamer_oci::RepositoryName;
use rand::SeedableRng;
use rand::rngs::SmallRng;

use self::sim::{Faults, Sim};
use super::{Config, Delivery, Failure, FailurePolicy, GivenUp, Input, Output, Parking, RoutedHead};
use crate::{Cursors, Lane, Sequence, SubscriberName};

/// Enough seeds to meet what happens once in a thousand steps, if all of them run.
const SEEDS: u64 = 1_000;

/// For simulations in which less can go wrong.
const FEW: u64 = 200;

// === Helpers ===

fn subscriber() -> SubscriberName {
    "yum".parse().unwrap()
}

fn repository(name: &str) -> RepositoryName {
    name.parse().unwrap()
}

fn lane(name: &str) -> Lane {
    Lane { subscriber: subscriber(), repository: repository(name) }
}

fn seq(number: u64) -> Sequence {
    Sequence::new(number)
}

/// The heads of a log in which the n-th name has sequence n, from 1, all for one plugin.
fn heads(names: &[&str]) -> Vec<RoutedHead> {
    (1..)
        .zip(names)
        .map(|(number, name)| RoutedHead {
            sequence: seq(number),
            repository: repository(name),
            to: vec![subscriber()],
        })
        .collect()
}

#[expect(clippy::disallowed_methods, reason = "any instant to start from")]
fn origin() -> Instant {
    Instant::now()
}

/// A core with a clock that reduces outputs to deliveries, as (repository, sequence, attempt).
struct Bench {
    core: Delivery<SmallRng>,
    now: Instant,
}

impl Bench {
    fn new(config: Config) -> Self {
        let core = Delivery::new(config, SmallRng::seed_from_u64(1));
        let now = origin();
        Self { core, now }
    }

    /// A core with one attached plugin that has scanned this log.
    fn scanned(config: Config, names: &[&str]) -> (Self, Vec<(String, u64, u32)>) {
        let (cursors, policy) = (Cursors::default(), config.policy());
        let subscriber = subscriber();
        let mut bench = Self::new(config);
        let head = seq(names.len() as u64);
        bench.outputs(Input::Started { subscriber, cursors, policy });
        bench.attach();
        let scan = bench.outputs(Input::Appended { head });
        assert!(matches!(scan.as_slice(), [Output::Scan { .. }]), "{scan:?}");
        let heads = heads(names);
        let delivered = bench.deliveries(Input::Scanned { heads });
        (bench, delivered)
    }

    /// Attaches the plugin, which has no due letters.
    fn attach(&mut self) {
        let outputs = self.outputs(Input::Attached { subscriber: subscriber() });
        assert!(matches!(outputs.as_slice(), [Output::FindDue { .. }]), "{outputs:?}");
        let repositories = Vec::new();
        self.outputs(Input::DueFound { subscriber: subscriber(), repositories });
    }

    fn outputs(&mut self, input: Input) -> Vec<Output> {
        self.core.handle(input, self.now).collect()
    }

    fn deliveries(&mut self, input: Input) -> Vec<(String, u64, u32)> {
        let outputs = self.outputs(input);
        outputs.iter().filter_map(delivery).collect()
    }

    fn acknowledge(&mut self, name: &str, number: u64) -> Vec<(String, u64, u32)> {
        let (lane, sequence) = (lane(name), seq(number));
        self.deliveries(Input::Acknowledged { lane, sequence })
    }

    fn fail(&mut self, name: &str, number: u64, failure: Failure) -> Vec<Output> {
        let (lane, sequence) = (lane(name), seq(number));
        self.outputs(Input::Failed { lane, sequence, failure })
    }
}

fn delivery(output: &Output) -> Option<(String, u64, u32)> {
    if let Output::Deliver { lane, sequence, attempt, .. } = output {
        let name = lane.repository.to_string();
        return Some((name, sequence.get(), *attempt));
    }
    None
}

fn at(name: &str, number: u64, attempt: u32) -> (String, u64, u32) {
    (name.into(), number, attempt)
}

fn retry() -> Failure {
    Failure::Retry { reason: "503".into() }
}

// === Rules ===

#[test]
fn lanes_are_independent_and_each_is_in_order() {
    let (mut bench, first) = Bench::scanned(Config::default(), &["a", "b", "a"]);
    assert_eq!(first, [at("a", 1, 1), at("b", 2, 1)]);
    assert_eq!(bench.acknowledge("b", 2), []);
    assert_eq!(bench.acknowledge("a", 1), [at("a", 3, 1)]);
}

#[test]
fn a_busy_lane_takes_turns_with_the_others() {
    let config = Config { in_flight_max: 1, ..Config::default() };
    let (mut bench, first) = Bench::scanned(config, &["a", "a", "a", "b", "c"]);
    assert_eq!(first, [at("a", 1, 1)]);
    assert_eq!(bench.acknowledge("a", 1), [at("b", 4, 1)]);
    assert_eq!(bench.acknowledge("b", 4), [at("c", 5, 1)]);
    assert_eq!(bench.acknowledge("c", 5), [at("a", 2, 1)]);
}

#[test]
fn a_failure_is_retried_later_and_delays_only_its_lane() {
    let (mut bench, _) = Bench::scanned(Config::default(), &["a", "b", "b"]);
    let outputs = bench.fail("a", 1, retry());
    let [Output::WakeAt(deadline)] = outputs.as_slice() else {
        panic!("{outputs:?}");
    };
    assert!(*deadline <= bench.now + Config::default().backoff_min);
    assert_eq!(bench.acknowledge("b", 2), [at("b", 3, 1)]);
    bench.now = *deadline;
    assert_eq!(bench.deliveries(Input::Tick), [at("a", 1, 2)]);
}

#[test]
fn pauses_double_up_to_a_limit() {
    let config = Config::default();
    let mut rng = SmallRng::seed_from_u64(1);
    for (failures, limit_ms) in [(1, 100), (2, 200), (5, 1600), (11, 60_000), (u32::MAX, 60_000)] {
        let limit = Duration::from_millis(limit_ms);
        let pauses = (0..1000).map(|_| super::backoff::pause(&mut rng, &config.policy(), failures));
        let longest = pauses.max().unwrap();
        assert!(longest <= limit && longest > limit / 2, "{failures}: {longest:?}");
    }
}

#[test]
fn a_new_instance_is_tried_at_once() {
    let (mut bench, _) = Bench::scanned(Config::default(), &["a"]);
    bench.fail("a", 1, Failure::Unreachable);
    let subscriber = subscriber();
    assert_eq!(bench.deliveries(Input::Attached { subscriber }), [at("a", 1, 2)]);
    let low_water = 1;
    assert_eq!(bench.core.context.timers.len(), low_water);
}

#[test]
fn nothing_is_delivered_to_a_plugin_without_instances() {
    let (mut bench, _) = Bench::scanned(Config::default(), &["a", "a"]);
    bench.outputs(Input::Detached { subscriber: subscriber() });
    assert_eq!(bench.acknowledge("a", 1), []);
    let outputs = bench.outputs(Input::Appended { head: seq(9) });
    assert_eq!(outputs, [], "events that no instance can receive stay in the log");
    let attached = Input::Attached { subscriber: subscriber() };
    assert_eq!(bench.deliveries(attached), [at("a", 2, 1)]);
}

#[test]
fn a_refused_event_becomes_a_dead_letter_and_the_lane_continues() {
    let (mut bench, _) = Bench::scanned(Config::default(), &["a", "a"]);
    let reason = String::from("400");
    let outputs = bench.fail("a", 1, Failure::Refused { reason });
    let [Output::Park(letter)] = outputs.as_slice() else {
        panic!("{outputs:?}");
    };
    assert_eq!((letter.sequence, letter.attempts), (seq(1), 1));
    let (lane, sequence) = (lane("a"), seq(1));
    let parked = Input::Parked { lane, sequence };
    assert_eq!(bench.deliveries(parked), [at("a", 2, 1)]);
}

#[test]
fn only_attempts_that_reached_the_plugin_count_towards_giving_up() {
    let config = Config { attempts_max: NonZeroU32::new(2), ..Config::default() };
    let (mut bench, _) = Bench::scanned(config, &["a"]);
    for failure in [Failure::Unreachable, retry(), Failure::Unreachable] {
        let outputs = bench.fail("a", 1, failure);
        assert!(!outputs.iter().any(|output| matches!(output, Output::Park(_))));
        bench.now += Duration::from_secs(60);
        bench.outputs(Input::Tick);
    }
    let outputs = bench.fail("a", 1, retry());
    assert!(matches!(outputs.as_slice(), [Output::Park(_)]), "{outputs:?}");
}

#[test]
fn a_lane_does_not_run_far_ahead_of_its_durable_cursor() {
    let config = Config { ahead_max: 2, ..Config::default() };
    let (mut bench, _) = Bench::scanned(config, &["a", "a", "a"]);
    assert_eq!(bench.acknowledge("a", 1), [at("a", 2, 1)]);
    assert_eq!(bench.acknowledge("a", 2), []);
    let outputs = bench.outputs(Input::Committed { lane: lane("a") });
    let (lane, cursor) = (lane("a"), seq(2));
    assert!(outputs.contains(&Output::Commit { lane, cursor }));
    assert_eq!(outputs.iter().find_map(delivery), Some(at("a", 3, 1)));
}

#[test]
fn the_low_water_mark_stops_before_undelivered_events() {
    let (mut bench, _) = Bench::scanned(Config::default(), &["a", "b", "b"]);
    bench.acknowledge("b", 2);
    bench.acknowledge("b", 3);
    let low = |bench: &Bench| bench.core.progress().next().unwrap().low;
    assert_eq!(low(&bench), seq(0));
    bench.acknowledge("a", 1);
    bench.now += Config::default().low_delay;
    let outputs = bench.outputs(Input::Tick);
    let (subscriber, low) = (subscriber(), seq(3));
    assert!(outputs.contains(&Output::CommitLow { subscriber, low }), "{outputs:?}");
}

#[test]
fn a_restart_skips_what_the_cursors_cover() {
    let mut bench = Bench::new(Config::default());
    let (subscriber, policy) = (subscriber(), Config::default().policy());
    let cursors = Cursors { low: seq(1), lanes: vec![(repository("b"), seq(3))] };
    bench.outputs(Input::Started { subscriber, cursors, policy });
    bench.attach();
    bench.outputs(Input::Appended { head: seq(5) });
    let heads = heads(&["a", "a", "b", "b", "c"]).split_off(1);
    let delivered = bench.deliveries(Input::Scanned { heads });
    assert_eq!(delivered, [at("a", 2, 1), at("b", 4, 1), at("c", 5, 1)]);
}

#[test]
fn a_log_that_ends_with_a_gap_is_not_read_forever() {
    let (mut bench, _) = Bench::scanned(Config::default(), &["a"]);
    bench.acknowledge("a", 1);
    let scan = bench.outputs(Input::Appended { head: seq(7) });
    assert!(matches!(scan.as_slice(), [Output::Scan { .. }]), "{scan:?}");
    let heads = Vec::new();
    assert_eq!(bench.outputs(Input::Scanned { heads }), []);
    assert_eq!(bench.core.progress().next().unwrap().low, seq(7));
}

#[test]
fn a_cursor_write_from_before_a_dead_letter_does_not_cover_later_events() {
    let mut cursor = super::lane::Cursor::default();
    cursor.acknowledge(seq(1));
    assert_eq!(cursor.write(), Some(seq(1)));
    cursor.park(seq(2));
    cursor.acknowledge(seq(3));
    cursor.written();
    assert_eq!(cursor.write(), Some(seq(3)));
}

#[test]
fn unexpected_answers_change_nothing() {
    let (mut bench, _) = Bench::scanned(Config::default(), &["a", "a"]);
    assert_eq!(bench.acknowledge("a", 2), []);
    assert_eq!(bench.acknowledge("x", 1), []);
    assert_eq!(bench.fail("b", 1, retry()), []);
    assert_eq!(bench.acknowledge("a", 1), [at("a", 2, 1)]);
}

#[test]
fn stopping_waits_for_deliveries_in_flight_and_makes_everything_durable() {
    let (mut bench, _) = Bench::scanned(Config::default(), &["a", "a"]);
    assert_eq!(bench.outputs(Input::Stop), []);
    assert_eq!(bench.acknowledge("a", 1), []);
    let outputs = bench.outputs(Input::Committed { lane: lane("a") });
    let (subscriber, low) = (subscriber(), seq(1));
    let expected = Output::CommitLow { subscriber: subscriber.clone(), low };
    assert_eq!(outputs, [expected]);
    let outputs = bench.outputs(Input::CommittedLow { subscriber });
    assert_eq!(outputs, [Output::Stopped]);
}

// === Letters and policies ===

fn due(bench: &mut Bench, name: &str, numbers: &[u64]) -> Vec<(String, u64, u32)> {
    let repositories = vec![repository(name)];
    let outputs = bench.outputs(Input::DueFound { subscriber: subscriber(), repositories });
    assert!(outputs.iter().any(|output| matches!(output, Output::LoadDue { .. })), "{outputs:?}");
    let letters = numbers.iter().map(|number| seq(*number)).collect();
    bench.deliveries(Input::DueLoaded { lane: lane(name), letters })
}

#[test]
fn due_letters_precede_the_next_event_and_are_removed() {
    let (mut bench, _) = Bench::scanned(Config::default(), &["a", "a", "a", "a"]);
    assert_eq!(bench.acknowledge("a", 1), [at("a", 2, 1)]);
    let outputs = bench.outputs(Input::Redriven { subscriber: subscriber() });
    assert!(matches!(outputs.as_slice(), [Output::FindDue { .. }]), "{outputs:?}");
    let repositories = vec![repository("a")];
    bench.outputs(Input::DueFound { subscriber: subscriber(), repositories });
    let outputs = {
        let (lane, sequence) = (lane("a"), seq(2));
        bench.outputs(Input::Acknowledged { lane, sequence })
    };
    assert!(outputs.iter().any(|output| matches!(output, Output::LoadDue { .. })), "{outputs:?}");
    let letters = vec![seq(1)];
    assert_eq!(bench.deliveries(Input::DueLoaded { lane: lane("a"), letters }), [at("a", 1, 1)]);
    let (lane, sequence) = (lane("a"), seq(1));
    let outputs = bench.outputs(Input::Acknowledged { lane: lane.clone(), sequence });
    assert_eq!(outputs, [Output::Settle { lane: lane.clone(), sequence }]);
    assert_eq!(bench.deliveries(Input::Settled { lane, sequence }), [at("a", 3, 1)]);
}

#[test]
fn the_log_is_not_read_before_due_letters_are_known() {
    let mut bench = Bench::new(Config::default());
    let (subscriber, cursors, policy) = (subscriber(), Cursors::default(), Config::default().policy());
    bench.outputs(Input::Started { subscriber: subscriber.clone(), cursors, policy });
    let outputs = bench.outputs(Input::Attached { subscriber });
    assert!(matches!(outputs.as_slice(), [Output::FindDue { .. }]), "{outputs:?}");
    assert_eq!(bench.outputs(Input::Appended { head: seq(3) }), []);
    assert_eq!(due(&mut bench, "a", &[1, 2]), [at("a", 1, 1)]);
}

#[test]
fn a_held_lane_reports_it_once_and_continues_when_the_event_is_given_up() {
    let policy = FailurePolicy { then: GivenUp::Hold, ..Config::default().policy() };
    let (mut bench, _) = Bench::scanned(Config::default(), &["a", "a", "b"]);
    bench.outputs(Input::PolicyChanged { subscriber: subscriber(), policy });
    let refused = || Failure::Refused { reason: "400".into() };
    let outputs = bench.fail("a", 1, refused());
    assert!(matches!(outputs.first(), Some(Output::Held(Parking { .. }))), "{outputs:?}");
    assert_eq!(bench.core.progress().next().unwrap().holding, 1);
    bench.now += policy.backoff_max;
    assert_eq!(bench.deliveries(Input::Tick), [at("a", 1, 2)]);
    let outputs = bench.fail("a", 1, refused());
    assert!(!outputs.iter().any(|output| matches!(output, Output::Held(_))), "{outputs:?}");
    let outputs = bench.outputs(Input::GivenUp { lane: lane("a") });
    assert!(matches!(outputs.as_slice(), [Output::Park(_), ..]), "{outputs:?}");
    let parked = Input::Parked { lane: lane("a"), sequence: seq(1) };
    assert_eq!(bench.deliveries(parked), [at("a", 2, 1)]);
}

#[test]
fn missing_events_are_skipped_and_damaged_ones_parked_whatever_the_policy() {
    let policy = FailurePolicy { then: GivenUp::Hold, ..Config::default().policy() };
    let (mut bench, _) = Bench::scanned(Config::default(), &["a", "a", "a"]);
    bench.outputs(Input::PolicyChanged { subscriber: subscriber(), policy });
    let outputs = bench.fail("a", 1, Failure::Gone);
    assert_eq!(outputs.iter().find_map(delivery), Some(at("a", 2, 1)));
    let outputs = bench.fail("a", 2, Failure::Damaged { reason: "rot".into() });
    let [Output::Park(Parking { cause, .. })] = outputs.as_slice() else { panic!("{outputs:?}") };
    assert_eq!(*cause, crate::LetterCause::Damaged);
}

#[test]
fn a_returned_event_makes_its_lane_decide_again() {
    let (mut bench, _) = Bench::scanned(Config::default(), &["a", "a"]);
    let outputs = bench.outputs(Input::RedrivenIn { lane: lane("a") });
    assert_eq!(outputs, [], "a delivery is in flight");
    let outputs = bench.outputs(Input::Returned { lane: lane("a"), sequence: seq(1) });
    assert!(matches!(outputs.as_slice(), [Output::LoadDue { .. }]), "{outputs:?}");
}

#[test]
fn letters_that_become_due_while_the_lane_is_queued_come_first() {
    let config = Config { in_flight_max: 1, ..Config::default() };
    let (mut bench, first) = Bench::scanned(config, &["a", "b", "a"]);
    assert_eq!(first, [at("a", 1, 1)]);
    assert_eq!(bench.acknowledge("a", 1), [at("b", 2, 1)]);
    assert_eq!(bench.outputs(Input::RedrivenIn { lane: lane("a") }), [], "its turn comes after b's");
    let (sequence, limit) = (seq(2), Config::default().load_limit);
    let outputs = bench.outputs(Input::Acknowledged { lane: lane("b"), sequence });
    assert!(outputs.contains(&Output::LoadDue { lane: lane("a"), limit }), "{outputs:?}");
    assert_eq!(outputs.iter().find_map(delivery), None);
    let letters = vec![seq(1)];
    assert_eq!(bench.deliveries(Input::DueLoaded { lane: lane("a"), letters }), [at("a", 1, 1)]);
}

#[test]
fn letters_that_become_due_during_or_after_a_read_are_found() {
    let (mut bench, _) = Bench::scanned(Config::default(), &["a", "a", "a"]);
    let load = Output::LoadDue { lane: lane("a"), limit: Config::default().load_limit };
    let redriven = || Input::RedrivenIn { lane: lane("a") };
    bench.outputs(redriven());
    let returned = Input::Returned { lane: lane("a"), sequence: seq(1) };
    assert_eq!(bench.outputs(returned), std::slice::from_ref(&load));
    bench.outputs(redriven());
    let read = |letters: &[u64]| {
        let letters = letters.iter().copied().map(seq).collect();
        Input::DueLoaded { lane: lane("a"), letters }
    };
    assert_eq!(bench.outputs(read(&[2, 3])), std::slice::from_ref(&load), "the result may be outdated");
    assert_eq!(bench.deliveries(read(&[2, 3])), [at("a", 2, 1)]);

    bench.outputs(redriven());
    bench.outputs(Input::Acknowledged { lane: lane("a"), sequence: seq(2) });
    let settled = bench.outputs(Input::Settled { lane: lane("a"), sequence: seq(2) });
    assert_eq!(settled, [load], "another letter may precede 3");
    assert_eq!(bench.deliveries(read(&[1, 3])), [at("a", 1, 1)]);
}

// === Simulations ===

fn each_seed(count: u64, run: impl Fn(u64)) {
    for seed in seeds::seeds(count) {
        let _named = Named(seed);
        run(seed);
    }
}

/// Prints the seed when a run panics, and stores it in a file.
struct Named(u64);

impl Drop for Named {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let path = std::env::temp_dir().join("gossamer-delivery-seed");
            drop(std::fs::write(&path, format!("{}\n", self.0)));
            eprintln!("the failing seed, kept in {}; replay with GOSSAMER_SEED={}", path.display(), self.0);
        }
    }
}

#[test]
fn without_faults_everything_is_delivered_exactly_once() {
    each_seed(FEW, |seed| {
        let mut sim = Sim::new(seed, Faults::NONE);
        sim.run();
        sim.everything_arrived();
        assert_eq!(sim.redelivered(), 0);
    });
}

#[test]
fn through_crashes_losses_and_delays_every_event_arrives_in_order() {
    each_seed(SEEDS, |seed| {
        let mut sim = Sim::new(seed, Faults::ALL);
        sim.run();
        sim.everything_arrived();
    });
}

#[test]
fn nothing_waits_for_the_next_push_while_the_core_runs() {
    each_seed(SEEDS, |seed| {
        let mut sim = Sim::new(seed, Faults::AROUND);
        sim.run();
        sim.everything_arrived();
    });
}

#[test]
fn changing_owners_receive_everything_in_order_and_one_at_a_time() {
    let moves = std::cell::Cell::new(0);
    each_seed(FEW, |seed| {
        let mut sim = Sim::new(seed, Faults::MOVES);
        sim.run();
        sim.everything_arrived();
        moves.set(moves.get() + sim.moves);
    });
    assert!(moves.get() > 0, "no owner ever changed");
}

#[test]
fn a_stopped_core_redelivers_nothing() {
    each_seed(FEW, |seed| {
        let mut sim = Sim::new(seed, Faults::NONE);
        sim.run_until_half();
        sim.stop_and_start();
        sim.run();
        sim.everything_arrived();
        assert_eq!(sim.redelivered(), 0);
    });
}
