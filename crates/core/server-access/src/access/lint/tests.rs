//! Tests of which rules are reported.

use super::*;

const SOURCES: &str = r#"issuers = [{ name = "github", issuer = "https://issuer.test", audience = ["a"], groups_claim = "teams" }]"#;

fn reported(sources: &str, (principal, repositories, actions): (&str, &[&str], &[&str])) -> String {
    let rule =
        serde_json::json!({ "principals": [principal], "repositories": repositories, "actions": actions });
    of_rule(&toml::from_str(sources).unwrap(), !sources.is_empty(), &serde_json::from_value(rule).unwrap())
        .join("\n")
}

#[test]
fn principals_that_can_never_match_are_reported() {
    let of = |sources: &str, principal| reported(sources, (principal, &["**"], &["pull"]));
    let right = "anonymous authenticated admin core user/ann user/ci-* user/* user/** group/dev group/dev-* group/** \
                 group/github/ops group/*/ops group/certificate/build oidc/github/repo:a/b oidc/github/** oidc/*/x \
                 oidc/** certificate/spiffe://a/b plugin/yum plugin/* ** */ci us*/ann";
    for principal in right.split(' ') {
        assert_eq!(of(SOURCES, principal), "", "{principal}");
    }
    let wrong = "ann * users/ann User/ann user:ann user/ user/a/b user/a? group/ group/gitlab/ops oidc/github oidc/* \
                 oidc/gitlab/x plugin/Yum Anonymous anon* team/**";
    for principal in wrong.split(' ') {
        assert!(of(SOURCES, principal).contains(&format!("{principal:?} can never match")), "{principal}");
    }
    let without_groups = SOURCES.replace("groups_claim", "subject_claim");
    assert!(of(&without_groups, "group/github/ops").contains("github has no groups_claim"));
    for principal in ["certificate/robot", "group/certificate/build"] {
        assert!(of("", principal).contains("tls.client_authorities"), "{principal}");
    }
    assert!(of("", "oidc/**").contains("access.issuers"));
    assert_eq!(of("", "user/ann"), "", "the catalog can have accounts");
}

#[test]
fn repositories_that_can_never_match_are_reported() {
    let of = |pattern| reported(SOURCES, ("user/ann", &[pattern], &["pull"]));
    for pattern in ["a", "**", "team-**", "team/*/ci", "a/**/b/**", "*.*", "v?", "{a,b}/*", "a__b"] {
        assert_eq!(of(pattern), "", "{pattern}");
    }
    for pattern in ["", "Team/*", "/team/**", "team/", "team//*", "team/app:*", "r.test:5000/**", "a, b"] {
        assert!(of(pattern).contains("can never match"), "{pattern}");
    }
}

#[test]
fn rights_that_do_not_apply_as_written_are_reported() {
    let rows: [(&str, &[&str], &[&str], &str); 11] = [
        ("user/ann", &[], &["observe"], ""),
        ("user/ann", &["team/**"], &["observe"], "shows the whole mesh"),
        ("user/*", &["users/${user}/**"], &["*"], ""),
        ("user/*", &["users/{user}/**"], &["*"], "matches the word user"),
        ("authenticated", &["users/${user}/**"], &["*"], "share its `${user}`"),
        ("user/ann", &[], &["administer", "list"], ""),
        ("user/ann", &["**"], &["administer", "*"], ""),
        ("user/ann", &["team/**"], &["administer"], "`administer` with `repositories`"),
        ("user/ann", &[], &["pull"], "without repositories"),
        ("user/ann", &["a"], &[], "grants nothing"),
        ("anonymous", &["**"], &["pull", "list"], "never gets"),
    ];
    for (principal, repositories, actions, expected) in rows {
        let said = reported(SOURCES, (principal, repositories, actions));
        assert!(said.contains(expected) && said.is_empty() == expected.is_empty(), "{actions:?}: {said}");
    }
}

#[test]
fn rules_for_a_plugin_that_do_not_reach_its_storage_are_reported() {
    let rows: [(&str, &[&str], &str, &str); 4] = [
        (SOURCES, &["artifacts/static/docs"], "push", ""),
        (SOURCES, &["artifacts/notes"], "pull", ""),
        (SOURCES, &["artifacts/notes"], "push", "write \"artifacts/notes/**\""),
        (SOURCES, &["artifacts/notes", "artifacts/notes/a/**"], "push", ""),
    ];
    for (sources, repositories, action, expected) in rows {
        let said = reported(sources, ("user/ann", repositories, &[action]));
        assert!(
            said.contains(expected) && said.is_empty() == expected.is_empty(),
            "{repositories:?}: {said}"
        );
    }
}
