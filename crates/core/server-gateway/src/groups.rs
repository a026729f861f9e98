//! What cores read of the settings of a group, which is a repository that includes others. Its format does the rest.

use std::collections::BTreeMap;

use futures::TryStreamExt as _;
use gossamer_oci::files::supplied;
use gossamer_oci::{Digest, Manifest, RepositoryName};
use gossamer_policy::parts::Part;
use gossamer_registry::{Error, Registry};
use serde::Deserialize;

const FACTS: &str = "dev.gossamer.file.facts";
/// Ends the type of a layer that a group has if its settings are a blob.
const MERGED: &str = ".merged.v1+json";
const SETTINGS_BYTES_MAX: u64 = 2 << 20;
const MEMBERS_MAX: usize = 128;

/// Empty for settings that cannot be read, which their format does not use either.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct Grouping {
    /// Each is `FORMAT/NAME[=PATTERNS]`.
    includes: Vec<String>,
    upload_to: Option<String>,
    /// The manifest of the stored settings.
    #[serde(skip)]
    revision: Option<Digest>,
}

#[derive(Deserialize)]
struct Facts {
    facts: Grouping,
}

impl Grouping {
    /// That of the part's repository.
    pub async fn stored(registry: &Registry, part: &Part) -> Result<Self, Error> {
        let Some((stored, place)) = part.settings() else { return Ok(Self::default()) };
        let found = match registry.manifest(&stored, &place.tag.clone().into()).await {
            Err(Error::NameUnknown(_) | Error::ManifestUnknown(_)) => return Ok(Self::default()),
            found => found?,
        };
        // The downloads of other repositories must not depend on a further blob.
        let may_be_group = place.layer.is_none()
            || found.manifest.layers().iter().any(|it| it.media_type.as_str().ends_with(MERGED));
        let read =
            if may_be_group { Self::read(registry, part, &found.manifest).await? } else { Self::default() };
        Ok(Self { revision: Some(found.digest), ..read })
    }

    /// What `manifest` would say as the settings of the part's repository.
    pub async fn read(registry: &Registry, part: &Part, manifest: &Manifest) -> Result<Self, Error> {
        let Some((stored, place)) = part.settings() else { return Ok(Self::default()) };
        let mut layers = manifest.layers().iter();
        let Some(media_type) = &place.layer else {
            let all = layers.filter_map(|layer| serde_json::from_str(layer.annotations.get(FACTS)?).ok());
            return Ok(all.fold(Self::default(), |sum, Facts { facts }| Self {
                includes: [sum.includes, facts.includes].concat(),
                upload_to: sum.upload_to.or(facts.upload_to),
                revision: None,
            }));
        };
        let Some(layer) = layers.find(|layer| layer.media_type == *media_type) else {
            return Ok(Self::default());
        };
        let blob = registry.blob(&stored, &layer.digest).await?;
        let content: Vec<_> = blob.read(0..blob.size().min(SETTINGS_BYTES_MAX)).await?.try_collect().await?;
        Ok(serde_json::from_slice(&content.concat()).unwrap_or_default())
    }

    pub(crate) fn is_group(&self) -> bool {
        !self.includes.is_empty()
    }

    /// Without those of nested groups.
    pub fn members(&self) -> Vec<RepositoryName> {
        self.includes.iter().filter_map(|inclusion| long_name(inclusion.split('=').next()?)).collect()
    }

    pub(crate) fn upload_to(&self) -> Option<RepositoryName> {
        long_name(self.upload_to.as_ref()?).filter(|member| self.members().contains(member))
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
            revisions.insert(part.repository, grouping.revision);
        }
        let settings =
            supplied::state(revisions.iter().map(|(name, revision)| (name.as_str(), revision.as_slice())));
        Some(Self { names: revisions.into_keys().collect(), settings })
    }
}

fn long_name(short: &str) -> Option<RepositoryName> {
    format!("artifacts/{short}").parse().ok()
}
