//! Tries or applies the rule of a pattern or a team in the repositories of formats, which their plugins clean up.

use anyhow::Context as _;
use gossamer_server::api::KeepRule;
use serde_json::{Value, json};

use super::{put, rule_in};
use crate::api::Api;
use crate::command::answer::items;
use crate::command::managed::Managed;
use crate::exit::Failure;

/// Adds to the core's answer what the formats would delete under the rule `tried`, or else delete under the saved one.
pub(super) async fn with_formats(
    api: &Api,
    mut answer: Value,
    tried: Option<&KeepRule>,
) -> anyhow::Result<Value> {
    let mut deleted: Vec<_> = items(&answer, "deleted").cloned().collect();
    let mut warnings = Vec::from_iter(answer.get("warning").and_then(Value::as_str).map(str::to_owned));
    let mut has_upstream = false;
    let rule = rule_in(&answer)?;
    for name in items(&answer, "of_formats").filter_map(Value::as_str).filter(|_| !rule.keeps_all_versions())
    {
        let repository = Managed::parse(api, name)?;
        match clean_up(&repository, &rule, tried.is_none()).await {
            Ok(own) => {
                let names = items(&own, "deleted").filter_map(Value::as_str);
                deleted.extend(names.map(|name| json!(format!("{name} from {repository}"))));
                has_upstream |= own.get("has_upstream").is_some();
            }
            // Such as a snapshot, a mirror, or a plugin without a clean-up.
            Err(error) if Failure::status_of(&error).is_some_and(|status| status.is_client_error()) => {
                warnings.push(format!("The rule does not apply to {repository}: {error:#}."));
            }
            Err(error) if tried.is_some() => {
                return Err(error).context(format!("cannot try the rule in {repository}"));
            }
            Err(error) => {
                return Err(error)
                    .context(format!("the rule is saved, but {repository} will apply it later"));
            }
        }
    }
    if let Some(fields) = answer.as_object_mut() {
        fields.insert("deleted".to_owned(), json!(deleted));
        fields.insert("has_upstream".to_owned(), json!(has_upstream));
        fields.insert("warning".to_owned(), json!((!warnings.is_empty()).then(|| warnings.join("\n"))));
    }
    Ok(answer)
}

/// Null for a repository that has a rule of its own.
async fn clean_up(repository: &Managed<'_>, rule: &KeepRule, is_saved: bool) -> anyhow::Result<Value> {
    let stored = repository.read("/retention").await?;
    if rule_in(&stored)? != KeepRule::default() {
        return Ok(Value::Null);
    }
    if is_saved && stored.get("inherited").is_some() {
        // A repository that is told to have no rule of its own applies the inherited one at once.
        return put(repository, &KeepRule::default(), false).await;
    }
    let tried = put(repository, rule, true).await?;
    // Its plugin takes the rule, and does not know that it has inherited it.
    Ok(if is_saved { Value::Null } else { tried })
}
