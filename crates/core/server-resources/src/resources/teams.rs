//! Teams: the repositories that they own, their members, and the OIDC tokens that stand for their robots. Pure.

use std::collections::BTreeMap;

use gossamer_access::accounts::Name;
use gossamer_oci::RepositoryName;
use gossamer_registry::management::{OwnedNames, TeamShare};
use gossamer_server_access::access::Principal;
use gossamer_server_access::access::teams::{self, Binding, Role};
use gossamer_server_api::api;
use serde::{Deserialize, Serialize};
use time::{Duration, OffsetDateTime};

use super::draft::Draft;
use super::state::{Kind, Record};
use super::users;
use super::users::PRINCIPAL_BYTES_MAX;
use super::view::View;
use super::{Error, InForce};

const NAME_BYTES_MAX: usize = 64;
const PATTERNS_MAX: usize = 64;
/// A larger team names groups.
const MEMBERS_MAX: usize = 2_000;
const BINDINGS_MAX: usize = 200;
const CLAIMS_BYTES_MAX: usize = 4 << 10;

/// Claims of CI systems whose values every customer of that system can have.
const COMMON_CLAIMS: &str = "aud base_ref branch build_branch build_commit build_source build_tag deployment_tier \
    environment environment_action environment_protected event_name head_ref iss pipeline_slug pipeline_source \
    project_visibility ref ref_path ref_protected ref_type repository_visibility run_attempt run_number \
    runner_environment sha step_key user_access_level workflow";

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Team {
    repositories: Vec<String>,
    /// When it got each of those patterns, in microseconds since 1970. Earlier releases have not recorded that.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    owned_since: BTreeMap<String, i64>,
    quota_bytes: Option<u64>,
    pub(super) members: BTreeMap<String, Role>,
    /// When each of its own robots has joined. The tokens of an earlier one with that name stay ended.
    robot_stamps: BTreeMap<String, String>,
    pub(super) bindings: Vec<Binding>,
    /// When each ceased to be an owner, in seconds since 1970. The tokens that they have made for its robots are suspended.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) former_owners: BTreeMap<String, u64>,
}

// === impl Team ===

impl Team {
    fn owned(&self) -> Vec<OwnedNames> {
        self.repositories.iter().filter_map(|pattern| pattern.parse().ok()).collect()
    }

    /// The names and patterns that cover exactly its repositories.
    pub(super) fn patterns(&self) -> Vec<String> {
        self.owned().iter().flat_map(OwnedNames::patterns).collect()
    }

    /// Only a team with robots can have tokens.
    fn note_former_owners(&mut self, earlier: &Self, now: u64) {
        self.former_owners.clone_from(&earlier.former_owners);
        for (member, _) in earlier.members.iter().filter(|(_, role)| **role == Role::Owner) {
            if self.members.get(member) != Some(&Role::Owner) && !self.robot_stamps.is_empty() {
                self.former_owners.insert(member.clone(), now);
            }
        }
    }

    /// Leaves only the access that `latest` still gives. A team that has lost a pattern since keeps that and loses its
    /// members, because repositories without their team would get another clean-up and other guards.
    pub(super) fn narrow_to(&mut self, latest: Option<&Self>) {
        let latest = latest.cloned().unwrap_or_default();
        let has_same_stamp =
            |member: &String| self.robot_stamps.get(member) == latest.robot_stamps.get(member);
        let kept = self.members.iter().filter(|(member, _)| has_same_stamp(member));
        let kept =
            kept.filter_map(|(member, role)| Some((member.clone(), *role.min(latest.members.get(member)?))));
        self.members = kept.collect();
        if !self.repositories.iter().all(|pattern| latest.repositories.contains(pattern)) {
            self.members.clear();
        }
        self.robot_stamps.retain(|robot, _| self.members.contains_key(robot));
        let has_robot = |robot: &str| self.robot_stamps.keys().any(|it| it.rsplit('/').next() == Some(robot));
        self.bindings.retain(|binding| latest.bindings.contains(binding) && has_robot(&binding.robot));
        self.former_owners.extend(latest.former_owners);
    }

    pub(super) fn may_have_images(&self) -> bool {
        self.repositories.iter().any(|pattern| !pattern.starts_with("artifacts/"))
    }

    pub(super) fn for_access(&self) -> teams::Team {
        let Self { members, robot_stamps, bindings, .. } = self.clone();
        teams::Team { owned: self.owned(), members, robot_stamps, bindings }
    }

    pub(super) fn share(&self, name: &str) -> Option<TeamShare> {
        Some(TeamShare { team: name.parse().ok()?, owned: self.owned(), quota_bytes: self.quota_bytes })
    }

    pub(super) fn document(&self, name: &str, revision: Option<String>) -> api::TeamResource {
        let binding = |Binding { robot, issuer, claims }| {
            let mut binding = api::RobotBinding::default();
            binding.robot = robot;
            binding.issuer = issuer;
            binding.claims = claims;
            binding
        };
        let mut team = api::TeamResource::default();
        team.name = name.to_owned();
        team.repositories.clone_from(&self.repositories);
        team.quota_bytes = self.quota_bytes;
        team.members =
            self.members.iter().map(|(member, role)| (member.clone(), role.word().to_owned())).collect();
        team.bindings = self.bindings.iter().cloned().map(binding).collect();
        team.revision = revision;
        team.source = Some("catalog".to_owned());
        team
    }
}

// === impl InForce ===

impl InForce {
    /// When the repository came to the team that owns it. None if no team does, or if that is not known.
    pub fn owned_since(&self, repository: &str) -> Option<OffsetDateTime> {
        let mut patterns = self.0.teams().flat_map(|(_, team)| &team.owned_since);
        let has_it =
            |pattern: &str| pattern.parse::<OwnedNames>().is_ok_and(|owned| owned.contains(repository));
        let (_, since) = patterns.find(|(pattern, _)| has_it(pattern))?;
        Some(OffsetDateTime::UNIX_EPOCH + Duration::microseconds(*since))
    }
}

// === impl Draft ===

impl Draft<'_> {
    /// An owner who is no administrator may change only the members and the bindings.
    pub(super) fn put_team(
        &mut self,
        wanted: &api::TeamResource,
        is_administrator: bool,
    ) -> Result<(), Error> {
        let name = wanted.name.as_str();
        let present = self.view().state.team(name).cloned();
        if present.is_none() {
            self.check_team_name(name)?;
        }
        let present = present.unwrap_or_default();
        let mut team = Team {
            repositories: wanted.repositories.clone(),
            quota_bytes: wanted.quota_bytes,
            ..Team::default()
        };
        if team.repositories.is_empty() {
            // A team of an earlier release has narrower patterns, and its file must not widen them.
            let is_new = present.repositories.is_empty();
            let had_names =
                teams::default_patterns(name, true).iter().all(|it| present.repositories.contains(it));
            team.repositories = teams::default_patterns(name, is_new || had_names);
        }
        if !is_administrator
            && (team.repositories != present.repositories || team.quota_bytes != present.quota_bytes)
        {
            return Err(Error::Forbidden(
                "only an administrator changes a team's repositories and quota".to_owned(),
            ));
        }
        check_patterns(&team.repositories)?;
        for pattern in &team.repositories {
            let is_new = !present.repositories.contains(pattern);
            let since =
                if is_new { Some(self.now.microseconds) } else { present.owned_since.get(pattern).copied() };
            team.owned_since.extend(since.map(|since| (pattern.clone(), since)));
        }
        if wanted.members.len() > MEMBERS_MAX || wanted.bindings.len() > BINDINGS_MAX {
            return Err(Error::invalid(format!(
                "a team has at most {MEMBERS_MAX} members and {BINDINGS_MAX} bindings"
            )));
        }
        let own_robots = format!("robot/{name}/");
        for (member, role) in &wanted.members {
            if !present.members.contains_key(member) {
                self.check_member(member, &own_robots)?;
            }
            team.members.insert(member.clone(), parse_role(role)?);
            if member.starts_with(&own_robots) {
                let stamp = present.robot_stamps.get(member).cloned();
                team.robot_stamps.insert(member.clone(), stamp.unwrap_or_else(|| self.now.stamp.clone()));
            }
        }
        for api::RobotBinding { robot, issuer, claims, .. } in wanted.bindings.iter().cloned() {
            let binding = Binding { robot, issuer, claims };
            if !team.members.contains_key(&format!("{own_robots}{}", binding.robot)) {
                return Err(Error::invalid(format!(
                    "a binding names {own_robots}{:.80}, which is no member",
                    binding.robot
                )));
            } else if !present.bindings.contains(&binding) {
                self.check_binding(&binding)?;
            }
            team.bindings.push(binding);
        }
        team.note_former_owners(&present, self.now.seconds);
        if !present.repositories.iter().all(|pattern| team.repositories.contains(pattern)) {
            self.note_disowned(name);
        }
        self.set(Kind::Team, name, Some(Record::Team(team)));
        Ok(())
    }

    /// Suspends the robots' tokens of accounts that were owners only through a group, and no longer are.
    pub(super) fn note_owners_by_groups(&mut self) {
        if !self.has_edits_of(Kind::User) && !self.has_edits_of(Kind::Team) {
            return;
        }
        let is_owner = |view: &View<'_>, team: &str, user: &str| {
            let Some((team, account)) = view.state.team(team).zip(view.account(user)) else { return false };
            let groups = account.groups.iter().map(|group| format!("group/{group}"));
            groups.chain([users::principal(user)]).any(|name| team.members.get(&name) == Some(&Role::Owner))
        };
        let (before, after) = (self.before(), self.view());
        let mut changed = Vec::new();
        for (name, team) in after.state.teams().filter(|(_, team)| !team.robot_stamps.is_empty()) {
            let is_edited =
                |user: &&str| self.is_edited(Kind::Team, name) || self.is_edited(Kind::User, user);
            let accounts = before.state.of_kind(Kind::User).map(|(user, _)| user).filter(is_edited);
            let former =
                accounts.filter(|user| is_owner(&before, name, user) && !is_owner(&after, name, user));
            let mut noted = team.clone();
            noted.former_owners.extend(former.map(|user| (users::principal(user), self.now.seconds)));
            changed.extend((noted != *team).then(|| (name.to_owned(), noted)));
        }
        for (name, team) in changed {
            self.set(Kind::Team, &name, Some(Record::Team(team)));
        }
    }

    pub(super) fn note_disowned(&mut self, team: &str) {
        self.notes.push(format!(
            "check the upstreams that {team} has set up: without a team, they get the allowed networks of \
             their plugin's environment"
        ));
    }

    fn check_team_name(&self, name: &str) -> Result<(), Error> {
        let is_name = name.parse::<RepositoryName>().is_ok() && name.parse::<Name>().is_ok();
        if !is_name || name.len() > NAME_BYTES_MAX {
            return Err(Error::invalid(format!(
                "a team's name has up to {NAME_BYTES_MAX} lower-case letters and digits, with . _ or - between them"
            )));
        } else if name == "artifacts" || self.formats.contains(name) {
            return Err(Error::invalid("no team can be called artifacts, or like a format"));
        }
        Ok(())
    }

    /// Whether a `user/` exists is checked at the end, since the same change may add or remove them.
    fn check_member(&self, member: &str, own_robots: &str) -> Result<(), Error> {
        let is_group = member.starts_with("group/") && !member.chars().any(char::is_control);
        let is_user = matches!(member.parse(), Ok(Principal::User(_)));
        if !(is_group || is_user) || member.contains('*') || member.len() > PRINCIPAL_BYTES_MAX {
            return Err(Error::invalid(format!(
                "{member:.80} cannot be a member: write user/NAME, group/NAME, group/ISSUER/NAME, oidc/ISSUER/SUBJECT, \
                 ldap/DIRECTORY/NAME, certificate/NAME or {own_robots}NAME, without wildcards"
            )));
        }
        let is_robot_of_team = member.strip_prefix("robot/").is_some_and(|name| name.contains('/'));
        if is_robot_of_team && !member.starts_with(own_robots) {
            return Err(Error::invalid(format!("{member} belongs to another team, and can work only there")));
        }
        self.files.why_nobody(member).map_or(Ok(()), |why| Err(Error::invalid(why)))
    }

    fn check_binding(&self, Binding { issuer, claims, .. }: &Binding) -> Result<(), Error> {
        if !self.files.settings.issuers.iter().any(|known| known.name == *issuer) {
            return Err(Error::invalid(format!("access.issuers has no issuer named {issuer:.80}")));
        } else if claims.iter().map(|(claim, value)| claim.len() + value.len()).sum::<usize>()
            > CLAIMS_BYTES_MAX
        {
            return Err(Error::invalid(format!(
                "the claims of a binding can have {CLAIMS_BYTES_MAX} bytes at most"
            )));
        }
        // A stranger can choose a name with the same beginning, unless a separator ends the part before the wildcard.
        let names_owner = |value: &str| value.split_once('*').is_none_or(|(start, _)| start.contains('/'));
        let is_common = |claim: &str| COMMON_CLAIMS.split(' ').any(|common| common == claim);
        if !claims.iter().any(|(claim, value)| !is_common(claim) && names_owner(value)) {
            return Err(Error::invalid(
                "other customers of the issuer could meet this binding: add a claim that names you, such as \
                 repository=acme/shop",
            ));
        }
        Ok(())
    }

    /// The checks of a changed team that involve other resources.
    pub(super) fn check_among_others(&self, changed: &[&str]) -> Result<(), Error> {
        let state = self.view().state;
        let all: Vec<_> = state.teams().map(|(name, team)| (name, team.owned())).collect();
        for (name, owned) in all.iter().filter(|(name, _)| changed.binary_search(name).is_ok()) {
            let overlaps =
                |theirs: &[OwnedNames]| theirs.iter().any(|one| owned.iter().any(|own| own.overlaps(one)));
            if let Some((other, _)) = all.iter().find(|(other, theirs)| other != name && overlaps(theirs)) {
                let patterns = |name: &str| state.team(name).map_or(&[][..], |team| &team.repositories);
                let (own, theirs) = first_overlap(patterns(name), patterns(other)).unwrap_or_default();
                return Err(Error::Conflict(format!(
                    "the teams {name} and {other} would own the same repositories, by their patterns {own} and \
                     {theirs}: take the wider one from its team"
                )));
            }
        }
        Ok(())
    }

    /// A member without an account is a typing error, or would pass the role on to a later namesake.
    pub(super) fn check_members_exist(&self) -> Result<(), Error> {
        let before = self.before();
        let after = self.view();
        for (name, team) in after.state.teams() {
            let earlier = before.state.team(name);
            for (member, user) in team.members.keys().filter_map(|it| Some((it, it.strip_prefix("user/")?))) {
                let is_added = earlier.is_none_or(|earlier| !earlier.members.contains_key(member));
                let is_concerned =
                    is_added || (self.is_edited(Kind::User, user) && before.user_document(user).is_some());
                if is_concerned && after.user_document(user).is_none() {
                    return Err(Error::invalid(format!(
                        "team {name}: there is no user {user}; see `gossamer user list`"
                    )));
                }
            }
        }
        Ok(())
    }

    /// Makes a robot a member, unless it is one. Refuses a token that could not use the robot's present role.
    pub(super) fn add_robot(&mut self, name: &str, robot: &str, role: Role) -> Result<(), Error> {
        let team = self.view().state.team(name).ok_or_else(|| Error::unknown(Kind::Team, name))?;
        let member = format!("robot/{name}/{robot}");
        match team.members.get(&member) {
            Some(has) if *has >= role => Ok(()),
            Some(has) => Err(Error::Conflict(format!(
                "{member} is a {}, and these rights need `gossamer team add {name} {member} --role {}`",
                has.word(),
                role.word()
            ))),
            None => {
                let mut wanted = team.document(name, None);
                wanted.members.insert(member, role.word().to_owned());
                self.put_team(&wanted, false)
            }
        }
    }

    pub(super) fn remove_from_teams(&mut self, member: &str) {
        let teams = self.view().state.teams().filter(|(_, team)| team.members.contains_key(member));
        let teams: Vec<_> = teams.map(|(name, team)| (name.to_owned(), team.clone())).collect();
        for (name, mut team) in teams {
            team.members.remove(member);
            self.set(Kind::Team, &name, Some(Record::Team(team)));
        }
    }
}

fn parse_role(word: &str) -> Result<Role, Error> {
    let role = Role::ALL.into_iter().find(|role| role.word() == word);
    role.ok_or_else(|| {
        Error::invalid(format!("{word:.80} is no role: write reader, developer, maintainer or owner"))
    })
}

fn first_overlap<'a>(ours: &'a [String], theirs: &'a [String]) -> Option<(&'a str, &'a str)> {
    let parse = |pattern: &str| pattern.parse::<OwnedNames>().ok();
    let overlap = |one, other| parse(one).zip(parse(other)).is_some_and(|(one, other)| one.overlaps(&other));
    let mut pairs =
        ours.iter().flat_map(|one| theirs.iter().map(move |other| (one.as_str(), other.as_str())));
    pairs.find(|(one, other)| overlap(one, other))
}

fn check_patterns(patterns: &[String]) -> Result<(), Error> {
    if patterns.len() > PATTERNS_MAX {
        return Err(Error::invalid(format!("a team has at most {PATTERNS_MAX} patterns: end one in *")));
    }
    let mut earlier: Vec<OwnedNames> = Vec::new();
    for pattern in patterns {
        let owned: OwnedNames =
            pattern.parse().map_err(|error| Error::invalid(format!("{pattern:.200}: {error}")))?;
        if earlier.iter().any(|other| other.overlaps(&owned)) {
            return Err(Error::invalid(format!("{pattern} overlaps with another of the team's patterns")));
        }
        earlier.push(owned);
    }
    Ok(())
}
