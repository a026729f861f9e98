//! Brings back what the catalog had of restored repositories: how to reach the upstream, the settings of images, guards, readers.

use std::collections::BTreeSet;

use anyhow::Context as _;
use gossamer_events::{SnapshotMark, owner_key};
use gossamer_guards::{Guard, Scope, names_repository};
use gossamer_oci::RepositoryName;
use gossamer_server::api::RepositoryResource;
use gossamer_server::api::calls;
use gossamer_server::backup::{RecordedGuards, Snapshot, repository_of_record};
use gossamer_settings::MirrorKind;
use reqwest::{Method, StatusCode};
use serde::Serialize;
use serde_json::{Value, json};

use crate::api::Api;
use crate::cli::Restore;
use crate::command::content::exists;
use crate::command::guard::{self, comparison};
use crate::command::repo::resource::{is_same_origin, is_stored};
use crate::command::repo::writing::{self, Intent};
use crate::command::resource::{Fields, Resource};
use crate::exit::Failure;
use crate::names;

/// What does not come back with the content.
#[derive(Default, Serialize)]
pub(super) struct Remarks {
    /// What never does by itself: secrets, readers, and settings that have been replaced since.
    pub(super) notes: Vec<String>,
    /// What should have.
    pub(super) left_out: Vec<String>,
}

/// Gives deleted repositories the guards that have ended with them. This must precede the pushes, which would be served
/// without. One that still exists keeps the guard that it has.
pub(super) async fn restore_guards(
    api: &Api,
    snapshot: &Snapshot,
    parts: &BTreeSet<String>,
    options: &Restore,
) -> anyhow::Result<BTreeSet<String>> {
    let recorded = recorded_guards(snapshot)?;
    let mut restored = BTreeSet::new();
    for repository in repositories_of(parts)? {
        let mut earlier = Vec::from_iter(recorded.of(&repository));
        for source in sources_of(snapshot, &repository)? {
            if let Some(guard) = recorded.of(&source)
                && !exists(api, &source).await?
            {
                earlier.push(guard);
            }
        }
        if earlier.is_empty() || exists(api, &repository).await? {
            continue;
        }
        if !options.dry_run {
            let saved = guard::change(api, &repository, |present| {
                earlier.iter().for_each(|old| add_earlier(present, old));
                Ok(())
            });
            match saved.await {
                Ok(_) => {}
                // Whoever may push can restore the content, and the comparison then names the guard.
                Err(error) if Failure::status_of(&error).is_some_and(|status| status.is_client_error()) => {
                    continue;
                }
                Err(error) => return Err(error),
            }
        }
        restored.insert(repository);
    }
    Ok(restored)
}

/// The repositories of which this one is a snapshot, and whose guards it was under.
fn sources_of(snapshot: &Snapshot, repository: &str) -> anyhow::Result<BTreeSet<String>> {
    let mut sources = BTreeSet::new();
    let Ok(marks) = format!("{repository}/gossamer.snapshot").parse() else { return Ok(sources) };
    for entry in snapshot.entries(&marks)? {
        let stored = snapshot.manifest(&entry.repository, entry.digest)?;
        let mark = stored.and_then(|stored| SnapshotMark::of(&stored.manifest));
        sources.extend(mark.into_iter().flat_map(SnapshotMark::sources));
    }
    Ok(sources)
}

/// A restore lets nothing pass again, so waivers stay out. Demands that somebody has set since stay as they are.
fn add_earlier(present: &mut Guard, old: &Guard) {
    let Guard { mut blocks, waivers, revision, warnings, .. } = present.clone();
    let has_demands = *present
        != Guard {
            blocks: blocks.clone(),
            waivers: waivers.clone(),
            revision: revision.clone(),
            warnings,
            ..Guard::empty(&present.name)
        };
    let lifted = old.blocks.iter().filter(|block| !present.blocks.iter().any(|known| known.is_same(block)));
    blocks.extend(lifted.cloned());
    let demands = if has_demands { &*present } else { old };
    *present = Guard { name: present.name.clone(), blocks, waivers, revision, ..demands.clone() };
}

fn recorded_guards(snapshot: &Snapshot) -> anyhow::Result<RecordedGuards> {
    RecordedGuards::read(&snapshot.records("guard")?, &snapshot.records("team")?)
        .context("cannot read the guards in the backup")
}

fn repositories_of(parts: &BTreeSet<String>) -> anyhow::Result<BTreeSet<String>> {
    parts.iter().map(|part| Ok(owner_key(&part.parse()?).to_owned())).collect()
}

/// Names the guards and the immutable tags of patterns that the backup has, and that hold no longer.
pub(super) async fn compare_guards(
    api: &Api,
    snapshot: &Snapshot,
    parts: &BTreeSet<String>,
    restored: &BTreeSet<String>,
    remarks: &mut Remarks,
) -> anyhow::Result<()> {
    let recorded = recorded_guards(snapshot)?;
    let repositories = repositories_of(parts)?;
    for (name, record) in snapshot.records("repository")? {
        let Scope::Pattern(pattern) = Scope::of(&name) else { continue };
        let Some(immutable) = repository_of_record(&name, &record)?.settings.remove("immutable") else {
            continue;
        };
        if !repositories.iter().any(|repository| names_repository(pattern, repository)) {
            continue;
        }
        let present =
            Resource::new(api, calls::REPOSITORY_SETTINGS, &name).read::<RepositoryResource>().await;
        if !present.is_ok_and(|present| present.typed.settings.contains_key("immutable")) {
            remarks
                .left_out
                .push(format!("{name} had the immutable tags {immutable}, and none are found now"));
        }
    }
    for repository in repositories {
        let mut covering = recorded.covering(&repository);
        // After a dry run, the registry still lacks these.
        covering.retain(|guard| !restored.contains(&guard.name));
        if let Some(guard) = comparison::first_unmatched(api, &repository, &covering).await? {
            let short = names::short(&repository);
            remarks
                .left_out
                .push(format!("{short} refuses less than its guard {} did", names::short(&guard)));
        }
    }
    Ok(())
}

/// The resources to restore. This must precede the pushes.
pub(super) async fn plan(
    api: &Api,
    snapshot: &Snapshot,
    name: &RepositoryName,
    options: &Restore,
    Remarks { notes, left_out }: &mut Remarks,
) -> anyhow::Result<Vec<RepositoryResource>> {
    let mut planned = Vec::new();
    let mut records = snapshot.records("repository")?;
    records.retain(|(other, _)| format!("{other}/").starts_with(&format!("{name}/")));
    for (name, record) in records {
        let short = names::short(&name);
        let mut old = repository_of_record(&name, &record)
            .with_context(|| format!("cannot read the settings of {short} in the backup"))?;
        // A format's settings come back with its content.
        let has_settings = !name.starts_with("artifacts/") && !old.settings.is_empty();
        let has_server = old.upstream.is_some() || !old.logins.is_empty();
        let has_others = has_settings || has_server;
        if !has_others && old.readers.is_empty() && old.keep.is_none() {
            continue;
        }
        // A failure comes again with the write, which reports it.
        let present = Resource::new(api, calls::REPOSITORY_SETTINGS, &name).read::<Fields>().await;
        if present.is_ok_and(|present| has_more_than_format(&name, &present.typed)) {
            notes.push(format!(
                "{short} keeps its present readers, login and networks: see `gossamer repo show {short}`"
            ));
            continue;
        }
        if old.upstream.is_some() && !name.starts_with("artifacts/") && has_images_below(api, &name).await? {
            left_out.push(format!(
                "{short} does not become a cache again, which could evict the images that are below it now"
            ));
            continue;
        }
        if !options.with_readers && !old.readers.is_empty() {
            let readers = std::mem::take(&mut old.readers).join(",");
            notes.push(format!("without --with-readers, {short} lacks its readers: `gossamer repo set {short} --readers {readers}` adds them"));
        }
        if !old.readers.is_empty() {
            notes.push(format!(
                "{short} gets these readers, whoever has their names now: {}",
                old.readers.join(", ")
            ));
        }
        if let Some(rule) = &old.keep
            && has_tags(api, &name).await?
        {
            left_out.push(format!(
                "{short} gets no clean-up, which could delete its present images; it kept {rule}"
            ));
            old.keep = None;
        }
        if !old.readers.is_empty() || old.keep.is_some() || has_others {
            planned.push(old);
        }
    }
    Ok(planned)
}

/// Whether the resource has anything that does not come back with a format's content.
fn has_more_than_format(name: &str, resource: &Fields) -> bool {
    if !name.starts_with("artifacts/") {
        return is_stored(resource);
    }
    let has_login = resource
        .get("upstream")
        .and_then(Value::as_object)
        .is_some_and(|it| it.keys().any(|key| key != "url"));
    has_login
        || ["readers", "logins"].iter().any(|key| resource.get(*key).and_then(|list| list.get(0)).is_some())
}

async fn has_images_below(api: &Api, prefix: &str) -> anyhow::Result<bool> {
    let start = format!("{prefix}/");
    Ok(names::search(api, &start).await?.iter().any(|name| name.as_str().starts_with(&start)))
}

async fn has_tags(api: &Api, name: &str) -> anyhow::Result<bool> {
    let request = api.request(Method::GET, &format!("/v2/{name}/tags/list?n=1"));
    let Some(answer) = api.find(request).await? else { return Ok(false) };
    Ok(answer.json::<Value>().await?.pointer("/tags/0").is_some())
}

/// Returns whether the resource was restored. This must follow the pushes, which bring back a format's URL.
pub(super) async fn restore(
    api: &Api,
    old: &RepositoryResource,
    Remarks { notes, left_out }: &mut Remarks,
) -> anyhow::Result<bool> {
    let edit = |present: &mut Fields| {
        anyhow::ensure!(!has_more_than_format(&old.name, present), "somebody has set others meanwhile");
        complete(present, old);
        Ok(())
    };
    let written = writing::change(api, &old.name, Intent::Whole, &edit);
    match written
        .await
        .with_context(|| format!("the settings of {} are not restored", names::short(&old.name)))
    {
        Ok(written) => {
            notes.extend(written.warnings);
            Ok(true)
        }
        // Whoever may push could always restore the content.
        Err(error)
            if old.readers.is_empty()
                && matches!(
                    Failure::status_of(&error),
                    Some(StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN)
                ) =>
        {
            left_out.push(format!("{error:#}"));
            Ok(false)
        }
        Err(error) => Err(error),
    }
}

/// Adds the catalog's part to what a format has. The URL of its upstream stays as it is.
fn complete(present: &mut Fields, old: &RepositoryResource) {
    present.insert("readers".to_owned(), json!(old.readers));
    let url = present.get("upstream").and_then(|upstream| upstream.get("url")?.as_str()).map(str::to_owned);
    let mut upstream = old.upstream.clone();
    if !old.name.starts_with("artifacts/") {
        present.insert("keep".to_owned(), json!(old.keep));
        present.insert("settings".to_owned(), json!(old.settings));
    } else if MirrorKind::of(&old.name).is_some() {
        // The login of a mirror may be for any of its servers.
        if let Value::Object(settings) = present.entry("settings").or_insert(json!({})) {
            settings.insert("upstream".to_owned(), json!(url));
        }
    } else if let Some((login, url)) = upstream.as_mut().zip(url)
        && is_same_origin(&login.url, &url)
    {
        login.url = url;
    } else {
        upstream = None;
    }
    present.extend(upstream.map(|upstream| ("upstream".to_owned(), json!(upstream))));
    if old.name.starts_with("artifacts/") || old.upstream.is_some() {
        present.insert("logins".to_owned(), json!(old.logins));
    }
}
