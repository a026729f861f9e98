//! Tests of the reads for a search, with real stores.

use gossamer_oci::Digest;

use super::*;
use crate::testing::{Fixture, name};

#[tokio::test(flavor = "multi_thread")]
async fn changes_are_found_without_their_events_and_after_going_back_in_time() {
    let fixture = Fixture::new().await;
    fixture.store_files("one", &["a"], "x").await;
    let before = fixture.registry.changes(None, false).await.unwrap().position;
    let since = async |position: Position| {
        let changes = fixture.registry.changes(Some(position), false).await.unwrap();
        let listed = changes.repositories.iter().filter(|summary| summary.is_listed).count();
        (changes.scope, changes.repositories.len(), listed)
    };
    assert_eq!(since(before.clone()).await, (Scope::Changed, 0, 0));
    fixture.store_files("two", &["b"], "x").await;
    assert_eq!(since(before.clone()).await, (Scope::Changed, 1, 1));
    fixture.database().execute("DELETE FROM events").unwrap();
    assert_eq!(since(before.clone()).await, (Scope::All, 2, 2));
    assert_eq!(since(Position { head: 99, ..before.clone() }).await, (Scope::Anew, 2, 2));
    fixture.database().execute("DELETE FROM file_lists").unwrap();
    assert_eq!(since(Position { timeline: "other".into(), ..before }).await, (Scope::Anew, 2, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn entries_are_read_by_sequence_and_by_digest() {
    let fixture = Fixture::new().await;
    let registry = &fixture.registry;
    fixture.store_files("one", &["Ä/1"], "x").await;
    fixture.image("one", "latest", b"x").await;
    let entries = registry.entries_by_sequence(&name("one"), 0..u64::MAX).await.unwrap();
    assert_eq!(entries[0].file.as_ref().unwrap().package.as_deref(), Some("Ä"));
    assert_eq!(entries[1].tag.as_deref(), Some("latest"));
    assert_eq!(registry.entries_by_sequence(&name("one"), 0..entries[1].sequence).await.unwrap().len(), 1);
    for (digest, uses) in [(Digest::sha256(b"x").to_string(), 2), (entries[1].manifest.clone(), 1)] {
        let holders = registry.digests_by_prefix(digest[..13].to_owned()).await.unwrap();
        assert_eq!(holders, [(name("one"), digest.clone())]);
        assert_eq!(registry.entries_by_digest(name("one"), digest).await.unwrap().len(), uses);
    }
}
