//! Evaluates `authz.rego`, one question at a time.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::executor::block_on;
use gossamer_oci::{RepositoryName, Tag};
use gossamer_policy::{
    Answer, Decision, Input, InvalidSource, Lookup, LookupError, Lookups, Policies, Policy, PolicySource,
    ReadError, Refused, Trail,
};
use serde_json::{Map, Value, json};
use tracing::error;

use super::{Action, Config, Mode, Principal};

const MODULE: &str = include_str!("../../../../policies/authz.rego");

/// The input of `authz.rego`. The decision depends only on this and the configuration.
#[derive(Clone, Debug)]
pub(super) struct Question<'a> {
    pub(super) principal: Principal,
    pub(super) action: Action,
    /// `None` stands for the mesh as a whole.
    pub(super) repository: Option<&'a RepositoryName>,
    pub(super) tag: Option<&'a Tag>,
    /// In place of `action`.
    pub(super) is_deploy: bool,
}

/// Why `authz.rego` could not be loaded.
#[derive(Debug, thiserror::Error)]
pub enum AuthzError {
    #[error("cannot read {path}")]
    Read { path: PathBuf, source: io::Error },
    #[error(transparent)]
    Source(#[from] InvalidSource),
    #[error(transparent)]
    Refused(#[from] Refused),
}

/// The core's own access policy. It ships with the binary and is evaluated in process.
pub(super) struct Authz {
    policies: Policies,
    policy: Arc<Policy>,
    lookups: Arc<dyn Lookups>,
}

/// The access policy makes no lookups in the registry.
struct NoLookups;

/// Reads an operator's policy: a file, or a directory of files.
pub(crate) fn read_policy(path: &Path) -> Result<String, AuthzError> {
    gossamer_policy::read_policy(path).map_err(|error| {
        if let ReadError::Unreadable { path, source } = error {
            return AuthzError::Read { path, source };
        }
        AuthzError::Read { path: path.to_owned(), source: io::Error::other(error) }
    })
}

// === impl Authz ===

impl Authz {
    pub(super) fn new(
        policies: Policies,
        config: &Config,
        deploying: &BTreeSet<usize>,
    ) -> Result<Self, AuthzError> {
        let mut rules = json!(config.rules);
        for place in deploying {
            if let Some(Value::Array(actions)) = rules.pointer_mut(&format!("/{place}/actions")) {
                actions.push(super::DEPLOY.into());
            }
        }
        let data = json!({
            "open": config.mode == Mode::Open,
            "anonymous_pull": config.anonymous_pull,
            "rules": rules,
        });
        let module = match &config.policy {
            Some(path) => read_policy(path)?,
            None => MODULE.to_owned(),
        };
        let digest = gossamer_wire::Policy { module: module.clone(), data: data.to_string() }.digest();
        let policy = policies.trust(&PolicySource::new(digest, &module, data)?)?;
        Ok(Self { policies, policy, lookups: Arc::new(NoLookups) })
    }

    pub(super) fn policy(&self) -> &Arc<Policy> {
        &self.policy
    }

    /// What the policy's decision depended on, or `None` if the policy failed.
    pub(super) async fn trail(&self, question: &Question<'_>) -> Option<Arc<Trail>> {
        let lookups = Arc::clone(&self.lookups);
        let decided = self.policies.decide(&self.policy, question.input(), lookups).await;
        decided.ok().map(|(_, trail)| trail)
    }

    /// The policy's decision, or `None` if the policy failed, which is logged here.
    ///
    /// Blocks this thread: a trusted policy is evaluated on a separate thread in about 100 µs, once per question.
    pub(super) fn evaluate(&self, question: &Question<'_>) -> Option<bool> {
        let input = question.input();
        match block_on(self.policies.decide(&self.policy, input, Arc::clone(&self.lookups))) {
            Ok((decision, _)) => Some(matches!(decision, Decision::Forward { .. })),
            Err(error) => {
                error!(%error, ?question, "authz.rego failed, so the request is refused");
                None
            }
        }
    }
}

impl std::fmt::Debug for Authz {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Authz").field("policy", &self.policy).finish_non_exhaustive()
    }
}

// === impl Question ===

impl<'a> Question<'a> {
    /// Asks about the principal itself. The caller has already checked the scope of its token.
    pub(super) fn of(principal: &Principal, action: Action, repository: Option<&'a RepositoryName>) -> Self {
        Self { principal: principal.holder(), action, repository, tag: None, is_deploy: false }
    }

    fn input(&self) -> Input {
        let (method, path) = self.as_request();
        let mut input = Input::new(method, path);
        input.principal = self.principal.name();
        input.access = Some(self.as_input());
        input
    }

    fn as_input(&self) -> Value {
        let principal = &self.principal;
        let mut access = Map::new();
        let named =
            json!({ "name": principal.name(), "kind": principal.kind(), "groups": principal.groups() });
        access.insert("principal".to_owned(), named);
        access.insert(
            "action".to_owned(),
            json!(if self.is_deploy { super::DEPLOY } else { self.action.word() }),
        );
        if let Some(repository) = self.repository {
            access.insert("repository".to_owned(), json!(repository.as_str()));
        }
        if let Some(tag) = self.tag {
            access.insert("tag".to_owned(), json!(tag.as_str()));
        }
        Value::Object(access)
    }

    /// The method and path that represent all requests of this kind.
    fn as_request(&self) -> (&'static str, String) {
        let method = match self.action {
            Action::Pull | Action::List | Action::Administer => "GET",
            Action::Push | Action::Create | Action::Update => "PUT",
            Action::Delete => "DELETE",
        };
        let path = match (self.repository, self.action) {
            (Some(repository), _) => {
                let tag = self.tag.map_or("latest", Tag::as_str);
                format!("/v2/{repository}/manifests/{tag}")
            }
            (None, Action::List) => "/v2/_catalog".to_owned(),
            (None, Action::Administer) => "/api/v1/members".to_owned(),
            (None, Action::Pull | Action::Push | Action::Create | Action::Update | Action::Delete) => {
                "/v2/".to_owned()
            }
        };
        (method, path)
    }
}

// === impl NoLookups ===

impl Lookups for NoLookups {
    fn answer(&self, _lookup: &Lookup) -> Result<Answer, LookupError> {
        Err(LookupError::Unavailable("the access policy cannot look up content".to_owned()))
    }
}
