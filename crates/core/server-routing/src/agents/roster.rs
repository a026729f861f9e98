//! Which agents to ask for their announcements, and when.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use gossamer_oci::Digest;
use gossamer_wire::{AgentAnnouncement, NodeId};

use super::Announced;

/// The pause between two questions to one agent, even if it often changes its announcement or gives no valid answer.
/// Agents wait as long before they announce a change.
const PAUSE: Duration = Duration::from_secs(2);

/// The agents that announce, according to gossip.
#[derive(Debug, Default)]
pub(super) struct Roster {
    agents: BTreeMap<NodeId, Agent>,
}

#[derive(Debug)]
struct Agent {
    /// What it announces now.
    hint: Digest,
    /// The last announcement that was pulled from it.
    known: Option<(Digest, Arc<AgentAnnouncement>)>,
    /// When it may be asked; `None` while an answer is pending.
    next: Option<Instant>,
}

// === impl Roster ===

impl Roster {
    /// Updates the announcements of all agents that are present. Others are forgotten.
    pub(super) fn hear(&mut self, hints: &BTreeMap<NodeId, Digest>, now: Instant) {
        self.agents.retain(|node, _| hints.contains_key(node));
        for (node, hint) in hints {
            let fresh = || Agent { hint: *hint, known: None, next: Some(now) };
            self.agents.entry(*node).or_insert_with(fresh).hint = *hint;
        }
    }

    /// Returns which agents to ask now, and for what. Their answers are awaited from now on.
    pub(super) fn due(&mut self, now: Instant) -> Vec<(NodeId, Digest)> {
        let due = self.agents.iter_mut().filter(|(_, agent)| agent.wanted().is_some_and(|next| next <= now));
        due.map(|(node, agent)| {
            agent.next = None;
            (*node, agent.hint)
        })
        .collect()
    }

    /// Records an agent's answer; `None` if it was invalid, in which case the previous announcement stays.
    pub(super) fn record(
        &mut self,
        node: NodeId,
        hint: Digest,
        announcement: Option<AgentAnnouncement>,
        now: Instant,
    ) {
        let Some(agent) = self.agents.get_mut(&node) else { return }; // gone meanwhile
        agent.next = Some(now + PAUSE);
        if let Some(announcement) = announcement {
            agent.known = Some((hint, Arc::new(announcement)));
        }
    }

    /// When an agent is next [due](Self::due).
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.agents.values().filter_map(Agent::wanted).min()
    }

    pub(super) fn announced(&self) -> Announced {
        let known = |(node, agent): (&NodeId, &Agent)| Some((*node, Arc::clone(&agent.known.as_ref()?.1)));
        self.agents.iter().filter_map(known).collect()
    }
}

// === impl Agent ===

impl Agent {
    /// When it may be asked, if there is something to ask for.
    fn wanted(&self) -> Option<Instant> {
        let is_known = self.known.as_ref().is_some_and(|(digest, _)| *digest == self.hint);
        self.next.filter(|_| !is_known)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn announcement(kind: &str) -> AgentAnnouncement {
        AgentAnnouncement { kinds: vec![kind.to_owned()], drivers: Vec::new() }
    }

    #[test]
    fn an_agent_is_asked_once_for_each_announcement_and_not_too_often() {
        let node = NodeId::from_bytes([1; 16]);
        let mut roster = Roster::default();
        let now = tokio::time::Instant::now().into_std();
        let [first, second] = ["first", "second"].map(|text| Digest::sha256(text.as_bytes()));
        roster.hear(&BTreeMap::from([(node, first)]), now);
        assert_eq!(roster.due(now), [(node, first)]);
        assert_eq!((roster.due(now), roster.deadline()), (Vec::new(), None), "an answer is pending");
        roster.record(node, first, Some(announcement("first")), now);
        assert_eq!(roster.deadline(), None, "nothing is new");

        roster.hear(&BTreeMap::from([(node, second)]), now);
        assert_eq!(roster.due(now), [], "it was asked just now");
        assert_eq!(roster.deadline(), Some(now + PAUSE));
        assert_eq!(roster.due(now + PAUSE), [(node, second)]);
        roster.record(node, second, None, now + PAUSE);
        assert_eq!(*roster.announced()[&node], announcement("first"), "the last good one stays");
        assert_eq!(roster.due(now + PAUSE * 2), [(node, second)], "it is asked again");

        roster.hear(&BTreeMap::new(), now);
        roster.record(node, second, Some(announcement("second")), now);
        assert!(roster.announced().is_empty(), "it is gone");
    }
}
