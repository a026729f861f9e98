//! `gossamer advisories affected`, which is also how `block` and `waiver` show what they have done.

use gossamer_guards::{Guard, IMAGE, Scope, Status};
use gossamer_server::api::{Affected, AffectedQuery, AffectedVersion, calls};
use serde_json::{Value, json};

use crate::api::{Answer, Api};
use crate::cli::{GuardScope, Output};
use crate::command::guard;
use crate::command::resource::Resource;
use crate::exit::{Class, Failure};
use crate::{names, print};

pub(super) async fn run(
    api: &Api,
    advisory: Option<String>,
    scope: &GuardScope,
    output: Output,
) -> anyhow::Result<()> {
    // After a typing error, nothing would seem to be affected.
    if let Some(team) = &scope.team {
        Resource::new(api, calls::TEAM, team).read::<Value>().await?;
    }
    let mut query = query_in(api, Scope::of(&guard::name_in(api, scope).await?)).await;
    query.advisory = advisory;
    let answer = ask(api, &query).await?;
    guard::warn(&answer.typed.warnings);
    answer.print(output, |affected| match affected.versions.as_slice() {
        [] if affected.nothing_checked => {
            println!("Nothing that you may pull was checked for vulnerabilities.")
        }
        [] if affected.is_partial => {}
        [] => println!("Nothing that was checked is known to be affected."),
        versions => {
            table(versions);
            if affected.unlisted > 0 {
                println!(
                    "{} more are not listed: name an advisory, a team or a repository.",
                    affected.unlisted
                );
            }
        }
    })?;
    anyhow::ensure!(!answer.typed.is_partial, Failure::new(Class::Unavailable, "the list is incomplete"));
    Ok(())
}

/// Prints that a guard was changed, and what the stored versions of a package get now. That shows a name or a version
/// which is well formed but wrong.
pub(in crate::command) async fn print_effect(
    api: &Api,
    guard: &Guard,
    (format, package): (&str, &str),
    done: &str,
    output: Output,
) -> anyhow::Result<Vec<AffectedVersion>> {
    let mut query = query_in(api, guard.scope()).await;
    if format == IMAGE {
        query.repository = Some(package.to_owned());
    } else {
        query.package = Some(package.to_owned());
    }
    let answer = ask(api, &query)
        .await
        .map_err(|error| error.context(format!("{done} But its effect cannot be listed")));
    let mut versions = answer?.typed.versions;
    versions.retain(|it| format == IMAGE || it.repository.starts_with(&format!("artifacts/{format}/")));
    if output == Output::Json {
        return print::json(&json!({ "guard": guard, "versions": versions })).map(|()| versions);
    }
    println!("{}", print::visible(done));
    if versions.is_empty() {
        println!("None of its stored versions is refused or waived now.");
    } else {
        table(&versions);
    }
    Ok(versions)
}

async fn query_in(api: &Api, scope: Scope<'_>) -> AffectedQuery {
    let mut query = AffectedQuery::default();
    match scope {
        Scope::Team(team) => query.team = Some(team.to_owned()),
        Scope::Pattern(pattern) => query.repository = Some(pattern.to_owned()),
        Scope::Repository(name) => {
            names::warn_if_absent(api, name).await;
            query.repository = Some(name.to_owned());
        }
    }
    query
}

async fn ask(api: &Api, query: &AffectedQuery) -> anyhow::Result<Answer<Affected>> {
    api.ask_with(calls::AFFECTED, query).await
}

fn table(versions: &[AffectedVersion]) {
    let row = |it: &AffectedVersion| {
        let through = it.through.as_ref().map(|group| format!(" through {}", names::short(group)));
        let version = match it.package.as_str() {
            "" => format!("{} {:.19}", it.tags.first().map_or("", String::as_str), it.version),
            package => format!("{package}@{}", it.version),
        };
        let last = it.last_download.as_ref().map_or("never".to_owned(), |time| format!("{time:.19}Z"));
        [
            names::short(&it.repository).to_owned() + &through.unwrap_or_default(),
            version,
            status(it),
            last,
            cause(it),
        ]
    };
    print::table(
        ["REPOSITORY", "VERSION", "STATUS", "LAST DOWNLOAD", "CAUSE"],
        &versions.iter().map(row).collect::<Vec<_>>(),
    );
}

fn status(version: &AffectedVersion) -> String {
    let guard = version.objections.first().map(|it| Scope::of(&it.guard).to_string()).unwrap_or_default();
    match version.status {
        Status::Allowed => "allowed".to_owned(),
        Status::Waived => "waived".to_owned(),
        Status::Reported => format!("would be refused by {guard}"),
        Status::Unjudged => format!("held back by {guard}"),
        Status::Refused => format!("refused by {guard}"),
    }
}

fn cause(version: &AffectedVersion) -> String {
    let more =
        if version.flaw_count > 1 { format!(", and {} more", version.flaw_count - 1) } else { String::new() };
    match (version.objections.first(), version.flaws.first()) {
        (Some(objection), _) => {
            objection.reason.replacen(&format!("{}@{} ", version.package, version.version), "", 1)
        }
        (None, Some(flaw)) => format!("has {flaw}{more}"),
        (None, None) => String::new(),
    }
}
