//! Evaluates `authz.rego`, one question at a time.

use std::collections::HashSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::future::BoxFuture;
use gossamer_events::owner_key;
use gossamer_oci::{RepositoryName, Tag};
use gossamer_policy::{
    Decision, Input, InvalidSource, Policies, Policy, PolicySource, ReadError, Refused, Trail,
};
use gossamer_server_base::error;
use serde_json::{Map, Value, json};
use tokio::sync::Semaphore;

use super::blobs::BlobsOnly;
use super::index::RuleIndex;
use super::readers::{Readers, ReadersRule};
use super::settings::{Right, Rule, Settings};
use super::teams::RoleRule;
use super::{Action, Mode, Principal};

const MODULE: &str = include_str!("../../../../../policies/authz.rego");

/// Rules that one evaluation reads. The first few nearly always decide, however many more may apply.
const CANDIDATES_MAX: usize = 4;

/// Evaluations at once. Further questions wait here, because the queue of the policy's threads would refuse them.
const EVALUATIONS_MAX: usize = 64;

/// The input of `authz.rego`.
#[derive(Clone, Debug)]
pub(super) struct Question<'a> {
    pub(super) principal: Principal,
    pub(super) action: Action,
    /// `None` stands for the mesh as a whole.
    pub(super) repository: Option<&'a RepositoryName>,
    pub(super) tag: Option<&'a Tag>,
    /// In place of `action`.
    pub(super) right: Option<Right>,
    /// For the right `configure`: whether a rule or a token that grants `action` allows it too.
    pub(super) is_included: bool,
    /// Whether `repository` means a part of a plugin's repository, and could also mean a nested one.
    pub(super) is_part: bool,
    /// Whether `repository` means the OCI repository of that name, and not a plugin's repository as a whole.
    pub(super) is_stored: bool,
    /// Whether the plugin that asks claims or subscribes to something in `repository`, or that is public.
    pub(super) is_wanted: bool,
}

/// What the policy reads as `data.rules`, in this order.
#[derive(Clone, Copy, Default)]
pub(super) struct Grants<'a> {
    pub(super) rules: &'a [Rule],
    pub(super) readers: &'a [ReadersRule],
    pub(super) roles: &'a [RoleRule],
    /// No part of the data: the input leaves these out.
    pub(super) closed_namespaces: &'a [String],
}

/// Why `authz.rego` could not be loaded.
#[derive(Debug, thiserror::Error)]
pub enum AuthzError {
    #[error("cannot load {path}")]
    Read { path: PathBuf, source: io::Error },
    #[error(transparent)]
    Source(#[from] InvalidSource),
    #[error(transparent)]
    Refused(#[from] Refused),
}

/// The core's own access policy. It ships with the binary and is evaluated in process.
pub(super) struct Authz {
    policies: Policies,
    module: String,
    policy: Arc<Policy>,
    has_roles: bool,
    closed_namespaces: HashSet<String>,
    /// The built-in policy with the same rules. It judges `configure` if the operator's has not opted in to that.
    for_configure: Option<Box<Self>>,
    pub(super) lookups: Arc<BlobsOnly>,
    /// Only for the built-in policy: an operator's may read the rules in any way.
    index: Option<RuleIndex>,
    readers: Readers,
    /// An operator's policy cannot be told which rules to read, so it is also compiled without those for readers.
    without_readers: Option<Arc<Policy>>,
    evaluations: Semaphore,
}

/// Reads an operator's policy: a file, or a directory of files.
pub fn read_policy(path: &Path) -> Result<String, AuthzError> {
    gossamer_policy::read_policy(path).map_err(|error| {
        if let ReadError::Unreadable { path, source } = error {
            return AuthzError::Read { path, source };
        }
        AuthzError::Read { path: path.to_owned(), source: io::Error::other(error) }
    })
}

// === impl Authz ===

impl Authz {
    pub(super) fn new(policies: Policies, settings: &Settings) -> Result<Self, AuthzError> {
        let module = match &settings.policy {
            Some(path) => read_policy(path)?,
            None => MODULE.to_owned(),
        };
        Self::compile(policies, module, settings, Grants::default())
    }

    /// The same policy with other rules. It reads no file.
    pub(super) fn with_rules(&self, settings: &Settings, grants: Grants<'_>) -> Result<Self, AuthzError> {
        let compiled = Self::compile(self.policies.clone(), self.module.clone(), settings, grants)?;
        Ok(Self { lookups: Arc::clone(&self.lookups), ..compiled })
    }

    fn compile(
        policies: Policies,
        module: String,
        settings: &Settings,
        grants: Grants<'_>,
    ) -> Result<Self, AuthzError> {
        let Grants { rules, readers, roles, closed_namespaces } = grants;
        let trust = |grants: Grants<'_>| -> Result<Arc<Policy>, AuthzError> {
            let data = grants.data(settings);
            let digest = gossamer_wire::Policy { module: module.clone(), data: data.to_string() }.digest();
            Ok(policies.trust(&PolicySource::new(digest, &module, data)?)?)
        };
        let policy = trust(grants)?;
        let is_built_in = module == MODULE;
        let needs_second = !is_built_in && !readers.is_empty();
        let without_readers = needs_second.then(|| trust(Grants { readers: &[], ..grants })).transpose()?;
        let of_roles = roles.iter().map(|role| &role.rule);
        let of_readers = readers.iter().map(|shared| &shared.rule);
        let all: Vec<Rule> = rules.iter().chain(of_readers).chain(of_roles).cloned().collect();
        let is_opt_in = |line: &str| line.split_whitespace().eq(["gossamer_configure", ":=", "true"]);
        let knows_configure = module.lines().any(is_opt_in);
        let built_in = || Self::compile(policies.clone(), MODULE.to_owned(), settings, grants).map(Box::new);
        let for_configure = (!knows_configure).then(built_in).transpose()?;
        Ok(Self {
            policies,
            has_roles: !roles.is_empty(),
            closed_namespaces: closed_namespaces.iter().cloned().collect(),
            for_configure,
            module,
            policy,
            lookups: Arc::default(),
            index: is_built_in.then(|| RuleIndex::new(&all)),
            readers: Readers::new(rules.len(), readers),
            without_readers,
            evaluations: Semaphore::new(EVALUATIONS_MAX),
        })
    }

    pub(super) fn policy(&self) -> &Arc<Policy> {
        &self.policy
    }

    pub(super) fn index(&self) -> Option<&RuleIndex> {
        self.index.as_ref()
    }

    /// The policy's decision with what it depended on, or `None` if the policy failed, which is logged here.
    pub(super) async fn trail(&self, question: &Question<'_>) -> Option<Arc<Trail>> {
        if question.right == Some(Right::Configure)
            && let Some(built_in) = &self.for_configure
        {
            let own =
                self.decide(&Question { right: None, is_included: false, ..question.clone() }, None).await?;
            // Where publishing includes the right, only a role does not give it. The operator's policy may know no rules.
            let is_decided = !is_allowed(&own) || (question.is_included && !built_in.has_roles);
            return if is_decided { Some(own) } else { Box::pin(built_in.trail(question)).await };
        }
        let Some(index) = &self.index else { return self.decide(question, None).await };
        // In the built-in policy a rule can only add rights, so the rules can be read a few at a time.
        let mut candidates =
            index.candidates(question).filter(|place| !self.readers.is_of_other(*place, question));
        loop {
            let places: Vec<usize> = candidates.by_ref().take(CANDIDATES_MAX).collect();
            let trail = self.decide(question, Some(&places)).await?;
            if is_allowed(&trail) || places.len() < CANDIDATES_MAX {
                return Some(trail);
            }
        }
    }

    /// Boxed, so that it is compiled once, here, and not in each crate that awaits it.
    #[inline(never)]
    fn decide<'a>(
        &'a self,
        question: &'a Question<'_>,
        candidates: Option<&'a [usize]>,
    ) -> BoxFuture<'a, Option<Arc<Trail>>> {
        Box::pin(async move {
            let _turn = self.evaluations.acquire().await.ok()?;
            let input = question.input(candidates, &self.closed_namespaces);
            let without_readers =
                self.without_readers.as_ref().filter(|_| self.readers.would_overreach(question));
            let policy = without_readers.unwrap_or(&self.policy);
            let decided = self.policies.decide(policy, input, Arc::<BlobsOnly>::clone(&self.lookups)).await;
            let log = |error: &_| error!(%error, ?question, "authz.rego failed, so the request is refused");
            decided.inspect_err(log).ok().map(|(_, trail)| trail)
        })
    }
}

pub(super) fn is_allowed(trail: &Trail) -> bool {
    matches!(trail.decision, Decision::Forward { .. })
}

impl std::fmt::Debug for Authz {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Authz").field("policy", &self.policy).finish_non_exhaustive()
    }
}

// === impl Grants ===

impl Grants<'_> {
    fn data(&self, settings: &Settings) -> Value {
        let of_role = |role: &RoleRule| {
            if settings.policy.is_some() { json!(role.for_own_policy()) } else { json!(role) }
        };
        let of_readers = self.readers.iter().map(|shared| &shared.rule);
        let rules = self.rules.iter().chain(of_readers).map(|rule| json!(rule));
        let written = rules.chain(self.roles.iter().map(of_role));
        json!({
            "open": settings.mode == Mode::Open,
            "rules": written.collect::<Vec<_>>(),
        })
    }
}

// === impl Question ===

impl<'a> Question<'a> {
    /// Asks about the principal itself. The caller has already checked the scope of its token.
    pub(super) fn of(principal: &Principal, action: Action, repository: Option<&'a RepositoryName>) -> Self {
        Self {
            principal: principal.owner(),
            action,
            repository,
            tag: None,
            right: None,
            is_included: false,
            is_part: false,
            is_stored: false,
            is_wanted: false,
        }
    }

    /// What is asked in its place. The code of added plugins is for administrators, so that a rule or a token for `**`
    /// does not open it. Plugins read it like every repository, since they may get its events.
    pub(super) fn about_code(&self) -> Option<Self> {
        self.repository.filter(|name| name.as_str() == gossamer_oci::PLUGIN_ARCHIVES)?;
        let is_node = matches!(self.principal, Principal::Core)
            || (matches!(self.principal, Principal::Plugin(_)) && self.action == Action::Pull);
        (!is_node).then(|| Self::of(&self.principal, Action::Administer, None))
    }

    /// The repository that is asked about, or that the part which is asked about belongs to.
    pub(super) fn whole_repository(&self) -> Option<&'a str> {
        self.repository.map(|name| if self.is_stored { owner_key(name) } else { name.as_str() })
    }

    /// Whether a rule or an access token with this right allows what is asked.
    pub(super) fn is_granted_by(&self, given: Right) -> bool {
        let Some(right) = self.right else { return given.grants(self.action) };
        given == right
            || (right == Right::Configure && given == Right::All)
            || (self.is_included && given.grants(self.action))
    }

    fn input(&self, candidates: Option<&[usize]>, closed_namespaces: &HashSet<String>) -> Input {
        let (method, path) = self.as_request();
        let mut input = Input::new(method, path);
        input.principal = self.principal.name();
        input.access = Some(self.as_input(candidates, closed_namespaces));
        input
    }

    fn as_input(&self, candidates: Option<&[usize]>, closed_namespaces: &HashSet<String>) -> Value {
        let principal = &self.principal;
        let mut access = Map::new();
        let named =
            json!({ "name": principal.name(), "kind": principal.kind(), "groups": principal.groups() });
        access.insert("principal".to_owned(), named);
        access.insert("action".to_owned(), json!(self.right.map_or(self.action.word(), Right::word)));
        if let Some(repository) = self.repository {
            access.insert("repository".to_owned(), json!(repository.as_str()));
        }
        if let Some(namespace) = principal.own_namespace().filter(|name| !closed_namespaces.contains(name)) {
            access.insert("namespace".to_owned(), json!(namespace));
        }
        if let Some(tag) = self.tag {
            access.insert("tag".to_owned(), json!(tag.as_str()));
        }
        if self.is_included {
            access.insert("included_in".to_owned(), json!(self.action.word()));
        }
        if self.is_part {
            access.insert("is_part".to_owned(), json!(true));
        }
        if self.is_wanted {
            access.insert("is_wanted".to_owned(), json!(true));
        }
        if let Some(candidates) = candidates {
            access.insert("candidates".to_owned(), json!(candidates));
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
