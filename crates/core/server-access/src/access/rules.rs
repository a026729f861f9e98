//! What a reload replaces at once: policy, rules, accounts and issuers, with the decisions that were made by them.

use gossamer_access::oidc::Issuers;
use gossamer_access::{KnownUser, Logins};
use gossamer_policy::Policies;
use gossamer_server_base::warn;

use super::authz::Authz;
use super::memo::Memo;
use super::settings::{Right, Settings, oidc_issuers, token_files};
use super::sso::Provider;
use super::{AccessError, Mode, lint};

#[derive(Debug)]
pub struct Rules {
    pub(super) authz: Authz,
    pub(super) memo: Memo,
    pub(super) logins: Option<Logins>,
    pub(super) issuers: Issuers,
    pub(super) providers: Vec<Provider>,
    pub(super) token_days_max: u16,
    pub(super) has_observers: bool,
    /// Whether the core is private, and its configuration lets anonymous clients into some repository.
    pub(super) is_partly_public: bool,
    pub(super) has_own_policy: bool,
    /// Whether the configuration lets everybody pull everything.
    pub(super) is_all_public: bool,
    pub mistakes: Vec<String>,
}

impl Rules {
    /// Reads the files.
    pub fn new(
        policies: Policies,
        settings: &Settings,
        accepts_certificates: bool,
    ) -> Result<Self, AccessError> {
        let mistakes = lint::mistakes(settings, accepts_certificates);
        for mistake in &mistakes {
            warn!(mistake, "An access rule does not do what it seems to");
        }
        let is_provider = |name: &str| settings.sso.iter().any(|sso| sso.issuer == name);
        let issuers = Issuers::with_local(
            oidc_issuers(&settings.issuers),
            &token_files(&settings.issuers),
            is_provider,
        )?;
        Ok(Self {
            authz: Authz::new(policies, settings)?,
            memo: Memo::default(),
            logins: settings.accounts.clone().map(Logins::open).transpose()?,
            providers: Provider::all(&settings.sso, &issuers)?,
            issuers,
            token_days_max: settings.token_days_max.0,
            has_observers: settings.rules.iter().any(|rule| rule.actions.contains(&Right::Observe)),
            is_partly_public: settings.is_partly_public(),
            has_own_policy: settings.policy.is_some(),
            is_all_public: settings.mode == Mode::Open || settings.anonymous_pull,
            mistakes,
        })
    }

    pub(super) fn find(&self, name: &str) -> Option<KnownUser> {
        self.logins.as_ref()?.find(name)
    }
}
