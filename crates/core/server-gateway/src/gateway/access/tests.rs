//! Tests of the authorisation of routed requests.

use std::sync::Arc;

use gossamer_oci::Digest;
use gossamer_policy::suite::Fixtures;
use gossamer_policy::{Answer, Body, How, Input, Lookup, PolicySource};
use gossamer_server_access::access::settings::{Right, Rule};
use gossamer_server_access::access::{User, UserKind};
use http::Request;

use super::*;

#[test]
fn a_management_call_is_one_in_every_spelling() {
    for path in [
        "/artifacts/yum/api/v1/repository",
        "/artifacts/yum/%61pi/v1/x",
        "//artifacts/yum//api",
        "/artifacts/yum/api/doc",
    ] {
        assert!(is_management(path), "{path}");
    }
    for path in ["/artifacts/yum/api/v1/doc/swagger.yaml", "/artifacts/yum/r/repo/api", "/artifacts/yum"] {
        assert!(!is_management(path), "{path}");
    }
}

/// The trail of a policy that looked up these repositories and then decided.
fn trail(decision: Decision, looked_into: &[&str]) -> Trail {
    let look =
        |name: &&str| (Lookup::Tags { repository: name.parse().unwrap() }, Answer::Tags(Arc::from([])));
    Trail {
        policy: Digest::sha256(b""),
        input: Arc::new(Input::default()),
        lookups: looked_into.iter().map(look).collect(),
        body_read: false,
        decision,
        micros: 0,
        how: How::Trusted,
    }
}

fn blob(repository: &str) -> Trail {
    let repository = repository.parse().unwrap();
    let digest = Digest::sha256(b"");
    trail(Decision::Blob { repository, digest, media_type: None, cache_control: None }, &[])
}

fn forward(key: &str) -> Trail {
    trail(Decision::Forward { key: Some(key.to_owned()).filter(|key| !key.is_empty()) }, &[])
}

#[tokio::test]
async fn rights_on_one_repository_are_enough_for_that_one_only() {
    let rules = vec![Rule {
        principals: vec!["user/writer".to_owned()],
        repositories: vec!["artifacts/static/docs/**".to_owned(), "team/**".to_owned()],
        actions: vec![Right::Pull, Right::Push],
    }];
    let access = crate::testing::access_by(rules).await;
    let writer = User { kind: UserKind::Password, name: "writer".to_owned(), groups: Vec::new() };
    let writer = Principal::User(Arc::new(writer));
    let missing = || Decision::NotFound { reason: String::new() };
    let redirect = |location: &str| trail(Decision::Redirect { location: location.to_owned() }, &[]);
    let file = "/artifacts/static/docs/file/a";
    let call = "/artifacts/static/api/v1/repository";
    let rows = [
        (Method::GET, file, blob("artifacts/static/docs/files"), true),
        (Method::PUT, file, forward("artifacts/static/docs"), true),
        (Method::GET, file, trail(missing(), &["artifacts/static/docs/files"]), true),
        (Method::DELETE, file, forward("artifacts/static/docs"), false),
        (Method::GET, file, blob("artifacts/static/victim/files"), false),
        (Method::PUT, file, forward("artifacts/static/victim"), false),
        (Method::GET, file, trail(missing(), &["artifacts/static/victim/files"]), false),
        (Method::GET, file, trail(missing(), &[]), false),
        (Method::GET, file, redirect("../simple/"), true),
        (Method::GET, file, redirect("https://cdn.example/a?signature=1"), false),
        (Method::GET, file, redirect("//cdn.example/a?signature=1"), false),
        (Method::POST, call, forward("artifacts/static/docs"), true),
        // The policy cannot find a repository in a body such as `["artifacts/static/victim", true]`.
        (Method::POST, call, forward(""), false),
        (Method::POST, call, forward("team/app"), false),
        (Method::POST, call, forward("no repository"), false),
    ];
    for (method, path, trail, expected) in rows {
        let request =
            Request::builder().method(method.clone()).uri(path).extension(writer.clone()).body(()).unwrap();
        let (head, ()) = request.into_parts();
        let checked = check_decision(&access, &head, &"static".parse().unwrap(), &trail).await;
        assert_eq!(checked.is_ok(), expected, "{method} {path} {:?}", trail.decision);
    }
}

#[test]
fn calls_that_sync_or_set_up_a_mirror_are_known_in_every_spelling() {
    let head = |method: &str, call: &str| {
        let request = Request::builder().method(method).uri(format!("/artifacts/yum/{call}"));
        request.body(()).unwrap().into_parts().0
    };
    for call in ["api/v1/repository/sync", "api/v1/repository/sync%3Aurl", "api//v1/repository/%73ync/"] {
        assert_eq!(actions(&head("GET", call)), MIRROR, "{call}");
    }
    for call in ["api/v1/repository/sync:status", "a/b/repository/sync"] {
        assert_ne!(actions(&head("GET", call)), MIRROR, "{call}");
    }
    let rows = [
        (r#"{"mirror": true}"#, true),
        (r#"{"mirror_urls": ["https://a.test/"]}"#, true),
        (r#"{"mirror": null, "sync_every_seconds": 60}"#, true),
        ("[true]", true),
        (r#"{"mirror": false, "mirror_urls": []}"#, false),
        (r#"{"mirror": null, "gpg_key": ""}"#, false),
        ("null", false),
    ];
    for (properties, expected) in rows {
        let body = Body::Whole(format!("{{\"properties\": {properties}}}").into());
        for method in ["POST", "PUT"] {
            assert_eq!(sets_up_mirror(&head(method, "api/v1/repository"), &body), expected, "{properties}");
            assert!(!sets_up_mirror(&head(method, "api/v1/other"), &body));
        }
    }
}

#[test]
fn of_the_reads_below_api_only_those_of_beskar_that_change_something_need_more_than_pull() {
    let rows: [(&str, &str, &[Action]); 12] = [
        ("GET", "crates/api/v1/crates", &[Action::Pull]),
        ("HEAD", "npm/api/-/api-1.0.0.tgz", &[Action::Pull]),
        ("GET", "yum/api/v1/repository", &[Action::Pull]),
        ("GET", "yum/api/v1/repository/package:list", &[Action::Pull]),
        ("GET", "mirror/api/v1/repository/sync:plan", &[Action::Push, Action::Pull]),
        ("GET", "ostree/api/v1/repository/sync", &[Action::Pull]),
        ("POST", "ostree/api/v1/repository/sync", MIRROR),
        ("HEAD", "yum/api/v1/repository/sync", MIRROR),
        ("GET", "mirror/api/v1/%72epository/sync%3aconfig", MIRROR),
        ("GET", "mirror/api/v1/repository/generate%3Aweb", &[Action::Push, Action::Pull]),
        ("PUT", "yum/api/v1/repository", &[Action::Push, Action::Update]),
        ("DELETE", "yum/api/v1/repository/sync", &[Action::Delete]),
    ];
    for (method, rest, expected) in rows {
        let path = format!("/artifacts/{rest}");
        let (head, ()) = Request::builder().method(method).uri(&path).body(()).unwrap().into_parts();
        assert_eq!(actions(&head), expected, "{method} {rest}");
        if head.method.is_safe() {
            assert_eq!(changes_by_get(&path), expected != [Action::Pull], "the audit log has {rest}");
        }
    }
}

#[tokio::test]
async fn a_client_must_be_able_to_pull_every_blob_that_the_router_asks_for() {
    let (principals, repositories) = (vec!["user/ann".to_owned()], vec!["artifacts/static/a".to_owned()]);
    let rules = vec![Rule { principals, repositories, actions: vec![Right::Pull] }];
    let access = crate::testing::access_by(rules).await;
    let ann = User { kind: UserKind::Password, name: "ann".to_owned(), groups: Vec::new() };
    let (head, ()) =
        Request::get("/").extension(Principal::User(Arc::new(ann))).body(()).unwrap().into_parts();
    let module = r#"package router
output := {"action": input.method, "repository": "artifacts/static/a", "reason": concat("", texts)}
texts := [oci.blob($"artifacts/static/{name}@{data.digest}") | some name in split(input.path, " ")]"#;
    let (policies, digest) = (crate::testing::evaluator::policies().await, Digest::sha256(b""));
    let source = PolicySource::new(digest, module, serde_json::json!({ "digest": digest })).unwrap();
    let policy = policies.trust(&source).unwrap();
    for action in ["forward", "deny", "not_found"] {
        for (names, expected) in [("a", None), ("b", Some(403)), ("a b", Some(403))] {
            let decided = policies.decide(&policy, Input::new(action, names), Arc::new(Fixtures::default()));
            let (_, trail) = decided.await.unwrap();
            let checked = check_decision(&access, &head, &"static".parse().unwrap(), &trail).await;
            assert_eq!(checked.err().map(|problem| problem.status().as_u16()), expected, "{action} {names}");
        }
    }
}
