//! `gossamer gc`: deletes what no clean-up keeps and no manifest uses, while pushes go on.

use std::time::Duration;

use gossamer_server::api::{Collect, Collection, Removal, Restored, calls};

use super::managed::Managed;
use crate::api::Api;
use crate::cli::{Gc, Output};
use crate::exit::{Class, Failure};
use crate::{duration, names};

/// How often a long collection says that it is still running.
const PROGRESS_EVERY: Duration = Duration::from_secs(15);

pub(super) const RESTORED_STAYS: &str =
    "No clean-up deletes what was brought back, until somebody sets its rule with `gossamer repo keep`.";

pub(super) async fn run(options: Gc, api: &Api, output: Output) -> anyhow::Result<()> {
    let (Gc { dry_run, force, grace_seconds, orphan_days, undo, repository }, mut body) =
        (options, Collect::default());
    (body.dry_run, body.force, body.grace_seconds, body.orphan_days) =
        (dry_run, force.then_some(true), grace_seconds, orphan_days);
    if !undo {
        let answer = patiently(api.ask_with(calls::COLLECT, &body)).await?;
        answer.print(output, |collection| print!("{}{}", list(&collection.removals), summary(collection)))?;
        answer
            .typed
            .warnings
            .iter()
            .chain(&answer.typed.needs_force)
            .for_each(|warning| eprintln!("warning: {warning}"));
        return Ok(());
    }
    let call = match repository.as_deref().map(|given| given.trim_matches('/')) {
        None => calls::UNDO_COLLECTION,
        Some(given) => {
            let is_image = names::is_image(api, given).await?;
            let name = if is_image { given.to_owned() } else { Managed::parse(api, given)?.name };
            calls::UNDO_CLEAN_UP.of(name.parse::<gossamer_oci::RepositoryName>()?.as_str())
        }
    };
    let answer = patiently(api.call::<Restored>(api.request_of(call).json(&body))).await?;
    if let Some(name) = repository.filter(|_| answer.typed.restored + answer.typed.not_restored == 0) {
        names::resolve(api, &name).await?.require(gossamer_policy::Verb::Keep)?;
        let failure = Failure::new(Class::NotFound, format!("{name} has no clean-up to undo"));
        return Err(failure
            .advise("Check the name. Without one, the last clean-up in the registry is undone.")
            .into());
    }
    answer.print(output, |undone| {
        println!("{}Restored {} tags and manifests.", list(&undone.removals), undone.restored)
    })?;
    if answer.typed.restored > 0 {
        eprintln!("{RESTORED_STAYS}");
    }
    match answer.typed.not_restored {
        0 => Ok(()),
        lost => Err(Failure::new(Class::Failed, format!("cannot restore {lost} tags and manifests"))
            .advise("Their content is gone, or the tag has been pushed again. Take them from a backup.")
            .into()),
    }
}

async fn patiently<T>(call: impl Future<Output = T>) -> T {
    let mut call = std::pin::pin!(call);
    loop {
        match tokio::time::timeout(PROGRESS_EVERY, call.as_mut()).await {
            Ok(answer) => return answer,
            Err(_) => eprintln!("Still running; the core logs each removal."),
        }
    }
}

fn list(removals: &[Removal]) -> String {
    let items = removals.iter().flat_map(|removal| removal.item.iter().map(move |item| (removal, item)));
    items
        .map(|(removal, (kind, name))| {
            format!("{}: {kind} {name}: {}\n", names::short(&removal.repository), removal.reason)
        })
        .collect()
}

fn summary(all: &Collection) -> String {
    let entries = all.objects.iter().chain(&all.waiting);
    let mut page: String = entries
        .map(|entry| format!("{} ({} bytes): {}\n", entry.location, entry.bytes, entry.reason))
        .collect();
    let (would, Collection { tags, manifests, links, repositories, blobs, bytes, .. }) =
        (if all.dry_run { "Would remove" } else { "Removed" }, all);
    page.push_str(&format!("{would} {tags} tags, {manifests} manifests and {links} blobs from {repositories} repositories, and {blobs} blobs ({bytes} bytes) from storage.\n"));
    for (verb, what, number, bytes) in [
        (would, "orphans", all.orphans, all.orphan_bytes),
        (would, "idle uploads", all.uploads, all.upload_bytes),
        ("Keeping", "recently found orphans", all.orphans_waiting, all.orphans_waiting_bytes),
    ] {
        if number > 0 {
            page.push_str(&format!("{verb} {number} {what} ({bytes} bytes).\n"));
        }
    }
    page + &waiting(all)
}

/// Why space has not come back yet.
fn waiting(all: &Collection) -> String {
    let Collection { removals_waiting, blobs_waiting, blobs_waiting_bytes, .. } = all;
    let grace = duration::text(all.grace_seconds);
    let mut lines = String::new();
    if *removals_waiting > 0 || *blobs_waiting > 0 {
        lines += &format!(
            "Waiting for the grace period of {grace}: {removals_waiting} tags, manifests and blobs in repositories, \
             and {blobs_waiting} blobs ({blobs_waiting_bytes} bytes) in storage.\n"
        );
    }
    if all.undoable_bytes > 0 {
        lines += &format!(
            "Keeping {} bytes of what was deleted, so that it can be brought back.\n",
            all.undoable_bytes
        );
    }
    if all.links > 0 && all.grace_seconds > 0 {
        lines += &format!(
            "Blobs that leave their last repository stay in storage until a collection {grace} later.\n"
        );
    }
    lines
}
