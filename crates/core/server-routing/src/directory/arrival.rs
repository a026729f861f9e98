//! Lets a request wait for an instance that is alive, but that this core has not admitted yet.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use gossamer_cluster::{Member, State};
use gossamer_oci::PluginName;
use tokio::time::{Instant, timeout};

use super::{AnnouncementState, Directory, Hint, Snapshot, until};

/// How long one request waits. A busy core needs seconds to meet all instances after its start.
const WAITING_MAX: Duration = Duration::from_secs(10);

/// How many requests wait at once. Each holds a connection, so further ones are refused at once.
pub(super) const WAITERS_MAX: usize = 256;

/// An instance that could not be asked this often is not waited for: it may never be reached.
const ATTEMPTS_MAX: u32 = 3;

/// For how long after its start a core may not have heard of members that have been there all along.
const JOINING_MAX: Duration = Duration::from_secs(5);

/// Tells a plugin that a core has yet to meet from one that has no instance.
pub(super) struct Joining {
    ends: Instant,
    met: Mutex<BTreeSet<PluginName>>,
}

impl Joining {
    pub(super) fn begin() -> Self {
        Self { ends: Instant::now() + JOINING_MAX, met: Mutex::default() }
    }

    pub(super) fn meet<'a>(&self, plugins: impl Iterator<Item = &'a PluginName>) {
        if Instant::now() < self.ends {
            self.met.lock().unwrap_or_else(PoisonError::into_inner).extend(plugins.cloned());
        }
    }

    fn may_meet(&self, plugin: &PluginName) -> bool {
        Instant::now() < self.ends
            && !self.met.lock().unwrap_or_else(PoisonError::into_inner).contains(plugin)
    }
}

impl Directory {
    /// Returns the plugins once `plugin` has an instance, or none is about to be admitted.
    pub async fn await_instance(&self, plugin: &PluginName) -> Arc<Snapshot> {
        if let Ok(_permit) = self.waiters.try_acquire() {
            let _elapsed = timeout(WAITING_MAX, self.follow_arrivals(plugin)).await;
        }
        self.snapshot()
    }

    async fn follow_arrivals(&self, plugin: &PluginName) {
        let mut snapshots = self.snapshot.clone();
        let mut views = self.view.clone();
        loop {
            // Before the snapshot is read, since a plugin counts as met only after its snapshot is published.
            let may_meet = self.joining.get().filter(|joining| joining.may_meet(plugin));
            let snapshot = Arc::clone(&snapshots.borrow_and_update());
            let view = Arc::clone(&views.borrow_and_update());
            let state_of = |hint: &Hint| {
                let announced = snapshot.plugins().get(plugin)?.announced.get(hint)?;
                Some(announced.standing.clone())
            };
            let is_any_arriving = view.others().any(|member| is_arriving(member, plugin, state_of));
            if (!is_any_arriving && may_meet.is_none()) || !snapshot.instances(plugin).is_empty() {
                return;
            }
            let changed = tokio::select! {
                changed = snapshots.changed() => changed,
                changed = views.changed() => changed,
                () = until(may_meet.map(|joining| joining.ends)) => Ok(()),
            };
            if changed.is_err() {
                return;
            }
        }
    }
}

/// Whether `member` may turn out to be an instance of `plugin` in a moment.
fn is_arriving(
    member: &Member,
    plugin: &PluginName,
    state_of: impl Fn(&Hint) -> Option<AnnouncementState>,
) -> bool {
    let has_other_role = member.role().is_some_and(|role| role.plugin() != Some(plugin));
    if has_other_role || member.is_leaving() {
        return false;
    }
    // A core that has just started knows members before it knows what they say of themselves.
    let Some(record) = &member.record else { return member.state == State::Alive };
    let Some(announcement) = record.announcement else { return false };
    match state_of(&Hint { node: member.node, plugin: plugin.clone(), announcement }) {
        None | Some(AnnouncementState::Pulling | AnnouncementState::Judging) => true,
        Some(AnnouncementState::Retrying { attempts, .. }) => attempts < ATTEMPTS_MAX,
        Some(
            AnnouncementState::Admitted | AnnouncementState::Refused { .. } | AnnouncementState::HeldBack(_),
        ) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_plugin_is_waited_for_until_it_is_met_or_the_core_has_had_time_to_join() {
        let [npm, yum] = ["npm", "yum"].map(|name| name.parse::<PluginName>().unwrap());
        let joining = Joining::begin();
        joining.meet([&npm].into_iter());
        assert!(!joining.may_meet(&npm));
        assert!(joining.may_meet(&yum));
        tokio::time::sleep(JOINING_MAX).await;
        assert!(!joining.may_meet(&yum));
    }
}
