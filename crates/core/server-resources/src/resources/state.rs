//! All resources at one moment, as the catalog stores them. Pure.

use std::collections::BTreeMap;
use std::sync::Arc;

use gossamer_registry::management::{ResourceRow, ResourcesVersion, TeamShares};
use gossamer_server_access::access::managed::{DISABLED, Managed};
use gossamer_server_access::access::teams::Teams;

use super::rules::Rule;
use super::teams::Team;
use super::users::{self, User};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    User,
    Team,
    Rule,
}

pub(super) type Key = (Kind, String);

/// The JSON of each variant is a stored format. An unknown key is refused, since it may be a later release's restriction.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Record {
    User(User),
    Team(Team),
    Rule(Rule),
    Unreadable,
}

#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) revision: u64,
    pub(super) record: Arc<Record>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct State {
    pub(super) version: ResourcesVersion,
    pub(super) entries: BTreeMap<Key, Entry>,
}

// === impl Kind ===

impl Kind {
    pub const ALL: [Self; 3] = [Self::User, Self::Team, Self::Rule];

    pub fn word(self) -> &'static str {
        match self {
            Self::User => "user",
            Self::Team => "team",
            Self::Rule => "rule",
        }
    }

    /// How many there may be. Every core reads them all after each change.
    pub(super) fn count_max(self) -> usize {
        match self {
            Self::User => 100_000,
            Self::Team | Self::Rule => 10_000,
        }
    }
}

// === impl Record ===

impl Record {
    fn read(kind: Kind, text: &str) -> Self {
        let read = match kind {
            Kind::User => serde_json::from_str(text).map(Self::User),
            Kind::Team => serde_json::from_str(text).map(Self::Team),
            Kind::Rule => serde_json::from_str(text).map(Self::Rule),
        };
        read.unwrap_or(Self::Unreadable)
    }

    pub(super) fn text(&self) -> String {
        let text = match self {
            Self::User(user) => serde_json::to_string(user),
            Self::Team(team) => serde_json::to_string(team),
            Self::Rule(rule) => serde_json::to_string(rule),
            Self::Unreadable => return String::new(),
        };
        text.unwrap_or_default() // texts and numbers always serialise
    }
}

// === impl State ===

impl State {
    /// A kind that only a later release knows is left alone.
    pub(super) fn read(rows: Vec<ResourceRow>) -> Self {
        let version = ResourcesVersion::of(&rows);
        let entry = |ResourceRow { kind, name, revision, record }| {
            let kind = Kind::ALL.into_iter().find(|known| known.word() == kind)?;
            Some(((kind, name), Entry { revision, record: Arc::new(Record::read(kind, &record)) }))
        };
        Self { version, entries: rows.into_iter().filter_map(entry).collect() }
    }

    pub(super) fn entry(&self, kind: Kind, name: &str) -> Option<&Entry> {
        self.entries.get(&(kind, name.to_owned()))
    }

    pub(super) fn of_kind(&self, kind: Kind) -> impl Iterator<Item = (&str, &Record)> {
        let from_first = self.entries.range((kind, String::new())..);
        from_first
            .take_while(move |((other, _), _)| *other == kind)
            .map(|((_, name), it)| (name.as_str(), &*it.record))
    }

    pub(super) fn user(&self, name: &str) -> Option<&User> {
        if let Record::User(user) = &*self.entry(Kind::User, name)?.record { Some(user) } else { None }
    }

    pub(super) fn team(&self, name: &str) -> Option<&Team> {
        if let Record::Team(team) = &*self.entry(Kind::Team, name)?.record { Some(team) } else { None }
    }

    pub(super) fn teams(&self) -> impl Iterator<Item = (&str, &Team)> {
        self.of_kind(Kind::Team).filter_map(|(name, record)| {
            if let Record::Team(team) = record { Some((name, team)) } else { None }
        })
    }

    /// What access control decides by.
    pub(super) fn managed(&self) -> Managed {
        let teams = Teams::new(self.teams().map(|(name, team)| (name.to_owned(), team.for_access())));
        let mut managed = Managed { teams, is_in_use: !self.entries.is_empty(), ..Managed::default() };
        for ((kind, name), entry) in &self.entries {
            match &*entry.record {
                Record::User(user) => user.add_to(name, &mut managed),
                Record::Rule(rule) => managed.rules.extend(rule.for_access().ok()),
                Record::Team(_) => {}
                Record::Unreadable => {
                    managed.unreadable.push(format!("the {} {name} cannot be read", kind.word()));
                    managed.ended.extend((*kind == Kind::User).then(|| (users::principal(name), DISABLED)));
                }
            }
        }
        managed
    }

    pub(super) fn shares(&self) -> TeamShares {
        TeamShares::new(self.teams().filter_map(|(name, team)| team.share(name)))
    }
}
