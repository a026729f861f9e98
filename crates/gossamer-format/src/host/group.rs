//! Groups: repositories that include others.
//!
//! A request first finds out who has published its name ([`choice`]). That never depends on the caller, so the work runs
//! with the plugin's rights. The caller's rights then decide only between that answer and a refusal.

mod choice;
mod files;
mod findings;
mod indexes;
mod member;
mod merging;
mod migrations;
mod namespaces;
mod owners;
mod records;
mod relay;
mod reservations;
mod settings;
mod source;
mod stored;
mod supplied;
mod uploads;
mod upstreams;
mod versions;

use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::{BoxFuture, try_join_all};
use gossamer_sdk::Delegation;
use gossamer_settings::MEMBERS_MAX;
pub(super) use gossamer_settings::{HidingUploads, Selection};

use super::Shared;
use super::proxy::Remote;
use super::settings::Settings;
use super::store::Repository;
use crate::{Error, Result};
pub(super) use findings::Findings;
use member::{Member, Step};
pub use uploads::GROUP;

/// A group during one request.
pub(super) struct Group {
    host: Arc<Shared>,
    repository: Repository,
    settings: Arc<Settings>,
    /// In the order in which their upstreams are asked: each group comes after its members, so this one is last.
    members: Vec<Member>,
    /// The names that lead from a group back to itself. A race or a restore can store such settings.
    circle: Option<String>,
    caller: Delegation,
    /// Settings of a member that are not stored yet, and count in place of the stored ones.
    planned: Option<(Repository, Arc<Settings>)>,
}

impl Shared {
    /// None if the repository includes no other, and has no records from a time when it did.
    pub(super) async fn group(self: &Arc<Self>, repository: &Repository) -> Result<Option<Group>> {
        let settings = self.leased_settings(repository).await?;
        if !self.keeps_records(repository, &settings).await? {
            return Ok(None);
        }
        Group::read(self, repository, settings).boxed().await.map(Some)
    }
}

impl Group {
    async fn read(host: &Arc<Shared>, repository: &Repository, settings: Arc<Settings>) -> Result<Self> {
        Self::read_with(host, repository, settings, None).await
    }

    /// What it would be if this repository, which is the group or one of its members, had the `new` settings.
    async fn with_changed(&self, changed: &Repository, new: &Arc<Settings>) -> Result<Self> {
        let settings = if self.repository == *changed { new } else { &self.settings };
        let planned = Some((changed.clone(), Arc::clone(new)));
        Self::read_with(&self.host, &self.repository, Arc::clone(settings), planned).await
    }

    async fn read_with(
        host: &Arc<Shared>,
        repository: &Repository,
        settings: Arc<Settings>,
        planned: Option<(Repository, Arc<Settings>)>,
    ) -> Result<Self> {
        let mut group = Self {
            planned,
            host: Arc::clone(host),
            repository: repository.clone(),
            settings: Arc::clone(&settings),
            members: Vec::new(),
            circle: None,
            caller: Delegation::current(),
        };
        let top = group.step(repository.clone(), settings, &[]);
        let top = Member::top(group.with_records(top).await?);
        group.add(top).await?;
        Ok(group)
    }

    /// Adds all that a member includes, and then that member.
    fn add(&mut self, member: Member) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            if self.members.len() + member.path().count() > MEMBERS_MAX {
                return Err(Error::conflict(format!(
                    "a group has fewer than {MEMBERS_MAX} members, nested ones included"
                )));
            }
            let steps: Vec<_> =
                member.settings.includes.iter().map(|inclusion| self.read_step(inclusion)).collect();
            for step in try_join_all(steps).await? {
                let is_circle = member.path().any(|above| above.repository == step.repository);
                let included = member.including(step);
                if is_circle {
                    self.circle = Some(
                        included
                            .path()
                            .map(|step| short(&step.repository))
                            .collect::<Vec<_>>()
                            .join(" includes "),
                    );
                } else {
                    self.add(included).await?;
                }
            }
            self.members.push(member);
            Ok(())
        })
    }

    async fn read_step(&self, inclusion: &Selection) -> Result<Step> {
        let repository = self.host.member(&inclusion.repository)?;
        let settings = match &self.planned {
            Some((changed, settings)) if *changed == repository => Arc::clone(settings),
            Some(_) | None => self.host.leased_settings(&repository).await?,
        };
        let keeps_records = self.host.keeps_records(&repository, &settings).await?;
        let step = self.step(repository, settings, &inclusion.names);
        if keeps_records { self.with_records(step).await } else { Ok(step) }
    }

    async fn with_records(&self, step: Step) -> Result<Step> {
        let formerly_reserved = self.host.former_reservations(&step.repository).await?;
        Ok(Step { keeps_records: true, formerly_reserved, ..step })
    }

    fn step(&self, repository: Repository, settings: Arc<Settings>, names: &[String]) -> Step {
        let merged = settings.merged.iter().map(|pattern| self.host.spelled(pattern)).collect();
        // A member for all names has no more claim to them than one without patterns.
        let names = if names.iter().any(|pattern| pattern == "*") { Vec::new() } else { names.to_vec() };
        Step { repository, settings, names, merged, keeps_records: false, formerly_reserved: Arc::default() }
    }

    /// The member's upstream, under the minimum ages of the groups that lead to it.
    async fn remote(&self, member: &Member) -> Result<Remote> {
        let remote = self.host.remote(&member.repository, Arc::clone(&member.settings)).await?;
        let remote =
            remote.ok_or_else(|| Error::internal("a member without an upstream was asked for one"))?;
        Ok(remote.within(member.groups().iter().map(|group| Arc::clone(&group.settings))))
    }

    /// Whether a later upstream adds to a package that the first one has.
    fn unites(&self, first: &Member, later: &Member, package: &str) -> bool {
        package.is_empty() || self.host.description.merges_upstreams || first.merges_with(later, package)
    }
}

pub(super) fn as_plugin<'a, T>(work: impl Future<Output = T> + Send + 'a) -> BoxFuture<'a, T> {
    Delegation::default().scope(work).boxed()
}

/// As users type it, such as `npm/team`.
fn short(repository: &Repository) -> &str {
    repository.as_str().trim_start_matches("artifacts/")
}
