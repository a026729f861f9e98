//! The rights that a principal lacks for a request, in the words of rules.

use std::fmt;

use gossamer_oci::{RepositoryName, Tag};

use super::authz::Question;
use super::settings::Right;
use super::{Action, Principal};

/// Why a request is refused. Its text names the principal, the rights and the repository.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Missing {
    pub principal: Principal,
    pub action: Action,
    /// In place of `action`.
    pub right: Option<Right>,
    /// For the right `configure`: whether a rule or a token that grants `action` would have been enough.
    pub is_included: bool,
    /// Further rights that are missing in the same repository.
    pub further: Vec<Action>,
    /// `None` stands for the mesh as a whole.
    pub repository: Option<RepositoryName>,
    pub tag: Option<Tag>,
    /// What the rights are needed for, where the request does not show it.
    pub purpose: Option<String>,
}

// === impl Missing ===

impl Missing {
    pub fn new(principal: &Principal, action: Action, repository: Option<&RepositoryName>) -> Self {
        let principal = principal.clone();
        let repository = repository.cloned();
        Self {
            principal,
            action,
            right: None,
            is_included: false,
            further: Vec::new(),
            repository,
            tag: None,
            purpose: None,
        }
    }

    /// Fails unless `lacking` is empty.
    pub fn unless_none(
        principal: &Principal,
        lacking: &[Action],
        repository: &RepositoryName,
    ) -> Result<(), Box<Self>> {
        let mut lacking = lacking.iter().copied();
        let Some(action) = lacking.next() else { return Ok(()) };
        // A rule that grants `push` grants these two.
        let is_included =
            |next: &Action| action == Action::Push && [Action::Create, Action::Update].contains(next);
        let further = lacking.filter(|next| !is_included(next)).collect();
        Err(Box::new(Self { further, ..Self::new(principal, action, Some(repository)) }))
    }

    pub fn for_tag(self, tag: Option<&Tag>) -> Self {
        Self { tag: tag.cloned(), ..self }
    }

    pub fn needed_to(self, purpose: impl Into<String>) -> Self {
        Self { purpose: Some(purpose.into()), ..self }
    }

    /// Whether the principal's access token does not cover the request.
    pub fn is_beyond_token(&self) -> bool {
        self.principal.restrictions().is_some_and(|restrictions| !restrictions.covers(&self.question()))
    }

    fn question(&self) -> Question<'_> {
        Question {
            tag: self.tag.as_ref(),
            right: self.right.or(self.is_about_jobs().then_some(Right::Deploy)),
            is_included: self.is_included,
            ..Question::of(&self.principal, self.action, self.repository.as_ref())
        }
    }

    /// A user changes a project of jobs only with `deploy`. That includes `push`, which is checked first.
    fn is_about_jobs(&self) -> bool {
        matches!(self.principal, Principal::User(_))
            && [Action::Push, Action::Create, Action::Update].contains(&self.action)
            && self.repository.as_ref().is_some_and(|name| name.as_str().starts_with("artifacts/jobs/"))
    }
}

impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { principal, action, further, repository, tag, purpose, .. } = self;
        let right = self.question().right;
        let plural = if further.is_empty() { "" } else { "s" };
        write!(
            f,
            "{} lacks the right{plural} `{}`",
            principal.name(),
            right.map_or(action.word(), Right::word)
        )?;
        for (place, action) in further.iter().enumerate() {
            let joint = if place + 1 == further.len() { " and" } else { "," };
            write!(f, "{joint} `{}`", action.word())?;
        }
        match repository {
            Some(repository) => write!(f, " on {repository}")?,
            None => f.write_str(" on the mesh as a whole")?,
        }
        if let Some(tag) = tag {
            write!(f, " for the tag {tag}")?;
        }
        if self.is_beyond_token() {
            f.write_str(" with this access token")?;
        } else if matches!(&self.question().principal, Principal::User(user) if user.team().is_some()) {
            f.write_str(" (a team's robot has only its role in that team, whatever rules grant)")?;
        }
        purpose.as_ref().map_or(Ok(()), |purpose| write!(f, ", needed to {purpose}"))
    }
}
