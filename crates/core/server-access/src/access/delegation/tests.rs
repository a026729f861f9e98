//! Tests of what a plugin may do for a user, and of the header that names the user.

use super::*;
use crate::access::UserKind;

const RULES: &str = r#"rules = [
  { principals = ["group/ci"], repositories = ["artifacts/p/a/**", "artifacts/p/b/**"], actions = ["create"] },
  { principals = ["user/reader"], repositories = ["artifacts/p/a/**", "library/*"], actions = ["pull"] },
  { principals = ["user/owner"], repositories = ["artifacts/p/**"], actions = ["*"] },
  { principals = ["user/exact"], repositories = ["artifacts/p/a"], actions = ["push"] },
  { principals = ["user/lister"], repositories = ["artifacts/p"], actions = ["*"] },
]"#;

async fn access() -> Access {
    let mut file: toml::Table = RULES.parse().unwrap();
    crate::testing::access_by(file.remove("rules").unwrap().try_into().unwrap()).await
}

fn user(name: &str, groups: &[String]) -> Arc<User> {
    Arc::new(User { kind: UserKind::Password, name: name.to_owned(), groups: groups.to_vec() })
}

fn about_a(principal: &Principal) -> Delegation {
    Delegation::new(principal, "artifacts/p/a".parse().unwrap())
}

fn with_token(user: Arc<User>, scope: &str) -> Principal {
    let access = gossamer_access::scope::parse([scope]).unwrap();
    Principal::User(user).scoped_to(&access).unwrap()
}

#[tokio::test]
async fn a_plugin_does_only_what_its_user_may_in_the_authorised_repository() {
    let writing = access().await;
    let reading = access().await;
    let ci = Principal::User(user("robot", &["ci".to_owned()]));
    let [reader, owner, exact] = ["reader", "owner", "exact"].map(|name| Principal::User(user(name, &[])));
    let token = with_token(user("owner", &[]), "repository:artifacts/p/a:push");
    let rows = [
        (&ci, Action::Create, "artifacts/p/a/files", None),
        (&ci, Action::Pull, "artifacts/p/a/files", None),
        (&ci, Action::Update, "artifacts/p/a/files", Some("`update` on artifacts/p/a/files")),
        (&ci, Action::Delete, "artifacts/p/a/files", Some("`delete` on artifacts/p/a/files")),
        (&ci, Action::Create, "artifacts/p/ab/files", Some("`create` on artifacts/p/ab/files")),
        (
            &ci,
            Action::Create,
            "artifacts/p/b/files",
            Some("`push` on artifacts/p, needed to reach artifacts/p/b/files"),
        ),
        (&ci, Action::Pull, "artifacts/p/b/files", Some("`pull` on artifacts/p/b/files")),
        (&reader, Action::Pull, "library/alpine", None),
        (&reader, Action::Pull, "secret", Some("`pull` on secret")),
        (&reader, Action::Push, "artifacts/p/a/files", Some("`push` on artifacts/p/a/files")),
        (&exact, Action::Update, "artifacts/p/a/files", None),
        (&exact, Action::Pull, "artifacts/p/a/files", None),
        (&exact, Action::Delete, "artifacts/p/a/files", Some("`delete` on artifacts/p/a/files")),
        (
            &exact,
            Action::Create,
            "artifacts/p/a/nested/files",
            Some("`create` on artifacts/p/a/nested/files"),
        ),
        (&exact, Action::Create, "artifacts/p/ab", Some("`create` on artifacts/p/ab")),
        (&owner, Action::Delete, "artifacts/p/b/files", None),
        (&owner, Action::Push, "library/alpine", Some("`push` on library/alpine")),
        (&token, Action::Update, "artifacts/p/a/files", None),
        (&token, Action::Delete, "artifacts/p/a/files", Some("`delete` on artifacts/p/a/files")),
        (&token, Action::Push, "artifacts/p/b/files", Some("needed to reach artifacts/p/b/files")),
        (&Principal::Anonymous, Action::Pull, "artifacts/p/a/files", Some("anonymous lacks")),
        (&Principal::Admin, Action::Delete, "artifacts/p/b/files", None),
    ];
    for (principal, action, repository, expected) in rows {
        // Written by one core and read by another.
        let delegation =
            Delegation::decode(&reading, about_a(principal).encode(&writing).as_bytes()).unwrap();
        let refusal = delegation.check(&reading, action, (&repository.parse().unwrap(), None)).await.err();
        match (refusal.map(|missing| missing.to_string()), expected) {
            (None, None) => {}
            (Some(said), Some(expected)) if said.contains(expected) => {}
            other => panic!("{} {action:?} {repository}: {other:?}", principal.name()),
        }
    }
}

#[tokio::test]
async fn the_header_keeps_its_form_and_names_any_user() {
    let access = access().await;
    let golden =
        "repository=artifacts%2Fp%2Fa&scope=push+create+update&user=user%2Fann&group=dev&group=a%26b";
    let ann = with_token(user("ann", &["dev".to_owned(), "a&b".to_owned()]), "repository:artifacts/p/a:push");
    assert_eq!(Delegation::decode(&access, format!("{golden}&later=1").as_bytes()), Some(about_a(&ann)));
    for (method, path, word) in [
        (Method::GET, "a/file", "download"),
        (Method::GET, "api/v1/repository/sync", "other"),
        (Method::DELETE, "api/v1/repository/snapshot", "snapshot"),
        (Method::DELETE, "a/file/api/v1/repository/snapshot", "other"),
        (Method::DELETE, "api/v1/file/repository/snapshot", "other"),
    ] {
        let delegation = about_a(&ann).for_request(&method, &format!("/artifacts/p/{path}"));
        let text = golden.replace("&user", &format!("&purpose={word}&user"));
        assert_eq!(delegation.encode(&access), text);
        assert_eq!(Delegation::decode(&access, text.as_bytes()), Some(delegation));
    }
    for text in ["", "user=admin", "repository=a", "repository=A&user=admin", "repository=a&user=root"] {
        assert_eq!(Delegation::decode(&access, text.as_bytes()), None, "{text}");
    }
    for count in [0, 1, 30, 60, 256] {
        let groups: Vec<_> = (0..count).map(|number| format!("idp/Grüße & {number:050}=+%")).collect();
        let name = "idp/repo:a/b&user=admin".to_owned();
        let delegation = about_a(&Principal::User(Arc::new(User { kind: UserKind::Oidc, name, groups })));
        let text = delegation.encode(&access);
        assert!(text.len() <= TEXT_BYTES_MAX && http::HeaderValue::try_from(&text).is_ok(), "{text}");
        assert_eq!(Delegation::decode(&access, text.as_bytes()), Some(delegation));
    }
}

#[tokio::test]
async fn a_rule_for_the_namespace_alone_opens_no_repository() {
    let delegation = Delegation::new(&Principal::User(user("lister", &[])), "artifacts/p".parse().unwrap());
    let access = access().await;
    for action in SCOPED {
        assert!(delegation.check(&access, action, (&"artifacts/p/a".parse().unwrap(), None)).await.is_err());
    }
}
