//! The users, teams and rules of the catalog, as access control needs them.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::{Arc, PoisonError};

use gossamer_access::accounts::Account;
use gossamer_oci::RepositoryName;

use super::authz::{self, Question};
use super::principal::LDAP;
use super::readers::ReadersRule;
use super::settings::{Rule, Settings};
use super::teams::{Role, Teams};
use super::{Access, Action, AuthzError, Principal, Refusal, User, UserKind, lint, user};

/// In [`Managed::ended`], for as long as a user is disabled.
pub const DISABLED: u64 = u64::MAX;

#[derive(Debug, Default)]
pub struct Managed {
    /// The users who have a password, by their names.
    pub accounts: HashMap<String, Arc<Account>>,
    /// The names of those whose password is temporary.
    pub temporary: HashSet<String>,
    /// For each principal that is or was disabled, the last second in which the ended sessions and tokens were issued.
    pub ended: HashMap<String, u64>,
    /// By a team and a principal, the second in which that ceased to be one of its owners.
    pub former_owners: HashMap<(String, String), u64>,
    /// The names of deleted users, for which `${user}` no longer stands.
    pub closed_namespaces: Vec<String>,
    pub rules: Vec<Rule>,
    /// Those rules for readers that the policy must not read for every question. The others are among `rules`.
    pub readers: Vec<ReadersRule>,
    pub teams: Teams,
    /// The resources that cannot be read, one sentence each.
    pub unreadable: Vec<String>,
}

/// What the files define at one moment.
#[derive(Clone, Debug, Default)]
pub struct Files {
    pub settings: Arc<Settings>,
    pub accepts_certificates: bool,
}

// === impl Managed ===

impl Managed {
    /// Lets these pull from the repository with this name, or from all that match this pattern. `teams` must be complete.
    pub fn add_readers(&mut self, name: &str, readers: &[String]) {
        let shared = ReadersRule::new(name, self.teams.share(name, readers.to_vec()));
        if shared.is_exact() {
            self.rules.push(shared.rule);
        } else {
            self.readers.push(shared);
        }
    }

    pub(super) fn is_temporary(&self, account: &Account) -> bool {
        self.temporary.contains(account.name.as_str())
    }

    pub fn is_disabled(&self, principal: &Principal) -> bool {
        !self.ended.is_empty() && self.ended.get(&*principal.name()) == Some(&DISABLED)
    }

    /// Refuses a session or a token that was issued before its user was last disabled or deleted.
    pub(super) fn check_issued(&self, principal: &str, issued: u64) -> Result<(), Refusal> {
        match self.ended.get(principal) {
            Some(&DISABLED) => Err(Refusal::disabled()),
            Some(ended) if issued <= *ended => {
                Err(Refusal::ended("it has ended when the user was disabled or deleted"))
            }
            Some(_) | None => Ok(()),
        }
    }
}

// === impl Files ===

impl Files {
    /// Why a rule would not do what it seems to, one sentence each.
    pub fn mistakes(&self, rule: &Rule) -> Vec<String> {
        lint::of_rule(&self.settings, self.accepts_certificates, rule)
    }

    /// Why nobody can have this name, if that is certain.
    pub fn why_nobody(&self, principal: &str) -> Option<String> {
        let rule = Rule { principals: vec![principal.to_owned()], ..Rule::default() };
        lint::of_principals(&self.settings, self.accepts_certificates, &rule).pop()
    }
}

// === impl Access ===

impl Access {
    /// Decides by these resources from now on. Blocks while it compiles the policy.
    pub fn adopt(&self, managed: Arc<Managed>) -> Result<(), AuthzError> {
        let _alone = self.replacing.lock().unwrap_or_else(PoisonError::into_inner);
        self.rules.store(Arc::new(self.rules.load().with_managed(managed)?));
        Ok(())
    }

    pub fn managed(&self) -> Arc<Managed> {
        Arc::clone(&self.rules.load().managed)
    }

    pub fn settings(&self) -> Arc<Settings> {
        Arc::clone(&self.rules.load().settings)
    }

    pub fn files(&self) -> Files {
        let rules = self.rules.load();
        Files { settings: Arc::clone(&rules.settings), accepts_certificates: rules.accepts_certificates }
    }

    /// The role with which a request may read or manage the team itself.
    pub fn role_in(&self, principal: &Principal, team: &str) -> Option<Role> {
        let managed = self.managed();
        managed.teams.role_of_request(principal, team).filter(|_| !managed.is_disabled(principal))
    }

    /// The same for all teams in which it has one.
    pub fn roles(&self, principal: &Principal) -> BTreeMap<String, Role> {
        let managed = self.managed();
        let teams = managed.teams.names();
        teams.filter_map(|team| Some((team.clone(), self.role_in(principal, team)?))).collect()
    }

    /// The role that gives a user rights in the team's repositories.
    pub fn role_of(&self, principal: &Principal, team: &str) -> Option<Role> {
        self.managed().teams.role_of(principal, team)
    }

    /// Whether a member of the team may pull from a plugin's repository. Administrators do not count.
    pub async fn is_read_by_team(&self, team: &str, repository: &RepositoryName) -> bool {
        let managed = self.managed();
        let mut names: BTreeSet<_> = managed.teams.members(team).collect();
        // Only a sign-in tells all groups of such a member, so it may be in any that has been given a right.
        if names.iter().any(|name| ["group/", "oidc/", LDAP].iter().any(|kind| name.starts_with(kind))) {
            let readers = managed.readers.iter().filter(|shared| shared.covers(repository.as_str()));
            let readers = readers.map(|shared| &shared.rule);
            let named = readers.chain(&managed.rules).flat_map(|rule| &rule.principals);
            names.extend(named.filter(|name| name.starts_with("group/")));
        }
        for name in names {
            let principal = match name.split_once('/') {
                Some(("user", name)) => self.account(name),
                Some(("group", group)) => {
                    let groups = vec![group.to_owned()];
                    Some(Principal::User(Arc::new(User {
                        kind: UserKind::Password,
                        name: "-".to_owned(),
                        groups,
                    })))
                }
                Some(_) | None => name.parse().ok(),
            };
            if let Some(principal) = principal
                && self.may_on_whole(&principal, Action::Pull, repository).await
                && !self.may_everywhere(&principal, Action::Administer).await
            {
                return true;
            }
        }
        false
    }

    /// Whether `principal` could use the admin API if these were the resources.
    pub async fn would_administer(&self, principal: &Principal, managed: Arc<Managed>) -> bool {
        let present = self.rules.load_full();
        let compiled = tokio::task::spawn_blocking(move || present.with_managed(managed)).await;
        let Ok(Ok(rules)) = compiled else { return false };
        let mut principal = principal.owner();
        if let Principal::User(named) = &principal
            && named.kind == UserKind::Password
            && !named.is_robot()
        {
            let Some(known) = rules.find(&named.name) else { return false };
            principal = Principal::User(user(&known));
        }
        let question = Question::of(&principal, Action::Administer, None);
        !rules.managed.is_disabled(&principal)
            && rules.authz.trail(&question).await.is_some_and(|trail| authz::is_allowed(&trail))
    }
}
