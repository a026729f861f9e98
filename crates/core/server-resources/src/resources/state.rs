//! All resources at one moment, as the catalog stores them. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use gossamer_guards::{Guard, GuardSet, Scope};
use gossamer_registry::clean_up::is_wide;
use gossamer_registry::immutable::ImmutableRules;
use gossamer_registry::management::{ResourceRow, ResourceUpdate, ResourcesVersion, TeamShares};
use gossamer_server_access::access::managed::{DISABLED, Managed};
use gossamer_server_access::access::settings::Right;
use gossamer_server_access::access::teams::Teams;
use gossamer_settings::images::Layout;
use gossamer_wildcard::Syntax;
use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};

use super::aspects::{Aspect, Stale};
use super::plugins::Plugin;
use super::repositories::Repository;
use super::rules::Rule;
use super::secrets::{self, Keyring, Sealed, Wrapped};
use super::teams::Team;
use super::users::{self, User};
use super::webhooks::Webhook;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    User,
    Team,
    Rule,
    Repository,
    Webhook,
    Guard,
    Plugin,
}

pub(super) type Key = (Kind, String);

/// The JSON of each variant is a stored format. An unknown key is refused, since it may be a later release's restriction.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Record {
    User(User),
    Team(Team),
    Rule(Rule),
    Repository(Box<Repository>),
    Webhook(Box<Webhook>),
    Guard(Box<Guard>),
    Plugin(Box<Plugin>),
    Unreadable,
}

#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) revision: u64,
    pub(super) record: Arc<Record>,
}

/// A copy shares its records with the original, so that a change costs no more among many than among few.
#[derive(Clone, Debug, Default)]
pub(super) struct State {
    pub(super) version: ResourcesVersion,
    entries: RedBlackTreeMapSync<Key, Entry>,
    counts: BTreeMap<Kind, usize>,
    by_aspect: RedBlackTreeSetSync<(Aspect, Key)>,
    /// The rows that are no resources, by their kinds and names. They note such things as what an upgrade has carried.
    marks: RedBlackTreeMapSync<(String, String), String>,
    /// What was worked out before the latest changes of the records.
    pub(super) stale: Stale,
    pub(super) wrapped: Wrapped,
    /// Those of `wrapped` that this core has.
    pub(super) keys: Keyring,
    pub(super) defined: Arc<Defined>,
    pub(super) guards: Arc<GuardSet>,
    pub(super) layout: Arc<Layout>,
    pub(super) immutable: Arc<ImmutableRules>,
}

/// What the core's configuration defines for as long as it runs, without secrets.
#[derive(Debug, Default)]
pub struct Defined {
    /// The names of the other receivers of events, which no webhook can have.
    pub other_sinks: Vec<String>,
    /// The opposite of `registry.deletes`.
    pub forbids_deletes: bool,
    /// Whether `[retention]` has a limit.
    pub limits_event_log: bool,
    /// The plugins that ship with this program.
    pub bundled: BTreeSet<String>,
}

// === impl Kind ===

impl Kind {
    pub const ALL: [Self; 7] =
        [Self::User, Self::Team, Self::Rule, Self::Repository, Self::Webhook, Self::Guard, Self::Plugin];

    pub fn word(self) -> &'static str {
        match self {
            Self::User => "user",
            Self::Team => "team",
            Self::Rule => "rule",
            Self::Repository => "repository",
            Self::Webhook => "webhook",
            Self::Guard => "guard",
            Self::Plugin => "plugin",
        }
    }

    fn from_word(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.word() == word)
    }

    pub fn plural(self) -> String {
        if self == Self::Repository { "repositories".to_owned() } else { format!("{}s", self.word()) }
    }

    /// The resource whose rights apply: a guard has those of its repository, its pattern or its team.
    pub(super) fn owner(self, name: &str) -> (Self, &str) {
        match (self, Scope::of(name)) {
            (Self::Guard | Self::Repository, Scope::Team(team)) => (Self::Team, team),
            (Self::Guard, Scope::Repository(name) | Scope::Pattern(name)) => (Self::Repository, name),
            (kind, _) => (kind, name),
        }
    }

    /// The team to which a resource of this kind belongs.
    pub(super) fn team(self, name: &str, shares: &TeamShares) -> Option<String> {
        match self.owner(name) {
            (Self::Team, team) => Some(team.to_owned()),
            (Self::Repository, name) if spans_formats(name) => None,
            (Self::Repository, name) => shares.owner(name).map(|share| share.team.to_string()),
            (Self::Webhook, name) => name.split_once('/').map(|(team, _)| team.to_owned()),
            (Self::User | Self::Rule | Self::Guard | Self::Plugin, _) => None,
        }
    }

    /// How many there may be. Every core has them all in memory, and works out all access or all guards when one changes.
    pub(super) fn count_max(self) -> usize {
        match self {
            Self::Repository => 200_000,
            Self::User => 100_000,
            Self::Team | Self::Rule | Self::Guard => 10_000,
            Self::Webhook | Self::Plugin => 1_000,
        }
    }
}

/// A `**` in place of the format also matches the names of other teams' repositories, in which one can be nested.
fn spans_formats(pattern: &str) -> bool {
    let format = pattern.strip_prefix("artifacts/").and_then(|rest| rest.split('/').next());
    format.is_some_and(|format| format.contains("**"))
}

fn immutable_tags(record: Option<&Record>) -> Vec<String> {
    record
        .and_then(Record::as_repository)
        .map(|repository| repository.of_images().immutable)
        .unwrap_or_default()
}

// === impl Record ===

impl Record {
    fn read(kind: Kind, text: &str) -> Self {
        let read = match kind {
            Kind::User => serde_json::from_str(text).map(Self::User),
            Kind::Team => serde_json::from_str(text).map(Self::Team),
            Kind::Rule => serde_json::from_str(text).map(Self::Rule),
            Kind::Repository => serde_json::from_str(text).map(Self::Repository),
            Kind::Webhook => serde_json::from_str(text).map(Self::Webhook),
            Kind::Guard => serde_json::from_str(text).map(Self::Guard),
            Kind::Plugin => serde_json::from_str(text).map(Self::Plugin),
        };
        read.unwrap_or(Self::Unreadable)
    }

    pub(super) fn text(&self) -> String {
        let text = match self {
            Self::User(user) => serde_json::to_string(user),
            Self::Team(team) => serde_json::to_string(team),
            Self::Rule(rule) => serde_json::to_string(rule),
            Self::Repository(repository) => serde_json::to_string(repository),
            Self::Webhook(webhook) => serde_json::to_string(webhook),
            Self::Guard(guard) => serde_json::to_string(guard),
            Self::Plugin(plugin) => serde_json::to_string(plugin),
            Self::Unreadable => return String::new(),
        };
        text.unwrap_or_default() // texts and numbers always serialise
    }

    pub(super) fn as_repository(&self) -> Option<&Repository> {
        if let Self::Repository(repository) = self { Some(repository) } else { None }
    }

    pub(super) fn secrets(&self) -> Vec<&Sealed> {
        match self {
            Self::Repository(repository) => repository.servers().flat_map(|it| it.secrets()).collect(),
            Self::Webhook(webhook) => webhook.secrets(),
            Self::Plugin(plugin) => plugin.secrets(),
            Self::User(_) | Self::Team(_) | Self::Rule(_) | Self::Guard(_) | Self::Unreadable => Vec::new(),
        }
    }
}

// === impl State ===

impl State {
    /// A kind that only a later release knows is left alone.
    pub(super) fn read(rows: Vec<ResourceRow>) -> Self {
        let mut state = Self { stale: Stale::ALL, ..Self::default() };
        state.update(ResourceUpdate {
            version: ResourcesVersion::of(&rows),
            deleted: Vec::new(),
            written: rows,
        });
        state
    }

    pub(super) fn update(&mut self, ResourceUpdate { version, deleted, written }: ResourceUpdate) {
        self.version = version;
        for (word, name) in deleted {
            match Kind::from_word(&word) {
                Some(kind) => self.set((kind, name), None),
                None => self.set_mark(&word, &name, None),
            }
        }
        for ResourceRow { kind: word, name, revision, record } in written {
            match Kind::from_word(&word) {
                Some(kind) => {
                    let record = Arc::new(Record::read(kind, &record));
                    self.set((kind, name), Some(Entry { revision, record }));
                }
                None => self.set_mark(&word, &name, Some(record)),
            }
        }
    }

    pub(super) fn set(&mut self, key: Key, entry: Option<Entry>) {
        let (kind, name) = &key;
        let old = self.entries.get(&key).map(|old| Arc::clone(&old.record));
        let new = entry.as_ref().map(|new| &*new.record);
        self.stale.note(*kind, name, old.as_deref(), new);
        for aspect in Aspect::of(name, old.as_deref()) {
            self.by_aspect.remove_mut(&(aspect, key.clone()));
        }
        for aspect in Aspect::of(name, new) {
            self.by_aspect.insert_mut((aspect, key.clone()));
        }
        if immutable_tags(old.as_deref()) != immutable_tags(new) {
            Arc::make_mut(&mut self.immutable).set(name, immutable_tags(new));
        }
        let count = self.counts.entry(*kind).or_default();
        *count = *count + usize::from(new.is_some()) - usize::from(old.is_some());
        match entry {
            Some(entry) => self.entries.insert_mut(key, entry),
            None => drop(self.entries.remove_mut(&key)),
        }
    }

    pub(super) fn set_mark(&mut self, kind: &str, name: &str, record: Option<String>) {
        if kind == secrets::KIND {
            self.wrapped.0.remove(name);
            let sealed = record.and_then(|record| serde_json::from_str(&record).ok());
            self.wrapped.0.extend(sealed.map(|sealed| (name.to_owned(), sealed)));
            return;
        }
        let key = (kind.to_owned(), name.to_owned());
        match record {
            Some(record) => self.marks.insert_mut(key, record),
            None => drop(self.marks.remove_mut(&key)),
        }
    }

    pub(super) fn mark(&self, kind: &str, name: &str) -> Option<&str> {
        self.marks.get(&(kind.to_owned(), name.to_owned())).map(String::as_str)
    }

    /// The names of the marks of one kind.
    pub(super) fn marked(&self, kind: &str) -> Vec<String> {
        let from_first = self.marks.range((kind.to_owned(), String::new())..);
        from_first.take_while(|((other, _), _)| other == kind).map(|((_, name), _)| name.clone()).collect()
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = (&Key, &Entry)> {
        self.entries.iter()
    }

    pub(super) fn count(&self, kind: Kind) -> usize {
        self.counts.get(&kind).copied().unwrap_or_default()
    }

    pub(super) fn entry(&self, kind: Kind, name: &str) -> Option<&Entry> {
        self.entries.get(&(kind, name.to_owned()))
    }

    pub(super) fn of_kind(&self, kind: Kind) -> impl Iterator<Item = (&str, &Record)> {
        self.starting_with(kind, String::new())
    }

    fn starting_with(&self, kind: Kind, start: String) -> impl Iterator<Item = (&str, &Record)> {
        let from_first = self.entries.range((kind, start.clone())..);
        from_first
            .take_while(move |((other, name), _)| *other == kind && name.starts_with(&start))
            .map(|((_, name), it)| (name.as_str(), &*it.record))
    }

    /// The settings or the guards of a team, of its repositories in these formats, and of the patterns within it.
    pub(super) fn of_team(
        &self,
        kind: Kind,
        team: &str,
        formats: &BTreeSet<String>,
    ) -> BTreeMap<&str, &Record> {
        let shares = self.shares();
        let mut starts = BTreeSet::from([Scope::Team(team).name()]);
        for pattern in self.team(team).into_iter().flat_map(Team::patterns) {
            let start = pattern.trim_end_matches('*').trim_end_matches('/').trim_end_matches('*');
            starts.insert(start.to_owned());
            starts.extend(formats.iter().map(|format| start.replacen('*', format, 1)));
        }
        let near = starts.into_iter().flat_map(|start| self.starting_with(kind, start));
        near.filter(|(name, _)| kind.team(name, &shares).as_deref() == Some(team)).collect()
    }

    /// Like [`of_team`](Self::of_team), or else those of the repositories that no team owns.
    pub(super) fn of_team_or_none(
        &self,
        kind: Kind,
        team: Option<&str>,
        formats: &BTreeSet<String>,
    ) -> BTreeMap<&str, &Record> {
        if let Some(team) = team {
            return self.of_team(kind, team, formats);
        }
        let shares = self.shares();
        self.of_kind(kind)
            .filter(|(name, _)| !is_wide(name) && Kind::Guard.team(name, &shares).is_none())
            .collect()
    }

    /// The teams that have these repositories or patterns.
    pub(super) fn teams_of(&self, names: &[String]) -> BTreeSet<Option<String>> {
        if names.is_empty() {
            return BTreeSet::new();
        }
        let shares = self.shares();
        names.iter().map(|name| Kind::Guard.team(name, &shares)).collect()
    }

    fn with(&self, aspect: Aspect) -> impl Iterator<Item = &Key> {
        let from_first = self.by_aspect.range((aspect, (Kind::User, String::new()))..);
        from_first.take_while(move |(other, _)| *other == aspect).map(|(_, key)| key)
    }

    pub(super) fn repositories_with(&self, aspect: Aspect) -> impl Iterator<Item = (&str, &Repository)> {
        self.with(aspect).filter_map(|(_, name)| Some((name.as_str(), self.repository(name)?)))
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

    pub(super) fn repository(&self, name: &str) -> Option<&Repository> {
        self.entry(Kind::Repository, name)?.record.as_repository()
    }

    pub(super) fn repositories(&self) -> impl Iterator<Item = (&str, &Repository)> {
        self.of_kind(Kind::Repository).filter_map(|(name, record)| Some((name, record.as_repository()?)))
    }

    /// What access control decides by.
    pub(super) fn managed(&self) -> Managed {
        let teams = Teams::new(self.teams().map(|(name, team)| (name.to_owned(), team.for_access())));
        let mut managed = Managed { teams, ..Managed::default() };
        for (name, record) in self.of_kind(Kind::User).chain(self.of_kind(Kind::Rule)) {
            if let Record::User(user) = record {
                user.add_to(name, &mut managed);
            } else if let Record::Rule(rule) = record {
                managed.rules.extend(rule.for_access().ok());
            }
        }
        for (name, team) in self.teams() {
            let former = team.former_owners.iter();
            managed.former_owners.extend(former.map(|(owner, at)| ((name.to_owned(), owner.clone()), *at)));
        }
        for (name, repository) in self.repositories_with(Aspect::Readers) {
            if repository.serves_others(name) {
                managed.add_readers(&format!("{name}/**"), &repository.readers);
            } else {
                managed.add_readers(name, &repository.readers);
            }
        }
        for (kind, name) in self.with(Aspect::Unreadable) {
            managed.unreadable.push(format!("the {} {name} cannot be read", kind.word()));
            managed.ended.extend((*kind == Kind::User).then(|| (users::principal(name), DISABLED)));
        }
        managed
    }

    /// Whether a rule lets somebody administer: an account that is not disabled, or anybody whom others sign in.
    pub(super) fn has_administrator(&self) -> bool {
        let managed = self.managed();
        let accounts = managed.accounts.values();
        let enabled =
            accounts.filter(|it| managed.ended.get(&users::principal(it.name.as_str())) != Some(&DISABLED));
        let mut local = vec![];
        for account in enabled {
            local.push(users::principal(account.name.as_str()));
            local.extend(account.groups.iter().map(|group| format!("group/{group}")));
        }
        let is_somebody = |pattern: &String| match pattern.split_once('/') {
            Some(("user" | "group", name)) if !name.contains('/') => {
                local.iter().any(|name| Syntax::Rule.matches(pattern, name))
            }
            Some(_) | None => true,
        };
        let administering = managed.rules.iter().filter(|rule| {
            rule.actions.contains(&Right::Administer)
                && (rule.repositories.is_empty() || rule.repositories.iter().any(|pattern| pattern == "**"))
        });
        administering.flat_map(|rule| &rule.principals).any(is_somebody)
    }

    pub(super) fn shares(&self) -> TeamShares {
        TeamShares::new(self.teams().filter_map(|(name, team)| team.share(name)))
    }
}
