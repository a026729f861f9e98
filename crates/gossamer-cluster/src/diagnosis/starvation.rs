//! Nodes that lack processor time. To others they look as if the network lost their packets, so this is found first,
//! and what it explains is kept from the search for other causes.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use gossamer_wire::NodeId;

use super::nodes::FLAPS_MIN;
use super::{Accusation, Cause, Contact, Finding, Handshake, Observations, Port, Verdict, names, short};

/// How late timers may run, in milliseconds: half of a probe's period. Beyond that, answers are processed too late.
const LATE_MS_MAX: u64 = 250;

/// From this delay on, in milliseconds, a node also misses the time limits of dials.
const SILENT_MS_MIN: u64 = 1_000;

/// How many nodes a node must have accused wrongly to count as the slow one.
const ACCUSED_IN_VAIN_MIN: usize = 3;

/// Hundreds of nodes starve together, and all for one reason.
const EVIDENCE_MAX: usize = 5;

/// One reason to think that a node is starved.
struct Sign {
    node: NodeId,
    confidence: u8,
    evidence: String,
}

/// Where each node runs, as far as others have dialled it or seen it go.
struct Hosts(BTreeMap<NodeId, IpAddr>);

/// One finding for all starved nodes, the most certain first.
pub(super) fn finding(observations: &Observations) -> Option<Finding> {
    let hosts = Hosts::of(observations);
    let suspicions = observations.suspicions();
    let accusations: Vec<&Accusation> = suspicions.into_values().flatten().collect();
    let mut signs = late(observations, &accusations);
    signs.extend(silent_nearby(observations, &hosts));
    signs.extend(accusing_in_vain(&accusations));
    signs.extend(accused_nearby(&accusations, &hosts));
    signs.sort_by_key(|sign| Reverse(sign.confidence));
    let mut seen = BTreeSet::new();
    signs.retain(|sign| seen.insert(sign.node));

    let confidence = signs.first()?.confidence;
    let mut evidence: Vec<_> = signs.iter().take(EVIDENCE_MAX).map(|sign| sign.evidence.clone()).collect();
    if signs.len() > EVIDENCE_MAX {
        evidence.push(format!("{} more nodes show such signs", signs.len() - EVIDENCE_MAX));
    }
    Some(Finding {
        cause: Cause::StarvedObserver,
        confidence,
        nodes: signs.iter().map(|sign| sign.node).collect(),
        evidence,
        advice: "These processes do not get enough processor time, or were paused. Give their host or their cgroup \
                 more, and check what else runs there. Then ask again: this can hide faults of their network."
            .to_owned(),
    })
}

/// The nodes that are too starved to answer in time, and all others on their hosts. The most starved report nothing.
pub(super) fn silenced(observations: &Observations) -> BTreeSet<NodeId> {
    let hosts = Hosts::of(observations);
    let very_late = observations.reports.iter().filter(|report| report.late_ms >= SILENT_MS_MIN);
    let mut nodes: BTreeSet<_> = very_late.map(|report| report.node).collect();
    nodes.extend(silent_nearby(observations, &hosts).iter().map(|sign| sign.node));
    let starved: BTreeSet<_> = nodes.iter().filter_map(|node| hosts.0.get(node)).collect();
    nodes.extend(hosts.0.iter().filter(|(_, host)| starved.contains(host)).map(|(node, _)| *node));
    nodes
}

/// The observations without the silence and the suspicions that starvation explains. A closed port stays, because the
/// kernel reports it however busy the host is.
pub(super) fn without_its_effects(observations: &Observations) -> Observations {
    let (hosts, silenced) = (Hosts::of(observations), silenced(observations));
    let is_closed = |node| observations.contacts_with(node).any(|(_, contact)| is_refused(contact));
    let mut rest = observations.clone();
    for report in &mut rest.reports {
        let is_observer_starved = silenced.contains(&report.node);
        report.contacts.retain(|contact| {
            let is_starved = is_observer_starved || contact.node.is_some_and(|node| silenced.contains(&node));
            !(is_starved && is_silent(contact))
        });
        report.suspicions.retain(|Accusation { accused, accuser, .. }| {
            !silenced.contains(accused) && !silenced.contains(accuser) && !hosts.is_same(*accused, *accuser)
        });
        report.lives.retain(|life| !silenced.contains(&life.node) || is_closed(life.node));
    }
    rest
}

/// A node without enough processor time processes answers too late, and suspects nodes that answered in time.
fn late(observations: &Observations, accusations: &[&Accusation]) -> Vec<Sign> {
    let mut late: Vec<_> =
        observations.reports.iter().filter(|report| report.late_ms >= LATE_MS_MAX).collect();
    late.sort_by_key(|report| Reverse(report.late_ms));
    let mut signs = Vec::new();
    for report in late {
        let (node, late_ms) = (report.node, report.late_ms);
        let timers = format!("timers of {} ran up to {late_ms} ms late in the last minute", short(node));
        let vain = accused_in_vain(accusations, node);
        signs.push(if vain.is_empty() {
            Sign { node, confidence: 75, evidence: timers }
        } else {
            let evidence = format!("{timers}, and it accused {}, which answered others", names(vain));
            Sign { node, confidence: 95, evidence }
        });
    }
    signs
}

/// No network lies between two processes of one host.
fn silent_nearby(observations: &Observations, hosts: &Hosts) -> Vec<Sign> {
    let sign = |(from, contact): (NodeId, &Contact)| {
        let (node, (service, _)) = (contact.node?, contact.service?);
        let host = contact.address.ip();
        let is_nearby = service.ip() == host && (host.is_loopback() || hosts.is_same(from, node));
        (is_nearby && is_silent(contact)).then(|| Sign {
            node,
            confidence: 70,
            evidence: format!("{} did not answer {} in time, on the same host", short(node), short(from)),
        })
    };
    observations.contacts().filter_map(sign).collect()
}

fn accusing_in_vain(accusations: &[&Accusation]) -> Vec<Sign> {
    let accusers: BTreeSet<_> = accusations.iter().map(|accusation| accusation.accuser).collect();
    let sign = |node| {
        let vain = accused_in_vain(accusations, node);
        // A node that is accused as well is cut off at times, not slow: if it were slow, its timers would run late.
        let accused = accusations.iter().filter(|accusation| accusation.accused == node).count();
        (accused < FLAPS_MIN && vain.len() >= ACCUSED_IN_VAIN_MIN).then(|| Sign {
            node,
            confidence: 70,
            evidence: format!("{} wrongly accused {}", short(node), names(vain)),
        })
    };
    accusers.into_iter().filter_map(sign).collect()
}

/// Suspicions are remembered for longer than late timers.
fn accused_nearby(accusations: &[&Accusation], hosts: &Hosts) -> Vec<Sign> {
    let mut counts = BTreeMap::<NodeId, usize>::new();
    for Accusation { accused, accuser, outcome, .. } in accusations {
        if *outcome == Verdict::Refuted && hosts.is_same(*accused, *accuser) {
            *counts.entry(*accused).or_default() += 1;
        }
    }
    let sign = |(node, count)| Sign {
        node,
        confidence: 65,
        evidence: format!("{} answered its own host too late {count} times in ten minutes", short(node)),
    };
    counts.into_iter().filter(|(_, count)| *count >= FLAPS_MIN).map(sign).collect()
}

/// The nodes that this node accused and that then proved to be alive.
fn accused_in_vain(accusations: &[&Accusation], accuser: NodeId) -> BTreeSet<NodeId> {
    let refuted = accusations.iter().filter(|one| one.accuser == accuser && one.outcome == Verdict::Refuted);
    refuted.map(|accusation| accusation.accused).collect()
}

/// Whether the dial ran into a time limit, and met no closed port.
fn is_silent(contact: &Contact) -> bool {
    let is_port_silent = contact.service.is_some_and(|(_, port)| port == Port::Silent);
    (contact.handshake == Handshake::Silent || is_port_silent) && !is_refused(contact)
}

fn is_refused(contact: &Contact) -> bool {
    contact.service.is_some_and(|(_, port)| port == Port::Refused)
}

// === impl Hosts ===

impl Hosts {
    fn of(observations: &Observations) -> Self {
        let lives = observations.reports.iter().flat_map(|report| &report.lives);
        let seen = lives.map(|life| (life.node, life.address.ip()));
        let dialled =
            observations.contacts().filter_map(|(_, contact)| Some((contact.node?, contact.address.ip())));
        Self(seen.chain(dialled).collect())
    }

    fn is_same(&self, one: NodeId, other: NodeId) -> bool {
        self.0.get(&one).is_some_and(|host| self.0.get(&other) == Some(host))
    }
}
