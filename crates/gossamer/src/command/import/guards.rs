//! Brings the guards of another Gossamer, and checks that the imported repositories refuse here what they did there.
//!
//! A guard here loses nothing. One that would also cover what is not imported is left to the user.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, anyhow, ensure};
use gossamer_guards::{Guard, Scope};
use gossamer_server::api::calls;
use serde_json::Value;

use super::Work;
use super::gossamer::Peer;
use super::report::Report;
use crate::api::Api;
use crate::command::answer::items;
use crate::command::content;
use crate::command::guard::{self, comparison};
use crate::names;

const WITHOUT: &str = "or import with --without-guards";

/// `named` are the repositories to which the import is limited.
pub(super) async fn bring(
    source: &Peer<'_>,
    target: &Api,
    works: &[Work],
    named: &[String],
    report: &mut Report,
) -> anyhow::Result<()> {
    let Some(listed) = source.ask("guards", &[]).await? else {
        report
            .warnings
            .push("the source does not show its guards to this login, so none is copied".to_owned());
        return Ok(());
    };
    let repositories: BTreeSet<_> = works.iter().map(|work| owner(&work.repository)).collect();
    let mut covering = BTreeMap::new();
    for repository in &repositories {
        match source.ask("covering-guards", &[("repository", *repository)]).await? {
            Some(answer) => drop(covering.insert(*repository, guards_in(&answer)?)),
            None => report.warnings.push(format!("the source does not show the guards of {repository}")),
        }
    }
    let mut listed = guards_in(&listed)?;
    listed.retain(|there| named.is_empty() || is_within(there, &repositories, named));
    let present = content::repositories(target, "").await?;
    if present.iter().any(|present| !repositories.contains(present.repository.as_str())) {
        listed.iter_mut().for_each(spare_other_repositories);
    }
    // Guards rely on each other's scanners and ecosystems, so one that is refused may be accepted after the others.
    let mut refused = Vec::new();
    for there in &listed {
        match copy(target, there).await {
            Ok(copied) => report.warnings.extend(copied.warnings),
            Err(_) => refused.push(there),
        }
    }
    refused.sort_by_key(|there| there.name != "**");
    for there in refused {
        // Whether that is a loss shows below: another guard may do its work, or it may cover nothing.
        match copy(target, there).await {
            Ok(copied) => report.warnings.extend(copied.warnings),
            Err(error) => report.warnings.push(format!("the guard {} is not copied: {error:#}", there.name)),
        }
    }
    for (repository, guards) in &covering {
        if let Some(there) = comparison::first_unmatched(target, repository, guards).await? {
            let error = anyhow!(
                "it refuses less here than the source's guard {there} does: compare `gossamer guards` and \
                 `gossamer block list` of both and add what is missing, {WITHOUT}"
            );
            report.fail(repository, &error);
        }
    }
    let judges_packages = |(repository, guards): (&&str, &Vec<Guard>)| {
        repository.starts_with("artifacts/") && guards.iter().any(|guard| !guard.refuse.is_empty())
    };
    if covering.iter().any(judges_packages) {
        require_advisories(source, target, report).await?;
    }
    Ok(())
}

async fn copy(target: &Api, there: &Guard) -> anyhow::Result<Guard> {
    let edit = |here: &mut Guard| {
        tighten(here, there);
        Ok(())
    };
    guard::change(target, &there.name, edit).await
}

/// A guard refuses only what its sources of advisories know. They are not copied, since they hold for all repositories.
async fn require_advisories(source: &Peer<'_>, target: &Api, report: &mut Report) -> anyhow::Result<()> {
    let Some(there) = source.ask("advisories", &[]).await? else {
        report.warnings.push("the source does not show its sources of advisories to this login".to_owned());
        return Ok(());
    };
    let names = |answer: &Value| -> BTreeSet<String> {
        answer
            .get("sources")
            .and_then(Value::as_object)
            .into_iter()
            .flat_map(|all| all.keys().cloned())
            .collect()
    };
    let wanted = names(&there);
    if wanted.is_empty() {
        return Ok(());
    }
    let here = target.ask(calls::ADVISORIES.untyped()).await?.json;
    let missing = Vec::from_iter(&wanted - &names(&here));
    ensure!(
        missing.is_empty(),
        "these sources of advisories are missing here: {}; add them with `gossamer advisories add`, {WITHOUT}",
        missing.join(", ")
    );
    Ok(())
}

fn guards_in(answer: &Value) -> anyhow::Result<Vec<Guard>> {
    let guards = items(answer, "guards").map(|guard| serde_json::from_value(guard.clone()));
    guards.collect::<Result<_, _>>().context("the source is newer than this program")
}

/// The repository, as guards name it, of which this is a part.
fn owner(stored: &str) -> &str {
    match stored.rsplit_once('/') {
        Some((owner, part)) if stored.starts_with("artifacts/") || part.starts_with("gossamer.") => owner,
        Some(_) | None => stored,
    }
}

/// Whether the guard covers only what the user has named.
fn is_within(guard: &Guard, repositories: &BTreeSet<&str>, named: &[String]) -> bool {
    let is_below = |named: &String| {
        names::short(&guard.name).starts_with(&format!("{}/", names::short(named.trim_matches('/'))))
    };
    match guard.scope() {
        Scope::Repository(name) => repositories.contains(name),
        Scope::Pattern(_) => named.iter().any(is_below),
        Scope::Team(_) => false,
    }
}

/// The target has repositories of its own, which an import must neither close nor open.
fn spare_other_repositories(guard: &mut Guard) {
    if !matches!(guard.scope(), Scope::Repository(_)) {
        *guard = Guard { blocks: std::mem::take(&mut guard.blocks), ..Guard::empty(&guard.name) };
    }
    guard.waivers.iter_mut().for_each(|waiver| waiver.overrides = Some(false));
}

/// What a guard demands, apart from single packages.
fn demands(guard: &Guard) -> Guard {
    Guard { blocks: Vec::new(), waivers: Vec::new(), revision: None, warnings: Vec::new(), ..guard.clone() }
}

/// Adds the source's blocks. Its demands and waivers come only if this guard demands nothing else.
fn tighten(here: &mut Guard, there: &Guard) {
    let own = demands(here);
    let mut blocks = std::mem::take(&mut here.blocks);
    for block in &there.blocks {
        match blocks.iter_mut().find(|own| own.is_same(block)) {
            Some(own) => own.digests.extend(&block.digests),
            None => blocks.push(block.clone()),
        }
    }
    if own == Guard::empty(&here.name) {
        let missing = there.waivers.iter().filter(|waiver| !here.waivers.contains(waiver));
        let waivers = here.waivers.iter().chain(missing).cloned().collect();
        *here = Guard { waivers, revision: here.revision.take(), ..demands(there) };
    }
    here.blocks = blocks;
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    fn guard(refused: &str, blocked: &str) -> Guard {
        let block = json!({ "format": "npm", "package": blocked, "versions": "*", "reason": "ticket" });
        from_value(json!({ "name": "**", "refuse": [refused], "blocks": [block] })).unwrap()
    }

    #[test]
    fn a_guard_here_gets_the_blocks_and_loses_nothing() {
        let there = guard("low", "a");
        let mut new = Guard::empty("**");
        tighten(&mut new, &there);
        assert_eq!(new, there);

        let mut other = guard("high", "b");
        tighten(&mut other, &there);
        assert_eq!((other.blocks.len(), &other.refuse), (2, &guard("high", "b").refuse));
    }

    #[test]
    fn a_target_with_other_repositories_gets_only_the_blocks_of_a_wide_guard() {
        let mut there = guard("low", "a");
        spare_other_repositories(&mut there);
        assert_eq!((there.blocks.len(), demands(&there)), (1, Guard::empty("**")));
    }
}
