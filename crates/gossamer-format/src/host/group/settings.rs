//! Checks the settings of a group, and keeps the names of its members from those who may not read them.

use std::collections::BTreeSet;
use std::sync::Arc;

use gossamer_sdk::files::calls::Survey;
use gossamer_sdk::lifecycle::Grouping;
use gossamer_settings::Selection;

use super::{Group, MEMBERS_MAX, short};
use crate::host::settings::Settings;
use crate::host::store::Repository;
use crate::host::{Hosting, Shared};
use crate::{Error, Result, rules};

impl Shared {
    pub(super) fn member(&self, name: &str) -> Result<Repository> {
        let format = self.name;
        let invalid =
            |_| Error::invalid(format!("{name:?} is no repository of this format, such as {format}/team"));
        self.repository(&format!("artifacts/{name}")).map_err(invalid)
    }

    pub(in crate::host) async fn grouping(&self, repository: &Repository) -> Result<Grouping> {
        let settings = self.settings(repository).await?;
        Ok(if settings.includes.is_empty() {
            Grouping::NoGroup
        } else if settings.upstream.is_none() && self.own_names(repository).await?.is_empty() {
            Grouping::OnlyMembers
        } else {
            Grouping::AlsoMembers
        })
    }

    /// The settings as the caller may see them.
    pub(in crate::host) async fn shown(&self, mut settings: Settings) -> Result<Settings> {
        let hidden = self.unreadable(&mut settings).await?;
        settings.hide(&hidden);
        Ok(settings)
    }

    async fn unreadable(&self, settings: &mut Settings) -> Result<BTreeSet<String>> {
        let members: BTreeSet<_> =
            settings.selections().filter_map(|it| self.member(&it.repository).ok()).collect();
        self.unreadable_among(&members).await
    }

    pub(super) async fn unreadable_among(&self, members: &BTreeSet<Repository>) -> Result<BTreeSet<String>> {
        let repositories = members.iter().map(|member| self.own_part(member, "")).collect::<Result<_>>()?;
        let surveyed = self.context.registry.survey(&Survey { repositories, packages: Vec::new() }).await?;
        let hidden = members.iter().zip(surveyed).filter(|(_, answer)| !answer.may_pull);
        Ok(hidden.map(|(member, _)| short(member).to_owned()).collect())
    }

    /// Completes and checks what new settings say about members.
    pub(in crate::host) async fn with_members(
        self: &Arc<Self>,
        repository: &Repository,
        mut new: Settings,
    ) -> Result<Settings> {
        let has_packages = !matches!(self.hosting, Hosting::Files);
        if (!has_packages && new.hiding_uploads.is_some())
            || (new.selections().next().is_some()
                && (!has_packages || self.description.signs_indexes_together))
        {
            return Err(Error::invalid(format!(
                "a repository of the format {} cannot be a group",
                self.name
            )));
        }
        if new.selections().next().is_none() {
            return Ok(new);
        }
        // New settings may be there to replace unreadable ones.
        let mut stored = self.settings(repository).await.unwrap_or_default();
        let hidden = self.unreadable(&mut stored).await?;
        new.restore_hidden(stored.clone(), &hidden).map_err(Error::invalid)?;
        for selection in new.selections() {
            let typed = selection.repository.trim().trim_matches('/');
            selection.repository =
                short(&self.member(typed.strip_prefix("artifacts/").unwrap_or(typed))?).to_owned();
        }
        check(&mut new).and_then(|()| check_effect(&new, &stored)).map_err(Error::invalid)?;
        Group::read(self, repository, Arc::new(new.clone())).await?.check_members(&stored).await?;
        Ok(new)
    }
}

impl Group {
    async fn check_members(&self, stored: &Settings) -> Result<()> {
        let readable = self.readable(&self.survey("", false).await?);
        for inclusion in
            self.settings.includes.iter().filter(|inclusion| !stored.includes.contains(inclusion))
        {
            let name = &inclusion.repository;
            let mut within = self
                .members
                .iter()
                .filter(|member| member.path().nth(1).is_some_and(|step| short(&step.repository) == name));
            if !within.all(|member| readable.contains(&member)) {
                return Err(Error::new(
                    403,
                    format!("to include {name}, you need the right pull on it, and on all that it includes"),
                ));
            }
        }
        if let Some(circle) = &self.circle {
            let circle =
                if readable.len() == self.members.len() { circle } else { "a member includes itself" };
            return Err(Error::invalid(format!("groups cannot form a circle: {circle}")));
        }
        let is_member = |it: &&Selection| {
            readable.iter().any(|member| member.name() == it.repository)
                || (stored.assigned.contains(it)
                    && self.members.iter().any(|member| member.name() == it.repository))
        };
        match self.settings.assigned.iter().find(|assignment| !is_member(assignment)) {
            Some(stray) => Err(Error::invalid(format!(
                "names are assigned to {}, which is no member of the group: take that back with --remove --assign",
                stray.repository
            ))),
            None => Ok(()),
        }
    }
}

fn check(settings: &mut Settings) -> Result<(), String> {
    // After its last member has gone, a repository can still assign names to its own upstream.
    if settings.includes.is_empty() && (settings.upstream.is_none() || settings.upload_to.is_some()) {
        return Err("the settings assigned and upload_to need a member: add --include".into());
    }
    if settings.includes.len().max(settings.assigned.len()) >= MEMBERS_MAX {
        return Err(format!("a group has fewer than {MEMBERS_MAX} members"));
    }
    for Selection { repository, names } in settings.selections() {
        rules::check_patterns(repository, names)?;
        if let Some(name) = names.iter().find(|name| rules::split_version(name).1.is_some()) {
            return Err(format!("{name:?} has a version, but only whole packages are included or assigned"));
        }
    }
    let mut members = BTreeSet::new();
    if let Some(Selection { repository, .. }) =
        settings.includes.iter().find(|it| !members.insert(&it.repository))
    {
        return Err(format!("{repository} is included twice: write {repository}=PATTERN,PATTERN"));
    }
    if let Some(Selection { repository, .. }) = settings.assigned.iter().find(|it| it.names.is_empty()) {
        return Err(format!("say what is assigned: write {repository}=NAME"));
    }
    if settings.upload_to.as_ref().is_some_and(|it| !it.names.is_empty() || !members.contains(&it.repository))
    {
        return Err(
            "upload_to must be a repository that the group itself includes; --no-upload-to resets it".into(),
        );
    }
    Ok(())
}

/// Refuses new values that only a member's upstream could use.
fn check_effect(new: &Settings, stored: &Settings) -> Result<(), String> {
    let grows = |new: &[String], stored: &[String]| new.iter().any(|one| !stored.contains(one));
    let idle = [
        ("--refresh", new.refresh_seconds != stored.refresh_seconds),
        ("--checksum-exception", grows(&new.checksum_exceptions, &stored.checksum_exceptions)),
        ("--relist", grows(&new.relisted, &stored.relisted)),
        (
            "--age-exception",
            new.minimum_age_seconds == 0 && grows(&new.age_exceptions, &stored.age_exceptions),
        ),
    ];
    match idle.iter().find(|(_, is_set)| *is_set && new.upstream.is_none()) {
        Some((flag, _)) => {
            Err(format!("{flag} has no effect in this group: set it on the member that has the upstream"))
        }
        None => Ok(()),
    }
}
