//! Teams, as far as rights depend on them: their roles as rules, and the limits of their robots. Pure.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use gossamer_guards::{Scope, names_repository};
use gossamer_registry::management::OwnedNames;
use serde::{Deserialize, Serialize};

use super::authz::Question;
use super::principal::ROBOT;
use super::settings::{Right, Rule};
use super::{Action, Principal, Restrictions};

/// Among a repository's readers, this and a team's name stand for its members.
pub const TEAM: &str = "team/";
pub const AUTHENTICATED: &str = "authenticated";
/// A reader that stands for everybody with a login, apart from the robots of teams.
pub const WITHOUT_TEAM_ROBOTS: &str = "authenticated-except-team-robots";

/// What a member may do in a team. Each role includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    Reader,
    Developer,
    Maintainer,
    Owner,
}

#[derive(Clone, Debug)]
pub struct Team {
    pub owned: Vec<OwnedNames>,
    /// By principals, which have no wildcards.
    pub members: BTreeMap<String, Role>,
    /// For each of the team's own robots, what tells it from a later one with its name.
    pub robot_stamps: BTreeMap<String, String>,
    pub bindings: Vec<Binding>,
}

/// The OIDC tokens that can be exchanged for a token of one of the team's robots.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Binding {
    /// Its name within the team.
    pub robot: String,
    pub issuer: String,
    /// Values may have wildcards.
    pub claims: BTreeMap<String, String>,
}

/// The members of one team who have one role, as the policy reads them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct RoleRule {
    #[serde(flatten)]
    pub(super) rule: Rule,
    team: String,
    role: Role,
}

/// A robot that belongs to a team.
#[derive(Debug)]
pub(super) struct Robot {
    pub(super) role: Role,
    pub(super) stamp: String,
    pub(super) bindings: Vec<Binding>,
    confinement: Restrictions,
}

#[derive(Debug, Default)]
pub struct Teams {
    members: BTreeMap<String, BTreeMap<String, Role>>,
    robots: HashMap<String, Robot>,
    rules: Vec<RoleRule>,
    /// The readers among robots, by the name of each repository.
    shared: HashMap<String, HashSet<String>>,
    /// The same for each pattern.
    shared_by_pattern: Vec<(String, HashSet<String>)>,
}

/// What a team owns unless an administrator says otherwise. `has_names` is the default `team-names`.
pub fn default_patterns(team: &str, has_names: bool) -> Vec<String> {
    let mut patterns = vec![format!("{team}/**"), format!("artifacts/*/{team}/**")];
    patterns.extend(has_names.then(|| format!("artifacts/*/{team}-*/**")));
    patterns
}

// === impl Role ===

impl Role {
    pub const ALL: [Self; 4] = [Self::Reader, Self::Developer, Self::Maintainer, Self::Owner];

    pub fn word(self) -> &'static str {
        match self {
            Self::Reader => "reader",
            Self::Developer => "developer",
            Self::Maintainer => "maintainer",
            Self::Owner => "owner",
        }
    }

    /// The lowest role in which a token with this right is of use. None if no role has the right.
    pub fn needed_for(right: Right) -> Option<Self> {
        match right {
            Right::Pull | Right::List => Some(Self::Reader),
            Right::Push | Right::Create | Right::Update => Some(Self::Developer),
            Right::Delete | Right::Configure | Right::Administer | Right::All => Some(Self::Maintainer),
            Right::Deploy | Right::Observe => None,
        }
    }

    /// In the team's repositories, where `administer` only allows deleting one as a whole.
    pub(super) fn rights(self) -> &'static [Right] {
        match self {
            Self::Reader => &[Right::Pull],
            Self::Developer => &[Right::Pull, Right::Push],
            Self::Maintainer | Self::Owner => {
                &[Right::Pull, Right::Push, Right::Delete, Right::Configure, Right::Administer]
            }
        }
    }

    pub(super) fn right_words(self) -> Vec<String> {
        self.rights().iter().map(|right| right.word().to_owned()).collect()
    }
}

// === impl RoleRule ===

impl RoleRule {
    /// An operator's policy may be a copy of an early `authz.rego`, which opens the whole admin API for `administer` on
    /// any repository. An owner could then make anybody an administrator.
    pub(super) fn for_own_policy(&self) -> Self {
        let mut role = self.clone();
        role.rule.actions.retain(|right| *right != Right::Administer);
        role
    }
}

// === impl Teams ===

impl Teams {
    pub fn new(all: impl IntoIterator<Item = (String, Team)>) -> Self {
        let mut teams = Self::default();
        // A rule without repositories would be one for the whole registry.
        for (name, team) in all.into_iter().filter(|(_, team)| !team.owned.is_empty()) {
            teams.add(name, team);
        }
        teams
    }

    fn add(&mut self, name: String, Team { owned, members, robot_stamps, bindings }: Team) {
        let repositories: Vec<String> = owned.iter().flat_map(OwnedNames::patterns).collect();
        for role in Role::ALL {
            let having = members.iter().filter(|(_, has)| **has == role);
            let principals: Vec<String> = having.map(|(principal, _)| principal.clone()).collect();
            if !principals.is_empty() {
                let rule =
                    Rule { principals, repositories: repositories.clone(), actions: role.rights().to_vec() };
                self.rules.push(RoleRule { rule, team: name.clone(), role });
            }
        }
        for (principal, stamp) in robot_stamps {
            let Some(&role) = members.get(&principal) else { continue };
            let is_its = |binding: &&Binding| principal == format!("{ROBOT}{name}/{}", binding.robot);
            let bindings = bindings.iter().filter(is_its).cloned().collect();
            let confinement = Restrictions::new("", &repositories, &role.right_words());
            self.robots.insert(principal, Robot { role, stamp, bindings, confinement });
        }
        self.members.insert(name, members);
    }

    /// Returns the readers of a repository or a pattern with the members of each team in its place, and lets the robots
    /// among them leave their team for those repositories. No rule does that.
    pub(super) fn share(&mut self, name: &str, mut readers: Vec<String>) -> Vec<String> {
        let teams: BTreeSet<_> = readers.extract_if(.., |reader| reader.starts_with(TEAM)).collect();
        let members = teams.iter().filter_map(|team| self.members.get(team.strip_prefix(TEAM)?));
        readers.extend(members.flat_map(BTreeMap::keys).cloned());
        let has_robots = |reader: &&String| self.robots.contains_key(*reader) || *reader == AUTHENTICATED;
        let robots: HashSet<_> = readers.iter().filter(has_robots).cloned().collect();
        match Scope::of(name) {
            _ if robots.is_empty() => {}
            Scope::Pattern(_) => self.shared_by_pattern.push((name.to_owned(), robots)),
            Scope::Repository(_) | Scope::Team(_) => {
                self.shared.entry(name.to_owned()).or_default().extend(robots);
            }
        }
        for reader in readers.iter_mut().filter(|reader| *reader == WITHOUT_TEAM_ROBOTS) {
            AUTHENTICATED.clone_into(reader);
        }
        readers
    }

    fn is_shared_with(&self, robot: &str, question: &Question<'_>) -> bool {
        if question.action != Action::Pull || question.right.is_some() {
            return false;
        }
        let Some(name) = question.whole_repository() else { return false };
        let has_robot = |robots: &HashSet<String>| robots.contains(robot) || robots.contains(AUTHENTICATED);
        let mut patterns = self.shared_by_pattern.iter();
        self.shared.get(name).is_some_and(has_robot)
            || patterns.any(|(pattern, robots)| has_robot(robots) && names_repository(pattern, name))
    }

    pub(super) fn members(&self, team: &str) -> impl Iterator<Item = &String> {
        self.members.get(team).into_iter().flat_map(BTreeMap::keys)
    }

    pub(super) fn rules(&self) -> &[RoleRule] {
        &self.rules
    }

    pub(super) fn robot(&self, principal: &str) -> Option<&Robot> {
        self.robots.get(principal)
    }

    /// False if a team's robot asks for more than its role gives it in that team, unless it is among the readers.
    pub(super) fn confine(&self, question: &Question<'_>) -> bool {
        match &question.principal {
            Principal::User(user) if user.team().is_some() => {
                // No other right of a role includes `configure`.
                let question = Question { is_included: false, ..question.clone() };
                let may_ask = |robot: &Robot| {
                    robot.confinement.covers(&question) || self.is_shared_with(&user.name, &question)
                };
                self.robots.get(&user.name).is_some_and(may_ask)
            }
            Principal::User(_)
            | Principal::Anonymous
            | Principal::Admin
            | Principal::Plugin(_)
            | Principal::Core
            | Principal::Scoped(_) => true,
        }
    }

    /// The highest role of a user, by their name or their groups, whatever token they have come with.
    pub(super) fn role_of(&self, principal: &Principal, team: &str) -> Option<Role> {
        let members = self.members.get(team)?;
        super::index::names(&principal.owner()).iter().filter_map(|name| members.get(name)).max().copied()
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &String> {
        self.members.keys()
    }

    /// The role with which a request may read or manage the team itself. A token for only some repositories has none.
    pub(super) fn role_of_request(&self, principal: &Principal, team: &str) -> Option<Role> {
        let role = self.role_of(principal, team).filter(|_| !principal.is_of_token_server())?;
        match principal.restrictions() {
            Some(token) if !token.grants_everywhere(Action::Administer) => {
                token.grants_everywhere(Action::Pull).then_some(Role::Reader)
            }
            Some(_) | None => Some(role),
        }
    }
}
