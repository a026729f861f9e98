//! What cores read of the settings of a group, which is a repository that includes others. Its format does the rest.

use futures::TryStreamExt as _;
use gossamer_oci::{Manifest, RepositoryName};
use gossamer_policy::parts::Part;
use gossamer_registry::{Error, Registry};
use serde::Deserialize;

const FACTS: &str = "dev.gossamer.file.facts";
/// Ends the type of a layer that a group has if its settings are a blob.
const MERGED: &str = ".merged.v1+json";
const SETTINGS_BYTES_MAX: u64 = 2 << 20;

/// Empty for settings that cannot be read, which their format does not use either.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct Grouping {
    /// Each is `FORMAT/NAME[=PATTERNS]`.
    includes: Vec<String>,
    upload_to: Option<String>,
}

#[derive(Deserialize)]
struct Facts {
    facts: Grouping,
}

impl Grouping {
    /// That of the part's repository.
    pub async fn stored(registry: &Registry, part: &Part) -> Result<Self, Error> {
        let Some((stored, place)) = part.settings() else { return Ok(Self::default()) };
        match registry.manifest(&stored, &place.tag.clone().into()).await {
            Err(Error::NameUnknown(_) | Error::ManifestUnknown(_)) => Ok(Self::default()),
            // The downloads of other repositories must not depend on a further blob.
            Ok(found)
                if place.layer.is_some()
                    && !found.manifest.layers().iter().any(|it| it.media_type.as_str().ends_with(MERGED)) =>
            {
                Ok(Self::default())
            }
            found => Self::read(registry, part, &found?.manifest).await,
        }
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

fn long_name(short: &str) -> Option<RepositoryName> {
    format!("artifacts/{short}").parse().ok()
}
