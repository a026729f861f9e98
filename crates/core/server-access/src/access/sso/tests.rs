//! Tests of what is kept of a user, and of the manual's samples.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;

use super::census::Census;
use super::*;
use crate::access::settings::Settings;

const RECHECK_SECONDS: u64 = 300;
const START: u64 = 1_800_000_000;

/// A record as 0.2.0 has stored it.
fn user(number: usize) -> SignedIn {
    let record = json!({
        "name": format!("oidc/company/{number}"), "groups": [], "stamp": number.to_string(), "claims_stamp": "",
        "id": "first", "sessions_end": 0, "confirmed": START, "kept_until": 0, "refresh_token": "old", "next_check": 0,
    });
    serde_json::from_value(record).unwrap()
}

fn census(users: &[SignedIn], now: u64) -> Census {
    let mut census = Census::default();
    for user in users.iter().filter(|user| !user.is_suspended()) {
        census.add(user, RECHECK_SECONDS, now);
    }
    census
}

/// Rechecks the users whose answer is known, and returns the numbers of those who are suspended.
fn recheck(users: &mut [SignedIn], round: u64, is_confirmed: impl Fn(usize) -> Option<bool>) -> Vec<usize> {
    let now = START + round * RECHECK_SECONDS;
    let is_working = census(users, now).is_provider_working();
    for (number, user) in users.iter_mut().enumerate() {
        match is_confirmed(number) {
            Some(true) => {
                user.confirmed = now;
                user.failure = None;
            }
            Some(false) => drop(user.note_failure("500".to_owned(), is_working)),
            None => {}
        }
    }
    (0..users.len()).filter(|number| users[*number].is_suspended()).collect()
}

#[test]
fn users_who_fail_among_as_many_others_are_reported_and_then_suspended() {
    let mut users: Vec<_> = (0..4).map(user).collect();
    for round in 1..5 {
        assert!(recheck(&mut users, round, |number| Some(number >= 2)).is_empty());
        let problems = census(&users, START).problems();
        assert_eq!(problems, ["the last recheck has failed for 2 of its users, such as oidc/company/0: 500"]);
    }
    assert_eq!(recheck(&mut users, 5, |number| Some(number >= 2)), [0, 1]);
    assert!(census(&users, START).problems().is_empty());
    // An outage does not bring them back.
    assert_eq!(recheck(&mut users, 6, |_| Some(false)), [0, 1]);
}

#[test]
fn an_outage_for_most_users_suspends_nobody() {
    let mut random = StdRng::seed_from_u64(50);
    for _ in 0..200 {
        let count = random.random_range(1..12_usize);
        let spared = random.random_range(0..count.div_ceil(2));
        let outage = 3..random.random_range(4..30_u64);
        let mut users: Vec<_> = (0..count).map(user).collect();
        for round in 1..32 {
            let suspended =
                recheck(&mut users, round, |number| Some(number < spared || !outage.contains(&round)));
            assert!(suspended.is_empty(), "{count} users, {spared} spared, {outage:?}");
        }
    }
}

#[test]
fn confirmations_from_before_an_outage_suspend_nobody() {
    let mut users: Vec<_> = (0..9).map(user).collect();
    for round in 0..20 {
        // The questions about all others hang.
        assert!(recheck(&mut users, round, |number| (number == 0).then_some(false)).is_empty());
    }
}

#[test]
fn a_sign_in_without_a_refresh_token_keeps_that_of_the_same_person() {
    for (given, earlier, expected) in [(None, 1, Some("old")), (Some("new"), 1, Some("new")), (None, 2, None)]
    {
        let mut fresh = SignedIn { id: None, refresh_token: given.map(str::to_owned), ..user(1) };
        fresh.inherit(user(earlier), false);
        assert_eq!(fresh.refresh_token.as_deref(), expected);
        assert_eq!(fresh.id, None);
        assert_eq!(census(&[fresh], START).problems().is_empty(), expected.is_some());
    }
}

#[tokio::test]
async fn each_sample_of_the_manual_asks_its_provider_for_what_that_accepts() {
    #[derive(Deserialize)]
    struct Sample {
        access: Settings,
    }
    let directory = tempfile::tempdir().unwrap();
    let secret = directory.path().join("sso.secret");
    std::fs::write(&secret, "secret").unwrap();
    let manual = include_str!("../../../../../../docs/operating/single-sign-on.md")
        .replace("sso.secret", secret.to_str().unwrap());
    let mut asked = Vec::new();
    for block in manual.split("```").filter_map(|block| block.strip_prefix("toml")) {
        let Sample { access } = toml::from_str(block).unwrap();
        let rules = Rules::new(crate::testing::evaluator::policies().await, &access, false).unwrap();
        assert!(rules.mistakes.is_empty(), "{:?}", rules.mistakes);
        let config = &rules.providers[0].config;
        assert_eq!(config.recheck_seconds(), Some(RECHECK_SECONDS), "{block}");
        asked.push(json!([config.scopes.join(" "), config.parameters()]));
    }
    let dex = json!(["openid profile groups offline_access", { "prompt": "consent" }]);
    let keycloak = json!(["openid profile offline_access", { "prompt": "consent" }]);
    let google = json!(["openid email", { "access_type": "offline", "prompt": "consent" }]);
    let entra = json!(["openid profile offline_access", {}]);
    assert_eq!(asked, [dex, keycloak, google, entra]);
}
