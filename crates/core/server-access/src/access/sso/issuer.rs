//! Who vouches for a user and is asked about them again: a provider or a directory.

use std::sync::Arc;

use gossamer_access::ldap::Directory;

use super::Provider;
use crate::access::principal::LDAP;
use crate::access::{Refusal, Rules};

#[derive(Clone, Copy)]
pub(super) enum Issuer<'a> {
    Provider(&'a Provider),
    Directory(&'a Arc<Directory>),
}

impl<'a> Issuer<'a> {
    pub(super) fn name(self) -> &'a str {
        match self {
            Self::Provider(provider) => &provider.config.issuer,
            Self::Directory(directory) => &directory.config().name,
        }
    }

    /// None if it is not asked again.
    pub(super) fn recheck_seconds(self) -> Option<u64> {
        match self {
            Self::Provider(provider) => provider.config.recheck_seconds(),
            Self::Directory(directory) => Some(directory.config().recheck_seconds.get().into()),
        }
    }

    pub(super) fn unconfirmed_seconds_max(self) -> u64 {
        u64::from(match self {
            Self::Provider(provider) => provider.config.unconfirmed_seconds_max,
            Self::Directory(directory) => directory.config().unconfirmed_seconds_max,
        })
    }

    /// A directory needs none, because the next recheck reads the entry by the new settings.
    pub(super) fn claims_stamp(self) -> &'a str {
        match self {
            Self::Provider(provider) => &provider.claims_stamp,
            Self::Directory(_) => "",
        }
    }
}

impl Rules {
    pub(super) fn provider(&self, issuer: &str) -> Result<&Provider, Refusal> {
        let provider = self.providers.iter().find(|provider| provider.config.issuer == issuer);
        provider.ok_or_else(|| Refusal::ended("access.sso does not have this issuer"))
    }

    pub(super) fn issuer_of(&self, principal: &str) -> Result<Issuer<'_>, Refusal> {
        let name = principal.split('/').nth(1).unwrap_or_default();
        if !principal.starts_with(LDAP) {
            return self.provider(name).map(Issuer::Provider);
        }
        let directory = self.directories.named(name).map(Issuer::Directory);
        directory.ok_or_else(|| Refusal::ended("access.ldap does not have this directory"))
    }

    pub(super) fn rechecked_issuers(&self) -> impl Iterator<Item = Issuer<'_>> {
        let providers = self.providers.iter().map(Issuer::Provider);
        let all = providers.chain(self.directories.all.iter().map(Issuer::Directory));
        all.filter(|issuer| issuer.recheck_seconds().is_some())
    }
}
