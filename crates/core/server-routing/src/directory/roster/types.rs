//! The inputs and outputs of the roster, and what it knows of a plugin.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use gossamer_oci::{Digest, PluginName};
use gossamer_wire::{Announcement, NodeId, Policy};

use super::claims::{Claim, Obstacle};
use super::{Kept, Part, Since};

/// An announcement that a live node makes, according to gossip.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Hint {
    /// The node that announces.
    pub node: NodeId,
    /// The plugin of the node's gossiped role.
    pub plugin: PluginName,
    /// The announcement's digest, by which it is pulled.
    pub announcement: Digest,
}

/// What happened.
#[derive(Debug)]
pub(in crate::directory) enum Input<P> {
    /// These nodes announce now, and no others.
    Hints(BTreeSet<Hint>),
    /// A pull returned a verified announcement, or failed.
    Pulled(Hint, Result<Arc<Announcement>, PullFailure>),
    /// A policy was admitted, or was not.
    Judged(Digest, Result<P, JudgeFailure>),
    /// What this core's disk or another core remembers, and which media types another core routes by. What is
    /// remembered of a plugin that is present is ignored.
    Offered(Vec<Kept>, Vec<Claim>),
    /// Time has passed.
    Tick,
}

/// Why a pull failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::directory) enum PullFailure {
    /// The node did not answer; asking again may help.
    Unanswered(String),
    /// The node sent something false or invalid; only another announcement can help.
    Unacceptable(String),
}

/// Why a policy was not admitted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::directory) enum JudgeFailure {
    /// It is unknown whether the policy or a busy machine was at fault; judging it again may help.
    Unchecked(String),
    /// Only another policy can help.
    Refused(String),
}

/// What to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::directory) enum Output {
    /// Ask the announcing node itself.
    Pull(Hint),
    /// Have the policy checked and probed.
    Judge(Digest, Policy),
    /// The result of [`Roster::plugins`] has changed.
    Changed,
}

/// How far an announcement has come.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AnnouncementState {
    /// Being pulled for the first time.
    Pulling,
    /// The last pull, or the last check of the policy, failed and is retried.
    Retrying { attempts: u32, reason: String },
    /// Verified; its policy is being checked.
    Judging,
    /// Verified and admitted.
    Admitted,
    /// Verified and admitted, but not routed by: it claims what another plugin was given first.
    HeldBack(Obstacle),
    /// Will not be used.
    Refused { reason: String },
}

/// One node's announcement.
#[derive(Clone, Debug)]
pub struct Announced {
    /// How far it has come.
    pub standing: AnnouncementState,
    /// Its content, once verified.
    pub announcement: Option<Arc<Announcement>>,
}

/// What a plugin's requests may be decided by.
#[derive(Clone, Debug)]
pub struct Active<P> {
    /// The announcement that contained the policy.
    pub announcement: Arc<Announcement>,
    /// The policy's digest.
    pub policy_digest: Digest,
    /// The admitted policy.
    pub policy: P,
}

/// One plugin, with every node that announces it.
#[derive(Clone, Debug)]
pub(in crate::directory) struct Plugin<P> {
    /// What is admitted and alive, otherwise the last that was.
    pub candidates: Vec<Active<P>>,
    /// Every node that announces it now.
    pub announced: BTreeMap<Hint, Announced>,
    /// What it is routed by while nothing admitted is alive.
    pub last_good: Option<Kept>,
    /// What is admitted and alive, but held back.
    pub held: Vec<Held<P>>,
    /// Versions that were refused or held back when it was last present.
    pub unrouted: Vec<UnroutedVersion>,
}

/// A version that is held back, and the claim that prevents it.
#[derive(Clone, Debug)]
pub struct Held<P> {
    pub active: Active<P>,
    pub obstacle: Obstacle,
}

/// A version that is not routed by, and why.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnroutedVersion {
    pub announcement: Arc<Announcement>,
    pub reason: String,
}

// === impl Plugin ===

impl<P> Default for Plugin<P> {
    fn default() -> Self {
        Self {
            candidates: Vec::new(),
            announced: BTreeMap::new(),
            last_good: None,
            held: Vec::new(),
            unrouted: Vec::new(),
        }
    }
}

// === impl UnroutedVersion ===

impl UnroutedVersion {
    /// Converts it to the form that is kept on disk.
    pub(super) fn kept(self) -> Kept {
        let Self { announcement, reason } = self;
        Kept { since: Since::default(), announcement, part: Part::Shelved { reason } }
    }
}
