//! `gossamer repo promote`, `snapshot` and `delete-snapshot`. The core copies images, and a plugin its own files.

use anyhow::ensure;
use gossamer_oci::refusal::Code;
use gossamer_policy::Verb;
use gossamer_server::api::calls::{self, Call};
use reqwest::Method;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::api::Api;
use crate::cli::RepoPromote;
use crate::command::answer::{items, text};
use crate::command::content::only_own;
use crate::command::managed::Managed;
use crate::command::ostree::{show_warning, with_flag};
use crate::exit::Failure;
use crate::names::{self, Resolved};

/// The result as JSON, and in words.
type Done = (Value, String);

pub(super) async fn promote(api: &Api, options: &RepoPromote) -> anyhow::Result<Done> {
    let RepoPromote { from, to, names, force, allow_deletions, allow_incomplete, dry_run } = options;
    let (from, to) = pair(api, from, to, Verb::Promote).await?;
    names::warn_if_absent(api, to.name()).await;
    let fields = json!({ "from": from.name(), "repository": to.name(), "names": names, "force": force, "dry_run": dry_run });
    let (answer, unit) = match to.plugin() {
        Some(plugin) => {
            let fields = with_flag(fields, "allow_deletions", *allow_deletions);
            let fields = with_flag(fields, "allow_incomplete", *allow_incomplete);
            let answer = Managed::new(api, plugin, to.name()).call(Method::POST, "/promote", fields).await;
            (answer.map_err(only_own)?, "files")
        }
        None => {
            ensure!(!allow_deletions, to.refusal("has no refs", "leave out --allow-deletions"));
            ensure!(
                !allow_incomplete,
                to.refusal("gets all that you name or nothing", "leave out --allow-incomplete")
            );
            let answer = post(api, calls::PROMOTE_IMAGES, fields).await;
            (answer.map_err(|error| if names.is_empty() { advise_tags(error) } else { error })?, "tags")
        }
    };
    show_warning(&answer);
    let done = if *dry_run { "Would promote" } else { "Promoted" };
    let copied = text(&answer, "copied");
    let present = text(&answer, "present");
    let mut lines = vec![format!("{done} {copied} {unit} to {to}, which had {present} already.")];
    if let Some(count @ 1..) = answer.get("attachments").and_then(Value::as_u64) {
        lines.push(format!("Signatures and other attachments: {count}."));
    }
    lines.extend(items(&answer, "deleted").filter_map(Value::as_str).map(|name| format!("It loses {name}")));
    Ok((answer, lines.join("\n")))
}

/// What stops a promotion of everything may be an old image that the user does not think of.
fn advise_tags(mut error: anyhow::Error) -> anyhow::Error {
    let may_be_untagged = matches!(
        Failure::code_of(&error),
        Some(Code::Guard | Code::AwaitingVerdict | Code::Policy | Code::Conflict)
    );
    if may_be_untagged && let Some(failure) = error.downcast_mut::<Failure>() {
        let advice = "Without names, images that have no tag are promoted too. For only the tags, name '*'.";
        failure.advice.get_or_insert_with(|| advice.to_owned());
    }
    error
}

pub(super) async fn snapshot(api: &Api, from: &str, to: &str, without_fetched: bool) -> anyhow::Result<Done> {
    let (from, to) = pair(api, from, to, Verb::Snapshot).await?;
    let mut fields = json!({ "from": from.name(), "repository": to.name() });
    let answer = match to.plugin() {
        Some(plugin) => {
            if without_fetched && let Some(fields) = fields.as_object_mut() {
                fields.insert("fetched".to_owned(), false.into());
            }
            Managed::new(api, plugin, to.name()).call(Method::POST, "/snapshot", fields).await?
        }
        None => post(api, calls::SNAPSHOT_IMAGES, fields).await?,
    };
    show_warning(&answer);
    Ok((answer, format!("{to} is a snapshot of {from}.")))
}

pub(super) async fn delete_snapshot(api: &Api, given: &str) -> anyhow::Result<Done> {
    let snapshot = names::resolve(api, given).await?;
    snapshot.require(Verb::Snapshot)?;
    let answer = match snapshot.plugin() {
        Some(plugin) => {
            Managed::new(api, plugin, snapshot.name()).call(Method::DELETE, "/snapshot", json!({})).await?
        }
        None => api.ask(calls::DELETE_IMAGE_SNAPSHOT.of(snapshot.name())).await?.json,
    };
    Ok((answer, format!("Deleted {snapshot}.")))
}

async fn pair(api: &Api, from: &str, to: &str, verb: Verb) -> anyhow::Result<(Resolved, Resolved)> {
    let from = names::resolve(api, from).await?;
    let to = names::resolve(api, to).await?;
    from.require(verb)?;
    ensure!(
        from.plugin() == to.plugin(),
        "{from} and {to} are of different kinds, {} and {}: name two of one kind",
        from.kind(),
        to.kind()
    );
    to.require(verb)?;
    Ok((from, to))
}

/// The core takes the same fields for images as a format does for its packages.
async fn post<I: Serialize + DeserializeOwned, A>(
    api: &Api,
    call: Call<I, A>,
    fields: Value,
) -> anyhow::Result<Value> {
    Ok(api.ask_with(call.untyped(), &serde_json::from_value(fields)?).await?.json)
}
