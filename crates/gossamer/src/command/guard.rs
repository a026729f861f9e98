//! `gossamer guards`, and what `repo set`, `team set`, `block` and `waiver` share: finding, changing and showing a guard.

pub(super) mod comparison;

use std::collections::BTreeSet;
use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use gossamer_guards::{Guard, Scope, Severity, key_id};
use gossamer_server::api::calls;
use gossamer_server::api::{CoveringQuery, GuardWarningsQuery};
use serde_json::{from_value, json};

use super::resource::{self, Resource};
use crate::api::{Answer, Api};
use crate::cli::{GuardFlags, GuardScope, Output};
use crate::exit::{Class, Failure};
use crate::{names, print};

const NEWER: &str = "the core is newer than this program";

pub(super) async fn list(api: &Api, output: Output) -> anyhow::Result<()> {
    let guards = all(api).await?;
    match output {
        Output::Json => print::json(&json!({ "guards": guards }))?,
        Output::Text => table(&guards),
    }
    Ok(())
}

/// Those that the user may see.
pub(super) async fn all(api: &Api) -> anyhow::Result<Vec<Guard>> {
    Ok(api.ask(calls::GUARDS).await?.typed.guards)
}

/// None for a visitor.
pub(super) async fn covering(api: &Api, repository: &str) -> anyhow::Result<Vec<Guard>> {
    let mut query = CoveringQuery::default();
    repository.clone_into(&mut query.repository);
    match api.ask_with(calls::COVERING_GUARDS, &query).await {
        Err(error) if Failure::status_of(&error).is_some_and(|status| status.is_client_error()) => {
            Ok(Vec::new())
        }
        answer => Ok(answer?.typed.guards),
    }
}

/// The name of the guard of a repository, a cache of images or a pattern.
pub(super) async fn name_of(api: &Api, given: &str) -> anyhow::Result<String> {
    let given = given.trim_matches('/');
    // Like a repository, a pattern belongs to a format by its first component alone.
    let example = given.replace('*', "0");
    let is_short = !given.starts_with("artifacts/")
        && !given.starts_with('*')
        && !names::is_image(api, &example).await?;
    if is_short {
        return Ok(format!("artifacts/{given}"));
    }
    Ok(if is_cache_or_group(api, given).await { format!("{given}/**") } else { given.to_owned() })
}

pub(super) async fn name_in(api: &Api, GuardScope { repo, team }: &GuardScope) -> anyhow::Result<String> {
    match (repo, team) {
        (Some(repository), _) => name_of(api, repository).await,
        (None, Some(team)) => Ok(Scope::Team(team).name()),
        (None, None) => Ok("**".to_owned()),
    }
}

async fn is_cache_or_group(api: &Api, name: &str) -> bool {
    let is_prefix = |answer: Answer<resource::Fields>| super::repo::resource::is_prefix(&answer.typed);
    !name.starts_with("artifacts/")
        && !name.contains('*')
        && Resource::new(api, calls::REPOSITORY_SETTINGS, name).read().await.is_ok_and(is_prefix)
}

pub(super) async fn read(api: &Api, name: &str) -> anyhow::Result<Guard> {
    let guard: Guard = Resource::new(api, calls::GUARD, name).read().await?.typed;
    warn(&guard.warnings);
    Ok(guard)
}

pub(super) async fn change(
    api: &Api,
    name: &str,
    edit: impl Fn(&mut Guard) -> anyhow::Result<()>,
) -> anyhow::Result<Guard> {
    let resource = Resource::new(api, calls::GUARD, name);
    let answer = resource.change(|fields| {
        let mut guard = from_value(json!(fields)).context(NEWER)?;
        edit(&mut guard)?;
        *fields = from_value(json!(guard))?;
        Ok(())
    });
    from_value(answer.await?.json).context(NEWER)
}

pub(super) async fn set(api: &Api, name: &str, flags: &GuardFlags, remove: bool) -> anyhow::Result<Guard> {
    let edit = Edit::new(name, flags, remove)?;
    let guard = change(api, name, |guard| edit.apply(guard)).await?;
    edit.warn();
    warn(&guard.warnings);
    Ok(guard)
}

/// What the flags of a command change in one guard.
pub(super) struct Edit<'a> {
    name: &'a str,
    flags: &'a GuardFlags,
    remove: bool,
    severities: BTreeSet<Severity>,
    signers: BTreeSet<String>,
    scanners: BTreeSet<String>,
}

impl<'a> Edit<'a> {
    pub(super) fn new(name: &'a str, flags: &'a GuardFlags, remove: bool) -> anyhow::Result<Self> {
        Ok(Self {
            name,
            flags,
            remove,
            severities: from_value(json!(flags.refuse))?,
            signers: read_keys(&flags.require_signature)?,
            scanners: read_keys(&flags.scanner)?,
        })
    }

    /// The guard as it is now, with the change and with its revision.
    pub(super) async fn edited(&self, api: &Api) -> anyhow::Result<Guard> {
        let mut guard = Resource::new(api, calls::GUARD, self.name).read().await?.typed;
        self.apply(&mut guard)?;
        Ok(guard)
    }

    fn apply(&self, guard: &mut Guard) -> anyhow::Result<()> {
        let &Self { flags, remove, ref severities, ref signers, ref scanners, .. } = self;
        if flags.no_guard {
            let Guard { blocks, waivers, revision, .. } = guard.clone();
            *guard = Guard { blocks, waivers, revision, ..Guard::empty(&guard.name) };
        }
        let had_enforced_keys = !guard.report_unsigned && !guard.signers.is_empty();
        ensure!(
            !flags.report_only || signers.is_empty() || !had_enforced_keys,
            "the guard requires a signature already, and a further key refuses nothing: leave out --report-only"
        );
        let mut all = &guard.refuse | &guard.report;
        edit_set(&mut all, severities, remove, "severity")?;
        edit_set(&mut guard.ecosystems, &flags.ecosystem.iter().cloned().collect(), remove, "ecosystem")?;
        edit_set(&mut guard.signers, signers, remove, "key")?;
        edit_set(&mut guard.scanners, scanners, remove, "key")?;
        for (is_given, switch) in [
            (flags.also_published, &mut guard.also_published),
            (flags.only_fixed, &mut guard.only_fixed),
            (flags.only_packages, &mut guard.only_packages),
            (flags.hide_refused, &mut guard.hide_refused),
        ] {
            *switch = if is_given { !remove } else { *switch };
        }
        let is_for_all = flags.enforce || *flags == GuardFlags { report_only: true, ..GuardFlags::default() };
        let not_enforced = severities - &guard.refuse;
        let named = if is_for_all { &all } else { &not_enforced };
        guard.report = if flags.report_only { &guard.report | named } else { &guard.report - named };
        guard.refuse = &all - &guard.report;
        if is_for_all || (!signers.is_empty() && !remove) {
            guard.report_unsigned = flags.report_only;
        }
        guard.report_unsigned &= !guard.signers.is_empty();
        guard.only_fixed &= flags.only_fixed || guard.judges_vulnerabilities();
        ensure!(
            !flags.report_only || guard.report_unsigned || !guard.report.is_empty(),
            "--report-only needs a --refuse or a --require-signature that is not in force yet; blocks always refuse"
        );
        Ok(())
    }

    /// Call this once the guard is saved.
    pub(super) fn warn(&self) {
        if self.flags.report_only && (self.flags.also_published || !self.flags.ecosystem.is_empty()) {
            eprintln!(
                "Warning: --ecosystem and --also-published hold at once, also for what wider guards refuse here."
            );
        }
    }
}

fn edit_set<T: Clone + Ord>(
    set: &mut BTreeSet<T>,
    given: &BTreeSet<T>,
    remove: bool,
    what: &str,
) -> anyhow::Result<()> {
    ensure!(!remove || given.is_subset(set), absent(what, "guards"));
    *set = if remove { &*set - given } else { &*set | given };
    Ok(())
}

pub(super) fn absent(what: &str, command: &str) -> Failure {
    Failure::new(Class::NotFound, format!("this guard has no such {what}, so nothing was changed"))
        .advise(format!("`gossamer {command}` shows which guard has what."))
}

/// In one spelling, so that a copy of the file removes the key again.
fn read_keys(files: &[PathBuf]) -> anyhow::Result<BTreeSet<String>> {
    let read = |file: &PathBuf| {
        let text =
            gossamer_disk::text::read(file).with_context(|| format!("cannot read {}", file.display()))?;
        ensure!(!text.contains("PRIVATE KEY"), "{} has a private key: name the public one", file.display());
        Ok(text
            .lines()
            .map(str::trim)
            .filter(|line| !line.is_empty())
            .flat_map(|line| [line, "\n"])
            .collect())
    };
    files.iter().map(read).collect()
}

pub(super) fn warn(warnings: &[String]) {
    warnings.iter().for_each(|warning| eprintln!("Warning: {}", print::visible(warning)));
}

/// Tells how clients get around the guards of what was just changed. That change stands, also if the core cannot say.
pub(super) async fn warn_of_detours(api: &Api, name: &str) {
    let mut query = GuardWarningsQuery::default();
    name.clone_into(&mut query.name);
    if let Ok(answer) = api.ask_with(calls::GUARD_WARNINGS, &query).await {
        warn(&answer.typed.warnings);
    }
}

pub(super) fn print(guard: &Guard, output: Output) -> anyhow::Result<()> {
    match output {
        Output::Json => print::json(guard)?,
        Output::Text => table(std::slice::from_ref(guard)),
    }
    Ok(())
}

/// Its scope, with the switches that are on.
fn title(guard: &Guard) -> String {
    let switches = [
        (guard.also_published, "also published"),
        (guard.only_fixed, "only fixed"),
        (guard.only_packages, "only packages"),
        (guard.hide_refused, "hides refused"),
    ];
    let on: Vec<_> = switches.into_iter().filter_map(|(is_on, words)| is_on.then_some(words)).collect();
    if on.is_empty() { guard.scope().to_string() } else { format!("{} ({})", guard.scope(), on.join(", ")) }
}

pub(super) fn table(guards: &[Guard]) {
    let cell = |items: Vec<String>| if items.is_empty() { "-".to_owned() } else { items.join(",") };
    let keys = |keys: &BTreeSet<String>| cell(keys.iter().map(|key| key_id(key)).collect());
    let demands = |severities: &BTreeSet<Severity>, unsigned: bool| {
        cell(
            severities
                .iter()
                .rev()
                .map(ToString::to_string)
                .chain(unsigned.then(|| "unsigned".to_owned()))
                .collect(),
        )
    };
    let row = |guard: &Guard| {
        [
            title(guard),
            demands(&guard.refuse, !guard.signers.is_empty() && !guard.report_unsigned),
            demands(&guard.report, guard.report_unsigned),
            cell(guard.ecosystems.iter().cloned().collect()),
            keys(&guard.signers),
            keys(&guard.scanners),
            guard.blocks.len().to_string(),
            guard.waivers.len().to_string(),
        ]
    };
    let head = ["GUARD OF", "REFUSES", "REPORTS", "ECOSYSTEMS", "SIGNERS", "SCANNERS", "BLOCKS", "WAIVERS"];
    print::table(head, &guards.iter().map(row).collect::<Vec<_>>());
}
