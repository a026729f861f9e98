//! Reads resources for the admin API, and decides who may see which.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_registry::clean_up::is_wide;
use gossamer_server_access::access::teams::Role;
use gossamer_server_access::access::{Action, Missing, Principal};
use gossamer_server_api::api;
use gossamer_server_base::origins::shortened;
use gossamer_settings::Form;
use serde_json::{Map, Value, json};

use super::aspects::Aspect;
use super::draft::UNSET;
use super::formats::{Client, FormatPart};
use super::repositories::{Repository, format_values, is_of_format, parse_name};
use super::state::State;
use super::view::View;
use super::{Document, Error, Kind, Resources};

impl Resources {
    /// What the catalog and the files define, and the principal may see.
    pub async fn list(&self, principal: &Principal, kind: Kind) -> Result<Vec<Document>, Error> {
        self.require_reader(principal, kind).await?;
        let documents = self.read(|view| view.documents(kind)).await?;
        Ok(self.visible(principal, documents).await)
    }

    /// A resource does not exist for those who may not see it.
    pub async fn get(&self, principal: &Principal, kind: Kind, name: &str) -> Result<Document, Error> {
        self.require_reader(principal, kind).await?;
        let document = self.read(|view| view.document(kind, name)).await?;
        self.visible(principal, Vec::from_iter(document))
            .await
            .pop()
            .ok_or_else(|| Error::unknown(kind, name))
    }

    /// Like [`list`](Self::list), with what plugins keep themselves.
    pub async fn list_whole(&self, client: &dyn Client, kind: Kind) -> Result<Vec<Document>, Error> {
        let documents = self.list(client.principal(), kind).await?;
        if kind == Kind::Repository { self.with_formats(client, documents).await } else { Ok(documents) }
    }

    /// Like [`get`](Self::get), with what a plugin keeps itself. Every name has the settings of a repository.
    pub async fn get_whole(&self, client: &dyn Client, kind: Kind, name: &str) -> Result<Document, Error> {
        let principal = client.principal();
        if kind == Kind::Guard {
            if !self.may_see(principal, kind, name).await {
                return Err(Error::Forbidden(format!(
                    "{} may neither see nor change the guard of {}: name a team that you own, a pattern within it, or a repository that you may \
                     `configure`",
                    principal.name(),
                    gossamer_guards::Scope::of(name)
                )));
            }
            return self.whole_guard(client, name).await;
        } else if kind != Kind::Repository {
            return self.get(principal, kind, name).await;
        }
        self.check_repository_name(name)?;
        if !self.may_see(principal, kind, name).await {
            if is_wide(name) {
                return Err(Error::Forbidden(format!(
                    "{} may not see the rules of {}: name your team, or a pattern within it",
                    principal.name(),
                    gossamer_guards::Scope::of(name)
                )));
            }
            // Whoever imports or restores images must know their clean-up. A format tells its readers too.
            let mut shown = api::RepositoryResource::default();
            shown.name = name.to_owned();
            shown.keep = self.stored_repository(name).await?.keep;
            if shown.keep.is_some()
                && !is_of_format(name)
                && self.access.may_on_whole(principal, Action::Pull, &parse_name(name)?).await
            {
                return Ok(Document::Repository(Box::new(shown)));
            }
            return Err(Error::lacks_configure(&principal.name(), name));
        }
        Ok(Document::Repository(self.shown_repository(client, name).await?))
    }

    /// Every name has a guard, which may be empty.
    pub(super) async fn whole_guard(&self, client: &dyn Client, name: &str) -> Result<Document, Error> {
        let read = |view: View<'_>| {
            (view.document(Kind::Guard, name), view.state.entry(Kind::Guard, name).is_some())
        };
        let mut guard = match self.read(read).await? {
            (Some(Document::Guard(stored)), _) => stored,
            (_, true) => {
                return Err(Error::Conflict(
                    "a later release has stored this guard: upgrade the core".to_owned(),
                ));
            }
            (_, false) => Box::new(api::GuardResource {
                revision: Some(UNSET.to_owned()),
                ..api::GuardResource::empty(name)
            }),
        };
        guard.warnings = client.guard_warnings(&guard).await;
        Ok(Document::Guard(guard))
    }

    /// What the caller may see, in the form that [`apply`](Self::apply) takes.
    pub async fn export(&self, client: &dyn Client, stamp: Option<String>) -> Result<Value, Error> {
        self.require_reader(client.principal(), Kind::Team).await?;
        let all = self.read(|view| Kind::ALL.map(|kind| (kind, view.catalog_documents(kind)))).await?;
        let mut exported = Map::from_iter(stamp.map(|stamp| ("stamp".to_owned(), stamp.into())));
        for (kind, documents) in all {
            let mut documents = self.visible(client.principal(), documents).await;
            if kind == Kind::Repository {
                documents = self.with_formats(client, documents).await?;
            }
            if !documents.is_empty() {
                exported.insert(kind.plural(), documents.iter().map(Document::written).collect());
            }
        }
        Ok(exported.into())
    }

    pub(super) async fn read<T>(&self, read: impl FnOnce(View<'_>) -> T) -> Result<T, Error> {
        let state = self.refresh().await?;
        Ok(read(View { state: &state }))
    }
}

// === who sees what ===

impl Resources {
    async fn require_reader(&self, principal: &Principal, kind: Kind) -> Result<(), Error> {
        if kind == Kind::Plugin && !self.access.may_everywhere(principal, Action::Administer).await {
            return Err(Error::Forbidden(Missing::new(principal, Action::Administer, None).to_string()));
        }
        let is_for_observers = matches!(kind, Kind::User | Kind::Rule) || principal.is_anonymous();
        if is_for_observers && !self.access.may_observe(principal).await {
            return Err(Error::Forbidden(Missing::new(principal, Action::Administer, None).to_string()));
        }
        Ok(())
    }

    async fn visible(&self, principal: &Principal, documents: Vec<Document>) -> Vec<Document> {
        // Asking about each of many repositories takes most of an export's time.
        let sees_all_repositories = self.access.may_observe(principal).await;
        let mut visible = Vec::new();
        for document in documents {
            let (kind, name) = (document.kind(), document.name());
            if (kind == Kind::Repository && sees_all_repositories)
                || self.may_see(principal, kind, name).await
            {
                visible.push(document);
            }
        }
        visible
    }

    /// Leaves only who has changed what, where the principal may not see the resource itself.
    pub async fn hide_settings(&self, principal: &Principal, entries: &mut [api::ActivityEntry]) {
        for entry in entries {
            let Some((word, name)) = entry.resource.as_ref().and_then(|it| it.split_once('/')) else {
                continue;
            };
            if let Some(kind) = Kind::ALL.into_iter().find(|kind| kind.word() == word)
                && !self.may_see(principal, kind, name).await
            {
                entry.before = None;
                entry.after = None;
            }
        }
    }

    /// Observers see everything but webhooks, whose URLs may be all that their receivers ask for, and plugins, whose
    /// variables may have a proxy's password.
    async fn may_see(&self, principal: &Principal, kind: Kind, name: &str) -> bool {
        let role_in = |team| self.access.role_in(principal, team);
        if self.in_force().0.is_administered(kind, name) {
            return self.access.may_observe(principal).await;
        }
        let (kind, name) = kind.owner(name);
        match kind {
            Kind::Webhook => {
                name.split_once('/').is_some_and(|(team, _)| role_in(team) == Some(Role::Owner))
                    || self.access.may_everywhere(principal, Action::Administer).await
            }
            Kind::Plugin => self.access.may_everywhere(principal, Action::Administer).await,
            Kind::Team if role_in(name).is_some() => true,
            Kind::Repository
                if is_wide(name)
                    && kind
                        .team(name, &self.registry.team_shares())
                        .is_some_and(|team| self.access.role_in(principal, &team).is_some()) =>
            {
                true
            }
            Kind::Repository if self.rights_in(principal, name).await.may_configure => true,
            Kind::User | Kind::Rule | Kind::Team | Kind::Repository | Kind::Guard => {
                self.access.may_observe(principal).await
            }
        }
    }
}

// === repositories ===

impl Resources {
    /// Whether the catalog has settings of this repository.
    pub fn has_settings(&self, name: &str) -> bool {
        self.in_force().0.entry(Kind::Repository, name).is_some()
    }

    /// Settings for images called `npm/shop` would be a misunderstanding, unless they are older than that format.
    pub(super) fn check_repository_name(&self, name: &str) -> Result<(), Error> {
        if name == gossamer_guards::ALL_IMAGES {
            return Ok(());
        }
        // A pattern or a team is checked as the name of a repository that it could mean.
        let example = name.strip_prefix("team:").unwrap_or(name).replace("**", "a/a").replace('*', "a");
        parse_name(&example).map_err(|error| error.about(Kind::Repository, name))?;
        let formats = self.formats();
        let mut components = name.split('/');
        let first = components.next().unwrap_or_default();
        let second = components.next();
        if self.has_settings(name) {
            Ok(())
        } else if formats.contains(first) && second.is_some() {
            Err(Error::ShortName(name.to_owned()))
        } else if formats.contains(first) {
            Err(Error::invalid(format!(
                "{name} is a format: name one of its repositories, such as {name}/shop"
            )))
        } else if let Some(format) =
            second.filter(|it| first == "artifacts" && !it.contains('*') && !formats.contains(*it))
        {
            Err(Error::Unknown(format!("there is no format {format}: see `gossamer mesh plugins`")))
        } else {
            Ok(())
        }
    }

    /// Without what a plugin keeps itself.
    pub(super) async fn stored_repository(&self, name: &str) -> Result<Box<api::RepositoryResource>, Error> {
        Ok(self.refresh().await?.shown(name))
    }

    pub(super) async fn whole_repository(
        &self,
        client: &dyn Client,
        name: &str,
    ) -> Result<Box<api::RepositoryResource>, Error> {
        let state = self.refresh().await?;
        let mut document = state.shown(name);
        self.complete_repository(client, &state, &mut document).await?;
        Ok(document)
    }

    /// Returns what a plugin keeps itself.
    async fn complete_repository(
        &self,
        client: &dyn Client,
        state: &State,
        document: &mut api::RepositoryResource,
    ) -> Result<Option<FormatPart>, Error> {
        let name = document.name.clone();
        if !is_of_format(&name) {
            return Ok(None);
        } else if !self.has_settings_in_record(&name) {
            let part = FormatPart::read(client, parse_name(&name)?).await;
            let part = part.map_err(|error| error.about(Kind::Repository, &name))?;
            part.add_to(document);
            return Ok(Some(part));
        }
        let sections = state.sections(&name);
        if let Some(damage) = sections.damage() {
            return Err(Error::Conflict(damage).about(Kind::Repository, &name));
        } else if sections.content.is_none() {
            format_values(Form::of_content(&name), None).add_to(document);
        }
        self.hide_members(client.principal(), &mut document.settings).await;
        self.hide_paths(client.principal(), document).await?;
        Ok(None)
    }

    /// The path of an upstream's URL may have a token, which observers must not read.
    async fn hide_paths(
        &self,
        principal: &Principal,
        document: &mut api::RepositoryResource,
    ) -> Result<(), Error> {
        let url = document.upstream.as_ref().map_or("", |upstream| &upstream.url);
        let settings = json!(document.settings).to_string();
        let [short_url, short_settings] = [url, &settings].map(|text| shortened(text).into_owned());
        if (short_url == url && short_settings == settings)
            || self
                .access
                .require_configure(principal, Action::Update, &parse_name(&document.name)?)
                .await
                .is_ok()
        {
            return Ok(());
        }
        document.settings = serde_json::from_str(&short_settings).map_err(Error::invalid)?;
        if let Some(upstream) = &mut document.upstream {
            upstream.url = short_url;
        }
        Ok(())
    }

    /// Like [`whole_repository`](Self::whole_repository), with what it inherits.
    pub(super) async fn shown_repository(
        &self,
        client: &dyn Client,
        name: &str,
    ) -> Result<Box<api::RepositoryResource>, Error> {
        let state = self.refresh().await?;
        let mut document = state.shown(name);
        let part = self.complete_repository(client, &state, &mut document).await?;
        if is_wide(name) {
            return Ok(document);
        }
        let is_group = state.layout.group(name).is_some() || state.layout.group_of(name).is_some();
        let keeps_by = match part {
            Some(part) => part.keeps_by,
            None if is_of_format(name) => self.keeps_by(client, name).await?,
            None if document.keep.is_some() || is_group || self.is_snapshot(name).await? => None,
            None => state.wide_keep_rules().inherited(name).map(|(from, _)| from.to_owned()),
        };
        document.inherited = state.inherited(name, keeps_by.as_deref());
        Ok(document)
    }

    /// Fails if any settings are not known, since a list without them would have `apply` reset them.
    async fn with_formats(&self, client: &dyn Client, stored: Vec<Document>) -> Result<Vec<Document>, Error> {
        let state = self.in_force().0;
        let with_settings = self.set_in_formats(&state).await?;
        let mut documents = BTreeMap::new();
        for document in stored {
            let Document::Repository(document) = document else { continue };
            let has_more = state.repository(&document.name).is_none_or(Repository::has_more_than_sections);
            if has_more || with_settings.contains(&document.name) {
                documents.insert(document.name.clone(), document);
            }
        }
        // These may say nothing so far.
        let damaged = state.repositories_with(Aspect::Damaged).map(|(name, _)| name);
        let of_plugins =
            with_settings.iter().map(String::as_str).filter(|name| !self.has_settings_in_record(name));
        for name in damaged.filter(|name| with_settings.contains(*name)).chain(of_plugins).collect::<Vec<_>>()
        {
            if self.may_see(client.principal(), Kind::Repository, name).await {
                documents.insert(name.to_owned(), state.shown(name));
            }
        }
        let mut whole = Vec::new();
        for mut document in documents.into_values() {
            self.complete_repository(client, &state, &mut document).await?;
            whole.push(Document::Repository(document));
        }
        whole.retain(|document| !document.is_only_name());
        Ok(whole)
    }

    /// The repositories of installed formats that have settings, in their records or in a part. Those of a snapshot never
    /// change, and are left out.
    pub(super) async fn set_in_formats(&self, state: &State) -> Result<BTreeSet<String>, Error> {
        let formats = self.formats();
        let mut names = BTreeSet::new();
        let mut snapshots = BTreeSet::new();
        let mut after = String::new();
        loop {
            let rows = self.registry.repository_rows("artifacts/".to_owned(), after).await?;
            let Some(last) = rows.last() else { return Ok(&names - &snapshots) };
            after = last.name.to_string();
            for stored in rows.iter().map(|row| &row.name) {
                let Some((repository, part)) = stored.as_str().rsplit_once('/') else { continue };
                let is_known = stored.plugin().is_some_and(|format| formats.contains(format.as_str()));
                let is_declared = || {
                    self.access.part(stored).and_then(|part| Some(part.settings()?.0)).as_ref()
                        == Some(stored)
                };
                if part == "gossamer.snapshot" {
                    snapshots.insert(repository.to_owned());
                } else if is_known
                    && (!state.sections(repository).is_empty() || is_declared())
                    && parse_name(repository).is_ok()
                {
                    names.insert(repository.to_owned());
                }
            }
        }
    }
}
