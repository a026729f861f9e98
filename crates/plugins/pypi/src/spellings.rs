//! Keeps other content from the name of a file that is only spelt differently.

use gossamer_sdk::{Attempt, ClientError, Digest, RegistryClient};

use crate::deleted;
use crate::file;
use crate::filename::FileName;
use crate::names::Place;

/// Why one of these files cannot be published, if the project has or had it under another spelling.
pub(crate) async fn refusal(
    registry: &RegistryClient,
    place: &Place,
    files: &[(&FileName, Option<&Digest>)],
) -> Result<Option<String>, ClientError> {
    Attempt::reads_same_part();
    // In this order, a file that is deleted meanwhile is among the one or the other.
    let mut known = file::stored(registry, place).await?;
    known.extend(deleted::files(registry, place.registry()).await?);
    let conflict = |(name, content): &(&FileName, Option<&Digest>)| {
        // A name that the project has taken was checked then, or is older than the check.
        if known.iter().any(|(taken, _)| taken.as_str() == name.as_str()) {
            return None;
        }
        let (other, _) =
            known.iter().find(|(other, its)| name.is_other_spelling_of(other) && Some(its) != *content)?;
        Some(format!("{name} is another spelling of {other}, which was published first; use another version"))
    };
    Ok(files.iter().find_map(conflict))
}
