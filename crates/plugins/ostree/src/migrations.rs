//! Mends what an earlier release has stored in a repository.

use gossamer_sdk::beskar::ApiError;

use crate::store::{Edit, Store};
use crate::summaries::{INDEX, INDEX_SIGNATURE, Summaries};

/// An earlier release has left Flatpak's index behind when it replaced the summary.
pub(crate) async fn remove_faulty_index(store: &Store) -> Result<(), ApiError> {
    // Found first, so that the removal fails if a new index is published meanwhile.
    let index = store.find_all(vec![INDEX.to_owned(), INDEX_SIGNATURE.to_owned()]).await?;
    if index.is_empty() || Summaries::read(store).await?.index_fault.is_none() {
        return Ok(());
    }
    let edits: Vec<_> = index.into_iter().map(|(path, file)| Edit::remove(path, file.manifest)).collect();
    store.apply(&edits).await
}
