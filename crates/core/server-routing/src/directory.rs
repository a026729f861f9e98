//! The plugins of the mesh as this core knows them: discovered, pulled, verified, admitted, published.

mod agreement;
mod allowance;
mod arrival;
mod cache;
mod canary_events;
mod catalog;
mod comparing;
mod interests;
mod migrations;
mod parts;
mod pull;
mod reach;
mod record;
mod roster;
mod snapshot;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::{Instant as StdInstant, SystemTime, UNIX_EPOCH};

use futures::FutureExt as _;
use gossamer_cluster::View;
use gossamer_events::subscription::Limits;
use gossamer_identity::GrantPattern;
use gossamer_node::Chain;
use gossamer_node::Presence;
use gossamer_oci::{Digest, PluginName};
use gossamer_policy::rollout::Verdict;
use gossamer_policy::{EvalError, Mount, Overlap, Policies, Policy, PolicySource, Refused};
use gossamer_registry::Registry;
use gossamer_server_base::{debug, info, warn};
use gossamer_wire::rollout::{Rollout, Rollouts};
use gossamer_wire::{NodeId, Role};
use semver::Version;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use crate::plans::{self, PlanTable, Plans, Retirement};
use crate::proxy::Pool;

use agreement::Agreement;
use allowance::Allowances;
use arrival::Joining;
use cache::{Cache, Writer};
use comparing::CoreReport;
use reach::Unreachable;
use record::{Existing, Record, Records};
use roster::{Clock, Input, JudgeFailure, Output, Preferences, PullFailure, Roster};

pub use crate::instance::Instance;
pub use agreement::{Difference, Way, differences};
pub use cache::Seal;
pub use catalog::{Recorder, record_plan};
pub use comparing::ask;
pub use interests::is_index;
pub use roster::{
    Announced, AnnouncementState, Claim, Conflicts, Hint, Kept, Obstacle, Part, Rules, Since, UnroutedVersion,
};
pub use snapshot::{Active, Held, NoRoute, Plugin, Route, Snapshot};

pub use snapshot::media_types;

/// How many pulls run at once. A core that starts in a large mesh asks every node, but not all at the same moment.
const PULLS_MAX: usize = 16;

/// What the directory depends on.
pub struct Config {
    pub presence: Presence,
    pub policies: Policies,
    pub proxy: Pool,
    /// Where verified announcements are kept.
    pub cache: PathBuf,
    /// Authenticates the announcements that this node stored.
    pub seal: Seal,
    pub mounts: Vec<Mount>,
    pub pins: BTreeMap<PluginName, Version>,
    /// What happens with media types that several plugins claim.
    pub rules: Rules,
    /// What operators want of versions, in addition to `pins`.
    pub plans: Plans,
    /// Policies that may run in this process.
    pub trusted: BTreeSet<Digest>,
}

/// The plugins of the mesh. Cheap to clone; all clones read the same snapshots.
#[derive(Clone)]
pub struct Directory {
    snapshot: watch::Receiver<Arc<Snapshot>>,
    dissent: watch::Receiver<Dissent>,
    overlaps: watch::Sender<Overlaps>,
    plans: watch::Receiver<Arc<PlanTable>>,
    pins: Arc<BTreeMap<PluginName, Version>>,
    view: watch::Receiver<Arc<View>>,
    waiters: Arc<Semaphore>,
    joining: Arc<OnceLock<Joining>>,
}

/// The cores that route differently from this one, and since when.
pub type Dissent = Arc<BTreeMap<NodeId, StdInstant>>;

/// The conflicts between plugins that were found.
pub type Overlaps = Arc<Vec<Overlap>>;

/// The single task that follows the cluster.
pub struct Follower {
    roster: Roster<Arc<Policy>>,
    allowances: Allowances,
    config: Config,
    plans: watch::Receiver<Arc<PlanTable>>,
    cache: Cache,
    writer: Writer,
    existing: Existing,
    /// What the catalog should have.
    records: watch::Sender<Records>,
    /// The digest that was last sent to other cores.
    told: Option<Digest>,
    agreement: Agreement,
    dissent: watch::Sender<Dissent>,
    view: watch::Receiver<Arc<View>>,
    snapshots: watch::Sender<Arc<Snapshot>>,
    pulls: Arc<Semaphore>,
    unreachable: watch::Sender<Unreachable>,
    subscription_limits: Limits,
    implied: Arc<pull::Implied>,
    repository_mounts: Vec<snapshot::RepositoryMount>,
    work: JoinSet<Input<Arc<Policy>>>,
    /// Begins once the remembered plugins are admitted, which can take long.
    joining: Arc<OnceLock<Joining>>,
}

// === impl Config ===

impl Config {
    /// Opens the cache; needs a tokio runtime. The directory is empty until the follower, which the caller runs as a
    /// task, has started.
    pub fn open(self) -> io::Result<(Directory, Follower)> {
        let cache = Cache::open(self.cache.clone(), self.seal.clone())?;
        let (snapshots, snapshot) = watch::channel(Arc::new(Snapshot::empty()));
        let (dissent, dissenting) = watch::channel(Dissent::default());
        let preferences = preferences(&self.pins, &self.plans.table());
        let follower = Follower {
            roster: Roster::new(preferences, self.rules.clone(), clock()),
            allowances: Allowances::default(),
            plans: self.plans.watch(),
            writer: Writer::new(cache.clone()),
            cache,
            existing: Existing::default(),
            records: watch::Sender::default(),
            told: None,
            agreement: Agreement::default(),
            dissent,
            view: self.presence.cluster().watch(),
            snapshots,
            pulls: Arc::new(Semaphore::new(PULLS_MAX)),
            unreachable: watch::Sender::default(),
            subscription_limits: Limits::default(),
            implied: Arc::default(),
            repository_mounts: Vec::new(),
            work: JoinSet::new(),
            joining: Arc::default(),
            config: self,
        };
        let overlaps = watch::Sender::default();
        let (plans, pins) = (follower.plans.clone(), Arc::new(follower.config.pins.clone()));
        let view = follower.view.clone();
        let waiters = Arc::new(Semaphore::new(arrival::WAITERS_MAX));
        let joining = Arc::clone(&follower.joining);
        Ok((
            Directory { snapshot, dissent: dissenting, overlaps, plans, pins, view, waiters, joining },
            follower,
        ))
    }
}

// === impl Directory ===

impl Directory {
    /// Returns the current plugins.
    pub fn snapshot(&self) -> Arc<Snapshot> {
        Arc::clone(&self.snapshot.borrow())
    }

    /// Waits until requests are routed by the present plan of `plugin`, or until the core stops.
    pub async fn until_planned(&self, plugin: &PluginName) {
        let wanted = self.plans.borrow().stamps().get(plugin).copied();
        let mut snapshots = self.watch();
        let _stopped = snapshots.wait_for(|snapshot| snapshot.plan_stamp(plugin) >= wanted).await;
    }

    /// The plugins that are pinned or have had a plan. A snapshot may not have a plan yet that was just acknowledged.
    pub fn rollouts(&self) -> Rollouts {
        let (snapshot, plans) = (self.snapshot(), Arc::clone(&self.plans.borrow()));
        let rollout = |plugin: &PluginName| {
            let plan = plans.get(plugin).cloned().unwrap_or_default();
            Rollout {
                generation: plans.stamps().get(plugin).map_or(0, |stamp| stamp.generation),
                pin: plan.pin.or_else(|| self.pins.get(plugin).cloned()),
                canary: plan.canary.map(|canary| canary.version),
                rolled_back: plan
                    .ended
                    .filter(|ended| ended.verdict == Verdict::RolledBack)
                    .map(|ended| ended.version),
                instances: snapshot
                    .instances(plugin)
                    .iter()
                    .map(|one| (one.node, one.version.clone()))
                    .collect(),
            }
        };
        plans
            .stamps()
            .keys()
            .chain(self.pins.keys())
            .map(|plugin| (plugin.clone(), rollout(plugin)))
            .collect()
    }

    /// Returns the cores that route differently.
    pub fn dissent(&self) -> Dissent {
        Arc::clone(&self.dissent.borrow())
    }

    /// Returns the plugins that were found to conflict.
    pub fn overlaps(&self) -> Overlaps {
        Arc::clone(&self.overlaps.borrow())
    }

    /// Replaces them with the result of a new scan.
    pub fn publish_overlaps(&self, overlaps: Vec<Overlap>) {
        self.overlaps.send_replace(Arc::new(overlaps));
    }

    /// Returns a receiver that is notified of every change.
    pub fn watch(&self) -> watch::Receiver<Arc<Snapshot>> {
        self.snapshot.clone()
    }
}

// === impl Follower ===

impl Follower {
    /// Sets what plugins may subscribe to. Without it, they may subscribe to everything.
    pub fn limit_subscriptions(&mut self, limits: Limits) {
        self.subscription_limits = limits;
    }

    /// Sets the media types that a plugin may claim by its name, if its certificate lists none.
    pub fn imply_media_types(&mut self, implied: BTreeMap<PluginName, Vec<GrantPattern>>) {
        self.implied = Arc::new(implied);
    }

    pub fn mount_repositories(&mut self, mounts: Vec<snapshot::RepositoryMount>) {
        self.repository_mounts = mounts;
    }

    /// Admits what this core knew in its last run, so that blobs are served before any plugin is discovered. Returns
    /// once every remembered policy has been judged.
    pub async fn remember(&mut self) {
        self.restore(&Records::new()).await;
    }

    /// Like [`Self::remember`], and also admits what the catalog has. The caller runs the recorder as a task.
    pub async fn remember_with(&mut self, registry: &Registry) -> Result<Recorder, gossamer_registry::Error> {
        self.restore(&catalog::load(registry).await?).await;
        Ok(Recorder::new(registry.clone(), self.records.subscribe()))
    }

    async fn restore(&mut self, records: &Records) {
        // The plans come first, since they say which announcements are still wanted.
        self.config.plans.adopt(&record::plans(records).register());
        self.roster.prefer(preferences(&self.config.pins, &self.config.plans.table()));
        self.existing = Existing::of(records);
        let mut announcements = self.cache.load().unwrap_or_else(|error| {
            warn!(%error, "Cannot read the cached announcements");
            Vec::new()
        });
        announcements.extend(records.values().flat_map(Record::kept));
        let claims = announcements.iter().flat_map(Claim::remembered).collect();
        self.perform(Input::Offered(announcements, claims));
        loop {
            while let Some(judged) = self.work.join_next().await {
                if let Ok(input) = judged {
                    self.perform(input);
                }
            }
            // A policy that could not be judged is judged again, a few times.
            let Some(deadline) = self.roster.deadline() else { break };
            sleep_until(Instant::from_std(deadline)).await;
            self.perform(Input::Tick);
        }
        self.publish();
        self.joining.get_or_init(Joining::begin);
    }

    /// Follows the cluster until `closing` is cancelled.
    pub async fn run(mut self, closing: CancellationToken) {
        self.view.mark_changed();
        let cluster = self.config.presence.cluster().clone();
        let mut unreachable = self.unreachable.subscribe();
        let proxy = self.config.proxy.clone();
        let probing =
            reach::follow(cluster.clone(), proxy, self.snapshots.subscribe(), self.unreachable.clone());
        self.spawn(probing.map(|()| Input::Tick));
        let counting = canary_events::count(cluster, self.snapshots.subscribe(), self.config.plans.clone());
        self.spawn(counting.map(|()| Input::Tick));
        loop {
            let now = Instant::now().into_std();
            let deadlines = self.roster.deadline().into_iter().chain(self.agreement.deadline(now));
            let deadline = deadlines.min().map(Instant::from_std);
            let input = tokio::select! {
                () = closing.cancelled() => break,
                Ok(()) = self.plans.changed() => {
                    self.plans.mark_unchanged();
                    self.publish();
                    self.compare();
                    continue;
                }
                Ok(()) = unreachable.changed() => {
                    self.publish();
                    continue;
                }
                Ok(()) = self.view.changed() => Input::Hints(hints(&self.view.borrow_and_update())),
                Some(done) = self.work.join_next() => match done {
                    Ok(input) => input,
                    Err(error) => {
                        warn!(%error, "A task that pulls or admits failed");
                        continue;
                    }
                },
                () = until(deadline) => Input::Tick,
            };
            self.step(input);
            self.compare();
        }
        self.writer.close().await;
    }

    /// Finds the cores that route differently, and asks those that still do after a while.
    fn compare(&mut self) {
        let now = Instant::now().into_std();
        let snapshot = Arc::clone(&self.snapshots.borrow());
        let cluster = self.config.presence.cluster().clone();
        self.agreement.observe(snapshot.digest(), gossiped(&cluster.view()), now);
        for core in self.agreement.due(now) {
            let learning = comparing::learn(cluster.clone(), core, Arc::clone(&snapshot));
            let known = self.config.plans.clone();
            self.spawn(async move {
                let CoreReport { kept, claims, plans } = learning.await;
                known.adopt(&plans);
                Input::Offered(kept, claims)
            });
        }
        let (cores, longest) = self.agreement.measure(now);
        metrics::gauge!("gossamer_directory_disagreement_cores").set(cores as f64);
        metrics::gauge!("gossamer_directory_disagreement_seconds").set(longest.as_secs_f64());
        let dissent = self.agreement.dissent();
        self.dissent.send_if_modified(|known| {
            let is_changed = **known != dissent;
            if is_changed {
                *known = Arc::new(dissent);
            }
            is_changed
        });
    }

    /// Boxed, so that tokio's task is compiled once for all kinds of work.
    fn spawn(&mut self, work: impl Future<Output = Input<Arc<Policy>>> + Send + 'static) {
        self.work.spawn(work.boxed());
    }

    fn step(&mut self, input: Input<Arc<Policy>>) {
        if self.perform(input) {
            self.publish();
        }
    }

    /// Processes one input and all that follows from it. Returns whether there is something to publish.
    fn perform(&mut self, input: Input<Arc<Policy>>) -> bool {
        let mut is_changed = false;
        for output in self.roster.handle(input, Instant::now().into_std()) {
            match output {
                Output::Pull(hint) => self.pull(hint),
                Output::Judge(digest, policy) => self.judge(digest, policy),
                Output::Changed => is_changed = true,
            }
        }
        is_changed
    }

    fn pull(&mut self, hint: Hint) {
        let allowed = self.allowances.take(hint.node, hint.announcement, Instant::now().into_std());
        if let Err(wait) = allowed {
            metrics::counter!("gossamer_directory_announcements_deferred_total").increment(1);
            let reason =
                format!("the node announces too often; the next one is pulled in {} s", wait.as_secs() + 1);
            self.spawn(async move { Input::Pulled(hint, Err(PullFailure::Unanswered(reason))) });
            return;
        }
        let cluster = self.config.presence.cluster().clone();
        let proxy = self.config.proxy.clone();
        let (pulls, implied) = (Arc::clone(&self.pulls), Arc::clone(&self.implied));
        self.spawn(async move {
            let _permit = pulls.acquire().await;
            let result = pull::pull(&cluster, &proxy, &implied, &hint).await;
            if let Err(failure) = &result {
                debug!(node = %hint.node, plugin = %hint.plugin, ?failure, "Announcement was not accepted");
            }
            Input::Pulled(hint, result.map(Arc::new))
        });
    }

    fn judge(&mut self, digest: Digest, policy: gossamer_wire::Policy) {
        let policies = self.config.policies.clone();
        let is_trusted = self.config.trusted.contains(&digest);
        self.spawn(async move {
            let judged = admit(&policies, digest, &policy, is_trusted).await;
            match &judged {
                Ok(_) => info!(policy = %digest, is_trusted, "Policy is admitted"),
                Err(JudgeFailure::Refused(reason)) => warn!(policy = %digest, reason, "Policy is refused"),
                Err(JudgeFailure::Unchecked(reason)) => {
                    warn!(policy = %digest, reason, "Policy could not be checked, will retry");
                }
            }
            Input::Judged(digest, judged)
        });
    }

    fn publish(&mut self) {
        let plans = self.config.plans.table();
        let preferences = preferences(&self.config.pins, &plans);
        self.roster.prefer(preferences.clone());
        let kept = self.roster.kept();
        self.existing.follow(&kept, &plans, clock().since);
        self.record(self.existing.records(&kept, &plans));
        let snapshot = Snapshot::new(self.roster.plugins(), &self.config.mounts, &preferences.pins);
        let snapshot = snapshot.expecting(self.existing.expected(&plans));
        let snapshot = snapshot.subscribing(&self.subscription_limits).mounting(&self.repository_mounts);
        let snapshot = snapshot.avoiding(self.unreachable.borrow().clone());
        let snapshot = Arc::new(snapshot.planned(plans).claimed(self.roster.claims()));
        self.config.proxy.retain(&snapshot.nodes());
        self.allowances.retain(&snapshot.nodes(), Instant::now().into_std());
        metrics::gauge!("gossamer_directory_plugins").set(snapshot.plugins().len() as f64);
        let before = self.snapshots.send_replace(Arc::clone(&snapshot));
        if let Some(joining) = self.joining.get() {
            joining.meet(snapshot.admitted().iter().map(|instance| &instance.plugin));
        }
        // Not for an instance that was there before: this core may only be late to see it leave.
        for (plugin, retirement) in &preferences.retired {
            if snapshot.instances(plugin).iter().any(|instance| !before.admitted().contains(instance)) {
                self.config.plans.set_retirement(plugin, None);
            } else if *retirement == Retirement::Forgotten
                && before.plugins().contains_key(plugin)
                && !snapshot.plugins().contains_key(plugin)
            {
                // It has a successor, and must not come back from another core's disk when that one goes.
                self.config.plans.set_retirement(plugin, Some(Retirement::Removed));
            }
        }
        let digest = snapshot.digest();
        if self.told.replace(digest) != Some(digest) {
            info!(%digest, plugins = snapshot.plugins().len(), "Routes have changed");
            self.config.presence.change(|record| record.route_table = Some(digest));
        }
        self.writer.keep(kept);
    }

    fn record(&self, records: Records) {
        if *self.records.borrow() != records {
            self.records.send_replace(records);
        }
    }
}

/// Admits a policy in an evaluator process, or loads a trusted one into this process.
async fn admit(
    policies: &Policies,
    digest: Digest,
    policy: &gossamer_wire::Policy,
    is_trusted: bool,
) -> Result<Arc<Policy>, JudgeFailure> {
    let source = PolicySource::parse(digest, policy.module.clone(), &policy.data)
        .map_err(|error| JudgeFailure::Refused(Chain(&error).to_string()))?;
    let admitted = if is_trusted { policies.trust(&source) } else { policies.admit(&source).await };
    admitted.map_err(|refused| {
        let reason = Chain(&refused).to_string();
        if may_pass(&refused) { JudgeFailure::Unchecked(reason) } else { JudgeFailure::Refused(reason) }
    })
}

/// Whether a busy machine may have been the cause, as far as this can be determined.
fn may_pass(refused: &Refused) -> bool {
    match refused {
        Refused::Unchecked(_) => true,
        Refused::Trial(error) => matches!(error, EvalError::Exceeded(_) | EvalError::Evaluator(_)),
        Refused::Source(_) | Refused::Module(_) | Refused::Package(_) => false,
    }
}

/// Returns the versions that the configuration and the plans prefer, and all that they name.
fn preferences(pins: &BTreeMap<PluginName, Version>, plans: &PlanTable) -> Preferences {
    let named = plans
        .iter()
        .flat_map(|(plugin, plan)| plan.versions().map(|version| (plugin.clone(), version.clone())));
    let pins = plans::pins(pins, plans);
    Preferences { named: named.chain(pins.clone()).collect(), pins, retired: plans.retired.clone() }
}

/// Returns what nodes that are not leaving announce, according to gossip.
fn hints(view: &View) -> BTreeSet<Hint> {
    let staying = view.others().filter(|member| !member.is_leaving());
    staying
        .filter_map(|member| {
            let record = member.record.as_ref()?;
            // The role is that of the node's certificate, once that is known. An announcement that claims another name
            // is pulled, refused and shown.
            let plugin = member.role()?.plugin()?.clone();
            Some(Hint { node: member.node, plugin, announcement: record.announcement? })
        })
        .collect()
}

/// Returns the route table digests that the other cores gossip.
fn gossiped(view: &View) -> impl Iterator<Item = (NodeId, Option<Digest>)> {
    let cores = view.having(&Role::Core).filter(|member| member.node != view.me() && !member.is_leaving());
    cores.map(|core| (core.node, core.record.as_ref().and_then(|record| record.route_table)))
}

/// Reads the time of day. The roster derives later times from the instants that it is given.
fn clock() -> Clock {
    let today = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let since = Since::from_millis(u64::try_from(today.as_millis()).unwrap_or(u64::MAX));
    Clock { at: Instant::now().into_std(), since }
}

async fn until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}
