//! Each migration runs once, all of them or none, and never on newer tables.

use super::*;

const CREATE: Migration = Migration::Sql("CREATE TABLE IF NOT EXISTS t (n INTEGER)");
const DOUBLE: Migration = Migration::Code(|tables| tables.execute_batch("UPDATE t SET n = n * 2"));
const HISTORY: &[Migration] = &[CREATE, DOUBLE, Migration::Sql("UPDATE t SET n = n + 1"), DOUBLE];

fn unversioned() -> Connection {
    let connection = Connection::open_in_memory().unwrap();
    connection.execute_batch("CREATE TABLE t (n INTEGER); INSERT INTO t VALUES (5)").unwrap();
    connection
}

fn value(connection: &Connection) -> i64 {
    connection.query_row("SELECT n FROM t", [], |row| row.get(0)).unwrap()
}

#[test]
fn the_result_is_the_same_whichever_releases_were_skipped() {
    for installed in 0..16 {
        let connection = unversioned();
        for version in (1..=4).filter(|version| installed >> (version - 1) & 1 == 1).chain([4]) {
            Schema::new("notes", &HISTORY[..version]).migrate(&connection).unwrap();
        }
        assert_eq!(value(&connection), 22, "{installed:04b}");
    }
}

#[test]
fn a_failed_migration_takes_the_earlier_ones_back() {
    let connection = unversioned();
    Schema::new("notes", &[CREATE, DOUBLE, Migration::Sql("nonsense")]).migrate(&connection).unwrap_err();
    assert_eq!(value(&connection), 5);
    Schema::new("notes", HISTORY).migrate(&connection).unwrap();
    assert_eq!(value(&connection), 22);
}

#[test]
fn a_newer_schema_is_refused_and_others_are_not_affected() {
    let connection = unversioned();
    Schema::new("notes", HISTORY).migrate(&connection).unwrap();
    let refusal = Schema::new("notes", &[CREATE]).migrate(&connection).unwrap_err().to_string();
    assert!(refusal.starts_with("the schema notes has format version 4, but"), "{refusal}");
    Schema::new("other", &[DOUBLE]).migrate(&connection).unwrap();
    assert_eq!(value(&connection), 44);
}
