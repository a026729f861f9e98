//! Syncs from web servers that change, hide or refuse files.

use std::time::Duration;

use axum::http::Method;
use gossamer_test_stores::Reply;
use serde_json::json;

use super::{Instance, assert_refused, file, page, site};

const ALLOW_DELETIONS: &str = "allow_deletions";
const SKIP_UNREADABLE: &str = "skip_unreadable";

#[tokio::test(start_paused = true)]
async fn a_sync_begins_again_when_its_upstream_changes_and_downloads_only_what_has_changed() {
    let os = Instance::start().await;
    os.upstream.put_all(site("a=1 b/index=1 gone=1 still=1"));
    // The first change comes while the upstream is listed, and the second while it is downloaded.
    os.upstream.put_all_at("b/", site("a=1 b/index=1 new=1 still=1"));
    os.upstream.put_all_at("b/index", site("a=2 b/index=2 new=1 still=1"));
    os.sync(&[]).await.unwrap();
    assert_eq!(os.contents("a b/index gone new").await, "2 2 - 1");
    let requests = os.upstream.requests();
    assert_eq!(requests.iter().filter(|asked| asked.method == "GET" && asked.path == "still").count(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_sync_gives_up_if_its_upstream_keeps_changing_and_that_is_reported_after_a_restart() {
    let os = Instance::start().await;
    os.upstream.put_all(site("a=1 b/index=1"));
    os.sync(&[]).await.unwrap();
    for version in 2..20 {
        os.upstream.put_all_at("b/", site(&format!("a=2 b/index={version}")));
    }
    assert_refused(os.sync(&[]).await, "\"b/index\" changed");
    assert_eq!(os.contents("a b/index").await, "1 1");

    let os = os.restart().await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    let findings = os.findings();
    assert!(findings.contains("sync-failed: artifacts/mirror/os: the upstream keeps changing"), "{findings}");
}

#[tokio::test(start_paused = true)]
async fn a_sync_publishes_one_state_of_an_unreliable_upstream() {
    let names = ["a/1", "a/2", "a/3", "b/1", "b/2", "b/3"];
    let tree = |version: u64| site(&names.map(|name| format!("{name}={version}")).join(" "));
    let os = Instance::start().await;
    for seed in 1..=6 {
        let newer = 1_000 * seed + 1;
        os.upstream.be_unreliable(seed);
        os.upstream.put_all(tree(newer - 1));
        os.upstream.put_all_at("b/3", tree(newer));
        os.sync(&[]).await.unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        assert_eq!(
            os.contents(&names.join(" ")).await,
            names.map(|_| newer.to_string()).join(" "),
            "seed {seed}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn an_error_message_replaces_no_file_and_an_index_is_not_skipped_beside_a_new_release() {
    let os = Instance::start().await;
    os.set(json!({ "mirror_configs": [{ "url": os.upstream.url(""), "exclusions": ["*.iso"] }] })).await;
    os.upstream.put_all(site("a=1 b.iso=1 dists/Release=1 dists/Packages=1"));
    os.sync(&[]).await.unwrap();

    os.upstream.put_reply("a", Reply::ok("{}").header("content-type", "application/json"));
    assert_refused(os.sync(&[]).await, "such as an error message");
    os.set(json!({ SKIP_UNREADABLE: true })).await;
    assert_eq!(os.sync(&[]).await.unwrap(), ["a"]);

    os.upstream.put_reply("dists/Packages", page(403, ""));
    os.upstream.put_reply("dists/Release", file("22", 22));
    assert_refused(os.sync(&[]).await, "must agree with the new dists/Release");
    assert_eq!(os.contents("a b.iso dists/Release").await, "1 - 1");
}

#[tokio::test(start_paused = true)]
async fn what_cannot_be_listed_or_read_is_named_and_stays() {
    let os = Instance::start().await;
    let directories = ["blank", "cut", "dangling", "denied", "dropped", "file", "login", "moved", "page"];
    let in_directories = directories.map(|directory| format!("{directory}/a=1 {directory}/b=1")).join(" ");
    // The files at the top are there so that most of the upstream is readable.
    let unchanged = format!("1=1 2=1 3=1 4=1 5=1 6=1 7=1 8=1 paged/a=1 {in_directories}");
    os.upstream.put_all(site(&format!("{unchanged} paged/b=1")));
    os.sync(&[]).await.unwrap();

    os.upstream.put_all(site(&format!("{unchanged} paged/c=1")));
    for (path, reply) in [
        ("page/", page(200, "<h1>Welcome</h1>")),
        ("login/", page(200, "<input type=password>")),
        ("moved/", page(302, "").header("location", "/")),
        ("denied/", page(403, "")),
        ("cut/", page(200, "<pre><a href=a>a</a>")),
        ("blank/", file("", 1).header("content-type", "text/html")),
        ("dropped/", page(200, "<a href=a>a</a>")),
        ("file/b", page(302, "").header("location", "/login/")),
        ("dangling/b", page(404, "")),
        // This is a bucket's way to say that a file is gone.
        ("paged/b", page(403, "")),
        ("paged/b.absent", page(403, "")),
        ("paged/", page(200, "<a href=a>a</a><a href=?2>Next</a>")),
    ] {
        os.upstream.put_reply(path, reply);
    }
    os.upstream.handle(|asked, usual| if asked.query == "2" { page(200, "<a href=c>c</a>") } else { usual });
    assert_refused(os.sync(&[ALLOW_DELETIONS]).await, "cannot read 7 ");
    let plan = &os.call(Method::GET, "/sync:plan", json!({})).await.unwrap()["sync_plan"];
    assert_eq!([&plan["add"], &plan["remove"]], [&json!(["paged/c"]), &json!(["paged/b"])]);
    let skipped = os.sync(&[SKIP_UNREADABLE]).await.unwrap();
    assert_eq!(skipped.join(" "), "blank cut dangling/b denied dropped/b file/b login moved page");
    for directory in directories {
        assert_eq!(os.contents(&format!("{directory}/b")).await, "1", "{directory}");
    }
    assert_eq!(os.contents("paged/b paged/c").await, "- 1");
    assert!(os.findings().contains("sync-skipped-files"));

    // Dangling links, and a file that a cache still has, need no flag.
    os.upstream.put_all(site(&format!("{unchanged} paged/c=1 link")));
    os.upstream.put_reply("dropped/", page(200, "<a href=a>a</a>"));
    os.upstream.remove("dangling/b");
    assert_eq!(os.sync(&[]).await.unwrap(), ["dangling/b", "dropped/b", "link"]);
    assert_eq!(os.contents("dropped/b dangling/b").await, "1 1");
    os.sync(&[ALLOW_DELETIONS]).await.unwrap();
    assert_eq!(os.contents("dropped/b dangling/b").await, "- -");
    os.upstream.put_all(site(&format!("{unchanged} paged/c=1")));
    assert_eq!(os.sync(&[]).await, Ok(Vec::new()));
}

#[tokio::test(start_paused = true)]
async fn a_skipped_directory_counts_with_its_files_and_a_registry_without_deletes_never_asks() {
    let os = Instance::start().await;
    os.registry.keep_all();
    let configs =
        json!([{ "url": os.upstream.url("a") }, { "url": os.upstream.url("b"), "destination": "d" }]);
    os.set(json!({ "mirror_configs": configs })).await;
    let pool: String = (1..=12).map(|number| format!(" a/pool/{number}=1")).collect();
    os.upstream.put_all(site(&format!("a/d/x=1 a/link b/x=2{pool}")));
    os.sync(&[]).await.unwrap();

    os.upstream.put_reply("a/pool/", page(403, ""));
    assert_refused(os.sync(&[SKIP_UNREADABLE]).await, "too much");

    os.upstream.put_all(site("a/d/x=1 a/link b/x=2 a/pool/"));
    os.upstream.put_reply("a/d/", page(403, ""));
    os.sync(&[SKIP_UNREADABLE]).await.unwrap();
    assert_eq!(os.contents("d/x pool/1").await, "1 1");
}
