//! The pages in the form that clients read.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{Entry, ProjectPage, RootPage};
use crate::file::File;
use crate::file::tests::file;
use crate::filename::tag;
use crate::names::Project;

fn demo() -> Project {
    "demo".parse().unwrap()
}

fn page(names: &[&str]) -> ProjectPage {
    ProjectPage::new(&demo(), names.iter().map(|name| Entry::from(&file(name))))
}

#[test]
fn a_page_says_all_that_the_standards_ask_for() {
    let yanked = File { yanked: Some("broke <things>".to_owned()), ..file("demo-1.0+x-py3-none-any.whl") };
    let page = ProjectPage::new(&demo(), [Entry::from(&yanked)]);
    let written: Value = serde_json::to_value(&page).unwrap();
    let (hash, metadata) = (yanked.content.digest.hex(), yanked.metadata.unwrap().digest.hex());
    assert_eq!(
        written,
        json!({
            "meta": { "api-version": "1.1" },
            "name": "demo",
            "versions": ["1.0+x"],
            "files": [{
                "filename": "demo-1.0+x-py3-none-any.whl",
                "url": "demo-1.0%2Bx-py3-none-any.whl",
                "hashes": { "sha256": hash },
                "requires-python": ">=3.8, <4",
                "size": 27,
                "upload-time": "1970-01-01T00:00:00Z",
                "core-metadata": { "sha256": metadata },
                "yanked": "broke <things>",
            }],
        })
    );
    let html = page.html();
    assert!(html.contains("<meta name=\"pypi:repository-version\" content=\"1.1\">"));
    assert!(html.contains(&format!("<a href=\"demo-1.0%2Bx-py3-none-any.whl#sha256={hash}\"")), "{html}");
    assert!(html.contains("data-requires-python=\"&gt;=3.8, &lt;4\""));
    assert!(html.contains(&format!("data-core-metadata=\"sha256={metadata}\"")));
    assert!(html.contains("data-yanked=\"broke &lt;things&gt;\""));
}

#[test]
fn versions_are_in_the_order_of_pep_440() {
    let page =
        page(&["demo-1.10.tar.gz", "demo-1.9.tar.gz", "demo-1.9-py3-none-any.whl", "demo-1.9rc1.tar.gz"]);
    assert_eq!(page.versions, ["1.9rc1", "1.9", "1.10"]);
}

#[test]
fn files_come_and_go_and_the_rest_stays() {
    let before = page(&["demo-1.0.tar.gz", "demo-2.0.tar.gz"]);
    let changed = |name: &str, entry| BTreeMap::from([(tag(name).unwrap(), entry)]);
    let same = before.with(&demo(), changed("demo-1.0.tar.gz", Some(Entry::from(&file("demo-1.0.tar.gz")))));
    assert_eq!(same, before);
    assert_eq!(before.with(&demo(), changed("demo-1.0.tar.gz", None)), page(&["demo-2.0.tar.gz"]));
    assert!(page(&[]).files().is_empty());
}

#[test]
fn a_page_can_be_read_again() {
    let page = page(&["demo-1.0.tar.gz"]);
    assert_eq!(serde_json::from_value::<ProjectPage>(serde_json::to_value(&page).unwrap()).unwrap(), page);
}

#[test]
fn the_root_lists_projects() {
    let mut root = RootPage::default();
    root.set(&demo(), true);
    root.set(&"another".parse().unwrap(), true);
    root.set(&"another".parse().unwrap(), false);
    assert_eq!(
        serde_json::to_value(&root).unwrap(),
        json!({ "meta": { "api-version": "1.1" }, "projects": [{ "name": "demo" }] })
    );
    assert!(root.html().contains("<a href=\"demo/\">demo</a>"));
    root.set(&demo(), false);
    assert!(root.is_empty());
}
