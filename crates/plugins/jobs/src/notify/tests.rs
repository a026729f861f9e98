//! The outbox with receivers that fail, replays, and owners that end.

use gossamer_jobs::job::Spec;
use gossamer_jobs::project::Project;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::message::Message;
use super::*;

const ONE: &str = "{ on: failure, channels: ['slack://a'] }";

struct World {
    spec: Spec,
    outbox: Outbox,
    records: BTreeMap<Key, Run>,
    clock: Duration,
}

impl World {
    fn new(notify: &str) -> Self {
        let text = format!(
            "{{ version: 1, name: job, owner: team, task: {{ name: shell }}, behavior: {{ notify: [{notify}] }},
                schedule: {{ start_date: '1970-01-01', interval: '@daily' }} }}"
        );
        let spec = Spec::read(&[&text], [], &Project::unnamed()).unwrap().value;
        Self { spec, outbox: Outbox::default(), records: BTreeMap::new(), clock: Duration::ZERO }
    }

    fn now(&self) -> OffsetDateTime {
        OffsetDateTime::UNIX_EPOCH + self.clock
    }

    fn record(&mut self, mut run: Run) {
        let now = self.now();
        let before = self.records.get(&run.key());
        self.outbox.stamp(&mut run, before, &self.spec.notify, now);
        self.records.insert(run.key(), serde_json::from_str(&serde_json::to_string(&run).unwrap()).unwrap());
    }

    /// Runs a slot, or runs it again.
    fn run(&mut self, slot: u64, state: State) {
        let new = Run::new("job", OffsetDateTime::UNIX_EPOCH + Duration::from_secs(slot), None, self.now());
        let run = self.records.get(&new.key()).map_or(new, |known| known.replayed(self.now()));
        self.record(run.clone());
        self.record(run.ended(state, Some("<!here>".to_owned()), self.now()));
    }

    /// Lets a second pass, and returns what was accepted.
    fn send(&mut self, mut answer: impl FnMut(&Delivery) -> Result<(), Failure>) -> Vec<Message> {
        self.clock += Duration::from_secs(1);
        let wanted = Wanted::from([("job", &self.spec.notify)]);
        let mut accepted = Vec::new();
        for delivery in self.outbox.start(&wanted, self.clock) {
            let result = answer(&delivery);
            if result.is_ok() {
                accepted.push(Message::new("demo", &self.spec, &self.records[&delivery.run], &delivery));
            }
            self.outbox.settle(&delivery, result, self.clock);
        }
        self.outbox.sweep(&wanted);
        accepted
    }

    fn save(&mut self) {
        while let Some((_, key)) = self.outbox.take_unsaved() {
            self.record(self.records[&key].clone());
        }
    }

    fn unsent(&self) -> usize {
        self.records.values().map(|run| run.unsent.len()).sum()
    }
}

#[test]
fn each_failure_reaches_each_channel_under_one_id() {
    for seed in 0..20 {
        let mut random = rand::rngs::StdRng::seed_from_u64(seed);
        let mut world = World::new("{ on: failure, channels: ['slack://a', 'slack://b'] }");
        let ends =
            [(State::Failed, 1), (State::UpstreamFailed, 1), (State::Cancelled, 0), (State::Success, 0)];
        let mut heard = Vec::new();
        let mut failures = 0;
        for _ in 0..100 {
            match random.random_range(0..5) {
                0 => {
                    let (state, count) = *ends.choose(&mut random).unwrap();
                    world.run(random.random_range(0..5), state);
                    failures += count;
                }
                1 => world.outbox = Outbox::of(world.records.values()),
                2 => world.save(),
                _ => heard.extend(
                    world.send(|_| random.random_bool(0.5).then_some(()).ok_or_else(Failure::default)),
                ),
            }
        }
        heard.extend((0..120).flat_map(|_| world.send(|_| Ok(()))));
        world.save();
        let ids: BTreeSet<_> = heard.iter().map(|message| &message.id).collect();
        assert_eq!((ids.len(), world.unsent()), (2 * failures, 0), "seed {seed}");
    }
}

#[test]
fn a_dead_channel_is_tried_rarely_and_its_bounded_backlog_goes_to_its_successor() {
    let mut world = World::new(ONE);
    (0..25).for_each(|_| world.run(0, State::Failed));
    assert_eq!((world.unsent(), world.outbox.take_dropped()), (OF_RUN_MAX, 5));
    (1..=1000).for_each(|slot| world.run(slot, State::Failed));
    world.save();
    assert_eq!(world.unsent(), OF_JOB_MAX);
    let mut attempts = Vec::new();
    for second in 0..200 {
        world.send(|_| {
            attempts.push(second);
            let retry_after = Duration::from_secs(if second == 0 { 10 } else { 0 });
            Err(Failure { reason: "gone".to_owned(), retry_after, is_refusal: false })
        });
    }
    assert_eq!(attempts, [0, 10, 12, 16, 24, 40, 72, 132, 192]);
    let lines = world.outbox.undelivered(&[("job", &world.spec.notify)].into());
    assert_eq!(lines["job"], ["cannot tell slack://a of failure (1000 waiting): gone"]);
    world.spec = World::new("{ on: failure, channels: ['slack://b'] }").spec;
    let message = serde_json::to_value(&world.send(|_| Ok(()))[0]).unwrap();
    assert_eq!(message["text"], "Run job.19700101T000001Z of the project demo has failed: &lt;!here&gt;");
    world.outbox.sweep(&Wanted::new());
    world.save();
    assert_eq!(world.unsent(), 0);
}

#[test]
fn a_refused_notice_holds_up_no_other() {
    let mut world = World::new(ONE);
    (0..3).for_each(|slot| world.run(slot, State::Failed));
    let first = *world.records.keys().next().unwrap();
    let answer = |delivery: &Delivery| {
        (delivery.run != first).then_some(()).ok_or(Failure { is_refusal: true, ..Failure::default() })
    };
    assert_eq!((0..5).flat_map(|_| world.send(answer)).count(), 2);
}

#[test]
fn an_sla_is_missed_once_and_old_records_send_nothing() {
    let mut world = World::new(&format!(
        "{ONE}, {{ on: sla_miss, config: {{ duration: 5s }}, channels: ['slack://a'] }}"
    ));
    let run = Run::new("job", world.now(), None, world.now());
    for (second, unsent) in [(4, 0), (6, 1), (7, 1)] {
        world.clock = Duration::from_secs(second);
        world.record(run.clone());
        assert_eq!(world.unsent(), unsent);
    }
    let old = run.ended(State::Failed, None, world.now());
    world.records.insert(old.key(), old.clone());
    world.outbox = Outbox::of(world.records.values());
    world.record(old);
    assert_eq!(world.unsent(), 0);
}
