//! Writes resources: formats check what concerns them, and then one transaction stores all of them.
//!
//! Only a plugin that keeps its own settings is written to afterwards.

use gossamer_server_api::api;
use gossamer_settings::MirrorKind;

use super::Committed;
use super::applying::Applying;
use super::draft::{Caller, Draft};
use super::formats::{Client, FormatChange, FormatPart};
use super::mirrors::Knowledge;
use super::planning::{Planning, SectionChange};
use super::repositories::{is_of_format, parse_name};
use super::state::State;
use super::users::Passwords;
use super::webhooks::has_secret_url;
use super::{Document, Error, Kind, Request, Resources, migrations};

/// How a repository's settings are written.
#[derive(Clone, Copy, Debug, Default)]
pub struct PutOptions {
    /// A format's repository exists afterwards.
    pub create: bool,
    /// A repository with content may become a mirror.
    pub force: bool,
}

#[derive(Clone, Copy)]
pub(super) enum Writing<'a> {
    Put(PutOptions),
    Apply(&'a Applying<'a>),
}

/// What the formats have accepted of a write.
#[derive(Default)]
struct Plan {
    sections: Vec<SectionChange>,
    /// For the plugins that keep their own settings, each also as a change of the whole resource.
    of_plugins: Vec<(FormatChange, api::ResourceChange)>,
    notes: Vec<String>,
}

impl Resources {
    pub(super) async fn write(
        &self,
        client: &dyn Client,
        wanted: &[Document],
        writing: Writing<'_>,
    ) -> Result<api::ResourceChanges, Error> {
        let wanted = self.with_blocked_digests(wanted, writing).await?;
        let wanted = wanted.as_slice();
        self.store_keys_for_urls(wanted).await?;
        let caches = self.caches_around(client, wanted).await?;
        let edit = |draft: &mut Draft<'_>, caller: &Caller<'_>| {
            match writing {
                Writing::Put(_) => {
                    wanted.iter().try_for_each(|it| draft.put(caller, it, Passwords::Replace))?
                }
                Writing::Apply(applying) => draft.apply(caller, wanted, &applying.pruned)?,
            }
            draft.refuse_new_omissions(&caches)
        };
        let applying = if let Writing::Apply(applying) = writing { Some(applying) } else { None };
        let is_dry_run = applying.is_some_and(|applying| applying.is_dry_run);
        let mut request = Request { is_dry_run, wanted, ..Request::of(client.principal()) };
        let repositories: Vec<_> = wanted.iter().filter_map(Document::as_repository).collect();
        let guards: Vec<_> = wanted.iter().filter_map(Document::as_guard).collect();
        let mut tried = api::ResourceChanges::default();
        if !repositories.is_empty() || !guards.is_empty() || applying.is_some() {
            repositories.iter().try_for_each(|it| self.check_repository_name(&it.name))?;
            // No format is asked for a caller who lacks a right.
            tried = self.change(Request { is_dry_run: true, ..request }, &edit).await?;
        }
        for guard in &guards {
            client.check_guard(guard).await.map_err(|error| error.about(Kind::Guard, &guard.name))?;
        }
        let mut plan = Plan::default();
        let state = self.refresh().await?;
        for repository in repositories {
            let planned = self.plan((client, &state), repository, writing, &mut plan).await;
            planned.map_err(|error| error.about(Kind::Repository, &repository.name))?;
        }
        let edit = |draft: &mut Draft<'_>, caller: &Caller<'_>| {
            edit(draft, caller)?;
            draft.put_checked(caller, &plan.sections)
        };
        let mut checked = None;
        if let Some(applying) = applying {
            if !plan.sections.is_empty() {
                tried = self.change(Request { is_dry_run: true, ..request }, &edit).await?;
            }
            let mut whole = tried.clone();
            self.hide_members_in(client.principal(), &mut whole.changes).await;
            plan.of_plugins.iter().for_each(|(_, described)| add_to_report(&mut whole, described.clone()));
            checked =
                Some(self.check_undoing(applying, wanted, &whole.changes, &client.principal().name()).await?);
            request.planned = Some(&tried.changes);
        }
        if !is_dry_run {
            self.record_names_of_leaving_members(client, &tried).await?;
        }
        let committed = self.commit(request, &edit).await?;
        let mut report = self.complete(client, committed, plan, is_dry_run).await?;
        for guard in guards {
            report.notes.extend(client.guard_warnings(guard).await);
        }
        if let Some((applying, checked)) = applying.zip(checked) {
            if let Some(entry) = checked.applied.filter(|_| !is_dry_run) {
                self.record_applied(applying, entry).await;
            }
            report.undone = checked.undone;
        }
        Ok(report)
    }

    /// What follows the transaction.
    async fn complete(
        &self,
        client: &dyn Client,
        Committed { mut report, sections }: Committed,
        plan: Plan,
        is_dry_run: bool,
    ) -> Result<api::ResourceChanges, Error> {
        self.hide_members_in(client.principal(), &mut report.changes).await;
        report.notes.extend(plan.notes);
        if !is_dry_run {
            report.notes.extend(plan.sections.into_iter().flat_map(|change| change.warnings));
        }
        report.notes.extend(self.settle(client, &sections).await);
        let mut has_changed = !report.changes.is_empty();
        for (change, described) in plan.of_plugins {
            if !is_dry_run {
                let made = change.make(client, &mut has_changed).await;
                match made.map_err(|error| error.about(Kind::Repository, change.before.name())) {
                    Ok(warnings) => report.notes.extend(warnings),
                    Err(error) if has_changed => return Err(Error::Partial(Box::new(error))),
                    Err(error) => return Err(error),
                }
            }
            add_to_report(&mut report, described);
        }
        Ok(report)
    }

    async fn store_keys_for_urls(&self, wanted: &[Document]) -> Result<(), Error> {
        let is_needed =
            wanted.iter().any(|it| matches!(it, Document::Webhook(webhook) if has_secret_url(webhook)));
        if is_needed { self.store_keys().await } else { Ok(()) }
    }

    /// Adds what is to become of one repository besides what the draft decides.
    async fn plan(
        &self,
        (client, state): (&dyn Client, &State),
        wanted: &api::RepositoryResource,
        writing: Writing<'_>,
        plan: &mut Plan,
    ) -> Result<(), Error> {
        let name = wanted.name.as_str();
        if !is_of_format(name) {
            plan.notes.extend(self.notes_on_images(client, wanted, &state.shown(name)).await?);
            return Ok(());
        }
        let (mut options, applying) = match writing {
            Writing::Put(options) => (options, None),
            Writing::Apply(applying) => (PutOptions::default(), Some(applying)),
        };
        if options.force && MirrorKind::of(name).is_none() {
            return Err(Error::invalid("only yum, ostree and mirror take --force"));
        }
        options.create = options.create && !self.has_parts(name).await?;
        let knowledge = match applying {
            _ if wanted.revision.as_ref().is_some_and(|revision| !revision.is_empty()) => Knowledge::Present,
            Some(applying) if migrations::is_complete(applying.stamp.as_ref()) => Knowledge::Exported,
            Some(_) | None => Knowledge::Unknown,
        };
        if self.has_settings_in_record(name) {
            let is_dry_run = applying.is_some_and(|applying| applying.is_dry_run);
            let planning = Planning { client, state, wanted, knowledge, options, is_dry_run };
            plan.sections.extend(self.plan_sections(planning, &mut plan.notes).await?);
            return Ok(());
        }
        let part = FormatPart::read(client, parse_name(name)?).await?;
        let expected = wanted.revision.as_ref().and_then(|revision| revision.split_once('.'));
        if expected.is_some_and(|(_, expected)| expected != part.revision()) {
            return Err(Error::outdated(Kind::Repository, name));
        }
        let settings = part.wanted_settings(wanted, knowledge)?;
        let mut change = part.plan(client, wanted, settings, &mut plan.notes).await?;
        change.creates = options.create && change.before.is_writable();
        if change.creates || !change.is_empty() {
            let described = describe(&change, state.shown(name), Box::new(wanted.clone()));
            plan.of_plugins.push((change, described));
        }
        Ok(())
    }

    /// Also for a pattern or a team.
    async fn notes_on_images(
        &self,
        client: &dyn Client,
        wanted: &api::RepositoryResource,
        stored: &api::RepositoryResource,
    ) -> Result<Vec<String>, Error> {
        if wanted.upstream.is_some() && stored.upstream.is_none() {
            self.check_new_cache(&wanted.name).await?;
        }
        let mut notes = Vec::new();
        notes.extend(self.note_on_opened(wanted, stored).await?);
        notes.extend(self.plan_images(client.principal(), wanted, stored).await?);
        if wanted.keep != stored.keep || wanted.upstream.is_some() != stored.upstream.is_some() {
            notes.extend(self.notes_on_keep(client.principal(), wanted).await?);
        }
        Ok(notes)
    }

    /// Whether a format's repository exists. The parts of repositories below it do not count.
    pub(super) async fn has_parts(&self, name: &str) -> Result<bool, Error> {
        let mut after = String::new();
        loop {
            let rows = self.registry.repository_rows(format!("{name}/"), after).await?;
            let Some(last) = rows.last() else { return Ok(false) };
            if rows
                .iter()
                .any(|row| row.name.as_str().rsplit_once('/').is_some_and(|(owner, _)| owner == name))
            {
                return Ok(true);
            }
            after = last.name.to_string();
        }
    }

    /// A cache evicts what is below its prefix. What an earlier cache has left there is known by that one's notes.
    async fn check_new_cache(&self, prefix: &str) -> Result<(), Error> {
        let below = self.registry.repository_rows(format!("{prefix}/"), String::new()).await?;
        let notes = self.registry.repository_rows(format!("{prefix}/gossamer.cache"), String::new()).await?;
        let similar = self.registry.repository_rows(prefix.to_owned(), String::new()).await?;
        let namesake = similar.iter().find(|row| row.name.as_str() == prefix);
        match below.first().filter(|_| notes.is_empty()).or(namesake) {
            Some(row) => {
                Err(Error::Conflict(format!("a cache would replace {}: choose another name", row.name)))
            }
            None => Ok(()),
        }
    }
}

fn describe(
    change: &FormatChange,
    mut before: Box<api::RepositoryResource>,
    mut after: Box<api::RepositoryResource>,
) -> api::ResourceChange {
    change.before.add_to(&mut before);
    change.after.add_to(&mut after);
    for upstream in after.upstream.iter_mut().chain(&mut after.logins) {
        upstream.secret = None;
        upstream.client_key = None;
    }
    let written = |it| Some(Document::Repository(it)).filter(|it| !it.is_only_name()).map(|it| it.written());
    let mut described = api::ResourceChange::default();
    described.kind = Kind::Repository.word().to_owned();
    described.name = change.before.name().to_owned();
    described.before = written(before);
    described.after = written(after);
    let action = match (&described.before, &described.after) {
        (None, _) => "create",
        (_, None) => "delete",
        (Some(_), Some(_)) => "change",
    };
    described.action = action.to_owned();
    described
}

/// It takes the place of the catalog's part of the same change.
fn add_to_report(report: &mut api::ResourceChanges, whole: api::ResourceChange) {
    report.changes.retain(|change| change.kind != whole.kind || change.name != whole.name);
    report.changes.push(whole);
}
