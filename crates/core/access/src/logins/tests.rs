//! Tests of checking passwords.

use std::time::Duration;

use futures::future::join_all;

use super::*;

/// A registry with the one user `alice`.
struct Fixture {
    logins: Logins,
    alice: Arc<Account>,
}

impl Fixture {
    fn new() -> Self {
        Self { logins: Logins::default(), alice: alice("secret") }
    }

    async fn check(&self, name: &str, password: &str) -> Result<Option<KnownUser>, TooBusy> {
        let known = (name == "alice").then(|| KnownUser { account: Arc::clone(&self.alice) });
        self.logins.check(name, known, &Logins::stand_in([&self.alice].into_iter()).unwrap(), password).await
    }
}

fn alice(password: &str) -> Arc<Account> {
    let hash = HashedPassword::of(password, Scheme::Argon2id).unwrap();
    Arc::new(Account { name: "alice".parse().unwrap(), hash, groups: vec!["ops".parse().unwrap()] })
}

#[tokio::test]
async fn a_right_password_is_hashed_once_and_a_wrong_one_too() {
    let fixture = Fixture::new();
    assert_eq!(fixture.check("alice", "secret").await.unwrap().unwrap().account.groups.len(), 1);
    assert!(fixture.check("alice", "wrong").await.unwrap().is_none());
    fixture.logins.hashing.close(); // nothing is hashed from now on
    assert!(fixture.check("alice", "secret").await.unwrap().is_some());
    assert!(fixture.check("alice", "wrong").await.unwrap().is_none());
    assert_eq!(fixture.check("alice", "new").await, Err(TooBusy));
}

#[tokio::test]
async fn a_changed_password_counts_at_once() {
    let mut fixture = Fixture::new();
    let old = fixture.check("alice", "secret").await.unwrap().unwrap();
    fixture.alice = alice("changed");
    assert!(fixture.check("alice", "secret").await.unwrap().is_none());
    let new = fixture.check("alice", "changed").await.unwrap().unwrap();
    assert_ne!(old.stamp(), new.stamp());
}

#[tokio::test]
async fn an_unknown_user_takes_as_long_as_a_wrong_password() {
    let fixture = Fixture::new();
    let mut spent = [Duration::MAX; 2];
    for round in 0..5 {
        for (name, spent) in ["alice", "nobody"].into_iter().zip(&mut spent) {
            let begin = Instant::now();
            assert!(fixture.check(name, &format!("guess {round}")).await.unwrap().is_none());
            *spent = begin.elapsed().min(*spent);
        }
    }
    let [known, unknown] = spent;
    assert!(unknown * 3 > known && known * 3 > unknown, "{known:?} for a known user, {unknown:?} for none");
}

#[tokio::test]
async fn a_flood_of_guesses_is_bounded_and_leaves_those_alone_who_are_known() {
    let fixture = Fixture::new();
    fixture.check("alice", "secret").await.unwrap().unwrap();
    let permits = u32::try_from(fixture.logins.hashing.available_permits()).unwrap();
    let _all = fixture.logins.hashing.acquire_many(permits).await.unwrap();
    let guesses: Vec<String> = (0..WAITING_MAX).map(|guess| guess.to_string()).collect();
    let flood = join_all(guesses.iter().map(|guess| fixture.check("mallory", guess)));
    let others = async {
        assert_eq!(fixture.check("mallory", "one too many").await, Err(TooBusy));
        assert!(fixture.check("alice", "secret").await.unwrap().is_some());
    };
    tokio::select! {
        biased;
        _ = flood => panic!("nothing can be hashed"),
        () = others => {}
    }
    assert_eq!(fixture.logins.waiting.load(Ordering::Relaxed), 0, "a caller that left still waits");
}

#[tokio::test]
async fn the_password_of_the_stand_in_lets_no_unknown_user_in() {
    assert!(Fixture::new().check("nobody", "secret").await.unwrap().is_none());
}
