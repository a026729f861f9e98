//! Reads and changes the resources of the catalog, and keeps this core's access control and quotas up to date with them.

mod applying;
mod archives;
mod aspects;
mod assignments;
mod blocked_images;
mod calls;
mod checks;
mod draft;
mod ending;
mod first_administrator;
mod following;
mod formats;
mod guards;
mod handover;
mod images;
mod in_force;
mod keep;
mod keys;
mod members;
mod migrations;
mod mirrors;
mod names;
mod omissions;
mod opening;
mod patterns;
mod planning;
mod plugins;
mod readers;
mod reading;
mod release;
mod repositories;
mod restoring;
mod rules;
mod secrets;
mod sections;
mod stamp;
mod state;
mod stubs;
mod teams;
#[cfg(test)]
mod tests;
mod undone;
mod upgrading;
mod upstreams;
mod users;
mod values;
mod view;
mod webhooks;
mod withdrawals;
mod writing;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use gossamer_events::Sequence;
use gossamer_guards::Scope;
use gossamer_node::Chain;
use gossamer_oci::refusal::Code;
use gossamer_registry::Registry;
use gossamer_registry::management::{HistoryEntry, ResourceChange, TeamShares, UNLIMITED_LOG};
use gossamer_server_access::access::{Access, Action, AuthzError, Mode, Principal, StoreError};
use gossamer_server_api::api;
use gossamer_server_base::tracing::info;
use gossamer_server_base::warn;
use gossamer_settings::Place;
use time::OffsetDateTime;
use tokio::sync::{Mutex, watch};
use tokio::time::sleep;

pub use applying::Recorder;
use draft::{Caller, Draft, Now, Outcome};
pub use first_administrator::administrators_rule;
pub use formats::{Client, FormatCall};
pub use guards::RecordedGuards;
pub use in_force::InForce;
use repositories::Rights;
pub use repositories::{repository_of_record, sections_of_record};
pub use sections::Push;
use state::State;
pub use state::{Defined, Kind};
pub use upgrading::{Carried, CarriedLogin};
pub use view::Document;
pub use withdrawals::{Withdrawals, grants};
pub use writing::PutOptions;

/// An attempt fails only if a change at another core has succeeded.
const ATTEMPTS_MAX: usize = 100;

type Edit<'a> = &'a (dyn Fn(&mut Draft<'_>, &Caller<'_>) -> Result<(), Error> + Sync);
type Formats = Box<dyn Fn() -> BTreeSet<String> + Send + Sync>;
type WrappingKeys = Box<dyn Fn() -> Vec<secrets::Key> + Send + Sync>;

/// What resources need to know of the core that keeps them.
pub struct Surroundings {
    /// The names of the plugins, at any time.
    pub formats: Formats,
    /// Keys that the core has again after a restart or a restore.
    pub wrapping_keys: WrappingKeys,
    pub defined: Defined,
    pub withdrawals: Withdrawals,
    /// What the set-up of 0.4.0 has left in the configuration.
    pub carried: Carried,
}

pub struct Resources {
    registry: Registry,
    access: Arc<Access>,
    formats: Formats,
    wrapping_keys: WrappingKeys,
    withdrawals: Withdrawals,
    in_force: watch::Sender<InForce>,
    /// Keeps an older reading from replacing a newer one.
    reading: Mutex<following::Reading>,
    changing: Mutex<()>,
    /// A hash takes 19 MiB.
    hashing: Mutex<()>,
    /// Whether other cores run on the same catalog.
    has_other_cores: AtomicBool,
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{0}")]
    Invalid(String),
    #[error("{0}")]
    Forbidden(String),
    #[error("{0}")]
    Unknown(String),
    #[error("{0}")]
    Conflict(String),
    /// The resource does not have the revision that the write names.
    #[error("{0}")]
    Outdated(String),
    #[error(transparent)]
    Registry(#[from] gossamer_registry::Error),
    #[error(transparent)]
    Credentials(#[from] StoreError),
    #[error("cannot compile the access policy with these resources")]
    Policy(#[from] AuthzError),
    /// A format has refused a call with this status, or was not reached.
    #[error("{1}")]
    Format(u16, String, Code),
    #[error("only some of the changes were made; repeat the command for the rest")]
    Partial(#[source] Box<Self>),
    #[error(
        "{0} begins with the name of a format, so it cannot mean images here; for packages, write artifacts/{0}"
    )]
    ShortName(String),
    #[error("cannot seal the secret")]
    Sealing,
    #[error("the core is stopping")]
    Stopping,
}

/// For whom a change is made, and whether it is only tried.
#[derive(Clone, Copy)]
struct Request<'a> {
    principal: &'a Principal,
    is_dry_run: bool,
    /// What it writes.
    wanted: &'a [Document],
    /// What it was checked for. It changes nothing if it would now do anything else.
    planned: Option<&'a [api::ResourceChange]>,
    /// Whom the history and the audit log name. A migration changes no setting, and is in neither.
    author: Option<&'a Principal>,
}

/// A change that was made, or only tried.
struct Committed {
    report: api::ResourceChanges,
    /// The sections that it has stored, each with its event.
    sections: Vec<(Place, Option<Sequence>)>,
}

impl<'a> Request<'a> {
    fn of(principal: &'a Principal) -> Self {
        Self { principal, is_dry_run: false, wanted: &[], planned: None, author: Some(principal) }
    }
}

// === impl Error ===

impl Error {
    fn invalid(reason: impl Display) -> Self {
        Self::Invalid(reason.to_string())
    }

    fn unknown(kind: Kind, name: &str) -> Self {
        if kind == Kind::Plugin {
            return Self::Unknown(format!(
                "the catalog has no plugin {name:.80}: see `gossamer mesh agents`"
            ));
        }
        let kind = kind.word();
        Self::Unknown(format!("there is no {kind} {name:.80}: see `gossamer {kind} list`"))
    }

    fn lacks_admin_token() -> Self {
        Self::Forbidden(
            "plugins run code, so even an open core demands its admin.token for them: name that file in \
             GOSSAMER_TOKEN_FILE, as `gossamer dev` has printed"
                .to_owned(),
        )
    }

    fn lacks_configure(principal: &str, repository: &str) -> Self {
        Self::Forbidden(format!("{principal} lacks the right `configure` on {repository:.255}"))
    }

    fn outdated(kind: Kind, name: &str) -> Self {
        Self::Outdated(format!("the {} {name:.80} has changed: read it again", kind.word()))
    }

    fn too_many(kind: Kind) -> Self {
        Self::Conflict(format!("there can be {} {} at most", kind.count_max(), kind.plural()))
    }

    fn contended() -> Self {
        Self::Conflict("too many changes are being made at other cores: try again".to_owned())
    }

    /// Names the resource, since a file has many.
    fn about(mut self, kind: Kind, name: &str) -> Self {
        if let Self::Invalid(reason)
        | Self::Conflict(reason)
        | Self::Forbidden(reason)
        | Self::Format(_, reason, _) = &mut self
        {
            *reason = format!("{} {name:.80}: {reason}", kind.word());
        }
        self
    }
}

// === impl Resources ===

impl Resources {
    /// Puts the catalog's resources into force.
    pub async fn open(
        registry: Registry,
        access: Arc<Access>,
        Surroundings { formats, wrapping_keys, defined, withdrawals, carried }: Surroundings,
    ) -> Result<Self, Error> {
        access.note_revocations_in(withdrawals.revocations());
        let mut state = State::default();
        state.defined = Arc::new(defined);
        let resources = Self {
            registry,
            access,
            formats,
            wrapping_keys,
            withdrawals,
            in_force: watch::Sender::new(InForce(Arc::new(state))),
            reading: Mutex::default(),
            changing: Mutex::default(),
            hashing: Mutex::default(),
            has_other_cores: AtomicBool::new(false),
        };
        resources.withdraw_again().await?;
        let wrapping = (resources.wrapping_keys)();
        carried.store(&resources.registry, wrapping, &resources.withdrawals).await?;
        resources.reconcile_all().await?;
        resources.finish_deletions().await?;
        if let Err(error) = resources.add_first_administrator().await {
            warn!(error = %Chain(&error), "Cannot use access.first_password_file, so add a user with `gossamer user create`");
        }
        // No tag may move before its block has its digests. The core tries again in the background, and reports a failure there.
        drop(resources.record_blocked_digests().await);
        Ok(resources)
    }

    /// The names of the plugins, which mean a format at the beginning of a short name.
    pub fn formats(&self) -> BTreeSet<String> {
        (self.formats)()
    }

    /// Tells the catalog from those of cores that do not share it.
    pub fn catalog(&self) -> String {
        self.registry.log().to_string()
    }

    /// Fails unless the principal may have agents run code.
    pub async fn require_runner_of_code(&self, principal: &Principal) -> Result<(), Error> {
        if !self.access.may_everywhere(principal, Action::Administer).await {
            return Err(Error::Forbidden(format!("{} lacks the right `administer`", principal.name())));
        }
        if self.is_proven(principal) { Ok(()) } else { Err(Error::lacks_admin_token()) }
    }

    /// At an open core everybody administers, and can make up a user. Only its token proves anything there.
    fn is_proven(&self, principal: &Principal) -> bool {
        self.access.settings().mode != Mode::Open || principal.owner() == Principal::Admin
    }

    /// Whether the event log has had no limit since an earlier release, and the configuration sets none.
    pub fn keeps_all_events(&self) -> bool {
        let state = self.in_force().0;
        state.mark(UNLIMITED_LOG, "").is_some() && !state.defined.limits_event_log
    }

    pub fn in_force(&self) -> InForce {
        self.in_force.borrow().clone()
    }

    pub fn watch(&self) -> watch::Receiver<InForce> {
        self.in_force.subscribe()
    }

    /// Like [`in_force`](Self::in_force), with every change that any core has acknowledged.
    pub async fn latest(&self) -> Result<InForce, Error> {
        self.refresh().await.map(InForce)
    }

    async fn rights_in(&self, principal: &Principal, repository: &str) -> Rights {
        let Ok(repository) = repository.parse() else { return Rights::default() };
        Rights {
            may_configure: self
                .access
                .require_configure(principal, Action::Update, &repository)
                .await
                .is_ok(),
            may_delete: self.access.may_on_whole(principal, Action::Delete, &repository).await,
        }
    }

    /// The principal's rights in the repositories that a change names.
    async fn rights_for(&self, principal: &Principal, wanted: &[Document]) -> BTreeMap<String, Rights> {
        let mut rights = BTreeMap::new();
        let is_of_one =
            |it: &&Document| it.kind().owner(it.name()).0 == Kind::Repository && !it.name().contains('*');
        for repository in wanted.iter().filter(is_of_one) {
            let has = self.rights_in(principal, repository.name()).await;
            // The draft will refuse it, and all other changes wait for this one.
            if !has.may_configure {
                break;
            }
            rights.insert(repository.name().to_owned(), has);
        }
        rights
    }

    /// Makes the edits as one change. When it returns, the change is durable, and in force at this core.
    async fn change(&self, request: Request<'_>, edit: Edit<'_>) -> Result<api::ResourceChanges, Error> {
        Ok(self.commit(request, edit).await?.report)
    }

    async fn commit(&self, request: Request<'_>, edit: Edit<'_>) -> Result<Committed, Error> {
        let _alone = self.changing.lock().await;
        for _ in 0..ATTEMPTS_MAX {
            if let Some(committed) = self.attempt(request, edit).await? {
                return Ok(committed);
            }
        }
        Err(Error::contended())
    }

    /// None if a change at another core came first.
    async fn attempt(&self, request: Request<'_>, edit: Edit<'_>) -> Result<Option<Committed>, Error> {
        let Request { principal, is_dry_run, wanted, planned, author } = request;
        let state = self.refresh().await?;
        let principal = self.as_now(principal)?;
        let is_administrator = self.access.may_everywhere(&principal, Action::Administer).await;
        let rights =
            if is_administrator { BTreeMap::new() } else { self.rights_for(&principal, wanted).await };
        let log_head = self.log_head(wanted).await?;
        let now = OffsetDateTime::now_utc();
        let Outcome { state: next, writes, stubs, report, recorded, configured, ends_this_second, released } = {
            let role_in = |team: &str| self.access.role_in(&principal, team);
            let caller = Caller {
                name: &principal.name(),
                is_administrator,
                may_run_code: is_administrator && self.is_proven(&principal),
                role_in: &role_in,
                rights: &rights,
            };
            self.draft(&state, &caller, (now, log_head), edit)?
        };
        if planned.is_some_and(|planned| planned != report.changes) {
            return Err(Error::Conflict(
                "somebody has just changed the same resources: try again".to_owned(),
            ));
        } else if writes.is_empty() && stubs.is_empty() {
            return Ok(Some(Committed { report, sections: Vec::new() }));
        } else if is_administrator && next.stale.administrators {
            self.require_lasting_administrator(&principal, &next).await?;
        }
        self.refuse_unseen_clean_ups(&state, &next).await?;
        let [held, needed] = [&*state, &next].map(State::archives);
        for archive in needed.difference(&held) {
            if is_dry_run {
                self.require_archive(archive).await?;
            } else {
                self.hold_archive(archive, &principal.name()).await?;
            }
        }
        if is_dry_run {
            return Ok(Some(Committed { report, sections: Vec::new() }));
        }
        let mut history = Vec::new();
        if let Some(author) = author {
            let shares = next.shares();
            history.extend(
                recorded.iter().map(|change| history_entry(change, team_of(change, &shares), author, now)),
            );
            history.extend(
                configured.iter().filter_map(|place| next.entry_of_section(place, &shares, author, now)),
            );
        }
        let change = ResourceChange { expected: state.version, writes, history };
        let Some(events) = self.registry.change_records(change, &stubs).await? else { return Ok(None) };
        if let Some(author) = author {
            recorded.iter().for_each(|change| audit(change, author));
        }
        self.settle_archives(&held, &needed, &principal.name()).await?;
        // Tokens say in whole seconds when they were issued, and a new one must not count as ended.
        if ends_this_second {
            sleep(Duration::from_secs(1)).await;
        }
        self.release_names(&released).await?;
        Ok(Some(Committed {
            report,
            sections: stubs.into_iter().map(|stub| stub.place).zip(events).collect(),
        }))
    }

    async fn require_lasting_administrator(&self, principal: &Principal, next: &State) -> Result<(), Error> {
        if self.access.would_administer(principal, Arc::new(next.managed())).await {
            return Ok(());
        }
        Err(Error::Conflict(format!(
            "{} would lose the right `administer`: another administrator must make this change",
            principal.name()
        )))
    }

    /// Where a new webhook begins.
    async fn log_head(&self, wanted: &[Document]) -> Result<u64, Error> {
        let has_webhook = wanted.iter().any(|it| it.kind() == Kind::Webhook);
        Ok(if has_webhook { self.registry.log_extent().await?.head.get() } else { 0 })
    }

    /// A change that came first may have taken the caller's groups, or disabled them.
    fn as_now(&self, principal: &Principal) -> Result<Principal, Error> {
        let current = self.access.current(principal).filter(|_| !principal.is_of_token_server());
        current.ok_or_else(|| {
            Error::Forbidden(format!("{} cannot change anything with these credentials", principal.name()))
        })
    }

    fn draft(
        &self,
        state: &State,
        caller: &Caller<'_>,
        (now, log_head): (OffsetDateTime, u64),
        edit: Edit<'_>,
    ) -> Result<Outcome, Error> {
        let files = self.access.files();
        let formats = self.formats();
        let mut draft = Draft::new(state, &files, &formats, Now::at(now));
        draft.log_head = log_head;
        edit(&mut draft, caller)?;
        draft.check_plugins(caller)?;
        draft.finish()
    }
}

fn seconds(at: OffsetDateTime) -> u64 {
    u64::try_from(at.unix_timestamp()).unwrap_or_default()
}

fn team_of(change: &api::ResourceChange, shares: &TeamShares) -> Option<String> {
    Kind::ALL.into_iter().find(|kind| kind.word() == change.kind)?.team(&change.name, shares)
}

fn history_entry(
    change: &api::ResourceChange,
    team: Option<String>,
    principal: &Principal,
    at: OffsetDateTime,
) -> HistoryEntry {
    let item = format!("{}/{}", change.kind, change.name);
    let is_its_guard =
        change.kind == Kind::Guard.word() && matches!(Scope::of(&change.name), Scope::Repository(_));
    let repository = (change.kind == Kind::Repository.word() || is_its_guard).then(|| change.name.clone());
    let mut entry = api::ActivityEntry::default();
    entry.time = seconds(at);
    entry.user = principal.name().into_owned();
    entry.action.clone_from(&change.action);
    entry.team.clone_from(&team);
    entry.resource = Some(item.clone());

    entry.before.clone_from(&change.before);
    entry.after.clone_from(&change.after);
    HistoryEntry { team, repository, item, record: serde_json::json!(entry).to_string() }
}

fn audit(
    api::ResourceChange { action, kind, name, before, after, .. }: &api::ResourceChange,
    by: &Principal,
) {
    let [before, after] = [before, after].map(|state| state.as_ref().map(ToString::to_string));
    let token = by.restrictions().map(|restrictions| restrictions.id());
    let resource = format!("{kind}/{name}");
    info!(target: "audit", principal = &*by.name(), token, action, resource, before, after, "Committed");
}
