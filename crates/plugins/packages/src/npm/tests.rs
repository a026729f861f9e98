//! The functions of the format, without a host.

use std::io::Write as _;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;

const URL: &str = "https://registry.example.org/team";

fn request(method: &str, path: &str) -> Request {
    let mut request = Request::default();
    (request.method, request.path, request.user) = (method.into(), path.into(), "user/ada".into());
    request
}

fn pack(members: &[(&str, &[u8])]) -> Vec<u8> {
    let mut tar = Vec::new();
    for (path, content) in members {
        let mut header = format!("{path:\0<124}{:011o}{:\0<13}        {:\0<356}", content.len(), "", "0");
        let sum: u32 = header.bytes().map(u32::from).sum();
        header.replace_range(148..155, &format!("{sum:06o}\0"));
        tar.extend([header.as_bytes(), content].concat());
        tar.resize(tar.len().next_multiple_of(512), 0);
    }
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(&[tar, vec![0; 1024]].concat()).unwrap();
    gzip.finish().unwrap()
}

fn manifest(more: Value) -> Value {
    let mut manifest = json!({"name": "@a/b", "version": "1.0.0"});
    manifest.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    manifest
}

fn envelope(manifest: &Value, tarball: &[u8]) -> Value {
    json!({
        "versions": {manifest["version"].as_str().unwrap(): manifest},
        "_attachments": {"@a/b-1.0.0.tgz": {"data": BASE64_STANDARD.encode(tarball)}},
    })
}

fn body(sent: Value, packed: Value) -> Value {
    envelope(&manifest(sent), &pack(&[("package/package.json", manifest(packed).to_string().as_bytes())]))
}

fn publish(body: &impl ToString) -> Result<Vec<File>> {
    Ok(write(&request("PUT", "@a/b"), body.to_string().as_bytes())?.files)
}

fn published(versions: &[&str]) -> Vec<File> {
    let bodies =
        versions.iter().map(|version| body(json!({"version": version}), json!({"version": version})));
    bodies.flat_map(|body| publish(&body).unwrap()).collect()
}

fn text(files: &[File], view: View) -> String {
    let mut index = Index::default();
    (index.files, index.view, index.url) = (files.to_vec(), json!(view), URL.into());
    String::from_utf8(Npm.render(&index).unwrap()[0].content.to_vec()).unwrap()
}

fn render(files: &[File], view: View) -> Value {
    text(files, view).parse().unwrap()
}

fn change(files: &[File], method: &str, path: &str, body: &Value) -> Result<Changes> {
    Npm.edit(&write(&request(method, path), body.to_string().as_bytes())?.edit.unwrap(), files)
}

fn answering(url: &str, content: &impl ToString) -> Upstream {
    let (mut upstream, mut fetched) = (Upstream::default(), Fetched::default());
    fetched.content = content.to_string().into();
    upstream.fetched.insert(url.into(), Some(fetched));
    upstream.public = Some(["ms".to_owned(), "directory".to_owned()].into());
    upstream
}

#[test]
fn every_field_is_kept_and_the_abbreviated_form_has_what_installers_need() {
    let fields = json!({
        "bin": {"b": "b.js"}, "engines": {"node": "22"}, "os": ["linux"], "cpu": ["x64"], "libc": ["musl"],
        "dependencies": {"c": "1"}, "optionalDependencies": {"d": "1"}, "peerDependencies": {"e": "1"},
        "peerDependenciesMeta": {"e": {"optional": true}}, "deprecated": "old", "scripts": {"install": "make"},
    });
    let exports = r#""exports":{"node":"./n.js","default":"./d.js"},"#;
    let sent =
        body(fields.clone(), fields.clone()).to_string().replace("\"os\"", &format!("{exports}\"os\""));
    let files = publish(&sent).unwrap();
    assert!(text(&files, View::Full).contains(exports));
    let short = &render(&files, View::Abbreviated)["versions"]["1.0.0"];
    for (key, value) in fields.as_object().unwrap() {
        assert_eq!(render(&files, View::Version("latest".into()))[key], *value);
        assert_eq!(short[key] == *value, key != "scripts", "{key}");
    }
    assert_eq!(short["hasInstallScript"], true);
    assert_eq!(short["dist"]["tarball"], format!("{URL}/@a/b/-/b-1.0.0.tgz"));
}

#[test]
fn a_version_object_must_describe_its_tarball() {
    let plain = manifest(json!({}));
    let twice = pack(&[("package/package.json", plain.to_string().as_bytes()), ("x/./package.json", b"{}")]);
    for (body, reason) in [
        (body(json!({}), json!({"name": "c"})), "package.json names \"c@1.0.0\""),
        (body(json!({}), json!({"version": "2.0.0"})), "package.json names \"@a/b@2.0.0\""),
        (body(json!({"name": "@a/B"}), json!({})), "version object names"),
        (body(json!({"version": "1.0"}), json!({})), "no semantic version"),
        (body(json!({}), json!({"dependencies": {"c": "1"}})), "different dependencies"),
        (body(json!({"dependencies": {"c": "x/y"}}), json!({"dependencies": {"c": "1"}})), "dependencies"),
        (body(json!({}), json!({"scripts": {"postinstall": "x"}})), "different install scripts"),
        (envelope(&plain, b"<html>"), "gzip"),
        (envelope(&plain, &pack(&[("package/lib/package.json", b"{}")])), "has no package/"),
        (envelope(&plain, &twice), "two package.json"),
    ] {
        let error = publish(&body).unwrap_err();
        assert!(error.status() == 400 && error.to_string().contains(reason), "{reason}: {error}");
    }
}

#[test]
fn what_clients_and_editors_change_is_no_difference() {
    let packed = b"\xef\xbb\xbf{\"name\": \"@a/b\", \"version\": \"v1.0.0+5\", \"author\": \"J\xf6rg\",\r\n\
        \"dependencies\": {\"c\": \"x/y\"}, \"optionalDependencies\": {\"d\": \"1\"}, \"bundleDependencies\": [\"e\"]}";
    let sent = manifest(json!({"dependencies": {"c": "github:x/y", "d": "1", "e": "*"}}));
    let tarball = pack(&[("b/package.json", packed), ("b/npm-shrinkwrap.json", b"{}")]);
    let version = render(&publish(&envelope(&sent, &tarball)).unwrap(), View::Version("1.0.0".into()));
    assert_eq!([&version["dependencies"], &version["_hasShrinkwrap"]], [&json!({"c": "x/y"}), &json!(true)]);
    let files = published(&["1.0.0+a-b", "2.0.0-rc.1"]);
    assert_eq!([&files[0].version, &files[0].group, &files[1].group], ["1.0.0", "", "pre-release"]);
}

#[test]
fn a_long_readme_is_cut_and_a_bundle_becomes_a_file() {
    let mut body = body(json!({"readme": "€".repeat(50_000)}), json!({}));
    let bundle = json!({"dsseEnvelope": {"payload": BASE64_STANDARD.encode(r#"{"predicateType":"slsa"}"#)}});
    body["_attachments"]["@a/b-1.0.0.sigstore"] = json!({"data": bundle.to_string()});
    let files = publish(&body).unwrap();
    let packument = render(&files, View::Full);
    assert_eq!(packument["readme"].as_str().unwrap().len() >> 10, 39);
    assert_eq!(
        packument["versions"]["1.0.0"]["dist"]["attestations"]["url"],
        format!("{URL}/{}", files[1].name)
    );
    let document = json!({"attestations": [{"predicateType": "slsa", "bundle": bundle}]});
    assert!(matches!(&files[1].content, Content::Bytes(bytes) if *bytes == document.to_string()));
    assert!(
        matches!(Npm.route(&request("GET", &files[1].name)), Ok(Target::File(it)) if it.package == "@a/b")
    );
}

#[test]
fn a_file_of_another_name_does_not_stand_in_for_a_version() {
    let files = published(&["1.0.0"]);
    let mut other = files[0].clone();
    other.name = "@a/b/-/other.tgz".into();
    assert_eq!(text(&[files.clone(), vec![other]].concat(), View::Full), text(&files, View::Full));
}

#[test]
fn latest_is_its_tag_or_the_highest_release_below() {
    let files = published(&["1.9.0", "1.10.0", "2.0.0-rc.1", "3.0.0", "4.0.0-rc.1"]);
    for (tag, tagged, latest) in [
        ("next", "5.0.0", "3.0.0"),
        ("latest", "2.0.0-rc.1", "2.0.0-rc.1"),
        ("latest", "2.0.0", "1.10.0"),
        ("latest", "0.1.0", "3.0.0"),
    ] {
        let files = [files.clone(), vec![names::pointer("@a/b", tag, tagged).unwrap()]].concat();
        assert_eq!(render(&files, View::Tags), json!({"latest": latest}));
    }
    for (method, tag, version, status) in
        [("PUT", "v1.x", "3.0.0", 400), ("PUT", "next", "9.0.0", 404), ("DELETE", "latest", "", 400)]
    {
        let refused = change(&files, method, &format!("-/package/@a/b/dist-tags/{tag}"), &json!(version));
        assert_eq!(refused.unwrap_err().status(), status);
    }
}

#[test]
fn a_stale_packument_undoes_nothing() {
    let mut files = published(&["1.0.0", "2.0.0", "3.0.0"]);
    let mut read = render(&files[..2], View::Full);
    let at_revision = format!("@a/b/-rev/{}", read["_rev"].as_str().unwrap());
    read["versions"].as_object_mut().unwrap().remove("2.0.0");
    assert_eq!(change(&files[..2], "PUT", &at_revision, &read).unwrap().delete, ["@a/b/-/b-2.0.0.tgz"]);
    for (method, path) in
        [("PUT", &*at_revision), ("DELETE", &at_revision), ("DELETE", "@a/b/-/b-3.0.0.tgz/-rev/1")]
    {
        assert_eq!(change(&files, method, path, &read).unwrap_err().status(), 409);
    }
    let owners = change(&files[..2], "PUT", &at_revision, &json!({"maintainers": []}));
    assert!(owners.unwrap_err().to_string().contains("owners"));

    let mut deprecating = read.clone();
    deprecating["versions"]["1.0.0"]["deprecated"] = json!("old");
    let changes = change(&files, "PUT", "@a/b", &deprecating).unwrap();
    assert_eq!((changes.put.len(), changes.delete.len()), (1, 0));
    files[0] = changes.put[0].clone();
    assert_eq!(change(&files, "PUT", "@a/b", &read).unwrap_err().status(), 409);
    read["_rev"].take();
    assert!(change(&files, "PUT", "@a/b", &read).unwrap().put.is_empty());

    let mut fresh = render(&files, View::Full);
    fresh["versions"]["1.0.0"]["deprecated"] = json!("");
    assert!(!change(&files, "PUT", "@a/b", &fresh).unwrap().put[0].facts.as_str().contains("deprecated"));
}

#[test]
fn an_upstreams_packument_leads_here_and_keeps_its_times() {
    let dist = json!({"tarball": "https://mirror.example.org/1", "integrity": "sha512-q80=", "shasum": "EF"});
    let packument = json!({
        "name": "@a/b", "readme": "hello", "versions": {"1.0.0": {"dist": dist, "scripts": []}},
        "dist-tags": {"latest": "1.0.0"}, "time": {"1.0.0": "2020-01-01T01:00:00.5+01:00"},
    });
    let files = Npm.upstream_index("@a/b", &answering("@a%2Fb", &packument)).unwrap();
    assert_eq!(
        json!([files[1].url, files[1].checksums]),
        json!([dist["tarball"], {"sha1": "ef", "sha512": "abcd"}])
    );
    assert!(!text(&files, View::Full).contains("mirror"));
    assert_eq!(render(&files, View::Full)["time"]["1.0.0"], "2020-01-01T00:00:00.500Z");
    assert_eq!(render(&files, View::Abbreviated)["modified"], "2020-01-01T00:00:00.500Z");

    let status = |answer: &str| Npm.upstream_index("c", &answering("c", &answer)).unwrap_err().status();
    assert_eq!(status(r#"{"time": {"unpublished": {}}}"#), 404);
    for nonsense in ["", "<html>", "[]", "{}", r#"{"error": "busy"}"#, &packument.to_string()] {
        assert_ne!(status(nonsense), 404, "{nonsense}");
    }
}

#[test]
fn an_audit_tells_only_public_names_and_fails_with_the_upstream() {
    let own = json!({"version": "1.0.0", "dependencies": {"ms": {"version": "2.0.0", "requires": {}}}});
    let directory = json!({"requires": {}, "dependencies": {"own": own, "ms": {"version": "1.0.0"}}});
    let tree = json!({"dependencies": {"directory": directory}});
    let audit = |path, body: &Value, upstream: &Upstream| {
        Npm.relay(&request("POST", path), body.to_string().as_bytes(), upstream)
    };
    for (path, body) in
        [(audit::BULK, &json!({"own": ["1.0.0"], "ms": ["1.0.0", "2.0.0"]})), (audit::QUICK, &tree)]
    {
        let Err(Error::Needs(need)) = audit(path, body, &answering("", &"")) else { panic!() };
        assert_eq!(json!(need)["fetch"]["post"], r#"{"ms":["1.0.0","2.0.0"]}"#);
        for nonsense in ["<html>", r#"{"error": "busy"}"#] {
            assert_eq!(audit(path, body, &answering(audit::BULK, &nonsense)).unwrap_err().status(), 502);
        }
    }
    let found =
        json!({"ms": [{"id": 7, "severity": "high", "vulnerable_versions": "<0.1.0 || >=1.0.0 <2.0.0"}]});
    let report = audit(audit::TREE, &tree, &answering(audit::BULK, &found)).unwrap();
    let report: Value = serde_json::from_slice(&report.content).unwrap();
    assert_eq!(report["advisories"]["7"]["findings"], json!([{"version": "1.0.0", "paths": ["ms"]}]));
    assert_eq!(report["advisories"]["7"]["patched_versions"], ">=2.0.0");
    assert_eq!(report["metadata"]["vulnerabilities"]["high"], 1);
}

#[test]
fn what_is_no_package_is_not_asked_of_the_upstream() {
    for path in
        ["-/npm/v1/tokens", "-/all", "_a", ".a", "@a", "@/b", "a b", "a?b", "a%2fb", "c:d", &"a".repeat(215)]
    {
        assert_eq!(Npm.route(&request("GET", path)).unwrap_err().status(), 404, "{path}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_tarballs_path_leads_to_it(package in "(@[a-c-]{1,3}/)?[aB][a.1_-]{0,5}", version in "1\\.0\\.[0-9](-[a-c-]{1,3})?") {
        let name = names::tarball(&package, &version).name;
        let Ok(Target::File(download)) = Npm.route(&request("GET", &name)) else { panic!() };
        prop_assert_eq!((download.name, download.package), (name, package));
    }

    #[test]
    fn no_beginning_of_a_tarball_is_published(length: prop::sample::Index) {
        let manifest = manifest(json!({}));
        let tarball = pack(&[("package/package.json", manifest.to_string().as_bytes())]);
        let refused = publish(&envelope(&manifest, &tarball[..length.index(tarball.len())]));
        prop_assert_eq!(refused.unwrap_err().status(), 400);
    }
}

#[test]
fn what_is_kept_of_a_publish_is_bounded_and_the_rest_is_not_parsed() {
    let numbers = json!(vec![0; 100_000]);
    let mut with_readme = body(json!({}), json!({}));
    with_readme["readme"] = numbers.clone();
    assert_eq!(render(&publish(&with_readme).unwrap(), View::Full)["readme"], "");

    for (body, what) in [
        (body(json!({"files": numbers}), json!({})), "the version object"),
        (body(json!({}), json!({"files": numbers})), "the tarball's package.json"),
    ] {
        assert_eq!(
            publish(&body).unwrap_err(),
            Error::new(413, format!("{what} has more than 100000 JSON values"))
        );
    }
    let packument = json!({"versions": {"1.0.0": {"deprecated": "old", "files": numbers}}});
    assert_eq!(change(&published(&["1.0.0"]), "PUT", "@a/b", &packument).unwrap().put.len(), 1);
}

#[test]
fn an_audit_of_countless_values_is_refused() {
    let body = format!("{{\"a\": [{}\"1\"]}}", "\"1\",".repeat(500_000));
    for path in [audit::BULK, audit::TREE] {
        let refusal = Npm.relay(&request("POST", path), body.as_bytes(), &answering("", &"")).unwrap_err();
        assert_eq!(refusal, Error::new(413, "the audit has more than 500000 JSON values"));
    }
}

#[test]
fn the_findings_of_an_audit_are_bounded() {
    let advisories: Vec<_> = (0..20).map(|id| json!({"id": id, "vulnerable_versions": "<1.0.0"})).collect();
    let upstream = answering(audit::BULK, &json!({"ms": advisories}));
    let audit = |versions: usize| {
        let user = |number| {
            (format!("p{number}"), json!({"dependencies": {"ms": {"version": format!("v{number}")}}}))
        };
        let tree = json!({"dependencies": Value::from_iter((0..versions).map(user))});
        audit::tree(tree.to_string().as_bytes(), &upstream)
    };
    assert_eq!(audit(100).unwrap()["advisories"]["19"]["findings"].as_array().unwrap().len(), 100);
    assert!(audit(1000).unwrap_err().to_string().contains("16 MiB of findings"));
}
