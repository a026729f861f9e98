//! The clean-up of images, patterns and teams: who may set it, and its trial on every way by which it is saved.

use std::sync::Arc;

use gossamer_events::snapshot_marks_of_any;
use gossamer_oci::RepositoryName;
use gossamer_registry::Page;
use gossamer_registry::clean_up::{Cleaned, KeepRules, is_wide};
use gossamer_server_access::access::{Action, Principal};
use gossamer_server_api::api;

use super::draft::{Caller, Draft};
use super::patterns::{literal_start, require_origins};
use super::{Error, Kind, Request, Resources};

impl Resources {
    /// What the rule with this name would delete. Fails if it cannot work, or would delete what `by` may not.
    pub async fn try_keep(&self, by: &Principal, name: &str, mut rules: KeepRules) -> Result<Cleaned, Error> {
        let deletes = rules.named(name).is_some_and(|rule| !rule.keeps_all());
        if deletes && rules.forbids_deletes {
            return Err(Error::Conflict("deletes are turned off: see `registry.deletes`".to_owned()));
        } else if deletes && self.is_snapshot(name).await? {
            return Err(Error::Conflict(format!("{name} is a snapshot, and keeps all that it has")));
        }
        let example = if is_wide(name) { format!("{}0", literal_start(name)) } else { name.to_owned() };
        let stored = self.stored_repository(name).await?.keep;
        if let Some(group) = self.in_force().layout().group_of(&example)
            && deletes
            && rules.named(name) != stored.as_ref()
        {
            return Err(Error::invalid(format!(
                "the group {group} stores no images: give its members a clean-up"
            )));
        }
        if let Some(rule) = rules.wide.get(name).filter(|rule| stored.as_ref() != Some(rule)) {
            require_origins(name, rule)?;
        }
        rules.teams = Arc::new(self.in_force().0.shares());
        let cleaned = self.registry.clean_up(name, rules, true).await?;
        if self.access.may_everywhere(by, Action::Administer).await {
            return Ok(cleaned);
        }
        for image in cleaned.deleted.iter().chain(&cleaned.waiting).filter(|image| !image.contains('@')) {
            let (repository, tag) = image.rsplit_once(':').unwrap_or_default();
            let repository = repository.parse().map_err(Error::invalid)?;
            if !self
                .access
                .may_tag(by, Action::Delete, &repository, &tag.parse().map_err(Error::invalid)?)
                .await
            {
                return Err(Error::Forbidden(format!(
                    "{} may not delete {image}: protect it in the rule",
                    by.name()
                )));
            }
        }
        Ok(cleaned)
    }

    /// Fails unless `by` may set the rule of this pattern or team.
    pub async fn require_wide_keeper(&self, by: &Principal, name: &str) -> Result<(), Error> {
        self.check_repository_name(name)?;
        let request = Request { is_dry_run: true, ..Request::of(by) };
        let check = |draft: &mut Draft<'_>, caller: &Caller<'_>| {
            draft.require_writer(caller, Kind::Repository, name)?;
            draft.require_team_of(name)
        };
        self.change(request, &check).await.map(drop)
    }

    /// Sentences for the plan of a change, if its rule deletes anything.
    pub(super) async fn notes_on_keep(
        &self,
        by: &Principal,
        wanted: &api::RepositoryResource,
    ) -> Result<Vec<String>, Error> {
        let name = wanted.name.as_str();
        let mut rules = self.in_force().keep_rules();
        rules.set(name, wanted.keep.clone().unwrap_or_default());
        rules.caches.extend(wanted.upstream.as_ref().map(|_| wanted.name.clone()));
        let Cleaned { deleted, waiting, unlisted, of_formats, .. } = self.try_keep(by, name, rules).await?;
        let count = (deleted.len() + waiting.len()) as u64 + unlisted;
        let mut notes =
            Vec::from_iter((count > 0).then(|| format!("the clean-up of {name} deletes {count} tags")));
        notes.extend((!of_formats.is_empty()).then(|| {
            let count = of_formats.len();
            format!("the clean-up of {name} also deletes in {count} repositories of formats, unless they have their own")
        }));
        Ok(notes)
    }

    pub async fn is_snapshot(&self, name: &str) -> Result<bool, Error> {
        let marks = name.parse::<RepositoryName>().ok().and_then(|name| snapshot_marks_of_any(&name));
        let Some(marks) = marks else { return Ok(false) };
        match self.registry.tag_digests(&marks, &Page { after: None, limit: Some(1) }).await {
            Err(gossamer_registry::Error::NameUnknown(_)) => Ok(false),
            tags => Ok(!tags?.is_empty()),
        }
    }
}
