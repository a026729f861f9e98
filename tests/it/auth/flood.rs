//! What hundreds of wrong passwords at once cost the other users and the core.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use futures::future::join_all;
use reqwest::{Client, StatusCode};
use serde_json::json;

use super::stage::{Stage, basic};
use crate::resources::user;

/// More than may wait to be hashed, and fewer than the 320 that get the owner a 429 at the same address.
const GUESSES: usize = 300;

#[tokio::test(flavor = "multi_thread")]
async fn a_flood_of_logins_does_not_starve_other_users() {
    let stage = Stage::quiet();
    let users = [user("alice", "correct horse", &["dev"]), user("bob", "bob secret", &["dev"])];
    let core = stage.start("").with(&json!({ "users": users }));
    let (here, elsewhere) =
        (&core.client, &Client::builder().local_address(IpAddr::from([127, 0, 0, 2])).build().unwrap());
    let log_in = async |client: &Client, user: (&str, &str)| {
        client.get(core.url("/v2/")).header("authorization", basic(user)).send().await.unwrap().status()
    };
    let (alice, bob) = (("alice", "correct horse"), ("bob", "bob secret"));
    for user in [alice, bob] {
        assert_eq!(log_in(here, user).await, StatusCode::OK);
    }
    let before = core.usage().resident_mib;

    // The first flood fills the queue of hashes, unless its fifth guess fails early. The second always meets the throttle.
    for round in ["first", "second"] {
        let guess = async |number| log_in(here, ("alice", &format!("{round} guess {number}"))).await;
        let others = async {
            let mut slowest = Duration::ZERO;
            for _ in 0..20 {
                let begin = Instant::now();
                assert_eq!(log_in(here, bob).await, StatusCode::OK);
                assert_eq!(log_in(elsewhere, alice).await, StatusCode::OK);
                assert_eq!(core.get("/livez").await.status(), StatusCode::OK);
                slowest = slowest.max(begin.elapsed());
            }
            slowest
        };
        // At the guesser's address the owner waits among the guesses, or a quick answer would reveal the password.
        let owner = async {
            for _ in 0..20 {
                assert_eq!(log_in(here, alice).await, StatusCode::OK);
            }
        };
        let (answers, slowest, ()) = tokio::join!(join_all((0..GUESSES).map(guess)), others, owner);
        let of = |status| answers.iter().filter(|answer| **answer == status).count();
        let (wrong, busy) = (of(StatusCode::UNAUTHORIZED), of(StatusCode::TOO_MANY_REQUESTS));
        assert_eq!(wrong + busy, GUESSES, "{answers:?}");
        assert!(busy > 0, "no login of the {round} flood was rejected as busy");
        assert!(slowest < Duration::from_secs(5), "a known user waited for {slowest:?} in the {round} flood");
    }
    let kept = core.usage().resident_mib - before;
    assert!(kept < 80.0, "the core keeps {kept} MiB more than before");
}
