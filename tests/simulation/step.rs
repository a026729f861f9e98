//! What can happen in a simulation. Any list of steps can be played, so that a shrunk list can too.

use std::collections::BTreeSet;
use std::mem::discriminant;

use serde::{Deserialize, Serialize};

use crate::names::{
    Build, Form, Grant, Item, Kind, Package, Pattern, Place, Repo, Role, Scope, Team, Version, Who,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Step {
    Change(Who, Repo, Change),
    Set(Who, Setting),
    Operate(Operation),
    /// Looks are steps too, since a fault may need an earlier look that has filled a cache.
    Look(Who, Repo, Way),
    Overlap(Overlap),
    Interrupt(Interruption),
}

/// A step that can overlap with others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Action {
    Change(Who, Repo, Change),
    Set(Who, Setting),
    Fetch(Who, Repo, Item),
}

/// An action that stops at a point: 1 is before its first commit, 2 after that, 3 before the second, and so on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Held {
    pub action: Action,
    pub point: u8,
}

/// The last action runs while the others are held. Then those go on together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Overlap {
    pub first: Held,
    pub second: Option<Held>,
    pub last: Action,
}

/// The cores or the action's plugin are killed while it is held. After their restart, the user repeats it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Interruption {
    pub held: Held,
    pub is_plugin: bool,
}

/// A change of a repository's content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Change {
    /// Also moves an image's tag, and npm's `latest`.
    Publish(Item, Build),
    /// An image by its digest, as the platforms of an index are pushed.
    Push(Build),
    MoveLatest(Item),
    Attach(Item, Form),
    Delete(Item, Deleting),
    /// Deletes a whole package, and frees its names.
    Forget(Package),
    DeleteImage {
        build: Build,
        is_forever: bool,
    },
    DeleteRepository,
    Purge(Package),
    Undo(Item),
    Promote {
        from: Place,
        item: Item,
        is_forced: bool,
    },
    Snapshot {
        from: Place,
    },
    DeleteSnapshot,
    /// Of a mirror.
    Sync,
    /// From the latest backup.
    Restore {
        overwrites: bool,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Deleting {
    Plain,
    Forget,
    Forever,
    ThroughV2,
}

/// `None` and `false` take a setting away.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Setting {
    Role(Team, Who, Option<Role>),
    /// With room for so many blobs.
    Quota(Team, Option<u8>),
    /// Each user can have one access rule.
    Rule(Who, Option<(Repo, Grant)>),
    Reader(Repo, Who, bool),
    PatternReader(Kind, Pattern, Who, bool),
    Upstream(Kind, bool),
    /// The age is [`Setting::AGE_HOURS`], and is set in the repository that can have the upstream.
    MinimumAge(Kind, bool),
    /// In the same repository.
    Reserve(Kind, Package, bool),
    /// Gives the upstream to [`Place::Follower`].
    Follow(Kind, bool),
    Include(Kind, Place, bool),
    /// The member that gets the group's uploads.
    UploadTo(Kind, Option<Place>),
    Keep(Scope, Option<Keep>),
    Block(Scope, Kind, Item, bool),
    /// In the repository that can have the upstream.
    Relist(Kind, Item, bool),
    /// One tag in a repository of images.
    Immutable(Place, Item, bool),
    PatternImmutable(Pattern, Item, bool),
}

/// A rule of `repo keep`. Its times are [`Keep::HOURS`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Keep {
    pub versions: Option<u8>,
    pub has_older_than: bool,
    pub has_untagged_for: bool,
    #[serde(default)]
    pub has_unused_for: bool,
    pub protect: Option<Version>,
    pub is_only_fetched: bool,
}

/// What an administrator does to the whole registry, or what happens to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Operation {
    Wait {
        hours: u64,
    },
    Collect {
        has_grace: bool,
    },
    Export,
    Apply,
    Backup,
    Restore,
    RestartCore {
        is_killed: bool,
    },
    RestartPlugin(Kind),
    /// The upstream gains, rebuilds or withdraws a version.
    Offer(Kind, Item, Option<Build>),
    Outage(bool),
    /// Compares what the first subscriber, or a new one with a backfill, has been told with what exists.
    Subscriber {
        is_late: bool,
    },
}

/// A way to read a repository.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Way {
    /// The URL of a file, which may fetch it from the upstream.
    File(Item),
    Index(Package),
    /// The manifest under its tag on `/v2`, and then its layer.
    Manifest(Item),
    /// A blob by its digest, on `/v2` or in the console's API.
    Digest {
        item: Item,
        build: Build,
        is_in_console: bool,
    },
    /// An image by its digest, with its platforms and layers.
    Image(Build),
    Attachments(Item),
    Console(Package),
    Search,
    Deletions,
}

pub fn kinds_of(steps: &[Step]) -> Vec<Kind> {
    let kinds: BTreeSet<_> = steps.iter().flat_map(|step| step.parts()).filter_map(Step::kind).collect();
    kinds.into_iter().collect()
}

impl Keep {
    pub const HOURS: u64 = 48;
}

impl Change {
    pub fn adds(self) -> bool {
        matches!(self, Self::Publish(..) | Self::Push(_) | Self::Undo(_) | Self::Promote { .. })
    }

    pub fn deletes(self) -> bool {
        matches!(
            self,
            Self::Delete(..)
                | Self::Forget(_)
                | Self::DeleteImage { .. }
                | Self::DeleteRepository
                | Self::DeleteSnapshot
        )
    }
}

impl Action {
    pub fn of(step: Step) -> Option<Self> {
        match step {
            Step::Change(who, repo, change) => Some(Self::Change(who, repo, change)),
            Step::Set(who, setting) => Some(Self::Set(who, setting)),
            Step::Look(who, repo, Way::File(item)) => Some(Self::Fetch(who, repo, item)),
            Step::Look(..) | Step::Operate(_) | Step::Overlap(_) | Step::Interrupt(_) => None,
        }
    }

    pub fn change(self) -> Option<(Repo, Change)> {
        if let Self::Change(_, repo, change) = self { Some((repo, change)) } else { None }
    }

    pub fn step(self) -> Step {
        match self {
            Self::Change(who, repo, change) => Step::Change(who, repo, change),
            Self::Set(who, setting) => Step::Set(who, setting),
            Self::Fetch(who, repo, item) => Step::Look(who, repo, Way::File(item)),
        }
    }
}

impl Overlap {
    pub fn held(self) -> impl Iterator<Item = Held> {
        [self.first].into_iter().chain(self.second)
    }

    pub fn actions(self) -> Vec<Action> {
        self.held().map(|held| held.action).chain([self.last]).collect()
    }
}

impl Step {
    /// Itself, or the steps that it plays at once or interrupts.
    pub fn parts(self) -> Vec<Self> {
        match self {
            Self::Overlap(overlap) => overlap.actions().into_iter().map(Action::step).collect(),
            Self::Interrupt(interruption) => vec![interruption.held.action.step()],
            Self::Change(..) | Self::Set(..) | Self::Operate(_) | Self::Look(..) => vec![self],
        }
    }

    /// The kind, if it changes or reads a [`Place::Follower`].
    pub fn in_follower(self) -> Option<Kind> {
        let (Self::Change(_, Repo(kind, Place::Follower), _) | Self::Look(_, Repo(kind, Place::Follower), _)) =
            self
        else {
            return None;
        };
        Some(kind)
    }

    /// Whether it is a block that a guard against malware stands for.
    pub fn is_against_malware(self) -> bool {
        matches!(self, Self::Set(_, Setting::Block(Scope::Repo(_), kind, Item::MALWARE, _)) if kind.has_groups())
    }

    pub fn is_look(self) -> bool {
        matches!(self, Self::Look(..))
    }

    /// Whether both are the same action or way to read, whatever their arguments are.
    pub fn is_like(self, other: Self) -> bool {
        match (self, other) {
            (Self::Change(.., one), Self::Change(.., other)) => discriminant(&one) == discriminant(&other),
            (Self::Set(_, one), Self::Set(_, other)) => discriminant(&one) == discriminant(&other),
            (Self::Operate(one), Self::Operate(other)) => discriminant(&one) == discriminant(&other),
            (Self::Look(.., one), Self::Look(.., other)) => discriminant(&one) == discriminant(&other),
            _ => discriminant(&self) == discriminant(&other),
        }
    }

    /// None for a step that concerns all kinds.
    pub fn kind(self) -> Option<Kind> {
        match self {
            Self::Change(_, repo, _) | Self::Look(_, repo, _) => Some(repo.0),
            Self::Set(_, setting) => setting.kind(),
            Self::Operate(Operation::RestartPlugin(kind) | Operation::Offer(kind, ..)) => Some(kind),
            Self::Operate(_) => None,
            Self::Overlap(_) | Self::Interrupt(_) => self.parts().into_iter().find_map(Self::kind),
        }
    }
}

impl Setting {
    pub const AGE_HOURS: u64 = 100;

    fn kind(self) -> Option<Kind> {
        match self {
            Self::Rule(_, Some((repo, _))) | Self::Reader(repo, ..) | Self::Keep(Scope::Repo(repo), _) => {
                Some(repo.0)
            }
            Self::Upstream(kind, _)
            | Self::MinimumAge(kind, _)
            | Self::Reserve(kind, ..)
            | Self::Follow(kind, _)
            | Self::UploadTo(kind, _)
            | Self::PatternReader(kind, ..)
            | Self::Keep(Scope::Pattern(kind, _), _)
            | Self::Include(kind, ..)
            | Self::Block(_, kind, ..)
            | Self::Relist(kind, ..) => Some(kind),
            Self::Immutable(..) | Self::PatternImmutable(..) => Some(Kind::Image),
            Self::Role(..) | Self::Quota(..) | Self::Rule(_, None) | Self::Keep(Scope::Team(_), _) => None,
        }
    }
}
