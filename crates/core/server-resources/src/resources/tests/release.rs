//! What is left of a deleted user for a namesake.

use super::*;

const SAM: &str = "oidc/company/sam";

/// With single sign-on at `company`.
fn with_sign_on() -> World {
    let issuer = |name: &str| {
        let url = format!("https://{name}.example.org");
        json!({ "name": name, "issuer": url, "audience": ["a"], "subject_claim": "login" })
    };
    let settings = json!({
        "issuers": [issuer("company"), issuer("ci")],
        "sso": [{ "issuer": "company", "client_id": "a" }],
    });
    let mut world = World::new();
    world.files.settings = Arc::new(serde_json::from_value(settings).unwrap());
    world
}

fn grants(principal: &str) -> Value {
    json!({
        "teams": [{ "name": "pay", "members": { principal: "owner" } }],
        "rules": [
            { "name": "own", "principals": [principal], "actions": ["observe"] },
            { "name": "shared", "principals": [principal, "group/support"], "actions": ["observe"] },
        ],
        "repositories": [{ "name": "pay/web", "readers": [principal] }],
    })
}

fn is_named(world: &World, principal: &str) -> bool {
    world.rows.iter().any(|row| row.record.contains(&format!("{principal:?}")))
}

fn left_after(world: &mut World, name: &str) -> Vec<String> {
    let mut left = Vec::new();
    let delete = |draft: &mut Draft<'_>, caller: &Caller<'_>| {
        draft.delete(caller, Kind::User, name)?;
        left = draft.left_to(name);
        Ok(())
    };
    world.change(None, delete).unwrap();
    left
}

#[test]
fn a_deleted_person_leaves_all_teams_rules_and_readers() {
    for (name, principal) in [("bob", "user/bob"), (SAM, SAM)] {
        let mut world = with_sign_on();
        world.put(Kind::User, "bob", json!({})).unwrap();
        world.apply(grants(principal), false).unwrap();
        let deleted = format!("delete user {name}");
        let changes = [
            deleted.as_str(),
            "change team pay",
            "delete rule own",
            "change rule shared",
            "delete repository pay/web",
        ];
        assert_eq!(world.delete(Kind::User, name).unwrap(), changes);
        assert!(!is_named(&world, principal), "{principal}");
        assert!(is_named(&world, "group/support"));
        assert_refused(world.delete(Kind::User, name), "there is no user");
    }
}

#[test]
fn patterns_workloads_and_names_in_another_case_are_not_released() {
    let mut world = with_sign_on();
    let principals = ["user/*", "oidc/company/*", "oidc/ci/sam", "robot/ci", SAM];
    world.put(Kind::Rule, "a", json!({ "principals": principals, "actions": ["observe"] })).unwrap();
    for name in ["*", "oidc/company/*", "oidc/ci/sam", "robot/ci", "oidc/company/Sam"] {
        assert_refused(world.delete(Kind::User, name), "there is no user");
    }
    assert_refused(world.change(Some("pay"), |draft, by| draft.delete(by, Kind::User, SAM)), "administer");
}

#[test]
fn a_release_ends_what_was_issued_and_lets_no_disabled_user_in() {
    let mut world = with_sign_on();
    world.apply(grants(SAM), false).unwrap();
    world.delete(Kind::User, SAM).unwrap();
    assert_eq!(world.state().managed().ended[SAM], world.clock);
    assert!(world.documents(Kind::User).is_empty());

    world.apply(grants(SAM), false).unwrap();
    world.put(Kind::User, SAM, json!({ "disabled": true })).unwrap();
    world.delete(Kind::User, SAM).unwrap();
    assert!(!is_named(&world, SAM));
    assert_eq!(world.state().managed().ended[SAM], DISABLED);
}

#[test]
fn a_file_that_prunes_does_not_free_a_disabled_name_whose_roles_it_keeps() {
    let mut world = with_sign_on();
    world.apply(grants(SAM), false).unwrap();
    world.put(Kind::User, SAM, json!({ "disabled": true })).unwrap();
    assert_refused(world.apply(grants(SAM), true), "would let the user in again");
}

#[test]
fn a_robot_is_no_longer_bound_to_a_released_name() {
    let mut world = with_sign_on();
    let binding = |issuer, login| json!({ "robot": "ci", "issuer": issuer, "claims": { "login": login } });
    let bindings = [binding("company", "sam"), binding("company", "ann"), binding("ci", "sam")];
    let team = json!({ "members": { "robot/pay/ci": "developer" }, "bindings": bindings });
    world.put(Kind::Team, "pay", team).unwrap();
    world.delete(Kind::User, SAM).unwrap();
    assert_eq!(world.export()["teams"][0]["bindings"], json!(bindings[1..]));
}

#[test]
fn what_patterns_still_grant_is_listed() {
    let rule = |principal, repository| json!({ "principals": [principal], "repositories": [repository], "actions": ["pull"] });
    let mut world = with_sign_on();
    world.put(Kind::Rule, "all", rule("authenticated", "all/**")).unwrap();
    world.put(Kind::Rule, "personal", rule("oidc/company/*", "users/${user}/**")).unwrap();
    world.put(Kind::Rule, "accounts", rule("user/*", "accounts/${user}/**")).unwrap();
    world.apply(grants(SAM), false).unwrap();
    world.put(Kind::Rule, "some", rule("oidc/company/s*", "s/**")).unwrap();
    let left = left_after(&mut world, SAM);
    let starts = ["the rule some still matches oidc/company/sam, by oidc/company/s*"];
    assert_eq!(left.len(), starts.len(), "{left:?}");
    assert!(left.iter().zip(starts).all(|(note, start)| note.starts_with(start)), "{left:?}");
}

#[test]
fn a_new_user_does_not_get_the_roles_of_a_line_that_was_removed() {
    let mut world = World::new();
    world.import("ada", 'a', "");
    world.put(Kind::Team, "pay", json!({ "members": { "user/ada": "owner" } })).unwrap();
    // Up to 0.4.0, a member could be a line of a file.
    world.rows.retain(|row| row.kind != "user");
    assert_eq!(world.put(Kind::User, "ada", json!({})).unwrap(), ["create user ada", "change team pay"]);
    assert!(!is_named(&world, "user/ada"));
}
