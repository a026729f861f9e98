//! `gossamer repo`: lists, deletes, settings, promotion, snapshots and retention, for all formats.

pub(super) mod catalog;
mod images;
pub(super) mod keep;
mod members;
pub(super) mod resource;
mod settings;
mod tags;
pub(super) mod writing;

use reqwest::Method;
use serde_json::{Value, json};

use super::answer::{items, text};
use super::managed::Managed;
use super::ostree::{show_warning, with_flag};
use crate::api::Api;
use crate::cli::{Output, Repo};
use crate::print;

pub(super) async fn run(command: Repo, api: &Api, output: Output) -> anyhow::Result<()> {
    if let Some((answer, sentence)) = images::run(&command, api).await? {
        return show(&answer, &sentence, output);
    }
    let (answer, sentence) = match &command {
        Repo::List { words } => return catalog::list(api, words, output).await,
        Repo::Set(change) => return settings::set(api, change, output).await,
        Repo::Settings { repository } => return settings::show(api, repository, output).await,
        Repo::Delete { repository, yes } if repository.contains(':') => {
            tags::delete(api, repository, *yes).await?
        }
        Repo::Delete { repository, yes } => {
            catalog::delete(api, repository.trim_matches('/'), *yes).await?;
            (json!({ "deleted": repository }), format!("Deleted {repository}."))
        }
        Repo::Promote { from, to, names, force, allow_deletions, dry_run } => {
            let (from, to) = pair(api, from, to)?;
            let fields = json!({ "from": from.name, "names": names, "force": force, "dry_run": dry_run });
            let fields = with_flag(fields, "allow_deletions", *allow_deletions);
            let answer = to.call(Method::POST, "/promote", fields).await?;
            show_warning(&answer);
            let deleted = items(&answer, "deleted").filter_map(|name| name.as_str());
            let lost = deleted.fold(String::new(), |lines, name| lines + "\nIt loses " + name);
            let (done, copied, present) = (
                if *dry_run { "Would promote" } else { "Promoted" },
                text(&answer, "copied"),
                text(&answer, "present"),
            );
            let attached = attached(&answer);
            (answer, format!("{done} {copied} files to {to}, which had {present} already.{attached}{lost}"))
        }
        Repo::Snapshot { from, to, fetched } => {
            let (from, to) = pair(api, from, to)?;
            let fields = with_flag(json!({ "from": from.name }), "fetched", *fetched);
            let answer = to.call(Method::POST, "/snapshot", fields).await?;
            show_warning(&answer);
            (answer, format!("{to} is a snapshot of {from}."))
        }
        Repo::DeleteSnapshot { repository } => {
            let repository = Managed::parse(api, repository)?;
            (repository.call(Method::DELETE, "/snapshot", json!({})).await?, format!("Deleted {repository}."))
        }
        Repo::Keep(options) => keep::run(api, options).await?,
    };
    show(&answer, &sentence, output)
}

/// The line about what comes along with a promotion, if anything does.
fn attached(answer: &Value) -> String {
    let count = answer.get("attachments").and_then(Value::as_u64).filter(|count| *count > 0);
    count.map(|count| format!("\nSignatures and other attachments: {count}.")).unwrap_or_default()
}

fn show(answer: &Value, sentence: &str, output: Output) -> anyhow::Result<()> {
    match output {
        Output::Json => print::json(answer)?,
        Output::Text => println!("{sentence}"),
    }
    Ok(())
}

fn pair<'a>(api: &'a Api, from: &'a str, to: &'a str) -> anyhow::Result<(Managed<'a>, Managed<'a>)> {
    let (source, target) = (Managed::parse(api, from)?, Managed::parse(api, to)?);
    anyhow::ensure!(source.plugin == target.plugin, "{from} and {to} belong to different plugins");
    Ok((source, target))
}
