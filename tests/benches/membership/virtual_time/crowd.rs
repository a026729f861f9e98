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
        let spare = 2 * (losses.len() + 1);
        let latency = Duration::from_millis(1)..Duration::from_millis(20);
        let mut sim = Sim::new(1, Network { nodes: members + spare, loss: 0.0, latency });
        progress(&format!("introducing {members} members to each other"));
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

/// One row: a quiet period, and then news of one member, a new member, and the silent death of another, all at once.
fn measure(
    sim: &mut Sim,
    newcomers: &mut impl Iterator<Item = usize>,
    [members, loss, troubled]: [usize; 3],
) {
    let (begin, false_deaths) = (Instant::now(), sim.false_deaths());
    let mut backlog = watch(sim, SETTLING);
    let (traffic, suspicions) = (sim.traffic(), sim.suspicions());
    backlog = backlog.max(watch(sim, QUIET));
    let (quiet, suspicions) = (sim.traffic() - traffic, sim.suspicions() - suspicions);

    let (start, traffic) = (sim.elapsed(), sim.traffic());
    let newcomer = newcomers.next().expect("a spare host");
    let victim = members / 2 + newcomers.next().expect("a spare host") % members;
    sim.publish(members / 3);
    sim.start(newcomer);
    sim.kill(victim);
    let all = sim.running();
    let stages: [&dyn Fn(&Sim) -> bool; 5] = [
        &|sim| sim.have_news_of(members / 3),
        &|sim| sim.seen_by(newcomer) == all - 1 && sim.known_to(newcomer) >= all - 1,
        &|sim| sim.seen_by(victim) < all - 1, // the newcomer need not have heard of it
        &|sim| sim.seen_by(victim) <= all / 2,
        &|sim| sim.seen_by(victim) == 0,
    ];
    let mut reached = [None; 5];
    while reached.contains(&None) && sim.elapsed() - start < PATIENCE {
        backlog = backlog.max(watch(sim, LOOK));
        for (at, is_reached) in reached.iter_mut().zip(stages) {
            *at = at.or_else(|| is_reached(sim).then(|| sim.elapsed() - start));
        }
    }

    let rate = |count: u64, time: Duration| count as f64 / all as f64 / time.as_secs_f64();
    let mut cells = Vec::from([members, loss, troubled, troubled].map(|count| count.to_string()));
    cells.extend(reached.map(seconds));
    cells.extend([sim.false_deaths() - false_deaths, suspicions, backlog].map(|count| count.to_string()));
    cells.push(format!("{:.1}", rate(quiet.packets, QUIET)));
    cells.push(format!("{:.0}", rate(quiet.bytes, QUIET)));
    cells.push(format!("{:.0}", rate((sim.traffic() - traffic).bytes, sim.elapsed() - start)));
    cells.push(format!("{:.0}", begin.elapsed().as_secs_f64()));
    cells.push(format!("{:.1}", resident_gib()));
    progress("");
    row(&cells);
}

/// Lets time pass. Returns the longest backlog that a member had meanwhile.
fn watch(sim: &mut Sim, duration: Duration) -> usize {
    let (end, mut longest) = (sim.elapsed() + duration, 0);
    while sim.elapsed() < end {
        sim.run_for(LOOK);
        let backlog = sim.backlog();
        progress(&format!("at {:.1?}: {} suspicions, backlog {backlog}", sim.elapsed(), sim.suspicions()));
        longest = longest.max(backlog);
    }
    longest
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
