//! Compares access tokens with the rules that say the same.

use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use serde_json::json;

use super::*;
use crate::access::settings::Settings;
use crate::access::{Delegation, Principal};

const PATTERNS: [&str; 7] = ["**", "*", "a/**", "a/*", "a**", "artifacts/p/a/**", "artifacts/*/b/**"];
const RIGHTS: [&str; 7] = ["pull", "push", "create", "update", "delete", "administer", "*"];
const NAMES: [&str; 7] =
    ["a", "ab/c", "a/b", "a/b/c", "artifacts/p/a", "artifacts/p/a/files", "artifacts/p/b"];

fn with_token(owner: &Principal, repositories: &[String], rights: &[String]) -> Principal {
    owner.clone().restricted_to(Some(Restrictions::new("1", repositories, rights))).unwrap()
}

#[tokio::test]
async fn a_token_allows_what_both_its_owner_and_a_rule_with_its_scope_may_do() {
    let mut random = StdRng::seed_from_u64(7);
    let mut some = |all: &[&str]| [(); 2].map(|()| (*all.choose(&mut random).unwrap()).to_owned());
    let scopes: Vec<_> = (0..8).map(|_| (some(&PATTERNS), some(&RIGHTS))).collect();
    let robot = |number: usize| format!("robot/{number}").parse::<Principal>().unwrap();
    let rule = |(number, (repositories, rights)): (usize, &(_, _))| json!({ "principals": [robot(number).name()], "repositories": repositories, "actions": rights });
    let rules = serde_json::from_value(scopes.iter().enumerate().map(rule).collect()).unwrap();
    let access = crate::testing::access_by(rules).await;
    let names = NAMES.map(|name| name.parse().unwrap());
    let tag = "1".parse().unwrap();
    let places = names.iter().flat_map(|name| [(Some(name), None), (Some(name), Some(&tag))]);
    let actions = [Action::Pull, Action::Push, Action::Create, Action::Update, Action::Delete];
    let asked = places.flat_map(|place| actions.map(|action| (action, place)));
    for (action, (repository, tag)) in asked.chain([(Action::Administer, (None, None))]) {
        let may = async |who: &Principal| {
            access.answer(who, Question { tag, ..Question::of(who, action, repository) }).await
        };
        for (number, (repositories, rights)) in scopes.iter().enumerate() {
            for owner in [Principal::Admin, robot(0), robot(1)] {
                let token = with_token(&owner, repositories, rights);
                let expected = may(&owner).await && may(&robot(number)).await;
                assert_eq!(may(&token).await, expected, "{token:?} {action:?} {repository:?} {tag:?}");
                assert_eq!(token.holder(), token);
            }
        }
    }
}

#[tokio::test]
async fn a_delegation_keeps_what_restricts_an_access_token() {
    let access = crate::testing::access(&Settings::default()).await;
    let token = with_token(&Principal::Admin, &["artifacts/p/a/**".into()], &["pull".into()]);
    let delegation =
        Delegation::new(&token, "artifacts/p/a".parse().unwrap()).with_client("[::1]:0".parse().ok());
    let text = delegation.encode(&access);
    assert!(text.contains("&token=right%3Apull&"), "{text}");
    assert_eq!(Delegation::decode(&access, text.as_bytes()), Some(delegation));
}

#[tokio::test]
async fn a_delegation_with_an_access_token_has_the_released_text() {
    let released = "repository=artifacts%2Fp%2Fa&purpose=other&token=id%3A1\
                    &token=right%3Apull&token=right%3Acreate&token=in%3Aartifacts%2Fp%2Fa%2F**&user=admin";
    let access = crate::testing::access(&Settings::default()).await;
    let token =
        with_token(&Principal::Admin, &["artifacts/p/a/**".into()], &["pull".into(), "create".into()]);
    let delegation = Delegation::new(&token, "artifacts/p/a".parse().unwrap());
    assert_eq!(delegation.encode(&access), released);
    assert_eq!(Delegation::decode(&access, released.as_bytes()), Some(delegation));
}

#[test]
fn every_right_is_read_back_from_its_entry() {
    for right in RIGHTS.into_iter().chain(["list", "deploy", "observe"]) {
        let entries = ["id:1".to_owned(), format!("right:{right}"), "in:a/**".to_owned(), "in:b".to_owned()];
        assert_eq!(Restrictions::from_entries(&entries).unwrap().entries(), entries);
    }
    assert_eq!(Restrictions::from_entries(&[]), None);
}

#[test]
fn what_a_core_does_not_know_never_widens_a_token() {
    let repository = "a".parse().unwrap();
    for (entries, may_push) in [
        ("id:1 right:push in:a", true),
        ("id:1 right:push right:unknown in:a", true),
        ("id:1 right:unknown in:a", false),
        ("id:1 right:push in:a tag:v1", false),
        ("id:1 right:push", false),
        ("unknown", false),
    ] {
        let read = Restrictions::from_entries(&Vec::from_iter(entries.split(' ').map(str::to_owned)));
        // This is what the next core reads.
        let passed_on = Restrictions::from_entries(&read.as_ref().unwrap().entries());
        for restrictions in [read, passed_on] {
            let token = Principal::Admin.restricted_to(restrictions).unwrap();
            assert_eq!(token.is_in_scope(Action::Push, Some(&repository)), may_push, "{entries}");
            assert_eq!(token.holder(), token, "{entries}");
        }
    }
}

#[tokio::test]
async fn every_kind_of_token_pulls_what_visitors_may_and_gains_nothing_else() {
    let rules = json!([
        { "principals": ["robot/ci"], "repositories": ["**"], "actions": ["*"] },
        { "principals": ["anonymous"], "repositories": ["artifacts/p/open/**"], "actions": ["pull", "push"] },
    ]);
    let rules = serde_json::from_value(rules).unwrap();
    let access = crate::testing::access_by(rules).await;
    let robot: Principal = "robot/ci".parse().unwrap();
    let access_token = with_token(&robot, &["team/**".into()], &["pull".into(), "push".into()]);
    let scopes = gossamer_access::scope::parse(["repository:team/app:pull"].into_iter()).unwrap();
    let tokens = [
        with_token(&Principal::Admin, &[], &["observe".into()]),
        robot.scoped_to(&scopes).unwrap(),
        access_token.scoped_to(&scopes).unwrap(),
        access_token,
    ];
    for token in &tokens {
        for (name, action, expected) in [
            ("artifacts/p/open", Action::Pull, true),
            ("artifacts/p/open", Action::Push, false),
            ("artifacts/p/closed", Action::Pull, false),
        ] {
            let repository = name.parse().unwrap();
            assert_eq!(access.may(token, action, &repository).await, expected, "{token:?} {action:?} {name}");
            let part = format!("{name}/files").parse().unwrap();
            // A plugin reads a repository for requests about it, and about a group that contains it.
            for asked in [name, "artifacts/p/group"] {
                let delegation = Delegation::new(token, asked.parse().unwrap());
                let checked = delegation.check(&access, action, (&part, None)).await;
                assert_eq!(checked.is_ok(), expected, "{token:?} {action:?} {name} for {asked}");
            }
        }
    }
    let asked = ["repository:artifacts/p/open:pull,push", "repository:closed:pull"];
    let granted = access.grant(&tokens[3], gossamer_access::scope::parse(asked.into_iter()).unwrap()).await;
    assert_eq!(
        granted.iter().map(ToString::to_string).collect::<Vec<_>>(),
        ["repository:artifacts/p/open:pull"]
    );
}

#[test]
fn a_scope_that_would_not_work_is_refused() {
    let words = |text: &str| text.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
    for (repositories, rights, cause) in [
        ("a", "", "name rights"),
        ("a", "write", "name rights"),
        ("", "pull", "name the repositories"),
        ("a", "observe", "whole mesh"),
        ("team/app:1", "pull", "matches no repository"),
        ("artifacts/yum/el9", "pull", "el9/**"),
        (&"team/app ".repeat(200), "pull", "too many"),
    ] {
        assert!(
            check(&words(repositories), &words(rights)).unwrap_err().contains(cause),
            "{repositories} {rights}"
        );
    }
}
