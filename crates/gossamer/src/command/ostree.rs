//! `gossamer ostree`: mirrors and refs of OSTree repositories, with the API of the ostree plugin.

use reqwest::Method;
use serde_json::{Value, json};

use super::answer::{items, text};
use super::managed::{Managed, Syncs};
use crate::api::Api;
use crate::cli::{Ostree, Output, SyncOptions};
use crate::exit::{Class, Failure};
use crate::print;

pub(super) async fn run(command: Ostree, api: &Api, output: Output) -> anyhow::Result<()> {
    match command {
        Ostree::Sync { repository, options: SyncOptions { detach, allow_deletions, skip_unreadable } } => {
            let syncs = syncs(api, &repository).await?;
            let answer = syncs.repository.read("").await?;
            let Some(last) = answer.pointer("/properties/sync").filter(|last| last.is_object()) else {
                let never =
                    Failure::new(Class::Failed, format!("{} has no sync to repeat", syncs.repository));
                return Err(never.advise("Set one up with `gossamer repo set --upstream`.").into());
            };
            let sync = with_flag(last.clone(), "allow_deletions", allow_deletions);
            let fields = json!({ "properties": with_flag(sync, "skip_unreadable_once", skip_unreadable) });
            let begin = syncs.repository.call(Method::POST, "/sync", fields);
            if allow_deletions || skip_unreadable {
                // A sync that is running already would not have that permission.
                begin.await?;
                syncs.watch(detach, output).await?;
            } else {
                syncs.run(begin, detach, output).await?;
            }
            warn(&syncs).await
        }
        Ostree::Status { repository } => {
            let syncs = syncs(api, &repository).await?;
            syncs.watch(true, output).await?;
            warn(&syncs).await
        }
        Ostree::Refs { repository } => {
            let repository = Managed::resolve(api, "ostree", &repository).await?;
            let answer = repository.read("/refs").await?;
            let refs: Vec<_> = items(&answer, "refs").collect();
            match output {
                Output::Json => print::json(&refs)?,
                Output::Text => print::table(
                    ["REF", "COMMIT"],
                    &refs.iter().map(|one| [text(one, "name"), text(one, "commit")]).collect::<Vec<_>>(),
                ),
            }
            Ok(())
        }
    }
}

async fn syncs<'a>(api: &'a Api, given: &str) -> anyhow::Result<Syncs<'a>> {
    let repository = Managed::resolve(api, "ostree", given).await?;
    Ok(Syncs { repository, status: "/sync", unit: "objects" })
}

/// Adds the key only if it is set.
pub(super) fn with_flag(mut fields: Value, key: &str, is_set: bool) -> Value {
    if let Some(fields) = fields.as_object_mut().filter(|_| is_set) {
        fields.insert(key.to_owned(), true.into());
    }
    fields
}

async fn warn(syncs: &Syncs<'_>) -> anyhow::Result<()> {
    syncs.repository.read(syncs.status).await?.get("sync_status").into_iter().for_each(show_warning);
    Ok(())
}

/// Says what the plugin has left unsigned, unverified or out.
pub(super) fn show_warning(answer: &Value) {
    if let Some(warning) = answer.get("warning").and_then(Value::as_str) {
        eprintln!("{warning}");
    }
}
