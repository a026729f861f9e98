//! `gossamer mirror`: mirrors of trees of files, with the API of the mirror plugin.

use serde_json::Value;

use super::answer::items;
use super::managed::{Managed, Syncs};
use crate::api::Api;
use crate::cli::{Mirror, Output};
use crate::print;

pub(super) async fn run(command: Mirror, api: &Api, output: Output) -> anyhow::Result<()> {
    match command {
        Mirror::Plan { repository } => plan(&syncs(api, &repository).await?.repository, output).await,
        Mirror::Sync { repository, options } => {
            syncs(api, &repository).await?.run_with(options, output).await
        }
        Mirror::Status { repository } => syncs(api, &repository).await?.watch(true, output).await,
    }
}

async fn syncs<'a>(api: &'a Api, given: &str) -> anyhow::Result<Syncs<'a>> {
    let repository = Managed::resolve(api, "mirror", given).await?;
    Ok(Syncs { repository, status: "/sync:status", unit: "files" })
}

async fn plan(repository: &Managed<'_>, output: Output) -> anyhow::Result<()> {
    let answer = repository.read("/sync:plan").await?;
    let plan = answer.get("sync_plan").unwrap_or(&Value::Null);
    if output == Output::Json {
        return print::json(plan);
    }
    for (key, sign) in [("add", '+'), ("remove", '-'), ("unreadable", '!')] {
        items(plan, key).filter_map(Value::as_str).for_each(|name| println!("{sign} {name}"));
    }
    eprintln!("{} to add, {} to remove.", items(plan, "add").count(), items(plan, "remove").count());
    Ok(())
}
