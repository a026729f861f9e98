//! `gossamer repo promote`, `snapshot` and `delete-snapshot` for images, which the core itself carries out.

use anyhow::Context as _;
use gossamer_oci::escape;
use reqwest::{Method, RequestBuilder, StatusCode};
use serde_json::{Value, json};

use super::attached;
use crate::api::Api;
use crate::bundled;
use crate::cli::Repo;
use crate::command::answer::text;
use crate::exit::Failure;

/// What a core of 0.2.0 answers to these calls.
const UNKNOWN_CALL: &str = "the admin API has no such path";

/// The result as JSON, and in words.
type Done = (Value, String);

/// None unless the command is one of these, and its names are those of images.
pub(super) async fn run(command: &Repo, api: &Api) -> anyhow::Result<Option<Done>> {
    if let Repo::Promote { from, to, names, force, allow_deletions: false, dry_run } = command
        && let Some((from, to)) = image(from).zip(image(to))
    {
        let fields =
            json!({ "from": from, "repository": to, "names": names, "force": force, "dry_run": dry_run });
        let answer = send(api, api.request(Method::POST, "/api/v1/images/promote").json(&fields)).await?;
        return Ok(answer.map(|answer| promoted(answer, to, *dry_run)));
    }
    if let Repo::Snapshot { from, to, .. } = command
        && let Some((from, to)) = image(from).zip(image(to))
    {
        let fields = json!({ "from": from, "repository": to });
        let answer = send(api, api.request(Method::POST, "/api/v1/images/snapshots").json(&fields)).await?;
        return Ok(answer.map(|answer| (answer, format!("{to} is a snapshot of {from}."))));
    }
    if let Repo::DeleteSnapshot { repository } = command
        && let Some(repository) = image(repository)
    {
        let path = format!("/api/v1/images/snapshots/{}", escape::path(repository));
        let answer = send(api, api.request(Method::DELETE, &path)).await?;
        return Ok(answer.map(|answer| (answer, format!("Deleted {repository}."))));
    }
    Ok(None)
}

/// The name, unless it is that of a plugin's repository at every core.
fn image(name: &str) -> Option<&str> {
    let name = name.trim_matches('/');
    let first = name.split_once('/').map(|(first, _)| first);
    let is_of_plugin = first.is_some_and(|first| first == "artifacts" || bundled::reserves(first));
    (!is_of_plugin).then_some(name)
}

/// None if a plugin must be asked instead. Only the core knows the plugins that are not bundled, and users cannot list them.
async fn send(api: &Api, request: RequestBuilder) -> anyhow::Result<Option<Value>> {
    match api.send(request).await {
        Ok(answer) => answer.json::<Value>().await.map(Some).context("the core's answer is not JSON"),
        Err(error) if Failure::status_of(&error) == Some(StatusCode::UNPROCESSABLE_ENTITY) => Ok(None),
        Err(error) if error.to_string().contains(UNKNOWN_CALL) => Ok(None),
        Err(error) => Err(error),
    }
}

fn promoted(answer: Value, to: &str, dry_run: bool) -> Done {
    let done = if dry_run { "Would promote" } else { "Promoted" };
    let copied = text(&answer, "copied");
    let present = text(&answer, "present");
    let sentence = format!("{done} {copied} tags to {to}, which had {present} already.{}", attached(&answer));
    (answer, sentence)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_begins_with_a_bundled_plugin_is_no_image() {
        for name in ["npm/shop", "/yum/testing/", "artifacts/charts/team"] {
            assert_eq!(image(name), None, "{name}");
        }
        for name in ["shop/web", "web", "npm", "shop/npm"] {
            assert_eq!(image(name), Some(name));
        }
    }
}
