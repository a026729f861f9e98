//! A change of resources while it is made: who may make each edit, and what follows from all of them. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use gossamer_oci::PLUGIN_ARCHIVES;
use gossamer_registry::clean_up::is_wide;
use gossamer_registry::management::ResourceWrite;
use gossamer_registry::records::PutStub;
use gossamer_server_access::access::managed::Files;
use gossamer_server_access::access::teams::Role;
use gossamer_server_api::{Fields, api};
use gossamer_settings::Place;

use super::ending::ENDING;
use super::repositories::Rights;
use super::state::{Entry, Key, Kind, Record, State};
use super::users::Passwords;
use super::view::{Document, View};
use super::{Error, checks};

/// The revision of a repository or a guard of which the catalog stores nothing.
pub(super) const UNSET: &str = "0";

/// The moment of a change.
#[derive(Clone, Debug)]
pub(super) struct Now {
    /// Since 1970.
    pub(super) seconds: u64,
    pub(super) microseconds: i64,
    /// No other change has it.
    pub(super) stamp: String,
}

/// Who makes a change.
pub(super) struct Caller<'a> {
    pub(super) name: &'a str,
    pub(super) is_administrator: bool,
    /// Whether they may change plugins.
    pub(super) may_run_code: bool,
    pub(super) role_in: &'a dyn Fn(&str) -> Option<Role>,
    /// In the repositories that the change names.
    pub(super) rights: &'a BTreeMap<String, Rights>,
}

pub(super) struct Draft<'a> {
    pub(super) files: &'a Files,
    /// The names that no team can have.
    pub(super) formats: &'a BTreeSet<String>,
    pub(super) now: Now,
    /// The end of the event log, if the change writes a webhook.
    pub(super) log_head: u64,
    pub(super) notes: Vec<String>,
    /// The repositories whose settings somebody has enlarged who is no administrator.
    pub(super) grown: Vec<String>,
    /// The same for their sections.
    pub(super) grown_sections: Vec<String>,
    pub(super) stubs: Vec<PutStub>,
    /// The sections that get new settings.
    pub(super) configured: Vec<Place>,
    /// Whether it only moves what is stored already, to which no limit applies.
    pub(super) is_unlimited: bool,
    /// The patterns whose settings the change states, also if they stay as they are.
    pub(super) stated_patterns: BTreeSet<String>,
    /// Whether somebody has signed in with the name of the user that the change deletes.
    pub(super) is_name_bound: bool,
    /// The deleted users whose names another person can get.
    released: BTreeSet<String>,
    before: &'a State,
    after: State,
    edited: BTreeSet<Key>,
    edited_marks: BTreeSet<(&'static str, String)>,
}

/// A draft that has passed all checks.
pub(super) struct Outcome {
    pub(super) state: State,
    pub(super) writes: Vec<ResourceWrite>,
    pub(super) stubs: Vec<PutStub>,
    pub(super) report: api::ResourceChanges,
    /// The changes for the history and the audit log, which have those of sections apart.
    pub(super) recorded: Vec<api::ResourceChange>,
    pub(super) configured: Vec<Place>,
    /// Whether it ends what was issued to a user up to and including this very second.
    pub(super) ends_this_second: bool,
    /// The deleted users whose names another person can get.
    pub(super) released: BTreeSet<String>,
}

impl Now {
    pub(super) fn at(now: time::OffsetDateTime) -> Self {
        let nanoseconds = now.unix_timestamp_nanos();
        let microseconds = i64::try_from(nanoseconds / 1000).unwrap_or(i64::MAX);
        Self { seconds: super::seconds(now), microseconds, stamp: nanoseconds.to_string() }
    }
}

impl Caller<'_> {
    pub(super) fn rights_in(&self, repository: &str) -> Rights {
        self.rights.get(repository).copied().unwrap_or_default()
    }

    pub(super) fn require_administrator(&self, purpose: &str) -> Result<(), Error> {
        if self.is_administrator {
            return Ok(());
        }
        Err(Error::Forbidden(format!("{} lacks the right `administer`, needed to {purpose}", self.name)))
    }

    pub(super) fn require_owner(&self, team: &str) -> Result<(), Error> {
        if self.is_administrator || (self.role_in)(team) == Some(Role::Owner) {
            return Ok(());
        }
        Err(Error::Forbidden(format!(
            "{} is neither an administrator nor an owner of a team {team:.80}, or has come with an access token that \
             lacks `administer` on **",
            self.name
        )))
    }
}

impl<'a> Draft<'a> {
    pub(super) fn new(before: &'a State, files: &'a Files, formats: &'a BTreeSet<String>, now: Now) -> Self {
        Self {
            files,
            formats,
            now,
            log_head: 0,
            notes: Vec::new(),
            grown: Vec::new(),
            grown_sections: Vec::new(),
            stubs: Vec::new(),
            configured: Vec::new(),
            is_unlimited: false,
            stated_patterns: BTreeSet::new(),
            is_name_bound: false,
            released: BTreeSet::new(),
            before,
            after: before.clone(),
            edited: BTreeSet::new(),
            edited_marks: BTreeSet::new(),
        }
    }

    pub(super) fn before(&self) -> View<'_> {
        View { state: self.before }
    }

    /// With the edits so far.
    pub(super) fn view(&self) -> View<'_> {
        View { state: &self.after }
    }

    pub(super) fn is_edited(&self, kind: Kind, name: &str) -> bool {
        self.edited.contains(&(kind, name.to_owned()))
    }

    pub(super) fn edited(&self, kind: Kind) -> Vec<String> {
        self.edited.iter().filter(|(edited, _)| *edited == kind).map(|(_, name)| name.clone()).collect()
    }

    pub(super) fn has_edits(&self) -> bool {
        !self.edited.is_empty()
    }

    pub(super) fn has_edits_of(&self, kind: Kind) -> bool {
        self.edited.iter().any(|(edited, _)| *edited == kind)
    }

    /// It counts as a deletion also if the catalog has no record of the user.
    pub(super) fn mark_released(&mut self, name: &str) {
        self.edited.insert((Kind::User, name.to_owned()));
        self.released.insert(name.to_owned());
    }

    pub(super) fn set(&mut self, kind: Kind, name: &str, record: Option<Record>) {
        let key = (kind, name.to_owned());
        if self.after.entry(kind, name).map(|entry| &*entry.record) == record.as_ref() {
            return;
        }
        // The catalog gives it its revision.
        self.after.set(key.clone(), record.map(|record| Entry { revision: 0, record: Arc::new(record) }));
        self.edited.insert(key);
    }

    pub(super) fn set_mark(&mut self, kind: &'static str, name: &str, record: Option<String>) {
        if self.after.mark(kind, name) != record.as_deref() {
            self.after.set_mark(kind, name, record);
            self.edited_marks.insert((kind, name.to_owned()));
        }
    }

    /// Creates or replaces a resource.
    pub(super) fn put(
        &mut self,
        caller: &Caller<'_>,
        wanted: &Document,
        passwords: Passwords,
    ) -> Result<(), Error> {
        let kind = wanted.kind();
        let name = wanted.name();
        self.require_writer(caller, kind, name)?;
        self.check_revision(kind, name, wanted.revision())?;
        if matches!(kind, Kind::Repository | Kind::Guard) {
            // What is set now is not that of a repository whose deletion a core has left unfinished.
            self.set_mark(ENDING, name, None);
        }
        let put = match wanted {
            Document::User(user) => self.put_user(user, passwords),
            Document::Team(team) => self.put_team(team, caller.is_administrator),
            Document::Rule(rule) => self.put_rule(rule),
            Document::Repository(it)
                if name == PLUGIN_ARCHIVES && (it.keep.is_some() || it.upstream.is_some()) =>
            {
                Err(Error::invalid("it has the archives of plugins, so it takes no clean-up and no upstream"))
            }
            Document::Repository(wide) if is_wide(name) => self.put_wide(caller, wide),
            Document::Repository(repository) => self
                .put_repository(caller, repository)
                .and_then(|()| self.refuse_guard_named_like_cache(name)),
            Document::Webhook(webhook) => self.put_webhook(caller, webhook),
            Document::Guard(guard) => self.put_guard(caller, guard),
            Document::Plugin(plugin) => self.put_plugin(plugin),
        };
        put.map_err(|error| error.about(kind, name))
    }

    /// Comes before anything tells whether the resource exists.
    pub(super) fn require_writer(&self, caller: &Caller<'_>, kind: Kind, name: &str) -> Result<(), Error> {
        match kind {
            Kind::Repository | Kind::Guard if is_wide(name) => self.require_wide_writer(caller, kind, name),
            Kind::Repository | Kind::Guard
                if caller.is_administrator || caller.rights_in(name).may_configure =>
            {
                Ok(())
            }
            Kind::Repository | Kind::Guard => Err(Error::lacks_configure(caller.name, name)),
            Kind::Team => caller.require_owner(name),
            Kind::User | Kind::Rule => caller.require_administrator("change users and rules"),
            Kind::Plugin => caller.require_administrator("change plugins, which run code"),
            Kind::Webhook => match name.split_once('/') {
                Some((team, _)) => caller.require_owner(team),
                None => caller.require_administrator("change a webhook that is not called TEAM/NAME"),
            },
        }
    }

    pub(super) fn check_revision(&self, kind: Kind, name: &str, expected: Option<&str>) -> Result<(), Error> {
        let Some(expected) = expected else { return Ok(()) };
        match self.before().document(kind, name) {
            Some(_) if expected.is_empty() => {
                Err(Error::Conflict(format!("the {} {name} exists already", kind.word())))
            }
            Some(present) if present.revision() == Some(expected) => Ok(()),
            None if expected.is_empty()
                || (matches!(kind, Kind::Repository | Kind::Guard) && expected == UNSET) =>
            {
                Ok(())
            }
            Some(_) | None => Err(Error::outdated(kind, name)),
        }
    }

    /// A person's name is released. A team's webhooks, its guard and its clean-up go with it, and its repositories stay.
    pub(super) fn delete(&mut self, caller: &Caller<'_>, kind: Kind, name: &str) -> Result<(), Error> {
        if matches!(kind, Kind::Webhook | Kind::Plugin) {
            self.require_writer(caller, kind, name)?;
        } else {
            caller.require_administrator("delete users, teams and rules")?;
        }
        if kind == Kind::User && self.is_of_person(name) {
            return self.release(name);
        }
        self.remove(kind, name)?;
        if kind == Kind::Team {
            self.remove_webhooks_of(name);
            self.remove_team_from_readers(name);
            for kind in [Kind::Guard, Kind::Repository] {
                self.set(kind, &gossamer_guards::Scope::Team(name).name(), None);
            }
        }
        Ok(())
    }

    fn remove(&mut self, kind: Kind, name: &str) -> Result<(), Error> {
        let stored = self.after.entry(kind, name).map(|entry| Arc::clone(&entry.record));
        match (stored.as_deref(), self.view().document(kind, name)) {
            (_, Some(Document::User(_))) => self.delete_user(name)?,
            (Some(Record::User(_)) | None, _) => return Err(Error::unknown(kind, name)),
            (Some(Record::Repository(present)), _) => {
                self.set(kind, name, present.only_sections().into_record())
            }
            (Some(_), _) => self.set(kind, name, None),
        }
        if kind == Kind::Team {
            self.note_disowned(name);
            self.note_patterns_of(name);
        } else if kind == Kind::Plugin {
            self.remove_from_rules(&format!("plugin/{name}"));
            self.notes.push(format!(
                "the agents stop {name}; `gossamer plugin remove {name}` also drops its routes and its waiting events"
            ));
        }
        Ok(())
    }

    /// Puts all of them, and deletes the catalog's other resources of the kinds in `pruned`.
    pub(super) fn apply(
        &mut self,
        caller: &Caller<'_>,
        wanted: &[Document],
        pruned: &[Kind],
    ) -> Result<(), Error> {
        let mut named = BTreeSet::new();
        for document in wanted {
            if !named.insert((document.kind(), document.name())) {
                return Err(Error::invalid("it is named twice").about(document.kind(), document.name()));
            }
            self.put(caller, document, Passwords::OnlyFirst)?;
        }
        if pruned.is_empty() {
            return Ok(());
        }
        caller.require_administrator("delete what a file does not name")?;
        for &kind in pruned {
            for document in self.before().catalog_documents(kind) {
                if !named.contains(&(kind, document.name())) {
                    self.remove(kind, document.name())?;
                }
            }
        }
        if self.before.has_administrator() && !self.after.has_administrator() {
            return Err(Error::Conflict(
                "pruning would leave no administrator: add one to the file, with the rule that grants `administer`. \
                 `gossamer export` shows both"
                    .to_owned(),
            ));
        }
        Ok(())
    }

    pub(super) fn finish(mut self) -> Result<Outcome, Error> {
        self.note_owners_by_groups();
        self.end_readers_of_lost_patterns();
        self.hand_over_removed_guards();
        self.note_unknown_readers();
        let teams = self.edited.iter().filter(|(kind, _)| *kind == Kind::Team);
        self.check_among_others(&teams.map(|(_, name)| name.as_str()).collect::<Vec<_>>())?;
        self.check_members_exist()?;
        self.check_webhooks()?;
        self.check_room_of_teams()?;
        self.check_room_for_sections()?;
        if self.after.stale.layout {
            if self.after.caches() != self.before.caches() {
                checks::among_caches(&self.after.caches())?;
                self.refuse_caches_that_owners_open()?;
            }
            self.check_image_layout()?;
        }
        for kind in Kind::ALL {
            let count = self.after.count(kind);
            if count > kind.count_max() && count > self.before.count(kind) && !self.is_unlimited {
                return Err(Error::too_many(kind));
            }
        }

        let write = |(kind, name): &Key| {
            let record = self.after.entry(*kind, name).map(|entry| entry.record.text());
            ResourceWrite { kind: kind.word(), name: name.clone(), record }
        };
        let mut writes: Vec<_> = self.edited.iter().map(write).collect();
        for &(kind, ref name) in &self.edited_marks {
            let record = self.after.mark(kind, name).map(str::to_owned);
            writes.push(ResourceWrite { kind, name: name.clone(), record });
        }
        let [changes, recorded] = [View::document, View::document_without_sections].map(|document| {
            self.edited.iter().filter_map(|(kind, name)| self.change(*kind, name, document)).collect()
        });
        let mut users = self.edited.iter().filter_map(|(_, name)| self.after.user(name));
        let ends_this_second = users.any(|user| user.enabled_at == Some(self.now.seconds));
        let left: Vec<_> = self.released.iter().flat_map(|name| self.left_to(name)).collect();
        let report = Fields::<api::ResourceChanges> {
            changes,
            notes: [self.notes, left].concat(),
            undone: Vec::new(),
        }
        .build();
        Ok(Outcome {
            state: self.after,
            writes,
            stubs: self.stubs,
            report,
            recorded,
            configured: self.configured,
            ends_this_second,
            released: self.released,
        })
    }

    /// None if only the record differs, and nothing that it means.
    fn change<'s>(
        &'s self,
        kind: Kind,
        name: &str,
        document: fn(&View<'s>, Kind, &str) -> Option<Document>,
    ) -> Option<api::ResourceChange> {
        let views = [self.before(), self.view()];
        let [mut before, mut after] =
            views.map(|view| document(&view, kind, name).as_ref().map(Document::recorded));
        if let (Kind::User, Some(fields)) = (kind, after.as_mut().and_then(|after| after.as_object_mut())) {
            let [old, new] = views.map(|view| view.account(name).map(|account| account.hash.clone()));
            fields.extend((old != new).then(|| ("password".to_owned(), "(set)".into())));
        }
        if let Some(fields) = after.as_mut().and_then(|after| after.as_object_mut()) {
            let secrets = |view: View<'_>| -> Vec<_> {
                view.state.entry(kind, name).iter().flat_map(|it| it.record.secrets()).cloned().collect()
            };
            let [old, new] = views.map(secrets);
            let is_set = new.iter().any(|secret| !old.contains(secret));
            fields.extend(is_set.then(|| ("secret".to_owned(), "(set)".into())));
        }
        let action = match (&before, &after) {
            (_, _) if kind == Kind::User && self.released.contains(name) => "delete",
            (None, Some(_)) => "create",
            (Some(_), None) => "delete",
            (None, None)
                if self.before.entry(kind, name).is_some_and(|it| *it.record == Record::Unreadable) =>
            {
                "delete"
            }
            (before, after) if before == after => return None,
            (_, _) => "change",
        };
        if kind == Kind::Webhook {
            super::webhooks::hide_paths(&mut before, &mut after);
        } else if kind == Kind::Plugin {
            before.iter_mut().chain(&mut after).for_each(super::plugins::hide_logins);
        } else if let (Kind::Guard, Some(before), Some(after)) = (kind, &mut before, &mut after) {
            super::guards::hide_unchanged(before, after);
        }
        let change = Fields::<api::ResourceChange> {
            action: action.to_owned(),
            kind: kind.word().to_owned(),
            name: name.to_owned(),
            before,
            after,
        };
        Some(change.build())
    }
}
