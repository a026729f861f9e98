//! Tries the clean-up of images, on every way by which it is saved.

use gossamer_events::snapshot_marks_of_any;
use gossamer_oci::RepositoryName;
use gossamer_registry::Page;
use gossamer_registry::clean_up::{Cleaned, KeepRules};
use gossamer_server_access::access::{Action, Principal};
use gossamer_server_api::api;

use super::repositories::parse_name;
use super::{Error, Resources};

impl Resources {
    /// What the rule with this name would delete. Fails if it cannot work, or would delete what `by` may not.
    pub async fn try_keep(
        &self,
        by: &Principal,
        name: &RepositoryName,
        rules: KeepRules,
    ) -> Result<Cleaned, Error> {
        let deletes = rules.by_name.get(name.as_str()).is_some_and(|rule| !rule.keeps_all());
        if deletes && self.in_force().0.defined.forbids_deletes {
            return Err(Error::Conflict("deletes are turned off: see `registry.deletes`".to_owned()));
        } else if deletes && self.is_snapshot(name).await? {
            return Err(Error::Conflict(format!("{name} is a snapshot, and keeps all that it has")));
        }
        let cleaned = self.registry.clean_up(name, rules, true).await?;
        if self.access.may_everywhere(by, Action::Administer).await {
            return Ok(cleaned);
        }
        // Only administrators have rules that reach below their name.
        for image in cleaned.deleted.iter().chain(&cleaned.waiting) {
            let tag = image.rsplit(':').next().unwrap_or_default().parse().map_err(Error::invalid)?;
            if !self.access.may_tag(by, Action::Delete, name, &tag).await {
                return Err(Error::Forbidden(format!(
                    "{} may not delete {image}: protect it in the rule",
                    by.name()
                )));
            }
        }
        Ok(cleaned)
    }

    /// A sentence for the plan of a change, if its rule deletes anything.
    pub(super) async fn note_on_keep(
        &self,
        by: &Principal,
        wanted: &api::RepositoryResource,
    ) -> Result<Option<String>, Error> {
        let name = parse_name(&wanted.name)?;
        let mut rules = self.in_force().keep_rules();
        rules.by_name.insert(wanted.name.clone(), wanted.keep.clone().unwrap_or_default());
        rules.caches.extend(wanted.upstream.as_ref().map(|_| wanted.name.clone()));
        let Cleaned { deleted, waiting, unlisted, .. } = self.try_keep(by, &name, rules).await?;
        let count = (deleted.len() + waiting.len()) as u64 + unlisted;
        Ok((count > 0).then(|| format!("the clean-up of {name} deletes {count} tags")))
    }

    async fn is_snapshot(&self, name: &RepositoryName) -> Result<bool, Error> {
        let Some(marks) = snapshot_marks_of_any(name) else { return Ok(false) };
        match self.registry.tag_digests(&marks, &Page { after: None, limit: Some(1) }).await {
            Err(gossamer_registry::Error::NameUnknown(_)) => Ok(false),
            tags => Ok(!tags?.is_empty()),
        }
    }
}
