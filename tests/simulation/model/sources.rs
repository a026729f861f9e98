//! A name has one source: what a group of packages has recorded, and what follows once that source has left.
//!
//! The registry also records names in the background, so the model keeps every record that is possible.

use std::collections::{BTreeMap, BTreeSet};

use super::rights::Right;
use super::{Model, Rule, Verdict, refuse_if, skip_if};
use crate::names::{Kind, Package, Place, Repo};
use crate::step::{Change, Operation, Step, Way};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Record {
    None,
    Publisher(Place),
    Upstream,
}

type Possible = BTreeMap<(Kind, Package), BTreeSet<Record>>;

#[derive(Clone, Debug, Default)]
pub(super) struct Sources {
    possible: Possible,
    in_backup: Possible,
}

impl Model {
    /// Whether the group must refuse the name, since its source has left. None if the model cannot tell.
    pub(super) fn is_source_gone(&self, kind: Kind, package: Package) -> Option<bool> {
        let has_members = self.settings.members.iter().any(|member| member.0 == kind);
        if !kind.has_groups() || !has_members {
            return Some(false);
        }
        let answers: BTreeSet<_> =
            self.records(kind, package).into_iter().map(|record| self.has_left(kind, record)).collect();
        if answers.len() == 1 { answers.first().copied() } else { None }
    }

    /// A member cannot publish a name that its group gets, or got, from another source.
    pub(super) fn check_one_source(&self, repo: Repo, package: Package) -> Result<(), Verdict> {
        if repo.0 == Kind::Image && self.settings.members.contains(&repo) && self.at(repo).live.is_empty() {
            // A group of images may have recorded the other member as the source, although it has served nothing yet.
            let mut others = self.settings.members.iter().filter(|it| it.0 == Kind::Image && **it != repo);
            skip_if(others.any(|other| self.at(*other).was_used))?;
        }
        if !repo.0.has_groups() || !self.is_bound_by_group(repo) || self.at(repo).claims(package) {
            return Ok(());
        }
        refuse_if(!self.publishers(repo.0, package).is_empty(), Rule::OtherMember)?;
        let is_gone = self.is_source_gone(repo.0, package);
        skip_if(is_gone.is_none())?;
        refuse_if(is_gone == Some(true), Rule::SourceGone)
    }

    /// The records that the registry must have once it has taken this step.
    pub(super) fn record_before(&mut self, step: Step) {
        for (kind, package) in self.names_of_groups() {
            if let Some(record) = self.certain_record(step, kind, package) {
                self.sources.possible.insert((kind, package), BTreeSet::from([record]));
            }
        }
    }

    /// The records that the registry may have from now on.
    pub(super) fn record_after(&mut self, step: Step) {
        if let Step::Change(_, Repo(deleted, Place::Group), Change::DeleteRepository) = step {
            self.sources.possible.retain(|(kind, _), _| *kind != deleted);
        } else if let Step::Operate(Operation::Backup) = step {
            self.sources.in_backup = self.sources.possible.clone();
        } else if let Step::Operate(Operation::Restore) = step {
            self.sources.possible = self.sources.in_backup.clone();
        }
        for (kind, package) in self.names_of_groups() {
            if self.is_source_gone(kind, package) == Some(true) {
                continue;
            }
            let mut records = self.records(kind, package);
            let publishers = self.publishers(kind, package);
            let was_offered =
                package.items().any(|item| self.upstream.ever_offered.contains_key(&(kind, item)));
            if publishers.is_empty() && was_offered && !self.has_left(kind, Record::Upstream) {
                records.insert(Record::Upstream);
            }
            records.extend(publishers.into_iter().map(Record::Publisher));
            self.sources.possible.insert((kind, package), records);
        }
    }

    /// A name is recorded when a client uses it, and when a command takes its source away.
    fn certain_record(&self, step: Step, kind: Kind, package: Package) -> Option<Record> {
        if self.is_source_gone(kind, package) != Some(false) {
            return None;
        }
        let records = self.records(kind, package);
        let cache = Repo(kind, Place::Shop);
        let source = match self.publishers(kind, package)[..] {
            [place] => Record::Publisher(place),
            [] if !self.has_left(kind, Record::Upstream) && self.at(cache).has_served(package) => {
                Record::Upstream
            }
            _ => return None,
        };
        if let Step::Look(who, repo, Way::Index(asked)) = step {
            let is_asked =
                repo == Repo(kind, Place::Group) && asked == package && self.may(who, Right::Pull, repo);
            return (is_asked && source != Record::Upstream).then_some(source);
        }
        let Step::Set(_, setting) = step else { return None };
        let mut after = self.clone();
        after.set(setting);
        // An earlier record of the other sort may stay.
        let is_same_sort = |record: &Record| (*record == Record::Upstream) == (source == Record::Upstream);
        let is_replaced = records.iter().all(|record| *record == Record::None || is_same_sort(record));
        (after.has_left(kind, source) && is_replaced).then_some(source)
    }

    fn names_of_groups(&self) -> Vec<(Kind, Package)> {
        let kinds = self.kinds.iter().filter(|kind| kind.has_groups());
        kinds.flat_map(|kind| kind.packages().iter().map(|package| (*kind, *package))).collect()
    }

    fn records(&self, kind: Kind, package: Package) -> BTreeSet<Record> {
        self.sources.possible.get(&(kind, package)).cloned().unwrap_or_else(|| BTreeSet::from([Record::None]))
    }

    /// The members that have the name.
    fn publishers(&self, kind: Kind, package: Package) -> Vec<Place> {
        let members = self.settings.members.iter().filter(|member| member.0 == kind);
        members.filter(|member| self.at(**member).claims(package)).map(|member| member.1).collect()
    }

    fn has_left(&self, kind: Kind, record: Record) -> bool {
        let is_member = |place| self.settings.members.contains(&Repo(kind, place));
        match record {
            Record::None => false,
            Record::Publisher(place) => !is_member(place),
            Record::Upstream => !is_member(Place::Shop) || !self.has_upstream(Repo(kind, Place::Shop)),
        }
    }
}
