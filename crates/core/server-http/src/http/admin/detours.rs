//! Words the ways on which clients get what a guard refuses: the members of a group, and the upstream of a mirror.

use std::sync::Arc;

use gossamer_guards::{ActiveGuard, Block, IMAGE, Scope, names_repository};
use gossamer_oci::RepositoryName;
use gossamer_server_access::access::{Action, Principal};
use gossamer_server_cache::cache::Caches;
use gossamer_server_gateway::admission::guards::{Guards, OpenGroup};
use gossamer_server_gateway::gateway::Gateway;

use crate::http::problem::Problem;

pub(super) struct Detours<'a> {
    pub(super) gateway: &'a Gateway,
    pub(super) guards: &'a Guards,
    pub(super) caches: Option<Caches>,
    /// Who must be able to pull what is named. None for `doctor`.
    pub(super) user: Option<&'a Principal>,
    /// What has just been set. None for everything.
    pub(super) about: Option<Scope<'a>>,
}

impl Detours<'_> {
    pub(super) async fn warnings(&self) -> Result<Vec<String>, Problem> {
        let mut warnings = Vec::new();
        for group in self.guards.open_groups().await? {
            warnings.extend(self.of_group(group).await);
        }
        for (prefix, is_mirror) in self.caches.as_ref().map(Caches::prefixes).unwrap_or_default() {
            warnings.extend(self.of_cache(&prefix, is_mirror).await);
        }
        let layout = self.guards.layout();
        for group in layout.groups() {
            warnings.extend(self.of_image_group(group, layout.stored_below(group)).await);
        }
        Ok(warnings)
    }

    async fn of_image_group(&self, group: &str, members: Vec<String>) -> Option<String> {
        let any_image = |prefix: &str| format!("{prefix}/0");
        let in_force = self.guards.in_force();
        let covers = |active: &ActiveGuard, prefix: &str| self.has(active.guard.scope(), &any_image(prefix));
        let further: Vec<_> =
            in_force.all().filter(|it| it.can_refuse_any_image() && covers(it, group)).collect();
        let demands = |it: &ActiveGuard| (it.guard.refuse.clone(), it.guard.signers.clone());
        let is_open = |member: &&String| {
            let own: Vec<_> = in_force.all().filter(|it| covers(it, member)).map(|it| demands(it)).collect();
            further.iter().any(|it| !own.contains(&demands(it)))
        };
        let has_open = members.iter().any(|member| is_open(&member));
        let is_meant =
            self.about.is_none_or(|scope| scope.name() == group || self.has(scope, &any_image(group)));
        let is_shown = has_open && is_meant && self.may_pull(&any_image(group).parse().ok()?).await;
        is_shown.then(|| {
            format!("what guards refuse through the group {group} is still served under the names of its members: give the members the same guard")
        })
    }

    async fn of_group(&self, OpenGroup { name, members, open }: OpenGroup) -> Option<String> {
        let mut involved = members.iter().chain([&name]);
        let is_meant = self.about.is_none_or(|scope| involved.any(|it| self.has(scope, it.as_str())));
        if !is_meant || !self.may_pull(&name).await {
            return None;
        }
        let mut shown = Vec::new();
        for member in &open {
            if self.may_pull(member).await {
                shown.push(Scope::Repository(member.as_str()).to_string());
            }
        }
        let members =
            if shown.is_empty() { "members that you may not read".to_owned() } else { shown.join(", ") };
        Some(format!(
            "what guards refuse through the group {} is still served at the URLs of {members}: give the members the same guard",
            Scope::Repository(name.as_str())
        ))
    }

    /// podman needs no option of the cache, so any may be its mirror. Whoever sets one is told, but `doctor` does not guess.
    async fn of_cache(&self, prefix: &RepositoryName, is_mirror: bool) -> Option<String> {
        let any_image: RepositoryName = format!("{prefix}/0").parse().ok()?;
        let reaches =
            |scope: Scope<'_>| scope.reaches_below(prefix.as_str()) || self.has(scope, any_image.as_str());
        let is_of_cache =
            |block: &Block| block.format == IMAGE && Scope::of(&block.package).reaches_below(prefix.as_str());
        let can_refuse = |active: &Arc<ActiveGuard>| {
            (active.can_refuse_any_image() || active.guard.blocks.iter().any(is_of_cache))
                && reaches(active.guard.scope())
        };
        let is_guarded = self.guards.in_force().all().any(can_refuse);
        if !is_guarded || !self.about.map_or(is_mirror, reaches) || !self.may_pull(&any_image).await {
            return None;
        }
        let clients = if is_mirror {
            format!("the cache {prefix} is a mirror (mirror_of or at_root), and its clients")
        } else {
            format!("clients that have the cache {prefix} as a mirror")
        };
        Some(format!(
            "{clients} pull from the upstream what a guard refuses: give them the settings without that fallback from the \
             manual's page on the cache for images"
        ))
    }

    fn has(&self, scope: Scope<'_>, repository: &str) -> bool {
        match scope {
            Scope::Team(team) => {
                let teams = self.gateway.registry.team_shares();
                teams.owner(repository).is_some_and(|share| share.team.as_str() == team)
            }
            Scope::Pattern(name) | Scope::Repository(name) => names_repository(name, repository),
        }
    }

    async fn may_pull(&self, repository: &RepositoryName) -> bool {
        let Some(user) = self.user else { return true };
        self.gateway.access.may_on_whole(user, Action::Pull, repository).await
    }
}
