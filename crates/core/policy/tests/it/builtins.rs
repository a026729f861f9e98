//! Builtins work in an evaluator child, with its limits on files and memory, as they do in the core's process.

use std::sync::Arc;

use gossamer_policy::{EvalError, Input, Refused};
use gossamer_rego::CompileError;
use serde_json::json;

use crate::support::{PLACES, Registry, decide, forward, policies, source};

fn router(repository: &str) -> String {
    format!("package router\nimport rego.v1\noutput := {{\"found\": true, \"repository\": {repository}}}\n")
}

#[tokio::test]
async fn ordinary_expressions_never_exceed_a_limit() {
    let (policies, registry) = (policies().await, Arc::new(Registry::default()));
    let pattern = r"`^/(\w+)/(\w+)/(\w+)/[^/]{1,255}/[\pL\pN]{1,255}$`";
    let module = router(&format!(
        "concat(\"-\", [m[3] | some m in regex.find_all_string_submatch_n({pattern}, input.path, 1)])"
    ));
    for place in PLACES {
        let policy = place.take(&policies, &source(&module, "")).await.unwrap();
        for (number, rest) in (0..).zip(["d/e", "d.d/e1", "ä/größe", "世/界", "d/ö", "d/f"]) {
            let input = Input::new("GET", format!("/a/b/c{number}/{rest}"));
            let (decision, _) = decide(&policies, &policy, input, &registry).await.unwrap();
            assert_eq!(decision, forward(&format!("c{number}")), "{place:?} {rest}");
        }
    }
}

#[tokio::test]
async fn zones_and_signatures_need_nothing_from_the_machine() {
    let (policies, registry) = (policies().await, Arc::new(Registry::default()));
    let data = json!({"private": include_str!("../../../rego/tests/fixtures/keys/rsa.key"), "public": include_str!("../../../rego/tests/fixtures/keys/rsa.crt")});
    let module = router(r#"time.format([claims.iat * 1000000000, "Asia/Tokyo", "2006-01-02-15"])"#)
        + r#"token := io.jwt.encode_sign({"alg": "RS256"}, {"iat": 1700000000}, crypto.x509.parse_rsa_private_key(data.private))
claims := io.jwt.decode_verify(token, {"cert": data.public})[2]"#;
    for place in PLACES {
        let policy = place.take(&policies, &source(&module, &data.to_string())).await.unwrap();
        let (decision, _) = decide(&policies, &policy, Input::new("GET", "/"), &registry).await.unwrap();
        assert_eq!(decision, forward("2023-11-15-07"), "{place:?}");
    }
}

#[tokio::test]
async fn what_is_not_supported_fails_under_negation_too_and_is_no_strike() {
    let (policies, registry) = (policies().await, Arc::new(Registry::default()));
    let module = router("\"open\"").trim_end().to_owned()
        + " if not urlquery.decode(input.path) == \"/closed\"\ndefault output := {\"found\": false}\n";
    for place in PLACES {
        let policy = place.take(&policies, &source(&module, "")).await.unwrap();
        for _ in 0..10 {
            let error = decide(&policies, &policy, Input::new("GET", "/%ff"), &registry).await.unwrap_err();
            assert_eq!(
                error,
                EvalError::Policy("urlquery.decode does not support a result that is not UTF-8".to_owned())
            );
        }
        let (decision, _) = decide(&policies, &policy, Input::new("GET", "/a"), &registry).await.unwrap();
        assert_eq!(decision, forward("open"), "{place:?}");
    }
}

#[tokio::test]
async fn a_literal_of_the_wrong_type_is_refused_with_its_line() {
    let policies = policies().await;
    for (call, what) in [
        ("trim_prefix(input.path, 1)", "argument 2 of trim_prefix must be of type string"),
        (r#"concat("/", ["a", 1])"#, "argument 2 of concat must be of type array of string"),
        (r#"glob.match("*", "/", input.path)"#, "argument 2 of glob.match must be of type null or array"),
    ] {
        let refused = policies.admit(&source(&router(call), "")).await.unwrap_err();
        assert_eq!(refused, Refused::Module(CompileError::Construct { what: what.to_owned(), line: 3 }));
    }
}
