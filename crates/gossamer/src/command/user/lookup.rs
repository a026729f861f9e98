//! `gossamer user lookup`.

use anyhow::bail;
use gossamer_server::api::{UserLookup, UserLookupQuery, calls};

use crate::api::Api;
use crate::cli::Output;
use crate::exit::{Class, Failure};
use crate::print;

/// Fails if a login would.
pub(super) async fn run(api: &Api, name: String, output: Output) -> anyhow::Result<()> {
    let mut query = UserLookupQuery::default();
    // People log in with only the last part of their principal.
    let is_principal = name.starts_with("ldap/") || name.starts_with("user/");
    query.name = name.rsplit('/').next().filter(|_| is_principal).unwrap_or(&name).to_owned();
    let answer = api.ask_with(calls::LOOK_UP_USER, &query).await?;
    if let Some(found) = &answer.typed.principal
        && is_principal
        && found.to_lowercase() != name.to_lowercase()
    {
        let message =
            format!("the name {} logs in as {}, and not as {name}", query.name, print::visible(found));
        bail!(Failure::new(Class::Failed, message));
    }
    answer.print(output, show)?;
    if let Some((step, reason)) = answer.typed.failed_step.zip(answer.typed.reason) {
        let message = format!("a login fails at the step `{step}`: {}", print::visible(&reason));
        bail!(Failure::new(Class::Failed, message));
    }
    Ok(())
}

fn show(found: &UserLookup) {
    let groups: Vec<_> = found.groups.iter().map(|group| format!("group/{group}")).collect();
    let roles: Vec<_> = found.roles.iter().map(|(team, role)| format!("{role} in {team}")).collect();
    let listed = |all: Vec<String>| match &found.principal {
        Some(_) if all.is_empty() => vec!["none".to_owned()],
        Some(_) | None => all,
    };
    let facts = [
        ("directory", Vec::from_iter(found.directory.clone())),
        ("server", Vec::from_iter(found.server.clone())),
        ("entry", Vec::from_iter(found.entry.clone())),
        ("principal", Vec::from_iter(found.principal.clone())),
        ("groups", listed(groups)),
        ("left out", found.groups_left_out.clone()),
        ("roles", listed(roles)),
        ("admin API", Vec::from_iter(found.may_administer.then(|| "administer".to_owned()))),
    ];
    for (name, values) in facts {
        let names = std::iter::once(name).chain(std::iter::repeat(""));
        for (name, value) in names.zip(values) {
            println!("{name:11}{}", print::visible(&value));
        }
    }
}
