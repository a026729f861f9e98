//! Reads repositories, tags and files in slices, for lists that are grouped and sorted for people.

use std::fmt::Display;

use gossamer_oci::attachments::named_after;
use gossamer_oci::{RepositoryName, Tag};
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::catalog::Catalog;
use crate::files::{CATCH_UP_MAX, FileError};
pub use crate::model::browse::{DigestRow, FileRow, FileScan, RepositoryRow, SLICE, TagRow};
use crate::{Error, Registry};

/// Browsing takes one of the catalog's connections, and leaves the others to pulls.
static TURN: Mutex<()> = Mutex::const_new(());

/// Whether a tag is named after an image, as that of a signature is. Mirrors name an image after its own digest.
pub fn is_attachment(tag: &Tag, manifest: impl Display) -> bool {
    named_after(tag).is_some_and(|named| !manifest.to_string().replace(':', "-").starts_with(named))
}

impl Registry {
    pub async fn repository_rows(&self, prefix: String, after: String) -> Result<Vec<RepositoryRow>, Error> {
        self.in_turn(&TURN, move |catalog| catalog.repository_rows(&prefix, &after)).await
    }

    pub async fn tag_rows(&self, repository: RepositoryName, after: String) -> Result<Vec<TagRow>, Error> {
        self.in_turn(&TURN, move |catalog| catalog.tag_rows(&repository, &after)).await
    }

    pub async fn digest_rows(
        &self,
        repository: RepositoryName,
        after: String,
    ) -> Result<Vec<DigestRow>, Error> {
        self.in_turn(&TURN, move |catalog| catalog.digest_rows(&repository, &after)).await
    }

    pub async fn file_rows(
        &self,
        repository: &RepositoryName,
        scan: &FileScan,
    ) -> Result<Vec<FileRow>, FileError> {
        let deadline = Instant::now() + CATCH_UP_MAX;
        loop {
            let name = repository.clone();
            let scan = scan.clone();
            match self.in_turn(&TURN, move |catalog| catalog.file_rows(&name, &scan)).await? {
                Some(rows) => return Ok(rows),
                None => self.catch_up_until(repository, deadline).await?,
            }
        }
    }

    pub(crate) async fn in_turn<T: Send + 'static>(
        &self,
        turns: &'static Mutex<()>,
        read: impl FnOnce(&dyn Catalog) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let turn = turns.lock().await;
        // The read goes on when its client has gone, so it keeps the turn itself.
        self.query(move |catalog| {
            let _turn = turn;
            read(catalog)
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Fixture, name};

    #[test]
    fn an_image_that_is_tagged_with_its_own_digest_is_no_attachment() {
        let [own, other] = [b"a", b"b"].map(|content| gossamer_oci::Digest::sha256(content));
        let tag = format!("sha256-{}", own.hex()).parse().unwrap();
        assert!(is_attachment(&tag, other) && !is_attachment(&tag, own));
    }

    #[tokio::test]
    async fn slices_begin_and_end_where_they_are_asked_to() {
        let fixture = Fixture::new().await;
        let registry = &fixture.registry;
        fixture.store_files("a/files", &["p/1", "p/ö", "p0", "q/1"], "abc").await;
        fixture.blob("a", b"no tag").await;
        for tag in ["2", "1"] {
            fixture.image("b", tag, b"layer").await;
        }
        let repositories = async |prefix: &str, after: &str| {
            let rows = registry.repository_rows(prefix.into(), after.into()).await.unwrap();
            rows.iter().map(|row| format!("{} {}", row.name, row.pushed.is_some())).collect::<Vec<_>>()
        };
        assert_eq!(repositories("a", "").await, ["a false", "a/files true"]);
        assert_eq!(repositories("", "a").await, ["a/files true", "b true"]);
        let tags = registry.tag_rows(name("b"), "1".into()).await.unwrap();
        assert_eq!(tags.iter().map(|row| row.tag.as_str()).collect::<Vec<_>>(), ["2"]);
        let replaced = fixture.image("b", "3", b"other").await.digest;
        fixture.image("b", "3", b"layer").await;
        let digests = registry.digest_rows(name("b"), String::new()).await.unwrap();
        assert!(digests.len() == 2 && digests.iter().all(|row| row.is_reachable == (row.digest != replaced)));

        let rows = async |scan: &FileScan| registry.file_rows(&name("a/files"), scan).await.unwrap();
        let files =
            async |scan: &FileScan| rows(scan).await.into_iter().map(|row| row.name).collect::<Vec<_>>();
        assert_eq!(files(&FileScan::new("p/", None)).await, ["p/1", "p/ö"]);
        assert_eq!(files(&FileScan::new("", Some("q".into()))).await, ["q/1"]);
        let mut scan = FileScan::new("", None);
        scan.continue_after(&rows(&scan).await[0]);
        assert_eq!(files(&scan).await, ["p/ö", "p0", "q/1"]);
        scan.skip("p/");
        assert_eq!(files(&scan).await, ["p0", "q/1"]);
    }
}
