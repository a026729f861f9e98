//! Tests of files of accounts.

use super::*;
use crate::password::Scheme;

const BCRYPT: &str = "$2y$05$OuaFdqjtTRyGb2o8sTLa1.xLZ8vTsFNG8s0cx7bQ9iGhlNxuQWWOu";

#[test]
fn each_line_is_an_account_with_its_groups() {
    let accounts =
        parse(&format!("# people\nalice:{BCRYPT}\nbob@example.org:{BCRYPT}:ops,team-a\n")).unwrap();
    let read: Vec<_> = accounts.iter().map(|account| (account.name.as_str(), account.groups.len())).collect();
    assert_eq!(read, [("alice", 0), ("bob@example.org", 2)]);
}

#[test]
fn a_bad_line_is_named_and_not_shown() {
    let cases = [
        ("alice".to_owned(), Reason::NoColon),
        (":x".to_owned(), Reason::Name(InvalidName)),
        (format!("al ice:{BCRYPT}"), Reason::Name(InvalidName)),
        (format!("alice:{BCRYPT}:a b"), Reason::Name(InvalidName)),
        ("alice:plain".to_owned(), Reason::Hash(InvalidHash::Scheme)),
        (format!("bob:{BCRYPT}"), Reason::Repeated),
    ];
    for (line, reason) in cases {
        let text = format!("bob:{BCRYPT}\n\n{line}\n");
        let error = parse(&text).unwrap_err();
        assert_eq!(error, InvalidAccounts { line: 3, reason }, "{line}");
        assert!(!error.to_string().contains(&BCRYPT[7..]), "{error}");
    }
}

#[test]
fn a_file_of_a_stranger_program_can_be_used() {
    let hash = HashedPassword::of("secret", Scheme::Bcrypt).unwrap();
    assert!(parse(&format!("alice:{}\r\n", hash.as_str())).unwrap()[0].hash.is_of("secret"));
}
