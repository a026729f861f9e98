//! Tests of deleting large repositories.

use gossamer_events::Action;
use gossamer_oci::Digest;

use crate::catalog::Change;
use crate::files::tests::{at_once, tag};
use crate::testing::{Fixture, author, name};
use crate::{Error, Page, Quota};

/// More files than a slice has.
fn many() -> Vec<String> {
    (0..300).map(|number| number.to_string()).collect()
}

fn rows(fixture: &Fixture, table: &str) -> i64 {
    fixture.database().integer(&format!("SELECT count(*) FROM {table}")).unwrap()
}

#[tokio::test]
async fn a_large_repository_is_gone_at_once_and_what_is_pushed_to_its_name_stays() {
    let quota = Quota { below: None, bytes: None, manifests: None, tags: Some(300) };
    let fixture = Fixture::with(|config| config.quotas = vec![quota]).await;
    fixture.store_files("r", &many(), "old").await;
    fixture.registry.delete_repository(&name("r"), author()).await.unwrap();
    assert_eq!(rows(&fixture, "tags"), 300, "the rows are left to the slices");
    fixture.registry.until_deferred().await;

    let (registry, old) = (&fixture.registry, Digest::sha256(b"old"));
    assert!(registry.repositories(&Page::default()).await.unwrap().items.is_empty());
    assert!(matches!(registry.manifest(&name("r"), &tag("7").into()).await, Err(Error::ManifestUnknown(_))));
    assert!(matches!(registry.blob(&name("r"), &old).await, Err(Error::BlobUnknown(_))));
    assert!(registry.mount_candidates(&old).await.unwrap().is_empty());
    assert!(fixture.names("r").await.is_empty());

    // The quota is free again, and the same file is new again.
    fixture.store_files("r", &["7"], "old").await;
    assert_eq!(registry.inner.catalog.apply(Change::RemoveDeleted).await.unwrap().count, 1);
    fixture.store_files("r", &["8"], "new").await;
    let actions: Vec<_> = fixture.events().await[300..].iter().map(|event| event.action).collect();
    assert_eq!(actions, [Action::RepositoryDelete, Action::ManifestPut, Action::ManifestPut]);

    let fixture = fixture.reopen_with(at_once).await;
    fixture.registry.finish_deferred().await.unwrap();
    let left =
        ["repositories", "tags", "manifests", "files", "blob_links"].map(|table| rows(&fixture, table));
    assert_eq!(left, [1, 2, 2, 2, 3]);
    assert!(fixture.registry.collect(false).await.unwrap().removals.is_empty());
    assert_eq!(fixture.names("r").await, ["7", "8"]);
    fixture.registry.blob(&name("r"), &old).await.unwrap();
}

#[tokio::test]
async fn several_large_repositories_are_deleted_and_the_next_collection_frees_their_blobs() {
    let fixture = Fixture::with(at_once).await;
    for repository in ["a", "b", "c"] {
        fixture.store_files(repository, &many(), repository).await;
    }
    fixture.store_files("small", &["x"], "small").await;
    let delete =
        async |repository| fixture.registry.delete_repository(&name(repository), author()).await.unwrap();
    futures::future::join_all(["a", "small", "b", "c"].map(delete)).await;
    tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    assert_eq!(fixture.registry.collect(false).await.unwrap().blobs, 5);
    assert_eq!((rows(&fixture, "repositories"), fixture.files("blobs")), (0, 0));
}
