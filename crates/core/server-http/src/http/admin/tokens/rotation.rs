//! Which join tokens a rotation of the root ends. A node trusts only the roots that its token pins, so a token stops
//! working when the mesh no longer trusts any of them.

use gossamer_server_api::{api, texts};
use time::OffsetDateTime;

use crate::http::admin::{Admin, other_cores};

/// The roots that the mesh trusts.
#[derive(Default)]
pub(super) struct Roots {
    /// The newest first. Empty if they are unknown.
    pins: Vec<String>,
    /// From when only the newest is trusted, in seconds since 1970.
    retires: Option<i64>,
}

impl Roots {
    pub(super) async fn of_mesh(admin: &Admin) -> Self {
        let Some(own) = admin.issuer.standing() else { return Self::default() };
        let pins = texts(&own.roots);
        if own.is_root || pins.len() < 2 {
            return Self { pins, retires: own.retires.map(OffsetDateTime::unix_timestamp) };
        }
        // The core with the root key decides how long the overlap lasts.
        let others = other_cores::read::<api::Authority>(&admin.cluster, "/api/v1/ca").await;
        match others.found.into_iter().find(|authority| authority.is_root) {
            Some(holder) => Self { pins: holder.roots, retires: holder.retires },
            None => {
                Self { pins, retires: admin.issuer.expected_retirement().map(OffsetDateTime::unix_timestamp) }
            }
        }
    }

    /// Sets `ends` and `ended`.
    pub(super) fn mark(&self, token: &mut api::Token) {
        let Some(newest) = self.pins.first() else { return };
        if token.pins.is_empty() || token.pins.contains(newest) {
            return;
        }
        if token.pins.iter().any(|pin| self.pins.contains(pin)) {
            token.ends = self.retires.filter(|retires| *retires < token.expires);
        } else {
            token.ended = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `ends` and `ended` of a token with these pins.
    fn marked(roots: &Roots, pins: &[&str], expires: i64) -> (Option<i64>, bool) {
        let mut token = api::Token::default();
        token.pins = texts(pins);
        token.expires = expires;
        roots.mark(&mut token);
        (token.ends, token.ended)
    }

    #[test]
    fn during_the_overlap_a_token_of_the_old_root_ends_unless_it_expires_first() {
        let roots = Roots { pins: texts(["new", "old"]), retires: Some(100) };
        assert_eq!(marked(&roots, &["old"], 101), (Some(100), false));
        assert_eq!(marked(&roots, &["old", "oldest"], 101), (Some(100), false));
        assert_eq!(marked(&roots, &["old"], 100), (None, false));
        assert_eq!(marked(&roots, &["new", "old"], 101), (None, false));
        assert_eq!(marked(&roots, &["oldest"], 101), (None, true));
    }

    #[test]
    fn after_the_overlap_it_has_ended() {
        let roots = Roots { pins: texts(["new"]), retires: None };
        assert_eq!(marked(&roots, &["old"], 101), (None, true));
        assert_eq!(marked(&roots, &["new", "old"], 101), (None, false));
    }

    #[test]
    fn nothing_is_said_if_the_pins_or_the_roots_are_unknown() {
        let roots = Roots { pins: texts(["new"]), retires: None };
        assert_eq!(marked(&roots, &[], 101), (None, false));
        assert_eq!(marked(&Roots::default(), &["old"], 101), (None, false));
    }
}
