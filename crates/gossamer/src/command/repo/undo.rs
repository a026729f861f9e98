//! `gossamer repo undo`, and `--forever` of the commands that delete.

use std::collections::BTreeSet;

use anyhow::{Context as _, ensure};
use gossamer_oci::Digest;
use gossamer_server::api::calls;
use gossamer_server::api::{
    Deletion, Deletions, DeletionsQuery, DroppedDeletions, NamedDeletions, UndoneDeletions,
};
use gossamer_wildcard::split_version;
use serde_json::{Value, json};

use crate::api::{Answer, Api};
use crate::cli::Output;
use crate::command::answer::items;
use crate::command::managed::Managed;
use crate::exit::Failure;
use crate::{names, print, size};

const IS_BACK: &str = "somebody has uploaded it again or brought it back meanwhile, and that stays: \
    to drop it too, repeat the command";

pub(super) async fn run(api: &Api, given: &str, names: &[String], output: Output) -> anyhow::Result<()> {
    // An image can be named as it was deleted.
    let (given, reference) =
        given.split_once(['@', ':']).map_or((given, None), |(name, it)| (name, Some(it)));
    let names: Vec<_> = reference.into_iter().chain(names.iter().map(String::as_str)).collect();
    let repository = full_name(api, given).await?;
    if names.is_empty() {
        return list(api, given, &repository, output).await;
    }
    let answer = api.ask_with(calls::UNDO_DELETIONS, &named(&repository, &names)).await?;
    answer.print(output, |undone| {
        undone.restored.iter().for_each(|deletion| println!("Restored {}", print::visible(&deletion.name)));
        if undone.has_restored_settings {
            println!("Restored the settings, without their readers");
        }
    })?;
    let UndoneDeletions { restored, failures, warnings, .. } = &answer.typed;
    warnings.iter().for_each(|warning| eprintln!("Warning: {}", print::visible(warning)));
    if restored.iter().any(|deletion| deletion.is_by_rule) {
        eprintln!("{}", crate::command::gc::RESTORED_STAYS);
    }
    failures.iter().for_each(|failure| eprintln!("Not restored: {}", print::visible(failure)));
    ensure!(failures.is_empty(), "{} of {} stay deleted", failures.len(), failures.len() + restored.len());
    Ok(())
}

/// The repository need not exist any longer.
pub(in crate::command) async fn full_name(api: &Api, given: &str) -> anyhow::Result<String> {
    let given = given.trim_matches('/');
    Ok(if names::is_image(api, given).await? { given.to_owned() } else { Managed::parse(api, given)?.name })
}

async fn list(api: &Api, given: &str, repository: &str, output: Output) -> anyhow::Result<()> {
    let answer = read(api, repository, None).await?;
    if answer.typed.deleted.is_empty() {
        names::warn_if_absent(api, repository).await;
    }
    answer.print(output, |Deletions { deleted, is_partial, .. }| {
        if deleted.is_empty() {
            return println!("{given} has nothing that can be brought back.");
        }
        print::table(["NAME", "DELETED", "BY", "SIZE", "NOTE"], &deleted.iter().map(row).collect::<Vec<_>>());
        if *is_partial {
            eprintln!("These are only the latest.");
        }
    })
}

fn row(deletion: &Deletion) -> [String; 5] {
    let Deletion { name, digest, time, principal, is_by_rule, is_fetched, bytes, is_taken, .. } = deletion;
    let note = match digest {
        Some(digest) if deletion.is_overwritten => format!("overwritten; this content is {digest}"),
        Some(digest) if *is_taken => format!("the tag is in use; the image is {digest}"),
        None if *is_taken => "the name is in use".to_owned(),
        Some(_) | None if *is_fetched => "fetched".to_owned(),
        Some(_) | None => String::new(),
    };
    let time = time.split_once('.').map_or(time.clone(), |(seconds, _)| format!("{seconds}Z"));
    let by = if *is_by_rule { "clean-up" } else { principal };
    [print::visible(name).to_string(), time, print::visible(by).to_string(), size::text(*bytes), note]
}

/// Drops what `deleting` deletes, and what was deleted under this name before. Adds to its answer and its sentence.
///
/// These are two steps, so `is_stored` must tell afterwards whether another request has brought it back between them.
/// It gets the names under which it was stored.
pub(in crate::command) async fn forever(
    api: &Api,
    repository: &str,
    name: &str,
    deleting: impl Future<Output = anyhow::Result<(Value, String)>>,
    is_stored: impl AsyncFnOnce(&[&str]) -> anyhow::Result<bool>,
) -> anyhow::Result<(Value, String)> {
    let deleted = deleting.await;
    if deleted.as_ref().is_err_and(|error| !Failure::is_not_found(error)) {
        return deleted;
    }
    let stored = deleted.as_ref().map(|(answer, _)| as_stored(name, answer)).unwrap_or_default();
    let names: Vec<_> = stored.iter().map(String::as_str).chain([name]).collect();
    let dropped = api.ask_with(calls::DROP_DELETIONS, &named(repository, &names)).await;
    let ((mut answer, sentence), mut dropped) = match (deleted, dropped) {
        (Err(error), Err(_)) => return Err(error),
        // The repository was empty.
        (Ok(deleted), Err(error)) if name == "*" && Failure::is_not_found(&error) => {
            (deleted, DroppedDeletions::default())
        }
        (Ok(_), Err(error)) if Failure::is_not_found(&error) => {
            anyhow::bail!(
                "another command has dropped it or brought it back meanwhile: to make sure, repeat this one"
            )
        }
        (Ok(_), Err(error)) => {
            return Err(error).context("it is deleted, but not dropped: repeat the command");
        }
        (deleted, Ok(dropped)) => {
            (deleted.unwrap_or((json!({}), "It was deleted already.".to_owned())), dropped.typed)
        }
    };
    let names: BTreeSet<_> = dropped.dropped.iter().map(String::as_str).chain(names).collect();
    let is_back = is_stored(&Vec::from_iter(names)).await;
    ensure!(!is_back.context("cannot make sure that it is gone: repeat the command")?, IS_BACK);
    if name == "*" {
        // The repository is gone. Each of its parts was dropped while later ones still had the same content.
        dropped.copies.retain(|other| other != repository);
        dropped.sharing_layers.retain(|other| other != repository);
    }
    if let Some(fields) = answer.as_object_mut() {
        fields.insert("forever".to_owned(), json!(dropped));
    }
    Ok((answer, format!("{sentence} {}", remains(&dropped))))
}

/// A format can take a name for several versions, or for another spelling of one. Its answer says what it has deleted.
fn as_stored(name: &str, answer: &Value) -> Vec<String> {
    let Some(package) = answer.get("package").and_then(Value::as_str) else { return Vec::new() };
    if split_version(name).1.is_none() {
        return vec![package.to_owned()];
    }
    let versions = items(answer, "versions").filter_map(Value::as_str);
    versions.map(|version| format!("{package}@{version}")).collect()
}

/// The image that had this tag when it was last deleted.
pub(super) async fn image_of(api: &Api, repository: &str, tag: &str) -> anyhow::Result<Option<Digest>> {
    let deleted = read(api, repository, Some(tag)).await?.typed.deleted;
    Ok(deleted.into_iter().find_map(|deletion| deletion.digest?.parse().ok()))
}

fn remains(DroppedDeletions { copies, sharing_layers, unnamed, .. }: &DroppedDeletions) -> String {
    let listed = |all: &[String]| all.iter().map(|name| names::short(name)).collect::<Vec<_>>().join(", ");
    let mut lines = vec!["It cannot be brought back.".to_owned()];
    lines.extend(
        (!copies.is_empty()).then(|| format!("These repositories still have it: {}.", listed(copies))),
    );
    lines.extend(
        (!sharing_layers.is_empty())
            .then(|| format!("Some of its layers stay in: {}.", listed(sharing_layers))),
    );
    lines.extend(
        (*unnamed > 0)
            .then(|| format!("{unnamed} repositories that you may not pull still have some of it.")),
    );
    lines.push(
        "Backups and those who have downloaded it may have it too, so replace any secret that was in it."
            .to_owned(),
    );
    lines.join("\n")
}

async fn read(api: &Api, repository: &str, name: Option<&str>) -> anyhow::Result<Answer<Deletions>> {
    let mut query = DeletionsQuery::default();
    repository.clone_into(&mut query.repository);
    query.name = name.map(str::to_owned);
    api.ask_with(calls::DELETIONS, &query).await
}

fn named(repository: &str, names: &[&str]) -> NamedDeletions {
    let mut named = NamedDeletions::default();
    repository.clone_into(&mut named.repository);
    named.names = names.iter().map(|name| (*name).to_owned()).collect();
    named
}
