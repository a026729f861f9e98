//! The registry as the manual describes it. It shares no code with the product, and does no input or output.
//!
//! [`Model::judge`] says how the product must answer a step, and [`Model::apply`] follows a step that it has accepted.
//! `reading` says what a look must find. All that the manual leaves open is in `exceptions`.

mod changes;
mod clean_up;
mod copies;
mod deleting;
mod dry;
pub mod exceptions;
mod followers;
mod images;
mod operations;
pub mod orders;
mod platforms;
pub mod quota;
pub mod reading;
mod repository;
mod rights;
mod rule;
mod settings;
mod sources;
mod summary;

use std::collections::{BTreeMap, BTreeSet};

pub use self::repository::Repository;
pub use self::rule::Rule;
use self::settings::Settings;
use crate::names::{Build, Item, Kind, Package, Place, Repo, Team};
use crate::step::Step;

#[derive(Clone, Debug)]
pub struct Model {
    pub kinds: Vec<Kind>,
    now: Time,
    settings: Settings,
    repositories: BTreeMap<Repo, Repository>,
    copies: followers::Copies,
    upstream: Upstream,
    /// The member from which a group has served a package.
    served_from: BTreeMap<(Kind, Package), Place>,
    /// Whether a member with images has ever left their group.
    has_lost_image_member: bool,
    may_have_open_uploads: bool,
    sources: sources::Sources,
    /// The repositories that a group has ever included.
    former_members: BTreeSet<Repo>,
    exported: Option<Settings>,
    /// When the whole registry was last restored.
    restored: Option<Time>,
    backup: Option<(Settings, BTreeMap<Repo, Repository>)>,
    copies_in_backup: followers::Copies,
    /// Another core learns of a pull only later.
    pub has_two_cores: bool,
    /// The bytes that the product has last reported, which were found to agree with the model. None among actions at once.
    pub usage: Option<BTreeMap<Team, u64>>,
}

/// A run takes far less than an hour, so only waiting makes things older. The number of the step orders the rest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Time {
    hours: u64,
    step: u64,
}

#[derive(Clone, Debug, Default)]
struct Upstream {
    offers: BTreeMap<(Kind, Item), Build>,
    /// Each with the hour of the run at which the upstream says that it was published.
    ever_offered: BTreeMap<(Kind, Item), i64>,
    ever_withdrawn: BTreeSet<(Kind, Item)>,
    is_down: bool,
}

/// How the product must answer a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Accept,
    Refuse(Rule),
    /// Both answers are right. The model follows the product.
    Either,
    /// The model could not tell what the step has done, so it is not played.
    Skip,
}

/// Lets a judgement end early with `?`. `Ok` holds whether the step is certain to be accepted.
type Judgement = Result<bool, Verdict>;

impl Model {
    pub fn new(kinds: &[Kind]) -> Self {
        let repos = kinds.iter().flat_map(|kind| kind.repos());
        Self {
            kinds: kinds.to_vec(),
            now: Time::default(),
            settings: Settings::default(),
            repositories: repos.map(|repo| (repo, Repository::new(repo.0))).collect(),
            copies: BTreeMap::new(),
            upstream: Upstream::default(),
            served_from: BTreeMap::new(),
            has_lost_image_member: false,
            may_have_open_uploads: false,
            sources: sources::Sources::default(),
            former_members: BTreeSet::new(),
            exported: None,
            restored: None,
            backup: None,
            copies_in_backup: BTreeMap::new(),
            has_two_cores: false,
            usage: Some(BTreeMap::new()),
        }
    }

    pub fn judge(&self, step: Step) -> Verdict {
        let judgement = match step {
            _ if let Some(kind) = step.in_follower() => self.judge_in_follower(kind, step),
            Step::Change(who, repo, change) => self.judge_change(who, repo, change),
            Step::Set(who, setting) => self.judge_setting(who, setting),
            Step::Operate(operation) => self.judge_operation(operation),
            Step::Look(who, repo, way) => self.judge_look(who, repo, way),
            Step::Overlap(overlap) => self.judge_overlap(overlap),
            Step::Interrupt(interruption) => self.judge_interruption(interruption),
        };
        match judgement {
            Ok(_) if self.depends_on_use(step) => Verdict::Skip,
            Ok(true) => Verdict::Accept,
            Ok(false) => Verdict::Either,
            Err(verdict) => verdict,
        }
    }

    pub fn apply(&mut self, step: Step) {
        self.now.step += 1;
        if let Some(kind) = step.in_follower() {
            return self.apply_in_follower(kind, step);
        }
        let step = self.in_member(step);
        let members = self.settings.members.clone();
        self.record_before(step);
        match step {
            Step::Change(_, repo, change) => self.change(repo, change),
            Step::Set(_, setting) => self.set(setting),
            Step::Operate(operation) => self.operate(operation),
            Step::Look(who, repo, way) => self.look(who, repo, way),
            Step::Overlap(_) | Step::Interrupt(_) => unreachable!("its result depends on the answers"),
        }
        self.record_after(step);
        self.forget_lapsed_suppliers();
        self.doubt_suppliers(&members);
        self.doubt_deletions();
    }

    pub fn repos(&self) -> Vec<Repo> {
        self.repositories.keys().copied().collect()
    }

    pub fn at(&self, repo: Repo) -> &Repository {
        &self.repositories[&repo]
    }

    fn at_mut(&mut self, repo: Repo) -> &mut Repository {
        self.repositories.get_mut(&repo).unwrap()
    }

    fn hours_since(&self, time: Time) -> u64 {
        self.now.hours - time.hours
    }
}

fn refuse_if(holds: bool, rule: Rule) -> Result<(), Verdict> {
    if holds { Err(Verdict::Refuse(rule)) } else { Ok(()) }
}

fn skip_if(holds: bool) -> Result<(), Verdict> {
    if holds { Err(Verdict::Skip) } else { Ok(()) }
}
