//! Builds exchange their OIDC tokens for those of a team's robot.

use axum::Router;
use axum::extract::RawQuery;
use axum::routing::get;
use gossamer_tests::mesh::TestMesh;
use gossamer_tests::tool;
use http::HeaderMap;
use serde_json::json;
use time::OffsetDateTime;
use tokio::net::TcpListener;

use super::Person;
use crate::PROGRAMS;
use crate::auth::issuer::Key;
use crate::manual::blocks;

fn id_token(key: &Key, repository: &str, reference: &str) -> String {
    let now = OffsetDateTime::now_utc().unix_timestamp();
    let claims = json!({
        "iss": "https://ci.example.org", "aud": "127.0.0.1", "sub": format!("repo:{repository}"), "iat": now, "exp": now + 300,
        "repository": repository, "ref": reference,
    });
    key.sign(&json!({ "alg": "ES256", "kid": "one", "typ": "JWT" }), &claims)
}

/// Answers as GitHub Actions does. Returns its URL.
async fn actions(token: String) -> String {
    let answer = async move |RawQuery(query): RawQuery, headers: HeaderMap| {
        assert_eq!(query.as_deref(), Some("api-version=2.0&audience=127.0.0.1"));
        assert_eq!(headers["authorization"], "Bearer of-the-job");
        json!({ "value": token }).to_string()
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/token?api-version=2.0", listener.local_addr().unwrap());
    #[expect(clippy::disallowed_methods, reason = "it ends with the test")]
    tokio::spawn(axum::serve(listener, Router::new().route("/token", get(answer))).into_future());
    url
}

#[tokio::test(flavor = "multi_thread")]
async fn a_build_gets_an_hour_as_the_robot_that_is_bound_to_its_claims() {
    let key = Key::generate("one");
    let keys = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&keys, json!({ "keys": [key.jwk()] }).to_string()).unwrap();
    let issuer = format!(
        "issuers = [{{ name = 'github', issuer = 'https://ci.example.org', audience = ['127.0.0.1'], jwks = 'file://{}' }}]",
        keys.path().display()
    );
    let mesh = TestMesh::start_private(PROGRAMS, "", &issuer).await;
    let admin = Person::admin(&mesh);
    let build = Person::with(&mesh, "an-expired-token");
    admin.run("team create shop");
    let [_, _, bind, in_build] = blocks("operating/access-tokens");
    admin.run(&bind.trim().strip_prefix("gossamer ").unwrap().replace('\'', ""));
    let exchange = "access-token exchange shop/ci --token-file jwt";
    let old =
        json!({ "iss": "https://ci.example.org", "aud": "127.0.0.1", "sub": "a", "iat": 1, "exp": 300 });
    for (token, cause) in [
        (key.sign(&json!({ "alg": "ES256", "kid": "one" }), &old), "has expired"),
        (id_token(&key, "acme/shop2", "refs/tags/v1"), "no binding"),
        (id_token(&key, "acme/shop", "refs/heads/v1"), "no binding"),
        (id_token(&Key::generate("one"), "acme/shop", "refs/tags/v1"), "not valid"),
    ] {
        std::fs::write(mesh.path("jwt"), token).unwrap();
        build.is_refused(exchange, cause);
    }

    let token = id_token(&key, "acme/shop", "refs/tags/v1");
    std::fs::write(mesh.path("jwt"), format!("{token}\n")).unwrap();
    build.is_refused(&format!("{exchange} --ttl 2h"), "an hour at most");
    let given = build.json(exchange);
    assert_eq!(given["expires"].as_u64().unwrap() - given["created"].as_u64().unwrap(), 3_600);
    assert_eq!(given["created_by"], "oidc/github/repo:acme/shop");

    let in_build = in_build.replace("https://registry.example.org", &mesh.base());
    let arguments = in_build.trim().strip_prefix("TOKEN=$(gossamer ").unwrap().trim_end_matches(')');
    let mut command = mesh.command();
    command.args(arguments.split(' ')).env("ACTIONS_ID_TOKEN_REQUEST_URL", actions(token).await);
    let robot = Person::with(&mesh, &tool::run(command.env("ACTIONS_ID_TOKEN_REQUEST_TOKEN", "of-the-job")));
    assert_eq!([robot.push("shop/web", "v1", "").await, robot.push("other", "v1", "").await], [201, 403]);
    admin.run("user disable oidc/github/repo:acme/shop");
    assert!(!robot.may_log_in().await);
    admin.run("user enable oidc/github/repo:acme/shop");
    let robot = build.token(exchange);
    assert!(robot.may_log_in().await);
    admin.run("team unbind shop ci");
    build.is_refused(exchange, "no binding");
    admin.run("user disable robot/shop/ci");
    assert!(!robot.may_log_in().await);
}
