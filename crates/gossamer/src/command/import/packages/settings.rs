//! Turns the source's proxies and groups into settings here. What a repository has already stays.

use anyhow::{Context as _, ensure};
use reqwest::Method;
use serde_json::{Value, json};

use super::outcome::Tally;
use super::plan::{Format, Repository, Role};
use crate::api::Api;
use crate::command::managed::Managed;
use crate::command::repo::keep;
use crate::command::repo::writing::{self, Intent};
use crate::command::resource::Fields;

/// Refuses a target in which imported files would not stay.
pub(super) async fn check_target(api: &Api, repository: &Repository) -> anyhow::Result<()> {
    if repository.format == Some(Format::Images) {
        return Ok(());
    }
    let target = Managed::new(api, repository.plugin(), &repository.name);
    let retention =
        target.read("/retention").await.with_context(|| format!("cannot ask the plugin about {target}"))?;
    ensure!(
        keep::in_force(&retention)?.keeps_all_versions(),
        "the clean-up of {target} could delete what is imported: run `gossamer repo keep {target} --protect '*'` first"
    );
    if repository.format != Some(Format::Yum) {
        let passes_on = target.settings().await?.pointer("/settings/upload_to").is_some();
        ensure!(!passes_on, "{target} passes its uploads to a member: import into that");
    }
    Ok(())
}

/// Refuses an upstream that the format would refuse, such as one in a private network. Changes nothing.
pub(super) async fn check_upstream(api: &Api, repository: &Repository) -> anyhow::Result<()> {
    let Role::Proxy { upstream } = &repository.role else { return Ok(()) };
    let target = Managed::new(api, repository.plugin(), &repository.name);
    if repository.format == Some(Format::Images)
        || target.settings().await?.pointer("/settings/upstream").is_some_and(Value::is_string)
    {
        return Ok(());
    }
    let trial = json!({ "settings": { "upstream": upstream }, "dry_run": true });
    target.call(Method::PUT, "/settings", trial).await.map(drop)
}

pub(super) async fn bring(
    api: &Api,
    repository: &Repository,
    plan: &[Repository],
    tally: &mut Tally,
) -> anyhow::Result<()> {
    let wanted = match &repository.role {
        Role::Hosted => return Ok(()),
        Role::Proxy { upstream } if repository.format == Some(Format::Images) => {
            return add(api, &repository.name, &[("upstream", json!(upstream))], tally).await;
        }
        Role::Proxy { upstream } => vec![(
            "upstream",
            json!(gossamer_format::rules::upstream_url(upstream).map_err(anyhow::Error::msg)?.as_str()),
        )],
        Role::Group { members, upload_to } => of_group(members, upload_to.as_ref(), plan, tally)?,
    };
    let target = Managed::new(api, repository.plugin(), &repository.name);
    let stored = target.settings().await?;
    if let Some((key, value)) = wanted.first()
        && let Some(own) = stored.pointer(&format!("/settings/{key}")).filter(|own| !own.is_null())
    {
        tally.warnings.extend(
            (own != value).then(|| format!("{target} keeps its own setting {key}; the source has {value}")),
        );
        return Ok(());
    }
    add(api, &target.name, &wanted, tally).await
}

async fn add(api: &Api, name: &str, wanted: &[(&str, Value)], tally: &mut Tally) -> anyhow::Result<()> {
    let edit = |resource: &mut Fields| {
        for (key, value) in wanted {
            if *key == "upstream" {
                resource.entry(*key).or_insert(json!({ "url": value }));
            } else if let Value::Object(settings) = resource.entry("settings").or_insert(json!({})) {
                settings.entry(*key).or_insert(value.clone());
            }
        }
        Ok(())
    };
    tally.warnings.extend(writing::change(api, name, Intent::Settings, &edit).await?.warnings);
    Ok(())
}

fn of_group(
    members: &[String],
    upload_to: Option<&String>,
    plan: &[Repository],
    tally: &Tally,
) -> anyhow::Result<Vec<(&'static str, Value)>> {
    let find = |name: &String| {
        // Without a member's packages, an upstream would be asked for their names.
        let member =
            plan.iter().find(|it| it.source_name == *name && it.format.is_some() && !tally.has_failed(it));
        member.with_context(|| format!("it waits until all of its member {name} is here"))
    };
    let members = members.iter().map(find).collect::<Result<Vec<_>, _>>()?;
    let mut settings = vec![("includes", members.iter().map(|member| member.target()).collect())];
    // The source has merged them, and releases and snapshots of one artifact are usually in two members.
    let publishers: Vec<_> =
        members.iter().filter(|member| !matches!(member.role, Role::Proxy { .. })).collect();
    if publishers.len() > 1 {
        settings
            .push(("assigned", publishers.iter().map(|member| format!("{}=*", member.target())).collect()));
    }
    settings.extend(upload_to.map(find).transpose()?.map(|member| ("upload_to", json!(member.target()))));
    Ok(settings)
}
