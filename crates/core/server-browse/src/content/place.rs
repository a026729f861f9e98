//! Which repository a name in the registry belongs to, and who may see it.

use std::sync::Arc;

use gossamer_events::{is_marks_of_images, owner_key};
use gossamer_oci::RepositoryName;
use gossamer_policy::{Presentation, Shows};
use gossamer_server_access::access::{Access, Action, Missing, Principal};
use gossamer_server_gateway::gateway::Gateway;
use gossamer_server_gateway::responses::problem::Problem;

/// Begins the parts that the SDK keeps for any plugin, such as the marks of a snapshot.
const OWN_PARTS: &str = "gossamer.";

/// Of the hash by which formats name an upstream.
const UPSTREAM_DIGITS: usize = 16;

#[derive(Clone)]
pub struct Place {
    pub stored: RepositoryName,
    pub repository: String,
    pub plugin: Option<String>,
    pub presentation: Option<Arc<Presentation>>,
}

impl Place {
    pub fn of(gateway: &Gateway, stored: RepositoryName) -> Self {
        let plugin = gateway.directory.snapshot().plugin_of_path(&stored).map(|plugin| plugin.to_string());
        let presentation = plugin.as_deref().and_then(|plugin| gateway.presentation(plugin));
        Self { repository: repository_of(gateway, &stored).to_owned(), stored, plugin, presentation }
    }

    /// Empty if the repository has no parts.
    pub fn part(&self) -> &str {
        self.stored.as_str().get(self.repository.len() + 1..).unwrap_or_default()
    }

    /// Whether its whole repository has only records, such as those of jobs or a cache's notes.
    pub(crate) fn is_internal(&self) -> bool {
        self.presentation.as_ref().is_some_and(|presentation| matches!(presentation.shows, Shows::Nothing))
            || self.repository.ends_with("/gossamer.cache")
            || is_marks_of_images(&self.stored)
    }

    /// False for indexes, settings and the like.
    pub fn is_content(&self) -> bool {
        !self.is_internal()
            && !self.part().starts_with(OWN_PARTS)
            && self.presentation.as_ref().is_none_or(|presentation| presentation.shows_part(self.part()))
    }

    pub(crate) fn shows_name(&self, name: &str) -> bool {
        self.presentation.as_ref().is_none_or(|presentation| presentation.shows_name(name))
    }

    pub fn is_fetched(&self) -> bool {
        self.presentation.as_ref().is_some_and(|it| it.actions.is_fetched(self.stored.as_str()))
    }

    /// Whether its plugin keeps each package in parts of its own, and this is one of them.
    pub(crate) fn is_named_after(&self, package: &str) -> bool {
        self.presentation.as_ref().is_some_and(|presentation| presentation.derives_packages())
            && self.part().strip_prefix(package).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    }

    /// Without the directory that keeps the files of one upstream apart from those of the next.
    pub fn file_name<'a>(&self, name: &'a str) -> &'a str {
        let is_hash =
            |text: &str| text.len() == UPSTREAM_DIGITS && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        name.split_once('/')
            .filter(|(first, _)| self.is_fetched() && is_hash(first))
            .map_or(name, |(_, rest)| rest)
    }

    pub(crate) fn label(&self) -> String {
        let declared = self.presentation.as_ref().map(|presentation| presentation.label.as_str());
        declared.filter(|label| !label.is_empty()).or(self.plugin.as_deref()).unwrap_or("OCI").to_owned()
    }

    /// None if the access policy has failed.
    pub(crate) async fn is_visible(&self, gateway: &Gateway, principal: &Principal) -> Option<bool> {
        gateway.access.try_may(principal, Action::Pull, &self.stored).await
    }
}

/// Only a plugin's repositories have parts.
pub(super) fn repository_of<'a>(gateway: &Gateway, stored: &'a RepositoryName) -> &'a str {
    match gateway.directory.snapshot().plugin_of_path(stored) {
        Some(_) => owner_key(stored),
        None => stored.as_str(),
    }
}

/// Visitors need no `list` under the shipped policy, whose rules cannot give it to them for only some repositories.
/// The holder of a token without that right may browse as they do.
pub async fn is_browsable(access: &Access, principal: &Principal) -> bool {
    let admits_visitors = access.is_partly_public() && !access.has_own_policy();
    admits_visitors || access.may_everywhere(principal, Action::List).await
}

pub async fn may_browse(gateway: &Gateway, principal: &Principal) -> Result<(), Problem> {
    if is_browsable(&gateway.access, principal).await {
        return Ok(());
    }
    Err(Problem::missing(&Missing::new(principal, Action::List, None)))
}

/// A user's name is half of their login, and often their mail address. So visitors see none.
pub async fn sees_users(gateway: &Gateway, principal: &Principal) -> bool {
    !principal.is_anonymous() || gateway.access.may_everywhere(principal, Action::Administer).await
}

/// The beginning that the repositories of all plugins have is no part of what people call them.
pub fn shown_name(repository: &str) -> &str {
    repository.strip_prefix("artifacts/").filter(|rest| !rest.is_empty()).unwrap_or(repository)
}
