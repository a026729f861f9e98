//! Tests of principals, credentials, the admin token and remembered decisions.

use std::os::unix::fs::PermissionsExt as _;

use super::settings::{Right, Rule, Settings};
use super::*;

#[test]
fn open_mode_is_for_loopback_only() {
    let open = Settings { mode: Mode::Open, ..Settings::default() };
    assert!(open.check("127.0.0.1:8080".parse().unwrap()).is_ok());
    assert!(open.check("[::1]:8080".parse().unwrap()).is_ok());
    assert!(matches!(open.check("0.0.0.0:8080".parse().unwrap()), Err(AccessError::OpenToTheWorld(_))));
    assert!(Settings::default().check("0.0.0.0:8080".parse().unwrap()).is_ok());
}

#[test]
fn the_admin_token_is_made_once_and_only_its_owner_may_read_it() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("admin.token");
    AdminToken::load_or_create(&path).unwrap();
    let text = std::fs::read_to_string(&path).unwrap();
    assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    let again = AdminToken::load_or_create(&path).unwrap();
    assert!(again.is(text.trim()));
    assert!(!again.is("wrong"));
}

#[test]
fn a_short_admin_token_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("admin.token");
    std::fs::write(&path, "beskar\n").unwrap();
    assert!(matches!(AdminToken::load_or_create(&path), Err(AdminTokenError::TooShort(_))));
}

#[test]
fn credentials_are_read_in_two_schemes_and_print_nothing() {
    let basic = |name: &str, password: &str| {
        Some(Credentials::Basic { name: name.to_owned(), password: password.to_owned() })
    };
    assert_eq!(Credentials::parse("Basic YW55Ym9keTpzZXNhbWU="), basic("anybody", "sesame"));
    assert_eq!(Credentials::parse("basic OnNlc2FtZQ"), basic("", "sesame")); // unpadded
    assert_eq!(Credentials::parse("Basic YTpiOmM="), basic("a", "b:c"));
    for in_utf_8_and_latin_1 in ["Basic YTpww6Q=", "Basic YTpw5A=="] {
        assert_eq!(Credentials::parse(in_utf_8_and_latin_1), basic("a", "pä"));
    }
    assert_eq!(Credentials::parse("bEARER  x"), Some(Credentials::Bearer("x".to_owned())));
    for text in
        ["", "Basic", "Bearer", "Basic c2VzYW1l", "Basic ???", "Digest sesame", "sesame", "Basic /w=="]
    {
        assert_eq!(Credentials::parse(text), None, "{text}");
    }
    assert_eq!(format!("{:?}", Credentials::parse("Basic OnNlc2FtZQ").unwrap()), "Basic(..)");
    assert_eq!(format!("{:?}", Credentials::parse("Bearer sesame").unwrap()), "Bearer(..)");
}

#[test]
fn base64_is_read_as_rfc_4648_writes_it() {
    for (text, bytes) in [("", ""), ("Zg==", "f"), ("Zm8=", "fo"), ("Zm9v", "foo"), ("Zm9vYmE", "fooba")] {
        assert_eq!(credentials::decode(text).as_deref(), Some(bytes.as_bytes()), "{text}");
    }
    for text in ["Z", "Zg===", "Zm9v!", "Z\u{e9}"] {
        assert_eq!(credentials::decode(text), None, "{text}");
    }
}

fn repository(name: &str) -> RepositoryName {
    name.parse().unwrap()
}

#[tokio::test]
async fn strangers_pull_only_where_they_may_and_never_push() {
    let closed = crate::testing::access(&Settings::default()).await;
    let public = crate::testing::access_by(vec![rule(&["anonymous"], &["**"], &[Right::Pull])]).await;
    let library = repository("library/alpine");
    assert!(!closed.may(&Principal::Anonymous, Action::Pull, &library).await);
    assert!(public.may(&Principal::Anonymous, Action::Pull, &library).await);
    for action in [Action::Push, Action::Delete] {
        assert!(!public.may(&Principal::Anonymous, action, &library).await, "{action:?}");
        assert!(public.may(&Principal::Admin, action, &library).await, "{action:?}");
    }
    for action in [Action::List, Action::Administer] {
        assert!(!public.may_everywhere(&Principal::Anonymous, action).await, "{action:?}");
        assert!(public.may_everywhere(&Principal::Admin, action).await, "{action:?}");
    }
}

#[tokio::test]
async fn a_plugin_writes_to_its_own_repositories_only() {
    let access = crate::testing::access(&Settings::default()).await;
    let yum = Principal::Plugin("yum".parse().unwrap());
    assert!(access.may(&yum, Action::Push, &repository("artifacts/yum/epel/packages")).await);
    assert!(!access.may(&yum, Action::Push, &repository("artifacts/static/docs/files")).await);
    assert!(!access.may(&yum, Action::Push, &repository("artifacts/yum-extra/epel")).await);
    assert!(!access.may(&yum, Action::Pull, &repository("library/alpine")).await);
    assert!(!access.may_everywhere(&yum, Action::Administer).await);
}

#[tokio::test]
async fn open_mode_lets_everybody_do_everything() {
    let access = crate::testing::access(&Settings { mode: Mode::Open, ..Settings::default() }).await;
    assert!(access.may(&Principal::Anonymous, Action::Delete, &repository("library/alpine")).await);
    assert!(access.may_everywhere(&Principal::Anonymous, Action::Administer).await);
}

#[test]
fn a_principal_reads_as_it_is_written() {
    for name in [
        "anonymous",
        "admin",
        "core",
        "plugin/yum",
        "user/alice",
        "oidc/github/repo:a/b",
        "certificate/spiffe://x/y",
    ] {
        assert_eq!(name.parse::<Principal>().unwrap().name(), name);
    }
    for name in ["", "root", "plugin/", "plugin/Yum", "plugin", "user", "user/", "group/x", "user/a\nb"] {
        assert_eq!(name.parse::<Principal>(), Err(InvalidPrincipal), "{name:?}");
    }
}

fn user(name: &str, groups: &[&str]) -> Principal {
    let groups = groups.iter().map(|group| (*group).to_owned()).collect();
    Principal::User(Arc::new(User { kind: UserKind::Password, name: name.to_owned(), groups }))
}

/// The repositories among `names` that the principal may pull.
async fn allowed<'a>(access: &Access, principal: &Principal, names: &[&'a str]) -> Vec<&'a str> {
    let mut allowed = Vec::new();
    for name in names {
        if access.may(principal, Action::Pull, &repository(name)).await {
            allowed.push(*name);
        }
    }
    allowed
}

fn rule(principals: &[&str], repositories: &[&str], actions: &[Right]) -> Rule {
    let own = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect();
    Rule { principals: own(principals), repositories: own(repositories), actions: actions.to_vec() }
}

#[tokio::test]
async fn a_search_by_prefixes_misses_nothing_that_may_be_pulled() {
    let patterns = [
        "**",
        "a",
        "a/*",
        "a/**",
        "*/b",
        "a*",
        "a/**/c",
        "{a,b}/c",
        "?/b",
        "artifacts/a/**",
        "artifacts/*/b/**",
    ];
    let names =
        ["a", "ab", "a/b", "a/c", "b/b", "b/c", "a/b/c", "artifacts/a", "artifacts/a/b", "artifacts/c/b"];
    let rules = (0..)
        .zip(patterns)
        .map(|(number, pattern)| rule(&[&format!("user/u{number}")], &[pattern], &[Right::Pull]))
        .collect();
    let access = crate::testing::access_by(rules).await;
    let users = (0..patterns.len()).map(|number| user(&format!("u{number}"), &[]));
    for principal in users.chain([Principal::Admin, Principal::Plugin("yum".parse().unwrap())]) {
        let prefixes = access.pull_prefixes(&principal);
        for name in allowed(&access, &principal, &names).await {
            assert!(
                prefixes.iter().any(|prefix| name.starts_with(prefix)),
                "{principal:?} {name} {prefixes:?}"
            );
        }
    }
    let rules =
        vec![rule(&["user/ann"], &["**"], &[Right::Pull]), rule(&["user/bob"], &["b/**"], &[Right::Pull])];
    let access = crate::testing::access_by(rules).await;
    assert_eq!(access.pull_prefixes(&user("bob", &[])), ["b"]);
}

#[tokio::test]
async fn rules_grant_what_they_say_and_no_more() {
    let rules = vec![
        rule(&["group/dev"], &["team/**"], &[Right::Pull, Right::Push]),
        rule(&["user/ci-*"], &["team/*/ci"], &[Right::Create]),
        rule(&["authenticated"], &["library/*"], &[Right::Pull]),
        rule(&["anonymous"], &["public/**"], &[Right::Pull]),
        rule(&["oidc/github/*"], &["**"], &[Right::All]),
        rule(&["user/operator"], &[], &[Right::Administer]),
    ];
    let access = crate::testing::access_by(rules).await;
    let alice = user("alice", &["dev"]);
    let eve = user("eve", &["de", "developers"]);
    let robot = user("ci-1", &[]);
    let rows = [
        (&alice, Action::Pull, "team/app", true),
        (&alice, Action::Push, "team/app/deep", true),
        (&alice, Action::Create, "team/app", true),
        (&alice, Action::Update, "team/app", true),
        (&alice, Action::Delete, "team/app", false),
        (&alice, Action::Push, "teams/app", false),
        (&alice, Action::Push, "team", false),
        (&alice, Action::Pull, "library/alpine", true),
        (&alice, Action::Pull, "library/alpine/deep", false),
        (&alice, Action::Push, "library/alpine", false),
        (&eve, Action::Pull, "team/app", false),
        (&eve, Action::Pull, "library/alpine", true),
        (&robot, Action::Create, "team/app/ci", true),
        (&robot, Action::Push, "team/app/ci", true),
        (&robot, Action::Update, "team/app/ci", false),
        (&robot, Action::Pull, "team/app/ci", false),
        (&Principal::Anonymous, Action::Pull, "public/x/y", true),
        (&eve, Action::Pull, "public/x/y", true),
        (&Principal::Anonymous, Action::Pull, "library/alpine", false),
        (&Principal::Anonymous, Action::Push, "public/x", false),
        (&"oidc/github/someone".parse().unwrap(), Action::Delete, "team/app", true),
        (&"oidc/gitlab/someone".parse().unwrap(), Action::Delete, "team/app", false),
        (&"oidc/github/a/b".parse().unwrap(), Action::Delete, "team/app", false),
        (&"user/operator".parse().unwrap(), Action::Push, "team/app", false),
    ];
    for (principal, action, name, expected) in rows {
        assert_eq!(
            access.may(principal, action, &repository(name)).await,
            expected,
            "{principal:?} {action:?} {name}"
        );
    }
    assert!(access.may_everywhere(&"user/operator".parse().unwrap(), Action::Administer).await);
    assert!(!access.may_everywhere(&"oidc/github/someone".parse().unwrap(), Action::Administer).await);
    assert!(!access.may_everywhere(&alice, Action::Administer).await);
    assert!(access.may_everywhere(&eve, Action::List).await);
}

#[tokio::test]
async fn a_token_narrows_and_never_widens() {
    let rules = vec![rule(&["user/alice"], &["team/app"], &[Right::Pull, Right::Push])];
    let access = crate::testing::access_by(rules).await;
    let scoped = |texts: &[&str]| {
        let access = gossamer_access::scope::parse(texts.iter().copied()).unwrap();
        user("alice", &[]).scoped_to(&access).unwrap()
    };
    let pull = scoped(&["repository:team/app:pull"]);
    assert!(access.may(&pull, Action::Pull, &repository("team/app")).await);
    assert!(!access.may(&pull, Action::Push, &repository("team/app")).await);
    assert!(!access.may(&pull, Action::Pull, &repository("team/other")).await);
    let greedy = scoped(&["repository:team/app:*", "repository:secret:pull", "registry:catalog:*"]);
    assert!(access.may(&greedy, Action::Update, &repository("team/app")).await);
    assert!(!access.may(&greedy, Action::Delete, &repository("team/app")).await);
    assert!(!access.may(&greedy, Action::Pull, &repository("secret")).await);
    assert!(access.may_everywhere(&greedy, Action::List).await);
    assert!(!access.may_everywhere(&pull, Action::List).await);
    assert!(access.may_everywhere(&pull, Action::Pull).await);
    let admin = Principal::Admin.scoped_to(&[]).unwrap();
    assert!(!access.may_everywhere(&admin, Action::Administer).await);
    assert_eq!((pull.name(), pull.kind()), ("user/alice".into(), "password"));
}

#[tokio::test]
async fn a_policy_of_the_operator_sees_who_wants_what_and_where() {
    let directory = tempfile::tempdir().unwrap();
    let policy = directory.path().join("authz.rego");
    let text = r#"
package authz
import rego.v1
default output := {"action": "deny", "status": 403}
# Releases are never moved, whoever wants to.
output := {"action": "forward"} if {
    input.access.principal == {"name": "user/alice", "kind": "password", "groups": ["dev"]}
    input.access.repository == "team/app"
    not is_frozen
}
is_frozen if {
    input.access.action == "update"
    startswith(input.access.tag, "v")
}
"#;
    std::fs::write(&policy, text).unwrap();
    let access = crate::testing::access(&Settings { policy: Some(policy), ..Settings::default() }).await;
    let alice = user("alice", &["dev"]);
    let app = repository("team/app");
    let tag = |text: &str| text.parse().unwrap();
    assert!(access.may_tag(&alice, Action::Create, &app, &tag("v1")).await);
    assert!(!access.may_tag(&alice, Action::Update, &app, &tag("v1")).await);
    assert!(access.may_tag(&alice, Action::Update, &app, &tag("latest")).await);
    assert!(!access.may(&user("alice", &[]), Action::Pull, &app).await);
    assert!(!access.may(&Principal::Admin, Action::Pull, &app).await);
}

#[tokio::test]
async fn names_of_groups_are_patterns_too() {
    let rules = vec![
        rule(&["group/dev-*"], &["a"], &[Right::Pull]),
        rule(&["group/*"], &["b"], &[Right::Pull]),
        rule(&["group/idp/**"], &["c"], &[Right::Pull]),
        rule(&["*/dev-web"], &["d"], &[Right::Pull]),
    ];
    let access = crate::testing::access_by(rules).await;
    for (groups, expected) in [(&["dev-web"][..], "ab"), (&["dev"], "b"), (&["idp/dev-a/b"], "c"), (&[], "")]
    {
        let ann = user("ann", groups);
        assert_eq!(allowed(&access, &ann, &["a", "b", "c", "d"]).await.concat(), expected, "{groups:?}");
    }
}

#[tokio::test]
async fn a_rule_names_the_path_of_a_group_with_or_without_its_first_slash() {
    let rules = vec![
        rule(&["group/idp/dev"], &["a"], &[Right::Pull]),
        rule(&["group/idp//dev"], &["b"], &[Right::Pull]),
        rule(&["group/idp/sales/*"], &["c"], &[Right::Pull]),
    ];
    let access = crate::testing::access_by(rules).await;
    for (group, expected) in [("dev", "a"), ("/dev", "ab"), ("/sales/dev", "c"), ("sales//dev", "")] {
        let groups = vec![format!("idp/{group}")];
        let ann =
            Principal::User(Arc::new(User { kind: UserKind::Oidc, name: "idp/ann".to_owned(), groups }));
        assert_eq!(allowed(&access, &ann, &["a", "b", "c"]).await.concat(), expected, "{group}");
    }
}

#[tokio::test]
async fn the_code_of_plugins_is_for_administrators_even_in_a_public_registry() {
    let rules = vec![
        rule(&["anonymous"], &["**"], &[Right::Pull]),
        rule(&["user/bob", "plugin/scan"], &["**"], &[Right::All]),
        rule(&["user/ada"], &[], &[Right::Administer]),
    ];
    let access = crate::testing::access_by(rules).await;
    let code = repository(gossamer_oci::PLUGIN_ARCHIVES);
    let scan = Principal::Plugin("scan".parse().unwrap());
    for action in [Action::Pull, Action::Push] {
        assert!(!access.may(&Principal::Anonymous, action, &code).await);
        assert!(!access.may(&user("bob", &[]), action, &code).await);
        assert!(access.may(&user("ada", &[]), action, &code).await);
        assert_eq!(access.may(&scan, action, &code).await, action == Action::Pull);
    }
}

#[tokio::test]
async fn only_a_rule_for_all_repositories_opens_the_admin_api() {
    for (repositories, is_global) in
        [(&[][..], true), (&["**"], true), (&["a", "**"], true), (&["team/**"], false), (&["*"], false)]
    {
        let rules = vec![rule(&["user/lead"], repositories, &[Right::All, Right::Administer])];
        let access = crate::testing::access_by(rules).await;
        assert_eq!(
            access.may_everywhere(&user("lead", &[]), Action::Administer).await,
            is_global,
            "{repositories:?}"
        );
    }
}

#[tokio::test]
async fn a_decision_by_the_time_or_a_blob_is_not_remembered_and_blobs_are_read_after_a_reload() {
    let directory = tempfile::tempdir().unwrap();
    let (policy, blob) = (directory.path().join("authz.rego"), format!("a@sha256:{}", "0".repeat(64)));
    let text = r#"package authz
output := {"action": "forward"} if allowed(input.access.repository)
allowed("time") if time.now_ns() > 0
allowed("blob") if oci.blob("BLOB") == "yes"
allowed("plain") := true"#;
    std::fs::write(&policy, text.replace("BLOB", &blob)).unwrap();
    let config = Settings { policy: Some(policy), ..Settings::default() };
    let access = crate::testing::access(&config).await;
    let fixtures = serde_json::json!({ "blobs": { blob: "yes" } }).to_string();
    access.read_blobs_from(Arc::new(gossamer_policy::suite::Fixtures::parse(&fixtures).unwrap()));
    access.replace(Rules::new(crate::testing::evaluator::policies().await, &config, true).unwrap()).unwrap();
    for (name, remembered) in [("time", None), ("blob", None), ("plain", Some(true))] {
        let alice = user("alice", &[]);
        let name = repository(name);
        assert!(access.may(&alice, Action::Pull, &name).await, "{name}");
        assert_eq!(
            access.rules.load().memo.get(&access.question(&alice, Action::Pull, Some(&name))),
            remembered
        );
    }
}
