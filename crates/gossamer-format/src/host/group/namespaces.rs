//! Reserves a namespace, such as a scope of npm, when its first package is uploaded. A stranger could otherwise supply
//! the names in it that are not released yet.

use std::sync::Arc;

use gossamer_sdk::Precondition;
use tracing::{info, warn};

use super::{Group, as_plugin, member, short};
use crate::host::proxy::Remote;
use crate::host::store::Repository;
use crate::host::{Shared, notes};
use crate::{Namespace, Result, rules};

/// Other uploads and commands may change the settings meanwhile.
const ATTEMPTS_MAX: usize = 10;

impl Shared {
    /// None unless the package is new, and nothing says that its namespace is shared with an upstream.
    pub(in crate::host) async fn namespace_to_reserve(
        self: &Arc<Self>,
        repository: &Repository,
        package: &str,
    ) -> Result<Option<Namespace>> {
        let Some(namespace) = self.format.namespace(package) else { return Ok(None) };
        let is_due = as_plugin(self.is_reservation_due(repository, package, &namespace)).await?;
        Ok(is_due.then_some(namespace))
    }

    async fn is_reservation_due(
        self: &Arc<Self>,
        repository: &Repository,
        package: &str,
        namespace: &Namespace,
    ) -> Result<bool> {
        let settings = self.leased_settings(repository).await?;
        let patterns = std::slice::from_ref(&namespace.pattern);
        // A name with a wildcard in it would reserve the namespaces of others.
        if package.contains(['*', '?', '[']) || rules::check_patterns("reserved", patterns).is_err() {
            return Ok(false);
        }
        if settings.reserved.contains(&namespace.pattern) || self.is_local(repository, package).await? {
            return Ok(false);
        }
        // Whoever has reserved or merged a name has said what is theirs.
        let is_merged = settings.merged.iter().any(|pattern| rules::matches(&self.spelled(pattern), package));
        if is_merged || rules::is_reserved(&settings.reserved, package) {
            return Ok(false);
        }
        if let Some(remote) = self.remote(repository, settings).await?
            && has_served_from(&remote, namespace).await?
        {
            return Ok(false);
        }
        for group in self.groups_with(repository, package).await? {
            if group.shares(package, namespace).await? && self.binds(&group.repository, repository).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The package is published already, so a failure is only a warning.
    pub(in crate::host) async fn reserve(&self, repository: &Repository, namespace: &Namespace) {
        let pattern = namespace.pattern.as_str();
        let name = short(repository);
        match self.add_reserved(repository, pattern).await {
            Ok(()) => {
                info!(%repository, pattern, "The first upload has reserved its namespace");
                notes::warn(&format!(
                    "{pattern} is now reserved, so no upstream supplies its names; \
                     `gossamer repo set {name} --remove --reserve '{pattern}'` undoes that"
                ));
            }
            Err(error) => {
                warn!(%repository, pattern, %error, "Cannot reserve the namespace of an upload");
                notes::warn(&format!(
                    "{pattern} could not be reserved; run `gossamer repo set {name} --reserve '{pattern}'`"
                ));
            }
        }
    }

    async fn add_reserved(&self, repository: &Repository, pattern: &str) -> Result<()> {
        let mut attempts = 0;
        loop {
            let mut settings = self.settings(repository).await?;
            if settings.reserved.iter().any(|reserved| reserved == pattern) {
                return Ok(());
            }
            settings.reserved.push(pattern.to_owned());
            rules::check_patterns("reserved", &settings.reserved).map_err(crate::Error::invalid)?;
            let expected = settings.revision.map_or(Precondition::Nothing, Precondition::Only);
            attempts += 1;
            match self.store_settings(&self.as_plugin, repository, &settings, expected).await {
                Err(error) if error.status() == 409 && attempts < ATTEMPTS_MAX => {}
                result => return result,
            }
        }
    }
}

impl Group {
    /// Whether the group gets names of the namespace from an upstream, or its settings say that it will.
    async fn shares(&self, package: &str, namespace: &Namespace) -> Result<bool> {
        for member in member::concerned(&self.members, "") {
            if member.merges(package) {
                return Ok(true);
            }
            if member.settings.upstream.is_none() {
                continue;
            }
            let is_assigned = member.path().any(|group| member.is_assigned_by(group, package));
            if is_assigned || (member.is_limited() && member.admits(package)) {
                return Ok(true);
            }
            if has_served_from(&self.remote(member).await?, namespace).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

async fn has_served_from(remote: &Remote, namespace: &Namespace) -> Result<bool> {
    let patterns = std::slice::from_ref(&namespace.pattern);
    let served = remote.served_names_below(&namespace.directory).await?;
    Ok(served.iter().any(|name| rules::is_reserved(patterns, name)))
}
