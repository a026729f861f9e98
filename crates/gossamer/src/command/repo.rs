//! `gossamer repo`: lists, deletes and their undo, settings, promotion, snapshots and retention, for all kinds.

pub(super) mod catalog;
mod copies;
pub(super) mod images;
pub(super) mod keep;
mod members;
pub(super) mod resource;
mod settings;
mod showing;
mod sources;
pub(super) mod tags;
pub(super) mod undo;
pub(super) mod writing;

use anyhow::{Context as _, bail, ensure};
use gossamer_policy::Verb;
use serde_json::{Value, json};

use crate::api::Api;
use crate::cli::{Output, Repo, RepoSet};
use crate::{names, print};

pub(super) async fn run(command: Repo, api: &Api, output: Output) -> anyhow::Result<()> {
    let (answer, sentence) = match &command {
        Repo::List { words } => return catalog::list(api, words, output).await,
        Repo::Create { repository } => create(api, repository).await?,
        Repo::Set(change) => {
            require_verbs(api, change).await?;
            return settings::set(api, change, output).await;
        }
        Repo::Settings { repository } => return settings::show(api, repository, output).await,
        Repo::Delete { repository, yes, forever } if repository.contains(':') => {
            tags::delete(api, repository, *yes, *forever).await?
        }
        Repo::Delete { repository, yes, forever } => delete(api, repository, *yes, *forever).await?,
        Repo::Undo { repository, names } => return undo::run(api, repository, names, output).await,
        Repo::Promote(options) => copies::promote(api, options).await?,
        Repo::Snapshot { from, to, without_fetched, fetched: _ } => {
            copies::snapshot(api, from, to, *without_fetched).await?
        }
        Repo::DeleteSnapshot { repository } => copies::delete_snapshot(api, repository).await?,
        Repo::Keep(options) => keep::run(api, options).await?,
    };
    show(&answer, &sentence, output)
}

async fn delete(
    api: &Api,
    given: &str,
    is_confirmed: bool,
    is_forever: bool,
) -> anyhow::Result<(Value, String)> {
    let deleting = async {
        catalog::delete(api, given.trim_matches('/'), is_confirmed || is_forever).await?;
        Ok((json!({ "deleted": given }), format!("Deleted {given}.")))
    };
    if !is_forever {
        return deleting.await;
    }
    if !is_confirmed {
        catalog::confirm(
            given,
            &format!("Delete {given} for good, with all that was deleted in it before?"),
        )?;
    }
    let name = undo::full_name(api, given).await?;
    undo::forever(api, &name, "*", deleting, async |_| catalog::is_there(api, &name).await).await
}

/// A script can repeat it.
async fn create(api: &Api, given: &str) -> anyhow::Result<(Value, String)> {
    let repository = names::resolve(api, given).await?;
    if crate::bundled::reserves(repository.name()) {
        bail!("{repository} is a format: name one of its repositories, such as {repository}/shop");
    } else if repository.plugin().is_none() {
        bail!(repository.refusal("begins with its first push", "use `podman push` or `docker push`"));
    }
    repository.require(Verb::List)?;
    let is_new = !super::content::exists(api, repository.name()).await?;
    let mut sentence = format!("{repository} exists already.");
    if is_new {
        resource::create(api, repository.name())
            .await
            .with_context(|| format!("cannot create {repository}"))?;
        sentence = format!("Created {repository}.");
    }
    Ok((json!({ "repository": repository.name(), "created": is_new }), sentence))
}

/// Refuses before anything is saved. A flag that only switches something off needs no verb.
async fn require_verbs(api: &Api, change: &RepoSet) -> anyhow::Result<()> {
    if settings::is_wide(&change.repository) {
        return Ok(());
    }
    let repository = names::resolve(api, &change.repository).await?;
    if repository.answer.has_image_settings && !change.is_about_packages() {
        return Ok(());
    }
    let has_members = !change.include.is_empty() || !change.assign.is_empty() || change.upload_to.is_some();
    let needed = [
        (Verb::Upstream, change.upstream.is_some()),
        (Verb::Include, has_members),
        (Verb::MinimumAge, change.minimum_age.as_ref().is_some_and(|age| age != "0")),
        (Verb::Offline, change.offline),
        (Verb::Guard, !change.guard.refuse.is_empty() && !change.remove),
    ];
    for (verb, is_needed) in needed {
        if is_needed {
            repository.require(verb)?;
        }
    }
    if repository.plugin().is_none() && change.is_only_for_packages() {
        let instead = "leave out --merge, --relist, --changing, --checksum-exception and --keep-cache";
        bail!(repository.refusal("has no settings for packages", instead));
    }
    ensure!(
        repository.plugin().is_none() || !change.is_only_for_images(),
        repository.refusal("has neither --immutable nor --host", "those are for images")
    );
    Ok(())
}

pub(super) fn show(answer: &Value, sentence: &str, output: Output) -> anyhow::Result<()> {
    match output {
        Output::Json => print::json(answer)?,
        Output::Text => println!("{sentence}"),
    }
    Ok(())
}
