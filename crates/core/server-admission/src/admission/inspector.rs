//! What both guards and a policy read of an artifact, with the memory that they share.

use gossamer_oci::RepositoryName;
use gossamer_registry::{Registry, StoredManifest};

use super::allowance::Allowances;
use super::attachment::Kind;
use super::classifier::Classifier;
use super::package::{self, Package};
use super::rpms::Rpms;
use super::{Question, Source, artifact};
use crate::problem::Problem;

pub(crate) struct Inspector {
    pub(crate) allowances: Allowances,
    pub(super) classifier: Classifier,
    rpms: Rpms,
}

impl Inspector {
    pub(crate) fn new(registry: &Registry) -> Self {
        Self {
            allowances: Allowances::new(),
            classifier: Classifier::new(registry.clone()),
            rpms: Rpms::new(registry.clone()),
        }
    }

    pub(crate) async fn is_attachment(
        &self,
        repository: &RepositoryName,
        stored: &StoredManifest,
    ) -> Result<bool, Problem> {
        Ok(self.classifier.kind(repository, stored).await.map_err(artifact::unread)? == Kind::Attachment)
    }

    pub(crate) async fn package(
        &self,
        question: Question<'_>,
        source: Source<'_>,
    ) -> Result<Option<Package>, Problem> {
        let Question { repository, manifest, .. } = question;
        self.stored_package(source.of_manifests(repository), source.of_blobs(repository), manifest).await
    }

    pub(crate) async fn stored_package(
        &self,
        place: &RepositoryName,
        of_blobs: &RepositoryName,
        manifest: &StoredManifest,
    ) -> Result<Option<Package>, Problem> {
        let Some(layer) = package::rpm_layer(place, &manifest.manifest) else {
            return Ok(Package::of(place, manifest));
        };
        let header = Box::pin(self.rpms.header(of_blobs, layer)).await?;
        Ok(header.and_then(|header| Package::of_rpm(place, header)))
    }
}
