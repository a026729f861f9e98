//! One push for many subscribers: with one, with ten, and with ten of which one is dead, beside JetStream's consumers.
//!
//! Each case has a new server, so that all begin with the same data.

use std::process::Command;

use futures::future::BoxFuture;
use gossamer_tests::mesh::TestMesh;
use serde_json::{Value, json};

use crate::jetstream::Consumers;
use crate::load::Load;
use crate::steady::{self, Broker, Handled, Outcome, RATE, REPOSITORIES};
use crate::{PROGRAMS, number};

const SUBSCRIBERS: usize = 10;

/// How many times the processor time with one subscriber the core may need with ten.
const CPU_RATIO_MAX: f64 = 3.0;

/// The same for the p99 of pushes, also if one of the ten is dead.
const P99_RATIO_MAX: f64 = 2.0;

/// A core with guest plugins that subscribe to everything.
struct Subscribed {
    mesh: TestMesh,
    load: Load,
    /// The names and process ids of the subscribers that run.
    live: Vec<(String, u32)>,
}

/// One row of the table.
struct Case {
    name: String,
    outcome: Outcome,
}

/// Panics after it has printed the results if a live subscriber has missed an event.
pub async fn measure() -> Value {
    let seconds = usize::try_from(number("EVENTS_FAN_OUT_SECONDS", 30)).unwrap();
    let one = gossamer(1, 0, seconds).await;
    let ten = gossamer(SUBSCRIBERS, 0, seconds).await;
    let one_dead = gossamer(SUBSCRIBERS, 1, seconds).await;
    let peer_one = jetstream(1, seconds).await;
    let peer_ten = jetstream(SUBSCRIBERS, seconds).await;
    let mut cases = vec![&one, &ten, &one_dead];
    cases.extend(&peer_one);
    cases.extend(&peer_ten);

    println!("{RATE} pushes a second to {REPOSITORIES} repositories, for {seconds} s\n");
    print_cases(&cases);
    println!("| ratio | server's CPU | peak memory | push p99 | lag p99 |");
    println!("|---|---|---|---|---|");
    print_ratios(&ten, &one);
    print_ratios(&one_dead, &one);
    if let (Some(peer_one), Some(peer_ten)) = (&peer_one, &peer_ten) {
        print_ratios(peer_ten, peer_one);
        print_ratios(&one, peer_one);
        print_ratios(&ten, peer_ten);
    } else {
        println!("\nNATS JetStream: nats-server is not installed");
    }
    println!();
    print_aims(&one.outcome, &ten.outcome, &one_dead.outcome);
    for case in &cases {
        print_warnings(case);
    }
    assert!(cases.iter().all(|case| case.outcome.missing == 0), "live subscribers have missed events");
    println!("Every live subscriber has handled every acknowledged push.\n");
    cases.iter().map(|case| json!({ "case": case.name, "outcome": case.outcome })).collect()
}

/// The dead are killed after the warm-up, so the measurement includes the time until the core knows of it.
async fn gossamer(subscribers: usize, dead: usize, seconds: usize) -> Case {
    let mut subscribed = Subscribed::start(subscribers).await;
    steady::warm_up(&subscribed).await;
    for (name, _) in subscribed.live.split_off(subscribers - dead) {
        subscribed.mesh.process(&name).kill();
    }
    let name = match dead {
        0 => format!("Gossamer with {subscribers}"),
        _ => format!("Gossamer with {subscribers}, {dead} dead"),
    };
    Case { name, outcome: steady::measure(&subscribed, seconds).await }
}

async fn jetstream(subscribers: usize, seconds: usize) -> Option<Case> {
    let consumers = Consumers::start(subscribers).await?;
    steady::warm_up(&consumers).await;
    let name = format!("{} with {subscribers}", consumers.name);
    Some(Case { name, outcome: steady::measure(&consumers, seconds).await })
}

fn print_cases(cases: &[&Case]) {
    println!(
        "| server and subscribers | per second | server's CPU µs/push | subscribers' CPU µs/push | peak MiB \
         | push p50, p99 ms | lag to handler p50, p99 ms | backlog early, late |"
    );
    println!("|---|---|---|---|---|---|---|---|");
    for case in cases {
        let Outcome { per_second, cpu_us_per_push, peak_mib, push_ms, lag_ms, backlog, .. } = &case.outcome;
        let subscribers_cpu = case.outcome.subscribers_cpu_us_per_push.map(|micros| format!("{micros:.0}"));
        println!(
            "| {} | {per_second:.0} | {cpu_us_per_push:.0} | {} | {peak_mib:.0} \
             | {:.1}, {:.1} | {:.1}, {:.1} | {:.0}, {:.0} |",
            case.name,
            subscribers_cpu.unwrap_or_default(),
            push_ms.p50,
            push_ms.p99,
            lag_ms.p50,
            lag_ms.p99,
            backlog.early,
            backlog.late,
        );
    }
    println!();
}

fn print_ratios(case: &Case, base: &Case) {
    let cpu = case.outcome.cpu_us_per_push / base.outcome.cpu_us_per_push;
    let memory = case.outcome.peak_mib / base.outcome.peak_mib;
    let push = case.outcome.push_ms.p99 / base.outcome.push_ms.p99;
    let lag = case.outcome.lag_ms.p99 / base.outcome.lag_ms.p99;
    println!("| {} / {} | {cpu:.2} | {memory:.2} | {push:.2} | {lag:.2} |", case.name, base.name);
}

fn print_aims(one: &Outcome, ten: &Outcome, one_dead: &Outcome) {
    let aims = [
        ("processor time, 10 to 1", ten.cpu_us_per_push / one.cpu_us_per_push, CPU_RATIO_MAX),
        ("push p99, 10 to 1", ten.push_ms.p99 / one.push_ms.p99, P99_RATIO_MAX),
        ("push p99, one dead to 1", one_dead.push_ms.p99 / one.push_ms.p99, P99_RATIO_MAX),
    ];
    for (what, ratio, most) in aims {
        let verdict = if ratio <= most { "met" } else { "MISSED" };
        println!("{what}: {ratio:.2} (at most {most}: {verdict})");
    }
}

fn print_warnings(Case { name, outcome }: &Case) {
    if !outcome.has_kept_the_rate() {
        println!(
            "{name}: THE RATE WAS NOT KEPT, so the figures and their ratios are not those of {RATE} a second"
        );
    }
    if let Some(failure) = &outcome.first_failure {
        println!("{name}: {} PUSHES FAILED, the first with: {failure}", outcome.failed);
    }
    if outcome.backlog.grows() {
        println!("{name}: THE BACKLOG OF A LIVE SUBSCRIBER GROWS");
    }
    if outcome.missing > 0 {
        println!("{name}: {} EVENTS WERE NOT HANDLED", outcome.missing);
    }
}

// === impl Subscribed ===

impl Subscribed {
    async fn start(subscribers: usize) -> Self {
        let mut mesh = TestMesh::start(PROGRAMS).await;
        let mut live = Vec::new();
        for place in 1..=subscribers {
            let name = format!("subscriber-{place}");
            let token = mesh.token(&name, &[]).await;
            let mut command = Command::new(PROGRAMS.guest);
            command.env("GUEST_SUBSCRIBER", &name);
            command.env("GUEST_EVENTS", mesh.path(format!("{name}.events")));
            mesh.spawn_plugin(command, &name, &token);
            let id = mesh.process(&name).id();
            live.push((name, id));
        }
        for (name, _) in &live {
            mesh.until_routed(name, name).await;
        }
        let load = Load::prepare(&mesh, REPOSITORIES, "team/bench").await;
        Self { mesh, load, live }
    }

    fn handled_by(&self, name: &str) -> Handled {
        let text = std::fs::read_to_string(self.mesh.path(format!("{name}.events"))).unwrap();
        let mut handled = Handled::new();
        // A line without its end is still being written.
        for line in text.split_inclusive('\n').filter(|line| line.ends_with('\n')) {
            let (digest, time) = line.trim_end().split_once(' ').unwrap();
            let time: f64 = time.parse().unwrap();
            handled.entry(digest.to_owned()).or_insert(time);
        }
        handled
    }
}

impl Broker for Subscribed {
    fn server(&self) -> u32 {
        self.mesh.core_id()
    }

    fn subscribers(&self) -> Vec<u32> {
        self.live.iter().map(|(_, id)| *id).collect()
    }

    fn push(&self, number: usize) -> BoxFuture<'static, Result<String, String>> {
        let (digest, request) = self.load.request(number);
        Box::pin(async move {
            let answer = request.send().await.and_then(reqwest::Response::error_for_status);
            answer.map(|_| digest).map_err(|error| format!("{error:?}"))
        })
    }

    fn handled(&self) -> Vec<Handled> {
        self.live.iter().map(|(name, _)| self.handled_by(name)).collect()
    }
}
