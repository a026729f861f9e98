//! Counts how often a policy broke its evaluators, and quarantines it: for everybody, or for the client that caused it.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, Hash, RandomState};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

/// Number of strikes within [`WINDOW`] that cause a quarantine. One may be bad luck on a busy machine; three are not.
const STRIKES_MAX: u32 = 3;

/// How long a strike counts.
const WINDOW: Duration = Duration::from_secs(60);

/// The first quarantine. Each further one is twice as long, until the policy has behaved for as long as it was
/// quarantined.
const REST_MIN: Duration = Duration::from_secs(10);

/// The longest quarantine: an operator who is going to look will have looked by then.
const REST_MAX: Duration = Duration::from_secs(600);

/// Clients whose strikes one policy keeps, at about 80 bytes each.
const CLIENTS_MAX: usize = 4096;

/// Random, so that no client can choose a name with the key of another.
static CLIENT_HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);

/// Stands for one client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ClientKey(u64);

/// The strikes against one policy, and against the clients that they were attributed to.
#[derive(Debug)]
pub(crate) struct Quarantines {
    of_policy: Strikes,
    /// A request whose body is large enough to break an evaluator says nothing about requests without one. They are
    /// kept apart, because many clients can share one address.
    of_clients: HashMap<(ClientKey, HasBody), Strikes>,
}

/// Whose record an evaluation belongs to. `None` is the policy's.
pub(crate) type Account = Option<(ClientKey, HasBody)>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct HasBody(pub(crate) bool);

/// The record of one policy or client.
#[derive(Debug)]
pub(crate) struct Strikes {
    count: u32,
    /// When the first of the counted strikes happened.
    since: Option<Instant>,
    /// The end of the last quarantine and its length.
    rest: Option<(Instant, Duration)>,
}

// === impl ClientKey ===

impl ClientKey {
    pub(crate) fn new(client: impl Hash) -> Self {
        Self(CLIENT_HASHER.hash_one(client))
    }
}

// === impl Quarantines ===

impl Quarantines {
    pub(crate) fn none() -> Self {
        Self { of_policy: Strikes::none(), of_clients: HashMap::new() }
    }

    /// The time for which evaluations on this account are still refused.
    pub(crate) fn resting(&self, account: Account, now: Instant) -> Option<Duration> {
        let of_client = account.and_then(|client| self.of_clients.get(&client)?.resting(now));
        self.of_policy.resting(now).max(of_client)
    }

    /// Counts a strike. Returns the length of the quarantine, if the strike starts one.
    pub(crate) fn strike(&mut self, account: Account, now: Instant) -> Option<Duration> {
        let Some(client) = account else { return self.of_policy.strike(now) };
        if self.of_clients.len() >= CLIENTS_MAX && !self.of_clients.contains_key(&client) {
            let least_rested = self.of_clients.iter().min_by_key(|(_, strikes)| strikes.rest);
            if let Some(forgotten) = least_rested.map(|(client, _)| *client) {
                self.of_clients.remove(&forgotten);
            }
        }
        self.of_clients.entry(client).or_insert_with(Strikes::none).strike(now)
    }
}

// === impl Strikes ===

impl Strikes {
    pub(crate) fn none() -> Self {
        Self { count: 0, since: None, rest: None }
    }

    /// The remaining time of the quarantine, or `None` if the policy may run.
    pub(crate) fn resting(&self, now: Instant) -> Option<Duration> {
        let (end, _) = self.rest?;
        end.checked_duration_since(now).filter(|left| !left.is_zero())
    }

    /// Counts a strike. Returns the length of the quarantine, if the strike starts one.
    pub(crate) fn strike(&mut self, now: Instant) -> Option<Duration> {
        match self.since {
            Some(since) if now.saturating_duration_since(since) <= WINDOW => self.count += 1,
            Some(_) | None => (self.since, self.count) = (Some(now), 1),
        }
        if self.count < STRIKES_MAX {
            return None;
        }
        let length = match self.rest {
            Some((end, last)) if now.saturating_duration_since(end) <= last => {
                gossamer_failure::backoff(last, REST_MAX, 1)
            }
            Some(_) | None => REST_MIN,
        };
        (self.count, self.since, self.rest) = (0, None, Some((now + length, length)));
        Some(length)
    }
}

#[cfg(test)]
mod tests;
