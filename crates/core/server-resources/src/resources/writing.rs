//! Writes resources to the catalog and to formats. Both check all of them before either stores anything.

use gossamer_server_api::api;

use super::applying::Applying;
use super::draft::{Caller, Draft};
use super::formats::{Client, FormatChange, FormatPart};
use super::mirrors::Knowledge;
use super::repositories::{is_of_format, parse_name};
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
        let mut planned = Vec::new();
        let mut notes = Vec::new();
        for repository in repositories {
            let plan = self.plan(client, repository, writing, &mut notes).await;
            planned.extend(plan.map_err(|error| error.about(Kind::Repository, &repository.name))?);
        }
        let mut checked = None;
        if let Some(applying) = applying {
            let mut whole = tried.clone();
            planned.iter().for_each(|(_, described)| add_to_report(&mut whole, described.clone()));
            checked =
                Some(self.check_undoing(applying, wanted, &whole.changes, &client.principal().name()).await?);
            request.planned = Some(&tried.changes);
        }
        if !is_dry_run {
            self.record_names_of_leaving_members(client, &tried).await?;
        }
        // The catalog comes first, because a format needs the leave to reach its upstream.
        let mut report = self.change(request, &edit).await?;
        report.notes.extend(notes);
        for guard in guards {
            report.notes.extend(client.guard_warnings(guard).await);
        }
        let mut has_changed = !report.changes.is_empty();
        for (change, described) in planned {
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
        if let Some((applying, checked)) = applying.zip(checked) {
            if let Some(entry) = checked.applied.filter(|_| !is_dry_run) {
                self.record_applied(applying, entry).await;
            }
            report.undone = checked.undone;
        }
        Ok(report)
    }

    async fn store_keys_for_urls(&self, wanted: &[Document]) -> Result<(), Error> {
        let is_needed =
            wanted.iter().any(|it| matches!(it, Document::Webhook(webhook) if has_secret_url(webhook)));
        if is_needed { self.store_keys().await } else { Ok(()) }
    }

    /// What the repository's format would change, and that change as a part of the whole resource.
    async fn plan(
        &self,
        client: &dyn Client,
        wanted: &api::RepositoryResource,
        writing: Writing<'_>,
        notes: &mut Vec<String>,
    ) -> Result<Option<(FormatChange, api::ResourceChange)>, Error> {
        let stored = self.stored_repository(&wanted.name).await?;
        if !is_of_format(&wanted.name) {
            if wanted.upstream.is_some() && stored.upstream.is_none() {
                self.check_new_cache(&wanted.name).await?;
            }
            notes.extend(self.note_on_opened(wanted, &stored).await?);
            notes.extend(self.plan_images(client.principal(), wanted, &stored).await?);
            if wanted.keep != stored.keep || wanted.upstream.is_some() != stored.upstream.is_some() {
                notes.extend(self.notes_on_keep(client.principal(), wanted).await?);
            }
            return Ok(None);
        }
        let force = matches!(writing, Writing::Put(PutOptions { force: true, .. }));
        let part = FormatPart::read_forcing(client, parse_name(&wanted.name)?, force).await?;
        let expected = wanted.revision.as_ref().and_then(|revision| revision.split_once('.'));
        if expected.is_some_and(|(_, expected)| expected != part.revision()) {
            return Err(Error::outdated(Kind::Repository, &wanted.name));
        }
        let knowledge = match writing {
            _ if expected.is_some() => Knowledge::Present,
            Writing::Apply(applying) if migrations::is_complete(applying.stamp.as_ref()) => {
                Knowledge::Exported
            }
            Writing::Put(_) | Writing::Apply(_) => Knowledge::Unknown,
        };
        let login = stored.upstream.as_ref().map(|it| it.url.as_str());
        let settings = part.wanted_settings(wanted, login, knowledge, notes)?;
        let mut change = part.plan(client, wanted, settings, notes).await?;
        change.creates = matches!(writing, Writing::Put(PutOptions { create: true, .. }))
            && change.before.is_writable()
            && !self.has_parts(&wanted.name).await?;
        let described = describe(&change, stored, Box::new(wanted.clone()));
        Ok((change.creates || !change.is_empty()).then_some((change, described)))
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
