//! What drafts do, without a catalog.

mod patterns;
mod plugins;
mod release;
mod repositories;
mod webhooks;

use std::sync::LazyLock;

use gossamer_registry::management::ResourceRow;
use gossamer_server_access::access::managed::{DISABLED, Files};
use gossamer_server_access::access::teams::Role;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use super::secrets::Keyring;
use super::users::Passwords;
use super::view::View;
use super::*;

static FORMATS: LazyLock<BTreeSet<String>> = LazyLock::new(|| ["npm".to_owned()].into());

/// A well-formed hash, which differs for each letter.
fn hash(letter: char) -> String {
    format!("$argon2id$v=19$m=19456,t=2,p=1$bm9ib2R5IGlzIHRoZXJl${}A", letter.to_string().repeat(42))
}

/// Resources that go through their stored form after each change.
#[derive(Default)]
struct World {
    rows: Vec<ResourceRow>,
    files: Files,
    defined: Arc<Defined>,
    /// Of a caller who is no administrator.
    rights: BTreeMap<String, Rights>,
    clock: u64,
}

impl World {
    fn new() -> Self {
        let issuer = json!({ "name": "ci", "issuer": "https://ci.example.org", "audience": ["a"] });
        let settings = json!({ "issuers": [issuer] });
        let files =
            Files { settings: Arc::new(serde_json::from_value(settings).unwrap()), ..Files::default() };
        Self { files, ..Self::default() }
    }

    fn state(&self) -> State {
        let mut state = State::read(self.rows.clone());
        state.keys = Keyring::of([[7; 32]]);
        state.defined = Arc::clone(&self.defined);
        state
    }

    /// `owns` is the team of a caller who is no administrator. Returns the changes as `ACTION KIND NAME`.
    fn change(
        &mut self,
        owns: Option<&str>,
        edit: impl FnOnce(&mut Draft<'_>, &Caller<'_>) -> Result<(), Error>,
    ) -> Result<Vec<String>, String> {
        self.clock += 1;
        let state = self.state();
        let role_in = |team: &str| (owns == Some(team)).then_some(Role::Owner);
        let caller = Caller {
            name: "user/caller",
            is_administrator: owns.is_none(),
            may_run_code: owns.is_none(),
            role_in: &role_in,
            rights: &self.rights,
        };
        let now = Now { seconds: self.clock, microseconds: 0, stamp: self.clock.to_string() };
        let mut draft = Draft::new(&state, &self.files, &FORMATS, now);
        let outcome =
            edit(&mut draft, &caller).and_then(|()| draft.finish()).map_err(|error| error.to_string())?;
        for write in outcome.writes {
            self.rows.retain(|row| (row.kind.as_str(), &row.name) != (write.kind, &write.name));
            let kind = write.kind.to_owned();
            let name = write.name;
            let revision = self.clock;
            self.rows.extend(write.record.map(|record| ResourceRow { kind, name, revision, record }));
        }
        Ok(outcome.report.changes.iter().map(|it| format!("{} {} {}", it.action, it.kind, it.name)).collect())
    }

    fn put_as(
        &mut self,
        owns: Option<&str>,
        kind: Kind,
        name: &str,
        body: Value,
    ) -> Result<Vec<String>, String> {
        let document = Document::parse(kind, name, body).map_err(|error| error.to_string())?;
        self.change(owns, |draft, caller| draft.put(caller, &document, Passwords::Replace))
    }

    fn put(&mut self, kind: Kind, name: &str, body: Value) -> Result<Vec<String>, String> {
        self.put_as(None, kind, name, body)
    }

    fn delete(&mut self, kind: Kind, name: &str) -> Result<Vec<String>, String> {
        self.change(None, |draft, caller| draft.delete(caller, kind, name))
    }

    fn apply(&mut self, resources: Value, prune: bool) -> Result<Vec<String>, String> {
        let wanted = Document::all(serde_json::from_value(resources).unwrap());
        let pruned: &[Kind] = if prune { &Kind::ALL } else { &[] };
        self.change(None, |draft, caller| draft.apply(caller, &wanted, pruned))
    }

    fn import(&mut self, name: &str, letter: char, groups: &str) -> Vec<String> {
        let accounts =
            gossamer_access::accounts::parse(&format!("{name}:{}:{groups}", hash(letter))).unwrap();
        let import = |draft: &mut Draft<'_>, _: &Caller<'_>| {
            draft.import_user(&accounts[0]);
            Ok(())
        };
        self.change(None, import).unwrap()
    }

    fn documents(&self, kind: Kind) -> Vec<Document> {
        View { state: &self.state() }.documents(kind)
    }

    fn export(&self) -> Value {
        let state = self.state();
        let view = View { state: &state };
        let of = |kind| view.catalog_documents(kind).iter().map(Document::written).collect::<Vec<_>>();
        json!({ "users": of(Kind::User), "teams": of(Kind::Team), "rules": of(Kind::Rule) })
    }

    /// The letter of the password and the groups with which the user logs in.
    fn login(&self, name: &str) -> Option<String> {
        let account = View { state: &self.state() }.account(name)?;
        let groups: Vec<_> = account.groups.iter().map(|group| group.as_str()).collect();
        Some(format!("{} {}", account.hash.as_str().chars().nth_back(1)?, groups.join(",")))
    }
}

#[track_caller]
fn assert_refused(result: Result<Vec<String>, String>, cause: &str) {
    assert!(result.as_ref().is_err_and(|error| error.contains(cause)), "{result:?}, not {cause}");
}

#[test]
fn an_import_creates_a_user_and_changes_none() {
    let mut world = World::new();
    assert_eq!(world.import("ada", 'a', "admins"), ["create user ada"]);
    assert!(world.import("ada", 'b', "dev").is_empty());
    assert_eq!(world.login("ada").unwrap(), "a admins");
    world.delete(Kind::User, "ada").unwrap();
    assert_eq!(world.put(Kind::User, "ada", json!({ "revision": "" })).unwrap(), ["create user ada"]);
    assert_eq!(world.login("ada"), None, "a namesake does not get the old password");
}

#[test]
fn pruning_leaves_an_administrator() {
    let mut world = World::new();
    world.import("ada", 'a', "admins");
    let rule = json!({ "name": "admins", "principals": ["group/admins"], "actions": ["administer"] });
    let ada = json!({ "name": "ada", "groups": ["admins"] });
    world.apply(json!({ "rules": [rule] }), false).unwrap();
    assert_refused(world.apply(json!({ "users": [ada] }), true), "no administrator");
    assert_refused(world.apply(json!({ "rules": [rule] }), true), "no administrator");
    let bob = json!({ "name": "bob", "groups": ["admins"], "password_hash": hash('b') });
    world.apply(json!({ "users": [bob], "rules": [rule] }), true).unwrap();
}

#[test]
fn any_user_can_be_disabled_and_what_was_issued_before_stays_ended() {
    let mut world = World::new();
    for (name, principal) in [("oidc/ci/x", "oidc/ci/x"), ("robot/ci", "robot/ci")] {
        world.put(Kind::User, name, json!({ "disabled": true })).unwrap();
        assert_eq!(world.state().managed().ended[principal], DISABLED);
        assert!(world.delete(Kind::User, name).is_err());
        assert_refused(world.apply(json!({}), true), "would let the user in again");
        world.put(Kind::User, name, json!({})).unwrap();
        assert_eq!(world.state().managed().ended[principal], world.clock);
    }
    assert_refused(world.put(Kind::User, "oidc/typo/x", json!({ "disabled": true })), "no issuer");
    assert_refused(world.put(Kind::User, "oidc/ci/*", json!({ "disabled": true })), "without wildcards");
    assert_refused(world.put(Kind::User, "plugin/npm", json!({ "disabled": true })), "a user is");
}

#[test]
fn an_owner_changes_only_the_members_and_robots_of_their_own_team() {
    let mut world = World::new();
    world
        .apply(json!({ "teams": [{ "name": "shop", "quota_bytes": 9 }, { "name": "web" }] }), false)
        .unwrap();
    let mut as_owner = |kind, name, body| world.put_as(Some("shop"), kind, name, body);
    let with = |member: &str| json!({ "quota_bytes": 9, "members": { member: "owner" } });
    assert_eq!(as_owner(Kind::Team, "shop", with("robot/shop/ci")).unwrap(), ["change team shop"]);
    assert_refused(as_owner(Kind::Team, "shop", json!({})), "only an administrator");
    assert_refused(
        as_owner(Kind::Team, "shop", json!({ "quota_bytes": 9, "repositories": ["x/**"] })),
        "only an",
    );
    for (kind, name) in [(Kind::Team, "web"), (Kind::Team, "new"), (Kind::User, "shop"), (Kind::Rule, "shop")]
    {
        assert_refused(as_owner(kind, name, json!({})), "user/caller");
    }
    for member in ["anonymous", "authenticated", "admin", "user/*", "group/**", "plugin/npm", "bob"] {
        assert_refused(as_owner(Kind::Team, "shop", with(member)), "cannot be a member");
    }
    assert_refused(as_owner(Kind::Team, "shop", with("robot/web/ci")), "another team");
    assert_refused(as_owner(Kind::Team, "shop", with("user/typo")), "no user typo");
    assert_refused(
        world.change(Some("shop"), |draft, caller| draft.apply(caller, &[], &Kind::ALL)),
        "administer",
    );
    assert_refused(
        world.change(Some("shop"), |draft, caller| draft.delete(caller, Kind::Team, "shop")),
        "administer",
    );
}

#[test]
fn teams_do_not_overlap_and_none_is_called_like_a_format() {
    let mut world = World::new();
    world.put(Kind::Team, "shop", json!({})).unwrap();
    for pattern in ["shop/web/**", "sh*/**", "artifacts/npm/shop/**"] {
        assert_refused(
            world.put(Kind::Team, "web", json!({ "repositories": [pattern] })),
            "same repositories",
        );
    }
    assert_refused(world.put(Kind::Team, "web", json!({ "repositories": ["**"] })), "a team owns a name");
    for name in ["npm", "artifacts", "Shop", "a/b"] {
        assert!(world.put(Kind::Team, name, json!({ "repositories": ["x/**"] })).is_err(), "{name}");
    }
    let swapped =
        json!([{ "name": "shop", "repositories": ["x/**"] }, { "name": "web", "repositories": ["shop/**"] }]);
    world.apply(json!({ "teams": swapped }), false).unwrap();
}

#[test]
fn a_binding_must_name_whose_builds_it_is_for() {
    let mut world = World::new();
    let mut bind = |robot: &str, issuer: &str, claims: Value| {
        let binding = json!({ "robot": robot, "issuer": issuer, "claims": claims });
        world.put(
            Kind::Team,
            "shop",
            json!({ "members": { "robot/shop/ci": "developer" }, "bindings": [binding] }),
        )
    };
    for claims in
        [json!({}), json!({ "ref": "main" }), json!({ "repository": "*" }), json!({ "repository": "acme*" })]
    {
        assert_refused(bind("ci", "ci", claims), "other customers");
    }
    let of_gitlab =
        json!({ "ref_path": "refs/heads/main", "pipeline_source": "push", "environment_protected": "true" });
    assert_refused(bind("ci", "ci", of_gitlab), "other customers");
    let claims = json!({ "repository": "acme/*", "ref": "main" });
    assert_refused(bind("other", "ci", claims.clone()), "no member");
    assert_refused(bind("ci", "other", claims.clone()), "no issuer");
    bind("ci", "ci", claims).unwrap();
}

#[test]
fn a_rule_that_cannot_work_is_refused() {
    let mut world = World::new();
    let rule = |principal, repository, actions: &[&str]| json!({ "principals": [principal], "repositories": [repository], "actions": actions });
    assert_refused(world.put(Kind::Rule, "a", rule("alice", "a/**", &["pull"])), "can never match");
    assert_refused(world.put(Kind::Rule, "a", rule("user/alice", "a/**", &["read"])), "actions");
    assert_refused(
        world.put(Kind::Rule, "a", rule("user/alice", "a/**", &["administer"])),
        "whole admin API",
    );
    world.put(Kind::Rule, "a", rule("user/alice", "a/**", &["administer", "delete"])).unwrap();
}

#[test]
fn a_write_with_a_revision_does_not_undo_another() {
    let mut world = World::new();
    world.put(Kind::Team, "shop", json!({ "revision": "" })).unwrap();
    assert_refused(world.put(Kind::Team, "shop", json!({ "revision": "" })), "exists already");
    world.put(Kind::Team, "shop", json!({ "revision": "1", "quota_bytes": 1 })).unwrap();
    assert_refused(world.put(Kind::Team, "shop", json!({ "revision": "1" })), "has changed");
}

#[test]
fn a_record_that_cannot_be_read_grants_nothing_and_can_be_deleted() {
    let mut world = World::new();
    for kind in ["user", "team", "later"] {
        let record = json!({ "only_on_mondays": true }).to_string();
        world.rows.push(ResourceRow { kind: kind.to_owned(), name: "x".to_owned(), revision: 1, record });
    }
    let managed = world.state().managed();
    assert_eq!((managed.unreadable.len(), managed.ended["user/x"]), (2, DISABLED));
    assert_eq!(world.delete(Kind::Team, "x").unwrap(), ["delete team x"]);
    assert_eq!(world.rows.len(), 2);
}

/// Makes one edit, which may be refused.
fn edit_at_random(world: &mut World, random: &mut StdRng) {
    let name = *["ada", "bob", "eve"].choose(random).unwrap();
    let team = *["shop", "web"].choose(random).unwrap();
    let letter = *['a', 'b'].choose(random).unwrap();
    let groups = *["", "dev"].choose(random).unwrap();
    let members = json!({ format!("user/{name}"): "owner", format!("robot/{team}/ci"): "reader" });
    let listed: Vec<_> = groups.split_terminator(',').collect();
    let _refused = match random.random_range(0..8) {
        0 => world.put(Kind::User, name, json!({ "groups": listed, "password_hash": hash(letter) })),
        1 => world.put(Kind::User, name, json!({ "groups": listed, "disabled": random.random_bool(0.5) })),
        2 => world.delete(Kind::User, name),
        3 => world.put(Kind::Team, team, json!({ "members": members })),
        4 => world.delete(Kind::Team, team),
        5 => world.put(Kind::Rule, team, json!({ "principals": ["group/dev"], "actions": ["observe"] })),
        6 => Ok(world.import(name, letter, groups)),
        _ => world.apply(json!({ "users": [{ "name": name }] }), true),
    };
}

#[test]
fn what_is_read_or_exported_can_be_written_back_and_changes_nothing() {
    for seed in 0..40 {
        let random = &mut StdRng::seed_from_u64(seed);
        let mut world = World::new();
        for step in 0..25 {
            edit_at_random(&mut world, random);
            let logins = ["ada", "bob", "eve"].map(|name| world.login(name));
            let exported = world.export();
            assert!(!exported.to_string().contains("argon2"), "{exported}");
            assert_eq!(world.apply(exported, true), Ok(Vec::new()), "seed {seed}, step {step}");
            for document in Kind::ALL.into_iter().flat_map(|kind| world.documents(kind)).collect::<Vec<_>>() {
                let written = world.put(document.kind(), document.name(), document.json());
                assert_eq!(written, Ok(Vec::new()), "seed {seed}, step {step}: {document:?}");
            }
            assert_eq!(
                ["ada", "bob", "eve"].map(|name| world.login(name)),
                logins,
                "seed {seed}, step {step}"
            );
        }
    }
}

#[test]
fn an_earlier_export_enables_nobody() {
    let mut world = World::new();
    world.put(Kind::User, "bob", json!({})).unwrap();
    let exported = world.export();
    world.put(Kind::User, "bob", json!({ "disabled": true })).unwrap();
    assert_eq!(world.apply(exported, false), Ok(Vec::new()));
}
