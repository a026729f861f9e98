//! Which member answers, which host matches, and which settings are refused.

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;

use super::*;

fn settings(value: Value) -> Result<ImageSettings, String> {
    let read = ImageSettings::read(&serde_json::from_value(value).unwrap())?;
    read.check().map(|()| read)
}

fn layout(all: &Value) -> Layout {
    let mut layout = Layout::default();
    layout.add_cache("hub", Some("library"));
    layout.add_cache("vendor", None);
    for (prefix, value) in all.as_object().unwrap() {
        layout.add(prefix, &settings(value.clone()).unwrap());
    }
    layout
}

/// `stored` and `recorded` are prefixes. One that is stored with `?` after it is unconfirmed.
fn chosen(layout: &Layout, name: &str, stored: &[&str], recorded: &str) -> String {
    let found = layout.candidates(name).unwrap();
    let source = match found.all.iter().find(|it| it.prefix == recorded) {
        Some(member) => Source::Member(member),
        None if recorded.is_empty() => Source::Unused,
        None => Source::Gone,
    };
    let holding = |it: &Candidate| match stored.iter().find_map(|one| one.strip_prefix(&it.prefix)) {
        Some("?") => Holding::Unconfirmed,
        Some(_) => Holding::Stored,
        None => Holding::Nothing,
    };
    let prefixes =
        |all: Vec<&Candidate>| all.iter().map(|it| it.prefix.as_str()).collect::<Vec<_>>().join(" ");
    match found.choose(holding, source) {
        Choice::Unconfirmed(member) => format!("unconfirmed {}", member.prefix),
        Choice::Gone => "gone".to_owned(),
        Choice::Member(member) => member.prefix.clone(),
        Choice::Oldest(all) => format!("oldest of {}", prefixes(all)),
        Choice::FirstUpstream(all) => format!("ask {}", prefixes(all)),
    }
}

#[test]
fn a_name_comes_from_who_has_published_it_and_else_from_the_first_upstream() {
    let layout = layout(&json!({
        "all": {
            "includes": ["vendor=acme/*,tool", "hub", "own"], "reserved": ["secret*"],
            "assigned": ["vendor=acme/db", "hub=given-up"],
        },
        "own": { "includes": ["shop", "bank"], "assigned": ["bank=ledger"], "reserved": ["inner"] },
    }));
    for (name, stored, recorded, expected) in [
        ("web", &["hub", "shop"][..], "hub", "shop"),
        ("web", &["shop", "bank"], "bank", "bank"),
        ("web", &["shop", "bank"], "", "oldest of shop bank"),
        ("web", &["shop"], "bank", "bank"),
        ("web", &[], "hub", "hub"),
        ("web", &["hub"], "removed", "gone"),
        ("web", &["shop"], "removed", "shop"),
        ("web", &["shop?"], "removed", "unconfirmed shop"),
        ("web", &["shop?"], "", "unconfirmed shop"),
        ("web", &["shop?"], "shop", "shop"),
        ("web", &["shop?", "bank"], "", "bank"),
        ("secret-app", &["shop?"], "", "shop"),
        ("ledger", &["bank?"], "", "bank"),
        ("given-up", &[], "removed", "ask hub"),
        ("web", &["hub"], "shop", "shop"),
        ("web", &[], "", "ask hub"),
        ("tool", &["hub"], "", "ask vendor"),
        ("tool", &["vendor", "hub"], "hub", "gone"),
        ("tool", &[], "vendor", "vendor"),
        ("acme/db", &["hub"], "hub", "ask vendor"),
        ("acme/db", &["shop"], "", "shop"),
        ("secret-app", &["hub"], "hub", "ask "),
        ("inner", &[], "", "ask "),
        ("ledger", &["shop", "bank"], "shop", "bank"),
        ("ledger", &["shop"], "shop", "ask "),
        ("given-up", &[], "shop", "ask hub"),
    ] {
        assert_eq!(chosen(&layout, &format!("all/{name}"), stored, recorded), expected, "{name} {stored:?}");
    }
    let through = &layout.candidates("all/web").unwrap().all[1].through;
    assert_eq!(through[0].as_str(), "own/web");
    assert_eq!(layout.stored_below("all/a"), ["vendor/a", "hub/a", "shop/a", "bank/a"]);
    assert_eq!(layout.in_groups(&"shop/a/b".parse().unwrap()).len(), 2);
    assert_eq!((layout.candidates("all/gossamer.cache"), layout.candidates("all")), (None, None));
}

#[test]
fn no_settings_send_a_published_name_to_an_upstream() {
    let members = ["shop", "bank", "hub", "vendor"];
    for seed in 0..2000 {
        let mut random = StdRng::seed_from_u64(seed);
        let mut group = |mut includes: Vec<&str>| {
            includes.shuffle(&mut random);
            includes.truncate(random.random_range(1..=includes.len()));
            let assigned = includes.choose(&mut random).map(|member| format!("{member}=web"));
            let assigned = Vec::from_iter(assigned.filter(|_| random.random_bool(0.4)));
            json!({ "includes": includes, "assigned": assigned })
        };
        let all =
            json!({ "inner": group(members.to_vec()), "all": group([&members[..], &["inner"]].concat()) });
        let layout = layout(&all);
        let stored = ["shop", "bank?", "hub", "vendor"];
        let stored: Vec<_> = stored.into_iter().filter(|_| random.random_bool(0.5)).collect();
        let answer = chosen(&layout, "all/web", &stored, members.choose(&mut random).unwrap());
        let is_member =
            |own: &&str| layout.stored_below("all").iter().any(|it| it == own.trim_end_matches('?'));
        // An assignment to a cache decides against a member that nobody has given the name.
        let is_assigned =
            layout.candidates("all/web").unwrap().all.iter().any(|it| it.is_cache && it.is_assigned);
        let publishers: &[&str] = if is_assigned { &["shop"] } else { &["shop", "bank?"] };
        if stored.iter().filter(|it| publishers.contains(it)).any(is_member) {
            assert!(!answer.contains("hub") && !answer.contains("vendor"), "{all} {stored:?}: {answer}");
        }
    }
}

#[test]
fn the_closest_host_counts() {
    let layout = layout(&json!({
        "a": { "hosts": ["Docker.example.org"] }, "b": { "hosts": [":8082"] },
        "c": { "hosts": ["docker.example.org:8083", "[::1]:8083"] },
    }));
    for (used, listener, expected) in [
        ("docker.example.org", None, Some("a")),
        ("DOCKER.example.org.:5000", None, Some("a")),
        ("docker.example.org:8082", None, Some("b")),
        ("docker.example.org", Some(8082), Some("b")),
        ("docker.example.org:8083", Some(8082), Some("c")),
        ("[::1]:8083", None, Some("c")),
        ("[::1]", None, None),
        ("example.org:8083", None, None),
    ] {
        assert_eq!(layout.prefix_at(used.parse().unwrap(), listener), expected, "{used}");
    }
}

#[test]
fn a_cache_has_two_spellings_of_its_default_namespace() {
    let layout = layout(&json!({}));
    assert_eq!(layout.other_spelling("hub/app").unwrap(), "hub/library/app");
    assert_eq!(layout.other_spelling("hub/library/app").unwrap(), "hub/app");
    for name in ["hub/acme/app", "hub/library/a/b", "vendor/app", "shop/app"] {
        assert_eq!(layout.other_spelling(name), None, "{name}");
    }
    let layout = self::layout(&json!({ "all": { "includes": ["shop", "hub", "vendor"] } }));
    for (name, expected) in [("app", &["library/app"][..]), ("library/app", &["app"]), ("acme/app", &[])] {
        let others = layout.other_spellings(&layout.candidates(&format!("all/{name}")).unwrap());
        assert_eq!(others.iter().map(|it| &it.name).collect::<Vec<_>>(), expected);
    }
}

#[test]
fn a_mistake_is_named() {
    for (value, reason) in [
        (json!({ "hosts": ["https://a.example"] }), "is no host"),
        (json!({ "hosts": ["8082"] }), "is no host"),
        (json!({ "hosts": ["a.example/v2"] }), "is no host"),
        (json!({ "hosts": "a.example" }), "hosts: "),
        (json!({ "immutable": ["web:v*"] }), "neither a tag"),
        (json!({ "immutable": ["^v.*$"] }), "neither a tag"),
        (json!({ "includes": ["artifacts/npm/shop"] }), "no prefix"),
        (json!({ "includes": ["shop/**"] }), "no prefix"),
        (json!({ "includes": ["shop=web:1"] }), "without a tag"),
        (json!({ "includes": ["shop"], "upload_to": "bank" }), "no member"),
        (json!({ "reserved": ["web"] }), "only a group"),
    ] {
        assert!(settings(value.clone()).unwrap_err().contains(reason), "{value}");
    }
    settings(json!({ "immutable": ["v*", "[0-9]*", "1.?"], "tag_seconds": 1 })).unwrap();
    for (all, reason) in [
        (json!({ "a": { "includes": ["b/x"] }, "b": { "includes": ["a"] } }), "itself"),
        (json!({ "a": { "includes": ["x"] }, "a/b": { "includes": ["x"] } }), "below each other"),
        (json!({ "hub/a": { "includes": ["x"] } }), "below each other"),
        (json!({ "hub": { "includes": ["x"] } }), "both"),
        (json!({ "a": { "includes": ["hub"], "upload_to": "hub" } }), "takes none"),
        (json!({ "a": { "hosts": ["x.example"] }, "b": { "hosts": ["X.example"] } }), "one name only"),
    ] {
        assert!(layout(&all).check().unwrap_err().contains(reason), "{all}");
    }
}
