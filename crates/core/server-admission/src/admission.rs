//! Admits or refuses pushes and pulls by what the registry knows of the artifact: by guards, and by an operator's policy.

mod allowance;
mod artifact;
mod attachment;
mod blobs;
mod classifier;
mod cosign;
mod data;
pub mod guards;
mod inspector;
mod keys;
pub mod package;
mod runtimes;
mod signers;
mod source;
mod verifier;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use arc_swap::ArcSwapOption;
use futures::future::BoxFuture;
use gossamer_events::owner_key;
use gossamer_node::Chain;
use gossamer_oci::refusal::Code;
use gossamer_oci::{Descriptor, Digest, Manifest, RepositoryName, Tag};
use gossamer_policy::{Attempt, Decision, EvalError, Input, Lookups, Policies, Policy, PolicySource, Trail};
use gossamer_registry::{Registry, StoredManifest};
use gossamer_server_access::access::{Action, AuthzError, Principal, read_policy};
use gossamer_server_base::error;
use gossamer_server_base::extensions::ClientAddress;
use gossamer_server_routing::decisions::{self, Decided, DecisionId, Decisions, Record};
use http::StatusCode;
use http::request::Parts;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::lookups::RegistryLookups;
use crate::problem::Problem;
pub use blobs::BlobQuestion;
use blobs::Expected;
pub(crate) use blobs::UNNAMED_TYPE;
use guards::{Guards, Passed, RefusedDownload};
pub(crate) use inspector::Inspector;
use keys::Keys;
pub use signers::Signers;
pub use source::Coming;
pub use source::Source;
use verifier::Verifier;

/// The `[admission]` table.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Config {
    /// A file or a directory of Rego that can refuse pushes and pulls, by what the registry knows about the artifact.
    /// Example: `"/etc/gossamer/admission.rego"`.
    pub policy: PathBuf,
    /// A JSON file that the admission policy reads as `data`. Example: `"/etc/gossamer/admission.json"`.
    pub data: Option<PathBuf>,
    /// Files with the public keys that verify cosign's signatures. The policy sees each key under the name given here.
    /// Example: `{ release = "/etc/gossamer/release.pub" }`.
    #[serde(default)]
    pub keys: BTreeMap<String, PathBuf>,
}

/// What a [`Config`] names, ready for use. A reload replaces it as a whole.
pub struct Compiled {
    policy: Arc<Policy>,
    verifier: Verifier,
}

/// The guards and the admission policy. It is in the extensions of every request. Cheap to clone.
#[derive(Clone)]
pub struct Admission(Arc<Shared>);

struct Shared {
    policies: Policies,
    compiled: ArcSwapOption<Compiled>,
    expected: Expected,
    registry: Registry,
    lookups: Arc<dyn Lookups>,
    decisions: Arc<Decisions>,
    guards: Arc<Guards>,
}

/// In the extensions of a request that guards refuse nothing, such as one for a snapshot, which keeps those of its source.
#[derive(Clone, Copy)]
pub struct Unguarded;

/// What a client with the rights for it wants to do.
#[derive(Clone, Copy)]
pub struct Question<'a> {
    /// The user, also if a plugin acts for them.
    pub principal: &'a Principal,
    /// `Pull` or `Push`.
    pub action: Action,
    pub repository: &'a RepositoryName,
    /// The tag that is pulled, or those that are set. The policy is asked about each.
    pub tags: &'a [Tag],
    pub manifest: &'a StoredManifest,
}

/// Why an artifact was not admitted.
#[derive(Clone, Debug)]
pub struct Refusal {
    pub problem: Problem,
    trail: Option<Arc<Trail>>,
    attempt: Option<Arc<Attempt>>,
    download: Option<Box<RefusedDownload>>,
}

// === impl Config ===

impl Config {
    /// Reads the policy and the keys.
    pub fn compile(&self, policies: &Policies) -> Result<Compiled, AuthzError> {
        let unusable = |path: &Path, source| AuthzError::Read { path: path.to_owned(), source };
        let module = read_policy(&self.policy)?;
        let data = self
            .data
            .iter()
            .map(|path| gossamer_disk::text::read(path).map_err(|error| unusable(path, error)));
        let data = data.collect::<Result<String, _>>()?;
        let digest = gossamer_wire::Policy { module: module.clone(), data: data.clone() }.digest();
        let source = PolicySource::parse(digest, module, &data)
            .map_err(|error| unusable(self.data.as_ref().unwrap_or(&self.policy), io::Error::other(error)))?;
        let policy =
            policies.trust(&source).map_err(|error| unusable(&self.policy, io::Error::other(error)))?;
        let checked = source.mistakes().map_err(|error| unusable(&self.policy, io::Error::other(error)))?;
        if let Some(mut mistakes) = checked {
            mistakes.extend(self.data.as_ref().and_then(|_| data::hidden_mistake(&data)));
            if let Some(summary) = data::summary(mistakes) {
                return Err(unusable(self.data.as_ref().unwrap_or(&self.policy), io::Error::other(summary)));
            }
        }
        Ok(Compiled { policy, verifier: Verifier::new(Keys::read(&self.keys)?) })
    }

    /// A mistake in the data. Releases have accepted it, so it is an error only for a policy that checks its data.
    pub fn warning(&self) -> Option<String> {
        let path = self.data.as_ref()?;
        let mistake = data::hidden_mistake(&gossamer_disk::text::read(path).ok()?)?;
        Some(format!("admission.data, {}: {mistake}", path.display()))
    }
}

// === impl Admission ===

impl Admission {
    pub fn new(
        policy: Option<Compiled>,
        guards: Arc<Guards>,
        policies: &Policies,
        decisions: &Arc<Decisions>,
    ) -> Self {
        Self(Arc::new(Shared {
            policies: policies.clone(),
            compiled: ArcSwapOption::from_pointee(policy),
            expected: Expected::default(),
            registry: guards.registry.clone(),
            lookups: Arc::new(RegistryLookups::new(guards.registry.clone())),
            decisions: Arc::clone(decisions),
            guards,
        }))
    }

    /// A core that has started without a policy gets none.
    pub fn replace(&self, compiled: Compiled) {
        if self.has_policy() {
            self.0.compiled.store(Some(Arc::new(compiled)));
        }
    }

    /// None if there is neither a policy nor any guard.
    pub fn of(head: &Parts) -> Option<&Self> {
        head.extensions.get().filter(|this: &&Self| this.has_policy() || !this.0.guards.in_force().is_empty())
    }

    /// What applies to the pulls of a principal. Nodes of the mesh may read everything: a plugin lists what
    /// it could not serve, and its events would otherwise become dead letters.
    pub fn for_pulls<'a>(head: &'a Parts, principal: &Principal) -> Option<&'a Self> {
        Self::of(head).filter(|_| !matches!(principal, Principal::Plugin(_) | Principal::Core))
    }

    /// Whether anything in this OCI repository may be refused.
    pub async fn applies_to(&self, head: &Parts, repository: &RepositoryName) -> bool {
        self.has_policy() || self.0.guards.apply_to(head, repository).await
    }

    pub fn guards(&self) -> &Arc<Guards> {
        &self.0.guards
    }

    pub fn has_policy(&self) -> bool {
        self.0.compiled.load().is_some()
    }

    pub fn policy(&self) -> Option<Arc<Policy>> {
        self.0.compiled.load().as_ref().map(|compiled| Arc::clone(&compiled.policy))
    }

    /// Whether this layer of a referrer may be read as a signature or an attestation.
    pub fn verifies(&self, layer: &Descriptor) -> bool {
        self.has_keys() && verifier::is_verifiable(layer)
    }

    /// The blobs whose content decides whether a manifest is an attachment.
    pub fn classified_blobs(manifest: &Manifest) -> BTreeSet<Digest> {
        let is_read = attachment::is_candidate(manifest) && attachment::is_decidable(manifest);
        manifest.blobs().filter(|_| is_read).map(|blob| blob.digest).collect()
    }

    /// Fails unless the policy admits the artifact under every tag.
    pub fn check<'a>(
        &'a self,
        head: &'a Parts,
        question: Question<'a>,
    ) -> BoxFuture<'a, Result<(), Refusal>> {
        self.check_copy(head, question, Source::Nothing)
    }

    /// Like [`check`](Self::check), for an artifact that is about to be copied.
    ///
    /// Boxed, so that it is compiled once, here, and not in each crate that awaits it.
    #[inline(never)]
    pub fn check_copy<'a>(
        &'a self,
        head: &'a Parts,
        question: Question<'a>,
        source: Source<'a>,
    ) -> BoxFuture<'a, Result<(), Refusal>> {
        Box::pin(async move {
            // Guards refuse no push, and only images can embed manifests that a client would use.
            let is_for_runtime = question.action == Action::Pull && question.repository.plugin().is_none();
            if !(self.has_policy() || (is_for_runtime && self.applies_to(head, question.repository).await)) {
                return self.judge(head, question, source).await;
            }
            let mut embedded = embedded_manifests(question.manifest)?;
            self.judge(head, question, source).await?;
            if question.action != Action::Pull {
                return Ok(());
            }
            // Whoever gets an index gets the manifests that it embeds, so their pulls are judged now.
            let place = source.of_manifests(question.repository);
            let mut seen = BTreeSet::new();
            while let Some(digest) = embedded.pop() {
                if !seen.insert(digest) {
                    continue;
                }
                artifact::within_limit(seen.len(), "manifests")?;
                let found = artifact::find(&self.0.registry, place, digest.into()).await?;
                let missing =
                    || cannot_judge(format_args!("it embeds {digest}, which is not stored; pull that first"));
                let manifest = &found.ok_or_else(missing)?;
                embedded.extend(embedded_manifests(manifest)?);
                self.judge(head, Question { tags: &[], manifest, ..question }, source).await?;
            }
            Ok(())
        })
    }

    /// Asks the guards about one manifest, and then the policy.
    async fn judge(&self, head: &Parts, question: Question<'_>, source: Source<'_>) -> Result<(), Refusal> {
        let passed = self.ask_guards(head, question, source).await?;
        let Some(compiled) = self.0.compiled.load_full() else { return Ok(()) };
        Box::pin(self.ask_policy(&compiled, head, (question, source), passed.map(|passed| passed.input())))
            .await
    }

    async fn ask_guards(
        &self,
        head: &Parts,
        question: Question<'_>,
        source: Source<'_>,
    ) -> Result<Option<Passed>, Refusal> {
        let guards = &self.0.guards;
        if head.extensions.get::<Unguarded>().is_some() || guards.in_force().is_empty() {
            return Ok(None);
        }
        guards.check(head, question, source).await.map_err(|problem| {
            let download = refused_download(&problem, head, question).map(Box::new);
            Refusal { download, ..problem.into() }
        })
    }

    async fn ask_policy(
        &self,
        Compiled { policy, verifier }: &Compiled,
        head: &Parts,
        (question, source): (Question<'_>, Source<'_>),
        guards: Option<Value>,
    ) -> Result<(), Refusal> {
        let Question { principal, action, repository, tags, manifest } = question;
        let inspector = &self.0.guards.inspector;
        // This may take many small reads, during which it must not keep other artifacts from being judged.
        let kind = inspector.classifier.kind(source.of_blobs(repository), manifest).await;
        let kind = kind.map_err(artifact::unread)?;
        let package = inspector.package(question, source).await?;
        let mut allowance = inspector.allowances.open().await?;
        let lookups = source.lookups(&self.0.lookups, question);
        let places = (source.of_manifests(repository), source.coming());
        let mut artifact =
            artifact::describe(&self.0.registry, verifier, places, (manifest, package), &mut allowance)
                .await?;
        artifact::set_kind(&mut artifact, &manifest.manifest, kind);
        if let Some(Value::Array(all)) = artifact.get_mut("tags") {
            let new: Vec<_> = tags.iter().map(|tag| json!(tag)).filter(|tag| !all.contains(tag)).collect();
            all.extend(new);
        }
        let untagged = tags.is_empty().then_some(None);
        let tags: Vec<Option<&Tag>> = tags.iter().map(Some).chain(untagged).collect();
        for tag in tags {
            let mut access = json!({
                "principal": { "name": principal.name(), "kind": principal.kind(), "groups": principal.groups() },
                "action": action,
                "repository": repository,
                "artifact": artifact,
            });
            if let Some(access) = access.as_object_mut() {
                access.extend(tag.map(|tag| ("tag".to_owned(), json!(tag))));
                access.extend(guards.clone().map(|guards| ("guards".to_owned(), guards)));
            }
            let mut input = Input::new(head.method.as_str(), head.uri.path());
            input.principal = principal.name();
            input.access = Some(access);
            // Records of refusals outlive the allowance, so they do not keep a large input.
            let forget =
                |refusal: Refusal| if allowance.is_large() { refusal.problem.into() } else { refusal };
            self.decide(policy, input, &lookups).await.map_err(forget)?;
        }
        Ok(())
    }

    async fn decide(
        &self,
        policy: &Arc<Policy>,
        input: Input,
        lookups: &Arc<dyn Lookups>,
    ) -> Result<(), Refusal> {
        let Shared { policies, decisions, .. } = &*self.0;
        let refusal = match policies.attempt(policy, input, Arc::clone(lookups)).await {
            Ok((Decision::Forward { .. }, _)) => return Ok(()),
            Ok((decision, trail)) => {
                Refusal { problem: denial(&decision), trail: Some(trail), attempt: None, download: None }
            }
            Err(attempt) => {
                error!(error = %Chain(&attempt.error), "The admission policy failed, so the request is refused");
                let may_pass =
                    matches!(attempt.error, EvalError::Lookup(_) | EvalError::Outage(_) | EvalError::Busy);
                let status = if may_pass {
                    StatusCode::SERVICE_UNAVAILABLE
                } else {
                    StatusCode::INTERNAL_SERVER_ERROR
                };
                let problem = Problem::new(status, "the admission policy failed");
                Refusal { problem, trail: None, attempt: Some(attempt), download: None }
            }
        };
        decisions.remember(policy);
        Err(refusal)
    }

    /// For a refusal that a client gets. If a guard has refused a download, the activity and the metrics have that.
    pub fn count(&self, refusal: &Refusal) {
        refusal.download.iter().for_each(|download| self.0.guards.note_refusal(download));
    }

    /// Records the refusal of a request that has no other record.
    pub fn keep(&self, head: &Parts, principal: &Principal, refusal: &Refusal) -> DecisionId {
        let mut record = Record::begin(decisions::Request {
            method: head.method.clone(),
            target: head.uri.path_and_query().map(ToString::to_string).unwrap_or_default(),
            principal: principal.name(),
            client: head.extensions.get::<ClientAddress>().map(|client| client.0),
        });
        refusal.note(&mut record);
        self.count(refusal);
        let id = record.id;
        self.0.decisions.keep(record);
        id
    }
}

/// None for a promotion, which asks the same question.
fn refused_download(problem: &Problem, head: &Parts, question: Question<'_>) -> Option<RefusedDownload> {
    let Question { principal, repository, tags, manifest, .. } = question;
    let asked = guards::through(head).map_or(owner_key(repository), RepositoryName::as_str);
    let package = package::Package::of(repository, manifest);
    let mut download =
        RefusedDownload::new(problem, principal, asked, package).filter(|_| head.method.is_safe())?;
    download.member = Some(owner_key(repository)).filter(|member| *member != asked).map(str::to_owned);
    download.tag = tags.first().filter(|_| repository.plugin().is_none()).map(Tag::to_string);
    Some(download)
}

fn embedded_manifests(stored: &StoredManifest) -> Result<Vec<Digest>, Problem> {
    runtimes::embedded_manifests(&stored.content).map_err(cannot_judge)
}

fn cannot_judge(cause: impl std::fmt::Display) -> Problem {
    Problem::new(StatusCode::FORBIDDEN, format!("admission cannot judge this manifest: {cause}"))
        .with_code(Code::Undecidable)
}

fn denial(decision: &Decision) -> Problem {
    let Decision::Deny { status, reason } = decision else {
        let detail = "the admission policy failed: the action of its output is neither forward nor deny";
        return Problem::new(StatusCode::INTERNAL_SERVER_ERROR, detail);
    };
    let colon = if reason.is_empty() { "" } else { ": " };
    let status = StatusCode::from_u16(*status).unwrap_or(StatusCode::FORBIDDEN);
    Problem::new(status, format!("refused by the admission policy{colon}{reason}")).with_code(Code::Policy)
}

// === impl Refusal ===

impl Refusal {
    /// The repositories in which the policy has looked for manifests or tags.
    pub fn looked_into(&self) -> impl Iterator<Item = &RepositoryName> {
        self.trail.iter().flat_map(|trail| trail.lookups.iter()).map(|(lookup, _)| lookup.repository())
    }

    /// Whether the artifact was judged. Otherwise the policy or the registry has failed.
    pub fn is_denial(&self) -> bool {
        self.problem.status().is_client_error()
    }

    /// Makes the refusal the decision that `record` explains.
    pub fn note(&self, record: &mut Record) {
        record.status = self.problem.status();
        record.detail = Some(self.problem.detail().to_owned());
        record.decision = self.trail.as_ref().map(Decided::of).unwrap_or_default();
        record.trail.clone_from(&self.trail);
        record.attempt.clone_from(&self.attempt);
        record.failure = self.attempt.as_ref().map(|attempt| Chain(&attempt.error).to_string());
    }
}

impl From<Problem> for Refusal {
    fn from(problem: Problem) -> Self {
        Self { problem, trail: None, attempt: None, download: None }
    }
}
