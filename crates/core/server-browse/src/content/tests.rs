//! Grouping, order and paging of lists.

use gossamer_registry::browse::FileRow;
use gossamer_server_api::api::ContentEntries;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use time::OffsetDateTime;

use super::list::{Grouping, List};
use super::order::{Filter, Sort};

fn file(name: &str, of: Option<(&str, &str)>, second: i64) -> FileRow {
    let (package, version) = of.map(|(package, version)| (package.to_owned(), version.to_owned())).unzip();
    let pushed = OffsetDateTime::from_unix_timestamp(second).unwrap();
    FileRow { name: name.to_owned(), tag: name.to_owned(), layer: 0, package, version, bytes: 10, pushed }
}

fn page(rows: &[FileRow], grouping: &Grouping, filter: &str, sort: Sort, offset: usize) -> ContentEntries {
    let mut list = List::new(Filter::new(Some(filter)), sort, offset);
    rows.iter().for_each(|row| list.add_file(grouping, "stored", row));
    list.page()
}

fn names(page: &ContentEntries) -> Vec<&str> {
    page.entries.iter().map(|entry| entry.name.as_str()).collect()
}

#[test]
fn numbers_sort_by_value_and_prereleases_below_their_release() {
    for (sort, expected) in [
        (Sort::Name, "app app-2 App-010 app-99999999999999999999999 app-x b"),
        (Sort::Version, "v10.0 2.0.1 2.0-1 2.0 2.0~1 2.0rc1 2.0-rc.10 2.0-rc.2 1.10 1.9 latest"),
    ] {
        let mut sorted: Vec<_> = expected.split(' ').rev().collect();
        sorted.sort_by_key(|name| sort.key(name, None, 0));
        assert_eq!(sorted.join(" "), expected);
    }
}

#[test]
fn packages_have_versions_which_have_files() {
    let rows = [
        file("a-1.10.jar", Some(("a", "1.10")), 5),
        file("a-1.10.pom", Some(("a", "1.10")), 5),
        file("a-1.9.jar", Some(("a", "1.9")), 5),
        file("b-1.10.jar", Some(("B", "1.10")), 7),
        file("notes", None, 9),
    ];
    let newest = |grouping, filter| page(&rows, &grouping, filter, Sort::Newest, 0);
    let packages = newest(Grouping::Packages, "");
    assert_eq!((names(&packages), packages.others), (vec!["B", "a"], 1));
    let a = &packages.entries[1];
    assert_eq!((a.count, a.bytes, a.version.as_deref()), (Some(2), 30, Some("1.10")));
    assert_eq!(names(&newest(Grouping::Packages, " b ")), ["B"]);
    assert_eq!(names(&newest(Grouping::Versions { package: "a".into() }, "")), ["1.10", "1.9"]);
    let version = Grouping::Version { package: "a".into(), version: "1.10".into() };
    assert_eq!(names(&newest(version, "")), ["a-1.10.pom", "a-1.10.jar"]);
}

#[test]
fn a_filter_in_a_directory_sees_only_the_names_that_are_listed() {
    let rows = ["döc/DÖC.txt", "döc/a/döc", "döc/döcs/b", "döc/c"].map(|name| file(name, None, 1));
    let found = page(&rows, &Grouping::Directory("döc/".into()), "döc", Sort::Name, 0);
    assert_eq!(names(&found), ["döc/döcs/", "döc/DÖC.txt"]);
    assert!(Filter::new(Some("My_Lib.core")).admits("my-lib-core"));
}

#[test]
fn an_empty_file_that_stands_for_a_directory_is_not_listed() {
    let rows =
        ["a", "a-b", "a-b/c", "a.txt", "a/d", "z"].map(|name| FileRow { bytes: 0, ..file(name, None, 1) });
    let found = page(&rows, &Grouping::Directory(String::new()), "", Sort::Name, 0);
    assert_eq!((names(&found), found.total), (vec!["a-b/", "a/", "a.txt", "z"], 4));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn the_pages_of_a_directory_have_each_file_once_and_in_order(
        files in prop::collection::btree_map("([ab]{1,6}/)?[aA01]{1,5}", 0..9_i64, 0..500),
        sort in prop::sample::select(&[Sort::Newest, Sort::Oldest, Sort::Name, Sort::Version, Sort::Largest][..]),
    ) {
        let rows: Vec<_> = files.iter().map(|(name, second)| file(name, None, *second)).collect();
        let at = |offset| page(&rows, &Grouping::Directory(String::new()), "", sort, offset);
        let pages = std::iter::successors(Some(at(0)), |page| page.next.map(at));
        let entries: Vec<_> = pages.flat_map(|page| page.entries).collect();
        prop_assert_eq!(entries.len(), at(0).total);
        prop_assert_eq!(entries.iter().map(|entry| entry.count.unwrap_or(1)).sum::<usize>(), rows.len());
        let mut expected: Vec<_> = rows.iter().filter(|row| !row.name.contains('/')).collect();
        expected.sort_by_key(|row| sort.key(&row.name, Some(row.pushed), row.bytes));
        let listed = entries.iter().skip_while(|entry| entry.kind == "directory").map(|entry| &entry.name);
        prop_assert!(listed.eq(expected.iter().map(|row| &row.name)));
    }
}

#[test]
fn a_prerelease_is_below_its_release_in_the_spelling_of_each_format() {
    for rising in [
        ["1.9", "2.0.dev1", "2.0a1", "2.0", "2.0.post1"],
        ["2.4-0", "2.4-0.1", "2.4-1", "2.4-1ubuntu0.1", "1:1.0"],
        ["app-0.9", "app-1.0", "1.0-20260131.235959-7", "1.0-20260201.000000-8", "1.0"],
        ["1.0beta-2", "1.0c1", "1.0rc.1", "1.0", "1.0+b1"],
        ["1.1.1-1", "1.1.1a-3", "1.1.1c-1", "1.1.1k-1", "1.1.1m-1"],
        ["5.0.0.Beta2", "5.0.0.M1", "5.0.0.RC1", "5.0.0", "5.0.0.SP1"],
        ["v1.2.3", "v1.2.4-0.20240101000000-abc", "v1.2.4-alpha", "v1.2.4-rc.1", "v1.2.4"],
    ] {
        assert!(rising.iter().rev().is_sorted_by_key(|name| Sort::Version.key(name, None, 0)), "{rising:?}");
    }
}

#[test]
fn pages_after_a_name_have_each_entry_once_even_if_names_sort_alike() {
    let mut stored = ["A1", "a01", "a1", "a10", "a2", "b/x", "b/y", "c", "v1", "z/x"];
    stored.sort_unstable();
    for (length, sort) in (1..=10).flat_map(|length| [(length, Sort::Name), (length, Sort::Version)]) {
        let mut listed: Vec<String> = Vec::new();
        loop {
            let after = listed.last().cloned().unwrap_or_default();
            let mut list = List::new(Filter::new(None), sort, 0).after(after, length);
            for name in stored {
                list.add_file(&Grouping::Directory(String::new()), "stored", &file(name, None, 0));
            }
            let page = list.page();
            listed.extend(page.entries.into_iter().map(|entry| entry.name));
            if page.next.is_none() {
                break;
            }
        }
        listed.sort();
        assert_eq!(listed, ["A1", "a01", "a1", "a10", "a2", "b/", "c", "v1", "z/"], "{length} {sort:?}");
    }
}
