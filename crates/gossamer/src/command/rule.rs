//! `gossamer rule`: the access rules of the catalog, for what teams cannot say.

use gossamer_server::api::calls;
use serde_json::{Value, json};

use super::answer::{items, text};
use super::resource::{self, Fields, Resource};
use crate::api::Api;
use crate::cli::{Output, Rule};
use crate::{names, print};

pub(super) async fn run(command: Rule, api: &Api, output: Output) -> anyhow::Result<()> {
    match command {
        Rule::List => {
            let answer = api.ask(calls::RULES.untyped()).await?;
            answer.print(output, |all: &Value| show(items(all, "rules")))
        }
        Rule::Set { name, principals, repositories, rights } => {
            let repositories = names::patterns(api, &repositories).await?;
            let lists = [("principals", principals), ("repositories", repositories), ("actions", rights)];
            let fields: Fields = lists.into_iter().map(|(key, list)| (key.to_owned(), json!(list))).collect();
            let rule = Resource::new(api, calls::RULE, &name).replace(&fields).await?;
            rule.print(output, |_| show([&rule.json].into_iter()))
        }
        Rule::Delete { name } => {
            resource::print_changes(&Resource::new(api, calls::RULE, &name).delete().await?, false, output)
        }
    }
}

/// The catalog's rules for this principal.
pub(super) async fn naming(api: &Api, principal: &str) -> anyhow::Result<Vec<Value>> {
    let all = api.ask(calls::RULES.untyped()).await?.typed;
    let is_meant = |rule: &&Value| {
        text(rule, "source") == "catalog" && items(rule, "principals").any(|it| it == principal)
    };
    Ok(items(&all, "rules").filter(is_meant).cloned().collect())
}

pub(super) async fn set_again(api: &Api, rules: Vec<Value>) -> anyhow::Result<()> {
    for rule in rules {
        let list = |key: &str| (key.to_owned(), Value::from_iter(items(&rule, key).cloned()));
        let fields: Fields = ["principals", "repositories", "actions"].into_iter().map(list).collect();
        Resource::new(api, calls::RULE, &text(&rule, "name")).replace(&fields).await?;
    }
    Ok(())
}

fn show<'a>(rules: impl Iterator<Item = &'a Value>) {
    let row = |rule: &Value| {
        let list = |key| items(rule, key).filter_map(Value::as_str).collect::<Vec<_>>().join(",");
        let patterns = items(rule, "repositories").filter_map(Value::as_str).map(names::shown_pattern);
        [text(rule, "name"), list("principals"), patterns.collect::<Vec<_>>().join(","), list("actions")]
    };
    print::table(["RULE", "PRINCIPALS", "REPOSITORIES", "RIGHTS"], &rules.map(row).collect::<Vec<_>>());
}
