//! Backups while collection runs, which needs the order of steps to be forced. `tests/it/backup.rs` has the rest.

use std::sync::{Arc, Once};

use gossamer_oci::Digest;

use super::{Attachments, Snapshot};
use crate::blobs::files::Files;
use crate::catalog::open_to_move;
use crate::testing::Fixture;
use crate::{Config, Progress, ProgressCallback};

/// Removes the blob and its rows once the first snapshot has been read.
fn collecting(config: &Config, digest: Digest) -> ProgressCallback {
    let (config, once) = (config.clone(), Once::new());
    Arc::new(move |Progress { done, total, .. }| {
        if done == total {
            once.call_once(|| {
                let (catalog, ..) = open_to_move(&config.catalog_file(), None, false).unwrap();
                for table in ["blob_links", "blobs"] {
                    catalog.execute(&format!("DELETE FROM {table} WHERE digest = '{digest}'")).unwrap();
                }
                Files::open(&config.directory).unwrap().remove(&digest).unwrap();
            });
        }
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_blob_that_is_collected_after_the_snapshot_is_no_damage() {
    let (fixture, backups) = (Fixture::new().await, tempfile::tempdir().unwrap());
    fixture.image("a", "v1", b"kept").await;
    let (first, second) = (fixture.blob("a", b"first").await, fixture.blob("a", b"second").await);
    let config = fixture.config();
    crate::blocking::in_place(|| {
        let verified = config.verify(&collecting(config, first)).unwrap();
        assert_eq!((verified.blobs, verified.damaged.len()), (4, 0));

        let progress = collecting(config, second);
        let report = config.back_up(backups.path(), ("core", &Attachments::new()), None, &progress).unwrap();
        assert_eq!((report.snapshot.blobs, report.damaged.len()), (2, 0));
        let verified = Snapshot::open(backups.path(), None).unwrap().verify(&progress).unwrap();
        assert_eq!((verified.manifests, verified.blobs, verified.damaged.len()), (1, 2, 0));
    });
}
