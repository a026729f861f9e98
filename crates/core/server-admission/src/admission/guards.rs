//! Applies the guards of repositories, teams and the registry. Admission asks here, before it asks a policy.

mod ahead;
mod blocked_images;
mod caches;
mod checks;
mod coverage;
mod fixes;
mod groups;
mod images;
mod inventory;
mod names;
mod origins;
mod overdue;
mod packages;
mod refusals;
mod scans;
mod shared;
mod sources;
mod verdicts;

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use bytes::Bytes;
use futures::future::BoxFuture;
use gossamer_guards::{Evidence, GuardSet, Objection, Scope, Status};
use gossamer_oci::refusal::Code;
use gossamer_oci::{Digest, PluginName, RepositoryName};
use gossamer_registry::Registry;
use gossamer_server_access::access::{Access, Action, Principal};
use gossamer_server_base::{info, warn};
use gossamer_server_routing::directory::Directory;
use gossamer_settings::images::Layout;
use http::StatusCode;
use http::request::Parts;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::admission::{Inspector, Question, Source};
use crate::problem::Problem;
use coverage::{Coverage, Coverages};
pub use groups::OpenGroup;
pub use inventory::{Entry, Extent, Selection, Unchecked};
pub(crate) use refusals::RefusedDownload;
pub use sources::Sources;

/// Its members pull images that have no scan yet. Only administrators set a user's groups.
const SCANNERS: &str = "scanners";

const LOOK_EVERY: Duration = Duration::from_millis(500);
/// After a format could not judge all that is stored.
const JUDGE_AGAIN_AFTER: Duration = Duration::from_secs(5);
/// In the input of a policy.
const FLAWS_MAX: usize = 1000;

/// In the extensions of a request that is for another repository than the one that has the artifact: for a group, or
/// for the target of a promotion. The guards of both apply.
#[derive(Clone, Debug)]
pub struct Through(pub RepositoryName);

/// What only the gateway can find out about formats.
pub trait Formats: Send + Sync {
    /// At any depth. Empty for a repository that is no group.
    fn members_of<'a>(
        &'a self,
        repository: &'a RepositoryName,
    ) -> BoxFuture<'a, Result<Vec<RepositoryName>, Problem>>;

    /// The query and the answer are JSON, and a plugin without the call answers nothing. The error is the end of a
    /// sentence about the plugin.
    fn ask<'a>(
        &'a self,
        format: &'a PluginName,
        path: &'static str,
        query: Bytes,
    ) -> BoxFuture<'a, Result<Bytes, String>>;
}

pub struct Guards {
    pub(super) registry: Registry,
    access: Arc<Access>,
    directory: Directory,
    formats: Arc<dyn Formats>,
    in_force: Box<dyn Fn() -> Arc<GuardSet> + Send + Sync>,
    layout: Box<dyn Fn() -> Arc<Layout> + Send + Sync>,
    pub(crate) inspector: Inspector,
    pub sources: Sources,
    coverages: Coverages,
    verdicts: verdicts::Verdicts,
    origins: origins::Origins,
    images: images::Images,
    overdue: overdue::Overdue,
    unshared: shared::Unshared,
    refusals: refusals::Refusals,
    /// Why the last walk has left stored versions without their verdicts.
    unjudged: ArcSwapOption<String>,
}

/// What the guards have found of an artifact that they let pass.
pub(crate) struct Passed {
    coverage: Arc<Coverage>,
    evidence: Evidence,
    objections: Vec<Objection>,
}

impl Guards {
    pub fn new(
        registry: &Registry,
        access: &Arc<Access>,
        directory: &Directory,
        formats: &Arc<dyn Formats>,
        in_force: impl Fn() -> Arc<GuardSet> + Send + Sync + 'static,
    ) -> Self {
        Self {
            registry: registry.clone(),
            access: Arc::clone(access),
            directory: directory.clone(),
            formats: Arc::clone(formats),
            in_force: Box::new(in_force),
            layout: Box::new(Arc::default),
            inspector: Inspector::new(registry),
            sources: Sources::new(registry.clone()),
            coverages: Coverages::default(),
            verdicts: verdicts::Verdicts::new(registry.clone(), directory.clone(), Arc::clone(formats)),
            origins: origins::Origins::default(),
            images: images::Images::default(),
            overdue: overdue::Overdue::default(),
            unshared: shared::Unshared::default(),
            refusals: refusals::Refusals::default(),
            unjudged: ArcSwapOption::empty(),
        }
    }

    /// Tells it of the groups and caches of images.
    #[must_use]
    pub fn with_layout(self, layout: impl Fn() -> Arc<Layout> + Send + Sync + 'static) -> Self {
        Self { layout: Box::new(layout), ..self }
    }

    pub fn layout(&self) -> Arc<Layout> {
        (self.layout)()
    }

    pub fn in_force(&self) -> Arc<GuardSet> {
        (self.in_force)()
    }

    /// Why some stored versions get 503.
    pub fn unjudged(&self) -> Option<String> {
        self.unjudged.load().as_deref().cloned().filter(|_| !self.in_force().is_empty())
    }

    /// Adopts each sync, and has formats judge what is stored after every change, so that they may be down when it is
    /// downloaded. Never returns.
    pub async fn follow(self: Arc<Self>) {
        let refreshing = async {
            loop {
                sleep(LOOK_EVERY).await;
                if !self.in_force().is_empty() {
                    // The last advisories hold, and `doctor` meets the same failure.
                    drop(self.sources.refresh().await);
                }
            }
        };
        tokio::join!(refreshing, self.keep_judging(), self.keep_writing_refusals());
    }

    async fn keep_judging(&self) {
        let mut judged = None;
        let mut again = None;
        loop {
            sleep(LOOK_EVERY).await;
            let guards = self.in_force();
            if guards.is_empty() {
                continue;
            }
            let state = Some((guards, self.sources.current().await.ok().map(|edition| edition.id)));
            if state == judged && again.is_none_or(|again| Instant::now() < again) {
                continue;
            }
            let began = Instant::now();
            // Without the advisories, a walk does not show which verdicts are needed.
            let result = match state {
                Some((_, Some(_))) => self.verdicts.prune_during(self.judge_stored()).await,
                Some(_) | None => self.judge_stored().await,
            };
            if let (Err(problem), None) = (&result, again) {
                warn!(
                    reason = problem.detail(),
                    "Cannot judge all stored packages for the guards, will try again"
                );
            }
            again = result.is_err().then(|| Instant::now() + JUDGE_AGAIN_AFTER);
            self.unjudged.store(result.err().map(|problem| Arc::new(problem.detail().to_owned())));
            judged = state;
            // It lists all guarded files, so it gets a tenth of the time at most.
            sleep(9 * began.elapsed()).await;
        }
    }

    /// Whether a guard may refuse something in this OCI repository. In doubt, yes.
    pub(crate) async fn apply_to(&self, head: &Parts, stored: &RepositoryName) -> bool {
        let coverage = self.coverage(stored, through(head)).await;
        !coverage.is_ok_and(|coverage| coverage.guards.is_empty() && !coverage.can_refuse_in_any_part)
    }

    /// Whether the guards are known to let this image pass, without a look at it or its attachments.
    pub async fn ignore_image(&self, head: &Parts, stored: &RepositoryName, image: &Digest) -> bool {
        self.coverage(stored, through(head)).await.is_ok_and(|coverage| coverage.ignores(image))
    }

    /// Whether this is a scanner, and a guard of the repository waits for its reports.
    pub async fn expects_scans_from(&self, principal: &Principal, repository: &RepositoryName) -> bool {
        (matches!(principal, Principal::Plugin(_)) || is_scanner(principal))
            && self.coverage(repository, None).await.is_ok_and(|coverage| coverage.scanners.has_keys())
    }

    /// No artifact's push is refused. But a package is judged before it is committed, so that its verdicts are there with it.
    pub(crate) async fn check(
        &self,
        head: &Parts,
        question: Question<'_>,
        source: Source<'_>,
    ) -> Result<Option<Passed>, Problem> {
        let Question { principal, action, repository, manifest, .. } = question;
        let coverage = self.coverage(repository, through(head)).await?;
        let is_image = repository.plugin().is_none();
        if action == Action::Push && coverage.scanners.has_keys() {
            images::require_readable_scans(&manifest.manifest)?;
        }
        let is_exempt =
            is_image && (action != Action::Pull || (is_scanner(principal) && coverage.scanners.has_keys()));
        if is_exempt {
            return Ok(None);
        }
        let passed = self.check_itself(&coverage, question, source).await?;
        if action == Action::Pull && coverage.can_refuse_in_any_part {
            self.check_shared_blobs(&coverage, question, source).await?;
        }
        Ok(passed)
    }

    /// Judges a manifest by what it says that it is.
    async fn check_itself(
        &self,
        coverage: &Arc<Coverage>,
        question: Question<'_>,
        source: Source<'_>,
    ) -> Result<Option<Passed>, Problem> {
        let Question { action, repository, manifest, .. } = question;
        if coverage.guards.is_empty() || coverage.ignores(&manifest.digest) {
            return Ok(None);
        }
        let evidence = if repository.plugin().is_none() {
            Box::pin(self.of_image(coverage, source.of_manifests(repository), manifest, question.tags)).await
        } else {
            match self.inspector.package(question, source).await {
                Ok(Some(package)) => {
                    let mut evidence = self.of_package(coverage, &package, coverage.judges_flaws()).await;
                    if let Some(evidence) = evidence.as_mut().filter(|_| action == Action::Pull) {
                        self.add_fix(coverage, &package, evidence).await;
                        self.hold_if_newer_than_advisories(
                            coverage,
                            &package,
                            Some(manifest.digest),
                            evidence,
                        )
                        .await;
                    }
                    Ok(evidence)
                }
                other => other.map(|_| None),
            }
        };
        if action != Action::Pull || (evidence.is_err() && !coverage.can_refuse(repository)) {
            return Ok(None);
        }
        let Some(evidence) = evidence? else { return Ok(None) };
        let objections = coverage.objections(&evidence);
        objections.first().map_or(Ok(()), |gravest| enforce(gravest, question.principal, repository))?;
        Ok(Some(Passed { coverage: Arc::clone(coverage), evidence, objections }))
    }
}

impl Passed {
    /// The value of `input.access.guards`.
    pub(crate) fn input(&self) -> Value {
        let names: Vec<_> = self.coverage.guards.iter().map(|active| &active.guard.name).collect();
        let mut flaws = self.evidence.all_flaws();
        flaws.truncate(FLAWS_MAX);
        json!({ "names": names, "flaws": flaws, "objections": self.objections })
    }
}

fn enforce(
    Objection { guard, status, reason }: &Objection,
    user: &Principal,
    repository: &RepositoryName,
) -> Result<(), Problem> {
    let scope = Scope::of(guard);
    match status {
        Status::Allowed | Status::Waived => Ok(()),
        Status::Reported => {
            info!(guard, %repository, principal = %user.name(), reason, "A guard would refuse a download");
            Ok(())
        }
        Status::Unjudged => {
            let detail = format!("held back by the guard of {scope}: {reason}");
            Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, detail).with_code(Code::AwaitingVerdict))
        }
        Status::Refused => {
            let detail = format!("refused by the guard of {scope}: {reason}");
            Err(Problem::new(StatusCode::FORBIDDEN, detail).with_code(Code::Guard))
        }
    }
}

pub(super) fn through(head: &Parts) -> Option<&RepositoryName> {
    head.extensions.get().map(|Through(repository)| repository)
}

pub fn is_scanner(principal: &Principal) -> bool {
    principal.groups().iter().any(|group| group == SCANNERS)
}

fn unread(error: gossamer_registry::Error) -> Problem {
    Problem::of_registry(&error, "cannot read what the guards need")
}
