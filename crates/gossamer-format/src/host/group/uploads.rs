//! Checks what a new name or version, or the end of a member, does to those who get it from elsewhere.

use std::collections::BTreeSet;
use std::sync::Arc;

use gossamer_sdk::Attempt;
use gossamer_settings::HidingUploads;
use tracing::warn;

use super::source::Recorded;
use super::{Group, as_plugin, member, short};
use crate::host::lease::Lease;
use crate::host::proxy::Remote;
use crate::host::settings::Settings;
use crate::host::store::Repository;
use crate::host::{Shared, notes};
use crate::{Error, File, Result, rules};

/// The header in which a core names the group that has passed an upload on.
pub const GROUP: &str = "gossamer-group";
/// Where a core tells whether the team of a group may read a member.
const GRANT_PATH: &str = "/gossamer/v1/grant";

/// In the cache.
struct Groups {
    lease: Lease,
    all: Vec<Repository>,
}

/// A repository whose clients lose the upstream's versions of a name.
pub(super) struct Loss {
    repository: Repository,
    rule: HidingUploads,
}

impl Shared {
    /// Every upload and every promotion passes here. `through` is the header [`GROUP`]. Returns a warning, which also
    /// reaches the log and the client.
    pub(in crate::host) async fn admit_name(
        self: &Arc<Self>,
        repository: &Repository,
        package: &str,
        files: &[File],
        through: &str,
    ) -> Result<Option<String>> {
        if let Ok(through) = self.repository(through)
            && let Some(group) = self.group(&through).await?
            && !group.has(repository, package)
        {
            return Err(Error::conflict(format!(
                "{} does not include {} for {package}, and so would not serve it",
                short(&through),
                short(repository)
            )));
        }
        let groups = self.groups_with(repository, package).await?;
        groups.iter().for_each(Group::note_rivals);
        let mut warning = None;
        if !as_plugin(self.is_local(repository, package)).await? {
            warning = self.admit_new_name(repository, package, &groups).await?;
        }
        let of_versions = as_plugin(self.admit_versions(repository, package, files, &groups)).await?;
        let warning = warning.or(of_versions);
        if let Some(warning) = &warning {
            warn!(%repository, package, warning, "A new name or version is in use elsewhere");
            notes::warn(warning);
        }
        Ok(warning)
    }

    /// Why a version that is pushed to `/v2`, restored or undone would replace what builds get from another source. The
    /// answer names no group, since it is not known who asks.
    pub(in crate::host) async fn refusal_of_copy(
        self: &Arc<Self>,
        repository: &Repository,
        files: &[File],
        is_returning: bool,
    ) -> Result<Option<String>> {
        let Some(package) = files.first().map(|file| file.package.as_str()) else { return Ok(None) };
        as_plugin(async {
            if let Some(refusal) = self.refusal_by_format(repository, package, files).await? {
                return Ok(Some(refusal));
            }
            let groups = self.groups_with(repository, package).await?;
            groups.iter().for_each(Group::note_rivals);
            if !self.is_local(repository, package).await? {
                let losses = self.losses(repository, package, &groups).await?;
                if losses.iter().any(|loss| loss.rule == HidingUploads::Refuse) {
                    return Ok(Some(format!(
                        "{package} would hide the upstream's versions, which builds have used; to allow that, run \
                         `gossamer repo set {} --reserve {package}`",
                        short(repository)
                    )));
                }
                // An import may bring a contested name in any order, and the group's record then decides.
                let binding = if is_returning { &groups[..] } else { &[] };
                for group in binding {
                    if group.keeps_from(repository, package).await? && self.binds(&group.repository, repository).await? {
                        return Ok(Some(belongs_to_another("GROUP", repository, package)));
                    }
                }
            }
            match self.admit_versions(repository, package, files, &groups).await {
                Err(refusal) if refusal.status() == 409 => Ok(Some(refusal.to_string())),
                admitted => admitted.map(|_| None),
            }
        })
        .await
    }

    /// If a name is merged, reserved or assigned, a published version can take the place of the upstream's or of another
    /// member's, whose checksum lock files have.
    async fn admit_versions(
        self: &Arc<Self>,
        repository: &Repository,
        package: &str,
        files: &[File],
        groups: &[Group],
    ) -> Result<Option<String>> {
        for group in groups {
            if let Some(File { version, .. }) = group.contradicted(repository, package, files).await?
                && self.binds(&group.repository, repository).await?
            {
                return Err(Error::conflict(format!(
                    "another member of a group that includes {} has released {package} {version}, and its users would get \
                     other content: choose another version, or run `gossamer package delete --forget` on that one",
                    short(repository)
                )));
            }
        }
        let versions: BTreeSet<_> = files.iter().map(|file| file.version.clone()).collect();
        let mut warning = None;
        for (remote, rule) in self.upstreams_beside(repository, package, groups).await? {
            let served = remote.served_versions(package).await?;
            if served.is_empty() {
                continue;
            }
            let own = self.own_rows(repository, package).await?;
            let replaces = |version: &&String| {
                let is_same = |other: &String| self.is_same_version(other, version);
                served.iter().any(is_same) && !own.all.iter().any(|row| is_same(&row.file.version))
            };
            let Some(version) = versions.iter().find(replaces) else { continue };
            let reason =
                format!("{package} {version} replaces the upstream's version, which builds have used");
            if rule == HidingUploads::Refuse {
                let allow = format!("gossamer repo set {} --hiding-uploads warn", short(repository));
                return Err(Error::conflict(format!("{reason}: choose another version, or run `{allow}`")));
            }
            warning = Some(reason);
        }
        Ok(warning)
    }

    /// Those from which the repository's clients may have got versions of a name.
    async fn upstreams_beside(
        self: &Arc<Self>,
        repository: &Repository,
        package: &str,
        groups: &[Group],
    ) -> Result<Vec<(Remote, HidingUploads)>> {
        let settings = self.leased_settings(repository).await?;
        let mut beside = Vec::new();
        if settings.includes.is_empty()
            && let Some(remote) = self.remote(repository, Arc::clone(&settings)).await?
        {
            beside.push((remote, settings.hiding_uploads.unwrap_or(HidingUploads::Refuse)));
        }
        for group in groups {
            let mut upstreams = member::concerned(&group.members, package);
            upstreams.retain(|member| member.settings.upstream.is_some());
            if upstreams.is_empty() || !self.binds(&group.repository, repository).await? {
                continue;
            }
            for member in upstreams {
                beside.push((group.remote(member).await?, group.rule_for(&settings)));
            }
        }
        Ok(beside)
    }

    /// Whether a group may keep a member from changing. The group of a team which has lost its access may not.
    pub(super) async fn binds(&self, group: &Repository, member: &Repository) -> Result<bool> {
        if group == member {
            return Ok(true);
        }
        let unknown =
            |reason: String| Error::new(503, format!("cannot learn who may read this repository: {reason}"));
        let answer = self.as_plugin.reader()(format!("{GRANT_PATH}?group={group}&member={member}")).await;
        let Some(answer) = answer.map_err(unknown)? else { return Ok(true) };
        serde_json::from_slice(&answer).map_err(|error| unknown(error.to_string()))
    }

    /// The upstream of a repository that is no group, unless the name is reserved.
    async fn sole_upstream(
        self: &Arc<Self>,
        repository: &Repository,
        package: &str,
    ) -> Result<Option<Remote>> {
        let settings = self.leased_settings(repository).await?;
        if !settings.includes.is_empty() || rules::is_reserved(&settings.reserved, package) {
            return Ok(None);
        }
        self.remote(repository, settings).await
    }

    /// Refuses to delete a member, whose names would go to strangers.
    pub(in crate::host) async fn require_no_member(self: &Arc<Self>, repository: &Repository) -> Result<()> {
        self.forget_groups();
        for group in &self.groups().await?.all {
            let member = short(repository);
            if self.settings(group).await?.includes.iter().any(|it| it.repository == member)
                && self.binds(group, repository).await?
            {
                let name = self.name_for_caller(group, repository).await?;
                let otherwise =
                    if name == short(group) { "" } else { ", or end the access of the group's team" };
                return Err(Error::conflict(format!(
                    "{member} is in a group, whose users would then lose its names: first run \
                     `gossamer repo set {name} --remove --include {member}`{otherwise}"
                )));
            }
        }
        // The group of a team without access still includes it.
        Box::pin(self.record_in_groups(repository)).await
    }

    async fn admit_new_name(
        self: &Arc<Self>,
        repository: &Repository,
        package: &str,
        groups: &[Group],
    ) -> Result<Option<String>> {
        let losses = as_plugin(self.losses(repository, package, groups)).await?;
        if let Some(loss) = losses.iter().find(|loss| loss.rule == HidingUploads::Refuse) {
            return Err(Error::conflict(self.advice(repository, package, loss).await?));
        }
        let mut warning = None;
        for group in groups {
            if as_plugin(group.keeps_from(repository, package)).await? {
                let name = self.name_for_caller(&group.repository, repository).await?;
                let reason = belongs_to_another(name, repository, package);
                // The publisher would install another's code under its own name.
                if self.binds(&group.repository, repository).await? {
                    return Err(Error::conflict(reason));
                }
                warning = Some(reason);
            }
        }
        if let Some(loss) = losses.first() {
            self.findings.hiding(repository, package);
            warning = Some(self.advice(repository, package, loss).await?);
        }
        Ok(warning)
    }

    async fn advice(&self, repository: &Repository, package: &str, loss: &Loss) -> Result<String> {
        let settings = self.leased_settings(repository).await?;
        let own = short(repository);
        let losing = self.name_for_caller(&loss.repository, repository).await?;
        let merging = if settings.upstream.is_none() && settings.includes.is_empty() { own } else { losing };
        Ok(format!(
            "{package} hides the upstream's versions from the users of {losing}. Keep them with `gossamer repo set \
             {merging} --merge {package}`, or hide them with `gossamer repo set {own} --reserve {package}`"
        ))
    }

    /// Who uploads to `own` need not be allowed to know the groups that include it.
    async fn name_for_caller<'a>(&self, group: &'a Repository, own: &Repository) -> Result<&'a str> {
        let is_known = group == own || self.unreadable_among(&[group.clone()].into()).await?.is_empty();
        Ok(if is_known { short(group) } else { "GROUP" })
    }

    /// The same whether or not the repository has the name already.
    pub(super) async fn losses(
        self: &Arc<Self>,
        repository: &Repository,
        package: &str,
        groups: &[Group],
    ) -> Result<Vec<Loss>> {
        let mut losses = Vec::new();
        let settings = self.leased_settings(repository).await?;
        if let Some(remote) = self.sole_upstream(repository, package).await?
            && remote.is_exclusive(package)
            && remote.has_served(package).await?
        {
            losses.push(Loss {
                repository: repository.clone(),
                rule: settings.hiding_uploads.unwrap_or(HidingUploads::Refuse),
            });
        }
        for group in groups {
            if group.loses(repository, package).await? && self.binds(&group.repository, repository).await? {
                let rule = group.rule_for(&settings);
                losses.push(Loss { repository: group.repository.clone(), rule });
            }
        }
        Ok(losses)
    }

    /// The groups in which the repository supplies the name. That may be the repository itself.
    pub(super) async fn groups_with(
        self: &Arc<Self>,
        repository: &Repository,
        package: &str,
    ) -> Result<Vec<Group>> {
        let mut found = Vec::from_iter(self.group(repository).await?);
        for other in &self.groups().await?.all {
            if other != repository {
                found.extend(unless_broken(self.group(other).await)?.flatten());
            }
        }
        found.retain(|group| group.has(repository, package));
        Ok(found)
    }

    /// Whether a group applies a minimum age to the repository's upstream.
    pub(in crate::host) async fn has_age_in_group(self: &Arc<Self>, repository: &Repository) -> Result<bool> {
        Ok(self.groups_with(repository, "").await?.iter().any(|group| group.settings.minimum_age_seconds > 0))
    }

    async fn groups(&self) -> Result<Arc<Groups>> {
        if let Some(known) = self.cache.get::<Groups>("").filter(|known| known.lease.holds()) {
            return Ok(known);
        }
        let lease = Lease::take();
        let names = self.as_plugin.groups().await?;
        let all: Vec<_> = names.iter().filter_map(|name| self.repository(name.as_str()).ok()).collect();
        Ok(self.cache.put("", 256 * all.len(), Groups { lease, all }))
    }

    /// For a decision that must not miss a group which another core has just stored.
    pub(super) fn forget_groups(&self) {
        self.cache.remove::<Groups>("");
    }
}

impl Group {
    /// What is decided about a name no longer holds once a member gets a file of it.
    pub(super) fn note_rivals(&self) {
        Attempt::reads(self.members.iter().map(|member| member.repository.as_str()));
    }

    fn rule_for(&self, publisher: &Settings) -> HidingUploads {
        publisher.hiding_uploads.or(self.settings.hiding_uploads).unwrap_or(HidingUploads::Refuse)
    }

    /// Whether the publisher's name hides an upstream that has served it.
    pub(super) async fn loses(&self, publisher: &Repository, package: &str) -> Result<bool> {
        let concerned = member::concerned(&self.members, package);
        let Some(publisher) = concerned.into_iter().find(|member| member.repository == *publisher) else {
            return Ok(false);
        };
        let mut others = self.choose(package).await?.publications;
        others.retain(|publication| publication.member != publisher || publication.name != package);
        for member in member::upstreams(&self.members, package, &others, None) {
            if !publisher.opens_to(member, package) && self.remote(member).await?.has_served(package).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn has(&self, repository: &Repository, package: &str) -> bool {
        self.members.iter().any(|member| member.repository == *repository && member.admits(package))
    }

    /// Whether the name would stay with another member.
    async fn keeps_from(&self, publisher: &Repository, package: &str) -> Result<bool> {
        let choice = self.choose(package).await?;
        if matches!(choice.recorded, Recorded::Gone { .. }) {
            return Ok(!self
                .members
                .iter()
                .any(|it| it.repository == *publisher && choice.recorded.allows(it)));
        }
        let Some(&owner) = choice.owners.first().filter(|owner| owner.repository != *publisher) else {
            return Ok(false);
        };
        let mut publishers = choice.owners;
        publishers.extend(self.members.iter().filter(|member| member.repository == *publisher));
        let assigned = member::assigned(&self.members, owner, &publishers, package);
        Ok(!assigned.iter().flatten().any(|member| member.repository == *publisher))
    }
}

fn belongs_to_another(group: &str, repository: &Repository, package: &str) -> String {
    format!(
        "in {group}, {package} belongs to another member, or to a former one; `gossamer repo set {group} --assign {}={package}` changes that",
        short(repository)
    )
}

/// None after an error that lasts. Such a group has no users to protect, and must not stop the uploads of others.
pub(super) fn unless_broken<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if error.status() != 503 => Ok(None),
        result => result.map(Some),
    }
}
