//! Reads resources for the admin API, and decides who may see which.

use std::collections::BTreeSet;

use gossamer_registry::clean_up::is_wide;
use gossamer_server_access::access::teams::Role;
use gossamer_server_access::access::{Action, Missing, Principal};
use gossamer_server_api::api;
use gossamer_settings::MirrorKind;
use serde_json::{Map, Value};

use super::draft::UNSET;
use super::formats::{Client, FormatPart};
use super::repositories::{Repository, is_of_format, parse_name};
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

    /// Like [`list`](Self::list), with what formats keep.
    pub async fn list_whole(&self, client: &dyn Client, kind: Kind) -> Result<Vec<Document>, Error> {
        let documents = self.list(client.principal(), kind).await?;
        if kind == Kind::Repository { self.with_formats(client, documents).await } else { Ok(documents) }
    }

    /// Like [`get`](Self::get), with what a format keeps. Every name has the settings of a repository.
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
        let mut visible = Vec::new();
        for document in documents {
            if self.may_see(principal, document.kind(), document.name()).await {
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

    /// Without what its format keeps.
    pub(super) async fn stored_repository(&self, name: &str) -> Result<Box<api::RepositoryResource>, Error> {
        match self.read(|view| view.document(Kind::Repository, name)).await? {
            Some(Document::Repository(stored)) => Ok(stored),
            Some(_) | None => Ok(Box::new(Repository::default().document(name, Some(UNSET.to_owned())))),
        }
    }

    pub(super) async fn whole_repository(
        &self,
        client: &dyn Client,
        name: &str,
    ) -> Result<Box<api::RepositoryResource>, Error> {
        Ok(self.with_format_part(client, name).await?.0)
    }

    async fn with_format_part(
        &self,
        client: &dyn Client,
        name: &str,
    ) -> Result<(Box<api::RepositoryResource>, Option<FormatPart>), Error> {
        let mut document = self.stored_repository(name).await?;
        if !is_of_format(name) {
            return Ok((document, None));
        }
        let part = FormatPart::read(client, parse_name(name)?).await;
        let part = part.map_err(|error| error.about(Kind::Repository, name))?;
        part.add_to(&mut document);
        Ok((document, Some(part)))
    }

    /// Like [`whole_repository`](Self::whole_repository), with what it inherits.
    pub(super) async fn shown_repository(
        &self,
        client: &dyn Client,
        name: &str,
    ) -> Result<Box<api::RepositoryResource>, Error> {
        let (mut document, part) = self.with_format_part(client, name).await?;
        if is_wide(name) {
            return Ok(document);
        }
        let state = self.in_force().0;
        let is_group = state.layout.group(name).is_some() || state.layout.group_of(name).is_some();
        let keeps_by = match part {
            Some(part) => part.keeps_by,
            None if document.keep.is_some() || is_group || self.is_snapshot(name).await? => None,
            None => state.wide_keep_rules().inherited(name).map(|(from, _)| from.to_owned()),
        };
        document.inherited = state.inherited(name, keeps_by.as_deref());
        Ok(document)
    }

    /// Fails if a format is down, since a list without its repositories would have `apply --prune` reset them.
    async fn with_formats(&self, client: &dyn Client, stored: Vec<Document>) -> Result<Vec<Document>, Error> {
        let mut names: BTreeSet<_> = stored.iter().map(|document| document.name().to_owned()).collect();
        for name in self.set_in_formats().await? {
            if self.may_see(client.principal(), Kind::Repository, &name).await {
                names.insert(name);
            }
        }
        let mut documents = Vec::new();
        for name in names {
            documents.push(Document::Repository(self.whole_repository(client, &name).await?));
        }
        documents.retain(|document| !document.is_only_name());
        Ok(documents)
    }

    /// The repositories that have a part in which formats keep settings. Those of a snapshot never change.
    pub(super) async fn set_in_formats(&self) -> Result<BTreeSet<String>, Error> {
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
                let declared = self.access.part(stored).and_then(|part| Some(part.settings()?.0));
                let is_known = stored.plugin().is_some_and(|format| formats.contains(format.as_str()));
                let has_properties = MirrorKind::of(repository).is_some_and(|kind| kind.part() == part);
                let has_settings =
                    part == "gossamer.retention" || has_properties || declared.as_ref() == Some(stored);
                if part == "gossamer.snapshot" {
                    snapshots.insert(repository.to_owned());
                } else if is_known && has_settings && parse_name(repository).is_ok() {
                    names.insert(repository.to_owned());
                }
            }
        }
    }
}
