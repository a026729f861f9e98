//! What a reload replaces at once: policy, rules, accounts and issuers, with the decisions that were made by them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use gossamer_access::oidc::Issuers;
use gossamer_access::{KnownUser, Logins};
use gossamer_policy::Policies;
use tracing::warn;

use super::authz::Authz;
use super::memo::Memo;
use super::{AccessError, Config, Mode, lint};

#[derive(Debug)]
pub(crate) struct Rules {
    pub(super) authz: Authz,
    pub(super) memo: Memo,
    pub(super) logins: Option<Logins>,
    pub(super) issuers: Issuers,
    /// Whether the core is private, and its configuration lets anonymous clients into some repository.
    pub(super) is_partly_public: bool,
    pub(super) has_own_policy: bool,
    /// Whether the configuration lets everybody pull everything.
    pub(super) is_all_public: bool,
    pub(crate) mistakes: Vec<String>,
}

impl Rules {
    /// Reads the files. `token_files` has the bearer tokens with which keys are fetched, by the name of the issuer.
    pub(crate) fn new(
        policies: Policies,
        (config, deploying): (&Config, &BTreeSet<usize>),
        token_files: &BTreeMap<String, PathBuf>,
        accepts_certificates: bool,
    ) -> Result<Self, AccessError> {
        let mistakes = lint::mistakes(config, accepts_certificates);
        for mistake in &mistakes {
            warn!(mistake, "An access rule does not do what it seems to");
        }
        Ok(Self {
            authz: Authz::new(policies, config, deploying)?,
            memo: Memo::default(),
            logins: config.accounts.clone().map(Logins::open).transpose()?,
            issuers: Issuers::with_token_files(config.issuers.clone(), token_files)?,
            is_partly_public: config.is_partly_public(),
            has_own_policy: config.policy.is_some(),
            is_all_public: config.mode == Mode::Open || config.anonymous_pull,
            mistakes,
        })
    }

    pub(super) fn find(&self, name: &str) -> Option<KnownUser> {
        self.logins.as_ref()?.find(name)
    }
}
