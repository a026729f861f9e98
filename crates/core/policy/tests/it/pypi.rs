//! Tests of the bundled pypi plugin's router: pages in the format that the client prefers, and names in any spelling.

use std::sync::Arc;

use gossamer_policy::{Decision, Input, PolicySource};

use crate::support::{PLACES, Registry, blob, decide, forward, layer, policies, source};

const JSON: &str = "application/vnd.pypi.simple.v1+json";
const HTML: &str = "application/vnd.pypi.simple.v1+html";
const FILE: &str = "application/vnd.gossamer.pypi.file.v1";
const METADATA: &str = "application/vnd.gossamer.pypi.metadata.v1";
const DEMO: &str = "artifacts/pypi/team/demo";

fn shipped() -> PolicySource {
    source(
        include_str!("../../../../../policies/pypi.rego"),
        include_str!("../../../../../policies/pypi.json"),
    )
}

/// A blob as it is served: with another media type than the layer's, and with this `Cache-Control`.
fn sent(decision: Decision, sent_as: &str, kept: &str) -> Decision {
    let Decision::Blob { repository, digest, .. } = decision else { panic!("{decision:?}") };
    let media_type = Some(sent_as.parse().unwrap());
    Decision::Blob { repository, digest, media_type, cache_control: Some(kept.to_owned()) }
}

fn redirect(location: &str) -> Decision {
    Decision::Redirect { location: location.to_owned() }
}

fn registry() -> Arc<Registry> {
    use md5::Digest as _;
    let registry = Registry::default();
    let tag = hex::encode(md5::Md5::digest("demo-1.0-py3-none-any.whl"));
    registry.put(&format!("{DEMO}:{tag}"), &[layer(FILE, "wheel"), layer(METADATA, "metadata")]);
    registry.put(&format!("{DEMO}:simple"), &[layer(JSON, "page"), layer(HTML, "page")]);
    registry.put("artifacts/pypi/team/simple.index:simple", &[layer(JSON, "root"), layer(HTML, "root")]);
    registry.put("artifacts/pypi/team/simple:simple", &[layer(HTML, "the project called simple")]);
    Arc::new(registry)
}

#[tokio::test]
async fn reads_are_answered_from_the_registry_and_the_rest_by_the_plugin() {
    let (policies, registry) = (policies().await, registry());
    let page = |title| sent(blob(DEMO, &layer(HTML, title)), "text/html", "no-cache");
    let file = |kind| {
        let whole = if kind == FILE { layer(FILE, "wheel") } else { layer(METADATA, "metadata") };
        sent(blob(DEMO, &whole), "application/octet-stream", "no-cache")
    };
    let root = sent(blob("artifacts/pypi/team/simple.index", &layer(HTML, "root")), "text/html", "no-cache");
    let simple = layer(HTML, "the project called simple");
    let simple = sent(blob("artifacts/pypi/team/simple", &simple), "text/html", "no-cache");
    let team = || forward("artifacts/pypi/team");
    let rows = [
        ("GET", "simple/demo/", page("page")),
        ("HEAD", "simple/demo/", page("page")),
        ("GET", "simple/demo/demo-1.0-py3-none-any.whl", file(FILE)),
        ("GET", "simple/demo/demo-1.0-py3-none-any.whl.metadata", file(METADATA)),
        ("GET", "simple/", root),
        ("GET", "simple/simple/", simple),
        ("GET", "simple/demo", redirect("demo/")),
        ("GET", "simple/De.mo_app", redirect("de-mo-app/")),
        ("GET", "simple/De.mo_app/", redirect("../de-mo-app/")),
        ("GET", "", redirect("simple/")),
        ("POST", "", team()),
        ("PUT", "upstream", team()),
        ("GET", "upstream", team()),
        ("POST", "legacy/", team()),
        ("PATCH", "simple/demo/", team()),
        ("DELETE", "simple/demo/", team()),
        ("DELETE", "simple/demo/demo-1.0-py3-none-any.whl", team()),
    ];
    for place in PLACES {
        let policy = place.take(&policies, &shipped()).await.unwrap();
        for (method, path, expected) in &rows {
            let input = Input::new(*method, format!("/artifacts/pypi/team/{path}"));
            let (decision, trail) = decide(&policies, &policy, input, &registry).await.unwrap();
            assert_eq!(decision, *expected, "{place:?} {method} {path}");
            assert!(!trail.body_read, "{method} {path}");
        }
        let without_slash = Input::new("POST", "/artifacts/pypi/team");
        assert_eq!(decide(&policies, &policy, without_slash, &registry).await.unwrap().0, team());
    }
}

#[tokio::test]
async fn a_page_comes_in_the_form_that_the_client_wants_first() {
    let (policies, registry) = (policies().await, registry());
    let policy = policies.trust(&shipped()).unwrap();
    let rows: [(&[&str], &str, &str, &str); 6] = [
        (&[JSON, HTML, "text/html"], "", JSON, JSON),
        (&[HTML, JSON], "", HTML, HTML),
        (&["application/vnd.pypi.simple.latest+json"], "", JSON, JSON),
        (&["application/xml", "text/html"], "", HTML, "text/html"),
        (&["application/xml"], "", HTML, "text/html"),
        (&["text/html"], JSON, JSON, JSON),
    ];
    for (accept, format, kind, sent_as) in rows {
        let mut input = Input::new("GET", "/artifacts/pypi/team/simple/demo/");
        input.accept = accept.iter().map(|kind| kind.parse().unwrap()).collect();
        if !format.is_empty() {
            input.query.insert("format".to_owned(), vec![format.to_owned()]);
        }
        let (decision, _) = decide(&policies, &policy, input, &registry).await.unwrap();
        let kind = if kind == JSON { JSON } else { HTML };
        assert_eq!(
            decision,
            sent(blob(DEMO, &layer(kind, "page")), sent_as, "no-cache"),
            "{accept:?} {format}"
        );
    }
}

#[tokio::test]
async fn only_what_is_not_ours_comes_from_an_upstream() {
    use md5::Digest as _;
    let (policies, registry) = (policies().await, registry());
    let setting = layer("application/vnd.gossamer.pypi.upstream.v1+json", "setting");
    registry.put("artifacts/pypi/team/simple.index:upstream", std::slice::from_ref(&setting));
    let digest = gossamer_oci::Digest::sha256(setting.content.as_bytes()).hex();
    let (kept, before) = (layer(FILE, "kept"), layer(FILE, "from another upstream"));
    for (setting, name, file) in
        [(&*digest, "other-1.0.tar.gz", &kept), ("of before", "other-0.9.tar.gz", &before)]
    {
        let tag = hex::encode(md5::Md5::digest(format!("{setting}/{name}")));
        registry.put(&format!("artifacts/pypi/team/other.upstream:{tag}"), std::slice::from_ref(file));
    }
    let kept = blob("artifacts/pypi/team/other.upstream", &kept);
    let team = || forward("artifacts/pypi/team");
    let none = Decision::NotFound { reason: "there is no such project or file".to_owned() };
    let rows = [
        ("simple/other/", team()),
        ("simple/other/other-1.0.tar.gz", sent(kept, "application/octet-stream", "no-cache")),
        ("simple/other/other-0.9.tar.gz", team()),
        ("simple/other/other-1.0-py3-none-any.whl.metadata", team()),
        ("simple/demo/demo-9.0.tar.gz", none),
    ];
    for place in PLACES {
        let policy = place.take(&policies, &shipped()).await.unwrap();
        for (path, expected) in &rows {
            let input = Input::new("GET", format!("/artifacts/pypi/team/{path}"));
            let (decision, _) = decide(&policies, &policy, input, &registry).await.unwrap();
            assert_eq!(decision, *expected, "{place:?} {path}");
        }
    }
}

#[tokio::test]
async fn what_the_registry_cannot_have_is_not_there() {
    let (policies, registry) = (policies().await, registry());
    let policy = policies.trust(&shipped()).unwrap();
    let long = "x".repeat(300);
    for path in
        ["team/simple/none/", "team/simple/demo/demo-2.0.tar.gz", "team/simple/-/", "TEAM/simple/", &long]
    {
        for path in [format!("/artifacts/pypi/{path}"), format!("/artifacts/pypi/{path}/simple/{long}/")] {
            let (decision, _) =
                decide(&policies, &policy, Input::new("GET", &path), &registry).await.unwrap();
            assert!(matches!(decision, Decision::NotFound { .. }), "{path}: {decision:?}");
        }
    }
    for (method, path) in
        [("PUT", ""), ("POST", "simple/"), ("DELETE", "simple/"), ("PUT", "simple/demo/demo-1.0.tar.gz")]
    {
        let input = Input::new(method, format!("/artifacts/pypi/team/{path}"));
        let (decision, _) = decide(&policies, &policy, input, &registry).await.unwrap();
        assert!(matches!(decision, Decision::Deny { status: 405, .. }), "{method} {path}: {decision:?}");
    }
}
