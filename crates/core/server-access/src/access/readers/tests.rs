//! Which names the readers of a repository may pull.

use std::sync::Arc;

use super::super::managed::Managed;
use super::super::settings::Settings;
use super::super::{Action, Principal};

fn managed(readers: &[(&str, &str)]) -> Arc<Managed> {
    let mut managed = Managed::default();
    for (name, reader) in readers {
        managed.add_readers(name, &[(*reader).to_owned()]);
    }
    Arc::new(managed)
}

#[tokio::test]
async fn readers_get_their_repository_with_its_parts_and_nothing_else_under_any_policy() {
    let own_policy = "../../../policies/authz.rego";
    for policy in [None, Some(own_policy.into())] {
        let access = crate::testing::access(&Settings { policy, ..Settings::default() }).await;
        let readers = [
            ("artifacts/static/data", "anonymous"),
            ("artifacts/static/data/internal", "user/ann"),
            ("artifacts/static/secret/files", "authenticated"),
        ];
        access.adopt(managed(&readers)).unwrap();

        // For visitors, ann and bob.
        for (name, as_repository, as_part) in [
            ("static/data", [true, true, true], [true, true, true]),
            ("static/data/files", [false, false, false], [true, true, true]),
            ("static/data/internal", [false, true, false], [true, true, true]),
            ("static/data/internal/files", [false, false, false], [false, true, false]),
            ("static/data/internal/deep/files", [false, false, false], [false, false, false]),
            ("static/secret/files", [false, true, true], [false, false, false]),
            ("static/secret/files/files", [false, false, false], [false, true, true]),
        ] {
            let name = format!("artifacts/{name}").parse().unwrap();
            for (place, who) in ["anonymous", "user/ann", "user/bob"].into_iter().enumerate() {
                let principal: Principal = who.parse().unwrap();
                let on_repository = access.may_on_whole(&principal, Action::Pull, &name).await;
                assert_eq!(on_repository, as_repository[place], "{who} on the repository {name}");
                let on_part = access.may(&principal, Action::Pull, &name).await;
                assert_eq!(on_part, as_part[place], "{who} on the part {name}");
            }
        }
    }
}

#[tokio::test]
async fn the_readers_of_a_pattern_get_whole_repositories_of_its_kind_under_any_policy() {
    let own_policy = "../../../policies/authz.rego";
    let stored = [
        "base/jdk",
        "base/java/17",
        "apps/web",
        "artifacts/static/data/files",
        "artifacts/static/data/docs/files",
        "artifacts/npm/data/files",
    ];
    for policy in [None, Some(own_policy.into())] {
        let access = crate::testing::access(&Settings { policy, ..Settings::default() }).await;
        for (pattern, expected) in [
            ("base/*", [true, false, false, false, false, false]),
            ("base/**", [true, true, false, false, false, false]),
            ("a*/**", [false, false, true, false, false, false]),
            ("images:**", [true, true, true, false, false, false]),
            ("artifacts/static/*", [false, false, false, true, false, false]),
            ("artifacts/static/data/*", [false, false, false, false, true, false]),
            ("artifacts/*/data/**", [false, false, false, true, true, true]),
            ("**", [true; 6]),
        ] {
            access.adopt(managed(&[(pattern, "user/ann")])).unwrap();
            let [ann, bob]: [Principal; 2] = ["user/ann", "user/bob"].map(|name| name.parse().unwrap());
            for (name, is_read) in stored.into_iter().zip(expected) {
                let name = name.parse().unwrap();
                assert_eq!(access.may(&ann, Action::Pull, &name).await, is_read, "{pattern} and {name}");
                assert!(!access.may(&ann, Action::Push, &name).await, "{pattern} and {name}");
                assert!(!access.may(&bob, Action::Pull, &name).await, "{pattern} and {name}");
            }
        }
    }
}
