//! Blobs and the time: what a policy gets, what is recorded, and that nothing is reused.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, SystemTime};

use gossamer_oci::Digest;
use gossamer_policy::suite::{Fixtures, Suite, Verdict};
use gossamer_policy::{
    Answer, BlobRead, BlobReference, EvalError, How, Input, Lookup, LookupError, Lookups, PolicySource,
};
use serde_json::json;

use crate::support::{PLACES, Registry, forward, policies, source};

/// More digits than a float keeps.
const START: i64 = 1_800_000_000_000_000_001;

/// A store whose repositories say what they have, and a clock. Each read of either is one tick.
#[derive(Default)]
struct World(AtomicI64);

impl Lookups for World {
    fn answer(&self, _: &Lookup) -> Result<Answer, LookupError> {
        Err(LookupError::NotRecorded)
    }

    fn read_blob(&self, reference: &BlobReference) -> BlobRead {
        self.0.fetch_add(1, Ordering::Relaxed);
        let reference = reference.clone();
        BlobRead::Pending(Box::pin(async move {
            let content = match reference.repository.as_str().split('/').next().unwrap() {
                "report" => br#"{"high": 3}"#.to_vec(),
                "full" => vec![b'a'; 1 << 20],
                "large" => vec![b'a'; (1 << 20) + 1],
                "binary" => vec![0xff],
                "broken" => return Err(EvalError::Lookup("the disk is gone".to_owned())),
                "slow" => {
                    tokio::time::sleep(Duration::from_millis(1200)).await;
                    b"late".to_vec()
                }
                _ => return Ok(None),
            };
            reference.text(&content).map(Some)
        }))
    }

    fn now_ns(&self) -> Result<i64, LookupError> {
        Ok(START + self.0.fetch_add(1, Ordering::Relaxed))
    }
}

/// Forwards with the JSON of `term` as the key.
fn module(term: &str) -> String {
    let digest = Digest::sha256(b"");
    format!(
        r#"package router
blob(repository) := oci.blob(concat("@", [repository, "{digest}"]))
default output := {{"action": "forward", "repository": "undefined"}}
output := {{"action": "forward", "repository": json.marshal({term})}}
"#
    )
}

fn router(term: &str) -> PolicySource {
    source(&module(term), "")
}

fn get() -> Input {
    Input::new("GET", "/")
}

#[tokio::test]
async fn each_is_read_once_and_replays_and_shadows_get_the_same() {
    let term =
        r#"[time.now_ns(), json.unmarshal(blob("report")).high, count(blob("report")), time.now_ns() + 1]"#;
    for place in PLACES {
        let (policies, world) = (policies().await, Arc::new(World::default()));
        let policy = place.take(&policies, &router(term)).await.unwrap();
        let (decision, trail) = policies.decide(&policy, get(), world.clone()).await.unwrap();
        assert_eq!(decision, forward(&format!("[{START},3,11,{}]", START + 1)));
        let blobs = json!([{ "repository": "report", "digest": Digest::sha256(b""), "size": 11 }]);
        assert_eq!(json!(trail)["input"]["observed"], json!({ "now_ns": START, "blobs": blobs }));
        let light = trail.input.without_blob_texts();
        assert_eq!((trail.input.blob_bytes(), light.blob_bytes(), json!(light)), (11, 0, json!(trail.input)));

        assert_eq!(policies.replay(&policy, &trail).await.unwrap(), decision);
        let explained = json!(policies.explain(&policy, &trail).await.unwrap()).to_string();
        assert!(explained.contains(&format!("[{START},3,")), "{explained}");
        let shadow = place.take(&policies, &router(&format!("({term})"))).await.unwrap();
        assert!(policies.compare(&policy, &trail, &shadow, world.clone()).await.unwrap().is_none());
        assert_eq!(world.0.load(Ordering::Relaxed), 2);

        let (later, _) = policies.decide(&policy, trail.input.clone(), world.clone()).await.unwrap();
        assert_eq!(later, forward(&format!("[{},3,11,{}]", START + 2, START + 3)));
        let plain = place.take(&policies, &router("input.observed")).await.unwrap();
        let (decision, trail) = policies.decide(&plain, trail.input.clone(), world).await.unwrap();
        assert_eq!((decision, trail.input.observed()), (forward("undefined"), None));
    }
}

#[tokio::test]
async fn only_a_decision_that_read_neither_is_remembered() {
    let valid = |exp: i64| {
        let token = format!(
            r#"io.jwt.encode_sign({{"alg": "HS256"}}, {{"exp": {exp}}}, {{"kty": "oct", "k": "YQ"}})"#
        );
        format!(r#"io.jwt.decode_verify({token}, {{"secret": "a"}})[0]"#)
    };
    for place in PLACES {
        let policies = policies().await;
        for (term, key, is_remembered) in [
            ("time.now_ns() > 0", "true", false),
            (&valid(1_800_000_001), "true", false),
            (&valid(1_799_999_999), "false", false),
            (r#"blob("missing")"#, "undefined", false),
            (r#"count(blob("full/a")) + count(blob("full/b"))"#, "2097152", false),
            (r#"[time.now_ns() | input.method == "PUT"]"#, "[]", true),
            ("rego.metadata.chain()", r#"[{"path":["router","output"]}]"#, true),
        ] {
            let policy = place.take(&policies, &router(term)).await.unwrap();
            policies.decide(&policy, get(), Arc::new(World::default())).await.unwrap();
            let (decision, trail) =
                policies.decide(&policy, get(), Arc::new(World::default())).await.unwrap();
            assert_eq!((decision, trail.how == How::Memo), (forward(key), is_remembered), "{place:?} {term}");
        }
    }
}

#[tokio::test]
async fn a_blob_that_cannot_be_read_fails_the_evaluation_and_its_retry_without_a_quarantine() {
    let policies = policies().await;
    for place in PLACES {
        for (term, why) in [
            (r#"[1 | not blob("large")]"#, "it has 1048577 bytes, which is more than 1 MiB"),
            (r#"blob("binary")"#, "it is not UTF-8"),
            (r#"blob("broken")"#, "the disk is gone"),
            (r#"[blob("full/a"), blob("full/b"), blob("report")]"#, "2 MiB together"),
            (r#"[blob($"missing/{n}") | some n in numbers.range(1, 17)]"#, "may read 16 blobs"),
            (r#"oci.blob("report:latest")"#, "expects name@digest"),
        ] {
            let policy = place.take(&policies, &router(term)).await.unwrap();
            for _ in 0..4 {
                let attempt = policies.attempt(&policy, get(), Arc::new(World::default())).await.unwrap_err();
                assert!(attempt.error.to_string().contains(why), "{place:?} {term}: {}", attempt.error);
                assert_eq!(policies.retry(&policy, &attempt).await.unwrap_err(), attempt.error);
            }
        }
    }
}

#[tokio::test]
async fn a_slow_store_takes_neither_the_time_limit_nor_the_policys_only_child() {
    let policies = policies().await;
    for place in PLACES {
        let policy = place.take(&policies, &router("count(blob(input.path))")).await.unwrap();
        let ask = |path| policies.decide(&policy, Input::new("GET", path), Arc::new(World::default()));
        let mut slow = Box::pin(ask("slow"));
        tokio::select! {
            biased;
            _ = &mut slow => panic!("the other request has waited"),
            quick = ask("report") => assert_eq!(quick.unwrap().0, forward("11")),
        }
        assert_eq!(slow.await.unwrap().0, forward("4"));
    }
}

#[tokio::test]
async fn the_time_is_that_of_the_system() {
    let (policies, now) = (policies().await, || SystemTime::UNIX_EPOCH.elapsed().unwrap().as_nanos());
    let (policy, before) = (policies.trust(&router("time.now_ns()")).unwrap(), now());
    let (_, trail) = policies.decide(&policy, get(), Arc::new(Registry::default())).await.unwrap();
    assert!((before..=now()).contains(&json!(trail.input.observed())["now_ns"].as_u64().unwrap().into()));
}

#[tokio::test]
async fn routes_depend_on_neither() {
    let policies = policies().await;
    for (call, why) in [("time.now_ns()", "depend on the time"), (r#"blob("a")"#, "depend on a blob")] {
        let text = format!("{}gossamer_routes := [] if {call}", module("1"));
        let refused = policies.admit(&source(&text, "")).await.unwrap_err().to_string();
        assert!(refused.contains(why), "{refused}");
    }
}

#[tokio::test]
async fn a_policy_keeps_its_own_meaning_of_the_names() {
    let policies = policies().await;
    let text = r#"package router
import data.time
oci.blob("own")
output := {"action": "forward"} if { oci.blob("own"); time.now_ns == 1 with time.now_ns as 1 }"#;
    let policy = policies.trust(&source(text, "")).unwrap();
    assert_eq!(policies.decide(&policy, get(), Arc::new(World::default())).await.unwrap().0, forward(""));
}

#[test]
fn tests_get_both_from_fixtures_or_replace_them() {
    let tests = r#"package router
test_now if time.now_ns() == 1000000002
test_with if output.repository == "5" with time.now_ns as 5
test_json if json.unmarshal(blob("a")) == {"high": 3}
test_text if blob("b") == "text"
test_missing if not blob("c")
test_replaced if blob("c") == "x" with oci.blob as "x"
"#;
    let digest = Digest::sha256(b"");
    let blobs = json!({ format!("a@{digest}"): { "high": 3 }, format!("b@{digest}"): "text" });
    let fixtures = json!({ "now": "1970-01-01T00:00:01.000000002Z", "blobs": blobs }).to_string();
    let modules = vec![("a.rego".into(), module("time.now_ns()")), ("a_test.rego".into(), tests.into())];
    let suite = Suite { modules, data: json!({}), fixtures: Fixtures::parse(&fixtures).unwrap() };
    let outcomes = suite.run().unwrap();
    assert_eq!(
        outcomes.iter().map(|one| one.verdict).collect::<Vec<_>>(),
        [Verdict::Passed; 6],
        "{outcomes:?}"
    );
    assert_eq!(json!(suite.observed_dry_run(get()).unwrap().1), json!({ "now_ns": 1_000_000_002 }));
    for wrong in [r#"{"now": "today"}"#, r#"{"blobs": {"a:b": ""}}"#] {
        assert!(Fixtures::parse(wrong).is_err(), "{wrong}");
    }
}
