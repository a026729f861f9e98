//! Which files on an upstream's page are accepted, and which URLs are requested.

use url::Url;

use super::setting::Document;
use super::wanted;
use crate::page::ProjectPage;

/// As written by PyPI and others, with a file that cannot be verified and one whose name leaves its directory.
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
    { "filename": "demo-1.2.tar.gz", "url": "demo-1.2.tar.gz", "hashes": { "md5": "ee" } },
    { "filename": "../demo-1.3.tar.gz", "url": "demo-1.3.tar.gz", "hashes": { "sha256": "ff" } }
  ]
}"#;

fn page() -> ProjectPage {
    let base: Url = "https://example.org/simple/demo/".parse().unwrap();
    serde_json::from_str::<ProjectPage>(PAGE).unwrap().of_upstream(&"demo".parse().unwrap(), &base)
}

#[test]
fn what_cannot_be_verified_is_left_out() {
    let page = page();
    let names: Vec<_> = page.files().iter().map(|entry| entry.filename.as_str()).collect();
    assert_eq!(names, ["demo-1.0-py3-none-any.whl", "demo-1.1.tar.gz"]);
    assert_eq!(page.files()[1].core_metadata.more(), None);
    assert_eq!(page.relative().files()[0].url, "demo-1.0-py3-none-any.whl");
}

#[test]
fn a_file_is_asked_for_where_its_page_says() {
    let wanted =
        |name: &str| wanted(&page(), name).map(|wanted| (wanted.url.to_string(), wanted.sha256, wanted.size));
    let wheel = "https://files.example.org/a/demo-1.0-py3-none-any.whl";
    let expected = |url: String, sha256: &str, size| Some((url, sha256.to_owned(), size));
    assert_eq!(wanted("demo-1.0-py3-none-any.whl"), expected(format!("{wheel}?x=1"), "aa", Some(5)));
    assert_eq!(
        wanted("demo-1.0-py3-none-any.whl.metadata"),
        expected(format!("{wheel}.metadata?x=1"), "cc", None)
    );
    assert_eq!(
        wanted("demo-1.1.tar.gz"),
        expected("https://example.org/files/demo-1.1.tar.gz".to_owned(), "dd", None)
    );
    assert_eq!(wanted("demo-1.1.tar.gz.metadata"), None);
    assert_eq!(wanted("demo-2.0.tar.gz"), None);
}

#[test]
fn an_upstream_is_a_plain_url() {
    let parse = |url: &str| Document::parse(format!("{{\"url\":\"{url}\"}}").as_bytes());
    let page = parse("https://pypi.org/simple").unwrap().page(&"demo-app".parse().unwrap()).unwrap();
    assert_eq!(page.as_str(), "https://pypi.org/simple/demo-app/");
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
