//! Tests of the accounts file.

use std::os::unix::fs::PermissionsExt as _;

use super::*;
use crate::password::Scheme;

const BCRYPT: &str = "$2y$05$OuaFdqjtTRyGb2o8sTLa1.xLZ8vTsFNG8s0cx7bQ9iGhlNxuQWWOu";

fn account(name: &str, groups: &[&str]) -> Account {
    let groups = groups.iter().map(|group| group.parse().unwrap()).collect();
    Account { name: name.parse().unwrap(), hash: BCRYPT.parse().unwrap(), groups }
}

fn put(file: &AccountsFile, account: Account) {
    let put = |accounts: &mut Accounts| {
        accounts.put(account);
        Ok::<_, AccountsFileError>(())
    };
    file.update(put).unwrap();
}

#[test]
fn a_file_reads_as_it_is_written() {
    let text = format!("# people\nalice:{BCRYPT}\nbob@example.org:{BCRYPT}:ops,team-a\n");
    let accounts = Accounts::parse(text.as_bytes()).unwrap();
    assert_eq!(accounts.to_string(), text);
    assert_eq!(accounts.get("bob@example.org").unwrap().groups.len(), 2);
    assert!(accounts.get("carol").is_none());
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
        let error = Accounts::parse(text.as_bytes()).unwrap_err();
        assert_eq!(error, InvalidAccounts { line: 3, reason }, "{line}");
        assert!(!error.to_string().contains(&BCRYPT[7..]), "{error}");
    }
    assert_eq!(Accounts::parse(&[0xff]).unwrap_err().reason, Reason::Encoding);
}

#[test]
fn accounts_come_change_and_go_and_nobody_else_reads_the_file() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("users");
    let file = AccountsFile::new(&path);
    put(&file, account("alice", &[]));
    put(&file, account("bob", &["ops"]));
    put(&file, account("alice", &["dev"]));
    let names: Vec<_> = file.read().unwrap().iter().map(|account| account.name.to_string()).collect();
    assert_eq!(names, ["alice", "bob"]);
    assert_eq!(file.read().unwrap().get("alice").unwrap().groups.len(), 1);
    assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    let bob = "bob".parse().unwrap();
    assert!(file.update::<_, AccountsFileError>(|accounts| Ok(accounts.remove(&bob))).unwrap());
    assert!(!file.update::<_, AccountsFileError>(|accounts| Ok(accounts.remove(&bob))).unwrap());
}

#[test]
fn changes_at_once_lose_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let file = AccountsFile::new(directory.path().join("users"));
    std::thread::scope(|scope| {
        for number in 0..8 {
            let file = &file;
            scope.spawn(move || {
                let account = account(&format!("user{number}"), &[]);
                put(file, account);
            });
        }
    });
    assert_eq!(file.read().unwrap().iter().count(), 8);
}

#[test]
fn a_file_of_a_stranger_program_can_be_used() {
    let hash = HashedPassword::of("secret", Scheme::Bcrypt).unwrap();
    let text = format!("alice:{}\r\n", hash.as_str());
    let accounts = Accounts::parse(text.as_bytes()).unwrap();
    assert!(accounts.get("alice").unwrap().hash.is_of("secret"));
}
