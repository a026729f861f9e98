//! Tests of checking passwords.

use std::time::Duration;

use futures::future::join_all;

use super::*;
use crate::accounts::{AccountsFile, AccountsFileError};

struct Fixture {
    file: AccountsFile,
    logins: Logins,
    _directory: tempfile::TempDir,
}

impl Fixture {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("users");
        let file = AccountsFile::new(&path);
        put(&file, "alice", "secret", &["ops"]);
        Self { file, logins: Logins::open(path).unwrap(), _directory: directory }
    }
}

fn put(file: &AccountsFile, name: &str, password: &str, groups: &[&str]) {
    let hash = HashedPassword::of(password, Scheme::Argon2id).unwrap();
    let groups = groups.iter().map(|group| group.parse().unwrap()).collect();
    let account = Account { name: name.parse().unwrap(), hash, groups };
    let put = |accounts: &mut Accounts| {
        accounts.put(account);
        Ok::<_, AccountsFileError>(())
    };
    file.update(put).unwrap();
}

#[tokio::test]
async fn a_right_password_is_hashed_once_and_a_wrong_one_too() {
    let Fixture { logins, .. } = Fixture::new();
    assert_eq!(logins.check("alice", "secret").await.unwrap().unwrap().account.groups.len(), 1);
    assert!(logins.check("alice", "wrong").await.unwrap().is_none());
    logins.hashing.close(); // nothing is hashed from now on
    assert!(logins.check("alice", "secret").await.unwrap().is_some());
    assert!(logins.check("alice", "wrong").await.unwrap().is_none());
    assert_eq!(logins.check("alice", "new").await, Err(TooBusy));
}

#[tokio::test]
async fn a_changed_or_removed_account_is_so_at_once() {
    let Fixture { file, logins, _directory } = Fixture::new();
    let old = logins.check("alice", "secret").await.unwrap().unwrap();
    put(&file, "alice", "changed", &[]);
    logins.reload_if_changed();
    assert!(logins.check("alice", "secret").await.unwrap().is_none());
    let new = logins.check("alice", "changed").await.unwrap().unwrap();
    assert_ne!(old.stamp(), new.stamp());
    let alice = "alice".parse().unwrap();
    file.update::<_, AccountsFileError>(|accounts| Ok(accounts.remove(&alice))).unwrap();
    logins.reload_if_changed();
    assert!(logins.check("alice", "changed").await.unwrap().is_none());
    assert!(logins.find("alice").is_none());
}

#[tokio::test]
async fn an_unknown_user_takes_as_long_as_a_wrong_password() {
    let Fixture { logins, .. } = Fixture::new();
    let mut spent = [Duration::MAX; 2];
    for round in 0..5 {
        for (name, spent) in ["alice", "nobody"].into_iter().zip(&mut spent) {
            let begin = Instant::now();
            assert!(logins.check(name, &format!("guess {round}")).await.unwrap().is_none());
            *spent = begin.elapsed().min(*spent);
        }
    }
    let [known, unknown] = spent;
    assert!(unknown * 3 > known && known * 3 > unknown, "{known:?} for a known user, {unknown:?} for none");
}

#[tokio::test]
async fn a_flood_of_guesses_is_bounded_and_leaves_those_alone_who_are_known() {
    let Fixture { logins, .. } = Fixture::new();
    logins.check("alice", "secret").await.unwrap().unwrap();
    let permits = u32::try_from(logins.hashing.available_permits()).unwrap();
    let _all = logins.hashing.acquire_many(permits).await.unwrap();
    let guesses: Vec<String> = (0..WAITING_MAX).map(|guess| guess.to_string()).collect();
    let flood = join_all(guesses.iter().map(|guess| logins.check("mallory", guess)));
    let others = async {
        assert_eq!(logins.check("mallory", "one too many").await, Err(TooBusy));
        assert!(logins.check("alice", "secret").await.unwrap().is_some());
    };
    tokio::select! {
        biased;
        _ = flood => panic!("nothing can be hashed"),
        () = others => {}
    }
    assert_eq!(logins.waiting.load(Ordering::Relaxed), 0, "a caller that left still waits");
}

#[tokio::test]
async fn a_file_of_nobody_lets_nobody_in() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("users");
    std::fs::write(&path, "# nobody yet\n").unwrap();
    let logins = Logins::open(path).unwrap();
    assert!(logins.check("alice", "secret").await.unwrap().is_none());
    assert!(logins.check("", "").await.unwrap().is_none());
}
