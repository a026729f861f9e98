//! Modes, concurrent writers, and what crashes and failures leave behind.

use super::*;

fn names(directory: &Path) -> Vec<OsString> {
    fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().file_name()).collect()
}

#[test]
fn what_a_crash_left_is_removed_and_passes_on_neither_content_nor_mode() {
    let directory = tempfile::tempdir().unwrap();
    let (path, left) = (directory.path().join("key"), directory.path().join(".key.tmp"));
    fs::write(&left, "half of a long text").unwrap();
    let by_umask = fs::metadata(&left).unwrap().mode() & 0o644;
    for (readers, mode) in
        [(Readers::Owner, 0o600), (Readers::Everybody, 0o644), (Readers::ByUmask, by_umask)]
    {
        fs::write(&left, "half of a long text").unwrap();
        replace(&path, b"whole", readers).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"whole");
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, mode);
        assert_eq!(names(directory.path()), ["key"]);
    }
}

#[test]
fn a_link_in_place_of_the_temporary_file_is_not_followed() {
    let directory = tempfile::tempdir().unwrap();
    std::os::unix::fs::symlink("other", directory.path().join(".key.tmp")).unwrap();
    replace(&directory.path().join("key"), b"secret", Readers::Owner).unwrap();
    assert_eq!(names(directory.path()), ["key"]);
}

#[test]
fn a_failure_leaves_no_temporary_file() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("taken");
    fs::create_dir(&path).unwrap();
    assert_eq!(replace(&path, b"", Readers::Owner).unwrap_err().kind(), ErrorKind::IsADirectory);
    assert_eq!(names(directory.path()), ["taken"]);
}

#[test]
fn readers_see_one_whole_content_while_many_write() {
    let directory = tempfile::tempdir().unwrap();
    let path = &directory.path().join("shared");
    let content = |writer: u8| vec![writer; 1000 * usize::from(writer)];
    std::thread::scope(|scope| {
        for writer in 1..=8 {
            scope.spawn(move || {
                for _ in 0..100 {
                    ReplaceOptions::new(Readers::Owner).unsynced().replace(path, &content(writer)).unwrap();
                    let read = fs::read(path).unwrap();
                    assert_eq!(read, content(read[0]));
                }
            });
        }
    });
    assert_eq!(names(directory.path()), ["shared"]);
}
