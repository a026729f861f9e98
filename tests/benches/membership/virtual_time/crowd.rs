//! Complete membership cores in virtual time, up to ten thousand in one process, that already know each other, with
//! packet loss, slow members and one-way links.
//!
//! One cluster of each size goes through all measurements in turn. `GOSSAMER_CROWD=1000,4000` selects other sizes,
//! and `GOSSAMER_LOSS=0,2` other rates of loss and no troubled members.

use std::{
    io::IsTerminal,
    time::{Duration, Instant},
};

use gossamer_test_sim::{Network, Sim};

use crate::table::{head, row};

const MEMBERS: &[usize] = &[1_000, 10_000];
const LOSS_PERCENT: &[usize] = &[0, 2, 5, 10];

/// Pause between two measurements, in which the news of the last one reaches every member.
const SETTLING: Duration = Duration::from_secs(5);

/// How long traffic is counted while nothing happens.
const QUIET: Duration = Duration::from_secs(20);

/// Deaths in each row. One says little: it is a matter of chance when a member is probed next.
const DEATHS: usize = 20;
const BETWEEN_DEATHS: Duration = Duration::from_millis(500);

/// How soon all members should have given up a dead one.
const AIM: Duration = Duration::from_secs(5);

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
        "troubled",
        "news s",
        "joined s",
        "median s",
        "slowest s",
        "over 5 s",
        "false",
        "suspicions",
        "backlog",
        "packets/s",
        "bytes/s",
        "busy B/s",
        "wall s",
        "RSS GiB",
    ]);
    let losses = numbers("GOSSAMER_LOSS", LOSS_PERCENT);
    for members in numbers("GOSSAMER_CROWD", MEMBERS) {
        let spare = losses.len() + 1;
        let latency = Duration::from_millis(1)..Duration::from_millis(20);
        let mut sim = Sim::new(1, Network { nodes: members + spare, loss: 0.0, latency });
        progress(&format!("introducing {members} members to each other"));
        sim.start_acquainted(members);
        for (number, loss) in losses.iter().enumerate() {
            sim.lose(*loss as f64 / 100.0);
            measure(&mut sim, number, [members, *loss, 0]);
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
        measure(&mut sim, losses.len(), [members, 2, troubled]);
    }
}

/// One row: a quiet period, then news of one member and a new member, then silent deaths. Each row of a cluster has its
/// own `number`.
fn measure(sim: &mut Sim, number: usize, [members, loss, troubled]: [usize; 3]) {
    let (begin, false_deaths) = (Instant::now(), sim.false_deaths());
    let mut backlog = 0;
    watch(sim, SETTLING, &mut backlog);
    let (traffic, suspicions) = (sim.traffic(), sim.suspicions());
    watch(sim, QUIET, &mut backlog);
    let (quiet, suspicions) = (sim.traffic() - traffic, sim.suspicions() - suspicions);

    let (start, traffic) = (sim.elapsed(), sim.traffic());
    let [news, joined] = news_and_join(sim, members / 3, members + number, &mut backlog);
    let deaths = deaths(sim, members / 2 + number * DEATHS, &mut backlog);
    let late = DEATHS - deaths.iter().filter(|took| **took <= AIM).count();

    let rate = |count: u64, time: Duration| count as f64 / sim.running() as f64 / time.as_secs_f64();
    let mut cells = Vec::from([members, loss, troubled].map(|count| count.to_string()));
    cells.extend(
        [news, joined, deaths.get(DEATHS / 2).copied(), deaths.get(DEATHS - 1).copied()].map(seconds),
    );
    cells.extend(
        [late, sim.false_deaths() - false_deaths, suspicions, backlog].map(|count| count.to_string()),
    );
    cells.push(format!("{:.1}", rate(quiet.packets, QUIET)));
    cells.push(format!("{:.0}", rate(quiet.bytes, QUIET)));
    cells.push(format!("{:.0}", rate((sim.traffic() - traffic).bytes, sim.elapsed() - start)));
    cells.push(format!("{:.0}", begin.elapsed().as_secs_f64()));
    cells.push(format!("{:.1}", resident_gib()));
    progress("");
    row(&cells);
}

/// How long it takes until all have a changed record, and until a newcomer and all others know each other.
fn news_and_join(
    sim: &mut Sim,
    author: usize,
    newcomer: usize,
    backlog: &mut usize,
) -> [Option<Duration>; 2] {
    let (start, others) = (sim.elapsed(), sim.running());
    sim.publish(author);
    sim.start(newcomer);
    let (mut news, mut joined) = (None, None);
    while news.and(joined).is_none() && sim.elapsed() - start < PATIENCE {
        watch(sim, LOOK, backlog);
        let took = sim.elapsed() - start;
        news = news.or(sim.have_news_of(author).then_some(took));
        joined =
            joined.or((sim.seen_by(newcomer) == others && sim.known_to(newcomer) == others).then_some(took));
    }
    [news, joined]
}

/// Kills [`DEATHS`] members, from `first` on. Returns how long each took until all had given it up, shortest first, and
/// nothing for one that is still counted in the end.
fn deaths(sim: &mut Sim, first: usize, backlog: &mut usize) -> Vec<Duration> {
    let (mut victims, mut dead, mut took) = (first..first + DEATHS, Vec::new(), Vec::new());
    let mut next = sim.elapsed();
    while took.len() < DEATHS && sim.elapsed() < next + PATIENCE {
        if next <= sim.elapsed()
            && let Some(victim) = victims.next()
        {
            sim.kill(victim);
            dead.push((victim, sim.elapsed()));
            next += BETWEEN_DEATHS;
        }
        watch(sim, LOOK, backlog);
        let given_up = dead.extract_if(.., |(victim, _)| sim.is_given_up(*victim));
        took.extend(given_up.map(|(_, died)| sim.elapsed() - died));
    }
    took.sort_unstable();
    took
}

/// Lets time pass, and raises `longest` to the longest backlog that a member has meanwhile.
fn watch(sim: &mut Sim, duration: Duration, longest: &mut usize) {
    let end = sim.elapsed() + duration;
    while sim.elapsed() < end {
        sim.run_for(LOOK);
        let backlog = sim.backlog();
        progress(&format!("at {:.1?}: {} suspicions, backlog {backlog}", sim.elapsed(), sim.suspicions()));
        *longest = backlog.max(*longest);
    }
}

/// Replaces the last line of a terminal.
fn progress(line: &str) {
    if std::io::stderr().is_terminal() {
        eprint!("\r\x1b[K{line}");
    }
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
