//! Keeps a change of teams from putting stored content under a clean-up of which nobody has seen the list.

use std::collections::BTreeSet;
use std::sync::Arc;

use gossamer_events::owner_key;
use gossamer_oci::{Reference, RepositoryName};
use gossamer_registry::clean_up::KeepRules;
use serde_json::{Value, json};

use super::repositories::is_of_format;
use super::state::State;
use super::{Error, InForce, Resources};

/// How many repositories a refusal names.
const NAMED_MAX: usize = 10;

impl Resources {
    /// A rule that the same change sets is not meant here, since its plan says what it deletes.
    pub(super) async fn refuse_unseen_clean_ups(
        &self,
        present: &Arc<State>,
        next: &State,
    ) -> Result<(), Error> {
        let owned = |state: &State| {
            Vec::from_iter(
                state.teams().map(|(name, team)| (name.to_owned(), team.document(name, None).repositories)),
            )
        };
        let before = InForce(Arc::clone(present)).keep_rules();
        if before.wide.is_empty() || owned(present) == owned(next) {
            return Ok(());
        }
        let after = InForce(Arc::new(next.clone())).keep_rules();
        let mut gained = BTreeSet::new();
        let mut last = String::new();
        loop {
            let rows = self.registry.repository_rows(String::new(), last).await?;
            let Some(row) = rows.last() else { break };
            last = row.name.to_string();
            let has_content =
                rows.iter().filter(|row| row.pushed.is_some() && !row.name.as_str().contains("/gossamer."));
            let names = has_content.map(|row| owner_key(&row.name));
            gained.extend(names.filter(|name| gains_rule(&before, &after, name)).map(str::to_owned));
        }
        let mut unseen = Vec::new();
        for name in gained {
            if unseen.len() < NAMED_MAX && !self.has_rule_in_format(&name).await? {
                unseen.push(name.trim_start_matches("artifacts/").to_owned());
            }
        }
        if unseen.is_empty() {
            return Ok(());
        }
        Err(Error::Conflict(format!(
            "another clean-up would then delete in {}: first give each a rule with `gossamer repo keep NAME --protect '*'`. \
             After this change, `gossamer repo keep NAME 0` lists what the other rule deletes, and asks",
            unseen.join(", ")
        )))
    }

    async fn has_rule_in_format(&self, name: &str) -> Result<bool, Error> {
        let part = format!("{name}/gossamer.retention").parse::<RepositoryName>().ok();
        let Some(part) = part.filter(|_| is_of_format(name)) else { return Ok(false) };
        let tag = Reference::Tag("retention".parse().map_err(Error::invalid)?);
        let stored = match self.registry.manifest(&part, &tag).await {
            Err(gossamer_registry::Error::NameUnknown(_) | gossamer_registry::Error::ManifestUnknown(_)) => {
                return Ok(false);
            }
            stored => stored?,
        };
        let rule = stored.manifest.annotations().get("dev.gossamer.retention");
        let rule = rule.and_then(|text| serde_json::from_str::<Value>(text).ok());
        Ok(rule.is_some_and(|rule| rule.get("keep_versions") != Some(&json!(0))))
    }
}

fn gains_rule(before: &KeepRules, after: &KeepRules, name: &str) -> bool {
    let Some((scope, rule)) = after.inherited(name) else { return false };
    !after.by_name.contains_key(name)
        && !rule.keeps_all()
        && before.wide.get(scope) == Some(rule)
        && before.inherited(name).is_none_or(|(_, earlier)| earlier != rule)
}
