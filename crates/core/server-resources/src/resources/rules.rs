//! Rules: what `access.rules` can say, under a name. Pure.

use std::collections::BTreeSet;

use gossamer_access::accounts::Name;
use gossamer_server_access::access::settings;
use gossamer_server_api::api;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::Error;
use super::draft::Draft;
use super::state::{Kind, Record};
use super::view::defined_by_file;

/// How the names of the configuration's rules begin. No other name can have a colon.
const OF_FILE: &str = "file:";

/// Every core holds every rule several times.
const BYTES_MAX: usize = 64 << 10;

/// As it was written, without the rights that its actions imply.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Rule {
    pub(super) principals: Vec<String>,
    repositories: Vec<String>,
    actions: Vec<String>,
}

impl Rule {
    /// Only what `latest` names too. None if that leaves nothing.
    pub(super) fn narrowed_to(&self, latest: &Self) -> Option<Self> {
        let common = |own: &[String], other: &[String]| {
            Vec::from_iter(own.iter().filter(|it| other.contains(it)).cloned())
        };
        let actions: BTreeSet<_> = self.actions.iter().chain(&latest.actions).collect();
        let rule = Self {
            principals: common(&self.principals, &latest.principals),
            repositories: common(&self.repositories, &latest.repositories),
            actions: actions.into_iter().filter(|it| self.grants(it) && latest.grants(it)).cloned().collect(),
        };
        // A rule without repositories is one for the mesh as a whole.
        let has_place = !rule.repositories.is_empty() || self.repositories == latest.repositories;
        (has_place && !rule.principals.is_empty() && !rule.actions.is_empty()).then_some(rule)
    }

    fn grants(&self, action: &str) -> bool {
        let is_in_star = !["administer", "deploy", "observe"].contains(&action);
        self.actions.iter().any(|own| own == action || (own == "*" && is_in_star))
    }

    pub(super) fn for_access(&self) -> serde_json::Result<settings::Rule> {
        serde_json::from_value(json!(self))
    }

    pub(super) fn document(&self, name: &str, revision: Option<String>) -> api::RuleResource {
        let mut rule = api::RuleResource::default();
        rule.name = name.to_owned();
        rule.principals.clone_from(&self.principals);
        rule.repositories.clone_from(&self.repositories);
        rule.actions.clone_from(&self.actions);
        rule.source = Some(if revision.is_some() { "catalog" } else { "file" }.to_owned());
        rule.revision = revision;
        rule
    }
}

pub(super) fn names_in_file(rules: &[settings::Rule]) -> impl Iterator<Item = String> {
    (1..=rules.len()).map(|number| format!("{OF_FILE}{number}"))
}

pub(super) fn of_file(rules: &[settings::Rule], name: &str) -> Option<api::RuleResource> {
    let number: usize = name.strip_prefix(OF_FILE)?.parse().ok()?;
    let rule: Rule = serde_json::from_value(json!(rules.get(number.checked_sub(1)?)?)).ok()?;
    Some(rule.document(name, None))
}

impl Draft<'_> {
    /// Unlike a rule of the configuration, one that cannot work is refused: nobody depends on it yet.
    pub(super) fn put_rule(&mut self, wanted: &api::RuleResource) -> Result<(), Error> {
        let api::RuleResource { name, principals, repositories, actions, .. } = wanted.clone();
        if let Some(present) = of_file(&self.files.settings.rules, &name) {
            return if present == *wanted { Ok(()) } else { Err(defined_by_file()) };
        }
        name.parse::<Name>().map_err(Error::invalid)?;
        let rule = Rule { principals, repositories, actions };
        let mut parsed = rule.for_access().map_err(|error| Error::invalid(format!("actions: {error}")))?;
        let record = Record::Rule(rule);
        if self.view().state.entry(Kind::Rule, &name).is_some_and(|present| *present.record == record) {
            return Ok(());
        } else if record.text().len() > BYTES_MAX {
            return Err(Error::invalid(format!(
                "a rule can have {BYTES_MAX} bytes at most: use groups and patterns"
            )));
        }
        // Together, these two mean deleting the repositories, which the check takes for a mistake.
        let may_delete = parsed
            .actions
            .iter()
            .any(|right| matches!(right, settings::Right::Delete | settings::Right::All));
        if may_delete && !parsed.principals.iter().any(|principal| principal == "anonymous") {
            parsed.actions.retain(|right| *right != settings::Right::Administer);
        }
        if let Some(mistake) = self.files.mistakes(&parsed).into_iter().next() {
            return Err(Error::invalid(mistake));
        }
        self.set(Kind::Rule, &name, Some(record));
        Ok(())
    }
}
