//! Tests of the words, the lines and the blocks.

use std::sync::Arc;

use gossamer_policy::Presentation;
use gossamer_registry::search::{Entry, FileEntry, SLICE_TAGS, Summary};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::json;

use super::index::Part;
use super::items::{self, Kind};
use super::lines::{Lines, Needle};
use super::words::{Query, Rank, line};
use crate::content::Place;

fn images() -> Place {
    Place {
        stored: "team/app".parse().unwrap(),
        repository: "team/app".into(),
        plugin: None,
        presentation: None,
    }
}

fn tag(sequence: u64, name: &str) -> Entry {
    Entry { sequence, tag: Some(name.to_owned()), ..Entry::default() }
}

fn rank(name: &str, typed: &str) -> Option<Rank> {
    Rank::of(&line(name), &Query::parse(typed, None).unwrap().words.iter().collect::<Vec<_>>())
}

#[test]
fn what_people_paste_becomes_words_and_digests() {
    for (typed, words, digests) in [
        ("Team/App:1.2", "team/app 1.2", ""),
        ("@scope/left-pad@1.0.0", "scope/left-pad 1.0.0", ""),
        ("artifacts/pypi/main  Ärger==2", "pypi/main ärger 2", ""),
        ("own.test/team/app@SHA256:ABCDEF", "team/app", "sha256:abcdef"),
        ("127.0.0.1:5000/team/app", "team/app", ""),
        ("other.test/module@v1", "other-test/module v1", ""),
        ("https://own.test/artifacts/static/docs/file/a%20b.txt?c", "a b-txt", ""),
        ("abc123", "abc123", "sha256:abc123 sha512:abc123"),
    ] {
        let query = Query::parse(typed, Some("own.test")).unwrap();
        assert_eq!(query.words.iter().map(|word| word.text.as_str()).collect::<Vec<_>>().join(" "), words);
        assert_eq!(
            query.digest.map(|digest| digest.with_algorithms().join(" ")).unwrap_or_default(),
            digests
        );
    }
    for typed in
        ["", " @/\0", "sha256:abc", "sha256:abcdef sha256:123456", &"a ".repeat(17), &"a".repeat(2_049)]
    {
        assert!(Query::parse(typed, None).is_err(), "{typed}");
    }
}

#[test]
fn closer_matches_rank_better() {
    let names = ["React", "@types/react", "react/README", "react-dom", "preact"];
    assert_eq!(names.map(|name| rank(name, "react")), Rank::ALL.map(Some));
    assert_eq!(rank("react", "react dom"), None);
    assert_eq!(rank("my-lib-core", "My_Lib.core"), Some(Rank::Whole));
    assert!(rank("a.pdf", "a. .pdf").is_some() && rank("1.0-1", "1.0.1").is_none());
}

#[test]
fn hashes_signatures_and_records_are_no_items() {
    let file = |name: &str| Entry {
        file: Some(FileEntry { name: name.to_owned(), names_tag: true, ..FileEntry::default() }),
        ..tag(1, &format!("hash-of-{name}"))
    };
    let entries =
        [tag(1, "latest"), tag(2, &format!("sha256-{}.sig", "a".repeat(64))), file("a-1"), file("gone")];
    let names = |place| -> Vec<_> {
        items::of(&place, &entries)
            .iter()
            .map(|item| format!("{} {}", item.kind.as_str(), item.name))
            .collect()
    };
    assert_eq!(names(images()), ["tag latest", "file a-1", "file gone"]);
    let declared = json!({ "label": "A", "shows": "packages", "hidden_names": "gone", "packages": ".*/(?P<package>a)-(?P<version>1)" });
    let presentation = Some(Arc::new(Presentation::read(declared).unwrap()));
    assert_eq!(
        names(Place { plugin: Some("a".into()), presentation, ..images() }),
        ["file a-1", "version a", "package a"]
    );
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn a_name_is_found_by_itself(name in "[aBΣİ%_][aBΣİ%_/:@ .]{0,12}") {
        prop_assert!(rank(&name, &name).is_some());
    }

    #[test]
    fn lines_find_what_each_line_alone_has(names in vec("[aBä/]{1,8}", 0..60), typed in "[abÄ]{1,3}( [ab]{1,2})?") {
        let query = Query::parse(&typed, None).unwrap();
        let words: Vec<_> = query.words.iter().collect();
        let all: Vec<_> = (0..).zip(names.iter().map(|name| line(name))).collect();
        let lines = Lines::new(&all);
        for rank in Rank::ALL {
            let needles = rank.needles(&words);
            let expected = all.iter().filter(|(_, line)| Rank::of(line, &words).is_some_and(|best| best <= rank));
            prop_assert!(lines.matching(&needles).eq(expected.map(|(sequence, line)| (*sequence, line.as_bytes()))));
        }
    }

    #[test]
    fn blocks_have_every_tag_once(steps in vec((prop_oneof![0..300_u64, Just(256)], 1..9_u64), 1..4)) {
        let summary = |tags: &[u64]| {
            let end = tags.last().map_or(0, |last| last + 1);
            Summary { name: images().stored, has_manifests: true, tags: tags.len() as u64, end, is_listed: true }
        };
        let mut tags = Vec::new();
        let mut part = Part::new(images(), summary(&tags));
        for (first, (pushed, deleted)) in (0..).step_by(300).zip(steps) {
            tags.retain(|sequence| sequence % deleted != 0);
            tags.extend(first..first + pushed);
            part = part.changed(summary(&tags));
            while let Some(range) = part.unread() {
                let slice = tags.iter().filter(|sequence| range.contains(*sequence)).take(SLICE_TAGS);
                let entries: Vec<_> = slice.map(|sequence| tag(*sequence, &format!("v{sequence}"))).collect();
                part.append(range, &entries);
            }
        }
        let needles = [&Needle::new("v")];
        let lines = part.blocks.iter().rev().filter_map(|block| block.lines(Kind::Tag));
        let found = lines.flat_map(|lines| lines.matching(&needles)).map(|(sequence, _)| sequence);
        prop_assert!(found.filter(|sequence| tags.contains(sequence)).eq(tags.iter().rev().copied()));
        prop_assert!(!part.is_behind());
        let unlisted = Summary { is_listed: false, ..summary(&tags) };
        prop_assert!(part.changed(unlisted).is_behind());
    }
}

#[test]
fn only_fetched_files_are_found_without_the_directory_of_their_upstream() {
    let declared = json!({ "label": "npm", "actions": { "fetched": "/upstream" } });
    let presentation = Some(Arc::new(Presentation::read(declared).unwrap()));
    let hashed = format!("{}/a/b.tgz", "0f".repeat(8));
    for (part, name, shown) in
        [("upstream", &*hashed, "a/b.tgz"), ("upstream", "0f/b", "0f/b"), ("files", &hashed, &hashed)]
    {
        let stored = format!("artifacts/npm/main/{part}").parse().unwrap();
        let place = Place { stored, presentation: presentation.clone(), ..images() };
        let file = Some(FileEntry { name: name.to_owned(), ..FileEntry::default() });
        assert_eq!(items::of(&place, &[Entry { file, ..tag(1, "t") }])[0].name, shown);
    }
}
