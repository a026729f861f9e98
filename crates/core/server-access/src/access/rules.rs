//! What is replaced at once by a reload or by a change of resources: policy, rules, accounts and issuers, with the
//! decisions that were made by them.

use std::sync::Arc;

use gossamer_access::oidc::Issuers;
use gossamer_access::password::HashedPassword;
use gossamer_access::{KnownUser, Logins};
use gossamer_policy::Policies;
use gossamer_server_base::warn;

use super::authz::{Authz, Grants};
use super::directories::Directories;
use super::managed::Managed;
use super::memo::Memo;
use super::settings::{Right, Settings};
use super::sso::Provider;
use super::{AccessError, AuthzError, Principal, Refusal, lint};

#[derive(Clone, Debug)]
pub struct Rules {
    pub(super) settings: Arc<Settings>,
    pub(super) accepts_certificates: bool,
    pub(super) managed: Arc<Managed>,
    pub(super) authz: Arc<Authz>,
    pub(super) memo: Arc<Memo>,
    pub(super) logins: Arc<Logins>,
    /// See [`Logins::stand_in`]. None while nobody has a password.
    pub(super) stand_in: Option<HashedPassword>,
    pub(super) issuers: Arc<Issuers>,
    pub(super) providers: Arc<[Provider]>,
    pub(super) directories: Arc<Directories>,
    pub(super) token_days_max: u16,
    pub(super) has_observers: bool,
    /// Whether the core is private, and a rule lets anonymous clients into some repository.
    pub(super) is_partly_public: bool,
    pub(super) has_own_policy: bool,
    pub mistakes: Vec<String>,
}

impl Rules {
    /// Reads the files.
    pub fn new(
        policies: Policies,
        settings: &Settings,
        accepts_certificates: bool,
    ) -> Result<Self, AccessError> {
        let mistakes = lint::of_issuers(settings);
        for mistake in &mistakes {
            warn!(mistake, "An issuer does not do what it seems to");
        }
        let is_provider = |name: &str| settings.sso.iter().any(|sso| sso.issuer == name);
        let issuers = Issuers::with_local(settings.issuers.clone(), is_provider)?;
        Ok(Self {
            settings: Arc::new(settings.clone()),
            accepts_certificates,
            managed: Arc::default(),
            authz: Arc::new(Authz::new(policies, settings)?),
            memo: Arc::default(),
            logins: Arc::default(),
            stand_in: None,
            providers: Provider::all(&settings.sso, &issuers)?.into(),
            issuers: Arc::new(issuers),
            directories: Arc::new(Directories::open(settings)?),
            token_days_max: settings.token_days_max.0,
            has_observers: false,
            is_partly_public: false,
            has_own_policy: settings.policy.is_some(),
            mistakes,
        })
    }

    /// The same files with other resources. The policy is compiled again only if its rules differ.
    pub(super) fn with_managed(&self, managed: Arc<Managed>) -> Result<Self, AuthzError> {
        let has_same_rules = managed.rules == self.managed.rules
            && managed.readers == self.managed.readers
            && managed.closed_namespaces == self.managed.closed_namespaces
            && managed.teams.rules() == self.managed.teams.rules();
        let stand_in = Logins::stand_in(managed.accounts.values());
        if has_same_rules {
            return Ok(Self { managed, stand_in, ..self.clone() });
        }
        let rules = &managed.rules;
        let readers = managed.readers.iter().map(|shared| &shared.rule);
        let grants = Grants {
            rules,
            readers: &managed.readers,
            roles: managed.teams.rules(),
            closed_namespaces: &managed.closed_namespaces,
        };
        Ok(Self {
            authz: Arc::new(self.authz.with_rules(&self.settings, grants)?),
            memo: Arc::default(),
            has_observers: rules.iter().any(|rule| rule.actions.contains(&Right::Observe)),
            is_partly_public: self.settings.is_partly_public(rules.iter().chain(readers)),
            managed,
            stand_in,
            ..self.clone()
        })
    }

    pub(super) fn has_accounts(&self) -> bool {
        !self.managed.accounts.is_empty()
    }

    /// Refuses a user who is disabled, or who is in none of the groups that may sign in.
    pub(super) fn admit(&self, principal: &Principal) -> Result<(), Refusal> {
        let refusal = if self.managed.is_disabled(principal) {
            Refusal::disabled()
        } else if self.providers.iter().any(|provider| provider.excludes(principal)) {
            Refusal::ended("the user is in none of the groups that may sign in")
        } else {
            return Ok(());
        };
        Err(refusal.of_account(principal.name()))
    }

    pub(super) fn find(&self, name: &str) -> Option<KnownUser> {
        self.managed.accounts.get(name).cloned().map(|account| KnownUser { account })
    }
}
