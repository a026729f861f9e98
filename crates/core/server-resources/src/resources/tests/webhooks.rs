//! What drafts do with webhooks.

use gossamer_sinks::StoredWebhook;

use super::*;

const URL: &str = "https://chat.example.org/hooks/t0ken";
const SECRET: &str = "a secret of the test, long enough";

fn with_shop() -> World {
    let mut world = World::new();
    world.put(Kind::Team, "shop", json!({})).unwrap();
    world
}

fn in_force(world: &World) -> InForce {
    InForce(Arc::new(world.state()))
}

fn set_as_owner(world: &mut World, body: Value) -> StoredWebhook {
    world.put_as(Some("shop"), Kind::Webhook, "shop/ci", body).unwrap();
    in_force(world).webhook("shop/ci").unwrap()
}

#[test]
fn a_secret_stays_at_its_origin_and_never_comes_back_out() {
    let mut world = with_shop();
    set_as_owner(&mut world, json!({ "url": URL, "secret": SECRET }));
    let read = world.documents(Kind::Webhook)[0].json();
    assert!(!read.to_string().contains(SECRET) && world.rows.iter().all(|row| !row.record.contains(SECRET)));
    assert_eq!(world.put(Kind::Webhook, "shop/ci", read), Ok(vec![]));

    let kept = set_as_owner(&mut world, json!({ "url": "https://chat.example.org/other" }));
    assert_eq!((kept.secret.as_deref(), kept.obstacle), (Some(SECRET), None));
    let moved = set_as_owner(&mut world, json!({ "url": "https://chat.example.org:8443/other" }));
    assert_eq!(moved.secret, None);
    assert!(moved.open("test").unwrap_err().contains("has no secret"));
    assert_eq!(in_force(&world).missing_secrets().len(), 1);
    assert_eq!(set_as_owner(&mut world, json!({ "url": URL, "unsigned": true })).obstacle, None);
}

#[test]
fn only_an_administrator_allows_a_private_network_and_only_for_one_origin() {
    let mut world = with_shop();
    let at = |url: &str| json!({ "url": url, "allow": ["127.0.0.1"] });
    assert_refused(
        world.put_as(Some("shop"), Kind::Webhook, "shop/ci", at("http://127.0.0.1:1")),
        "administer",
    );
    world.put(Kind::Webhook, "shop/ci", at("http://127.0.0.1:1")).unwrap();
    set_as_owner(&mut world, at("http://127.0.0.1:1/other"));
    assert_refused(
        world.put_as(Some("shop"), Kind::Webhook, "shop/ci", at("http://127.0.0.1:2")),
        "administer",
    );
}

#[test]
fn a_webhook_that_cannot_work_or_would_burden_others_is_refused() {
    let mut world = with_shop();
    for (key, value, cause) in [
        ("url", json!("ftp://example.org"), "https://"),
        ("url", json!("https://a:b@example.org"), "login"),
        ("url", json!("http://127.0.0.1:1"), "loopback"),
        ("secret", json!("short"), "24 to 512"),
        ("authority", json!("text"), "no certificate"),
        ("mode", json!("loud"), "structured"),
        ("repositories", json!(["A B"]), "pattern"),
        ("timeout_ms", json!(0), "at least 1"),
        ("timeout_ms", json!(60_000), "for a team"),
        ("retry", json!({ "backoff_max_ms": 1 }), "for a team"),
        ("retry", json!({ "then": "hold" }), "for a team"),
    ] {
        let mut body = json!({ "url": URL });
        body[key] = value;
        assert_refused(world.put(Kind::Webhook, "shop/ci", body), cause);
    }
    let mut put = |owns, name: &str| world.put_as(owns, Kind::Webhook, name, json!({ "url": URL }));
    assert_refused(put(None, "shop/a/b"), "TEAM/NAME");
    assert_refused(put(None, "web/ci"), "there is no team web");
    assert_refused(put(Some("web"), "shop/ci"), "nor an owner");
    assert_refused(put(Some("shop"), "ci"), "administer");
    for number in 0..10 {
        put(Some("shop"), &format!("shop/{number:040}")).unwrap();
    }
    assert_refused(put(Some("shop"), "shop/ci"), "10 webhooks at most");
}

#[test]
fn a_changed_webhook_keeps_its_cursors_and_a_namesake_has_others() {
    let mut world = with_shop();
    let first = set_as_owner(&mut world, json!({ "url": URL })).config.name.subscriber();
    let changed = set_as_owner(&mut world, json!({ "url": URL, "repositories": ["artifacts/npm/shop"] }));
    assert_eq!(changed.config.name.subscriber(), first);
    assert!(changed.config.repositories[0].matches(&"artifacts/npm/shop/files".parse().unwrap()));
    assert!(!in_force(&world).is_deleted_webhook(&first));

    let without_team = json!({ "webhooks": [{ "name": "shop/ci", "url": URL }] });
    assert_refused(world.apply(without_team, true), "but not its webhooks");
    assert_eq!(world.delete(Kind::Team, "shop").unwrap(), ["delete team shop", "delete webhook shop/ci"]);
    world.put(Kind::Team, "shop", json!({})).unwrap();
    let second = set_as_owner(&mut world, json!({ "url": URL })).config.name.subscriber();
    assert!(in_force(&world).is_deleted_webhook(&first));

    world.rows.last_mut().unwrap().record = "of a later release".to_owned();
    for kept in [second.as_str(), "sink:ci", "sink:a--b", "a--0123456789ab"] {
        assert!(!in_force(&world).is_deleted_webhook(&kept.parse().unwrap()), "{kept}");
    }
}

#[test]
fn no_webhook_has_the_name_of_another_sink() {
    let mut world = World::new();
    world.defined = Arc::new(Defined { other_sinks: vec!["bus".to_owned()], ..Defined::default() });
    assert_refused(world.put(Kind::Webhook, "bus", json!({ "url": URL })), "choose another");
}

#[test]
fn a_pattern_outside_the_team_is_refused() {
    let mut world = World::new();
    world.put(Kind::Team, "shop", json!({})).unwrap();
    let patterns = [
        ("shop/web", true),
        ("**", true),
        ("artifacts/npm/**", true),
        ("web", false),
        ("artifacts/npm/other/**", false),
    ];
    for (pattern, is_accepted) in patterns {
        let webhook = json!({ "url": "https://a.example.org", "unsigned": true, "repositories": [pattern] });
        assert_eq!(world.put(Kind::Webhook, "shop/ci", webhook).is_ok(), is_accepted, "{pattern}");
    }
}
