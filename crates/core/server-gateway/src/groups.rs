//! What cores read of the settings of a group, which is a repository that includes others. Its format does the rest.

use std::collections::BTreeMap;

use gossamer_oci::files::supplied;
use gossamer_oci::{Digest, Manifest, RepositoryName};
use gossamer_policy::parts::Part;
use gossamer_registry::{Error, Registry};
use gossamer_settings::Settings;

use crate::settings;

/// Ends the type of a layer that a group has if its settings are a blob.
const MERGED: &str = ".merged.v1+json";
const MEMBERS_MAX: usize = 128;

/// Empty for settings that cannot be read, which their format does not use either.
#[derive(Debug, Default)]
pub struct Grouping(Settings);

impl Grouping {
    /// That of the part's repository.
    pub async fn stored(registry: &Registry, part: &Part) -> Result<Self, Error> {
        let Some(found) = settings::manifest(registry, part).await? else { return Ok(Self::default()) };
        // The downloads of other repositories must not depend on a further blob.
        let may_be_group = part.settings().is_some_and(|(_, place)| place.layer.is_none())
            || found.manifest.layers().iter().any(|it| it.media_type.as_str().ends_with(MERGED));
        let read =
            if may_be_group { Self::read(registry, part, &found.manifest).await? } else { Self::default() };
        Ok(Self(Settings { revision: Some(found.digest), ..read.0 }))
    }

    /// What `manifest` would say as the settings of the part's repository.
    pub async fn read(registry: &Registry, part: &Part, manifest: &Manifest) -> Result<Self, Error> {
        let mut sum = Settings::default();
        for stored in settings::in_layers(registry, part, manifest).await? {
            let read = Settings::of_keys(stored, &["includes", "upload_to"]).unwrap_or_default();
            sum.includes.extend(read.includes);
            sum.upload_to = sum.upload_to.or(read.upload_to);
        }
        Ok(Self(sum))
    }

    pub(crate) fn is_group(&self) -> bool {
        !self.0.includes.is_empty()
    }

    /// Without those of nested groups.
    pub fn members(&self) -> Vec<RepositoryName> {
        self.0.includes.iter().filter_map(|inclusion| long_name(&inclusion.repository)).collect()
    }

    /// The same, each with the patterns of the names for which it counts. None stands for all.
    pub fn inclusions(&self) -> Vec<(RepositoryName, Vec<String>)> {
        let includes = self.0.includes.iter();
        includes.filter_map(|it| Some((long_name(&it.repository)?, it.names.clone()))).collect()
    }

    pub(crate) fn upload_to(&self) -> Option<RepositoryName> {
        long_name(&self.0.upload_to.as_ref()?.repository).filter(|member| self.members().contains(member))
    }
}

/// A group with all that it includes, also through other groups.
pub(crate) struct Members {
    pub(crate) names: Vec<RepositoryName>,
    /// The [`supplied::state`] of their settings.
    pub(crate) settings: Digest,
}

impl Members {
    pub(crate) async fn stored(registry: &Registry, group: &Part) -> Option<Self> {
        let mut revisions = BTreeMap::new();
        let mut unread = vec![group.repository.clone()];
        while let Some(repository) = unread.pop() {
            if revisions.contains_key(&repository) {
                continue;
            }
            if revisions.len() == MEMBERS_MAX || repository.plugin() != group.repository.plugin() {
                return None;
            }
            let part = Part { repository, ..group.clone() };
            let grouping = Grouping::stored(registry, &part).await.ok()?;
            unread.extend(grouping.members());
            revisions.insert(part.repository, grouping.0.revision);
        }
        let settings =
            supplied::state(revisions.iter().map(|(name, revision)| (name.as_str(), revision.as_slice())));
        Some(Self { names: revisions.into_keys().collect(), settings })
    }
}

fn long_name(short: &str) -> Option<RepositoryName> {
    format!("artifacts/{short}").parse().ok()
}
