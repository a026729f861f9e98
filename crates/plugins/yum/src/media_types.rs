//! The media types of packages and metadata in the registry, which are those of Beskar.

/// The config media types of packages and of pushed metadata: what the plugin claims.
pub(crate) const PACKAGE_CONFIG_TYPE: &str = "application/vnd.ciq.rpm.package.v1.config+json";
pub(crate) const EXTRA_CONFIG_TYPE: &str = "application/vnd.ciq.rpm.repomd.extra.v1.config+xml";

/// The config media type of the published metadata. No plugin claims it, so publishing creates no event.
pub(crate) const REPOMD_CONFIG_TYPE: &str = "application/vnd.ciq.rpm.repomd.v1.config+json";

/// The media types of a package's file, of `repomd.xml`, of its signature, and of the files that it lists. The policy
/// looks for the first three.
pub(crate) const RPM_TYPE: &str = "application/vnd.ciq.rpm.package.v1.rpm";
pub(crate) const REPOMD_TYPE: &str = "application/vnd.ciq.rpm.repomd.v1.xml";
pub(crate) const REPOMD_SIGNATURE_TYPE: &str = "application/vnd.ciq.rpm.repomd.v1.xml.asc";
pub(crate) const EXTRA_TYPE_PREFIX: &str = "application/vnd.ciq.rpm.repomd.extra.v1.";
