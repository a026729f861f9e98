//! Causes within a node itself.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
};

use gossamer_wire::NodeId;

use super::{Cause, Finding, Handshake, Life, Observations, Port, Verdict, names, short};

/// How far a clock may be off, in milliseconds: far less than certificates and tokens tolerate.
const SKEW_MS_MAX: i64 = 5_000;

/// How often a node must have moved to be in two places: a restart moves it once, a second start soon after twice.
const MOVES_MIN: usize = 3;

/// How many deaths, or refuted suspicions, count as flapping.
pub(super) const FLAPS_MIN: usize = 3;

/// Two processes with one data directory keep outbidding each other: the node jumps between two addresses.
pub(super) fn duplicates(observations: &Observations) -> Vec<Finding> {
    let mut moves: BTreeMap<NodeId, (usize, BTreeSet<SocketAddr>)> = BTreeMap::new();
    for report in &observations.reports {
        for life in report.lives.iter().filter(|life| life.node != report.node) {
            let (most, seen) = moves.entry(life.node).or_default();
            *most = life.moves.max(*most);
            seen.insert(life.address);
        }
    }
    let doubled = moves.into_iter().filter(|(_, (moves, _))| *moves >= MOVES_MIN);
    let finding = |(node, (moves, seen)): (NodeId, (usize, BTreeSet<SocketAddr>))| Finding {
        cause: Cause::DuplicateNode,
        confidence: 90,
        nodes: vec![node],
        evidence: vec![format!(
            "{} changed its address {moves} times in ten minutes, last to {}",
            short(node),
            seen.iter().map(ToString::to_string).collect::<Vec<_>>().join(" and ")
        )],
        advice:
            "Two processes run with copies of one data directory, and so with one key. Stop one, empty its \
                 data directory and let it join with a token of its own."
                .to_owned(),
    };
    doubled.map(finding).collect()
}

/// Clocks that differ, by measurement or according to a certificate that seems to be from another time.
pub(super) fn skewed(observations: &Observations) -> Vec<Finding> {
    let off = |node: NodeId, confidence: u8, evidence: String| Finding {
        cause: Cause::ClockSkew,
        confidence,
        nodes: vec![node],
        evidence: vec![evidence],
        advice: "Set the clock, and let chrony or systemd-timesyncd keep it right: certificates are only \
                 valid for a limited time."
            .to_owned(),
    };
    let skewed: Vec<_> =
        observations.reports.iter().filter(|report| report.clock_ahead_ms.abs() >= SKEW_MS_MAX).collect();
    // If most clocks are off by the same amount, it is the asker's clock that is wrong.
    let others = observations.reports.len().saturating_sub(1);
    if skewed.len() >= 2 && skewed.len() == others {
        let said = format!("the clocks of all {others} others differ from its own");
        return vec![off(observations.asker, 90, said)];
    }
    let mut findings: Vec<_> = skewed
        .into_iter()
        .map(|report| {
            let ahead = report.clock_ahead_ms;
            let side = if ahead > 0 { "ahead of" } else { "behind" };
            let said = format!(
                "the clock of {} is {} ms {side} that of {}",
                short(report.node),
                ahead.abs(),
                short(observations.asker)
            );
            off(report.node, 95, said)
        })
        .collect();
    for (from, contact) in observations.contacts() {
        let Handshake::Untrusted(reason) = &contact.handshake else { continue };
        let node = contact.node.unwrap_or(from);
        if is_of_another_time(reason) && !findings.iter().any(|finding| finding.nodes.contains(&node)) {
            findings.push(off(node, 70, format!("{} at {}: {reason}", short(from), contact.address)));
        }
    }
    findings
}

/// Whether a certificate was refused because of the time at which it was shown.
pub(super) fn is_of_another_time(reason: &str) -> bool {
    ["NotValidYet", "not valid yet", "Expired", "expired"].iter().any(|word| reason.contains(word))
}

/// Given up without a goodbye, and the host reports that nothing listens there.
pub(super) fn dead(observations: &Observations, explained: &BTreeSet<NodeId>) -> Vec<Finding> {
    let mut gone: BTreeMap<NodeId, &Life> = BTreeMap::new();
    for life in observations.reports.iter().flat_map(|report| &report.lives) {
        if life.dead_seconds.is_some() {
            gone.entry(life.node).or_insert(life);
        }
    }
    gone.retain(|node, _| {
        let silent = observations.report(*node).is_none() && observations.reached_by(*node).is_empty();
        silent && !explained.contains(node)
    });
    gone.into_values().map(|life| death(observations, life)).collect()
}

fn death(observations: &Observations, life: &Life) -> Finding {
    let port = |wanted: Port| {
        let met = |contact: &super::Contact| contact.service.is_some_and(|(_, port)| port == wanted);
        observations.contacts_with(life.node).any(|(_, contact)| met(contact))
    };
    let seconds = life.dead_seconds.unwrap_or_default();
    let mut evidence = vec![format!("{} at {} fell silent {seconds} s ago", short(life.node), life.address)];
    let (confidence, advice) = if port(Port::Refused) {
        evidence.push("its host is up, but nothing listens on its service port".to_owned());
        (
            95,
            "The process exited without a goodbye. Check its log and start it again, or wait ten minutes if it is gone for good.",
        )
    } else if port(Port::Open) {
        evidence.push("something still listens on its service port".to_owned());
        (
            70,
            "UDP to or from it is blocked, or the process hangs. Open the port of its QUIC endpoint in the firewall.",
        )
    } else {
        evidence.push("its host does not answer either".to_owned());
        (60, "The host is down or cut off. Check whether it runs, then check the path to it.")
    };
    Finding {
        cause: if port(Port::Open) { Cause::BlockedUdp } else { Cause::DeadProcess },
        confidence,
        nodes: vec![life.node],
        evidence,
        advice: advice.to_owned(),
    }
}

/// Comes and goes, or is suspected again and again, and nothing else explains it.
pub(super) fn flapping(observations: &Observations, explained: &BTreeSet<NodeId>) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut deaths: BTreeMap<NodeId, usize> = BTreeMap::new();
    for life in observations.reports.iter().flat_map(|report| &report.lives) {
        let most = deaths.entry(life.node).or_default();
        *most = life.deaths.max(*most);
    }
    let suspicions = observations.telling_suspicions();
    let nodes: BTreeSet<NodeId> = deaths.keys().chain(suspicions.keys()).copied().collect();
    for node in nodes.difference(explained) {
        let died = deaths.get(node).copied().unwrap_or_default();
        let of_node = suspicions.get(node).map(Vec::as_slice).unwrap_or_default();
        let refuted: Vec<_> = of_node
            .iter()
            .filter(|accusation| {
                accusation.outcome == Verdict::Refuted && !explained.contains(&accusation.accuser)
            })
            .collect();
        if died < FLAPS_MIN && refuted.len() < FLAPS_MIN {
            continue;
        }
        let accusers: BTreeSet<NodeId> = refuted.iter().map(|accusation| accusation.accuser).collect();
        findings.push(Finding {
            cause: Cause::FlappingLink,
            confidence: if died >= FLAPS_MIN { 80 } else { 65 },
            nodes: vec![*node],
            evidence: vec![
                format!("{} was given up {died} times in ten minutes, and came back", short(*node)),
                match refuted.len() { 0 => "it refuted no suspicion".to_owned(), count => format!("it refuted {count} suspicions, by {}", names(accusers)) },
            ],
            advice: "The path to this node loses packets at times. Check the errors of its interface, its cable and \
                     its virtual switch, and whether the process is restarted again and again."
                .to_owned(),
        });
    }
    findings
}
