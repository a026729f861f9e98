//! The schedule of collections.

use super::*;

/// Whether a core that starts with this directory collects.
async fn collects(directory: &tempfile::TempDir, pause: Duration) -> bool {
    let registry = gossamer_registry::Config::new(directory.path()).open().await.unwrap();
    let collected = take_turn(&registry, "core", pause, &CancellationToken::new()).await.unwrap();
    registry.close().await;
    collected
}

#[tokio::test]
async fn a_restart_does_not_postpone_the_next_collection() {
    let directory = tempfile::tempdir().unwrap();
    let day = Duration::from_secs(24 * 60 * 60);
    assert!(collects(&directory, Duration::ZERO).await);
    assert!(collects(&directory, day).await, "the last lease has expired");
    assert!(!collects(&directory, day).await);
}

#[tokio::test]
async fn an_interrupted_collection_is_due_again_at_once() {
    let directory = tempfile::tempdir().unwrap();
    let registry = gossamer_registry::Config::new(directory.path()).open().await.unwrap();
    let closing = CancellationToken::new();
    let day = Duration::from_secs(24 * 60 * 60);
    closing.cancel();
    assert!(!take_turn(&registry, "core", day, &closing).await.unwrap());
    registry.close().await;
    drop(registry);
    assert!(collects(&directory, day).await);
}
