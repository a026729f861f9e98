//! The rules of patterns, and what a change of one record has worked out again.

use gossamer_registry::management::{ResourceUpdate, ResourcesVersion};

use super::super::aspects::Stale;
use super::*;

fn with_teams() -> World {
    let mut world = World::new();
    for team in ["platform", "shop"] {
        world.put(Kind::Team, team, json!({})).unwrap();
    }
    world
}

fn blocking() -> Value {
    json!({ "blocks": [{ "format": "image", "package": "platform/base/jdk", "versions": "8", "reason": "old" }] })
}

#[test]
fn an_owner_sets_readers_and_a_guard_for_exactly_the_patterns_within_the_team() {
    for (name, is_within) in [
        ("platform/base/**", true),
        ("platform/*", true),
        ("artifacts/*/platform/**", true),
        ("artifacts/npm/platform-*", true),
        ("artifacts/**/platform/**", false),
        ("artifacts/npm/*", false),
        ("platform*/**", false),
        ("*/base/**", false),
        ("shop/**", false),
        ("**", false),
    ] {
        let mut world = with_teams();
        let readers =
            world.put_as(Some("platform"), Kind::Repository, name, json!({ "readers": ["team/shop"] }));
        assert_eq!(readers.is_ok(), is_within, "{name}: {readers:?}");
        let npm =
            json!({ "blocks": [{ "format": "npm", "package": "ui", "versions": "1.0.0", "reason": "old" }] });
        let guard = if name.starts_with("artifacts/") { npm } else { blocking() };
        let guard = world.put_as(Some("platform"), Kind::Guard, name, guard);
        assert_eq!(guard.is_ok(), is_within, "{name}: {guard:?}");
    }
}

#[test]
fn only_an_administrator_opens_a_cache_by_a_pattern() {
    let mut world = with_teams();
    world
        .put(Kind::Repository, "platform/hub", json!({ "upstream": { "url": "https://a.example.org" } }))
        .unwrap();
    world.rights.insert("platform/hub/app".to_owned(), Rights { may_configure: true, may_delete: true });
    let public = json!({ "readers": ["anonymous"] });
    for name in ["platform/**", "platform/hub/*", "platform/hub/app"] {
        let refusal = world.put_as(Some("platform"), Kind::Repository, name, public.clone()).unwrap_err();
        assert!(refusal.contains("open images of the cache platform/hub"), "{refusal}");
    }
    world.put_as(Some("platform"), Kind::Repository, "platform/base/**", public.clone()).unwrap();
    assert!(
        world.put(Kind::Repository, "team:platform", public.clone()).unwrap_err().contains("name a pattern")
    );

    let mut later = json!({ "upstream": { "url": "https://b.example.org" } });
    let refusal = world.put(Kind::Repository, "platform/base/hub", later.clone()).unwrap_err();
    assert!(refusal.contains("would open the cache platform/base/hub to anonymous"), "{refusal}");
    later["readers"] = json!(["anonymous"]);
    world.put(Kind::Repository, "platform/base/hub", later).unwrap();
    world.put(Kind::Repository, "platform/**", public).unwrap();
}

#[test]
fn the_guard_that_an_administrator_has_set_in_an_earlier_release_is_not_the_owners_until_it_is_removed() {
    let mut world = with_teams();
    world.put(Kind::Guard, "platform/**", blocking()).unwrap();
    let kind = "administered-guard".to_owned();
    world.rows.push(ResourceRow {
        kind,
        name: "platform/**".to_owned(),
        revision: 1,
        record: "{}".to_owned(),
    });
    let refusal = world.put_as(Some("platform"), Kind::Guard, "platform/**", json!({})).unwrap_err();
    assert!(refusal.contains("an administrator can remove it"), "{refusal}");

    world.put(Kind::Guard, "platform/**", json!({})).unwrap();
    world.put_as(Some("platform"), Kind::Guard, "platform/**", blocking()).unwrap();
}

#[test]
fn a_pattern_loses_its_readers_with_its_team_unless_the_same_file_states_them() {
    let shared = json!({ "name": "platform/base/**", "readers": ["anonymous"] });
    let moved = json!({ "name": "platform", "repositories": ["base/**"] });
    let readers = |world: &World| world.state().repository("platform/base/**").map(|it| it.readers.clone());
    for (file, stays) in [
        (json!({ "teams": [moved] }), false),
        (json!({ "teams": [moved], "repositories": [shared] }), true),
        (json!({ "teams": [{ "name": "platform", "quota_bytes": 1 }] }), true),
    ] {
        let mut world = with_teams();
        world.put(Kind::Repository, "platform/base/**", shared.clone()).unwrap();
        world.apply(file.clone(), false).unwrap();
        assert_eq!(readers(&world).is_some(), stays, "{file}");
        world.delete(Kind::Team, "platform").unwrap();
        assert_eq!(readers(&world).is_some(), file.get("repositories").is_some(), "{file}");
    }
}

/// All that a core works out from the records, in the order of the fields of [`Stale`].
fn worked_out(state: &State) -> [String; 3] {
    let managed = state.managed();
    [
        format!("{:?} {:?} {:?}", managed.rules, managed.readers, managed.unreadable),
        format!("{:?}", state.guard_set()),
        format!("{:?}", state.image_layout()),
    ]
}

#[test]
fn updates_lead_to_the_state_of_a_whole_reading_and_mark_all_that_differs_as_stale() {
    let names = ["hub", "shop/web", "shop/**", "team:shop", "artifacts/npm/shop"];
    let records = [
        json!({ "readers": ["anonymous"] }),
        json!({ "readers": ["anonymous"], "keep": { "versions": 1 } }),
        json!({ "readers": ["anonymous"], "upstream": { "origin": "https://a.example.org" } }),
        json!({ "readers": ["team/shop"], "settings": { "includes": ["platform"] } }),
        json!({ "settings": { "immutable": ["v*"] } }),
        json!({ "settings": { "hosts": ["images.example.org"] } }),
        json!({ "of_a_later_release": true }),
    ];
    let mut random = StdRng::seed_from_u64(1);
    let mut rows = with_teams().rows;
    let mut state = State::read(rows.clone());
    for revision in 10..500 {
        let name = (*names.choose(&mut random).unwrap()).to_owned();
        let (kind, record) = if random.random_bool(0.2) {
            ("guard".to_owned(), json!({ "name": name, "refuse": ["high"] }))
        } else {
            ("repository".to_owned(), records.choose(&mut random).unwrap().clone())
        };
        rows.retain(|row| (&row.kind, &row.name) != (&kind, &name));
        let mut update = ResourceUpdate::default();
        if random.random_bool(0.3) {
            update.deleted.push((kind, name));
        } else {
            update.written.push(ResourceRow { kind, name, revision, record: record.to_string() });
        }
        rows.extend(update.written.clone());
        update.version = ResourcesVersion::of(&rows);

        let before = worked_out(&state);
        state.stale = Stale::default();
        state.update(update);
        let after = worked_out(&state);
        let whole = State::read(rows.clone());
        assert_eq!(after, worked_out(&whole));
        assert_eq!(state.immutable, whole.immutable);
        assert_eq!(state.count(Kind::Repository), whole.of_kind(Kind::Repository).count());
        let Stale { access, guards, layout, .. } = state.stale;
        for (is_stale, (before, after)) in [access, guards, layout].into_iter().zip(before.iter().zip(&after))
        {
            assert!(is_stale || before == after, "{before} became {after}");
        }
    }
}

#[test]
fn the_clean_up_of_one_repository_leaves_nothing_to_work_out() {
    let mut world = with_teams();
    world.put(Kind::Repository, "shop/web", json!({ "readers": ["anonymous"] })).unwrap();
    let mut state = world.state();
    state.stale = Stale::default();
    let record = json!({ "readers": ["anonymous"], "keep": { "versions": 1 } }).to_string();
    let row = ResourceRow { kind: "repository".to_owned(), name: "shop/web".to_owned(), revision: 9, record };
    state.update(ResourceUpdate { written: vec![row], ..ResourceUpdate::default() });
    assert!(state.repository("shop/web").unwrap().keep.is_some());
    assert_eq!(state.stale, Stale::default());
}
