//! Reads the changes of the catalog's resources, and puts them into force at this core.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use gossamer_node::Chain;
use gossamer_registry::Registry;
use gossamer_registry::management::{ResourceRow, ResourceUpdate};
use gossamer_server_access::access::{Access, AuthzError};
use gossamer_server_base::warn;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::aspects::Stale;
use super::secrets::Keyring;
use super::state::State;
use super::{Error, InForce, Resources, Withdrawals};

/// How often a core asks a shared catalog for changes. They are in force everywhere within two seconds.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// How long a look takes if the catalog is well.
const LOOK_TAKES: Duration = Duration::from_millis(150);
/// A catalog that is put back by more than this lacks uses of content, which a core must notice.
const ADVANCE_EVERY: Duration = Duration::from_secs(30 * 60);

/// What one reading of the catalog leaves to the next.
#[derive(Default)]
pub(super) struct Reading {
    /// Whether the changes since the state in force are enough. The record of withdrawals must end with that state.
    can_continue: bool,
}

/// What the catalog has answered.
enum Found {
    Update(ResourceUpdate),
    All(Vec<ResourceRow>),
}

impl Resources {
    /// Adopts the changes that other cores make. Never returns.
    pub async fn follow(self: Arc<Self>, has_other_cores: impl Fn() -> bool) {
        let mut has_failed = false;
        let mut advanced = tokio::time::Instant::now();
        loop {
            self.has_other_cores.store(has_other_cores(), Ordering::Relaxed);
            sleep(LOOK_EVERY).await;
            if advanced.elapsed() >= ADVANCE_EVERY {
                advanced = tokio::time::Instant::now();
                if let Err(error) = self.registry.advance_resources().await {
                    warn!(error = %Chain(&error), "Cannot write to the catalog, so putting back an earlier copy may go unnoticed");
                }
            }
            let refreshed = self.refresh().await;
            if let (Err(error), false) = (&refreshed, has_failed) {
                warn!(error = %Chain(error), "Cannot read the catalog's resources; the last known ones stay in force");
            }
            has_failed = refreshed.is_err();
        }
    }

    /// Returns after the next look of all other cores, so that a name which was just reserved is so at each of them.
    pub(super) async fn until_followed(&self) {
        if self.has_other_cores.load(Ordering::Relaxed) {
            sleep(LOOK_EVERY + LOOK_TAKES).await;
        }
    }

    /// A restore may have been interrupted, or was one of the database itself.
    pub(super) async fn withdraw_again(&self) -> Result<(), Error> {
        for concerned in self.withdrawals.apply(&self.registry).await?.into_iter().flatten() {
            warn!(concerned, "The catalog has gone back in time, so access was withdrawn again");
        }
        Ok(())
    }

    pub(super) async fn refresh(&self) -> Result<Arc<State>, Error> {
        self.refresh_with(&Keyring::default()).await
    }

    pub(super) async fn refresh_with(&self, learned: &Keyring) -> Result<Arc<State>, Error> {
        let version = self.registry.resources_version().await?;
        let mut reading = self.reading.lock().await;
        let present = self.in_force().0;
        let has_new_keys =
            present.wrapped.open(&Keyring::default(), &[&present.keys, learned]) != present.keys;
        if version == present.version && !has_new_keys {
            return Ok(present);
        }

        // A reading that fails or is cancelled may have been recorded, so the next one must not continue from it.
        let can_continue = std::mem::take(&mut reading.can_continue);
        let update = if can_continue { self.registry.resource_update(present.version).await? } else { None };
        let found = match update {
            Some(update) => Found::Update(update),
            None => {
                if version.newest() < present.version.newest() {
                    self.withdraw_again().await?;
                }
                Found::All(self.registry.resources().await?)
            }
        };
        let registry = self.registry.clone();
        let access = Arc::clone(&self.access);
        let withdrawals = self.withdrawals.clone();
        let earlier = Arc::clone(&present);
        let adopting = spawn_blocking(move || {
            let can_continue = record(&withdrawals, &registry, &earlier, &found);
            adopt(&access, &registry, &earlier, found).map(|state| (state, can_continue))
        });
        let (mut state, can_continue) = adopting.await.map_err(|_| Error::Stopping)??;

        state.keys = state.wrapped.open(&self.wrapping(), &[&present.keys, learned]);
        let state = Arc::new(state);
        self.registry.set_records(Arc::<State>::clone(&state));
        self.in_force.send_replace(InForce(Arc::clone(&state)));
        reading.can_continue = can_continue;
        Ok(state)
    }
}

/// Returns whether the next change can be added to the record. Blocks.
fn record(withdrawals: &Withdrawals, registry: &Registry, present: &State, found: &Found) -> bool {
    let recorded = match found {
        Found::Update(update) if update.version == present.version => Ok(true),
        Found::Update(update) => withdrawals.append(registry, present.version, update),
        Found::All(rows) => withdrawals.save(registry, rows).map(|()| true),
    };
    // A full disk must not keep anybody from being locked out.
    recorded.unwrap_or_else(|error| {
        warn!(%error, "Cannot record the latest access in the data directory, so a restore would undo it");
        false
    })
}

/// Blocks while the access policy is compiled.
fn adopt(access: &Access, registry: &Registry, present: &State, found: Found) -> Result<State, AuthzError> {
    let mut state = match found {
        Found::Update(update) => {
            let mut state = present.clone();
            state.update(update);
            state
        }
        Found::All(rows) => State::read(rows),
    };
    state.defined = Arc::clone(&present.defined);
    let Stale { access: has_new_access, guards, layout, .. } = std::mem::take(&mut state.stale);
    if has_new_access {
        access.adopt(Arc::new(state.managed()))?;
        registry.share_among(state.shares());
    }
    if guards {
        // Whoever works by the guards notices a change by their address.
        let set = state.guard_set();
        state.guards = if set == *present.guards { Arc::clone(&present.guards) } else { Arc::new(set) };
    }
    if layout {
        state.layout = Arc::new(state.image_layout());
    }
    registry.protect_tags(Arc::clone(&state.immutable), Arc::clone(&state.layout));
    Ok(state)
}
