//! Keeps other content from the name of a file that is only spelt differently.

use gossamer_sdk::{Attempt, Digest, RegistryClient};
use pep440_rs::Version;

use crate::deleted;
use crate::filename::FileName;
use crate::index::{Index, IndexError};
use crate::names::Place;

/// Why one of these files cannot be published, if the project has or had it under another spelling.
pub(crate) async fn refusal(
    index: &Index,
    registry: &RegistryClient,
    place: &Place,
    files: &[(&FileName, &Digest)],
) -> Result<Option<String>, IndexError> {
    Attempt::reads_same_part();
    let mut known: Vec<(FileName, String)> = Vec::new();
    for entry in index.files(place).await? {
        // A published file has only this hash.
        let sha256 = entry.hashes.first().map(|(_, hex)| hex.clone()).unwrap_or_default();
        known.extend(entry.filename.parse().ok().map(|name| (name, sha256)));
    }
    // Reading the records takes as long as the project is large, and few uploads are of a deleted version.
    let is_wanted = |version: Version| files.iter().any(|(name, _)| name.version == version);
    if index.deleted_versions(place).await?.iter().any(|text| text.parse().is_ok_and(is_wanted)) {
        let gone = deleted::files(registry, place.registry()).await?;
        known.extend(gone.into_iter().map(|(name, digest)| (name, digest.hex())));
    }
    for (name, content) in files {
        let is_other = |(other, sha256): &&(FileName, String)| {
            name.is_other_spelling_of(other) && *sha256 != content.hex()
        };
        if let Some((other, _)) = known.iter().find(is_other) {
            return Ok(Some(format!(
                "{name} is another spelling of {other}, which was published with other content; choose a new version"
            )));
        }
    }
    Ok(None)
}
