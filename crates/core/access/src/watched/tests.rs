//! Tests of files that change.

use super::*;

fn text(contents: &[Vec<u8>]) -> Result<String, std::string::FromUtf8Error> {
    String::from_utf8(contents.concat())
}

#[test]
fn a_change_is_seen_and_a_bad_one_changes_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("file");
    fs::write(&path, "one").unwrap();
    let watched = Watched::open(vec![path.clone()], text).unwrap();
    assert_eq!(*watched.get(), "one");
    fs::write(&path, "three").unwrap();
    watched.reload_if_changed();
    assert_eq!(*watched.get(), "three");
    fs::write(&path, [0xff]).unwrap();
    watched.reload_if_changed();
    assert_eq!(*watched.get(), "three");
    fs::remove_file(&path).unwrap();
    watched.reload_if_changed();
    assert_eq!(*watched.get(), "three");
    fs::write(&path, "four").unwrap();
    watched.reload_if_changed();
    assert_eq!(*watched.get(), "four");
}

#[tokio::test(start_paused = true)]
async fn the_file_is_looked_at_once_a_second() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("file");
    fs::write(&path, "one").unwrap();
    let watched = Watched::open(vec![path.clone()], text).unwrap();
    fs::write(&path, "other").unwrap();
    assert_eq!(*watched.get(), "one");
    tokio::time::advance(LOOK_EVERY).await;
    assert_eq!(*watched.get(), "other");
}

#[test]
fn a_file_that_is_missing_or_wrong_at_the_start_is_an_error() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("file");
    assert!(matches!(Watched::open(vec![path.clone()], text), Err(WatchError::Read { .. })));
    fs::write(&path, [0xff]).unwrap();
    assert!(matches!(Watched::open(vec![path], text), Err(WatchError::Parse { .. })));
}
