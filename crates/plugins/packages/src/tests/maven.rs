//! Maven on the host: checks of uploads, derived metadata, and a plain web server as the upstream.

use std::time::Duration;

use futures::future::join_all;
use gossamer_test_stores::packages::{endless_zip, pom, tgz, zip};
use gossamer_test_stores::{Reply, Upstream};
use serde_json::json;

use super::{Answer, DAY, Instance, aged, as_time_passes, assert_never_asked, checksum, grow_a_second_older};
use crate::Maven;

const OLD: Duration = Duration::from_secs(9 * DAY.as_secs());
const TWO_VERSIONS: &str = "<metadata><versioning><release>2</release>\
    <versions><version>1</version><version>2</version></versions></versioning></metadata>";

fn jar() -> Vec<u8> {
    zip(&[("a.class", b"a")])
}

async fn deploy(maven: &Instance, artifact: &str, version: &str) -> Answer {
    maven
        .put(
            &format!("team/g/{artifact}/{version}/{artifact}-{version}.pom"),
            pom("g", artifact, version, ""),
        )
        .await
}

/// The texts of all elements of this name in the metadata of a directory.
async fn listed(maven: &Instance, directory: &str, name: &str) -> String {
    let xml = maven.get(&format!("{directory}/maven-metadata.xml")).await.text();
    let start = format!("<{name}>");
    Vec::from_iter(xml.split(&start).skip(1).map(|rest| rest.split('<').next().unwrap())).join(" ")
}

async fn assert_checksum(maven: &Instance, path: &str, algorithm: &str) {
    let stated = maven.get(&format!("{path}.{algorithm}")).await.text();
    assert_eq!(stated, checksum(algorithm, maven.get(path).await.ok()), "{path}.{algorithm}");
}

async fn with_upstream() -> (Instance, Upstream) {
    let maven = Instance::start::<Maven>().await;
    let upstream = Upstream::start();
    maven
        .set("team", json!({ "upstream": upstream.url(""), "refresh_seconds": 0, "reserved": ["com.acme"] }))
        .await;
    (maven, upstream)
}

/// Gives the upstream a POM with its SHA-1, and with its time if it has an age.
fn offer(upstream: &Upstream, artifact: &str, version: &str, age: Option<Duration>) {
    let path = format!("g/{artifact}/{version}/{artifact}-{version}.pom");
    let content = pom("g", artifact, version, "");
    upstream.put(&format!("{path}.sha1"), format!("{}  {path}", checksum("sha1", &content)));
    upstream.put_reply(&path, age.map_or(Reply::ok(&content), |age| aged(&content, age)));
}

#[tokio::test(start_paused = true)]
async fn metadata_and_checksums_are_derived_whatever_a_client_sends() {
    let maven = Instance::start::<Maven>().await;
    maven.get("team/g/a/maven-metadata.xml").await.is_refused(404, "");
    let jars = ["a", "b", "c", "d", "e", "f"].map(|classifier| format!("team/g/a/1/a-1-{classifier}.jar"));
    for answer in as_time_passes(join_all(jars.iter().map(|path| maven.put(path, jar())))).await {
        answer.ok();
    }
    for version in ["1", "1", "2"] {
        deploy(&maven, "a", version).await.ok();
    }
    let stale = "<metadata><versioning><versions><version>1</version></versions></versioning></metadata>";
    maven.put("team/g/a/maven-metadata.xml", stale).await.ok();
    for algorithm in ["md5", "sha1", "sha256", "sha512"] {
        for path in [&jars[0], "team/g/a/maven-metadata.xml"] {
            maven
                .put(&format!("{path}.{algorithm}"), format!("{}  a.jar", checksum(algorithm, jar())))
                .await
                .ok();
            assert_checksum(&maven, path, algorithm).await;
        }
    }
    maven.put("team/g/a/2/a-2.jar", jar()).await.ok();
    assert_eq!(listed(&maven, "team/g/a", "version").await, "1 2");

    maven.put("team/g/b/1/b-1.pom", pom("g", "b", "${revision}", "")).await.ok();
    for content in ["old", "new"] {
        maven.put("team/g/b/2-SNAPSHOT/b-2-SNAPSHOT.txt", content).await.ok();
        assert_eq!(maven.get("team/g/b/2-SNAPSHOT/b-2-SNAPSHOT.txt").await.text(), content);
    }
}

#[tokio::test(start_paused = true)]
async fn a_file_that_is_not_what_its_path_says_leaves_nothing() {
    let maven = Instance::start::<Maven>().await;
    deploy(&maven, "a", "1").await.ok();
    let module = r#"{"component": {"group": "g", "module": "a", "version": "4"}}"#;
    let rows: [(&str, Vec<u8>, u16, &str); 9] = [
        ("1/a-1.pom", pom("g", "a", "1", "<name/>").into(), 409, "never changes"),
        ("1/a-1.pom.sha1", checksum("sha1", "other").into(), 400, "has the sha1"),
        ("3/a-3.pom.sha1", checksum("sha1", "other").into(), 400, "before its checksum"),
        ("3/a-3.pom", pom("h", "a", "3", "").into(), 400, "describes h:a:3"),
        ("3/a-3.module", module.into(), 400, "describes g:a:4"),
        ("3/a-3.pom", pom("g", "a", "3", "")[..70].into(), 400, "no XML <project>"),
        ("3/a-3.tar.gz", tgz("a", "a")[..50].into(), 400, "cut off"),
        ("3/a-3.jar", jar()[..60].into(), 400, "cut off"),
        ("3/b-3.jar", jar(), 400, "ARTIFACT-VERSION"),
    ];
    for (path, content, status, cause) in rows {
        maven.put(&format!("team/g/a/{path}"), content).await.is_refused(status, cause);
    }
    maven.send("DELETE", "team/g/a/1/a-1.pom", &[], "").await.is_refused(405, "gossamer package delete");
    assert_eq!(listed(&maven, "team/g/a", "version").await, "1");
}

#[tokio::test(start_paused = true)]
async fn retention_keeps_a_whole_release_and_the_last_build_of_each_classifier() {
    let maven = Instance::start::<Maven>().await;
    for version in ["1", "2", "2.1", "3-rc1"] {
        deploy(&maven, "a", version).await.ok();
    }
    let build = |build: &str| format!("team/g/a/3-SNAPSHOT/a-3-20260101.120000-{build}.jar");
    for path in [&build("1-linux"), &build("2-mac"), &build("3-mac"), "team/g/a/2/a-2.jar"] {
        maven.put(path, jar()).await.ok();
    }
    maven.put("team/g/a/2/a-2.jar.asc", "signed").await.ok();
    maven.keep("team", 1).await;
    let stored = async || {
        maven.call("GET", "packages", "team", json!({})).await.json()["packages"][0]["versions"].take()
    };
    assert_eq!(
        stored().await,
        json!(["2", "2.1", "3-rc1", "3-20260101.120000-1", "3-20260101.120000-3"]),
        "2.1 lacks its jar"
    );
    assert_eq!(maven.get("team/g/a/2/a-2.jar.asc").await.text(), "signed");
    deploy(&maven, "a", "1.5").await.is_refused(409, "not among the 1 highest");
    assert_eq!(
        listed(&maven, "team/g/a/3-SNAPSHOT", "value").await,
        "3-20260101.120000-1 3-20260101.120000-3"
    );
    maven.get(&build("2-mac")).await.is_refused(404, "");

    let snapshot = |is_exact: bool| json!({ "package": "g:a", "version": "3-SNAPSHOT", "exact": is_exact });
    maven.delete("team", snapshot(true)).await.is_refused(404, "g:a 3-SNAPSHOT does not exist");
    maven.delete("team", snapshot(false)).await.ok();
    assert_eq!(stored().await, json!(["2", "2.1", "3-rc1"]));

    maven.promote("team", "live", &[]).await.ok();
    maven.delete("live", json!({ "package": "g:a", "version": "2" })).await.ok();
    maven.put("team/g/a/2/a-2-sources.jar", jar()).await.ok();
    maven.promote("team", "live", &[]).await.is_refused(409, "g:a@2 was deleted");
    let fields = json!({ "from": "artifacts/maven/team", "allow_incomplete": true });
    maven.call("POST", "promote", "live", fields).await.ok();
    assert_eq!(listed(&maven, "live/g/a", "version").await, "2.1 3-rc1");
}

#[tokio::test(start_paused = true)]
async fn a_file_of_the_upstream_is_verified_and_no_own_or_reserved_name_is_asked_for() {
    let (maven, upstream) = with_upstream().await;
    for (artifact, version) in [("a", "1"), ("own", "2"), ("bad", "1"), ("bad", "2")] {
        offer(&upstream, artifact, version, Some(OLD));
    }
    assert_eq!(maven.get("team/g/a/1/a-1.pom").await.text(), pom("g", "a", "1", ""));
    maven.put("team/g/own/1/own-1.jar", jar()).await.ok();
    upstream.put("g/bad/1/bad-1.pom", pom("g", "bad", "1", "<name/>"));
    for path in ["2/bad-2.pom.sha1", "3/bad-3.jar", "maven-metadata.xml"] {
        upstream.put(&format!("g/bad/{path}"), "<html>Log in</html>");
    }
    for path in ["1/bad-1.pom", "2/bad-2.pom", "3/bad-3.jar", "maven-metadata.xml"] {
        maven.get(&format!("team/g/bad/{path}")).await.is_refused(502, "");
    }

    upstream.put(".meta/prefixes.txt", "/g");
    for path in [
        ".meta/prefixes.txt",
        "g/a/1/a-1.jar",
        "g/own/2/own-2.pom",
        "g/own/2/own-2.pom.sha1",
        "g/own/2-SNAPSHOT/maven-metadata.xml",
        "g/own/1/maven-metadata.xml",
        "com/acme/maven-metadata.xml",
        "com/acme/x/maven-metadata.xml",
        "com/acme/x/1/x-1.pom",
    ] {
        maven.get(&format!("team/{path}")).await.is_refused(404, "");
    }
    assert_never_asked(&upstream, &["/own", "acme"]);
}

#[tokio::test(start_paused = true)]
async fn metadata_of_the_upstream_is_filtered_joined_with_ours_and_outlives_it() {
    let (maven, upstream) = with_upstream().await;
    let build =
        "<snapshotVersion><extension>pom</extension><value>1-20200101.120000-4</value></snapshotVersion>";
    let builds =
        format!("<metadata><versioning><snapshotVersions>{build}</snapshotVersions></versioning></metadata>");
    let plugin = "<plugin><prefix>theirs</prefix><artifactId>a</artifactId></plugin>";
    upstream.put("g/a/maven-metadata.xml", TWO_VERSIONS);
    upstream.put("g/s/1-SNAPSHOT/maven-metadata.xml", builds);
    upstream.put("g/maven-metadata.xml", format!("<metadata><plugins>{plugin}</plugins></metadata>"));
    offer(&upstream, "a", "1", Some(OLD));
    offer(&upstream, "a", "2", Some(Duration::ZERO));
    let snapshot = "g/s/1-SNAPSHOT/s-1-20200101.120000-4.pom";
    upstream.put_reply(snapshot, aged(pom("g", "s", "1-SNAPSHOT", ""), OLD));
    let ours =
        b"<plugin><groupId>g</groupId><artifactId>own</artifactId><goalPrefix>ours</goalPrefix></plugin>";
    maven.put("team/g/own/1/own-1.jar", zip(&[("META-INF/maven/plugin.xml", ours)])).await.ok();
    maven.put("team/h/a/7/a-7.pom", pom("h", "a", "7", "")).await.ok();
    // The uploads have reserved their groups.
    maven.set("team", json!({ "reserved": [] })).await;
    assert_eq!(listed(&maven, "team/g/a", "version").await, "1 2");
    maven.get("team/g/a/2/a-2.pom").await.ok();
    maven.get(&format!("team/{snapshot}")).await.ok();

    maven.set("team", json!({ "minimum_age_seconds": (3 * DAY).as_secs() })).await;
    let check = async || {
        assert_eq!(listed(&maven, "team/g/a", "version").await, "1");
        assert_eq!(listed(&maven, "team/g/a", "release").await, "1");
        assert_eq!(listed(&maven, "team/g", "prefix").await, "ours theirs");
        assert_eq!(listed(&maven, "team/g/s/1-SNAPSHOT", "buildNumber").await, "4");
        maven.get("team/g/a/2/a-2.pom").await.is_refused(403, "minimum age");
        assert_checksum(&maven, "team/g/a/1/a-1.pom", "sha1").await;
        assert_checksum(&maven, "team/g/a/maven-metadata.xml", "sha1").await;
    };
    check().await;
    upstream.go_down();
    as_time_passes(check()).await;
    as_time_passes(maven.get("team/g/new/1/new-1.pom")).await.is_refused(502, "");
    maven.set("team", json!({ "age_exceptions": ["g:a@2"] })).await;
    maven.get("team/g/a/2/a-2.pom").await.ok();
}

#[tokio::test(start_paused = true)]
async fn an_upstream_may_lack_head_dates_and_sha1() {
    let (maven, upstream) = with_upstream().await;
    upstream.handle(|asked, usual| if asked.method == "HEAD" { Reply::status(403) } else { usual });
    upstream.put("g/a/maven-metadata.xml", TWO_VERSIONS);
    offer(&upstream, "a", "1", Some(OLD));
    offer(&upstream, "a", "2", None);
    maven.set("team", json!({ "minimum_age_seconds": (3 * DAY).as_secs() })).await;
    assert_eq!(listed(&maven, "team/g/a", "version").await, "1");
    grow_a_second_older();
    maven.set("team", json!({ "minimum_age_seconds": 1 })).await;
    maven.get("team/g/a/2/a-2.pom").await.ok();

    for algorithm in ["md5", "sha256", "sha512"] {
        let path = format!("g/a/1/a-1-{algorithm}.txt");
        upstream.put(&path, "b");
        upstream.put(&format!("{path}.{algorithm}"), checksum(algorithm, "a"));
        maven.get(&format!("team/{path}")).await.is_refused(502, &format!("does not match its {algorithm}"));
        upstream.put(&format!("{path}.{algorithm}"), checksum(algorithm, "b"));
        assert_eq!(maven.get(&format!("team/{path}")).await.text(), "b");
    }
}

#[tokio::test(start_paused = true)]
async fn releases_and_builds_have_a_number_each() {
    let maven = Instance::start::<Maven>().await;
    let build = |number: u8| format!("g/a/4-SNAPSHOT/a-4-20260101.120000-{number}.jar");
    for number in 1..=3 {
        maven.put(&format!("team/g/a/{number}/a-{number}.jar"), jar()).await.ok();
        maven
            .put(&format!("team/g/a/{number}/a-{number}.pom"), pom("g", "a", &number.to_string(), ""))
            .await
            .ok();
        maven.put(&format!("team/{}", build(number)), jar()).await.ok();
    }
    maven.call("PUT", "retention", "team", json!({ "keep": { "pre_releases": 1 } })).await.ok();
    maven.get(&format!("team/{}", build(2))).await.is_refused(404, "");
    maven.get("team/g/a/1/a-1.jar").await.ok();

    maven.keep("team", 2).await;
    maven.get("team/g/a/1/a-1.jar").await.is_refused(404, "");
    maven.get("team/g/a/2/a-2.jar").await.ok();
}

#[tokio::test(start_paused = true)]
async fn the_upstream_gets_the_requests_that_maven_would_send_and_each_file_has_its_own_date() {
    let (maven, upstream) = with_upstream().await;
    offer(&upstream, "a", "1", Some(OLD));
    offer(&upstream, "a", "2", Some(OLD));
    maven.get("team/g/a/1/a-1.pom").await.ok();
    maven.get("team/g/a/1/a-1.jar").await.is_refused(404, "");
    maven.set("team", json!({ "minimum_age_seconds": DAY.as_secs() })).await;
    for path in ["1/a-1.pom", "2/a-2.pom", "2/a-2.pom.sha1"] {
        maven.get(&format!("team/g/a/{path}")).await.ok();
    }
    assert_eq!(upstream.requests().len(), 5);

    upstream.put("g/a/maven-metadata.xml", TWO_VERSIONS);
    assert_eq!(listed(&maven, "team/g/a", "version").await, "1 2");
    upstream.put_reply("g/a/2/a-2-linux.jar", aged(jar(), Duration::ZERO));
    maven.get("team/g/a/2/a-2-linux.jar").await.is_refused(403, "minimum age");
    let snapshot = "g/a/3-SNAPSHOT/a-3-SNAPSHOT.jar";
    upstream.put_reply(snapshot, aged(jar(), OLD));
    for _ in 0..2 {
        maven.get(&format!("team/{snapshot}")).await.ok();
        upstream.remove(snapshot);
    }
    upstream.go_down();
    as_time_passes(maven.get("team/g/a/1/a-1.jar")).await.is_refused(404, "");
}

#[tokio::test(start_paused = true)]
async fn a_wrong_checksum_is_excepted_for_one_file() {
    let (maven, upstream) = with_upstream().await;
    for (version, stated) in [("1", checksum("sha1", "other")), ("2", "no checksum".to_owned())] {
        offer(&upstream, "a", version, None);
        let path = format!("g/a/{version}/a-{version}.pom");
        upstream.put(&format!("{path}.sha1"), stated);
        maven.get(&format!("team/{path}")).await.is_refused(502, "");
        maven.set("team", json!({ "checksum_exceptions": [path] })).await;
        assert_checksum(&maven, &format!("team/{path}"), "sha1").await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_bucket_with_builds_that_are_named_by_commits_is_an_upstream() {
    let (maven, upstream) = with_upstream().await;
    upstream.handle(|asked, usual| if asked.path.contains(".sha") { Reply::status(403) } else { usual });
    for (stem, build) in [("main-", "5be1c07a94"), ("-", "v1.2-g5be1c07"), ("a~b-1-", "1234567890")] {
        let directory = format!("g/a/{stem}SNAPSHOT");
        let snapshot =
            format!("<snapshot><timestamp>{build}</timestamp><buildNumber>3</buildNumber></snapshot>");
        upstream.put(
            &format!("{directory}/maven-metadata.xml"),
            format!("<metadata><versioning>{snapshot}</versioning></metadata>"),
        );
        assert_eq!(listed(&maven, &format!("team/{directory}"), "timestamp").await, build);
        let path = format!("{directory}/a-{stem}{build}-3-sources.jar");
        upstream.put(&path, jar());
        upstream.put(&format!("{path}.md5"), checksum("md5", jar()));
        maven.get(&format!("team/{path}")).await.ok();
        maven.put(&format!("own/{path}"), jar()).await.is_refused(400, "ARTIFACT-VERSION");
    }
    upstream.put_reply("g/b/1/b-1.jar", Reply::status(403));
    maven.get("team/g/b/1/b-1.jar").await.is_refused(404, "403");
    upstream.handle(|_, _| Reply::status(403).body("<Code>AccessDenied</Code>"));
    maven.get("team/g/b/2/b-2.jar").await.is_refused(502, "403");
}

#[tokio::test(start_paused = true)]
async fn half_a_deployment_is_not_offered_beside_a_whole_one() {
    let maven = Instance::start::<Maven>().await;
    let put = async |directory: &str, file: &str| {
        let content = if file.ends_with(".pom") { pom("g", "a", directory, "").into() } else { jar() };
        maven.put(&format!("team/g/a/{directory}/a-{file}"), content).await.ok();
    };
    put("1", "1.jar").await;
    assert_eq!(listed(&maven, "team/g/a", "release").await, "1");
    for (version, file) in [("1", "1.pom"), ("2", "2.jar"), ("3", "3.pom"), ("3", "3-sources.jar")] {
        put(version, file).await;
        assert_eq!(listed(&maven, "team/g/a", "version").await, "1");
    }
    let warning = maven.promote("team", "live", &[]).await.json()["warning"].take();
    assert_eq!(warning, "g:a@2 lacks its POM; g:a@3 lacks a-3.jar");
    put("3", "3-linux.jar").await;
    assert_eq!(listed(&maven, "team/g/a", "version").await, "1 3");

    for (file, build) in
        [("1-1.jar", "1"), ("1-1.pom", "1"), ("2-2.jar", "1"), ("3-3.pom", "1"), ("3-3.jar", "3")]
    {
        put("4-SNAPSHOT", &format!("4-20260101.12000{file}")).await;
        assert_eq!(listed(&maven, "team/g/a/4-SNAPSHOT", "buildNumber").await, build);
        assert!(
            listed(&maven, "team/g/a/4-SNAPSHOT", "value")
                .await
                .split(' ')
                .all(|value| value.ends_with(build))
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_sound_archive_is_stored_whatever_unpacking_it_would_do() {
    let maven = Instance::start::<Maven>().await;
    let with_field = |offset: usize, value: u8| {
        let mut archive = jar();
        let entry = archive.windows(4).position(|bytes| bytes == b"PK\x01\x02").unwrap();
        archive[entry + offset] = value;
        archive
    };
    let [encrypted, with_lzma, with_wrong_crc] = [with_field(8, 1), with_field(10, 14), with_field(16, 0)];
    let odd = zip(&[("/", b""), ("../a", b"a"), ("META-INF/maven/plugin.xml", b"${template}")]);
    for (version, archive) in [odd, encrypted, with_lzma, endless_zip("")].iter().enumerate() {
        maven.put(&format!("team/g/a/{version}/a-{version}.jar"), archive).await.ok();
    }
    maven.put("team/g/a/9/a-9.jar", with_wrong_crc).await.is_refused(400, "damaged");
}

#[tokio::test(start_paused = true)]
async fn a_group_merges_upstreams_but_no_version_gets_past_the_one_that_withholds_it() {
    let (maven, first) = with_upstream().await;
    let second = Upstream::start();
    maven.set("team", json!({ "minimum_age_seconds": 3 * DAY.as_secs() })).await;
    maven.set("vendor", json!({ "upstream": second.url("") })).await;
    maven.set("all", json!({ "includes": ["maven/team", "maven/vendor"] })).await;
    first.put("g/a/maven-metadata.xml", TWO_VERSIONS);
    second.put(
        "g/a/maven-metadata.xml",
        TWO_VERSIONS.replace("<release>2", "<release>3").replace(">1<", ">3<"),
    );
    for (upstream, version, age) in
        [(&first, "1", OLD), (&first, "2", DAY), (&second, "2", OLD), (&second, "3", OLD)]
    {
        offer(upstream, "a", version, Some(age));
    }
    assert_eq!(listed(&maven, "all/g/a", "version").await, "1 3");
    assert_eq!(listed(&maven, "all/g/a", "release").await, "3");
    maven.get("all/g/a/2/a-2.pom").await.is_refused(403, "minimum age");
    for path in ["all/g/a/maven-metadata.xml", "all/g/a/1/a-1.pom", "all/g/a/3/a-3.pom"] {
        assert_checksum(&maven, path, "sha1").await;
    }
    assert_eq!(first.count("g/a/3/a-3.pom"), 1, "a stored file is not looked for again");
    maven.get("all/com/acme/x/1/x-1.pom").await.is_refused(404, "");
    assert_never_asked(&second, &["acme"]);
}

/// `all` includes `team`, whose upstream is the public one, and `vendor`, in this order or the reverse.
async fn with_vendor(members: [&str; 2]) -> (Instance, Upstream, Upstream) {
    let (maven, public) = with_upstream().await;
    let vendor = Upstream::start();
    maven.set("vendor", json!({ "upstream": vendor.url("") })).await;
    maven.set("team", json!({ "refresh_seconds": 0 })).await;
    maven.set("all", json!({ "includes": members })).await;
    vendor.put("g/a/maven-metadata.xml", TWO_VERSIONS);
    for version in ["1", "2"] {
        offer(&vendor, "a", version, None);
    }
    (maven, public, vendor)
}

#[tokio::test(start_paused = true)]
async fn an_upstream_that_gains_a_package_after_its_first_use_is_not_listed_and_is_asked_last() {
    for members in [["maven/team", "maven/vendor"], ["maven/vendor", "maven/team"]] {
        let (maven, public, _vendor) = with_vendor(members).await;
        maven.get("all/g/a/1/a-1.pom").await.ok();
        public.put("g/a/maven-metadata.xml", TWO_VERSIONS.replace(">1<", ">99<"));
        for version in ["2", "99"] {
            offer(&public, "a", version, None);
        }
        assert_eq!(listed(&maven, "team/g/a", "version").await, "2 99");
        assert_eq!(listed(&maven, "all/g/a", "version").await, "1 2");
        maven.get("all/g/a/2/a-2.pom").await.ok();
        assert_eq!(public.count("g/a/2/a-2.pom"), 0);
        public.put("g/a/2/a-2.jar", jar());
        maven.get("all/g/a/2/a-2.jar").await.is_refused(404, "");

        maven.set("vendor", json!({ "offline": true })).await;
        maven.get("all/g/a/99/a-99.pom").await.is_refused(503, "--online");
        maven.set("vendor", json!({ "offline": false })).await;
        maven.get("all/g/a/99/a-99.pom").await.ok();
        assert_eq!(listed(&maven, "all/g/a", "version").await, "1 2", "a build has named that version");
        maven.set("all", json!({ "merged": ["g:a"] })).await;
        assert_eq!(listed(&maven, "all/g/a", "version").await, "1 2 99");
    }
}

#[tokio::test(start_paused = true)]
async fn an_earlier_upstream_that_has_the_package_at_its_first_use_stays_a_source() {
    let (maven, public, _vendor) = with_vendor(["maven/vendor", "maven/team"]).await;
    public.put("g/a/maven-metadata.xml", TWO_VERSIONS.replace(">1<", ">3<"));
    for version in ["2", "3"] {
        offer(&public, "a", version, None);
    }
    for path in ["all/g/a/3/a-3.pom", "all/g/a/2/a-2.pom"] {
        maven.get(path).await.ok();
    }
    assert_eq!(public.count("g/a/2/a-2.pom"), 0);
    assert_eq!(listed(&maven, "all/g/a", "version").await, "1 2 3");
}

#[tokio::test(start_paused = true)]
async fn no_other_upstream_adds_a_file_to_a_version_that_a_source_lists() {
    let (maven, public, vendor) = with_vendor(["maven/vendor", "maven/team"]).await;
    maven.get("all/g/a/1/a-1.pom").await.ok();
    vendor.remove("g/a/2/a-2.pom");
    offer(&public, "a", "2", None);
    maven.get("all/g/a/2/a-2.pom").await.is_refused(404, "");
}

#[tokio::test(start_paused = true)]
async fn a_first_use_of_a_snapshot_keeps_the_releases_of_an_earlier_upstream() {
    let (maven, snapshots, _vendor) = with_vendor(["maven/vendor", "maven/team"]).await;
    let path = "g/a/3-SNAPSHOT/a-3-20240101.120000-1.pom";
    snapshots.put(path, pom("g", "a", "3-SNAPSHOT", ""));
    maven.get(&format!("all/{path}")).await.ok();
    assert_eq!(listed(&maven, "all/g/a", "release").await, "2");
}

#[tokio::test(start_paused = true)]
async fn a_checksum_does_not_vouch_for_an_empty_file_or_a_message() {
    let (maven, upstream) = with_upstream().await;
    let place = |name: &str, content: &str| {
        upstream.put(&format!("g/a/1/{name}"), content);
        upstream.put(&format!("g/a/1/{name}.sha1"), checksum("sha1", content));
    };
    for content in ["", "\n", "<html>Back soon</html>", "Service Unavailable", r#"{"error": "down"}"#] {
        for name in ["a-1.pom", "a-1.jar"] {
            place(name, content);
            maven.get(&format!("team/g/a/1/{name}")).await.is_refused(502, "an empty file or a message");
        }
    }
    offer(&upstream, "a", "1", None);
    assert_eq!(maven.get("team/g/a/1/a-1.pom").await.text(), pom("g", "a", "1", ""));
    place("a-1-sources.jar", "");
    maven.get("team/g/a/1/a-1-sources.jar").await.ok();
}

#[tokio::test(start_paused = true)]
async fn an_offline_member_adds_only_what_it_has_stored() {
    let (maven, upstream) = with_upstream().await;
    let retired = Upstream::start();
    offer(&retired, "old", "1", None);
    maven.set("retired", json!({ "upstream": retired.url("") })).await;
    maven.get("retired/g/old/1/old-1.pom").await.ok();
    maven.set("retired", json!({ "offline": true })).await;
    maven.set("all", json!({ "includes": ["maven/retired", "maven/team"] })).await;
    offer(&upstream, "a", "1", None);
    upstream.put("g/a/maven-metadata.xml", TWO_VERSIONS);

    assert_eq!(listed(&maven, "all/g/a", "version").await, "1 2");
    for path in ["a/1/a-1.pom", "old/1/old-1.pom"] {
        maven.get(&format!("all/g/{path}")).await.ok();
    }
    maven.get("all/g/a/1/a-1-sources.jar").await.is_refused(404, "");
    maven.get("retired/g/a/1/a-1.pom").await.is_refused(503, "--online");
}

#[tokio::test(start_paused = true)]
async fn the_first_deployment_reserves_its_group_and_no_other() {
    let (maven, upstream) = with_upstream().await;
    offer(&upstream, "b", "1", None);
    maven.put("team/g/below/a/1/a-1.pom", pom("g.below", "a", "1", "")).await.ok();
    maven.get("team/g/below/b/1/b-1.pom").await.is_refused(404, "reserved");
    assert_never_asked(&upstream, &["below"]);

    maven.get("team/g/b/1/b-1.pom").await.ok();
    deploy(&maven, "a", "1").await.ok();
    maven.get("team/g/b/1/b-1.pom").await.ok();
}
