//! All resources at one moment, as the catalog stores them. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use gossamer_guards::{Guard, GuardSet, Scope};
use gossamer_registry::immutable::ImmutableRules;
use gossamer_registry::management::{ResourceRow, ResourcesVersion, TeamShares, UNLIMITED_LOG};
use gossamer_server_access::access::managed::{DISABLED, Managed};
use gossamer_server_access::access::settings::Right;
use gossamer_server_access::access::teams::Teams;
use gossamer_settings::images::Layout;
use gossamer_wildcard::Syntax;

use super::plugins::Plugin;
use super::repositories::{Repository, is_of_format};
use super::rules::Rule;
use super::secrets::{self, Keyring, Sealed, Wrapped};
use super::teams::Team;
use super::upgrading::CARRIED;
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

#[derive(Clone, Debug, Default)]
pub(super) struct State {
    pub(super) version: ResourcesVersion,
    pub(super) entries: BTreeMap<Key, Entry>,
    /// A migration notes that, so that the default limits delete no event of an earlier release.
    pub(super) had_unlimited_log: bool,
    /// What an upgrade has carried into the catalog, such as `webhook ci`.
    pub(super) carried: BTreeSet<String>,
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

    pub fn plural(self) -> String {
        if self == Self::Repository { "repositories".to_owned() } else { format!("{}s", self.word()) }
    }

    /// The resource whose rights apply: a guard or a team's clean-up has those of its team or its repository.
    pub(super) fn owner(self, name: &str) -> (Self, &str) {
        match (self, Scope::of(name)) {
            (Self::Guard | Self::Repository, Scope::Team(team)) => (Self::Team, team),
            (Self::Guard, Scope::Repository(repository)) => (Self::Repository, repository),
            (kind, _) => (kind, name),
        }
    }

    /// The team to which a resource of this kind belongs.
    pub(super) fn team(self, name: &str, shares: &TeamShares) -> Option<String> {
        match self.owner(name) {
            (Self::Team, team) => Some(team.to_owned()),
            (Self::Repository, name) => shares.owner(name).map(|share| share.team.to_string()),
            (Self::Webhook, name) => name.split_once('/').map(|(team, _)| team.to_owned()),
            (Self::User | Self::Rule | Self::Guard | Self::Plugin, _) => None,
        }
    }

    /// How many there may be. Every core reads them all after each change.
    pub(super) fn count_max(self) -> usize {
        match self {
            Self::User => 100_000,
            Self::Team | Self::Rule | Self::Repository | Self::Guard => 10_000,
            Self::Webhook | Self::Plugin => 1_000,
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
        let version = ResourcesVersion::of(&rows);
        let key = |row: &ResourceRow| Some((row.name.clone(), serde_json::from_str(&row.record).ok()?));
        let wrapped = Wrapped(rows.iter().filter(|row| row.kind == secrets::KIND).filter_map(key).collect());
        let had_unlimited_log = rows.iter().any(|row| row.kind == UNLIMITED_LOG);
        let carried = rows.iter().filter(|row| row.kind == CARRIED).map(|row| row.name.clone()).collect();
        let entry = |ResourceRow { kind, name, revision, record }| {
            let kind = Kind::ALL.into_iter().find(|known| known.word() == kind)?;
            Some(((kind, name), Entry { revision, record: Arc::new(Record::read(kind, &record)) }))
        };
        Self {
            version,
            entries: rows.into_iter().filter_map(entry).collect(),
            had_unlimited_log,
            carried,
            wrapped,
            ..Self::default()
        }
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

    pub(super) fn repository(&self, name: &str) -> Option<&Repository> {
        if let Record::Repository(it) = &*self.entry(Kind::Repository, name)?.record {
            Some(it)
        } else {
            None
        }
    }

    pub(super) fn repositories(&self) -> impl Iterator<Item = (&str, &Repository)> {
        self.of_kind(Kind::Repository).filter_map(|(name, record)| {
            if let Record::Repository(repository) = record { Some((name, &**repository)) } else { None }
        })
    }

    /// What access control decides by.
    pub(super) fn managed(&self) -> Managed {
        let teams = Teams::new(self.teams().map(|(name, team)| (name.to_owned(), team.for_access())));
        let mut managed = Managed { teams, ..Managed::default() };
        for ((kind, name), entry) in &self.entries {
            match &*entry.record {
                Record::User(user) => user.add_to(name, &mut managed),
                Record::Rule(rule) => managed.rules.extend(rule.for_access().ok()),
                Record::Repository(repository) => {
                    let rule = repository.for_access(name).map(|readers| managed.teams.share(readers));
                    if is_of_format(name) { &mut managed.readers } else { &mut managed.rules }.extend(rule);
                }
                Record::Team(team) => {
                    let former = team.former_owners.iter();
                    managed
                        .former_owners
                        .extend(former.map(|(owner, at)| ((name.clone(), owner.clone()), *at)));
                }
                Record::Webhook(_) | Record::Guard(_) | Record::Plugin(_) => {}
                Record::Unreadable => {
                    managed.unreadable.push(format!("the {} {name} cannot be read", kind.word()));
                    managed.ended.extend((*kind == Kind::User).then(|| (users::principal(name), DISABLED)));
                }
            }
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
