//! Tests that the journal restarts, whatever is written in the meantime.

use std::time::{Duration, Instant};

use super::{SqliteConnection, in_background};

/// Longer than any disk takes: a limit for failing, not a time to wait.
const PATIENCE: Duration = Duration::from_secs(60);

#[test]
#[expect(clippy::disallowed_methods, reason = "a test that would run forever has to end")]
fn the_journal_restarts_while_the_writer_continues() {
    let directory = tempfile::tempdir().unwrap();
    let open = || SqliteConnection::open(&directory.path().join("test.db")).unwrap();
    let mut writer = open();
    in_background(&mut writer, open()).unwrap();
    let write = |bytes: u32| {
        writer.connection.execute("INSERT INTO pieces VALUES (zeroblob(?1))", [bytes]).unwrap();
    };
    writer.connection.execute_batch("CREATE TABLE pieces (piece BLOB)").unwrap();
    // Its header has two numbers that change each time it restarts. (SQLite, "WAL-Index Format", walformat.html)
    let salt = || std::fs::read(directory.path().join("test.db-wal")).unwrap()[16..24].to_vec();
    let first = salt();

    for _ in 0..20 {
        write(1 << 20);
    }

    let began = Instant::now();
    while salt() == first {
        assert!(began.elapsed() < PATIENCE, "the journal only grows");
        write(1);
    }
}
