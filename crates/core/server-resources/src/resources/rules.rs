//! Rules: who may do what in which repositories. Pure.

use std::collections::BTreeSet;

use gossamer_access::accounts::Name;
use gossamer_server_access::access::settings;
use gossamer_server_api::api;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::Error;
use super::draft::Draft;
use super::state::{Kind, Record};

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
    pub(super) fn of(document: &api::RuleResource) -> Self {
        let api::RuleResource { principals, repositories, actions, .. } = document.clone();
        Self { principals, repositories, actions }
    }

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
        rule.source = Some("catalog".to_owned());
        rule.revision = revision;
        rule
    }
}

impl Draft<'_> {
    /// A rule that cannot work is refused, unless it is stored already.
    pub(super) fn put_rule(&mut self, wanted: &api::RuleResource) -> Result<(), Error> {
        let name = &wanted.name;
        name.parse::<Name>().map_err(Error::invalid)?;
        let rule = Rule::of(wanted);
        let mut parsed = rule.for_access().map_err(|error| Error::invalid(format!("actions: {error}")))?;
        let record = Record::Rule(rule);
        if self.view().state.entry(Kind::Rule, name).is_some_and(|present| *present.record == record) {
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
        self.set(Kind::Rule, name, Some(record));
        Ok(())
    }
}
