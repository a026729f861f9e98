//! Compares decisions by the index with those of the same policy over all rules.

use std::sync::Arc;

use gossamer_oci::RepositoryName;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::*;
use crate::access::settings::{Right, Rule, Settings};
use crate::access::{User, UserKind};

const PRINCIPALS: &str = "anonymous authenticated admin user/ann user/a* user/*n user/** ** */ann user/{ann,bob}* user/[a]nn \
                          user/a?n group/dev group/d* group/** group/idp/* oidc/idp/** oidc/idp/a[1] plugin/yum plugin/*";
const PATTERNS: &str = "a a/b a/* a/** a** ** * */b **/b a/*/b a/**/b {a,b}/* [ab]/b a? ?/b a\\/b ab/** artifacts/p/** \
                        artifacts/*/a/** artifacts/{p,q}/** artifacts/p artifacts/** [ a/b/ {a,{b,c}}/{b,c} {a/b,b} {[ab],c}/b a\\* a}";
const NAMES: &str =
    "a ab b a/b a/c b/b a/b/b ab/c artifacts artifacts/p artifacts/p/a artifacts/q/a/b artifacts/yum/a";
const GIVEN: [Right; 8] = {
    use Right::{Administer, All, Create, Delete, List, Pull, Push, Update};
    [Pull, Push, Create, Update, Delete, List, Administer, All]
};
const ASKED: [Action; 7] = {
    use Action::{Administer, Create, Delete, List, Pull, Push, Update};
    [Pull, Push, Create, Update, Delete, List, Administer]
};

fn user(kind: UserKind, name: &str, group: &str) -> Principal {
    Principal::User(Arc::new(User { kind, name: name.to_owned(), groups: vec![group.to_owned()] }))
}

fn some_of(words: &str, random: &mut StdRng) -> Vec<String> {
    let words: Vec<&str> = words.split_whitespace().collect();
    (0..random.random_range(0..4)).map(|_| (*words.choose(random).unwrap()).to_owned()).collect()
}

#[tokio::test]
async fn the_index_changes_no_decision() {
    let own = std::path::PathBuf::from("../../../policies/authz.rego");
    let principals = [
        Principal::Anonymous,
        Principal::Plugin("yum".parse().unwrap()),
        user(UserKind::Password, "ann", "ops"),
        user(UserKind::Password, "bob", "dev"),
        user(UserKind::Oidc, "idp/a[1]", "idp/dev"),
    ];
    let names: Vec<RepositoryName> = NAMES.split(' ').map(|name| name.parse().unwrap()).collect();
    let mut allowed = 0;
    for seed in 0..12 {
        let random = &mut StdRng::seed_from_u64(seed);
        let rule = |_| Rule {
            principals: some_of(PRINCIPALS, random),
            repositories: some_of(PATTERNS, random),
            actions: vec![*GIVEN.choose(random).unwrap()],
        };
        let rules: Vec<_> = (0..4 + 3 * seed).map(rule).collect();
        let indexed = crate::testing::access_by(rules).await;
        let whole =
            crate::testing::access(&Settings { policy: Some(own.clone()), ..Settings::default() }).await;
        whole.adopt(indexed.managed()).unwrap();
        for _ in 0..250 {
            let principal = principals.choose(random).unwrap();
            let action = *ASKED.choose(random).unwrap();
            let name = names.choose(random).unwrap();
            let expected = whole.may(principal, action, name).await;
            let what = format!("seed {seed}: {principal:?} {action:?} {name}");
            assert_eq!(indexed.may(principal, action, name).await, expected, "{what}");
            let everywhere = whole.may_everywhere(principal, action).await;
            assert_eq!(indexed.may_everywhere(principal, action).await, everywhere, "{what}");
            if expected && action == Action::Pull {
                let starts = indexed.pull_prefixes(principal);
                assert!(starts.iter().any(|start| name.as_str().starts_with(start)), "{what}");
            }
            allowed += usize::from(expected);
        }
    }
    assert!((300..2700).contains(&allowed), "{allowed}");
}

#[test]
fn of_thousands_of_rules_only_the_one_that_applies_is_a_candidate() {
    let shapes = [
        ("group/team#", "team#/**"),
        ("authenticated", "team#/**"),
        ("group/team#", "**"),
        ("user/*", "team#/*"),
        ("**", "*#/app"),
        ("authenticated", "{team,lab}#/{app,{a,b}}"),
        ("authenticated", "[st]eam#/**"),
    ];
    let principal = user(UserKind::Password, "ann", "team2999");
    let repository = "team2999/app".parse().unwrap();
    for (principals, repositories) in shapes {
        let rule = |number: usize| Rule {
            principals: vec![principals.replace('#', &format!("{number:04}"))],
            repositories: vec![repositories.replace('#', &format!("{number:04}"))],
            actions: vec![Right::Pull],
        };
        let index = RuleIndex::new(&(0..3000).map(rule).collect::<Vec<_>>());
        let found = |action| {
            index.candidates(&Question::of(&principal, action, Some(&repository))).collect::<Vec<_>>()
        };
        assert_eq!(found(Action::Pull), [2999], "{principals} {repositories}");
        assert!(found(Action::Push).is_empty());
    }
}
