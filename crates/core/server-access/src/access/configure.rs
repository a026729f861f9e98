//! The right `configure`: changing a repository's settings, and promoting into it.

use gossamer_events::owner_key;
use gossamer_oci::{RepositoryName, Tag};

use super::authz::Question;
use super::settings::Right;
use super::{Access, Action, Missing, Principal, beskar};

/// Where the SDK keeps how many versions a repository keeps.
const RETENTION: (&str, &str) = ("/gossamer.retention", "retention");

impl Access {
    /// Whether this tag has settings of the repository that `stored` is a part of.
    pub fn is_settings(&self, stored: &RepositoryName, tag: &Tag) -> bool {
        let (part, retention) = RETENTION;
        (tag.as_str() == retention && stored.plugin().is_some() && stored.as_str().ends_with(part))
            || beskar::is_settings(stored, tag)
            || self.part(stored).is_some_and(|part| part.is_settings(tag))
    }

    /// Checks the right on a plugin's repository as a whole. `action` is what the change does to the settings' tag.
    pub async fn require_configure(
        &self,
        principal: &Principal,
        action: Action,
        repository: &RepositoryName,
    ) -> Result<(), Box<Missing>> {
        let question = configuring(Question::of(principal, action, Some(repository)));
        self.require_question(principal, question).await
    }

    /// Checks the right to store settings under a tag: on that tag, or on the repository as a whole.
    pub async fn require_settings(
        &self,
        principal: &Principal,
        action: Action,
        stored: &RepositoryName,
        tag: &Tag,
    ) -> Result<(), Box<Missing>> {
        let of_tag = Question { tag: Some(tag), ..self.question(principal, action, Some(stored)) };
        if self.answer(principal, configuring(of_tag)).await {
            return Ok(());
        }
        let whole = owner_key(stored).parse().unwrap_or_else(|_| stored.clone());
        let checked = self.require_configure(principal, action, &whole).await;
        checked.map_err(|missing| Box::new(missing.needed_to("change the settings")))
    }

    /// Only a team's roles tell promoting from publishing.
    pub async fn require_promotion(
        &self,
        principal: &Principal,
        target: &RepositoryName,
    ) -> Result<(), Box<Missing>> {
        let pushing = Question::of(principal, Action::Push, Some(target));
        let question = Question { is_included: true, ..configuring(pushing) };
        let checked = self.require_question(principal, question).await;
        checked.map_err(|missing| Box::new(missing.needed_to("promote into it")))
    }

    async fn require_question(
        &self,
        principal: &Principal,
        question: Question<'_>,
    ) -> Result<(), Box<Missing>> {
        let Question { action, repository, right, is_included, .. } = question;
        if self.answer(principal, question).await {
            return Ok(());
        }
        let missing = Missing::new(principal, action, repository);
        // Whoever lacks the older right too is told of that one, which is all that their rule or token needs.
        let lacks_older = match repository {
            Some(repository) if is_included => !self.may_on_whole(principal, action, repository).await,
            Some(_) | None => false,
        };
        Err(Box::new(if lacks_older { missing } else { Missing { right, is_included, ..missing } }))
    }
}

fn configuring(question: Question<'_>) -> Question<'_> {
    Question { right: Some(Right::Configure), is_included: false, ..question }
}
