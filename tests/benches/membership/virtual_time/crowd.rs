//! Complete membership cores in virtual time, up to ten thousand in one process, that already know each other, with
//! packet loss, slow members and one-way links.
//!
//! One cluster of each size goes through all measurements in turn. `GOSSAMER_CROWD=1000,4000` selects other sizes,
//! `GOSSAMER_LOSS=0,2` other rates of loss and no troubled members, and `GOSSAMER_QUIET=0` leaves out the quiet period.

use std::time::{Duration, Instant};

use gossamer_test_sim::{Network, Sim, Traffic};

use crate::table::{head, row};

const MEMBERS: &[usize] = &[1_000, 10_000];
const LOSS_PERCENT: &[usize] = &[0, 2, 5, 10];

/// Pause between two measurements, in which the news of the last one reaches every member.
const SETTLING: Duration = Duration::from_secs(5);

/// How many seconds traffic is counted while nothing happens.
const QUIET_SECONDS: usize = 20;

/// The longest wait before the run gives up.
const PATIENCE: Duration = Duration::from_secs(60);

/// How often a condition is checked.
const LOOK: Duration = Duration::from_millis(100);

/// How late the timers of slow members run: longer than an answer may take.
const SLOW: Duration = Duration::from_millis(200);

/// One in this many members is slow, and one in this many loses everything that it sends to one other member.
const TROUBLED: usize = 20;

pub(crate) fn run() {
    head(&[
        "members",
        "loss %",
        "slow",
        "one-way",
        "news s",
        "joined s",
        "first s",
        "half s",
        "all s",
        "false",
        "packets/s",
        "bytes/s",
        "wall s",
        "RSS GiB",
    ]);
    let losses = numbers("GOSSAMER_LOSS", LOSS_PERCENT);
    for members in numbers("GOSSAMER_CROWD", MEMBERS) {
        let spare = 2 * (losses.len() + 1);
        let latency = Duration::from_millis(1)..Duration::from_millis(20);
        let mut sim = Sim::new(1, Network { nodes: members + spare, loss: 0.0, latency });
        sim.start_acquainted(members);
        let mut newcomers = members..members + spare;
        for loss in &losses {
            sim.lose(*loss as f64 / 100.0);
            measure(&mut sim, &mut newcomers, [members, *loss, 0]);
        }
        if std::env::var("GOSSAMER_LOSS").is_ok() {
            continue;
        }
        let troubled = members / TROUBLED;
        for host in 1..=troubled {
            sim.starve(host, SLOW);
            sim.silence(members - host, &[members / 2 - host]);
        }
        sim.lose(0.02);
        measure(&mut sim, &mut newcomers, [members, 2, troubled]);
    }
}

/// What was sent until a moment of virtual time.
type Moment = (Duration, Traffic);

/// One row: a quiet period, and then news of one member, a new member, and the silent death of another, all at once.
/// Without a quiet period, traffic is counted while the dead member is only suspected: the summaries that members exchange
/// are long until everybody has the news.
fn measure(
    sim: &mut Sim,
    newcomers: &mut impl Iterator<Item = usize>,
    [members, loss, troubled]: [usize; 3],
) {
    let begin = Instant::now();
    let quiet = numbers("GOSSAMER_QUIET", &[QUIET_SECONDS]).first().map_or(0, |seconds| *seconds as u64);
    if quiet > 0 {
        sim.run_for(SETTLING);
    }
    let (before, false_deaths) = (now(sim), sim.false_deaths());
    sim.run_for(Duration::from_secs(quiet));

    let start = now(sim);
    let newcomer = newcomers.next().expect("a spare host");
    let victim = members / 2 + newcomers.next().expect("a spare host") % members;
    sim.publish(members / 3);
    sim.start(newcomer);
    sim.kill(victim);
    let all = sim.running();
    let stages: [&dyn Fn(&Sim) -> bool; 5] = [
        &|sim| sim.have_news_of(members / 3),
        &|sim| sim.seen_by(newcomer) == all - 1,
        &|sim| sim.seen_by(victim) < all - 1, // the newcomer need not have heard of it
        &|sim| sim.seen_by(victim) <= all / 2,
        &|sim| sim.seen_by(victim) == 0,
    ];
    let mut reached: [Option<Moment>; 5] = [None; 5];
    while reached.contains(&None) && sim.elapsed() - start.0 < PATIENCE {
        sim.run_for(LOOK);
        for (at, is_reached) in reached.iter_mut().zip(stages) {
            *at = at.or_else(|| is_reached(sim).then(|| now(sim)));
        }
    }

    let [news, joined, first, ..] = reached;
    let told = if news.map(|news| news.0) > joined.map(|joined| joined.0) { news } else { joined };
    let counted = if quiet > 0 { Some((before, start)) } else { told.zip(first) };
    let mut cells: Vec<String> =
        [members, loss, troubled, troubled].iter().map(ToString::to_string).collect();
    cells.extend(reached.map(|at| seconds(at.map(|at| at.0 - start.0))));
    cells.push((sim.false_deaths() - false_deaths).to_string());
    cells.extend(rates(counted, all));
    cells.push(format!("{:.0}", begin.elapsed().as_secs_f64()));
    cells.push(format!("{:.1}", resident_gib()));
    row(&cells);
}

fn now(sim: &Sim) -> Moment {
    (sim.elapsed(), sim.traffic())
}

/// Packets and bytes that one member sent in a second.
fn rates(between: Option<(Moment, Moment)>, members: usize) -> [String; 2] {
    let Some(((from, before), (to, after))) = between else { return [String::new(), String::new()] };
    let Traffic { packets, bytes } = after - before;
    let seconds = to.saturating_sub(from).as_secs_f64();
    [packets, bytes].map(|count| format!("{:.1}", count as f64 / members as f64 / seconds))
}

fn seconds(duration: Option<Duration>) -> String {
    duration.map_or_else(|| "never".to_owned(), |duration| format!("{:.1}", duration.as_secs_f64()))
}

/// The list of numbers in a variable, or the default.
fn numbers(variable: &str, usual: &[usize]) -> Vec<usize> {
    match std::env::var(variable) {
        Ok(list) => list.split(',').map(|number| number.trim().parse().expect("numbers")).collect(),
        Err(_) => usual.to_vec(),
    }
}

fn resident_gib() -> f64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kib: Option<f64> = line.and_then(|line| line.split_whitespace().next()?.parse().ok());
    kib.unwrap_or_default() / 1_048_576.0
}
