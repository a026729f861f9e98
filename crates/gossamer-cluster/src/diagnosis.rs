//! The likely root causes of trouble in a mesh, derived from what its nodes have seen of each other: pure.

mod chronicle;
mod links;
mod nodes;
mod starvation;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    net::SocketAddr,
};

use gossamer_wire::NodeId;
use serde::{Deserialize, Serialize};

pub use self::chronicle::{Chronicle, Life};
use crate::membership::{Outcome, Suspicion};

/// The smallest packet that every path must carry, in bytes, headers included: a QUIC handshake over IPv4 (RFC 9000,
/// section 14).
pub const PATH_BYTES_MIN: u32 = 1_228;

/// What the nodes that could be asked have reported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Observations {
    /// The node that asked the others; all clocks are compared with its clock.
    pub asker: NodeId,
    /// One for each node that answered, including the one that asked.
    pub reports: Vec<Report>,
    /// Members that could not be asked.
    pub unheard: Vec<NodeId>,
}

/// What one node has seen.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    pub node: NodeId,
    /// How far its clock is ahead of the asker's, in milliseconds, accurate to the round trip.
    pub clock_ahead_ms: i64,
    /// The longest delay of its timers in the last minute, in milliseconds.
    pub late_ms: u64,
    /// Who recently accused whom, as this node heard it.
    pub suspicions: Vec<Accusation>,
    /// The nodes that it has just tried to reach.
    pub contacts: Vec<Contact>,
    /// Which nodes came and went recently.
    pub lives: Vec<Life>,
}

/// One suspicion.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Accusation {
    pub accused: NodeId,
    pub accuser: NodeId,
    pub seconds_ago: u64,
    pub outcome: Verdict,
}

/// How a suspicion ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    Open,
    Refuted,
    Confirmed,
}

/// The result of one fresh dial to a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contact {
    /// The node that should be there. `None` for a seed that has never answered.
    pub node: Option<NodeId>,
    /// Where its QUIC endpoint should be.
    pub address: SocketAddr,
    pub handshake: Handshake,
    /// How long the handshake and one question took, in milliseconds, if the question was answered.
    pub round_trip_ms: Option<u64>,
    /// The longest packet that the path carries as far as the kernel knows, in bytes, headers included.
    pub path_bytes: Option<u32>,
    /// Where its service should be, and whether a TCP connection to it opens.
    pub service: Option<(SocketAddr, Port)>,
}

/// How a QUIC handshake ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Handshake {
    Answered,
    /// Nothing came back.
    Silent,
    /// One side rejects the other's certificate.
    Untrusted(String),
    /// Another node than the expected one answered.
    Somebody(NodeId),
    Failed(String),
}

/// The result of opening a TCP connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Port {
    Open,
    /// The host is up, but nothing listens on the port.
    Refused,
    Silent,
}

/// A likely cause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    pub cause: Cause,
    /// How sure it is, in percent.
    pub confidence: u8,
    /// The nodes concerned, starting with the one to look at first.
    pub nodes: Vec<NodeId>,
    /// The observations behind it, as sentences.
    pub evidence: Vec<String>,
    pub advice: String,
}

/// What is wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cause {
    /// Fault `one-way-link`: Two nodes do not reach each other in at least one direction, although other nodes reach
    /// both.
    OneWayLink,
    /// Fault `starved-observer`: Nodes get too little processor time. They answer too late, and wrongly suspect other
    /// nodes.
    StarvedObserver,
    /// Fault `mtu`: The network between two nodes drops the large packets of a handshake.
    Mtu,
    /// Fault `clock-skew`: The clocks of nodes differ too much for their certificates to be accepted.
    ClockSkew,
    /// Fault `duplicate-node`: Two processes claim to be the same node, because a data directory was copied.
    DuplicateNode,
    /// Fault `wrong-ca`: A node has the certificate of another mesh.
    WrongCa,
    /// Fault `blocked-udp`: Gossip, which uses UDP, does not reach a node.
    BlockedUdp,
    /// Fault `unreachable-service`: A node is a member, but its TCP port cannot be reached. Check firewalls and
    /// `GOSSAMER_ADVERTISE`.
    UnreachableService,
    /// Fault `dead-process`: The process of a node has ended.
    DeadProcess,
    /// Fault `flapping-link`: A node keeps disappearing and coming back.
    FlappingLink,
}

// === impl Observations ===

impl Observations {
    /// The nodes whose silence says nothing about the network, because they or their hosts lack processor time.
    #[doc(hidden)]
    pub fn starved(&self) -> BTreeSet<NodeId> {
        starvation::silenced(self)
    }

    fn report(&self, node: NodeId) -> Option<&Report> {
        self.reports.iter().find(|report| report.node == node)
    }

    /// Every dial, and who made it.
    fn contacts(&self) -> impl Iterator<Item = (NodeId, &Contact)> {
        self.reports.iter().flat_map(|report| report.contacts.iter().map(|contact| (report.node, contact)))
    }

    /// The dials to `node`.
    fn contacts_with(&self, node: NodeId) -> impl Iterator<Item = (NodeId, &Contact)> {
        self.contacts().filter(move |(_, contact)| contact.node == Some(node))
    }

    /// The nodes that have just reached `node`. A node that reported was reached by the asker.
    fn reached_by(&self, node: NodeId) -> BTreeSet<NodeId> {
        let answered = |(_, contact): &(NodeId, &Contact)| contact.handshake == Handshake::Answered;
        self.contacts_with(node).filter(answered).map(|(from, _)| from).collect()
    }

    /// Every recent suspicion once, however many nodes have heard of it, grouped by the accused.
    ///
    /// Nodes report suspicions of any age. If all counted, one busy moment would be a finding until they restart.
    fn suspicions(&self) -> BTreeMap<NodeId, Vec<&Accusation>> {
        let mut by_accused: BTreeMap<NodeId, Vec<&Accusation>> = BTreeMap::new();
        let reported = self.reports.iter().flat_map(|report| &report.suspicions);
        for accusation in reported.filter(|one| one.seconds_ago < chronicle::WINDOW.as_secs()) {
            let known = by_accused.entry(accusation.accused).or_default();
            if !known.iter().any(|other| other.is_same(accusation)) {
                known.push(accusation);
            }
        }
        by_accused
    }

    /// Without the nodes whose only accuser is often accused by several. That one is cut off at times, and then
    /// accuses all.
    fn telling_suspicions(&self) -> BTreeMap<NodeId, Vec<&Accusation>> {
        let accusers = |all: &[&Accusation]| all.iter().map(|one| one.accuser).collect::<BTreeSet<_>>();
        let mut suspicions = self.suspicions();
        let cut_off: BTreeSet<NodeId> = suspicions
            .iter()
            .filter(|(_, all)| all.len() >= nodes::FLAPS_MIN && accusers(all).len() > 1)
            .map(|(node, _)| *node)
            .collect();
        suspicions.retain(|_, all| accusers(all).len() > 1 || accusers(all).is_disjoint(&cut_off));
        suspicions
    }
}

// === impl Accusation ===

/// How far apart two nodes may see the same suspicion, in seconds.
const SAME_SUSPICION_S: u64 = 2;

impl Accusation {
    pub(crate) fn new(suspicion: &Suspicion, now: std::time::Instant) -> Self {
        let Suspicion { accused, accuser, at, outcome } = *suspicion;
        let outcome = match outcome {
            Outcome::Open => Verdict::Open,
            Outcome::Refuted => Verdict::Refuted,
            Outcome::Confirmed => Verdict::Confirmed,
        };
        Self { accused, accuser, seconds_ago: now.saturating_duration_since(at).as_secs(), outcome }
    }

    fn is_same(&self, other: &Self) -> bool {
        self.accused == other.accused
            && self.accuser == other.accuser
            && self.seconds_ago.abs_diff(other.seconds_ago) <= SAME_SUSPICION_S
    }
}

// === impl Cause ===

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::OneWayLink => "one-way-link",
            Self::StarvedObserver => "starved-observer",
            Self::Mtu => "mtu",
            Self::ClockSkew => "clock-skew",
            Self::DuplicateNode => "duplicate-node",
            Self::WrongCa => "wrong-ca",
            Self::BlockedUdp => "blocked-udp",
            Self::UnreachableService => "unreachable-service",
            Self::DeadProcess => "dead-process",
            Self::FlappingLink => "flapping-link",
        })
    }
}

// === diagnosing ===

/// Returns the likely causes, the most certain first; nothing if all is well.
///
/// Causes that explain others come first in each pass, so that what a copied data directory or a starved observer makes
/// look like a flapping link is not reported a second time.
pub fn diagnose(observations: &Observations) -> Vec<Finding> {
    let mut findings = nodes::duplicates(observations);
    findings.extend(starvation::finding(observations));
    findings.extend(nodes::skewed(observations));
    findings.extend(links::untrusted(observations));
    findings.extend(links::narrow(observations));
    let observations = &starvation::without_its_effects(observations);
    let explained = nodes_of(&findings);
    findings.extend(nodes::dead(observations, &explained));
    let explained = nodes_of(&findings);
    findings.extend(links::broken(observations, &explained));
    findings.extend(links::services(observations));
    let explained = nodes_of(&findings);
    findings.extend(links::accused_by_one(observations, &explained));
    let explained = nodes_of(&findings);
    findings.extend(nodes::flapping(observations, &explained));
    findings.sort_by(|one, other| {
        other.confidence.cmp(&one.confidence).then_with(|| one.cause.cmp(&other.cause))
    });
    findings
}

fn nodes_of(findings: &[Finding]) -> BTreeSet<NodeId> {
    findings.iter().flat_map(|finding| finding.nodes.iter().copied()).collect()
}

/// The first digits of a node's id: enough for people to recognise it.
fn short(node: NodeId) -> String {
    node.to_string().chars().take(8).collect()
}

fn names(nodes: impl IntoIterator<Item = NodeId>) -> String {
    nodes.into_iter().map(short).collect::<Vec<_>>().join(", ")
}
