//! `gossamer yum`: the syncs of mirrors of RPM repositories, with the API of the yum plugin.

use super::managed::{Managed, Syncs};
use crate::api::Api;
use crate::cli::{Output, Yum};

pub(super) async fn run(command: Yum, api: &Api, output: Output) -> anyhow::Result<()> {
    match command {
        Yum::Sync { repository, options } => syncs(api, &repository).await?.run_with(options, output).await,
        Yum::Status { repository } => syncs(api, &repository).await?.watch(true, output).await,
    }
}

async fn syncs<'a>(api: &'a Api, given: &str) -> anyhow::Result<Syncs<'a>> {
    let repository = Managed::resolve(api, "yum", given).await?;
    Ok(Syncs { repository, status: "/sync:status", unit: "packages" })
}
