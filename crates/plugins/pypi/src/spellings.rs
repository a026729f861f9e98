//! Keeps other content from the name of a file that is only spelt differently.

use gossamer_sdk::files::calls::Query;
use gossamer_sdk::{Attempt, ClientError, Digest, RegistryClient};

use crate::deleted;
use crate::file::FILE_TYPE;
use crate::filename::FileName;
use crate::names::Place;

/// Why one of these files cannot be published, if the project has or had it under another spelling. An undo states no
/// content.
pub(crate) async fn refusal(
    registry: &RegistryClient,
    place: &Place,
    files: &[(&FileName, Option<&Digest>)],
) -> Result<Option<String>, ClientError> {
    Attempt::reads_same_part();
    // In this order, a file that is deleted meanwhile is among the one or the other.
    let mut known = stored_files(registry, place).await?;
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

/// The project's page would lack those that have just been promoted or brought back.
async fn stored_files(
    registry: &RegistryClient,
    place: &Place,
) -> Result<Vec<(FileName, Digest)>, ClientError> {
    let (mut stored, mut query) = (Vec::new(), Query::default());
    loop {
        let page = registry.as_plugin().list_files(place.registry(), &query).await?;
        let files = page.files.iter().filter(|file| file.media_type == FILE_TYPE);
        stored.extend(files.filter_map(|file| Some((file.name.as_str().parse().ok()?, file.digest))));
        query.after = page.next;
        if query.after.is_none() {
            return Ok(stored);
        }
    }
}
