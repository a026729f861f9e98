//! Guards that judge before a download: what indexes leave out, and who learns of a refusal.

use gossamer_test_stores::packages::{npm_publish, npm_tarball};
use gossamer_test_stores::{Reply, Upstream};
use gossamer_tests::mesh::TestMesh;
use gossamer_tests::python::{Distribution, metadata};
use gossamer_tests::{oci, wait};
use reqwest::Method;
use serde_json::{Value, json};

use super::Person;
use super::sharing::offer;

/// `FORMAT/public` has the upstream, and `FORMAT/all` includes it.
async fn with_cache(format: &str) -> (TestMesh, Upstream) {
    let mesh = TestMesh::start_private(crate::PROGRAMS, "", "").await.plugin(format).await;
    let upstream = Upstream::start();
    let admin = Person::admin(&mesh);
    admin.run(&format!(
        "repo set {format}/public --upstream {} --upstream-allow 127.0.0.1 --refresh 0s",
        upstream.url("")
    ));
    admin.run(&format!("repo set {format}/all --include {format}/public"));
    (mesh, upstream)
}

/// Each record is about the npm package `pad`, from one version to its fix if it has one.
fn advise(mesh: &TestMesh, records: &[(&str, &str, Option<&str>)]) {
    let directory = mesh.path("osv/npm");
    std::fs::create_dir_all(&directory).unwrap();
    let mut list = String::new();
    for (id, introduced, fixed) in records {
        let mut events = vec![json!({ "introduced": introduced })];
        events.extend(fixed.map(|fixed| json!({ "fixed": fixed })));
        let affected = json!({ "package": { "ecosystem": "npm", "name": "pad" }, "ranges": [{ "type": "SEMVER", "events": events }] });
        let time = "2026-01-01T00:00:00Z";
        let record = json!({ "id": id, "modified": time, "affected": [affected], "database_specific": { "severity": "HIGH" } });
        std::fs::write(directory.join(format!("{id}.json")), record.to_string()).unwrap();
        list += &format!("{time},{id}\n");
    }
    std::fs::write(directory.join("modified_id.csv"), list).unwrap();
    Person::admin(mesh).run("advisories add osv osv");
}

async fn get(person: &Person<'_>, path: &str) -> (u16, String) {
    let answer = person.request(Method::GET, path).send().await.unwrap();
    (answer.status().as_u16(), answer.text().await.unwrap())
}

/// Those of `pad`, and then the latest.
async fn versions(person: &Person<'_>, repository: &str) -> String {
    let (status, text) = get(person, &format!("/artifacts/npm/{repository}/pad")).await;
    assert_eq!(status, 200, "{text}");
    let packument: Value = serde_json::from_str(&text).unwrap();
    let all = packument["versions"].as_object().unwrap().keys().map(String::as_str);
    Vec::from_iter(all.chain(packument["dist-tags"]["latest"].as_str())).join(" ")
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_versions_leave_the_index_at_once_and_a_pinned_one_gets_the_reason() {
    let (mesh, upstream) = with_cache("npm").await;
    let mesh = mesh.plugin("advisories").await;
    let admin = Person::admin(&mesh);
    offer(&upstream, &upstream, "pad", &["1.0.0", "2.0.0", "3.0.0", "4.0.0"]);
    advise(&mesh, &[("GHSA-1", "1.0.0", Some("2.0.0")), ("GHSA-2", "3.0.0", None), ("MAL-1", "4.0.0", None)]);
    for (command, expected) in [
        ("repo set npm/public --refuse malware,high", "1.0.0 2.0.0 3.0.0 3.0.0"),
        ("repo set npm/public --hide-refused", "2.0.0 2.0.0"),
        ("repo set npm/public --only-fixed", "2.0.0 3.0.0 3.0.0"),
        ("waiver add npm p* GHSA-1 --repo npm/public --reason test --until 1d", "1.0.0 2.0.0 3.0.0 3.0.0"),
    ] {
        admin.run(command);
        assert_eq!(
            [versions(&admin, "public").await, versions(&admin, "all").await],
            [expected; 2],
            "{command}"
        );
    }
    for path in ["all/pad/4.0.0", "all/pad/-/pad-4.0.0.tgz", "public/pad/-/pad-4.0.0.tgz"] {
        let (status, reason) = get(&admin, &format!("/artifacts/npm/{path}")).await;
        assert!(status == 403 && reason.contains("MAL-1"), "{path}: {status} {reason}");
    }
    // Only the index has told the cache of these bytes. A namesake has others.
    for (repository, text, expected) in [("imported", "public", 403), ("namesake", "ours", 200)] {
        admin.run(&format!("repo set npm/{repository} --refuse malware"));
        let body = npm_publish("pad", "4.0.0", &npm_tarball("pad", "4.0.0", text));
        let request = admin.request(Method::PUT, &format!("/artifacts/npm/{repository}/pad"));
        assert_eq!(request.json(&body).send().await.unwrap().status(), 201);
        let (status, _) = get(&admin, &format!("/artifacts/npm/{repository}/pad/-/pad-4.0.0.tgz")).await;
        assert_eq!(status, expected, "{repository}");
    }
    assert_eq!(upstream.count("pad-4.0.0.tgz"), 0);

    // A group's own guard holds only for what goes through it.
    admin.run("block add npm p* --repo npm/all --reason hijacked");
    offer(&upstream, &upstream, "pod", &["1.0.0"]);
    let (status, reason) = get(&admin, "/artifacts/npm/all/pod").await;
    assert!(status == 403 && reason.contains("hijacked"), "{status} {reason}");
    wait::until("the refused index is in the activity", async || {
        let activity = admin.run("activity --action refuse");
        if activity.contains("hijacked") { Ok(()) } else { Err(activity) }
    })
    .await;
    assert_eq!(versions(&admin, "public").await, "1.0.0 2.0.0 3.0.0 3.0.0");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refusal_names_a_fix_that_passes_and_is_in_the_activity_and_the_metrics() {
    let (mesh, upstream) = with_cache("npm").await;
    let mesh = mesh.plugin("advisories").await;
    let admin = Person::admin(&mesh);
    let ann = admin.add_user("ann");
    offer(&upstream, &upstream, "pad", &["1.0.0", "1.1.0"]);
    assert_eq!(get(&admin, "/artifacts/npm/public/pad/-/pad-1.1.0.tgz").await.0, 200);
    advise(&mesh, &[("GHSA-1", "1.0.0", Some("2.0.0")), ("GHSA-2", "2.0.0", Some("3.0.0"))]);
    admin.run("repo set npm/public --refuse high --readers user/ann");
    // The source comes back from an export, and other settings for it need consent.
    let exported = admin.run("export");
    std::fs::write(mesh.path("registry.toml"), &exported).unwrap();
    admin.run("advisories remove osv");
    assert!(admin.run("apply -f registry.toml").contains("create source osv"));
    assert!(admin.run("apply -f registry.toml").contains("Nothing to change"));
    admin.run("advisories add osv osv --every 1h");
    admin.is_refused("apply -f registry.toml", "source osv");
    admin.run("apply -f registry.toml --yes");
    assert!(admin.run("advisories list").contains("every 15m"));
    // No activity and no metric has what is only explained.
    admin.run("explain GET /artifacts/npm/public/pad/-/pad-1.1.0.tgz");
    // One is stored, and one is not.
    for version in ["1.0.0", "1.1.0"].repeat(3) {
        let (status, reason) = get(&ann, &format!("/artifacts/npm/public/pad/-/pad-{version}.tgz")).await;
        assert!(status == 403 && reason.contains("3.0.0"), "{status} {reason}");
    }
    let entries = wait::until("both refusals are in the activity", async || {
        let entries = admin.json("activity --action refuse")["entries"].take();
        if entries[1].is_object() { Ok(entries) } else { Err(entries) }
    });
    let entries = entries.await;
    let shown =
        |entry: &Value| ["user", "package", "version"].map(|key| entry[key].as_str().unwrap()).join(" ");
    let mut entries = Vec::from_iter(entries.as_array().unwrap().iter().map(shown));
    entries.sort();
    assert_eq!(entries, ["user/ann pad 1.0.0", "user/ann pad 1.1.0"]);
    let (_, metrics) = get(&admin, "/metrics").await;
    let counts =
        Vec::from_iter(metrics.lines().filter(|line| line.starts_with("gossamer_guard_refusals_total")));
    assert!(
        matches!(counts[..], [line] if line.ends_with(" 6") && !line.contains("ann") && !line.contains("pad")),
        "{counts:?}"
    );
}

/// Lists wheels of `demo`, each with its metadata's hash. The upstream has only the wheels.
fn offer_wheels(upstream: &Upstream, versions: &[&str]) -> Vec<Distribution> {
    let wheels = Vec::from_iter(versions.iter().map(|version| Distribution::wheel("demo", version, &[])));
    let entry = |(version, wheel): (&&str, &Distribution)| {
        let name = format!("demo-{version}-py3-none-any.whl");
        upstream.put(&format!("demo/{name}"), &wheel.content);
        let hashes = |content: &[u8]| json!({ "sha256": oci::digest(content)[7..] });
        json!({ "filename": name, "url": name, "hashes": hashes(&wheel.content), "core-metadata": hashes(metadata("demo", version, &[]).as_bytes()) })
    };
    upstream.put(
        "demo/",
        json!({ "files": Vec::from_iter(versions.iter().zip(&wheels).map(entry)) }).to_string(),
    );
    wheels
}

#[tokio::test(flavor = "multi_thread")]
async fn python_lists_withdrawn_and_refused_files_as_yanked_and_outlasts_a_page_about_maintenance() {
    let (mesh, upstream) = with_cache("pypi").await;
    let admin = Person::admin(&mesh);
    let file = |version: &str| format!("/artifacts/pypi/all/simple/demo/demo-{version}-py3-none-any.whl");
    let yanks = async || {
        let request = admin.request(Method::GET, "/artifacts/pypi/all/simple/demo/");
        let answer = request.header("accept", "application/vnd.pypi.simple.v1+json").send().await.unwrap();
        let page: Value = answer.json().await.unwrap();
        Vec::from_iter(
            page["files"]
                .as_array()
                .unwrap()
                .iter()
                .map(|file| file["yanked"].as_str().unwrap_or_default().to_owned()),
        )
    };
    offer_wheels(&upstream, &["1.0", "2.0", "3.0"]);
    for version in ["1.0", "2.0"] {
        assert_eq!(get(&admin, &file(version)).await.0, 200);
    }
    offer_wheels(&upstream, &["1.0", "3.0"]);
    admin.run("block add pypi demo@3.0 --repo pypi/public --reason hijacked");
    admin.run("repo set pypi/public --hide-refused");
    let listed = yanks().await;
    assert!(
        listed[0].is_empty() && listed[1].contains("withdrawn") && listed[2].contains("hijacked"),
        "{listed:?}"
    );
    assert_eq!([get(&admin, &file("2.0")).await.0, get(&admin, &file("3.0")).await.0], [200, 403]);

    upstream.handle(|_, _| {
        Reply::ok("<html><a href=\"/terms-of-use\">Terms</a><a href=\"demo-of-it\">Demo</a></html>")
    });
    assert_eq!(yanks().await, listed);
    admin.run("repo set pypi/public --offline");
    assert_eq!(get(&admin, &format!("{}.metadata", file("1.0"))).await, (200, metadata("demo", "1.0", &[])));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_harmless_wheel_is_passed_on_as_it_arrives_under_a_guard() {
    let (mesh, upstream) = with_cache("pypi").await;
    let admin = Person::admin(&mesh);
    let wheels = offer_wheels(&upstream, &["1.0"]);
    upstream.put_reply("demo/demo-1.0-py3-none-any.whl", Reply::ok(&wheels[0].content).stall_after(100));
    admin.run("block add pypi demo@2.0 --repo pypi/public --reason hijacked");
    let request = admin.request(Method::GET, "/artifacts/pypi/all/simple/demo/demo-1.0-py3-none-any.whl");
    let mut answer = request.send().await.unwrap();
    assert_eq!(answer.status(), 200);
    assert!(wheels[0].content.starts_with(&answer.chunk().await.unwrap().unwrap()));
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_change_is_refused_after_which_a_guard_could_not_judge_something() {
    let (mesh, upstream) = with_cache("helm").await;
    let admin = Person::admin(&mesh);
    admin.run("team create shop");
    admin.is_refused("team set shop --refuse high", "team set shop --only-packages");
    admin.is_refused("repo set ** --refuse high", "cannot judge images");
    admin.is_refused("repo set ** --refuse high --only-packages", "repo set helm/public --ecosystem");
    admin.run("repo set helm/public --ecosystem none");
    admin.run("repo set ** --refuse high --only-packages");
    admin.is_refused("repo set ** --remove --only-packages", "cannot judge images");
    admin.is_refused("repo set helm/public --no-guard", "cannot judge helm/public");
    let cache = format!("repo set helm/second --upstream {} --upstream-allow 127.0.0.1", upstream.url(""));
    admin.is_refused(&cache, "cannot judge helm/second");
    admin.run(&format!("{cache} --ecosystem none"));

    // A format's own call passes no check of resources.
    let settings = json!({ "repository": "artifacts/helm/third", "settings": { "upstream": "https://charts.example.org/", "offline": true } });
    let request = admin.request(Method::PUT, "/artifacts/helm/api/v1/repository/settings");
    assert_eq!(request.json(&settings).send().await.unwrap().status(), 200);
    let (_, findings) = get(&admin, "/api/v1/doctor").await;
    let faults = serde_json::from_str::<Value>(&findings).unwrap()["findings"].to_string();
    assert!(faults.contains("cannot judge helm/third"), "{findings}");
    admin.run("block add helm demo --reason broken");
    std::fs::write(mesh.path("registry.toml"), admin.run("export")).unwrap();
    assert!(admin.run("apply -f registry.toml").contains("Nothing to change"));
}
