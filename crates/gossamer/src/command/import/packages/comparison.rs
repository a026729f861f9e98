//! Ends an import: finds out whether builds will get here what they have got from the source.
//!
//! It reads only indexes, so no package is fetched. A dry run compares what it can, and only warns.

mod groups;
pub(super) mod indexes;

use anyhow::Context as _;
use gossamer_egress::{RemoteRegistry, Trial};
use gossamer_server::api::{TriedUpstream, TryUpstream, calls};
use reqwest::StatusCode;
use serde_json::Value;

use super::outcome::Tally;
use super::paths::Located;
use super::plan::{Format, Repository, Role};
use super::{Importer, Inventories, settings};
use indexes::{Indexes, Side};

/// Of the files of a proxy, which a server lists at 100 a request.
const LISTED_MAX: u64 = 50_000;

pub(super) async fn run(
    importer: &Importer<'_>,
    plan: &[Repository],
    mut inventories: Inventories,
    tally: &mut Tally,
) {
    if let Some(line) = of_login(plan) {
        tally.differ(line);
    }
    let mut lines = Vec::new();
    let mut dead = Vec::new();
    let proxies = plan.iter().filter(|it| it.is_proxy() && !tally.has_failed(it));
    for proxy in proxies.collect::<Vec<_>>() {
        let trial = match try_upstream(importer, proxy).await {
            Ok(trial) => trial,
            Err(error) => {
                lines.push(format!("the upstream of {} is not tried: {error:#}", proxy.target()));
                continue;
            }
        };
        let Some(failure) = trial.failure else { continue };
        // So do servers that only refuse to list their content. The comparison of a group reads from it.
        if trial.status == Some(StatusCode::FORBIDDEN.as_u16()) {
            tally.warnings.push(format!("the upstream of {}: {failure}", proxy.target()));
        } else {
            lines.push(of_upstream(proxy, &failure));
            dead.push(proxy.source_name.as_str());
        }
    }
    let is_group = |it: &&Repository| matches!(it.role, Role::Group { .. });
    let members: Vec<_> = plan.iter().filter(is_group).flat_map(|group| group.leaves(plan)).collect();
    // Builds ask it directly, so it counts as a group of one.
    let is_lone_proxy = |it: &&Repository| {
        let name = it.source_name.as_str();
        let has_indexes =
            it.format.is_some_and(|format| format == Format::Images || format.absent().is_some());
        it.is_proxy()
            && has_indexes
            && !dead.contains(&name)
            && members.iter().all(|it| it.source_name != name)
    };
    let groups = plan.iter().filter(|it| (is_group(it) || is_lone_proxy(it)) && !tally.has_failed(it));
    for group in groups.collect::<Vec<_>>() {
        let members = group.leaves(plan);
        for proxy in members.iter().filter(|it| it.is_proxy() && it.check().is_ok()) {
            list_once(importer, proxy, &mut inventories, tally).await;
        }
        let compared =
            groups::Comparison { importer, group, members, dead: &dead, inventories: &inventories };
        match compared.run(tally).await {
            Ok(differences) => lines.extend(differences),
            Err(error) => lines.push(format!("{} cannot be compared: {error:#}", group.target())),
        }
    }
    if importer.options.dry_run {
        tally.warnings.extend(lines);
    } else {
        lines.into_iter().for_each(|line| tally.differ(line));
    }
}

async fn list_once(
    importer: &Importer<'_>,
    proxy: &Repository,
    inventories: &mut Inventories,
    tally: &mut Tally,
) {
    let name = &proxy.source_name;
    if inventories.contains_key(name) {
        return;
    }
    match importer.list_at_most(proxy, LISTED_MAX).await {
        Ok(inventory) => drop(inventories.insert(name.clone(), inventory)),
        Err(error) => tally.warnings.push(format!("what {name} has stored is not compared: {error:#}")),
    }
}

/// A server lists only what a login may see, and does not say that there is more.
fn of_login(plan: &[Repository]) -> Option<String> {
    let withheld = plan.iter().find(|it| it.is_withheld)?;
    Some(format!(
        "the login may not read the settings of {}, so it may not see all repositories and files either: give an \
         administrator's with --credentials-file",
        withheld.source_name
    ))
}

fn of_upstream(proxy: &Repository, failure: &str) -> String {
    let target = proxy.target();
    format!(
        "the upstream of {target} does not work, and its groups fail for what it might have: {failure}. If it is gone \
         for good, run `gossamer repo set {target} --offline`"
    )
}

/// Only after a miss does a group go on to its next member. A parked domain has a page for every path.
async fn ask_for_absent(importer: &Importer<'_>, proxy: &Repository) -> anyhow::Result<()> {
    let Some(file) = proxy.format.and_then(Format::absent) else { return Ok(()) };
    let indexes = Indexes::new(importer);
    // A 403 counts as a miss once the upstream has served something. The group's comparison reports these failures.
    if let Ok(Some(stored)) = any_stored(importer, proxy).await {
        drop(indexes.read(Side::Here, proxy, &stored).await);
    }
    let listed = indexes.read(Side::Here, proxy, &file).await;
    listed.map(drop).context("it does not say that it lacks a package")
}

async fn any_stored(importer: &Importer<'_>, proxy: &Repository) -> anyhow::Result<Option<Located>> {
    let inventory = importer.list_at_most(proxy, 1).await?;
    let first = inventory.read()?.next().transpose()?;
    Ok(first.and_then(|asset| proxy.format?.locate(&asset.path)))
}

/// One that is not set here yet is tried from this machine.
async fn try_upstream(importer: &Importer<'_>, proxy: &Repository) -> anyhow::Result<Trial> {
    let Importer { api, source, .. } = importer;
    let stored = settings::stored(api, proxy).await?;
    if stored.get("upstream").is_some_and(Value::is_string) {
        if stored.get("offline") == Some(&Value::Bool(true)) {
            return Ok(Trial::default());
        }
        let mut call = TryUpstream::default();
        call.repository = settings::long_name(api, proxy);
        let answer = api.ask_with(calls::TRY_UPSTREAM, &call).await;
        let TriedUpstream { failure, status, .. } = answer?.typed;
        let is_reached = failure.is_none() || status == Some(StatusCode::FORBIDDEN.as_u16());
        if is_reached && let Err(error) = ask_for_absent(importer, proxy).await {
            return Ok(Trial { failure: Some(format!("{error:#}")), status: None });
        }
        return Ok(Trial { failure, status });
    }
    let (Role::Proxy { upstream }, false) = (&proxy.role, proxy.is_offline) else {
        return Ok(Trial::default());
    };
    let (client, url) = (source.server()?.client(), upstream.parse()?);
    if proxy.format == Some(Format::Images) {
        let failure = RemoteRegistry::new(client.clone(), url, None).try_upstream().await;
        return Ok(Trial { failure, status: None });
    }
    Ok(client.trial(&url).await?)
}
