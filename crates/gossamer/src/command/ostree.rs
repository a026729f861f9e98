//! `gossamer ostree`: mirrors and refs of OSTree repositories, with the API of the ostree plugin.

use reqwest::Method;
use serde_json::json;

use super::answer::{items, text};
use super::managed::{Managed, Syncs};
use super::yum::keys;
use crate::api::Api;
use crate::cli::{Ostree, OstreeMirror, Output};
use crate::duration::seconds;
use crate::exit::{Class, Failure};
use crate::print;

const REMOTE: &str = "origin";

pub(super) async fn run(command: Ostree, api: &Api, output: Output) -> anyhow::Result<()> {
    let syncs = |name: &str| Syncs {
        repository: Managed::new(api, "ostree", name),
        status: "/sync",
        unit: "objects",
    };
    match command {
        Ostree::Mirror(options) => mirror(&syncs(&options.repository), options, output).await,
        Ostree::Sync { repository, detach } => {
            let syncs = syncs(&repository);
            let answer = syncs.repository.read("").await?;
            let Some(last) = answer.pointer("/properties/sync").filter(|last| last.is_object()) else {
                let never =
                    Failure::new(Class::Failed, format!("{} has no sync to repeat", syncs.repository));
                return Err(never.advise("Set one up with `gossamer ostree mirror`.").into());
            };
            syncs
                .run(
                    syncs.repository.call(Method::POST, "/sync", json!({ "properties": last })),
                    detach,
                    output,
                )
                .await
        }
        Ostree::Status { repository } => syncs(&repository).watch(true, output).await,
        Ostree::Refs { repository } => {
            let answer = syncs(&repository).repository.read("/refs").await?;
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

async fn mirror(syncs: &Syncs<'_>, options: OstreeMirror, output: Output) -> anyhow::Result<()> {
    let OstreeMirror { repository: _, url, refs, depth, key, no_gpg_verify, every, detach } = options;
    let (repository, key) = (&syncs.repository, key.as_deref().map(keys).transpose()?.unwrap_or_default());
    let every = every.as_deref().map(seconds).transpose()?.unwrap_or_default();
    let remote = json!({ "name": REMOTE, "remote_url": url, "no_gpg_verify": no_gpg_verify, "gpg_key": key });
    match repository.properties().await? {
        Some(_) => {
            repository
                .call(Method::PUT, "/remote", json!({ "remote_name": REMOTE, "properties": remote }))
                .await?
        }
        None => repository.call(Method::POST, "", json!({ "properties": { "remotes": [remote] } })).await?,
    };
    let sync = json!({ "remote": REMOTE, "refs": refs, "depth": depth, "sync_every_seconds": every });
    repository.call(Method::POST, "/sync", json!({ "properties": sync })).await?;
    syncs.watch(detach, output).await
}
