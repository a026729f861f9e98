//! Which names are valid.

use super::{Directory, FileName};
use crate::files::event::tests::Repository;

#[test]
fn repositories_are_under_the_plugin_and_not_the_api() {
    for good in [
        "artifacts/static/docs",
        "artifacts/static/a/b.c/d-e_f",
        "artifacts/static/apis/api",
        "artifacts/static/file",
    ] {
        assert_eq!(good.parse::<Repository>().unwrap().to_string(), good);
    }
    for bad in [
        "",
        "docs",
        "artifacts/static/",
        "artifacts/yum/docs",
        "artifacts/static/Docs",
        "artifacts/static/a//b",
        "artifacts/static/a/",
        "artifacts/static/a--b",
        "artifacts/static/api",
        "artifacts/static/api/v1",
        "artifacts/static/a/file",
        "artifacts/static/a/file/b",
        "artifacts/static/../etc",
    ] {
        assert!(bad.parse::<Repository>().is_err(), "{bad}");
    }
}

#[test]
fn the_registry_keeps_files_one_level_below() {
    let docs: Repository = "artifacts/static/docs".parse().unwrap();
    assert_eq!(docs.content().as_str(), "artifacts/static/docs/files");
    assert_eq!(Repository::of_content(docs.content()), Some(docs.clone()));
    assert_eq!(Repository::from_path("docs"), Ok(docs.clone()));
    assert_eq!(Repository::of_content(&docs.as_str().parse().unwrap()), None);
}

#[test]
fn files_are_relative_paths_and_known_by_their_md5() {
    let name: FileName = "hello.txt".parse().unwrap();
    assert_eq!(name.tag().unwrap().as_str(), "2e54144ba487ae25d03a3caba233da71");
    for good in ["a/b", "a b/c+d", "Grüße/\u{1f642}", "...", "a\\b", &["x".repeat(255), "y".into()].join("/")]
    {
        assert!(good.parse::<FileName>().is_ok(), "{good:?}");
    }
    for bad in ["", "/a", "a/", "a//b", "..", "a/../b", "./a", "a\nb", &"x".repeat(256), &"x/".repeat(513)] {
        assert!(bad.parse::<FileName>().is_err(), "{bad:?}");
    }
}

#[test]
fn the_tag_says_where_in_a_title_the_name_begins() {
    let name = |title: &str, of: &str| {
        let tag = of.parse::<FileName>().unwrap().tag().unwrap();
        FileName::of_title(title, &tag).map(|name| name.as_str().to_owned())
    };
    assert_eq!(name("guides/intro.html", "guides/intro.html").unwrap(), "guides/intro.html");
    assert_eq!(name("/home/ann/guides/intro.html", "guides/intro.html").unwrap(), "guides/intro.html");
    assert_eq!(name("./guides/intro.html", "intro.html").unwrap(), "intro.html");
    assert_eq!(name("guides/intro.html", "another").unwrap(), "intro.html");
    assert!(name("guides/", "another").is_err());
    assert!(name(&"/".repeat(4_000_000), "another").is_err());
}

#[test]
fn directories_end_with_a_slash() {
    for (text, is_one) in
        [("", true), ("a/", true), ("a/b c/", true), ("a", false), ("/", false), ("a/../", false)]
    {
        assert_eq!(text.parse::<Directory>().is_ok(), is_one, "{text:?}");
    }
}
