//! Which version a file belongs to, by its manifest alone. A restore compares that in a snapshot and in a registry. Pure.

use gossamer_oci::files::File;
use gossamer_oci::{Digest, RepositoryName};
use serde_json::Value;

use crate::StoredManifest;
use crate::identity::{Identity, Origin};

/// One of the files that together are a build of a version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VersionFile {
    /// Such as `demo@1.0`.
    pub release: String,
    pub content: Digest,
}

impl VersionFile {
    /// `None` for what belongs to no build, such as an image, a fetched file or npm's `latest`.
    pub fn of(part: &RepositoryName, stored: &StoredManifest) -> Option<Self> {
        part.plugin()?;
        let (identity, file) = Identity::of_manifest(part, stored);
        let file = file?;
        if identity.origin != Origin::Own || may_change(&file) {
            return None;
        }
        let release = if Identity::needs_content(part, stored) {
            match file.package.as_ref().zip(file.version.as_ref()) {
                Some((package, version)) => format!("{package}@{version}"),
                None => rpm_release(file.name.as_str())?,
            }
        } else {
            let package = identity.package?;
            format!("{}@{}", package.name, package.version)
        };
        Some(Self { release, content: file.digest })
    }
}

fn may_change(file: &File) -> bool {
    let facts = file.facts.as_ref().and_then(|facts| serde_json::from_str::<Value>(facts.as_str()).ok());
    let kind = facts.as_ref().and_then(|facts| facts.get("kind")?.as_str());
    matches!(kind, Some("mutable" | "pointer"))
}

/// An RPM that states no package is named `NAME-VERSION-RELEASE.ARCHITECTURE.rpm`.
fn rpm_release(path: &str) -> Option<String> {
    let (stem, _architecture) = path.rsplit('/').next()?.strip_suffix(".rpm")?.rsplit_once('.')?;
    let (stem, release) = stem.rsplit_once('-')?;
    let (name, version) = stem.rsplit_once('-')?;
    Some(format!("{name}@{version}-{release}"))
}

#[cfg(test)]
mod tests {
    use super::rpm_release;

    #[test]
    fn the_architectures_of_an_rpm_are_one_release() {
        for path in ["my-tool-1.2-3.el9.x86_64.rpm", "Packages/my-tool-1.2-3.el9.noarch.rpm"] {
            assert_eq!(rpm_release(path).as_deref(), Some("my-tool@1.2-3.el9"));
        }
    }
}
