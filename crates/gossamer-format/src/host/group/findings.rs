//! What `doctor` reports of groups, and of names that hide an upstream's.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use gossamer_sdk::Finding;
use tokio::time::Instant;

use super::choice::Names;
use super::member::Member;
use super::{Group, as_plugin, short};
use crate::Result;
use crate::host::Shared;
use crate::host::store::Repository;

/// More than `doctor` shows.
const LINES_MAX: usize = 1000;
const WARNINGS_MAX: usize = 20;
/// Then the answer to new settings leaves the rest to `doctor`.
const WARNING_TIME_MAX: Duration = Duration::from_secs(3);
/// A name that hides an upstream's is noted when its upload is admitted, and exists only once that has committed.
const COMMIT_TIME_MAX: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    Contested,
    Hiding,
    Member,
}

/// Evidence by its cause, its repository and its subject.
type Lines = BTreeMap<(Cause, Repository, String), Line>;

struct Line {
    text: String,
    noted: Instant,
}

#[derive(Default)]
pub(in crate::host) struct Findings(Mutex<Lines>);

impl Cause {
    fn finding(self, evidence: Vec<String>) -> Finding {
        match self {
            // Warning `name-contested`: Several members of a group have published the same name. The group serves it
            // only from the one that had it first.
            Self::Contested => Finding::new(
                "name-contested",
                evidence,
                "Choose with `gossamer repo set GROUP --assign MEMBER=NAME`. Assign it to both to serve the versions of both.",
            ),
            // Warning `upstream-hidden`: Since the plugin started, someone has published or included a name that was
            // being served from an upstream. Builds that need the upstream's versions now fail.
            Self::Hiding => Finding::new(
                "upstream-hidden",
                evidence,
                "Keep the upstream's versions with `gossamer repo set REPOSITORY --merge NAME`, or confirm with `--reserve NAME`.",
            ),
            // Warning `group-member`: A group includes a repository that does not exist, or includes itself.
            Self::Member => Finding::new(
                "group-member",
                evidence,
                "Check `gossamer repo show GROUP`. A misspelt member hides none of your names from the upstreams.",
            ),
        }
    }
}

impl Findings {
    pub(in crate::host) fn all(&self) -> Vec<Finding> {
        let mut evidence = BTreeMap::<_, Vec<_>>::new();
        for ((cause, repository, _), line) in self.lines().iter() {
            evidence.entry(*cause).or_default().push(format!("{}: {}", short(repository), line.text));
        }
        evidence.into_iter().map(|(cause, lines)| cause.finding(lines)).collect()
    }

    pub(in crate::host) fn repositories(&self) -> BTreeSet<Repository> {
        self.lines().keys().map(|(_, repository, _)| repository.clone()).collect()
    }

    pub(super) fn contested(&self, group: &Repository, package: &str, owner: &str, others: &str) {
        self.add(
            Cause::Contested,
            group,
            package,
            format!("{package} stays with {owner}, but is also in {others}"),
        );
    }

    pub(super) fn hiding(&self, repository: &Repository, package: &str) {
        self.add(Cause::Hiding, repository, package, package.to_owned());
    }

    fn add(&self, cause: Cause, repository: &Repository, subject: &str, text: String) {
        let mut lines = self.lines();
        if lines.len() < LINES_MAX {
            lines.insert(
                (cause, repository.clone(), subject.to_owned()),
                Line { text, noted: Instant::now() },
            );
        }
    }

    fn may_await_commit(&self, key: &(Cause, Repository, String)) -> bool {
        self.lines().get(key).is_some_and(|line| line.noted.elapsed() < COMMIT_TIME_MAX)
    }

    fn forget_group(&self, group: &Repository) {
        self.lines().retain(|(cause, repository, _), _| repository != group || *cause == Cause::Hiding);
    }

    fn lines(&self) -> MutexGuard<'_, Lines> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Shared {
    /// For the author of new settings, about the members that they may read.
    pub(in crate::host) async fn warnings_of_members(
        self: &Arc<Self>,
        repository: &Repository,
    ) -> Vec<String> {
        let mut warnings = Vec::new();
        let Ok(Some(group)) = self.group(repository).await else { return warnings };
        let warned = tokio::time::timeout(WARNING_TIME_MAX, as_plugin(group.warn(&mut warnings))).await;
        if !matches!(warned, Ok(Ok(()))) || warnings.len() > WARNINGS_MAX {
            warnings.truncate(WARNINGS_MAX);
            warnings.push(
                "`gossamer doctor` will show whether further names hide an upstream's versions".to_owned(),
            );
        }
        warnings
    }

    /// A new member hides what an upload would. This costs requests for each name, so it follows only new settings.
    pub(in crate::host) async fn examine_members(self: &Arc<Self>, repository: &Repository) -> Result<()> {
        let Some(group) = self.group(repository).await? else { return Ok(()) };
        for (name, publishers) in &group.names().await?.published {
            for publisher in publishers {
                if group.loses(&publisher.repository, name).await? {
                    self.findings.hiding(&publisher.repository, name);
                }
            }
        }
        Ok(())
    }

    /// Brings the findings of one repository up to date. The caller has the plugin's rights.
    pub(in crate::host) async fn examine_names(self: &Arc<Self>, repository: &Repository) -> Result<()> {
        let mut hiding: Vec<_> = self.findings.lines().keys().cloned().collect();
        hiding.retain(|(cause, other, _)| *cause == Cause::Hiding && other == repository);
        for key @ (_, _, package) in &hiding {
            let groups = self.groups_with(repository, package).await?;
            let has_ended = if self.is_local(repository, package).await? {
                self.losses(repository, package, &groups).await?.is_empty()
            } else {
                !self.findings.may_await_commit(key)
            };
            if has_ended {
                self.findings.lines().remove(key);
            }
        }
        match self.group(repository).await? {
            Some(group) => group.examine().await?,
            None => self.findings.forget_group(repository),
        }
        Ok(())
    }
}

impl Group {
    async fn warn(&self, warnings: &mut Vec<String>) -> Result<()> {
        let readable = self.readable(&self.survey("", false).await?);
        let names = self.names().await?;
        for member in readable.iter().filter(|member| is_absent(member, &names)) {
            warnings.push(format!("{} has neither packages nor settings yet: check its name", member.name()));
        }
        for (name, publishers) in &names.published {
            for publisher in publishers.iter().filter(|publisher| readable.contains(publisher)) {
                if self.loses(&publisher.repository, name).await? {
                    let keep = format!("gossamer repo set {} --merge {name}", short(&self.repository));
                    warnings.push(format!(
                        "{name} of {} hides the upstream's versions, which builds have used; `{keep}` keeps them",
                        publisher.name()
                    ));
                }
            }
        }
        Ok(())
    }

    async fn examine(&self) -> Result<()> {
        let findings = &self.host.findings;
        let names = self.names().await?;
        findings.forget_group(&self.repository);
        if let Some(circle) = &self.circle {
            findings.add(Cause::Member, &self.repository, "", circle.clone());
        }
        for member in &self.members {
            if is_absent(member, &names) {
                findings.add(
                    Cause::Member,
                    &self.repository,
                    member.name(),
                    format!("{} has neither packages nor settings", member.name()),
                );
            }
        }
        // That reports the contested ones.
        for name in names.published.keys() {
            self.choose_among(name, &names).await?;
        }
        Ok(())
    }
}

fn is_absent(member: &Member, names: &Names<'_>) -> bool {
    member.settings.revision.is_none() && !names.published.values().any(|all| all.contains(&member))
}
