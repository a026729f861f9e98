//! Gives the users of an accounts file the password and the groups that they have had under 0.4.0. Pure.
//!
//! A line came before the catalog's account of its name. Once the catalog had taken a line over, only later edits of the
//! line counted.

use std::collections::BTreeMap;

use gossamer_access::accounts::Account;
use gossamer_registry::management::{ACCOUNT_LINE, ResourceRow, ResourceWrite};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{Carried, Carrying};
use crate::resources::state::Kind;

/// Enough of a hash to notice another one, and without its salt of no use for guessing the password.
const HASH_END_BYTES: usize = 16;

/// A line as it was when the catalog took its user over. A stored format.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Line {
    /// For every password that the line has had at any core, the latest first. None of them comes into force again.
    seen: Vec<Seen>,
    /// Whether removing the line has removed the user, as for the one that `gossamer init` has written.
    is_required: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Seen {
    hash_end: String,
    groups: Vec<String>,
}

/// By the names of their users.
pub(super) fn lines(rows: &[ResourceRow]) -> BTreeMap<String, Line> {
    let rows = rows.iter().filter(|row| row.kind == ACCOUNT_LINE);
    rows.filter_map(|row| Some((row.name.clone(), serde_json::from_str(&row.record).ok()?))).collect()
}

impl Seen {
    fn of(account: &Account) -> Self {
        let hash = account.hash.as_str();
        let hash_end = hash.get(hash.len().saturating_sub(HASH_END_BYTES)..).unwrap_or(hash).to_owned();
        Self { hash_end, groups: account.groups.iter().map(ToString::to_string).collect() }
    }
}

impl Line {
    /// The account that is in force, of the `written` one of the file and the catalog's `stored` one.
    fn in_force(&self, written: &Account, stored: Option<&Account>) -> Option<Account> {
        let now = Seen::of(written);
        let with_password = self.seen.iter().find(|seen| seen.hash_end == now.hash_end);
        let has_new_groups = with_password.or(self.seen.first()).is_none_or(|seen| seen.groups != now.groups);
        let Some(stored) = stored else { return with_password.is_none().then(|| written.clone()) };
        let hash = if with_password.is_none() { &written.hash } else { &stored.hash };
        let groups = if has_new_groups { &written.groups } else { &stored.groups };
        Some(Account { name: written.name.clone(), hash: hash.clone(), groups: groups.clone() })
    }

    fn after(&self, written: &Account) -> Self {
        let now = Seen::of(written);
        let earlier = self.seen.iter().filter(|seen| seen.hash_end != now.hash_end).cloned();
        Self { seen: std::iter::once(now.clone()).chain(earlier).collect(), is_required: false }
    }
}

impl Carrying<'_> {
    pub(super) fn accounts(
        &mut self,
        carried: &Carried,
        accounts: &[Account],
        mut lines: BTreeMap<String, Line>,
    ) {
        let first_user = carried.first_user.as_deref();
        for written in accounts {
            let name = written.name.as_str();
            let line = lines.remove(name).unwrap_or_default();
            // `init` may have been run for each core, and only the first one's password counts.
            if carried.is_first_user_unchanged
                && first_user == Some(name)
                && self.draft.view().state.entry(Kind::User, name).is_some()
            {
                continue;
            }
            let stored = self.draft.view().account(name);
            if let Some(account) = line.in_force(written, stored.as_deref()) {
                let mut user = self.draft.view().current_user(name);
                user.take(&account);
                if line.seen.is_empty()
                    && let Some(latest) = self.latest.state.user(name)
                {
                    user.narrow_to(Some(latest));
                }
                self.draft.store_user(name, user);
            }
            self.write_line(name, &line, &line.after(written));
        }
        // The first user of another core is in the file of that one.
        lines.retain(|name, line| line.is_required && first_user.is_none_or(|own| own == name));
        for (name, line) in &lines {
            let mut user = self.draft.view().current_user(name);
            user.narrow_to(None);
            user.enabled_at = Some(self.draft.now.seconds);
            self.draft.store_user(name, user);
            self.write_line(name, line, &Line { is_required: false, ..line.clone() });
        }
    }

    fn write_line(&mut self, name: &str, before: &Line, after: &Line) {
        if before != after {
            let record = Some(json!(after).to_string());
            self.writes.push(ResourceWrite { kind: ACCOUNT_LINE, name: name.to_owned(), record });
        }
    }
}
