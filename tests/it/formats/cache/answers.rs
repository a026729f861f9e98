//! How a core answers over HTTP for what its cache is still fetching, or cannot fetch.

use futures::future::join_all;
use gossamer_test_stores::{Reply, Upstream};
use gossamer_tests::oci::digest;
use gossamer_tests::standalone::{OPEN, StandaloneCore};

use crate::PROGRAMS;

fn core(upstream: &Upstream) -> StandaloneCore {
    let mut core = StandaloneCore::new(PROGRAMS.gossamer, OPEN);
    core.start();
    core.run(&["repo", "set", "hub", "--upstream", &upstream.url(""), "--upstream-allow", "127.0.0.1"]);
    core
}

#[tokio::test]
async fn many_clients_share_one_fetch_which_they_get_while_it_lasts_and_never_whole_if_it_is_wrong() {
    let upstream = Upstream::start();
    let core = core(&upstream);
    let get = |path: &str| core.client().get(format!("{}/v2/hub/{path}", core.base()));
    let content = "layer".repeat(200_000);
    let good = format!("app/blobs/{}", digest(content.as_bytes()));
    upstream.put_reply(&format!("v2/{good}"), Reply::ok(&content).stall_after(500_000));

    let begin = async |_| {
        let mut answer = get(&good).send().await.unwrap();
        let mut received = Vec::new();
        while received.len() < 400_000 {
            received.extend(answer.chunk().await.unwrap().unwrap());
        }
        (received, answer)
    };
    let clients = join_all((0..6).map(begin)).await;
    upstream.recover();
    for (mut received, answer) in clients {
        received.extend(answer.bytes().await.unwrap());
        assert!(received == content.as_bytes());
    }
    let range = async |path: &str, range: &str| {
        let answer = get(path).header("range", range).send().await.unwrap();
        assert_eq!(answer.status(), 206, "{path}");
        answer.text().await.unwrap()
    };
    assert_eq!(range(&good, "bytes=0-4").await, "layer");
    assert_eq!(upstream.count(&format!("v2/{good}")), 1);

    let elsewhere = good.replace("app/", "other/");
    upstream.put(&format!("v2/{elsewhere}"), &content);
    assert_eq!(range(&elsewhere, "bytes=0-4").await, "layer");
    let resumed = format!("app/blobs/{}", digest(b"first, second"));
    upstream.put(&format!("v2/{resumed}"), "first, second");
    assert_eq!(range(&resumed, "bytes=7-").await, "second");

    let wrong = format!("app/blobs/{}", digest(b"something else"));
    upstream.put(&format!("v2/{wrong}"), &content);
    for _ in 0..2 {
        let whole = async { get(&wrong).send().await?.error_for_status()?.bytes().await };
        assert!(whole.await.is_err());
    }
}

#[test]
fn a_limit_of_the_upstream_is_passed_on_and_its_failure_is_502() {
    let upstream = Upstream::start();
    let core = core(&upstream);
    let get = |path: &str| core.send("GET", &format!("/v2/hub/app/{path}"), &[], b"");
    // The cache does not repeat a request after this status, which makes the test quick.
    upstream.handle(|_, _| Reply::status(418));
    for path in ["manifests/1", "tags/list", &format!("referrers/{}", digest(b""))] {
        assert_eq!(get(path).status, 502, "{path}");
    }

    upstream.handle(|_, _| Reply::status(429).header("retry-after", "600"));
    for path in ["manifests/2", "manifests/3"] {
        let answer = get(path);
        assert_eq!(answer.status, 429, "{path}");
        assert!((1..=600).contains(&answer.header("retry-after").parse::<u32>().unwrap()), "{path}");
    }
}

#[test]
fn a_registry_that_gives_tokens_only_for_a_repository_works_without_a_login() {
    let upstream = Upstream::start();
    let challenge = format!("Bearer realm=\"{}\",service=\"registry\"", upstream.url("token"));
    upstream.put_reply("v2/", Reply::status(401).header("www-authenticate", &challenge));
    upstream.put_reply("token", Reply::status(401));
    let core = core(&upstream);
    let said = |more: &[&str]| {
        let output =
            core.command(&["repo", "set", "hub", "--upstream", &upstream.url("")]).args(more).output();
        let output = output.unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stderr).unwrap()
    };
    assert!(!said(&[]).contains("401"));
    upstream.put_reply("token", Reply::status(503));
    assert!(said(&[]).contains("503"));
    upstream.put_reply("token", Reply::status(401));
    std::fs::write(core.path("password"), "wrong").unwrap();
    assert!(said(&["--upstream-user", "bob", "--upstream-password-file", "password"]).contains("401"));
}

#[test]
fn a_group_asks_its_next_member_for_a_name_that_harbor_cannot_have_and_not_for_an_image_that_it_stops() {
    let (harbor, later) = (Upstream::start(), Upstream::start());
    harbor.put("v2/", "{}");
    harbor.handle(|asked, usual| {
        let error =
            |status| Reply::status(status).body(r#"{"errors":[{"code":"ANY","message":"the reason"}]}"#);
        match asked.path.split('/').nth(1) {
            Some("short") => error(400),
            Some("tools") => error(412),
            _ => usual,
        }
    });
    let index = r#"{"schemaVersion":2,"mediaType":"application/vnd.oci.image.index.v1+json","manifests":[]}"#;
    later.put("v2/short/manifests/1", index);
    later.put("v2/tools/old/manifests/1", index);
    let core = core(&harbor);
    core.run(&["repo", "set", "later", "--upstream", &later.url("")]);
    core.run(&["repo", "set", "all", "--include", "hub", "--include", "later"]);
    let get = |name: &str| core.send("GET", &format!("/v2/all/{name}/manifests/1"), &[], b"");
    assert_eq!(get("short").status, 200);
    let stopped = get("tools/old");
    assert!(stopped.status == 403 && String::from_utf8_lossy(&stopped.body).contains("the reason"));
    let doctor = core.command(&["doctor"]).output().unwrap();
    assert!(!String::from_utf8(doctor.stdout).unwrap().contains("upstream-failing"));
}
