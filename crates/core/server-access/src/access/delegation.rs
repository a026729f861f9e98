//! Delegation: what a plugin asks of the registry while it answers a user is limited to that user's rights.
//!
//! The gateway names the user and the authorised repository in a header, and the SDK sends it back with each request to
//! the registry. It only ever narrows the plugin's own rights, so it needs no signature and is valid at every core.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};

use gossamer_oci::{Digest, RepositoryName, Tag};
use http::Method;
use url::form_urlencoded;

use super::beskar::is_management;
use super::{Access, Action, Missing, Principal, Restrictions, User};

/// The longest header. Servers behind sidecars commonly accept 8 KiB for all headers together.
const TEXT_BYTES_MAX: usize = 4 << 10;

/// Users whose groups do not fit into the header, of at most 24 KiB each.
const LARGE_MAX: usize = 512;

/// The actions that a token's scope can cover in a repository.
const SCOPED: [Action; 5] = [Action::Pull, Action::Push, Action::Create, Action::Update, Action::Delete];

/// A user for whom a plugin acts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delegation {
    /// With the restrictions of an access token, and without those of the token server.
    user: Principal,
    /// The repository for which the gateway has authorised the request, or the plugin's whole namespace.
    repository: RepositoryName,
    /// If the user came with a core's token: the actions that it covers in that repository.
    scope: Option<Vec<Action>>,
    purpose: Purpose,
    /// The user's address, for the audit log.
    client: Option<SocketAddr>,
    /// Whether what is downloaded is only described to the user.
    only_describes: bool,
    /// Whether the request reads from a group, whose members its access token need not name.
    reads_group: bool,
}

/// What the user has asked of the plugin, as far as guards depend on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// What the plugin reads may become its answer.
    Download,
    /// To make or delete a snapshot.
    Snapshot,
    Other,
}

/// The users that headers name by a digest. Only the core that wrote such a header can read it.
#[derive(Debug, Default)]
pub(super) struct LargeUsers(Mutex<HashMap<Digest, Principal>>);

// === impl Purpose ===

impl Purpose {
    /// `path` is the plugin's own, below `/artifacts/`.
    pub fn of(method: &Method, path: &str) -> Self {
        match *method {
            Method::GET | Method::HEAD if !is_management(path) => Self::Download,
            _ if path.splitn(4, '/').nth(3) == Some("api/v1/repository/snapshot") => Self::Snapshot,
            _ => Self::Other,
        }
    }

    fn word(self) -> &'static str {
        match self {
            Self::Download => "download",
            Self::Snapshot => "snapshot",
            Self::Other => "other",
        }
    }

    fn from_word(word: &str) -> Self {
        [Self::Download, Self::Snapshot]
            .into_iter()
            .find(|purpose| purpose.word() == word)
            .unwrap_or(Self::Other)
    }
}

// === impl Delegation ===

impl Delegation {
    pub fn new(principal: &Principal, repository: RepositoryName) -> Self {
        let scope = principal.is_of_token_server().then(|| covered(principal, &repository));
        Self {
            user: principal.holder(),
            repository,
            scope,
            purpose: Purpose::Other,
            client: None,
            only_describes: false,
            reads_group: false,
        }
    }

    #[must_use]
    pub fn with_client(self, client: Option<SocketAddr>) -> Self {
        Self { client, ..self }
    }

    #[must_use]
    pub fn through_group(self, reads_group: bool) -> Self {
        Self { reads_group, ..self }
    }

    pub fn client(&self) -> Option<SocketAddr> {
        self.client
    }

    /// With the purpose of this request. The page of a package is admitted as its download is, but is not counted.
    #[must_use]
    pub fn for_request(self, method: &Method, path: &str) -> Self {
        let only_describes = path.splitn(4, '/').nth(3) == Some("api/v1/repository/about");
        let purpose = if only_describes { Purpose::Download } else { Purpose::of(method, path) };
        Self { purpose, only_describes, ..self }
    }

    pub fn counts_downloads(&self) -> bool {
        self.purpose == Purpose::Download && !self.only_describes
    }

    pub fn purpose(&self) -> Purpose {
        self.purpose
    }

    pub fn repository(&self) -> &RepositoryName {
        &self.repository
    }

    pub fn user(&self) -> &Principal {
        &self.user
    }

    /// Checks that a plugin may do this for the user.
    pub async fn check(
        &self,
        access: &Access,
        action: Action,
        (repository, tag): (&RepositoryName, Option<&Tag>),
    ) -> Result<(), Box<Missing>> {
        let has = |action| self.user_may(access, action, repository, tag);
        let is_within = self.contains(repository);
        // To change a repository, a plugin has to look at what is there.
        let may_look = action == Action::Pull && is_within;
        let is_allowed =
            has(action).await || (may_look && (has(Action::Push).await || has(Action::Delete).await));
        if !is_allowed {
            return Err(Box::new(Missing::new(&self.user, action, Some(repository)).for_tag(tag)));
        }
        if is_within { Ok(()) } else { self.check_beyond(access, action, repository).await }
    }

    /// Like [`check`](Self::check) for `pull`, but a right to write is not enough.
    pub async fn may_pull(&self, access: &Access, repository: &RepositoryName) -> bool {
        self.user_may(access, Action::Pull, repository, None).await
            && (self.contains(repository)
                || self.check_beyond(access, Action::Pull, repository).await.is_ok())
    }

    /// Whether the user has the right on `repository`, or on the authorised repository if that is stored there.
    pub async fn user_may(
        &self,
        access: &Access,
        action: Action,
        repository: &RepositoryName,
        tag: Option<&Tag>,
    ) -> bool {
        let is_in_scope = self.scope.as_ref().is_none_or(|scope| scope.contains(&action));
        if is_in_scope && action == Action::Pull && self.reaches_member(access, repository).await {
            return self.has_right(access, &self.user.owner(), action, (repository, tag)).await;
        } else if is_in_scope {
            return self.has_right(access, &self.user, action, (repository, tag)).await;
        }
        // The scope of a token does not keep its holder from what visitors may pull.
        action == Action::Pull
            && self.has_right(access, &Principal::Anonymous, action, (repository, tag)).await
            && self.has_right(access, &self.user, action, (repository, tag)).await
    }

    /// Whether the user's token is for the group. Only its format knows which of its repositories that leads to.
    async fn reaches_member(&self, access: &Access, repository: &RepositoryName) -> bool {
        self.reads_group
            && repository.plugin() == self.repository.plugin()
            && self.user.is_in_scope(Action::Pull, Some(&self.repository))
            && access.may_on_whole(&self.user, Action::Pull, &self.repository).await
    }

    async fn has_right(
        &self,
        access: &Access,
        principal: &Principal,
        action: Action,
        (repository, tag): (&RepositoryName, Option<&Tag>),
    ) -> bool {
        let has_right = match tag {
            Some(tag) => access.may_tag(principal, action, repository, tag).await,
            None => access.may(principal, action, repository).await,
        };
        // An operator's policy may have refused in order to protect this very tag.
        let is_covered = self.is_stored_in(repository) && !access.has_own_policy();
        has_right || (is_covered && access.may_on_whole(principal, action, &self.repository).await)
    }

    /// Plugins store a repository one level below its name. Deeper names can belong to a nested repository of others,
    /// and so can those one level below the plugin's namespace.
    fn is_stored_in(&self, repository: &RepositoryName) -> bool {
        let parent = repository.as_str().rsplit_once('/').map(|(parent, _)| parent);
        let is_namespace = self.repository.as_str().matches('/').count() < 2;
        parent == Some(self.repository.as_str()) && !is_namespace
    }

    /// A plugin may change another repository than the authorised one only for a user whom the gateway would have
    /// authorised for any: one with rights on the plugin as a whole. A token covers no other repository,
    /// except for what visitors may pull.
    async fn check_beyond(
        &self,
        access: &Access,
        action: Action,
        repository: &RepositoryName,
    ) -> Result<(), Box<Missing>> {
        let action = if [Action::Create, Action::Update].contains(&action) { Action::Push } else { action };
        let namespace = self.repository.plugin().and_then(|plugin| super::namespace(&plugin));
        let is_allowed = match &namespace {
            _ if action == Action::Pull => true,
            Some(whole) => access.may(&self.user, action, whole).await,
            None => false,
        };
        let is_in_scope = self.scope.is_none()
            || (action == Action::Pull && access.may(&Principal::Anonymous, action, repository).await);
        if is_in_scope && is_allowed {
            return Ok(());
        }
        let purpose = format!("reach {repository} with a request about {}", self.repository);
        Err(Box::new(Missing::new(&self.user, action, namespace.as_ref()).needed_to(purpose)))
    }

    fn contains(&self, repository: &RepositoryName) -> bool {
        let rest = repository.as_str().strip_prefix(self.repository.as_str());
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }

    /// The value of the header, in the form of a query.
    pub fn encode(&self, access: &Access) -> String {
        let start = || {
            let mut text = form_urlencoded::Serializer::new(String::new());
            text.append_pair("repository", self.repository.as_str());
            if let Some(scope) = &self.scope {
                text.append_pair(
                    "scope",
                    &scope.iter().map(|action| action.word()).collect::<Vec<_>>().join(" "),
                );
            }
            text.append_pair("purpose", self.purpose.word());
            let entries = self.user.restrictions().map(Restrictions::entries).unwrap_or_default();
            text.extend_pairs(entries.iter().map(|entry| ("token", entry)));
            text.extend_pairs(self.client.map(|client| ("client", client.to_string())));
            text.extend_pairs(self.only_describes.then_some(("describes", "1")));
            text.extend_pairs(self.reads_group.then_some(("members", "1")));
            text
        };
        let groups = self.user.groups().iter().map(|group| ("group", group));
        let whole = start().append_pair("user", &self.user.name()).extend_pairs(groups).finish();
        if whole.len() <= TEXT_BYTES_MAX {
            return whole;
        }
        let digest =
            Digest::sha256(format!("{}\n{}", self.user.name(), self.user.groups().join("\n")).as_bytes());
        access.large_users.keep(digest, &self.user.owner());
        start().append_pair("large", &digest.to_string()).finish()
    }

    /// Reads the value of the header. Unknown keys are left to later releases.
    pub fn decode(access: &Access, text: &[u8]) -> Option<Self> {
        let mut user = None;
        let mut repository = None;
        let mut scope = None;
        let mut purpose = Purpose::Other;
        let mut groups = Vec::new();
        let mut token = Vec::new();
        let mut client = None;
        let mut only_describes = false;
        let mut reads_group = false;
        for (key, value) in form_urlencoded::parse(text) {
            match &*key {
                "repository" => repository = value.parse().ok(),
                "user" => user = value.parse().ok(),
                "purpose" => purpose = Purpose::from_word(&value),
                "group" => groups.push(value.into_owned()),
                "token" => token.push(value.into_owned()),
                "client" => client = value.parse().ok(),
                "describes" => only_describes = true,
                "members" => reads_group = true,
                "large" => user = access.large_users.find(&value.parse().ok()?),
                "scope" => {
                    let is_named = |action: &Action| value.split(' ').any(|word| word == action.word());
                    scope = Some(SCOPED.into_iter().filter(is_named).collect());
                }
                _ => {}
            }
        }
        let mut user = user?;
        if let (Principal::User(named), false) = (&user, groups.is_empty()) {
            user = Principal::User(Arc::new(User { groups, ..User::clone(named) }));
        }
        let user = user.restricted_to(Restrictions::from_entries(&token))?;
        Some(Self { user, repository: repository?, scope, purpose, client, only_describes, reads_group })
    }
}

fn covered(principal: &Principal, repository: &RepositoryName) -> Vec<Action> {
    SCOPED.into_iter().filter(|action| principal.is_in_scope(*action, Some(repository))).collect()
}

// === impl LargeUsers ===

impl LargeUsers {
    fn keep(&self, digest: Digest, user: &Principal) {
        let mut users = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if users.len() >= LARGE_MAX && !users.contains_key(&digest) {
            let any = users.keys().next().copied();
            any.and_then(|any| users.remove(&any));
        }
        users.insert(digest, user.clone());
    }

    fn find(&self, digest: &Digest) -> Option<Principal> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get(digest).cloned()
    }
}

#[cfg(test)]
mod tests;
