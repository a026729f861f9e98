//! Membership in virtual time: after any loss, partition or restart, the survivors agree again.

#[path = "../../seeds.rs"]
mod seeds;

use std::time::Duration;

use gossamer_cluster::membership::{Fault, Input};
use gossamer_test_sim::{Network, Seeds, Sim};

use self::seeds::seeds;

/// The number of seeds for small clusters.
const SEEDS: u64 = 256;

/// Number of faults in each run before the survivors are left alone.
const TROUBLES: usize = 16;

/// The longest that survivors may disagree after the last fault.
const AGREEMENT: Duration = secs(60);

const fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn quiet(nodes: usize) -> Network {
    Network { nodes, loss: 0.0, latency: ms(1)..ms(5) }
}

fn noisy(nodes: usize) -> Network {
    Network { nodes, loss: 0.02, latency: ms(1)..ms(20) }
}

#[track_caller]
fn agreed(sim: &mut Sim, within: Duration) -> Duration {
    match sim.run_until_agreed(within) {
        Ok(took) => took,
        Err(why) => panic!("GOSSAMER_SEED={}: after {:?}: {why}", sim.seed(), sim.elapsed()),
    }
}

#[track_caller]
fn in_order(sim: &Sim) {
    let faults: Vec<Fault> = sim.faults().collect();
    assert_eq!(faults, [], "GOSSAMER_SEED={}", sim.seed());
}

#[test]
fn a_node_that_is_alone_is_its_own_cluster() {
    let mut sim = Sim::new(1, quiet(1));
    sim.join_all();
    sim.run_for(secs(60));
    assert_eq!(agreed(&mut sim, secs(0)), secs(0));
    in_order(&sim);
}

#[test]
fn small_clusters_agree_within_a_second_of_joining() {
    for nodes in [2, 3, 5] {
        let mut sim = Sim::new(1, quiet(nodes));
        sim.join_all();
        let took = agreed(&mut sim, secs(1));
        println!("{nodes} nodes agree after {took:?}");
        in_order(&sim);
    }
}

#[test]
fn news_of_one_node_reaches_small_clusters_at_once() {
    for nodes in [2, 3, 5] {
        let mut sim = Sim::new(1, quiet(nodes));
        sim.join_all();
        agreed(&mut sim, secs(1));
        sim.publish(nodes - 1);
        let took = agreed(&mut sim, ms(500));
        println!("{nodes} nodes have the news after {took:?}");
    }
}

#[test]
fn a_silent_death_is_noticed_within_five_seconds() {
    for nodes in [2, 3, 5] {
        let took: Vec<_> = (0..16).map(|seed| death(Sim::new(seed, quiet(nodes)), secs(5))).collect();
        println!("{nodes} nodes have given up the dead one after {:?}", took.iter().max());
    }
}

/// Members on one machine take turns, which must not delay this.
#[test]
fn fifty_on_one_machine_usually_notice_a_silent_death_within_five_seconds() {
    let mut took: Vec<_> =
        (0..5).map(|seed| death(Sim::on_one_machine(seed, quiet(50), 2), secs(10))).collect();
    took.sort_unstable();
    println!("50 processes on one machine have given up the dead one after {took:?}");
    assert!(took[took.len() / 2] < secs(5), "{took:?}");
}

#[test]
fn idle_plugins_of_an_agent_send_little_and_notice_the_death_of_others_as_soon() {
    let [usual, idle] = [std::convert::identity, Sim::supervised].map(|kind| {
        let mut sim = kind(Sim::on_one_machine(1, quiet(30), 2));
        sim.join_all();
        let (mut packets, mut took) = (0, Duration::ZERO);
        for host in (0..3).cycle().take(18) {
            sim.run_for(secs(20));
            let before = sim.traffic();
            sim.run_for(secs(10));
            packets += (sim.traffic() - before).packets;
            sim.kill(host);
            took += agreed(&mut sim, secs(4));
            sim.start(host);
        }
        assert_eq!(sim.false_deaths(), 0);
        in_order(&sim);
        (packets, took)
    });
    println!("packets, and the time for all deaths: {usual:?} as usual, {idle:?} if supervised");
    assert!(idle.0 * 3 < usual.0 && idle.1 < usual.1.mul_f64(1.1));
}

#[test]
fn idle_plugins_pass_on_news_and_agree_after_a_split_or_the_loss_of_most() {
    Seeds::of(seeds(8)).each(|seed| {
        let mut sim = Sim::new(seed, noisy(26)).supervised();
        sim.join_all();
        sim.run_for(secs(40));
        sim.publish(7);
        agreed(&mut sim, secs(1));
        sim.run_for(secs(20));
        sim.partition(&Vec::from_iter(0..13), &Vec::from_iter(13..26));
        sim.run_for(secs(90));
        assert_eq!(sim.seen_by(20), 12, "GOSSAMER_SEED={seed}");
        sim.heal();
        agreed(&mut sim, AGREEMENT);
        sim.run_for(secs(40));
        (0..20).for_each(|host| sim.kill(host));
        agreed(&mut sim, AGREEMENT);
        in_order(&sim);
    });
}

/// If only chance decided who is probed, several of these would take longer.
#[test]
fn every_one_of_many_deaths_among_thirty_is_noticed_within_four_seconds() {
    Seeds::of(seeds(2)).each(|seed| {
        let mut sim = Sim::new(seed, noisy(30));
        sim.join_all();
        for host in (1..30).chain(1..30) {
            sim.run_for(secs(6)); // until the burst of joins is over
            sim.kill(host);
            agreed(&mut sim, secs(4));
            sim.start(host);
        }
        assert_eq!(sim.false_deaths(), 0, "GOSSAMER_SEED={seed}");
        in_order(&sim);
    });
}

#[test]
fn a_watcher_that_cannot_hear_its_successor_asks_others_and_suspects_nobody() {
    let mut sim = Sim::new(1, quiet(16));
    sim.join_all();
    agreed(&mut sim, secs(5));
    let mut ring: Vec<_> = (0..16).collect();
    ring.sort_by_key(|host| sim.host(*host).node);
    sim.silence(ring[1], &ring[..1]);
    sim.run_for(secs(60));
    assert_eq!(sim.suspicions(), 0);
    in_order(&sim);
}

/// Kills the last node. Returns how long the others take to declare it dead.
fn death(mut sim: Sim, within: Duration) -> Duration {
    let dead = sim.len() - 1;
    sim.join_all();
    agreed(&mut sim, secs(5));
    sim.run_for(secs(10)); // until the burst of joins is over
    sim.kill(dead);
    let took = agreed(&mut sim, within);
    assert!(sim.is_given_up(dead));
    in_order(&sim);
    took
}

// === small clusters, which differ in whom a node can ask when another does not answer ===

/// With one node, there is no other to lose or to ask. It remains a cluster whatever happens to its timers.
#[test]
fn a_single_node_never_declares_itself_dead() {
    let mut sim = Sim::new(1, lossy(1));
    sim.join_all();
    sim.starve(0, secs(2));
    sim.run_for(secs(600));
    assert_eq!(sim.host(0).others(), []);
    assert_eq!((sim.false_deaths(), sim.disagreement()), (0, None));
}

/// With two nodes, no other can confirm a suspicion. A probe fails as often as a packet or its answer is lost, and only
/// the other node itself can refute that. A dead node is given up after one suspicion.
#[test]
fn two_nodes_tolerate_a_tenth_of_loss_and_notice_a_death() {
    bears_loss(2, secs(5));
}

/// With three nodes, the third confirms a suspicion, or the wait is twice as long. It also relays between nodes that
/// cannot reach each other.
#[test]
fn three_nodes_tolerate_a_tenth_of_loss_and_notice_a_death() {
    bears_loss(3, secs(6));
}

/// With five nodes, three of the others are asked before a node is suspected.
#[test]
fn five_nodes_tolerate_a_tenth_of_loss_and_notice_a_death() {
    bears_loss(5, secs(6));
}

fn lossy(nodes: usize) -> Network {
    Network { nodes, loss: 0.1, latency: ms(1)..ms(20) }
}

/// With a tenth of all packets lost, no living node is declared dead, and a dead one is.
fn bears_loss(nodes: usize, within: Duration) {
    Seeds::of(seeds(6)).each(|seed| {
        let mut sim = Sim::new(seed, lossy(nodes));
        sim.join_all();
        sim.run_for(secs(180));
        assert_eq!(sim.false_deaths(), 0, "GOSSAMER_SEED={seed}");
        let took = death(Sim::new(seed, lossy(nodes)), within);
        println!("{nodes} nodes, a tenth lost: seen dead after {took:?}");
    });
}

// === unreliable observers ===

#[test]
fn a_starved_observer_declares_no_other_node_dead() {
    for (nodes, lag) in [(2, ms(700)), (3, secs(2)), (5, ms(700)), (5, secs(5))] {
        let mut sim = Sim::new(1, noisy(nodes));
        sim.join_all();
        agreed(&mut sim, secs(5));
        sim.starve(0, lag);
        sim.run_for(secs(120));
        assert!(sim.host(0).health() > 0, "it knows that it is slow");
        assert_eq!(sim.false_deaths(), 0, "{nodes} nodes, timers {lag:?} late");
        in_order(&sim);
    }
}

/// One node's claim against what a node has observed itself: only the mistaken node loses the member.
#[test]
fn a_working_member_is_not_declared_dead_on_the_claim_of_one() {
    for (nodes, seed) in [3, 5].into_iter().flat_map(|nodes| (0..8).map(move |seed| (nodes, seed))) {
        let mut sim = Sim::new(seed, noisy(nodes));
        sim.join_all();
        agreed(&mut sim, secs(5));
        sim.run_for(secs(10));
        for host in (0..nodes).filter(|host| ![1, 2].contains(host)) {
            sim.see(host, 2);
        }
        let mistaken = Input::Departed(sim.host(2).node);
        assert_eq!(sim.forge(1, mistaken), []);
        sim.run_for(secs(5));
        assert_eq!(sim.false_deaths(), 1, "GOSSAMER_SEED={seed}");
        agreed(&mut sim, secs(5));
    }
}

#[test]
fn a_one_way_link_makes_no_third_node_drop_a_member() {
    for nodes in [3, 5] {
        let mut sim = Sim::new(1, noisy(nodes));
        sim.join_all();
        agreed(&mut sim, secs(5));
        sim.silence(1, &[0]); // the first must probe the second through others, which answer
        sim.run_for(secs(300));
        for host in 2..nodes {
            assert_eq!(sim.host(host).others().len(), nodes - 1, "host {host} of {nodes}");
        }
        sim.heal();
        agreed(&mut sim, secs(10));
    }
}

#[test]
fn fifty_nodes_that_join_at_once_declare_no_node_dead() {
    Seeds::from_env(0..1).each(|seed| {
        let mut sim = Sim::new(seed, noisy(50));
        (0..50).for_each(|host| sim.start(host));
        let took = agreed(&mut sim, secs(10));
        println!("50 nodes agree {took:?} after they all have started");
        sim.run_for(secs(20));
        assert_eq!(sim.false_deaths(), 0, "GOSSAMER_SEED={seed}");
        in_order(&sim);
    });
}

#[test]
fn a_goodbye_is_noticed_at_once() {
    for nodes in [2, 3, 5] {
        let mut sim = Sim::new(1, quiet(nodes));
        sim.join_all();
        agreed(&mut sim, secs(1));
        sim.leave(nodes - 1);
        agreed(&mut sim, ms(100));
    }
}

#[test]
fn a_restart_on_the_same_address_is_noticed_at_once() {
    for nodes in [1, 2, 3, 5] {
        let mut sim = Sim::new(1, quiet(nodes));
        sim.join_all();
        agreed(&mut sim, secs(1));
        for host in 0..nodes {
            sim.kill(host);
            sim.start(host);
            sim.run_for(ms(20)); // others still have the earlier run
            let took = agreed(&mut sim, ms(500));
            println!("{nodes} nodes know the second life {took:?} later");
        }
    }
}

#[test]
fn members_find_a_core_that_returns_after_a_long_time() {
    let mut sim = Sim::new(1, quiet(3));
    sim.join_all();
    agreed(&mut sim, secs(1));
    sim.kill(0);
    sim.run_for(secs(2 * 3_600 + 600)); // dead members are forgotten after two hours
    sim.start(0);
    agreed(&mut sim, secs(10));
}

#[test]
fn two_nodes_that_lost_each_other_reconnect() {
    let mut sim = Sim::new(1, quiet(2));
    sim.join_all();
    agreed(&mut sim, secs(1));
    sim.partition(&[0], &[1]);
    sim.run_for(secs(60));
    assert_eq!(sim.host(0).others(), []);
    sim.heal();
    agreed(&mut sim, secs(10));
}

#[test]
fn both_halves_agree_again_after_a_partition() {
    Seeds::of(seeds(16)).each(|seed| {
        let mut sim = Sim::new(seed, noisy(7));
        sim.join_all();
        agreed(&mut sim, secs(10));
        sim.partition(&[0, 1, 2], &[3, 4, 5, 6]);
        sim.run_for(secs(60));
        sim.publish(1);
        sim.publish(5);
        sim.heal();
        agreed(&mut sim, AGREEMENT);
        in_order(&sim);
    });
}

#[test]
fn survivors_always_agree_again() {
    Seeds::of(seeds(SEEDS)).each(|seed| {
        let mut sim = troubled(seed, [2, 3, 5, 7][usize::try_from(seed % 4).unwrap()]);
        agreed(&mut sim, AGREEMENT);
        in_order(&sim);
    });
}

/// Beyond 32 others, a member compares digests of buckets before it lists anything.
#[test]
fn forty_survivors_always_agree_again() {
    Seeds::of(seeds(12)).each(|seed| {
        let mut sim = troubled(seed, 40);
        agreed(&mut sim, AGREEMENT);
        in_order(&sim);
    });
}

/// About a minute with every possible fault.
fn troubled(seed: u64, nodes: usize) -> Sim {
    let loss = [0.0, 0.02, 0.1][usize::try_from(seed / 4 % 3).unwrap()];
    let mut sim = Sim::new(seed, Network { nodes, loss, latency: ms(1)..ms(20) });
    sim.join_all();
    for _ in 0..TROUBLES {
        let wait = secs(sim.pick(10) as u64);
        let host = sim.pick(nodes);
        match sim.pick(6) {
            0 => {
                let cut = sim.pick(nodes);
                let (left, right): (Vec<_>, Vec<_>) = (0..nodes).partition(|host| *host < cut);
                sim.partition(&left, &right);
            }
            1 | 2 => sim.heal(),
            3 if sim.is_running(host) => sim.kill(host),
            4 if sim.is_running(host) => sim.leave(host),
            3 | 4 => sim.start(host),
            _ if sim.is_running(host) => sim.publish(host),
            _ => sim.start(host),
        }
        sim.run_for(wait);
    }
    sim.heal();
    if !sim.is_running(0) {
        sim.start(0); // the seed of new nodes, which know no other address yet
    }
    sim
}

#[test]
fn a_little_packet_loss_causes_no_false_death() {
    let hours: Vec<_> = [2, 3, 5, 10].into_iter().map(|nodes| (nodes, secs(360))).collect();
    stay_whole(&hours);
}

/// No node may be declared dead while two percent of all packets are lost. `tests/benches/membership` runs a thousand
/// hours.
fn stay_whole(runs: &[(usize, Duration)]) {
    Seeds::from_env(0..runs.len() as u64).each(|seed| {
        let (nodes, duration) = runs[usize::try_from(seed).unwrap()];
        let mut sim = Sim::new(seed, noisy(nodes));
        sim.join_all();
        sim.run_for(duration);
        assert_eq!(sim.false_deaths(), 0, "GOSSAMER_SEED={seed}");
        in_order(&sim);
    });
    let seconds: u64 = runs.iter().map(|(nodes, duration)| *nodes as u64 * duration.as_secs()).sum();
    println!("{} node-hours at 2 % loss, 0 false deaths", seconds / 3_600);
}

#[test]
fn fifty_that_start_at_once_agree_within_seconds() {
    let mut sim = Sim::new(1, noisy(50));
    sim.join_all();
    let took = agreed(&mut sim, secs(5));
    println!("50 nodes agree {took:?} after the last has started");
    sim.publish(17);
    let took = agreed(&mut sim, secs(3));
    println!("50 nodes have the news after {took:?}");
    sim.kill(30);
    let took = agreed(&mut sim, secs(10));
    println!("50 nodes have given up the dead one after {took:?}");
    assert_eq!(sim.false_deaths(), 0);
    in_order(&sim);
}

/// `tests/benches/membership` measures the same with ten thousand nodes.
#[cfg(feature = "crowd")]
#[test]
fn a_large_acquainted_cluster_agrees_from_the_start_and_after_a_death_and_a_join() {
    let mut sim = Sim::new(1, noisy(60));
    sim.start_acquainted(59);
    assert_eq!(sim.disagreement(), None);
    sim.run_for(secs(20));
    assert_eq!((sim.disagreement(), sim.false_deaths()), (None, 0));
    sim.start(59);
    agreed(&mut sim, secs(5));
    sim.publish(7);
    sim.kill(30);
    agreed(&mut sim, secs(10));
    in_order(&sim);
}

/// Every suspicion is news for everybody. With three indirect probes there would be more than a hundred here.
#[cfg(feature = "crowd")]
#[test]
fn a_tenth_of_loss_causes_few_suspicions_in_a_large_cluster() {
    let mut sim = Sim::new(1, lossy(300));
    sim.start_acquainted(300);
    sim.run_for(secs(20));
    assert!(sim.suspicions() <= 15, "{} suspicions", sim.suspicions());
    sim.kill(30);
    agreed(&mut sim, secs(10));
    assert_eq!(sim.false_deaths(), 0);
    in_order(&sim);
}

#[test]
fn messages_with_a_false_sender_are_refused() {
    let mut sim = Sim::new(1, quiet(2));
    sim.join_all();
    agreed(&mut sim, secs(1));
    let from = sim.host(1).node;
    let noise = Input::Packet { from, bytes: bytes::Bytes::from_static(b"no packet") };
    assert_eq!(sim.forge(0, noise), [Fault::Malformed]);
    let noise = Input::Letter { from, bytes: bytes::Bytes::from_static(b"no letter") };
    assert_eq!(sim.forge(0, noise), [Fault::Malformed]);
}
