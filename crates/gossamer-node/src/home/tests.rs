//! A directory serves one process at a time and counts its generations.

use gossamer_wire::Generation;

use super::{Home, HomeError, last_generation, token};

#[test]
fn each_start_is_a_new_generation() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data");
    for life in 1..4 {
        let home = Home::at(&data).unwrap();
        assert_eq!(home.generation(), Generation::new(life));
        assert_eq!(last_generation(&data).unwrap(), home.generation());
    }
}

#[test]
fn two_processes_cannot_share_a_directory() {
    let directory = tempfile::tempdir().unwrap();
    let first = Home::at(directory.path()).unwrap();
    assert!(matches!(Home::at(directory.path()), Err(HomeError::InUse(_))));
    drop(first);
    Home::at(directory.path()).unwrap();
}

#[test]
fn a_token_file_that_is_gone_or_blank_is_no_error() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("token");
    assert!(token(None, Some(&file)).unwrap().is_none());
    std::fs::write(&file, "\u{feff}\r\n").unwrap();
    assert!(token(None, Some(&file)).unwrap().is_none());
}
