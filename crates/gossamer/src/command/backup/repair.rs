//! `gossamer repair`: names the blobs that a running registry has lost, and brings them back.

use std::path::Path;

use anyhow::Context as _;
use gossamer_oci::Digest;
use gossamer_server::Settings;
use gossamer_server::api::{LostBlob, LostQuery, calls};
use gossamer_server::backup::{Progress, ProgressCallback, Target};
use reqwest::header::CONTENT_LENGTH;
use reqwest::{Body, Method};
use serde::Serialize;
use tokio::runtime::Handle;

use self::check::Depth;
use super::with_progress;
use crate::api::Api;
use crate::cli::{Output, Repair};
use crate::exit::{Class, Failure};
use crate::print;

mod check;

#[derive(Default, Serialize)]
struct Report {
    repaired: Vec<LostBlob>,
    lost: Vec<LostBlob>,
    /// Lost too, but nothing needs them.
    unused: Vec<LostBlob>,
    failures: Vec<String>,
    /// Why not all blobs were checked, so that more may be lost.
    unchecked: Option<String>,
}

pub(in crate::command) async fn run(options: Repair, api: Api, output: Output) -> anyhow::Result<()> {
    let Repair { from, options_file, config, dry_run } = options;
    let advice = match from {
        Some(_) => {
            "Try another backup, upload them again, or sync their mirror. What was deleted is listed until `gossamer gc` removes it."
        }
        None => {
            "Name a backup with --from PLACE, upload them again, or sync their mirror. What was deleted is listed until `gossamer gc` removes it."
        }
    };
    let report = with_progress(move |show| {
        let backup = from.map(|place| open(&place, options_file.as_deref())).transpose()?;
        let runtime = Handle::current();
        let mut report = Report::default();
        // Hashing can take hours, so what is quickly found does not wait for it. What fails here is tried again below.
        if !dry_run {
            drop(runtime.block_on(check::all(&api, Depth::Presence, &show)));
            report.lost = runtime.block_on(all_lost(&api))?;
            runtime.block_on(repair_all(&api, backup.as_ref(), &mut report, &show));
            report.failures.clear();
        }
        if let Some(config) = config {
            for damaged in Settings::read(&config)?.verify(&show)?.damaged {
                let checked = runtime.block_on(is_lost(&api, &damaged.digest.to_string()));
                let place = damaged.repositories.join(", ");
                report
                    .failures
                    .extend(checked.err().map(|error| format!("{} in {place}: {error:#}", damaged.digest)));
            }
        } else if let Err(error) = runtime.block_on(check::all(&api, Depth::Hashes, &show)) {
            report.unchecked = Some(format!("{error:#}"));
        }
        report.lost = runtime.block_on(all_lost(&api))?;
        if !dry_run {
            runtime.block_on(repair_all(&api, backup.as_ref(), &mut report, &show));
        }
        report.unused = report.lost.extract_if(.., |blob| blob.names.is_empty()).collect();
        Ok(report)
    });
    let report = report.await.context("nothing was repaired")?;
    match output {
        Output::Json => print::json(&report)?,
        Output::Text => report.print(),
    }
    let is_whole = report.lost.is_empty() && report.failures.is_empty();
    anyhow::ensure!(is_whole, Failure::new(Class::Ailing, "some content is still lost").advise(advice));
    let unchecked = Failure::new(Class::Ailing, "not all content was checked, so some may be lost");
    let advice = "Run this again, or on a core's machine with --config core.toml.";
    anyhow::ensure!(report.unchecked.is_none(), unchecked.advise(advice));
    Ok(())
}

fn open(place: &Path, options_file: Option<&Path>) -> anyhow::Result<Target> {
    let backup = Target::parse(place, options_file)?;
    anyhow::ensure!(!backup.snapshots()?.is_empty(), "--from names a place without backups");
    Ok(backup)
}

async fn all_lost(api: &Api) -> anyhow::Result<Vec<LostBlob>> {
    let mut all = Vec::<LostBlob>::new();
    loop {
        let mut query = LostQuery::default();
        query.after = all.last().map(|last| last.digest.clone());
        let page = api.ask_with(calls::LOST_BLOBS, &query).await?.typed.lost;
        if page.is_empty() {
            return Ok(all);
        }
        all.extend(page);
    }
}

async fn repair_all(api: &Api, backup: Option<&Target>, report: &mut Report, show: &ProgressCallback) {
    let all = std::mem::take(&mut report.lost);
    let total = all.len() as u64;
    for (done, blob) in (1..).zip(all) {
        match repair(api, backup, &blob).await {
            Ok(true) => report.repaired.push(blob),
            Ok(false) => report.lost.push(blob),
            Err(error) => {
                report.failures.push(format!("{}: {error:#}", blob.digest));
                report.lost.push(blob);
            }
        }
        show(Progress { stage: "repair", done, total });
    }
}

/// Returns whether the blob is back. Only the core's word counts for that.
async fn repair(api: &Api, backup: Option<&Target>, blob: &LostBlob) -> anyhow::Result<bool> {
    let copied = match backup {
        Some(backup) => copy(api, backup, blob).await,
        None => Ok(false),
    };
    if matches!(copied, Ok(true)) {
        return copied;
    }
    for repository in &blob.repositories {
        // This fails unless it is a cache of images.
        if download(api, &format!("/v2/{repository}/blobs/{}", blob.digest)).await.is_ok() {
            break;
        }
    }
    let mut fetched = Ok(());
    for path in &blob.downloads {
        fetched = download(api, &gossamer_sdk::escape::path(path).to_string()).await;
        if fetched.is_ok() {
            break;
        }
    }
    if !is_lost(api, &blob.digest).await? {
        return Ok(true);
    }
    copied?;
    fetched.context("cannot fetch it from its upstream")?;
    Ok(false)
}

/// Returns false if the backup lacks the blob.
async fn copy(api: &Api, backup: &Target, blob: &LostBlob) -> anyhow::Result<bool> {
    let digest: Digest = blob.digest.parse()?;
    let Some(content) = backup.read_blob(&digest, blob.size).await? else { return Ok(false) };
    let request = api.request_of(calls::STORE_BLOB.of(&digest)).header(CONTENT_LENGTH, blob.size);
    api.send(request.body(Body::wrap_stream(content))).await.context("cannot copy it from the backup")?;
    Ok(true)
}

/// A cache fetches what is downloaded from it.
async fn download(api: &Api, path: &str) -> anyhow::Result<()> {
    let mut answer = api.send(api.request(Method::GET, path)).await?;
    while answer.chunk().await?.is_some() {}
    Ok(())
}

/// Has the core hash the blob.
async fn is_lost(api: &Api, digest: &str) -> anyhow::Result<bool> {
    let answer = api.ask(calls::CHECK_BLOB.of(&digest.parse()?)).await?;
    Ok(!answer.typed.lost.is_empty())
}

impl Report {
    fn print(&self) {
        for (state, blobs) in [("repaired", &self.repaired), ("lost", &self.lost)] {
            for blob in blobs {
                println!("{state}: {}", blob.digest);
                blob.names.iter().for_each(|name| println!("  {}", name.escape_debug()));
            }
        }
        self.failures.iter().for_each(|failure| println!("failed: {failure}"));
        println!("Blobs repaired: {}. Known to be lost: {}.", self.repaired.len(), self.lost.len());
        if let Some(reason) = &self.unchecked {
            println!("More may be lost, because not all blobs were checked: {reason}");
        }
        if !self.unused.is_empty() {
            let count = self.unused.len();
            println!(
                "Lost, but no longer needed: {count}. Backups report them until garbage collection removes them."
            );
        }
    }
}
