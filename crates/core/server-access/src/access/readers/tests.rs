//! Which names the readers of a repository may pull.

use std::sync::Arc;

use super::super::managed::Managed;
use super::super::settings::Right;
use super::super::settings::Settings;
use super::super::{Action, Principal};
use super::*;

fn readers(repository: &str, principal: &str) -> Rule {
    Rule {
        principals: vec![principal.to_owned()],
        repositories: vec![format!("artifacts/{repository}/**")],
        actions: vec![Right::Pull],
    }
}

#[tokio::test]
async fn readers_get_their_repository_with_its_parts_and_nothing_else_under_any_policy() {
    let own_policy = "../../../policies/authz.rego";
    for policy in [None, Some(own_policy.into())] {
        let access = crate::testing::access(&Settings { policy, ..Settings::default() }).await;
        let readers = vec![
            readers("static/data", "anonymous"),
            readers("static/data/internal", "user/ann"),
            readers("static/secret/files", "authenticated"),
        ];
        access.adopt(Arc::new(Managed { readers, ..Managed::default() })).unwrap();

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
