//! Keeps a change of teams, or the end of a rule or a cache, from putting stored content under a clean-up of which nobody has seen the list.

use std::collections::BTreeSet;

use gossamer_events::owner_key;
use gossamer_registry::clean_up::KeepRules;

use super::state::State;
use super::{Error, Resources};

/// How many repositories a refusal names.
const NAMED_MAX: usize = 10;

impl Resources {
    /// A rule that the same change sets is not meant here, since its plan says what it deletes.
    pub(super) async fn refuse_unseen_clean_ups(&self, present: &State, next: &State) -> Result<(), Error> {
        let owned = |state: &State| {
            Vec::from_iter(
                state.teams().map(|(name, team)| (name.to_owned(), team.document(name, None).repositories)),
            )
        };
        let before = present.wide_keep_rules();
        if before.wide.is_empty() {
            return Ok(());
        }
        let after = next.wide_keep_rules();
        let ends_rule = before.wide.keys().any(|name| !after.wide.contains_key(name));
        let ends_cache = before.caches.iter().any(|prefix| !after.caches.contains(prefix));
        if !ends_rule && !ends_cache && owned(present) == owned(next) {
            return Ok(());
        }
        let mut gained = BTreeSet::new();
        let mut last = String::new();
        loop {
            let rows = self.registry.repository_rows(String::new(), last).await?;
            let Some(row) = rows.last() else { break };
            last = row.name.to_string();
            let has_content =
                rows.iter().filter(|row| row.pushed.is_some() && !row.name.as_str().contains("/gossamer."));
            let names = has_content.map(|row| owner_key(&row.name));
            let without_own = names.filter(|name| next.repository(name).is_none_or(|it| it.keep.is_none()));
            gained.extend(without_own.filter(|name| gains_rule(&before, &after, name)).map(str::to_owned));
        }
        let mut unseen = Vec::new();
        for name in gained {
            if unseen.len() < NAMED_MAX
                && !next.sections(&name).has_own_rule()
                && !self.is_snapshot(&name).await?
            {
                unseen.push(name.trim_start_matches("artifacts/").to_owned());
            }
        }
        if unseen.is_empty() {
            return Ok(());
        }
        Err(Error::Conflict(format!(
            "another clean-up would then delete in {}: first give each a rule with `gossamer repo keep NAME --protect '*'`. \
             After this change, `gossamer repo keep NAME 0` lists what the other rule deletes, and asks. If a pattern \
             or a team has both rules, you can also give them the same values first",
            unseen.join(", ")
        )))
    }
}

fn gains_rule(before: &KeepRules, after: &KeepRules, name: &str) -> bool {
    let Some((scope, rule)) = after.inherited(name) else { return false };
    !rule.keeps_all()
        && before.wide.get(scope) == Some(rule)
        && before.inherited(name).is_none_or(|(_, earlier)| earlier != rule)
}
