//! Reads and changes the resources of the catalog, and keeps this core's access control and quotas up to date with them.

mod calls;
mod draft;
mod rules;
mod state;
mod teams;
#[cfg(test)]
mod tests;
mod users;
mod view;

use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use gossamer_node::Chain;
use gossamer_registry::Registry;
use gossamer_registry::management::{HistoryEntry, ResourceChange};
use gossamer_server_access::access::{Access, Action, AuthzError, Principal};
use gossamer_server_api::api;
use gossamer_server_base::tracing::info;
use gossamer_server_base::warn;
use time::OffsetDateTime;
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use draft::{Caller, Draft, Now, Outcome};
pub use state::Kind;
use state::State;
pub use view::Document;

/// How often a core asks a shared catalog for changes. They are in force everywhere within two seconds.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// An attempt fails only if a change at another core has succeeded.
const ATTEMPTS_MAX: usize = 100;

type Formats = Box<dyn Fn() -> BTreeSet<String> + Send + Sync>;

pub struct Resources {
    registry: Registry,
    access: Arc<Access>,
    formats: Formats,
    /// What is in force. It is locked while it is read again, so that an older reading never replaces a newer one.
    state: Mutex<Arc<State>>,
    changing: Mutex<()>,
    /// A hash takes 19 MiB.
    hashing: Mutex<()>,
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
    #[error("cannot compile the access policy with these resources")]
    Policy(#[from] AuthzError),
    #[error("the core is stopping")]
    Stopping,
}

/// For whom a change is made, and whether it is only tried.
#[derive(Clone, Copy)]
struct Request<'a> {
    principal: &'a Principal,
    is_dry_run: bool,
}

// === impl Error ===

impl Error {
    fn invalid(reason: impl Display) -> Self {
        Self::Invalid(reason.to_string())
    }

    fn unknown(kind: Kind, name: &str) -> Self {
        let kind = kind.word();
        Self::Unknown(format!("there is no {kind} {name:.80}: see `gossamer {kind} list`"))
    }

    /// Names the resource, since a file has many.
    fn about(mut self, kind: Kind, name: &str) -> Self {
        if let Self::Invalid(reason) | Self::Conflict(reason) | Self::Forbidden(reason) = &mut self {
            *reason = format!("{} {name:.80}: {reason}", kind.word());
        }
        self
    }
}

// === impl Resources ===

impl Resources {
    /// Puts the catalog's resources into force. `formats` gives the names of the plugins at any time.
    pub async fn open(
        registry: Registry,
        access: Arc<Access>,
        formats: impl Fn() -> BTreeSet<String> + Send + Sync + 'static,
    ) -> Result<Self, Error> {
        let resources = Self {
            registry,
            access,
            formats: Box::new(formats),
            state: Mutex::default(),
            changing: Mutex::default(),
            hashing: Mutex::default(),
        };
        resources.refresh().await?;
        // The file still has the user, so a core starts on a full disk.
        if let Err(error) = resources.move_first_user().await {
            warn!(error = %Chain(&error), "Cannot move access.first_user into the catalog");
        }
        Ok(resources)
    }

    /// Adopts the changes that other cores make. Never returns.
    pub async fn follow(self: Arc<Self>) {
        let mut has_failed = false;
        loop {
            sleep(LOOK_EVERY).await;
            let refreshed = self.refresh().await;
            if let (Err(error), false) = (&refreshed, has_failed) {
                warn!(error = %Chain(error), "Cannot read users, teams and rules; the last known ones stay in force");
            }
            has_failed = refreshed.is_err();
        }
    }

    /// The names of the plugins, which mean a format at the beginning of a short name.
    pub fn formats(&self) -> BTreeSet<String> {
        (self.formats)()
    }

    async fn refresh(&self) -> Result<Arc<State>, Error> {
        let version = self.registry.resources_version().await?;
        let mut state = self.state.lock().await;
        if version != state.version {
            let rows = self.registry.resources().await?;
            let (registry, access) = (self.registry.clone(), Arc::clone(&self.access));
            let adopted = spawn_blocking(move || {
                let read = State::read(rows);
                access.adopt(Arc::new(read.managed()))?;
                registry.share_among(read.shares());
                Ok::<_, AuthzError>(read)
            });
            *state = Arc::new(adopted.await.map_err(|_| Error::Stopping)??);
        }
        Ok(Arc::clone(&state))
    }

    /// Makes the edits as one change. When it returns, the change is durable, and in force at this core.
    async fn change(
        &self,
        Request { principal, is_dry_run }: Request<'_>,
        edit: &(dyn Fn(&mut Draft<'_>, &Caller<'_>) -> Result<(), Error> + Sync),
    ) -> Result<api::ResourceChanges, Error> {
        let _alone = self.changing.lock().await;
        for _ in 0..ATTEMPTS_MAX {
            let state = self.refresh().await?;
            let principal = self.as_now(principal)?;
            let is_administrator = self.access.may_everywhere(&principal, Action::Administer).await;
            let now = OffsetDateTime::now_utc();
            let Outcome { state: next, writes, report, ends_this_second } =
                self.draft(&state, (&principal, is_administrator), now, edit)?;
            if writes.is_empty() {
                return Ok(report);
            } else if is_administrator
                && !self.access.would_administer(&principal, Arc::new(next.managed())).await
            {
                return Err(Error::Conflict(format!(
                    "{} would lose the right `administer`: another administrator must make this change",
                    principal.name()
                )));
            } else if is_dry_run {
                return Ok(report);
            }
            let history =
                report.changes.iter().map(|change| history_entry(change, &principal, now)).collect();
            if self
                .registry
                .change_resources(ResourceChange { expected: state.version, writes, history })
                .await?
            {
                report.changes.iter().for_each(|change| audit(change, &principal));
                self.refresh().await?;
                // Tokens say in whole seconds when they were issued, and a new one must not count as ended.
                if ends_this_second {
                    sleep(Duration::from_secs(1)).await;
                }
                return Ok(report);
            }
        }
        Err(Error::Conflict("too many changes are being made at other cores: try again".to_owned()))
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
        (principal, is_administrator): (&Principal, bool),
        now: OffsetDateTime,
        edit: &(dyn Fn(&mut Draft<'_>, &Caller<'_>) -> Result<(), Error> + Sync),
    ) -> Result<Outcome, Error> {
        let (files, formats) = (self.access.files(), self.formats());
        let now = Now { seconds: seconds(now), stamp: now.unix_timestamp_nanos().to_string() };
        let role_in = |team: &str| self.access.role_in(principal, team);
        let mut draft = Draft::new(state, &files, &formats, now);
        edit(&mut draft, &Caller { name: &principal.name(), is_administrator, role_in: &role_in })?;
        draft.finish()
    }
}

fn seconds(at: OffsetDateTime) -> u64 {
    u64::try_from(at.unix_timestamp()).unwrap_or_default()
}

fn history_entry(change: &api::ResourceChange, principal: &Principal, at: OffsetDateTime) -> HistoryEntry {
    let item = format!("{}/{}", change.kind, change.name);
    let team = (change.kind == Kind::Team.word()).then(|| change.name.clone());
    let mut entry = api::ActivityEntry::default();
    entry.time = seconds(at);
    entry.user = principal.name().into_owned();
    entry.action.clone_from(&change.action);
    entry.team.clone_from(&team);
    entry.resource = Some(item.clone());
    entry.before.clone_from(&change.before);
    entry.after.clone_from(&change.after);
    HistoryEntry { team, repository: None, item, record: serde_json::json!(entry).to_string() }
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
