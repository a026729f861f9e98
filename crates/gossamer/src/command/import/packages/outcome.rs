//! Shows the plan, counts what was copied, and says in the end whether all is here.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{anyhow, ensure};
use gossamer_egress::SendError;
use serde_json::{Value, json};

use super::plan::{Repository, Role};
use crate::cli::{Import, Output};
use crate::command::import::copy::{Outcome, Refusal};
use crate::exit::{Class, Failure};
use crate::print;

/// Further ones are only printed and counted.
const LISTED_MAX: usize = 1000;
/// So many in a row mean that a server is gone or refuses everything.
const OUTAGES_MAX: u32 = 100;
const NEVER_BROUGHT: &str = "users, rights, tokens, tasks and webhooks";
const CACHES: &str = "what proxies have stored, which --with-caches brings";
/// Of one repository, in the text.
const PUBLIC_SHOWN_MAX: usize = 50;

#[derive(Default)]
pub(super) struct Tally {
    copied: u64,
    present: u64,
    failed: u64,
    failures: Vec<String>,
    /// By their names at the source.
    incomplete: BTreeSet<String>,
    outages_in_a_row: u32,
    pub(super) warnings: Vec<String>,
    /// By target: the imported packages that an upstream has too.
    pub(super) public: BTreeMap<String, BTreeSet<String>>,
}

impl Tally {
    /// Fails if it is no use to go on with the repository.
    pub(super) fn add(
        &mut self,
        repository: &Repository,
        path: &str,
        outcome: anyhow::Result<Outcome>,
    ) -> anyhow::Result<()> {
        self.outages_in_a_row =
            if outcome.as_ref().is_err_and(is_outage) { self.outages_in_a_row + 1 } else { 0 };
        match outcome {
            Ok(Outcome::Copied) => self.copied += 1,
            Ok(Outcome::Present) => self.present += 1,
            Ok(Outcome::Kept) => {
                self.fail(repository, &anyhow!("{path} has other content here: use --overwrite, or for a package `gossamer package delete --forget`"))
            }
            Err(error) => self.fail(repository, &error.context(path.to_owned())),
        }
        ensure!(self.outages_in_a_row < OUTAGES_MAX, "it stopped after {OUTAGES_MAX} failures in a row");
        Ok(())
    }

    /// None after a failure, which is noted.
    pub(super) fn check<T>(&mut self, repository: &Repository, result: anyhow::Result<T>) -> Option<T> {
        result.inspect_err(|error| self.fail(repository, error)).ok()
    }

    pub(super) fn fail(&mut self, repository: &Repository, error: &anyhow::Error) {
        self.count_failure("Cannot import", format!("{}: {error:#}", repository.source_name));
        self.incomplete.insert(repository.source_name.clone());
    }

    /// For what keeps the import from being complete, and holds up no group.
    pub(super) fn differ(&mut self, line: String) {
        self.count_failure("Differs:", line);
    }

    fn count_failure(&mut self, label: &str, line: String) {
        eprintln!("{label} {}", print::visible(&line));
        self.failed += 1;
        self.failures.extend((self.failures.len() < LISTED_MAX).then_some(line));
    }

    pub(super) fn has_failed(&self, repository: &Repository) -> bool {
        self.incomplete.contains(&repository.source_name)
    }

    pub(super) fn handled(&self) -> u64 {
        self.copied + self.present
    }

    /// A second pass meets the files of the first again.
    pub(super) fn count_once(&mut self, handled: u64) {
        self.present = handled.saturating_sub(self.copied);
    }

    pub(super) fn end(self, plan: &[Repository], options: &Import, output: Output) -> anyhow::Result<()> {
        let Self { copied, present, failed, failures, mut warnings, public, .. } = self;
        let left = left_out(plan, options);
        warnings.extend(public.iter().map(|(target, packages)| of_public(target, packages)));
        warnings.extend(of_ports(plan));
        let mounts = mounts(plan);
        warnings.iter().for_each(|warning| eprintln!("Warning: {}", print::visible(warning)));
        if output == Output::Json {
            print::json(&json!({
                "repositories": plan.iter().map(as_json).collect::<Vec<_>>(), "copied": copied, "present": present,
                "failed": failed, "failures": failures, "warnings": warnings, "not_imported": left, "mounts": mounts,
                "public": public,
            }))?;
        } else {
            println!("\nNot imported:");
            left.iter().for_each(|note| println!("  {}", print::visible(note)));
            if !options.dry_run {
                println!("\nCopied {copied} files or tags; {present} were here already.");
            }
        }
        if let Some(path) = &options.mounts_file {
            std::fs::write(path, toml::to_string(&json!({ "gateway": { "mounts": mounts } }))?)
                .map_err(|error| anyhow!("cannot write {}: {error}", path.display()))?;
        }
        let verb = if options.dry_run { "would be" } else { "is" };
        let advice =
            "Remove their causes, or leave them out with --exclude. The same command then continues.";
        ensure!(
            failed == 0,
            Failure::new(Class::Failed, format!("the import {verb} incomplete; failures: {failed}"))
                .advise(advice)
        );
        Ok(())
    }
}

fn left_out(plan: &[Repository], options: &Import) -> Vec<String> {
    let notes = plan.iter().flat_map(|it| it.notes.iter().map(|note| format!("{}: {note}", it.source_name)));
    let caches = (!options.with_caches && plan.iter().any(Repository::is_proxy)).then_some(CACHES);
    let never = if options.into.is_some() { "users and rights" } else { NEVER_BROUGHT };
    notes.chain(caches.into_iter().chain([never]).map(str::to_owned)).collect()
}

fn of_public(target: &str, packages: &BTreeSet<String>) -> String {
    let shown: Vec<_> = packages.iter().take(PUBLIC_SHOWN_MAX).map(String::as_str).collect();
    let rest = if packages.len() > shown.len() { ", and more, which --output json lists" } else { "" };
    format!(
        "{target} has packages that an upstream has too: {}{rest}. Advisories skip those that no cache here has listed, until `gossamer repo set {target} --also-published`",
        shown.join(", ")
    )
}

fn of_ports(plan: &[Repository]) -> Option<String> {
    let ports: BTreeSet<_> = plan.iter().flat_map(|it| &it.hosts).filter_map(|host| host.port).collect();
    let addresses: Vec<_> = ports.iter().map(|port| format!("\"0.0.0.0:{port}\"")).collect();
    let setting = format!("also_listen = [{}]", addresses.join(", "));
    (!ports.is_empty())
        .then(|| format!("the old ports of images need a reverse proxy, or `{setting}` in core.toml"))
}

fn is_outage(error: &anyhow::Error) -> bool {
    let is_of_target = error
        .downcast_ref::<Failure>()
        .is_some_and(|failure| failure.status.is_none_or(|status| status == 401 || status.is_server_error()));
    let is_of_source =
        error.downcast_ref().is_some_and(|Refusal(status, ..)| status.code().is_server_error());
    is_of_target || is_of_source || error.is::<SendError>()
}

pub(super) fn print_plan(plan: &[Repository]) {
    let row = |repository: &Repository| {
        let content = match &repository.role {
            Role::Hosted => repository.files.map_or("?".to_owned(), |count| format!("{count} files or tags")),
            Role::Proxy { upstream } => match repository.files {
                Some(count) => format!("a cache of {upstream}, with {count} files"),
                None => format!("a cache of {upstream}"),
            },
            Role::Group { members, .. } => format!("a group of {}", members.join(", ")),
        };
        let hosts = repository.hosts.iter().map(|host| format!(", at {host}"));
        let content = hosts.fold(content, |content, host| content + &host);
        let target = if repository.check().is_ok() { repository.target() } else { "-".to_owned() };
        [&repository.source_name, &repository.source_format, &target, &content]
            .map(|cell| print::visible(cell).to_string())
    };
    print::table(["SOURCE", "FORMAT", "BECOMES", "CONTENT"], &plan.iter().map(row).collect::<Vec<_>>());
}

fn as_json(repository: &Repository) -> Value {
    let Repository { source_name, source_format, role, files, .. } = repository;
    let target = repository.check().ok().map(|()| repository.target());
    let hosts: Vec<_> = repository.hosts.iter().map(ToString::to_string).collect();
    json!({
        "source": source_name, "format": source_format, "repository": target, "role": role, "files": files, "hosts": hosts,
    })
}

/// The entries of `gateway.mounts` with which the source's URLs keep working.
fn mounts(plan: &[Repository]) -> Vec<Value> {
    let mounted = plan.iter().filter(|it| !it.plugin().is_empty() && it.check().is_ok());
    let all = mounted.flat_map(|it| {
        it.prefixes
            .iter()
            .map(|prefix| json!({ "prefix": prefix, "plugin": it.plugin(), "repository": it.name }))
    });
    all.collect()
}
