//! The page of an artifact: who has pushed it, and what counts as a download.

use serde_json::json;

use super::super::browser::Browser;
use super::super::{CURL, LOOPBACK, apply, core, site};
use super::HOST;

const RESOURCES: &str = "rules = [{ name = 'public', principals = ['anonymous'], actions = ['pull'], repositories = ['artifacts/**', 'app'] }]
repositories = [{ name = 'hub', upstream = { url = 'http://127.0.0.1:5000', allow = ['127.0.0.1'] } }]";

/// For a user who may pull `team/app`.
pub(super) fn check(browser: &Browser<'_>) {
    browser.script("location.hash = '#/artifact?stored=team/app&tag=1'");
    let page = browser.shows("artifact", "h2", "Reports and SBOMs");
    for text in ["by admin", "application/spdx+json", "notes.json", "It has no signature", "files/hello.txt"]
    {
        assert!(page.contains(text), "{text}: {page}");
    }
}

#[test]
fn downloads_count_once_and_only_users_see_who_has_pushed() {
    let Some(site) = site(&[HOST], &["oras"]) else { return };
    let _core = core(&site, HOST, LOOPBACK);
    apply(&site, &[], RESOURCES);
    site.run(HOST, "gossamer token create --plugin static >static.token");
    let _plugin = site.start(
        HOST,
        "static.log",
        "exec gossamer plugin run static --data static --join-file static.token",
    );
    site.until_instances(HOST, "static", 1);
    site.run(
        HOST,
        "echo content | tee a >b; gossamer push static --repo docs a b
        oras push --plain-http -u admin --password-stdin 127.0.0.1:5000/app:1 a <admin.token
        for path in /artifacts/static/docs/file/a /v2/app/manifests/1; do
            for options in '' -I -HIf-None-Match:*; do curl -fsS $options 127.0.0.1:5000$path; done
            gossamer explain GET $path
        done
        for range in 0-0 0-3 4- -2; do curl -fsS -r $range 127.0.0.1:5000/artifacts/static/docs/file/a; done",
    );
    let look = |curl: &str, query: &str| {
        site.json(HOST, &format!("{curl} \"127.0.0.1:5000/api/v1/content/artifact?stored={query}\""))
    };
    let file = |name: &str| format!("artifacts/static/docs/files&tag=$(printf {name} | md5sum | cut -c-32)");
    let has_downloads = |query: &str, count: u32| {
        site.until(HOST, &format!("{CURL} \"127.0.0.1:5000/api/v1/content/artifact?stored={query}\" | jq -ne 'input.downloads == {count}'"));
    };
    has_downloads(&file("a"), 2);
    has_downloads(&file("b"), 0);
    for (curl, pusher) in [(CURL, json!(["admin", "static"])), ("curl -fsS", json!([null, null]))] {
        let push = &look(curl, &file("a"))["push"];
        assert_eq!(json!([push["principal"], push["plugin"]]), pusher);
    }
    for (query, status) in [
        ("secret&tag=1", 401),
        ("app", 400),
        ("app&digest=1", 400),
        ("app&tag=2", 404),
        ("app&tag=1&name=b", 404),
    ] {
        assert_eq!(look("curl -sS", query)["status"], status, "{query}");
    }

    // The cache's upstream is this core, which would count a fetch.
    assert_eq!(look("curl -sS -u admin:$(cat admin.token)", "hub/app&tag=1")["status"], 404);
    has_downloads("app&tag=1", 1);
    site.run(HOST, &format!("{CURL} 127.0.0.1:5000/v2/hub/app/manifests/1"));
    has_downloads("hub/app&tag=1", 1);
    assert_eq!(look(CURL, "hub/app&tag=1")["is_cached"], true);
}
