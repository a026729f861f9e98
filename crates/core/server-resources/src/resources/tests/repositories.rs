//! What the catalog stores of a repository, and who may change it.

use super::*;

const SHOP: &str = "artifacts/npm/shop";

fn secret(world: &World) -> Option<String> {
    Some(InForce(Arc::new(world.state())).upstream(SHOP)?.secret?.0)
}

/// With a caller who is no administrator, and has `configure` everywhere in the team.
fn with_team() -> World {
    let mut world = World::new();
    world.put(Kind::Team, "shop", json!({})).unwrap();
    let rights = Rights { may_configure: true, may_delete: false };
    world.rights = [SHOP, "shop/web"].map(|name| (name.to_owned(), rights)).into();
    world
}

#[test]
fn a_secret_is_never_shown_and_stays_only_with_its_origin_and_user() {
    let login = |url: &str, user: &str| json!({ "upstream": { "url": url, "username": user } });
    for (url, user, stays) in [
        ("https://A.example.org:443/other/", "ci", true),
        ("https://a.example.org/", "other", false),
        ("https://b.example.org/", "ci", false),
        ("https://a.example.org:444/", "ci", false),
        ("http://a.example.org/", "ci", false),
    ] {
        let mut world = World::new();
        let mut first = login("https://a.example.org/npm/", "ci");
        first["upstream"]["secret"] = json!("hunter2");
        world.put(Kind::Repository, SHOP, first).unwrap();
        let read = View { state: &world.state() }.document(Kind::Repository, SHOP).unwrap();
        assert!(!format!("{:?}{}", world.rows, read.json()).contains("hunter2"));
        assert_eq!(world.put(Kind::Repository, SHOP, read.json()), Ok(Vec::new()));

        world.put(Kind::Repository, SHOP, login(url, user)).unwrap();
        assert_eq!(secret(&world).as_deref(), stays.then_some("hunter2"), "{url} {user}");
        assert_eq!(InForce(Arc::new(world.state())).missing_secrets().is_empty(), stays);
    }
}

#[test]
fn a_new_secret_alone_is_a_change() {
    let mut world = World::new();
    let token =
        |secret| json!({ "upstream": { "url": "https://a.example.org", "bearer": true, "secret": secret } });
    world.put(Kind::Repository, SHOP, token("one")).unwrap();
    assert_eq!(
        world.put(Kind::Repository, SHOP, token("two")).unwrap(),
        [format!("change repository {SHOP}")]
    );
    assert_eq!(secret(&world).unwrap(), "two");
}

#[test]
fn leave_for_a_private_network_comes_from_an_administrator_and_stays_with_its_origin() {
    let mut world = with_team();
    let private = |url| json!({ "upstream": { "url": url, "allow": ["10.0.0.0/8"] } });
    let as_owner = |world: &mut World, url| world.put_as(Some("shop"), Kind::Repository, SHOP, private(url));
    assert!(as_owner(&mut world, "https://a.example.org").unwrap_err().contains("private network"));
    world.put(Kind::Repository, SHOP, private("https://a.example.org")).unwrap();
    as_owner(&mut world, "https://a.example.org/other").unwrap();
    assert!(as_owner(&mut world, "https://b.example.org").unwrap_err().contains("private network"));
}

#[test]
fn configure_alone_neither_publishes_a_repository_nor_makes_a_cache() {
    let mut world = with_team();
    let public = json!({ "readers": ["anonymous"] });
    let cache = json!({ "upstream": { "url": "https://a.example.org" } });
    for (name, body, reason) in [
        (SHOP, &public, "owner"),
        ("shop/web", &cache, "cache of images"),
        ("other/web", &public, "`configure`"),
    ] {
        let refusal = world.put_as(Some("other"), Kind::Repository, name, body.clone()).unwrap_err();
        assert!(refusal.contains(reason), "{refusal}");
    }
    world.put_as(Some("shop"), Kind::Repository, "shop/web", public).unwrap();
    assert_eq!(world.state().managed().rules[0].repositories, ["shop/web"]);
    assert_eq!(world.put(Kind::Repository, "shop/web", json!({})).unwrap(), ["delete repository shop/web"]);
}

#[test]
fn a_reader_is_no_pattern_and_ends_with_the_user() {
    let mut world = World::new();
    assert!(
        world
            .put(Kind::Repository, SHOP, json!({ "readers": ["user/*{{"] }))
            .unwrap_err()
            .contains("wildcards")
    );
    world.put(Kind::User, "bob", json!({})).unwrap();
    world.put(Kind::Repository, SHOP, json!({ "readers": ["user/bob"] })).unwrap();
    assert_eq!(world.state().managed().readers.len(), 1);
    world.delete(Kind::User, "bob").unwrap();
    assert!(world.state().managed().readers.is_empty());
}

#[test]
fn one_team_cannot_use_up_the_settings_of_all() {
    let mut world = with_team();
    let public = json!({ "readers": ["anonymous"] });
    let document =
        |number| Document::parse(Kind::Repository, &format!("shop/{number}"), public.clone()).unwrap();
    let many: Vec<_> = (0..1_000).map(document).collect();
    world.change(None, |draft, caller| draft.apply(caller, &many, &[])).unwrap();
    assert!(
        world
            .put_as(Some("shop"), Kind::Repository, SHOP, public.clone())
            .unwrap_err()
            .contains("for one team")
    );
    world.put(Kind::Repository, SHOP, public).unwrap();
}
