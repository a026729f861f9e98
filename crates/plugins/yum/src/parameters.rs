//! The parameters of the API.

use gossamer_sdk::Digest;
use gossamer_sdk::beskar::{ApiError, required};
use gossamer_sdk::sync::Safeguards;
use serde::Deserialize;

use crate::properties::{self, PropertiesChange};
use crate::repository::Repository;

/// The parameters of all API requests. Handlers reject missing parameters that they need.
#[derive(Debug, Deserialize)]
pub(crate) struct Fields {
    repository: Option<String>,
    tag: Option<String>,
    id: Option<String>,
    package: Option<String>,
    version: Option<String>,
    delete_packages: Option<bool>,
    properties: Option<PropertiesChange>,
    mirror_url: Option<String>,
    wait: Option<bool>,
    force: Option<bool>,
    allow_deletions: Option<bool>,
    skip_unreadable: Option<bool>,
}

// === impl Fields ===

impl Fields {
    pub(crate) fn repository(&self) -> Result<Repository, ApiError> {
        Repository::from_parameter(self.repository.as_deref())
    }

    pub(crate) fn tag(&self) -> Result<String, ApiError> {
        required("tag", self.tag.as_deref()).map(str::to_owned)
    }

    /// The name of a package or of its file, and perhaps a version with its release.
    pub(crate) fn package(&self) -> Result<(&str, Option<&str>), ApiError> {
        Ok((required("package", self.package.as_deref())?, self.version.as_deref()))
    }

    /// The digest of a package's file, which the API writes without the algorithm.
    pub(crate) fn id(&self) -> Result<Digest, ApiError> {
        let id = required("id", self.id.as_deref())?;
        let invalid = |_| ApiError::InvalidArgument("an id is the SHA-256 of a package, in hex".to_owned());
        format!("sha256:{id}").parse().map_err(invalid)
    }

    pub(crate) fn delete_packages(&self) -> bool {
        self.delete_packages.unwrap_or_default()
    }

    pub(crate) fn properties(&self) -> Result<PropertiesChange, ApiError> {
        self.properties.clone().ok_or_else(|| ApiError::InvalidArgument("properties is missing".to_owned()))
    }

    /// Whether a change of properties may cost packages, or properties that cannot be read.
    pub(crate) fn force(&self) -> bool {
        self.force.unwrap_or_default()
    }

    /// An upstream for a single sync. It may contain a password.
    pub(crate) fn mirror_url(&self) -> Result<String, ApiError> {
        let url = required("mirror_url", self.mirror_url.as_deref())?;
        properties::upstream(url).map(|_| url.to_owned()).map_err(ApiError::InvalidArgument)
    }

    /// The safeguards of a repository, without those that the request lifts.
    pub(crate) fn relax(&self, safeguards: Safeguards) -> Safeguards {
        safeguards.relaxed(self.allow_deletions.unwrap_or_default(), self.skip_unreadable.unwrap_or_default())
    }

    /// Whether the answer waits until the sync has ended.
    pub(crate) fn wait(&self) -> bool {
        self.wait.unwrap_or_default()
    }
}
