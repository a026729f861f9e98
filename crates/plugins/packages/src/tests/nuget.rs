//! Spellings, the search, and an upstream whose registration has pages on another host.

use gossamer_test_stores::packages::nupkg;

use super::*;
use crate::Nuget;

#[tokio::test(start_paused = true)]
async fn a_version_has_one_file_in_all_spellings_and_the_search_follows_its_query() {
    let instance = Instance::start::<Nuget>().await;
    let push = async |id, version, more| instance.put("team/v3/package/", nupkg(id, version, more)).await;
    for version in ["1.0", "1.1.0+b", "2.0.0-RC"] {
        push("A_b", version, "<tags>red</tags>").await.ok();
    }
    push("a_B", "1.01.0.0", "").await.is_refused(409, "already exists");
    push("c", "1", "<dependencies><dependency id='d' version='[2,1]'/></dependencies>")
        .await
        .is_refused(400, "range");
    push("c", "1", "<packageTypes><packageType name='SymbolsPackage'/></packageTypes>")
        .await
        .is_refused(400, "symbols");
    instance.get("team/v3/content/A_B/1.1.0+b/a_b.1.1.0+b.nupkg").await.ok();

    let found = async |query: &str| {
        instance.get(&format!("team/v3/search?{query}")).await.json()["data"][0]["version"].clone()
    };
    assert_eq!(
        [found("q=RED").await, found("semVerLevel=2.0.0").await, found("prerelease=true").await],
        ["1.0.0", "1.1.0+b", "2.0.0-RC"]
    );
    for query in ["q=packageid:a", "skip=1", "packageType=DotnetTool"] {
        assert_eq!(found(query).await, Value::Null, "{query}");
    }
    for (method, expected) in [("DELETE", Value::Null), ("POST", json!("1.0.0"))] {
        instance.send(method, "team/v3/package/A_b/1.0", &[], "").await.ok();
        assert_eq!(instance.call("POST", "reinspect", "team", json!({})).await.json()["changed"], json!([]));
        assert_eq!(found("").await, expected);
    }
    instance.delete("team", json!({ "package": "A_B", "version": "2.0.0-RC" })).await.ok();
    assert_eq!(
        instance.get("team/v3/content/a_b/index.json").await.json()["versions"],
        json!(["1.0.0", "1.1.0"])
    );
}

#[tokio::test(start_paused = true)]
async fn pages_are_joined_and_unlisting_makes_no_version_old() {
    let instance = Instance::start::<Nuget>().await;
    let [upstream, other] = [(); 2].map(|()| Upstream::start());
    let resources =
        json!([{ "@id": other.url(""), "@type": ["RegistrationsBaseUrl", "PackageBaseAddress/3.0.0"] }]);
    upstream.put("v3/index.json", json!({ "resources": resources }).to_string());
    let mut pages = Vec::new();
    for major in 1..=30 {
        let url = other.url(&format!("page/{major}"));
        let entry = json!({
            "@id": url, "id": "A", "version": format!("{major}.0.0"), "iconUrl": url, "deprecation": { "@id": url },
            "dependencyGroups": [{ "@id": url, "dependencies": [{ "id": "B", "registration": url }] }],
            "published": if major == 30 { "1900-01-01T00:00:00+00:00".to_owned() } else { ago(9 * DAY) },
        });
        other.put(
            &format!("page/{major}"),
            json!({ "items": [{ "catalogEntry": entry }, "damaged"] }).to_string(),
        );
        other.put_reply(&format!("a/{major}.0.0/a.{major}.0.0.nupkg"), aged(nupkg("A", "1.0", ""), HOUR));
        pages.push(json!({ "@id": url }));
    }
    other.put("a/index.json", json!({ "items": pages }).to_string());
    instance
        .set("team", json!({ "upstream": upstream.url("v3/index.json"), "minimum_age_seconds": 86_400 }))
        .await;

    let registration = instance.get("team/v3/registration/a/index.json").await;
    assert_eq!(registration.json()["items"][0]["count"], 29);
    assert!(!registration.text().contains("127.0.0.1"));
    instance.get("team/v3/content/a/1.0.0/a.1.0.0.nupkg").await.ok();
    instance.get("team/v3/content/a/2.0.0/a.2.0.0.nupkg").await.is_refused(502, "contains a 1.0.0");
    instance.get("team/v3/content/a/30.0.0/a.30.0.0.nupkg").await.is_refused(403, "minimum age");
}

#[tokio::test(start_paused = true)]
async fn only_a_version_that_exists_is_a_conflict() {
    let instance = Instance::start::<Nuget>().await;
    let push = async |version, more| instance.put("team/v3/package/", nupkg("A", version, more)).await;
    for version in ["2.0.0", "3.0.0"] {
        push(version, "").await.ok();
    }
    push("3.0.0", "<tags>other</tags>").await.is_refused(409, "already exists");
    instance.keep("team", 2).await;
    push("1.0.0", "").await.is_refused(422, "");
    instance.delete("team", json!({ "package": "A", "version": "3.0.0" })).await.ok();
    push("3.0.0", "<tags>other</tags>").await.is_refused(422, "deleted");
}

#[tokio::test(start_paused = true)]
async fn the_search_includes_the_upstream_but_for_own_and_reserved_names() {
    let instance = Instance::start::<Nuget>().await;
    let upstream = Upstream::start();
    let resources = json!([{ "@id": upstream.url("query"), "@type": "SearchQueryService" }]);
    upstream.put("index.json", json!({ "resources": resources }).to_string());
    let results = ["Z.Lib", "Own.Lib", "Acme.Lib", "A.Lib"].map(|id| {
        let versions = json!([{ "@id": upstream.url("leaf"), "version": "9.0.0" }]);
        json!({ "id": id, "version": "9.0.0", "versions": versions, "iconUrl": upstream.url("icon") })
    });
    let answer = json!({ "totalHits": 4, "data": results }).to_string();
    upstream
        .handle(move |asked, usual| if asked.path.starts_with("query") { Reply::ok(&answer) } else { usual });
    instance.set("team", json!({ "upstream": upstream.url(""), "reserved": ["acme.*"] })).await;
    instance.put("team/v3/package/", nupkg("Own.Lib", "1.0.0", "")).await.ok();
    instance.set("all", json!({ "includes": ["nuget/team"] })).await;
    let found = async |repository: &str, query: &str| {
        let answer = as_time_passes(instance.get(&format!("{repository}/v3/search?{query}"))).await;
        assert!(!answer.text().contains("127.0.0.1"));
        let data = answer.json()["data"].take();
        let shown = |result: &Value| format!("{}@{}", result["id"], result["version"]).replace('"', "");
        Vec::from_iter(data.as_array().unwrap().iter().map(shown)).join(" ")
    };
    for repository in ["team", "all"] {
        assert_eq!(found(repository, "q=lib").await, "Own.Lib@1.0.0 Z.Lib@9.0.0 A.Lib@9.0.0");
        assert_eq!(found(repository, "q=lib&skip=2&take=1").await, "A.Lib@9.0.0");
        upstream.take_requests();
        assert_eq!(found(repository, "q=packageid:Own.Lib").await, "Own.Lib@1.0.0");
        assert_eq!(found(repository, "q=lib+Acme.Secret").await, "");
        assert!(upstream.requests().is_empty());
    }
    upstream.handle(|_, _| Reply::status(503));
    assert_eq!(found("all", "q=lib").await, "Own.Lib@1.0.0");
    assert_eq!(
        instance.call("GET", "last-sync", "team", json!({})).await.json()["sync_status"]["state"],
        "up"
    );
}
