//! Tests of single seats: what the supervisor does after each event.

mod simulation;

use std::time::{Duration, Instant};

use rand::SeedableRng as _;
use rand::rngs::StdRng;

use super::{
    End, EndKind, Home, Input, Output, Replacing, Restart, RetryPolicy, RunId, SeatName, State, Step,
    StopMode, Supervisor, Wanted,
};

/// A supervisor, its clock, and its only seat.
struct Bench {
    supervisor: Supervisor<StdRng>,
    now: Instant,
}

const READY_MAX: Duration = Duration::from_secs(10);

fn seat() -> SeatName {
    SeatName { process: "notes".to_owned(), instance: 1 }
}

fn wanted(revision: &str) -> Wanted {
    let retry_policy = RetryPolicy {
        pause_min: Duration::from_secs(1),
        pause_max: Duration::from_secs(8),
        failures_max: 5,
        steady_after: Duration::from_secs(60),
    };
    Wanted {
        revision: revision.to_owned(),
        replacing: Replacing::SideBySide,
        restart: Restart::Always,
        ready_max: READY_MAX,
        retry_policy,
    }
}

fn launch(run: u64, home: u8) -> Output {
    Output::Launch { seat: seat(), run: RunId(run), home: Home(home) }
}

fn drain(run: u64) -> Output {
    Output::Stop { run: RunId(run), mode: StopMode::Drain }
}

fn ended(run: u64, kind: EndKind) -> Input {
    Input::Ended { run: RunId(run), end: End { reason: "exited with 1".to_owned(), kind } }
}

#[expect(clippy::disallowed_methods, reason = "the virtual time has to begin somewhere")]
fn now() -> Instant {
    Instant::now()
}

impl Bench {
    fn new() -> Self {
        let supervisor = Supervisor::new(RunId(0), StdRng::seed_from_u64(7));
        Self { supervisor, now: now() }
    }

    /// Starts with the first run serving.
    fn serving(wanted: Wanted) -> Self {
        let mut bench = Self::new();
        assert_eq!(bench.want(wanted), [launch(1, 0)]);
        assert_eq!(bench.tell(Input::Ready(RunId(1))), []);
        bench
    }

    fn want(&mut self, wanted: Wanted) -> Vec<Output> {
        self.tell(Input::Want([(seat(), wanted)].into()))
    }

    fn tell(&mut self, input: Input) -> Vec<Output> {
        self.supervisor.handle(input, self.now)
    }

    /// Advances the clock to the next deadline.
    fn wait(&mut self) -> (Duration, Vec<Output>) {
        let due = self.supervisor.deadline().expect("something is due");
        let waited = due - self.now;
        self.now = due;
        (waited, self.tell(Input::Time))
    }

    fn state(&self) -> State {
        self.supervisor.conditions().next().map(|(_, condition)| condition.state).expect("there is a seat")
    }
}

#[test]
fn a_new_version_takes_over_once_it_is_ready_and_not_before() {
    let mut bench = Bench::serving(wanted("1"));
    assert_eq!(bench.want(wanted("2")), [launch(2, 1)]);
    assert_eq!(bench.state(), State::Replacing);
    assert_eq!(bench.tell(Input::Ready(RunId(2))), [drain(1)]);
    assert_eq!(bench.tell(ended(1, EndKind::Done)), []);
    // The third run gets the home of the first, which is free again.
    assert_eq!(bench.want(wanted("3")), [launch(3, 0)]);
}

#[test]
fn what_is_started_again_finds_what_the_last_that_served_has_left() {
    let mut bench = Bench::serving(wanted("1"));
    assert_eq!(bench.want(wanted("2")), [launch(2, 1)]);
    bench.tell(Input::Ready(RunId(2)));
    bench.tell(ended(1, EndKind::Done));
    bench.tell(ended(2, EndKind::Failed));
    assert_eq!(bench.wait().1, [launch(3, 1)]);

    // The same after a restart of the agent.
    let homes = bench.supervisor.homes().clone();
    let mut next = Bench::new();
    for (seat, home) in homes {
        assert_eq!(next.tell(Input::Lived { seat, home }), []);
    }
    assert_eq!(next.want(wanted("2")), [launch(1, 1)]);
}

#[test]
fn a_version_that_never_gets_ready_leaves_the_old_one_at_work() {
    let mut bench = Bench::serving(wanted("1"));
    assert_eq!(bench.want(wanted("2")), [launch(2, 1)]);
    let mut run = 2;
    for _ in 0..4 {
        let (waited, outputs) = bench.wait();
        assert_eq!(waited, READY_MAX);
        assert_eq!(outputs, [Output::Stop { run: RunId(run), mode: StopMode::Brief }]);
        assert_eq!(bench.tell(ended(run, EndKind::Failed)), []);
        run += 1;
        assert_eq!(bench.wait().1, [launch(run, 1)]);
    }
    bench.wait();
    bench.tell(ended(run, EndKind::Failed));
    let (_, condition) = bench.supervisor.conditions().next().unwrap();
    assert_eq!((condition.state, condition.failures), (State::Outdated, 5));
    assert_eq!(condition.reason.as_deref(), Some("was not ready within 10 s"));
    assert_eq!(bench.supervisor.deadline(), None);
}

#[test]
fn what_crashes_comes_back_after_ever_longer_pauses_and_is_given_up_at_last() {
    let mut bench = Bench::serving(wanted("1"));
    let mut pauses = Vec::new();
    for run in 1..5 {
        assert_eq!(bench.tell(ended(run, EndKind::Failed)), []);
        assert_eq!(bench.state(), State::Waiting);
        let (waited, outputs) = bench.wait();
        assert_eq!(outputs, [launch(run + 1, 0)]);
        pauses.push(waited.as_secs_f64());
    }
    for (pause, most) in pauses.iter().zip([1.0, 2.0, 4.0, 8.0]) {
        assert!((most / 2.0..=most).contains(pause), "{pauses:?}");
    }
    assert_eq!(bench.tell(ended(5, EndKind::Failed)), []);
    assert_eq!((bench.state(), bench.supervisor.deadline()), (State::GivenUp, None));
    assert_eq!(bench.want(wanted("1")), [], "the same configuration changes nothing");
    assert_eq!(bench.tell(Input::Start(seat())), [launch(6, 0)]);
}

#[test]
fn a_run_that_was_steady_ends_the_row_of_failures() {
    let mut bench = Bench::serving(wanted("1"));
    for run in 1..20 {
        bench.now += Duration::from_secs(61);
        bench.tell(ended(run, EndKind::Failed));
        assert_eq!(bench.wait().1, [launch(run + 1, 0)]);
        bench.tell(Input::Ready(RunId(run + 1)));
    }
}

#[test]
fn what_cannot_be_there_twice_goes_before_it_comes() {
    let alone = |revision| Wanted { replacing: Replacing::StopFirst, ..wanted(revision) };
    let mut bench = Bench::serving(alone("1"));
    assert_eq!(bench.want(alone("2")), [drain(1)]);
    assert_eq!(bench.tell(ended(1, EndKind::Done)), [launch(2, 0)]);
}

#[test]
fn news_of_an_older_run_changes_nothing() {
    let mut bench = Bench::serving(wanted("1"));
    bench.tell(ended(1, EndKind::Failed));
    bench.wait();
    bench.tell(Input::Ready(RunId(2)));
    for stale in [Input::Ready(RunId(1)), ended(1, EndKind::Failed)] {
        assert_eq!(bench.tell(stale), []);
        assert_eq!(bench.state(), State::Running);
    }
}

#[test]
fn a_run_that_was_found_goes_on_and_only_another_revision_replaces_it() {
    let found = |revision: &str| Input::Found {
        seat: seat(),
        run: RunId(41),
        home: Home(1),
        revision: revision.to_owned(),
        is_ready: true,
    };
    let mut bench = Bench::new();
    assert_eq!(bench.tell(found("1")), []);
    assert_eq!(bench.want(wanted("1")), []);
    assert_eq!(bench.state(), State::Running);

    let mut bench = Bench::new();
    bench.tell(found("1"));
    assert_eq!(bench.supervisor.plan(&[(seat(), wanted("2"))].into()), [Step::Replace(seat())]);
    assert_eq!(bench.want(wanted("2")), [launch(42, 0)]);

    let mut bench = Bench::new();
    bench.tell(found("1"));
    assert_eq!(bench.tell(Input::Want([].into())), [drain(41)]);
    bench.tell(ended(41, EndKind::Done));
    assert_eq!(bench.supervisor.conditions().count(), 0);
}

#[test]
fn what_was_stopped_by_hand_stays_so_until_somebody_starts_it() {
    let mut bench = Bench::serving(wanted("1"));
    assert_eq!(bench.tell(Input::Stop(seat())), [drain(1)]);
    assert_eq!(bench.state(), State::Stopping);
    assert_eq!(bench.tell(ended(1, EndKind::Done)), []);
    assert_eq!(bench.want(wanted("2")), []);
    assert_eq!(bench.state(), State::Stopped);
    assert_eq!(bench.tell(Input::Start(seat())), [launch(2, 0)]);
}

#[test]
fn the_end_of_a_job_is_no_failure_and_an_end_for_good_is_not_tried_again() {
    let job = Wanted { restart: Restart::OnFailure, ..wanted("1") };
    let mut bench = Bench::serving(job);
    bench.tell(ended(1, EndKind::Done));
    assert_eq!((bench.state(), bench.supervisor.deadline()), (State::Done, None));

    let mut bench = Bench::serving(wanted("1"));
    bench.tell(ended(1, EndKind::ForGood));
    assert_eq!((bench.state(), bench.supervisor.deadline()), (State::GivenUp, None));
}

#[test]
fn one_that_is_unwell_makes_room_for_another() {
    let mut bench = Bench::serving(wanted("1"));
    let unwell = Input::Unwell { run: RunId(1), reason: "does not answer".to_owned() };
    assert_eq!(bench.tell(unwell), [Output::Stop { run: RunId(1), mode: StopMode::Brief }]);
    bench.wait(); // only after the run has ended, because it has the home
    assert_eq!(bench.tell(ended(1, EndKind::Failed)), [launch(2, 0)]);
}

#[test]
fn instances_with_state_keep_their_homes_and_are_replaced_one_at_a_time() {
    let other = SeatName { instance: 2, ..seat() };
    let want = |revision| Input::Want([seat(), other.clone()].map(|seat| (seat, wanted(revision))).into());
    let Bench { mut supervisor, now } = Bench::new();
    let mut tell = |input| {
        let outputs = supervisor.handle_with(input, now, |_, _| true);
        (outputs, supervisor.conditions().last().unwrap().1.state)
    };
    for input in [want("1"), Input::Ready(RunId(1)), Input::Ready(RunId(2))] {
        tell(input);
    }
    assert_eq!(tell(want("broken")), (vec![drain(1)], State::Replacing));
    assert_eq!(tell(ended(1, EndKind::Done)).0, [launch(3, 0)]);
    assert_eq!(tell(ended(3, EndKind::ForGood)), (vec![], State::Outdated));
    assert_eq!(tell(want("2")).0, [launch(4, 0)]);
    assert_eq!(tell(Input::Ready(RunId(4))).0, [drain(2)]);
    let last = Output::Launch { seat: other.clone(), run: RunId(5), home: Home(0) };
    assert_eq!(tell(ended(2, EndKind::Done)).0, [last]);
}
