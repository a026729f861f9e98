//! Stores what releases up to 0.4.0 have read from files: users, rules, caches, webhooks and logins.
//!
//! All of it is one change. A row marks each thing as carried, so that a repetition neither adds it twice nor brings back
//! what has been deleted since.

mod accounts;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use gossamer_access::accounts::Account;
use gossamer_oci::{Digest, RepositoryName};
use gossamer_registry::Registry;
use gossamer_registry::management::{ResourceChange, ResourceRow, ResourceWrite};
use gossamer_server_access::access::Principal;
use gossamer_server_access::access::managed::Files;
use gossamer_server_api::api;
use serde_json::json;
use time::OffsetDateTime;

use super::draft::{Caller, Draft, Now, Outcome};
use super::rules::Rule;
use super::secrets::{Key, Keyring};
use super::state::{Kind, Record, State};
use super::upstreams::origin;
use super::{ATTEMPTS_MAX, Error, InForce, Withdrawals, audit, history_entry, team_of, undone};

/// The kind of the rows that mark what was carried. They are no resources.
pub(super) const CARRIED: &str = "carried";

/// What an upgrade stores in the catalog.
#[derive(Clone, Debug, Default)]
pub struct Carried {
    /// The lines of the accounts file, if the configuration names one.
    pub accounts: Option<Vec<Account>>,
    /// The user whom `gossamer init` has written into that file.
    pub first_user: Option<String>,
    /// Whether that line is still as it was written.
    pub is_first_user_unchanged: bool,
    pub rules: Vec<api::RuleResource>,
    pub caches: Vec<api::RepositoryResource>,
    pub webhooks: Vec<api::WebhookResource>,
    pub logins: Vec<CarriedLogin>,
    /// The repositories whose tags a retention rule may have protected from their clean-up.
    pub protected: Vec<RepositoryName>,
}

/// A login or a client certificate that a repository has got from the environment of a process.
#[derive(Clone, Debug)]
pub struct CarriedLogin {
    pub repository: String,
    pub server: api::UpstreamSettings,
    /// Whether that server is the repository's upstream.
    pub is_upstream: bool,
}

/// What a core has seen before a restore took the catalog back.
#[derive(Default)]
struct Latest {
    state: State,
    deleted: BTreeSet<String>,
}

/// The change while it is made.
struct Carrying<'a> {
    draft: Draft<'a>,
    caller: &'a Caller<'a>,
    latest: &'a Latest,
    /// The rows that are no resources.
    writes: Vec<ResourceWrite>,
}

/// The name of the row that marks a repository's login for this origin as carried.
pub(super) fn mark_of_login(repository: &str, origin: &str) -> String {
    format!("login {}", Digest::sha256(json!([repository, origin]).to_string().as_bytes()))
}

// === impl Carried ===

impl Carried {
    /// What an empty registry would get. Fails if something cannot be stored. Pure.
    pub fn plan(&self) -> Result<api::ResourceChanges, Error> {
        Ok(self.decide(Vec::new(), &Keyring::generate()?, &Latest::default())?.report)
    }

    /// When it returns, all of it is durable. `wrapping` are keys that the core has again after a restart.
    pub async fn store(
        &self,
        registry: &Registry,
        wrapping: Vec<Key>,
        withdrawals: &Withdrawals,
    ) -> Result<api::ResourceChanges, Error> {
        if self.is_empty() {
            return Ok(api::ResourceChanges::default());
        }
        let (state, deleted) = withdrawals.latest(registry).map_err(gossamer_registry::Error::from)?;
        let latest = Latest { state, deleted };
        let wrapping = Keyring::of(wrapping);
        for _ in 0..ATTEMPTS_MAX {
            let Outcome { state, writes, report, .. } =
                self.decide(registry.resources().await?, &wrapping, &latest)?;
            if writes.is_empty() {
                return Ok(report);
            }
            let shares = state.shares();
            let now = OffsetDateTime::now_utc();
            let entry = |change| history_entry(change, team_of(change, &shares), &Principal::Core, now);
            let history = report.changes.iter().map(entry).collect();
            if registry.change_resources(ResourceChange { expected: state.version, writes, history }).await? {
                report.changes.iter().for_each(|change| audit(change, &Principal::Core));
                return Ok(report);
            }
        }
        Err(Error::contended())
    }

    fn is_empty(&self) -> bool {
        self.accounts.is_none()
            && self.rules.is_empty()
            && self.protected.is_empty()
            && !self.may_have_secrets()
    }

    fn may_have_secrets(&self) -> bool {
        !self.caches.is_empty() || !self.webhooks.is_empty() || !self.logins.is_empty()
    }

    /// Pure, except that it may make the key of secrets.
    fn decide(&self, rows: Vec<ResourceRow>, wrapping: &Keyring, latest: &Latest) -> Result<Outcome, Error> {
        let lines = accounts::lines(&rows);
        let mut state = State::read(rows);
        let mut writes = Vec::new();
        if self.may_have_secrets() {
            state.keys = state.wrapped.open(wrapping, &[]);
            if state.keys.is_empty() {
                state.keys = Keyring::generate()?;
            }
            writes = state.wrapped.missing(&state.keys, wrapping)?;
        }
        let caller = Caller {
            name: "core",
            is_administrator: true,
            may_run_code: false,
            role_in: &|_| None,
            rights: &BTreeMap::new(),
        };
        let files = Files::default();
        let formats = BTreeSet::new();
        let draft = Draft::new(&state, &files, &formats, Now::at(OffsetDateTime::now_utc()));
        let mut carrying = Carrying { draft, caller: &caller, latest, writes };
        if let Some(accounts) = &self.accounts {
            carrying.accounts(self, accounts, lines);
        }
        for rule in &self.rules {
            carrying.rule(rule)?;
        }
        for cache in &self.caches {
            carrying.cache(cache).map_err(|error| error.about(Kind::Repository, &cache.name))?;
        }
        for webhook in &self.webhooks {
            carrying.webhook(webhook).map_err(|error| error.about(Kind::Webhook, &webhook.name))?;
        }
        for login in &self.logins {
            // The catalog is migrated by now, so one login must not hold up all else.
            if let Err(error) = carrying.login(login) {
                carrying
                    .draft
                    .notes
                    .push(format!("{} has not got one of its logins: {error}", login.repository));
            }
        }
        carrying.pause_clean_ups(&self.protected);
        let mut outcome = carrying.draft.finish()?;
        outcome.writes.extend(carrying.writes);
        Ok(outcome)
    }
}

// === impl Carrying ===

impl Carrying<'_> {
    /// Marks something as carried. False if it was already.
    fn is_first_time(&mut self, mark: String) -> bool {
        let is_marked = self.draft.before().state.mark(CARRIED, &mark).is_some()
            || self.writes.iter().any(|write| write.kind == CARRIED && write.name == mark);
        if !is_marked {
            self.writes.push(ResourceWrite { kind: CARRIED, name: mark, record: Some(String::new()) });
        }
        !is_marked
    }

    /// `name`, or that with a number if another resource has it. None if the one that had it was deleted after the backup
    /// which the catalog is from.
    fn free_name(&mut self, kind: Kind, name: &str) -> Option<String> {
        let state = self.draft.view().state;
        let mut names =
            std::iter::once(name.to_owned()).chain((2_u32..).map(|number| format!("{name:.34}-{number}")));
        let free = names.find(|name| state.entry(kind, name).is_none())?;
        if self.latest.deleted.contains(&undone::item(kind.word(), &free)) {
            self.draft.notes.push(format!("the {} {free} was deleted, and stays so", kind.word()));
            return None;
        }
        Some(free)
    }

    /// As it is written: the checks of a new rule would refuse some that somebody depends on.
    fn rule(&mut self, document: &api::RuleResource) -> Result<(), Error> {
        let rule = Rule::of(document);
        rule.for_access().map_err(|error| Error::invalid(error).about(Kind::Rule, &document.name))?;
        let record = Record::Rule(rule);
        let is_stored = self.draft.view().state.of_kind(Kind::Rule).any(|(_, stored)| *stored == record);
        let digest = Digest::sha256(record.text().as_bytes());
        if self.is_first_time(format!("rule {digest}"))
            && !is_stored
            && let Some(name) = self.free_name(Kind::Rule, &document.name)
        {
            let record = match (&record, self.latest.state.entry(Kind::Rule, &name).map(|it| &*it.record)) {
                (Record::Rule(rule), Some(Record::Rule(latest))) if rule != latest => {
                    rule.narrowed_to(latest).map(Record::Rule)
                }
                (_, _) => Some(record),
            };
            self.draft.set(Kind::Rule, &name, record);
        }
        Ok(())
    }

    /// It replaces a cache of the catalog with its prefix, as it has done in the file. Only a clean-up has applied to both.
    fn cache(&mut self, cache: &api::RepositoryResource) -> Result<(), Error> {
        if !self.is_first_time(format!("cache {}", cache.name)) {
            return Ok(());
        }
        let mut cache = cache.clone();
        if let Some(present) = self.draft.view().state.repository(&cache.name) {
            let present = present.document(&cache.name, None);
            cache.keep = present.keep;
            // The readers of an image with this name would get all that is below it.
            if present.upstream.is_some() {
                cache.readers = present.readers;
            }
        }
        self.draft.put_repository(self.caller, &cache)
    }

    fn webhook(&mut self, webhook: &api::WebhookResource) -> Result<(), Error> {
        if self.is_first_time(format!("webhook {}", webhook.name))
            && let Some(name) = self.free_name(Kind::Webhook, &webhook.name)
        {
            // Its URL or its secret may have been withdrawn after the backup which the catalog is from.
            if let Some(latest) = self.latest.state.entry(Kind::Webhook, &name) {
                self.draft.set(Kind::Webhook, &name, Some(Record::clone(&latest.record)));
                self.draft.notes.push(format!(
                    "the webhook {name} is as it was before the restore. Its events wait if `gossamer doctor` says that it \
                     lacks its URL or its secret"
                ));
                return Ok(());
            }
            let mut named = webhook.clone();
            named.name = name;
            self.draft.continue_webhook(self.caller, &named, &webhook.name)?;
        }
        Ok(())
    }

    /// What the repository has in the catalog came first, and stays.
    fn login(
        &mut self,
        CarriedLogin { repository, server, is_upstream }: &CarriedLogin,
    ) -> Result<(), Error> {
        let wanted = origin(&server.url)?;
        if !self.is_first_time(mark_of_login(repository, &wanted)) {
            return Ok(());
        }
        let present = self.draft.view().state.repository(repository).cloned().unwrap_or_default();
        let mut document = present.document(repository, None);
        let becomes_upstream = *is_upstream && document.upstream.is_none();
        let mut servers = document.upstream.iter_mut().chain(&mut document.logins);
        match servers.find(|known| known.url == wanted) {
            Some(known) => {
                if known.username.is_none() && !known.bearer {
                    known.username.clone_from(&server.username);
                    known.secret.clone_from(&server.secret);
                }
                if known.client_certificate.is_none() {
                    known.client_certificate.clone_from(&server.client_certificate);
                    known.client_key.clone_from(&server.client_key);
                }
            }
            None if becomes_upstream => document.upstream = Some(server.clone()),
            None => document.logins.push(server.clone()),
        }
        self.draft.put_repository(self.caller, &document)
    }

    /// Has each clean-up of these repositories protect everything. Setting it again replaces the whole rule.
    fn pause_clean_ups(&mut self, repositories: &[RepositoryName]) {
        let rules = InForce(Arc::new(self.draft.view().state.clone())).keep_rules();
        let overlapped: BTreeMap<_, _> =
            repositories.iter().filter_map(|repository| rules.of(repository)).collect();
        for (name, rule) in overlapped {
            let Some(mut repository) = self.draft.view().state.repository(name).cloned() else { continue };
            if rule.protect.iter().any(|pattern| pattern == "*")
                || !self.is_first_time(format!("pause {name}"))
            {
                continue;
            }
            repository.keep = Some(api::KeepRule { protect: vec!["*".to_owned()], ..rule.clone() });
            self.draft.set(Kind::Repository, name, repository.into_record());
            self.draft.notes.push(format!(
                "the clean-up of {name} is paused, because a retention rule may have protected tags from it. It has kept \
                 {rule}. Set it again with `gossamer repo keep '{name}'`, and add those tags to --protect"
            ));
        }
    }
}
