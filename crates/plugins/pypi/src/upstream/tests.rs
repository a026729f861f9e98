//! Which files on an upstream's page are accepted, and which URLs are requested.

use serde_json::json;
use time::macros::datetime;
use url::Url;

use super::setting::Document;
use crate::page::ProjectPage;

/// As written by PyPI and others, with null fields, a file that has only an MD5, and one whose name leaves its directory.
const PAGE: &str = r#"{
  "meta": { "api-version": "1.4", "_last-serial": 1 },
  "name": "Demo",
  "alternate-locations": [],
  "files": [
    { "filename": "demo-1.0-py3-none-any.whl", "url": "https://files.example.org/a/demo-1.0-py3-none-any.whl?x=1",
      "hashes": { "sha256": "aa", "md5": "bb" }, "requires-python": null, "size": 5, "yanked": false,
      "core-metadata": { "sha256": "cc" }, "data-dist-info-metadata": { "sha256": "cc" } },
    { "filename": "demo-1.1.tar.gz", "url": "../../files/demo-1.1.tar.gz#sha256=dd",
      "hashes": { "sha256": "dd" }, "core-metadata": true, "yanked": "old" },
    { "filename": "demo-1.2.tar.gz", "url": "demo-1.2.tar.gz", "hashes": { "md5": "ee", "sha256": null }, "yanked": null, "core-metadata": null },
    { "filename": "../demo-1.3.tar.gz", "url": "demo-1.3.tar.gz", "hashes": { "sha256": "ff" } }
  ]
}"#;

/// The same as a server of plain files has it.
const HTML: &str = r#"<!DOCTYPE html><base href="/files/"><a href="../">..</a><!-- <a href="demo-0.zip"> -->
<A HREF='demo-1.0%2Bx.zip#egg=demo&md5=ee' data-requires-python="&gt;=3.8" data-yanked>anything</A>
<a href=demo-2.0-py3-none-any.whl data-dist-info-metadata="sha256=cc">"#;

/// Makes the hashes as long as real ones.
fn long(text: &str) -> String {
    let lengths = [("aa", 32), ("bb", 16), ("cc", 32), ("dd", 32), ("ee", 16), ("ff", 32)];
    lengths.iter().fold(text.to_owned(), |text, (hex, times)| text.replace(hex, &hex.repeat(*times)))
}

fn read(text: &str) -> ProjectPage {
    let base: Url = "https://example.org/simple/demo/".parse().unwrap();
    super::foreign::parse(long(text).as_bytes(), &base, &"demo".parse().unwrap()).unwrap()
}

fn wanted(page: &ProjectPage, name: &str) -> Option<gossamer_format::File> {
    super::format::files("demo", page.files()).unwrap().into_iter().find(|file| file.name == name)
}

#[test]
fn unsafe_names_and_metadata_that_cannot_be_verified_are_left_out() {
    let page = read(PAGE);
    let names: Vec<_> = page.files().iter().map(|entry| entry.filename.as_str()).collect();
    assert_eq!(names, ["demo-1.0-py3-none-any.whl", "demo-1.1.tar.gz", "demo-1.2.tar.gz"]);
    assert_eq!(page.files()[1].core_metadata.more(), None);
    assert_eq!(page.relative().files()[0].url, "demo-1.0-py3-none-any.whl");
}

#[test]
fn a_file_is_asked_for_where_its_page_says() {
    let wheel = "https://files.example.org/a/demo-1.0-py3-none-any.whl";
    for (page, name, url, checksum, size) in [
        (PAGE, "demo-1.0-py3-none-any.whl", &*format!("{wheel}?x=1"), Some("sha256:aa"), Some(5)),
        (
            PAGE,
            "demo-1.0-py3-none-any.whl.metadata",
            &format!("{wheel}.metadata?x=1"),
            Some("sha256:cc"),
            None,
        ),
        (PAGE, "demo-1.1.tar.gz", "https://example.org/files/demo-1.1.tar.gz", Some("sha256:dd"), None),
        (PAGE, "demo-1.2.tar.gz", "https://example.org/simple/demo/demo-1.2.tar.gz", Some("md5:ee"), None),
        (HTML, "demo-1.0+x.zip", "https://example.org/files/demo-1.0%2Bx.zip", Some("md5:ee"), None),
        (
            HTML,
            "demo-2.0-py3-none-any.whl",
            "https://example.org/files/demo-2.0-py3-none-any.whl",
            None,
            None,
        ),
    ] {
        let found = wanted(&read(page), name).unwrap();
        assert_eq!(
            (
                &*found.url.unwrap(),
                found.checksums.iter().next().map(|(kind, hex)| format!("{kind}:{hex}")),
                found.size
            ),
            (url, checksum.map(long), size)
        );
    }
    assert!(wanted(&read(PAGE), "demo-1.1.tar.gz.metadata").is_none());
    assert!(wanted(&read(PAGE), "demo-2.0.tar.gz").is_none());
}

#[test]
fn the_attributes_of_a_link_are_read() {
    let page = read(HTML);
    let [old, new] = page.files() else { panic!("{page:?}") };
    assert_eq!((old.requires_python.as_deref(), old.yanked.reason()), (Some(">=3.8"), Some(String::new())));
    let hashes = json!(new.core_metadata.more().unwrap());
    assert_eq!((hashes["sha256"].as_str().unwrap().len(), new.yanked.reason()), (64, None));
}

#[test]
fn an_upstream_is_a_plain_url() {
    let parse = |url: &str| Document::parse(format!("{{\"url\":\"{url}\"}}").as_bytes());
    assert_eq!(parse("https://index.example/simple").unwrap().url.as_str(), "https://index.example/simple/");
    for url in ["ftp://x/", "simple/", "https://u:p@x/", "https://x/?a=b", "https://x/#a", "file:///etc/"] {
        assert!(parse(url).is_err(), "{url}");
    }
    assert!(Document::parse(b"{}").is_err());
}

#[test]
fn a_setting_is_written_without_a_version_and_a_newer_one_is_refused() {
    let parse = |text: &str| super::setting::Document::parse(text.as_bytes());
    let first = parse(r#"{"format": 1, "url": "https://index.example/"}"#).unwrap();
    assert_eq!(serde_json::to_string(&first).unwrap(), r#"{"url":"https://index.example/"}"#);
    assert!(parse(r#"{"urls": [], "format": 2}"#).unwrap_err().contains("format version 2"));
}

fn rules(settings: serde_json::Value) -> gossamer_settings::Settings {
    serde_json::from_value(settings).unwrap()
}

#[test]
fn rules_name_projects_and_versions_in_any_spelling() {
    let exceptions = ["My_.App@1.0.0", "my-app@2.*", "other*"];
    let rules =
        rules(json!({ "reserved": ["My__*"], "minimum_age_seconds": 60, "age_exceptions": exceptions }));
    assert!(super::rules::check(&rules).is_ok());
    let settings = super::rules::for_proxy(rules);
    assert_eq!(settings.reserved, ["my-*"]);
    assert_eq!(settings.age_exceptions, ["my-app@1.0.0", "my-app@2.*", "other*"]);
    assert!(["1", "1.0"].iter().all(|version| super::is_same_version("1.0.0", version)));
    assert!(["1.0.1", "1.0rc1", "none"].iter().all(|version| !super::is_same_version("1.0.0", version)));
}

#[test]
fn a_pattern_that_cannot_match_is_refused() {
    for pattern in ["demo==1.0", "demo@", "demo@latest", "@acme/*", "acme-", "a,b", ""] {
        for key in ["reserved", "age_exceptions"] {
            assert!(
                super::rules::check(&rules(json!({ key: [pattern] }))).unwrap_err().contains(key),
                "{pattern}"
            );
        }
    }
}

#[test]
fn a_page_of_0_2_0_keeps_its_first_sightings() {
    let entry = |name: &str| json!({ "filename": name, "url": "https://a.example/a", "hashes": {}, "first-seen": "2026-01-01T00:00:00Z" });
    let page = json!({ "name": "demo", "files": [entry("demo-1.zip")], "unlisted": [entry("demo-2.zip")] });
    let page = serde_json::from_value(page).unwrap();
    let index = super::migrations::index_of("demo", &page).unwrap();
    let first = datetime!(2026-01-01 0:00 UTC);
    let sightings: Vec<_> =
        index.sightings.iter().map(|(file, seen)| (file.version.as_str(), *seen)).collect();
    assert_eq!((index.files.len(), sightings), (1, vec![("1", first), ("2", first)]));
    assert!(!serde_json::to_string(&index.files).unwrap().contains("first-seen"));
}
