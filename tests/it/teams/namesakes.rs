//! A name of single sign-on stays with its person until an administrator passes it on.

use gossamer_tests::mesh::TestMesh;
use serde_json::{Value, json};
use time::OffsetDateTime;

use super::Person;
use crate::PROGRAMS;
use crate::auth::issuer::Key;

const SAM: &str = "oidc/company/sam";

/// A new token of somebody who is called sam.
fn id_token(key: &Key, issuer: &str, subject: &Value) -> String {
    let now = OffsetDateTime::now_utc().unix_timestamp();
    let claims = json!({
        "iss": format!("https://localhost:1/{issuer}"), "aud": "a", "sub": subject, "login": "sam", "iat": now,
        "exp": now + 300,
    });
    key.sign(&json!({ "alg": "ES256", "kid": "one" }), &claims)
}

/// People sign in at `company`, and not at `ci`.
fn settings(keys: &std::path::Path) -> String {
    let issuer = |name: &str| {
        format!(
            "{{ name = '{name}', issuer = 'https://localhost:1/{name}', audience = ['a'], subject_claim = 'login', \
             jwks = 'file://{}' }}",
            keys.display()
        )
    };
    format!(
        "issuers = [{}, {}]\nsso = [{{ issuer = 'company', client_id = 'a' }}]",
        issuer("company"),
        issuer("ci")
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn a_namesake_is_refused_until_the_name_is_bound_anew_or_released() {
    let key = Key::generate("one");
    let keys = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&keys, json!({ "keys": [key.jwk()] }).to_string()).unwrap();
    let mesh = TestMesh::start_private(PROGRAMS, "", &settings(keys.path())).await;
    let admin = Person::admin(&mesh);
    let sam = |issuer: &str, subject: Value| Person::with(&mesh, &id_token(&key, issuer, &subject));
    admin.run("rule set old --principals oidc/company/s* --repositories old/** --rights pull");
    admin.run("team create pay");
    admin.run(&format!("team add pay {SAM} --role owner"));
    admin.is_refused(&format!("user rebind {SAM}"), "nobody has signed in");
    assert_eq!(sam("company", json!("first")).push("pay/web", "v1", "").await, 201);

    sam("company", json!("second")).is_refused("whoami", "belongs to another account");
    assert!(!sam("company", Value::Null).may_log_in().await);
    std::fs::write(mesh.path("jwt"), id_token(&key, "company", &json!("second"))).unwrap();
    admin.is_refused("access-token exchange pay/ci --token-file jwt", "belongs to another account");
    for subject in [json!("first"), json!("second"), Value::Null] {
        assert!(sam("ci", subject).may_log_in().await);
    }

    sam("company", json!("first")).is_refused(&format!("user rebind {SAM}"), "`administer`");
    admin.is_refused("user rebind oidc/ci/*", "only names of single sign-on");
    for (name, subject) in [(SAM, "second"), ("oidc/company/*", "third")] {
        admin.run(&format!("user rebind {name}"));
        assert_eq!(sam("company", json!(subject)).push("pay/web", subject, "").await, 201);
        assert!(!sam("company", json!("first")).may_log_in().await);
    }

    let deleted = admin.json(&format!("user delete {SAM}"));
    assert!(deleted["notes"].to_string().contains("the rule old still matches"), "{deleted}");
    assert_eq!(sam("company", json!("fourth")).push("pay/web", "v2", "").await, 403);
    assert!(!sam("company", json!("third")).may_log_in().await);
}
