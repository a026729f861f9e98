//! Access control with the real binary: passwords, the core's own tokens, and the decisions of the policy.

mod flood;
pub(crate) mod issuer;
mod public;
mod rights;
mod stage;
mod tls;

use std::process::Command;

use gossamer_tests::{tool, wait};
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};

use crate::resources::{rules, user};
use stage::{Stage, bearer, challenge};

const RULES: &str = r#"
  { principals = ["group/dev"], repositories = ["team/**"], actions = ["pull", "push", "delete"] },
  { principals = ["user/reader"], repositories = ["team/*"], actions = ["pull"] },
  { principals = ["user/writer"], repositories = ["open/**"], actions = ["pull", "push"] },
  { principals = ["user/creator"], repositories = ["team/app"], actions = ["pull", "create"] },
  { principals = ["anonymous"], repositories = ["public/**"], actions = ["pull"] },
"#;

/// Users of every kind, and their rules.
fn people() -> Value {
    let others = ["reader", "writer", "creator"].map(|name| user(name, &format!("{name} secret"), &[]));
    let users = [&[user("alice", "correct horse", &["dev"])], &others[..]].concat();
    json!({ "users": users, "rules": rules(RULES) })
}

#[tokio::test(flavor = "multi_thread")]
async fn skopeo_logs_in_with_a_password_only_while_it_is_valid() {
    let Some(skopeo) = tool::find("skopeo") else { return };
    let stage = Stage::new();
    let core = stage.start("").with(&people());
    crate::registry::image_layout(&stage.path("in"), 2);
    let source = format!("oci:{}:latest", stage.path("in").display());
    let remote = format!("docker://{}/team/app:1", core.address());
    let copy = |credentials: &str| {
        let mut command = Command::new(&skopeo);
        command.args([
            "--insecure-policy",
            "copy",
            "-q",
            "--dest-tls-verify=false",
            "--dest-creds",
            credentials,
        ]);
        tool::output(command.args([&source, &remote]))
    };
    let login = |password: &str| {
        let mut command = Command::new(&skopeo);
        command.args(["login", "--tls-verify=false", "--authfile"]).arg(stage.path("auth.json"));
        tool::output(command.args(["-u", "alice", "-p", password, core.address()]))
    };

    assert!(!copy("alice:wrong").status.success());
    assert!(!copy("reader:reader secret").status.success(), "a user who may only pull has pushed");
    assert!(!login("wrong").status.success());
    assert!(login("correct horse").status.success());
    let copied = copy("alice:correct horse");
    assert!(copied.status.success(), "{}", String::from_utf8_lossy(&copied.stderr));

    core.user(&["passwd", "alice", "--password-file", "-"], "battery staple");
    wait::blocking("the new password counts", || copy("alice:battery staple").status.success());
    assert!(!copy("alice:correct horse").status.success());
    core.user(&["delete", "alice"], "");
    wait::blocking("the user is gone", || !copy("alice:battery staple").status.success());
    core.said_nothing_of(&["correct horse", "battery staple", "reader secret"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn skopeo_gets_a_token_and_copies_with_it() {
    let Some(skopeo) = tool::find("skopeo") else { return };
    let stage = Stage::new();
    let core = stage.start_with_tokens("", "").with(&people());
    crate::registry::image_layout(&stage.path("in"), 2);
    let source = format!("oci:{}:latest", stage.path("in").display());
    let remote = format!("docker://{}/team/app:1", core.address());
    let run =
        |arguments: &[&str]| tool::output(Command::new(&skopeo).arg("--insecure-policy").args(arguments));
    let auth = stage.path("auth.json").display().to_string();
    let login = ["login", "--tls-verify=false", "--authfile", &auth, "-u", "alice", "-p"];
    assert!(!run(&[&login[..], &["wrong", core.address()]].concat()).status.success());
    let logged_in = run(&[&login[..], &["correct horse", core.address()]].concat());
    assert!(logged_in.status.success(), "{}", String::from_utf8_lossy(&logged_in.stderr));
    let copied = run(&["copy", "-q", "--authfile", &auth, "--dest-tls-verify=false", &source, &remote]);
    assert!(copied.status.success(), "{}", String::from_utf8_lossy(&copied.stderr));
    let back = format!("oci:{}:latest", stage.path("back").display());
    let pull = ["copy", "-q", "--src-tls-verify=false", "--src-creds"];
    let pulled = run(&[&pull[..], &["reader:reader secret", &remote, &back]].concat());
    assert!(pulled.status.success(), "{}", String::from_utf8_lossy(&pulled.stderr));
    assert!(!run(&[&pull[..], &["writer:writer secret", &remote, &back]].concat()).status.success());
    // Without credentials, the token server grants nothing.
    assert!(
        !run(&["copy", "-q", "--src-tls-verify=false", "--src-no-creds", &remote, &back]).status.success()
    );
    assert!(core.metric("gossamer_access_tokens_issued_total") >= 3.0);
    core.said_nothing_of(&["correct horse", "reader secret", "writer secret", "eyJ"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_covers_only_the_requested_scope_and_works_at_every_core() {
    let stage = Stage::new();
    let core = stage.start_with_tokens("", "refresh_seconds = 3600").with(&people());
    let manifest = core.push("team/app", "1", ("alice", "correct horse")).await;

    // As clients do it: refused, told where to get a token, and accepted with that token.
    let refused = core.get("/v2/team/app/manifests/1").await;
    let (realm, service, scope) = challenge(&refused);
    assert_eq!((service.as_str(), scope.as_str()), ("test", "repository:team/app:pull"));
    assert_eq!(realm, format!("http://{}/token", core.address()));
    let answer = core.ask_token(&scope, Some(("reader", "reader secret"))).await;
    assert_eq!(answer["scope"], "repository:team/app:pull");
    assert_eq!(answer["expires_in"], 300);
    let token = answer["token"].as_str().unwrap().to_owned();
    assert_eq!(core.get_as("/v2/team/app/manifests/1", &bearer(&token)).await.status(), StatusCode::OK);
    assert_eq!(core.get_as("/v2/", &bearer(&token)).await.status(), StatusCode::OK);

    // It is not valid for another repository, for other actions, or for the admin API.
    let elsewhere = core.get_as("/v2/team/other/tags/list", &bearer(&token)).await;
    assert_eq!(elsewhere.status(), StatusCode::UNAUTHORIZED);
    assert!(elsewhere.headers()["www-authenticate"].to_str().unwrap().contains("insufficient_scope"));
    let push = core.put_as("/v2/team/app/manifests/2", &bearer(&token), &manifest).await;
    assert_eq!(push.status(), StatusCode::UNAUTHORIZED);
    assert_eq!(core.get_as("/api/v1/members", &bearer(&token)).await.status(), StatusCode::FORBIDDEN);
    assert_eq!(
        core.get_as("/token?service=test&scope=repository:team/app:pull", &bearer(&token)).await.status(),
        StatusCode::UNAUTHORIZED
    );

    // Actions that are not allowed are left out of the token.
    let answer =
        core.ask_token("repository:team/app:pull,push,delete", Some(("reader", "reader secret"))).await;
    assert_eq!(answer["scope"], "repository:team/app:pull");
    let answer = core.ask_token("repository:open/x:pull", Some(("reader", "reader secret"))).await;
    assert_eq!(answer["scope"], "");
    assert_eq!(
        core.ask_token("repository:public/x:pull,push", None).await["scope"],
        "repository:public/x:pull"
    );
    assert_eq!(core.ask_token("repository:team/app:pull", None).await["error"], "invalid_grant");
    assert_eq!(
        core.ask_token("repository:team/app:pull", Some(("reader", "x"))).await["errors"][0]["code"],
        "UNAUTHORIZED"
    );

    // Another core of the mesh accepts the token. A core of another mesh does not.
    let further = stage.start_further(&core).await.with(&people());
    assert_eq!(further.get("/livez").await.status(), StatusCode::OK);
    let there = further.get_as("/v2/team/app/manifests/1", &bearer(&token)).await;
    assert_eq!(there.status(), StatusCode::NOT_FOUND, "it has its own registry");
    let other_stage = Stage::new();
    let other = other_stage.start_with_tokens("", "").with(&people());
    let there = other.get_as("/v2/team/app/manifests/1", &bearer(&token)).await;
    assert_eq!(there.status(), StatusCode::UNAUTHORIZED);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refresh_token_can_only_be_exchanged_for_tokens() {
    let stage = Stage::new();
    let core = stage.start_with_tokens("", "refresh_seconds = 3600").with(&people());
    let scope = "repository:team/app:pull,push";
    let form = [
        ("grant_type", "password"),
        ("service", "test"),
        ("client_id", "test"),
        ("access_type", "offline"),
        ("scope", scope),
        ("username", "alice"),
        ("password", "correct horse"),
    ];
    let (status, answer) = core.post_token(&form).await;
    assert_eq!((status, &answer["scope"]), (StatusCode::OK, &json!(scope)));
    let refresh = answer["refresh_token"].as_str().unwrap().to_owned();
    let access = answer["access_token"].as_str().unwrap().to_owned();
    assert_eq!(core.get_as("/v2/", &bearer(&refresh)).await.status(), StatusCode::UNAUTHORIZED);

    let again = |token: &str| {
        vec![
            ("grant_type", "refresh_token".to_owned()),
            ("service", "test".to_owned()),
            ("scope", scope.to_owned()),
            ("refresh_token", token.to_owned()),
        ]
    };
    let (status, answer) = core.post_token(&again(&refresh)).await;
    assert_eq!((status, &answer["scope"]), (StatusCode::OK, &json!(scope)));
    let token = answer["access_token"].as_str().unwrap().to_owned();
    assert_eq!(core.get_as("/v2/team/app/tags/list", &bearer(&token)).await.status(), StatusCode::NOT_FOUND);
    assert_eq!(core.post_token(&again(&access)).await.0, StatusCode::UNAUTHORIZED);
    assert_eq!(core.post_token(&again("")).await.0, StatusCode::UNAUTHORIZED);

    for (change, status) in [
        (("password", "wrong"), StatusCode::UNAUTHORIZED),
        (("service", "another"), StatusCode::BAD_REQUEST),
        (("grant_type", "client_credentials"), StatusCode::BAD_REQUEST),
    ] {
        let form = form.map(|(name, value)| if name == change.0 { change } else { (name, value) });
        assert_eq!(core.post_token(&form).await.0, status, "{change:?}");
    }

    // A changed password invalidates every token that was issued for the old one.
    core.user(&["passwd", "alice", "--password-file", "-"], "battery staple");
    wait::until("the old tokens are refused", async || {
        core.get_as("/v2/team/app/tags/list", &bearer(&token)).await.status() == StatusCode::UNAUTHORIZED
    })
    .await;
    assert_eq!(core.post_token(&again(&refresh)).await.0, StatusCode::UNAUTHORIZED);
    core.said_nothing_of(&["correct horse", "battery staple", "eyJ"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_modified_token_is_refused() {
    let stage = Stage::new();
    let core = stage.start_with_tokens("", "").with(&people());
    let answer = core.ask_token("repository:team/app:pull", Some(("reader", "reader secret"))).await;
    let token = answer["token"].as_str().unwrap();
    let parts: Vec<&str> = token.split('.').collect();
    let [header, claims] = [0, 1].map(|part| stage::open(parts[part]));
    let rebuild = |header: &Value, claims: &Value, signature: &str| {
        format!("{}.{}.{signature}", stage::close(header), stage::close(claims))
    };
    let mut wider = claims.clone();
    wider["access"] = json!([{ "type": "repository", "name": "team/app", "actions": ["pull", "push", "*"] }]);
    let mut admin = claims.clone();
    admin["sub"] = json!("admin");
    admin["kind"] = json!("admin");
    let mut later = claims.clone();
    later["exp"] = json!(9_999_999_999_u64);
    let with = |name: &str, value: Value| {
        let mut header = header.clone();
        header[name] = value;
        header
    };
    let stranger = issuer::Key::generate("mallory");
    let mut theirs = with("x5c", json!([stranger.certificate()]));
    theirs["kid"] = json!(stranger.certificate_digest());
    let attacks = [
        ("a wider scope", rebuild(&header, &wider, parts[2])),
        ("another principal", rebuild(&header, &admin, parts[2])),
        ("a later end", rebuild(&header, &later, parts[2])),
        ("no algorithm", rebuild(&with("alg", json!("none")), &claims, "")),
        ("no algorithm, old signature", rebuild(&with("alg", json!("none")), &claims, parts[2])),
        ("no signature", rebuild(&header, &claims, "")),
        ("two parts", format!("{}.{}", parts[0], parts[1])),
        ("a symmetric algorithm", stranger.hmac(&with("alg", json!("HS256")), &admin, &header["x5c"][0])),
        ("a key of its own", stranger.sign(&with("jwk", stranger.jwk()), &admin)),
        ("a key at a URL", stranger.sign(&with("jku", json!("https://mallory.test/keys")), &admin)),
        ("a chain at a URL", stranger.sign(&with("x5u", json!("https://mallory.test/chain")), &admin)),
        ("a chain of its own", stranger.sign(&theirs, &admin)),
        ("the core's chain, its own key", stranger.sign(&header, &admin)),
        ("no chain", stranger.sign(&with("x5c", json!([])), &admin)),
        ("another type", rebuild(&with("typ", json!("JWT")), &claims, parts[2])),
    ];
    assert_eq!(core.get_as("/v2/", &bearer(token)).await.status(), StatusCode::OK);
    for (what, token) in attacks {
        let answer = core.get_as("/v2/", &bearer(&token)).await;
        assert_eq!(answer.status(), StatusCode::UNAUTHORIZED, "{what}");
    }
    for authorization in ["Bearer", "Bearer ", "Basic", "Basic !!!", "Digest x", "", "Basic OnNlY3JldA=="] {
        let answer = core.get_as("/v2/", authorization).await;
        assert_eq!(answer.status(), StatusCode::UNAUTHORIZED, "{authorization:?}");
    }
    let twice = core.client.get(core.url("/v2/")).header("authorization", bearer(token));
    let twice = twice.header("authorization", "Basic eDp5").send().await.unwrap();
    assert_eq!(twice.status(), StatusCode::UNAUTHORIZED);
    core.said_nothing_of(&["reader secret", "eyJ"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_policy_distinguishes_new_from_moved_tags_and_lists_only_what_may_be_pulled() {
    let stage = Stage::new();
    let core = stage.start("").with(&people());
    let alice = ("alice", "correct horse");
    let creator = ("creator", "creator secret");
    let first = core.push("team/app", "latest", alice).await;
    let second = core.manifest("team/app", "second", alice).await;

    let put = async |tag: &str, who, manifest: &Value| {
        core.put_as(&format!("/v2/team/app/manifests/{tag}"), &stage::basic(who), manifest).await.status()
    };
    assert_eq!(put("latest", creator, &second).await, StatusCode::FORBIDDEN, "an existing tag was moved");
    assert_eq!(put("latest", creator, &first).await, StatusCode::CREATED, "the tag does not change");
    assert_eq!(put("new", creator, &second).await, StatusCode::CREATED);
    assert_eq!(put("new", creator, &first).await, StatusCode::FORBIDDEN);
    assert_eq!(put("latest", ("reader", "reader secret"), &first).await, StatusCode::FORBIDDEN);
    assert_eq!(put("latest", alice, &second).await, StatusCode::CREATED);
    let by_digest =
        format!("{}?tag=latest&tag=third", gossamer_tests::oci::digest(first.to_string().as_bytes()));
    assert_eq!(put(&by_digest, creator, &first).await, StatusCode::FORBIDDEN);
    assert_eq!(
        core.get_as("/v2/team/app/manifests/third", &stage::basic(alice)).await.status(),
        StatusCode::NOT_FOUND
    );
    // Of eight concurrent pushes, exactly one sets the tag.
    let race = (0..8).map(|number| {
        let core = &core;
        async move {
            let manifest =
                core.manifest("team/app", &format!("racer {number}"), ("creator", "creator secret")).await;
            core.put_as(
                "/v2/team/app/manifests/race",
                &stage::basic(("creator", "creator secret")),
                &manifest,
            )
            .await
            .status()
        }
    });
    let ended = futures::future::join_all(race).await;
    assert_eq!(ended.iter().filter(|status| **status == StatusCode::CREATED).count(), 1, "{ended:?}");
    let delete = core.request(Method::DELETE, "/v2/team/app/manifests/latest", &stage::basic(creator));
    assert_eq!(delete.send().await.unwrap().status(), StatusCode::FORBIDDEN);

    // A mount requires permission to pull from the source. Without it, it becomes a normal upload.
    let blob = first["layers"][0]["digest"].as_str().unwrap();
    for (from, status) in [("&from=team/app", StatusCode::ACCEPTED), ("", StatusCode::ACCEPTED)] {
        let path = format!("/v2/open/copy/blobs/uploads/?mount={blob}{from}");
        let mount = core
            .request(Method::POST, &path, &stage::basic(("writer", "writer secret")))
            .send()
            .await
            .unwrap();
        assert_eq!(mount.status(), status, "{from}");
    }
    let seen =
        core.get_as(&format!("/v2/open/copy/blobs/{blob}"), &stage::basic(("writer", "writer secret"))).await;
    assert_eq!(seen.status(), StatusCode::NOT_FOUND);

    // The answer is the same whether the manifest exists or not.
    for path in ["/v2/team/app/manifests/latest", "/v2/team/none/manifests/latest"] {
        assert_eq!(core.get(path).await.status(), StatusCode::UNAUTHORIZED, "{path}");
        let answer = core.get_as(path, &stage::basic(("writer", "writer secret"))).await;
        assert_eq!(answer.status(), StatusCode::FORBIDDEN, "{path}");
    }
    core.push("open/tool", "1", ("writer", "writer secret")).await;
    let catalog = async |who| {
        let answer = core.get_as("/v2/_catalog", &stage::basic(who)).await;
        answer.json::<Value>().await.unwrap()["repositories"].clone()
    };
    assert_eq!(catalog(alice).await, json!(["team/app"]));
    assert_eq!(catalog(("writer", "writer secret")).await, json!(["open/tool"]));
    assert_eq!(core.get("/v2/_catalog").await.status(), StatusCode::UNAUTHORIZED);
    assert_eq!(core.get_as("/api/v1/members", &stage::basic(alice)).await.status(), StatusCode::FORBIDDEN);
}

#[tokio::test(flavor = "multi_thread")]
async fn refusals_by_the_policy_name_the_rule() {
    let stage = Stage::new();
    let core = stage.start("").with(&people());
    assert_eq!(core.get("/livez").await.status(), StatusCode::OK);
    let reader = stage::basic(("reader", "reader secret"));
    for (path, who, status) in
        [("/v2/some/where/tags/list", None, 401), ("/v2/open/where/tags/list", Some(&reader), 403)]
    {
        let refused = match who {
            Some(who) => core.get_as(path, who).await,
            None => core.get(path).await,
        };
        assert_eq!(refused.status(), status, "{path}");
        let id = refused.headers()["gossamer-decision"].to_str().unwrap();
        let said = core.get_as(&format!("/api/v1/decisions/{id}"), &bearer(stage::ADMIN)).await;
        let said: Value = said.json().await.unwrap();
        assert_eq!(said["trail"]["input"]["access"]["action"], "pull", "{said:#}");
        assert_eq!(said["denied_by"]["rule"], "output", "{said:#}");
        assert_eq!(said["denied_by"]["decision"]["status"], status, "{said:#}");
        assert_eq!(said["denied_by"]["allow"], false, "{said:#}");
        assert!(said["denied_by"]["line"].is_number(), "{said:#}");
        assert_eq!(said["replay"]["equal"], true, "{said:#}");
        assert_eq!(said["replay"]["policy_is_active"], true, "{said:#}");
    }
}

#[test]
fn the_command_line_manages_the_accounts() {
    let stage = Stage::quiet();
    let core = stage.start("");
    core.user(&["create", "alice", "--group", "dev", "--group", "ops"], "correct horse");
    core.user(&["create", "bob", "--scheme", "bcrypt"], "bob secret");
    let users = || {
        serde_json::from_str::<Value>(&core.user(&["list", "--output", "json"], "")).unwrap()["users"].take()
    };
    let alice = users()[0].take();
    assert_eq!([&alice["name"], &alice["groups"]], [&json!("alice"), &json!(["dev", "ops"])]);
    core.user(&["groups", "bob", "ops"], "");
    let table = core.user(&["list"], "");
    assert!(table.contains("bob    ops"), "{table}");
    for (arguments, code) in [
        (&["create", "alice"][..], 1),
        (&["create", "a:b"][..], 1),
        (&["passwd", "carol"][..], 3),
        (&["delete", "carol"][..], 3),
    ] {
        assert_eq!(core.user_output(arguments, "x").status.code(), Some(code), "{arguments:?}");
    }
    assert_eq!(core.user_output(&["create", "dave"], "").status.code(), Some(1), "an empty password");
    core.user(&["delete", "bob"], "");
    assert_eq!(users(), json!([alice]));
}
