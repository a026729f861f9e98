//! Tells a user who has left from an outage, at providers that answer both with the same error. Pure.
//!
//! Dex with LDAP is one. The answers for the other users show whether the provider works.

use serde::{Deserialize, Serialize};

use super::SignedIn;
use crate::access::principal::LDAP;

/// Errors in a row, while the provider works for others, after which a user is suspended.
const STRIKES_MAX: u8 = 5;

/// For how many rechecks a confirmation shows that the provider works. With fewer than [`STRIKES_MAX`], the confirmations
/// from before an outage can suspend nobody.
const RECENT_RECHECKS: u64 = 3;

/// Why the last recheck of a user has failed.
#[derive(Serialize, Deserialize)]
pub(super) struct Failure {
    reason: String,
    strikes: u8,
}

/// How the rechecks of one provider's users stand. It is read from the catalog, so all cores agree on it.
#[derive(Default)]
pub(in crate::access) struct Census {
    confirmed: usize,
    failing: usize,
    /// The name of a failing user, and the reason.
    example: Option<(String, String)>,
    without_token: usize,
}

impl Census {
    /// Counts a user who has access.
    pub(super) fn add(&mut self, user: &SignedIn, recheck_seconds: u64, now: u64) {
        if user.refresh_token.is_none() && !user.name.starts_with(LDAP) {
            self.without_token += 1;
        } else if let Some(failure) = &user.failure {
            self.failing += 1;
            self.example.get_or_insert_with(|| (user.name.clone(), failure.reason.clone()));
        } else if now.saturating_sub(user.confirmed) <= RECENT_RECHECKS * recheck_seconds {
            self.confirmed += 1;
        }
    }

    /// One success is not enough: a provider may have a few users of its own beside a directory that is down.
    pub(super) fn is_provider_working(&self) -> bool {
        self.confirmed >= self.failing.max(1)
    }

    /// Why users could have left without losing their access, one sentence each.
    pub(in crate::access) fn problems(&self) -> Vec<String> {
        let Self { failing, example, without_token, .. } = self;
        let mut problems = Vec::new();
        if let Some((name, reason)) = example {
            problems.push(format!(
                "the last recheck has failed for {failing} of its users, such as {name}: {reason}"
            ));
        }
        if *without_token > 0 {
            problems.push(format!(
                "it has given no refresh token for {without_token} of its users, who are not rechecked: correct `scopes` \
                 and `parameters`, and have them sign in again"
            ));
        }
        problems
    }
}

impl SignedIn {
    /// Notes a failed recheck. It is a strike if the provider has answered with an error while it works for others.
    /// Returns whether the user is suspended by it, which lasts until a recheck or a sign-in succeeds.
    pub(super) fn note_failure(&mut self, reason: String, is_strike: bool) -> bool {
        let earlier = self.failure.as_ref().map_or(0, |failure| failure.strikes);
        let strikes = if is_strike { earlier.saturating_add(1) } else { 0 };
        self.failure = Some(Failure { reason, strikes });
        let suspends = strikes >= STRIKES_MAX && !self.is_suspended();
        if suspends {
            self.suspend();
        }
        suspends
    }

    pub(super) fn suspend(&mut self) {
        self.confirmed = 0;
    }

    pub(super) fn is_suspended(&self) -> bool {
        self.confirmed == 0
    }
}
