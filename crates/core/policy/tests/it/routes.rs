//! Routes in a policy: how they are loaded, recorded and compared, and that the bundled ones agree with `output`.

use std::sync::Arc;

use gossamer_oci::files::Naming;
use gossamer_policy::routes::Right;
use gossamer_policy::suite::{Fixtures, Suite};
use gossamer_policy::{Decision, Input};

use crate::support::{PLACES, Registry, blob, decide, forward, layer, policies, source};

const NOTES: &str = r#"package router
import rego.v1
gossamer_routes := [
	{"path": "/{repository}/search", "methods": ["POST"], "action": "forward", "right": data.right},
	{"path": "/{repository}/{name+}", "action": "file", "else": "output"},
]
output := {"action": "forward", "repository": "artifacts/notes/docs"}
"#;

#[tokio::test]
async fn a_route_decides_first_and_is_replayed_and_explained_from_the_record() {
    let policies = policies().await;
    let registry = Arc::new(Registry::default());
    let files = "artifacts/notes/docs/files";
    let reference = |name| format!("{files}:{}", Naming::Sha256.tag(name));
    let note = layer("text/plain", "a");
    for place in PLACES {
        let policy = place.take(&policies, &source(NOTES, r#"{"right": "pull"}"#)).await.unwrap();
        let get = async |name: &str| {
            let input = Input::new("GET", format!("/artifacts/notes/docs/{name}"));
            decide(&policies, &policy, input, &registry).await.unwrap().1
        };
        let other = get("b").await;
        let missed = get("a").await;
        registry.put(&reference("a"), std::slice::from_ref(&note));
        let found = get("a").await;
        registry.delete(&reference("a"));
        for (trail, expected, rules) in [
            (&other, forward("artifacts/notes/docs"), &["gossamer_routes[1]", "output"][..]),
            (&missed, forward("artifacts/notes/docs"), &["gossamer_routes[1]", "output"]),
            (&found, blob(files, &note), &["gossamer_routes[1]"]),
        ] {
            assert_eq!((&trail.decision, trail.lookups.len()), (&expected, 1));
            assert_eq!(policies.replay(&policy, trail).await, Ok(expected));
            let explained = policies.explain(&policy, trail).await.unwrap().rules;
            assert_eq!(explained.iter().map(|rule| &rule.name).collect::<Vec<_>>(), rules);
            assert_eq!((explained[0].line, policy.is_by_route(trail)), (3, rules.len() == 1));
        }
        *registry.broken.lock().unwrap() = true;
        let input = Input::new("GET", "/artifacts/notes/docs/a");
        let attempt = policies.attempt(&policy, input, registry.clone()).await.unwrap_err();
        *registry.broken.lock().unwrap() = false;
        assert!(attempt.error.to_string().contains("the disk is gone"), "{attempt:?}");
        assert_eq!(policies.retry(&policy, &attempt).await, Err(attempt.error.clone()));
    }
}

#[tokio::test]
async fn versions_that_forward_alike_differ_if_they_need_other_rights_or_commit_elsewhere() {
    let policies = policies().await;
    let registry = Arc::new(Registry::default());
    let needing = |right| policies.trust(&source(NOTES, &format!(r#"{{"right": "{right}"}}"#))).unwrap();
    let old = policies.trust(&source(&NOTES.replace("gossamer_routes", "routes"), "{}")).unwrap();
    let search = Input::new("POST", "/artifacts/notes/docs/search");
    let (_, trail) = decide(&policies, &old, search, &registry).await.unwrap();
    assert!(policies.compare(&old, &trail, &needing("push"), registry.clone()).await.unwrap().is_none());
    let difference = policies.compare(&old, &trail, &needing("pull"), registry.clone()).await.unwrap();
    assert_eq!(difference.unwrap().rules[0].rule, "gossamer_routes[0]");

    let committing = |part: &str| {
        let store = format!(r#""store", "then": "commit", "artifact_type": "a/b", "part": "{part}""#);
        let module = NOTES.replace(r#""file", "else": "output""#, &store);
        policies.trust(&source(&module, r#"{"right": "pull"}"#)).unwrap()
    };
    let put = Input::new("PUT", "/artifacts/notes/docs/a");
    let (_, trail) = decide(&policies, &committing("a"), put, &registry).await.unwrap();
    assert!(policies.compare(&committing("a"), &trail, &committing("b"), registry).await.unwrap().is_some());
}

#[tokio::test]
async fn routes_that_are_not_the_same_for_all_requests_are_refused() {
    let policies = policies().await;
    for (rules, cause) in [
        ("gossamer_routes := [] if not input.path", "line 3: gossamer_routes cannot depend on the input"),
        ("gossamer_routes := f(1)\nf(_) := g\ng := [] if not input.host", "cannot depend on the input"),
        ("gossamer_routes := oci.tags(\"a\")", "cannot depend on the registry"),
        ("gossamer_routes := request.body()", "cannot depend on a request's body"),
        ("gossamer_routes := data.missing", "is undefined"),
        ("gossamer_routes contains {\"path\": \"/\", \"action\": \"output\"}", "must be an array"),
        (
            "gossamer_routes := [{\"path\": \"/\"}]",
            "line 3: gossamer_routes[0]: the key \"action\" is missing",
        ),
    ] {
        let module =
            format!("package router\nimport rego.v1\n{rules}\noutput := {{\"found\": input.path == \"\"}}\n");
        for place in PLACES {
            let refused = place.take(&policies, &source(&module, "")).await.unwrap_err().to_string();
            assert!(refused.contains(cause), "{rules}: {refused}");
        }
    }
}

#[test]
fn a_dry_run_takes_the_route() {
    let modules = vec![("notes.rego".to_owned(), NOTES.to_owned())];
    let suite = Suite { modules, data: serde_json::json!({"right": "pull"}), fixtures: Fixtures::default() };
    let run = suite.dry_run(Input::new("POST", "/artifacts/notes/other/search")).unwrap();
    assert_eq!(
        (run.decision, &*run.explanation.rules[0].name),
        (forward("artifacts/notes/other"), "gossamer_routes[0]")
    );
}

macro_rules! bundled {
    ($name:literal) => {
        include_str!(concat!("../../../../../policies/", $name))
    };
}

/// The plugin, its module and data, and the segments from which its paths are made.
const BUNDLED: [(&str, &str, &str, &[&str]); 6] = [
    ("static", bundled!("static.rego"), bundled!("static.json"), &["file", "a/file"]),
    (
        "yum",
        bundled!("yum.rego"),
        bundled!("yum.json"),
        &["repo", "a/repo", "a/repo/Packages", "repodata", "x.rpm"],
    ),
    ("pypi", bundled!("pypi.rego"), bundled!("pypi.json"), &["simple", "a/simple/a", "x.rpm.metadata"]),
    (
        "ostree",
        concat!(bundled!("ostree.rego"), bundled!("management.rego")),
        "",
        &["repo", "a/repo", "config", "summary.sig"],
    ),
    (
        "mirror",
        concat!(bundled!("mirror.rego"), bundled!("management.rego")),
        "",
        &["web/v1", "web/v1/a", "file"],
    ),
    ("notes", bundled!("sidecar.rego"), "", &[]),
];

#[tokio::test]
async fn no_bundled_policy_has_a_route_that_never_matches() {
    let policies = policies().await;
    let others = [
        ("jobs", bundled!("jobs.rego"), ""),
        ("sdk", include_str!("../../../../gossamer-sdk/src/routing.rego"), ""),
        ("template", include_str!("../../../../gossamer/templates/policy.rego"), ""),
    ];
    let routers = BUNDLED.map(|(plugin, module, data, _)| (plugin, module, data));
    for (plugin, module, data) in routers.into_iter().chain(others) {
        let policy = policies.trust(&source(module, data)).unwrap();
        assert!(!policy.written_routes().is_empty(), "{plugin}");
        assert!(policy.dead_routes().is_empty(), "{plugin}: {:?}", policy.dead_routes());
    }
}

#[tokio::test]
async fn a_policy_with_a_route_that_never_matches_is_admitted_with_a_warning() {
    let policies = policies().await;
    let module = NOTES.replace("\n]", "\n\t{\"path\": \"/{repository}/a/{name}\", \"action\": \"file\"},\n]");
    for place in PLACES {
        let policy = place.take(&policies, &source(&module, r#"{"right": "pull"}"#)).await.unwrap();
        let warning = policy.warning().unwrap();
        assert!(warning.starts_with("gossamer_routes[2] "), "{warning}");
        assert!(warning.contains("the earlier gossamer_routes[1] "), "{warning}");
        assert_eq!(policy.dead_routes(), [warning]);
    }
}

/// A registry that has every second file.
struct HalfFull;

impl gossamer_policy::Lookups for HalfFull {
    fn answer(
        &self,
        lookup: &gossamer_policy::Lookup,
    ) -> Result<gossamer_policy::Answer, gossamer_policy::LookupError> {
        let digest = gossamer_oci::Digest::sha256(format!("{lookup:?}").as_bytes());
        let found = gossamer_policy::FoundBlob { digest, media_type: "text/plain".parse().unwrap() };
        Ok(gossamer_policy::Answer::BlobDigest((digest.hex().as_bytes()[0] < b'8').then_some(found)))
    }
}

#[tokio::test]
async fn the_routes_of_the_bundled_policies_decide_as_their_output_does() {
    let policies = policies().await;
    let long = "l".repeat(240);
    let common = ["a", "a", "x.rpm", "x.rpm", "api", "api/v1", "B", "a--b", "a.b", "", "ü \u{1}", &long];
    let mut seed = std::env::var("GOSSAMER_SEED").map_or(1, |seed| seed.parse::<usize>().unwrap());
    let mut below = |bound: usize| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (seed >> 33) % bound
    };
    for (plugin, module, data, own) in BUNDLED {
        let routed = policies.trust(&source(module, data)).unwrap();
        let plain = policies.trust(&source(&module.replace("gossamer_routes", "unused"), data)).unwrap();
        let segments = [own, own, own, &common].concat();
        let mut by_route = 0;
        for _ in 0..4_000 {
            let path: String = (0..=below(5)).flat_map(|_| ["/", segments[below(segments.len())]]).collect();
            let method = ["GET", "GET", "HEAD", "PUT", "PUT", "POST", "PATCH", "DELETE"][below(8)];
            let input = Input::new(method, format!("/artifacts/{plugin}{path}"));
            let Ok((decision, trail)) = policies.decide(&routed, input.clone(), Arc::new(HalfFull)).await
            else {
                continue;
            };
            if !routed.is_by_route(&trail) {
                continue;
            }
            by_route += 1;
            let (expected, of_output) =
                policies.decide(&plain, input.clone(), Arc::new(HalfFull)).await.unwrap();
            assert_eq!(
                (&decision, &trail.lookups),
                (&expected, &of_output.lookups),
                "{method} {}",
                input.path
            );
            if let Decision::Forward { .. } = decision {
                assert_eq!(routed.forwarding(&input).unwrap().rights, Right::of_method(method));
                assert!(
                    !path.starts_with("/api/"),
                    "the calls of Beskar's API have rights of their own: {path}"
                );
            }
        }
        assert!(by_route >= 10, "only {by_route} requests of {plugin} have a route");
    }
}
