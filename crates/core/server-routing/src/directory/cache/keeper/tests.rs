//! Nothing waits for a disk that hangs.

use std::fs;
use std::process::Command;

use gossamer_oci::Digest;

use super::super::tests::{cache, kept};
use super::*;

#[tokio::test]
async fn while_a_write_hangs_nobody_waits_and_the_latest_is_written_next() {
    let directory = tempfile::tempdir().unwrap();
    let name = |kept: &Kept| Digest::sha256(&kept.announcement.encode()).hex();
    // The cache first reads the file that it is to write. With a pipe, that blocks until it is opened for writing.
    let pipe = directory.path().join(name(&kept("yum")));
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());

    let writer = Writer::new(cache(directory.path()));
    writer.keep(vec![kept("yum")]);
    tokio::task::yield_now().await; // it is being written
    writer.keep(vec![kept("static")]);
    writer.keep(vec![kept("pypi")]);

    spawn_blocking(move || fs::write(pipe, "")).await.unwrap().unwrap();
    let names = || fs::read_dir(directory.path()).unwrap().map(|entry| entry.unwrap().file_name());
    let written = async {
        while !names().eq([name(&kept("pypi")).as_str()]) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(Duration::from_secs(20), written).await.unwrap();
    writer.close().await;
    assert_eq!(cache(directory.path()).load().unwrap(), [kept("pypi")]);
}
