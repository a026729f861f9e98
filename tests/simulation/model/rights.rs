//! Who may do what, by roles, access rules and readers.

use super::{Model, Rule, Verdict, refuse_if};
use crate::names::{Grant, Kind, Repo, Role, Team, Who};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Right {
    Pull,
    Create,
    Update,
    Delete,
    Configure,
    /// To promote into the repository.
    Promote,
    /// To delete a whole repository of images.
    Administer,
}

impl Model {
    pub(super) fn may(&self, who: Who, right: Right, repo: Repo) -> bool {
        let as_team = self.has_role(who, Team::Web, Role::Reader).then_some(Who::Robot);
        let mut principals = [who, Who::Visitor].into_iter().chain(as_team);
        let is_reader = principals.any(|who| self.settings.is_reader(who, repo));
        let by_role = self.has_role(who, repo.team(), lowest_role(right));
        let by_rule = self.settings.rules.get(&who).is_some_and(|(named, grant)| {
            // In a rule, `npm/shop` stands for `artifacts/npm/shop/**`.
            let covers = *named == repo || (repo.0 != Kind::Image && named.with_nested().contains(&repo));
            covers && grants(*grant, right)
        });
        by_role || by_rule || (is_reader && right == Right::Pull)
    }

    pub(super) fn has_role(&self, who: Who, team: Team, lowest: Role) -> bool {
        let of_robot = (who == Who::Robot && team == Team::Web).then_some(&Role::Developer);
        who == Who::Admin
            || self.settings.roles.get(&(team, who)).or(of_robot).is_some_and(|role| *role >= lowest)
    }

    /// Whether the group may keep a member from changing: somebody in its team must be allowed to read that.
    pub(super) fn is_bound_by_group(&self, member: Repo) -> bool {
        let reads = |who: &Who| {
            *who != Who::Admin
                && self.has_role(*who, Team::Web, Role::Reader)
                && self.may(*who, Right::Pull, member)
        };
        self.settings.members.contains(&member) && Who::ALL.iter().any(reads)
    }

    pub(super) fn need(&self, who: Who, rights: &[Right], repo: Repo) -> Result<(), Verdict> {
        refuse_if(!rights.iter().all(|right| self.may(who, *right, repo)), Rule::Right)
    }
}

fn lowest_role(right: Right) -> Role {
    match right {
        Right::Pull => Role::Reader,
        Right::Create | Right::Update => Role::Developer,
        Right::Delete | Right::Configure | Right::Promote | Right::Administer => Role::Maintainer,
    }
}

fn grants(grant: Grant, right: Right) -> bool {
    match right {
        Right::Pull => true,
        Right::Create | Right::Promote => matches!(grant, Grant::Create | Grant::Push | Grant::All),
        Right::Update => matches!(grant, Grant::Push | Grant::All),
        Right::Delete => matches!(grant, Grant::Delete | Grant::All),
        Right::Configure => grant == Grant::All,
        Right::Administer => false,
    }
}
