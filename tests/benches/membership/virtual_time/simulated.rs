//! Complete membership cores in virtual time that all join at once: a hundred and a thousand of them, with packet loss,
//! slow members and one-way links. Also a thousand hours of small clusters.

use std::time::{Duration, Instant};

use gossamer_test_sim::{Network, Seeds, Sim, Traffic};

use crate::table::{head, row};

const MEMBERS: &[usize] = &[100, 1_000];
const LOSS: &[f64] = &[0.0, 0.02, 0.05, 0.1];

/// Time between two starts, as when a rack is switched on.
const APART: Duration = Duration::from_millis(2);

/// How long traffic and false deaths are counted.
const WATCHED: Duration = Duration::from_secs(60);

/// The longest wait before the run gives up.
const PATIENCE: Duration = Duration::from_secs(180);

/// How often a condition is checked.
const LOOK: Duration = Duration::from_millis(250);

/// How late the timers of slow members run.
const SLOW: Duration = Duration::from_millis(200);

/// The long run: number of nodes and hours of the cluster, each repeated five times. A thousand node-hours in total.
const HOURS: &[(usize, u64)] = &[(2, 25), (3, 20), (5, 10), (10, 4)];
const TIMES: usize = 5;

/// A table of detection, false deaths, convergence and traffic.
pub(crate) fn run() {
    head(&[
        "members",
        "loss %",
        "slow",
        "one-way",
        "joined s",
        "news s",
        "first s",
        "all s",
        "false",
        "packets/s",
        "bytes/s",
        "wall s",
    ]);
    for members in MEMBERS {
        for loss in LOSS {
            measure(*members, *loss, 0);
        }
        measure(*members, 0.02, members / 20);
    }
}

/// One row. `troubled` is both the number of slow members and the number of one-way links.
fn measure(members: usize, loss: f64, troubled: usize) {
    let begin = Instant::now();
    let latency = Duration::from_millis(1)..Duration::from_millis(20);
    let mut sim = Sim::new(1, Network { nodes: members, loss, latency });
    for host in 0..members {
        sim.start(host);
        sim.run_for(APART);
    }
    let joined = sim.run_until(LOOK, PATIENCE, |sim| sim.sees_all());
    for host in 1..=troubled {
        sim.starve(host, SLOW);
        sim.silence(members - host, &[members / 2 - host]);
    }
    sim.publish(members / 3);
    let news = sim.run_until(LOOK, PATIENCE, |sim| sim.have_news_of(members / 3));
    let before = (sim.traffic(), sim.false_deaths());
    sim.run_for(WATCHED);
    let Traffic { packets, bytes } = sim.traffic() - before.0;
    let false_deaths = sim.false_deaths() - before.1;
    let victim = members / 2 + 1;
    sim.kill(victim);
    let first = sim.run_until(LOOK, PATIENCE, |sim| sim.seen_by(victim) < members - 1);
    let rest = sim.run_until(LOOK, PATIENCE, |sim| sim.seen_by(victim) == 0);
    let per_second = |count: u64| format!("{:.0}", count as f64 / members as f64 / WATCHED.as_secs_f64());
    row(&[
        members.to_string(),
        format!("{:.0}", loss * 100.0),
        troubled.to_string(),
        troubled.to_string(),
        seconds(joined),
        seconds(news),
        seconds(first),
        seconds(first.and_then(|first| rest.map(|rest| first + rest))),
        false_deaths.to_string(),
        per_second(packets),
        per_second(bytes),
        format!("{:.0}", begin.elapsed().as_secs_f64()),
    ]);
}

/// A thousand node-hours at two percent packet loss, in which no node may be declared dead.
pub(crate) fn hours() {
    let runs: Vec<_> = (0..TIMES).flat_map(|_| HOURS).copied().collect();
    Seeds::from_env(0..runs.len() as u64).each(|seed| {
        let (nodes, hours) = runs[usize::try_from(seed).unwrap()];
        let latency = Duration::from_millis(1)..Duration::from_millis(20);
        let mut sim = Sim::new(seed, Network { nodes, loss: 0.02, latency });
        sim.join_all();
        sim.run_for(Duration::from_secs(hours * 3_600));
        assert_eq!(sim.false_deaths(), 0, "GOSSAMER_SEED={seed}");
    });
    let hours: u64 = runs.iter().map(|(nodes, hours)| *nodes as u64 * hours).sum();
    println!("{hours} node-hours at 2 % loss: 0 false deaths");
}

/// Processes that share a machine with two processors: some are restarted one after another, and then one dies silently.
pub(crate) fn machine() {
    head(&["members", "deaths", "median s", "slowest s", "false", "packets/s"]);
    for (members, deaths) in [(50, 40), (100, 9), (200, 5)] {
        let (mut took, mut false_deaths, mut packets) = (Vec::new(), 0, 0);
        for seed in 0..deaths {
            let latency = Duration::ZERO..Duration::from_millis(1);
            let mut sim = Sim::on_one_machine(seed, Network { nodes: members, loss: 0.0, latency }, 2);
            sim.join_all();
            sim.run_until(LOOK, PATIENCE, |sim| sim.sees_all());
            for host in 1..=members / 10 {
                sim.kill(host);
                sim.run_for(LOOK);
                sim.start(host);
                sim.run_for(LOOK);
            }
            sim.run_for(WATCHED / 2);
            let before = sim.traffic();
            sim.run_for(WATCHED / 2);
            packets += (sim.traffic() - before).packets;
            let victim = members / 2 + 1;
            sim.kill(victim);
            took.extend(sim.run_until(Duration::from_millis(50), PATIENCE, |sim| sim.seen_by(victim) == 0));
            false_deaths += sim.false_deaths();
        }
        took.sort_unstable();
        let per_second = packets as f64 / (members as u64 * deaths) as f64 / (WATCHED / 2).as_secs_f64();
        row(&[
            members.to_string(),
            took.len().to_string(),
            seconds(took.get(took.len() / 2).copied()),
            seconds(took.last().copied()),
            false_deaths.to_string(),
            format!("{per_second:.1}"),
        ]);
    }
}

fn seconds(took: Option<Duration>) -> String {
    took.map_or_else(|| "never".to_owned(), |took| format!("{:.1}", took.as_secs_f64()))
}
