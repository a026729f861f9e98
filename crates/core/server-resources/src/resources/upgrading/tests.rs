//! Tests of what an upgrade stores, on rows in memory.

use gossamer_registry::management::ACCOUNT_LINE;

use super::super::{Document, migrations};
use super::*;

const HASHES: [&str; 3] = [
    "$2y$05$OuaFdqjtTRyGb2o8sTLa1.xLZ8vTsFNG8s0cx7bQ9iGhlNxuQWWOu",
    "$2y$05$OuaFdqjtTRyGb2o8sTLa1.xLZ8vTsFNG8s0cx7bQ9iGhlNxuQWWAu",
    "$2y$05$OuaFdqjtTRyGb2o8sTLa1.xLZ8vTsFNG8s0cx7bQ9iGhlNxuQWWBu",
];

#[derive(Default)]
struct Catalog {
    rows: Vec<ResourceRow>,
    latest: Latest,
}

impl Catalog {
    fn write(&mut self, kind: &str, name: &str, record: Option<String>) {
        self.rows.retain(|row| (row.kind.as_str(), row.name.as_str()) != (kind, name));
        let row = |record| ResourceRow { kind: kind.to_owned(), name: name.to_owned(), revision: 1, record };
        self.rows.extend(record.map(row));
    }

    fn put(&mut self, kind: &str, name: &str, record: &serde_json::Value) {
        self.write(kind, name, Some(record.to_string()));
    }

    /// Returns how many rows it has written.
    fn carry(&mut self, carried: &Carried) -> usize {
        let writes = carried.decide(self.rows.clone(), &Keyring::of([[1; 32]]), &self.latest).unwrap().writes;
        let count = writes.len();
        writes.into_iter().for_each(|write| self.write(write.kind, &write.name, write.record));
        count
    }

    fn in_force(&self) -> InForce {
        let mut state = State::read(self.rows.clone());
        state.keys = state.wrapped.open(&Keyring::of([[1; 32]]), &[]);
        InForce(Arc::new(state))
    }

    /// The place of the user's hash among [`HASHES`], and the groups.
    fn login(&self, name: &str) -> Option<(usize, Vec<String>)> {
        let account = self.in_force().0.user(name)?.account(name)?;
        let hash = HASHES.iter().position(|hash| *hash == account.hash.as_str()).unwrap();
        Some((hash, account.groups.iter().map(ToString::to_string).collect()))
    }
}

fn of<T: serde::de::DeserializeOwned>(value: serde_json::Value) -> T {
    serde_json::from_value(value).unwrap()
}

fn with_accounts(text: &str) -> Carried {
    Carried { accounts: Some(gossamer_access::accounts::parse(text).unwrap()), ..Carried::default() }
}

#[test]
fn each_user_keeps_the_password_and_the_groups_that_were_in_force() {
    let [first, changed, edited] = HASHES;
    let taken_over = json!({ "seen": [{ "hash_end": first[first.len() - 16..], "groups": ["admins"] }], "is_required": true });
    for (file, expected) in [
        (format!("ada:{first}:admins"), Some((1, "dev"))),
        (format!("ada:{edited}:admins"), Some((2, "dev"))),
        (format!("ada:{first}:ops"), Some((1, "ops"))),
        (String::new(), None),
    ] {
        let mut catalog = Catalog::default();
        catalog.put("user", "ada", &json!({ "password_hash": changed, "groups": ["dev"] }));
        catalog.put(ACCOUNT_LINE, "ada", &taken_over);
        catalog.put("user", "bob", &json!({ "password_hash": changed, "is_disabled": true }));
        let carried = with_accounts(&format!("{file}\nbob:{first}:dev"));
        catalog.carry(&carried);
        assert_eq!(
            catalog.login("ada"),
            expected.map(|(hash, group)| (hash, vec![group.to_owned()])),
            "{file}"
        );
        assert_eq!(catalog.login("bob"), Some((0, vec!["dev".to_owned()])), "a line came first");
        assert!(catalog.in_force().0.managed().is_disabled(&"user/bob".parse().unwrap()));
        assert_eq!(catalog.carry(&carried), 0, "{file}");
    }
}

#[test]
fn the_first_user_of_another_core_stays() {
    let mut catalog = Catalog::default();
    for name in ["ada", "bob"] {
        catalog.put("user", name, &json!({ "password_hash": HASHES[1] }));
        catalog.put(ACCOUNT_LINE, name, &json!({ "seen": [], "is_required": true }));
    }
    let file = with_accounts(&format!("ada:{}", HASHES[0]));
    assert_eq!(
        catalog.carry(&Carried { first_user: Some("ada".to_owned()), is_first_user_unchanged: true, ..file }),
        0
    );
}

#[test]
fn a_repetition_brings_back_nothing_that_was_deleted() {
    let carried = Carried {
        rules: vec![of(json!({ "name": "dev", "principals": ["nobody,really"], "actions": ["administer"] }))],
        caches: vec![of(json!({ "name": "hub", "upstream": { "url": "https://hub.example" } }))],
        webhooks: vec![of(json!({ "name": "ci", "url": "https://ci.example/a", "unsigned": true }))],
        ..with_accounts(&format!("ada:{}", HASHES[0]))
    };
    let mut catalog = Catalog::default();
    catalog.put(
        "rule",
        "dev",
        &json!({ "principals": ["group/dev"], "repositories": ["a"], "actions": ["pull"] }),
    );
    catalog.carry(&carried);
    assert_eq!(catalog.in_force().0.managed().rules.len(), 2);
    let sink = catalog.in_force().webhook("ci").unwrap().config.name.subscriber();
    assert_eq!(sink.as_str(), "sink:ci");
    assert!(!catalog.in_force().is_deleted_webhook(&sink));

    for (kind, name) in [("rule", "dev-2"), ("repository", "hub"), ("webhook", "ci")] {
        assert!(catalog.rows.iter().any(|row| row.kind == kind && row.name == name), "{kind}");
        catalog.write(kind, name, None);
    }
    catalog.put("user", "ada", &json!({ "is_removed": true, "enabled_at": 1 }));
    assert_eq!(catalog.carry(&carried), 0);
    assert!(catalog.in_force().is_deleted_webhook(&sink));
}

#[test]
fn a_restored_catalog_gets_no_access_that_was_withdrawn_since() {
    let mut later = Catalog::default();
    later.put("user", "ada", &json!({ "is_removed": true, "enabled_at": 1 }));
    let latest = Latest { state: State::read(later.rows), deleted: [undone::item("rule", "dev")].into() };
    let mut catalog = Catalog { latest, ..Catalog::default() };
    catalog.carry(&Carried {
        rules: vec![of(json!({ "name": "dev", "principals": ["group/dev"], "actions": ["administer"] }))],
        ..with_accounts(&format!("ada:{}", HASHES[0]))
    });
    assert_eq!(catalog.login("ada"), None);
    assert_eq!(catalog.in_force().0.managed().rules, []);
}

#[test]
fn a_restored_catalog_gets_no_receiver_that_was_replaced_since() {
    let at = |url: &str| Carried {
        webhooks: vec![of(json!({ "name": "ci", "url": url, "unsigned": true }))],
        ..Carried::default()
    };
    let mut later = Catalog::default();
    later.carry(&at("https://new.test"));
    let latest = Latest { state: State::read(later.rows), ..Latest::default() };
    let mut catalog = Catalog { latest, ..Catalog::default() };
    catalog.carry(&at("https://old.test"));
    let stored = catalog.rows.iter().find(|row| row.kind == "webhook").unwrap();
    assert!(stored.record.contains("new.test"), "{}", stored.record);
}

#[test]
fn a_login_of_the_catalog_comes_before_that_of_a_file() {
    let login = |url: &str, user: &str, is_upstream| CarriedLogin {
        repository: "artifacts/yum/os".to_owned(),
        server: of(json!({ "url": url, "username": user, "secret": "secret" })),
        is_upstream,
    };
    let mut catalog = Catalog::default();
    let own = json!({ "upstream": { "origin": "https://a.example", "username": "own" } });
    catalog.put("repository", "artifacts/yum/os", &own);
    let logins =
        vec![login("https://a.example", "file", true), login("rsync://b.example/pub", "file", false)];
    catalog.carry(&Carried { logins, ..Carried::default() });
    let in_force = catalog.in_force();
    assert_eq!(in_force.upstream("artifacts/yum/os").unwrap().username.unwrap(), "own");
    let expected = json!([{ "url": "rsync://b.example", "username": "file", "secret": "secret" }]);
    assert_eq!(json!(in_force.logins("artifacts/yum/os")), expected);
}

#[test]
fn a_file_of_an_earlier_release_keeps_the_carried_logins_and_a_later_one_does_not() {
    const NAME: &str = "artifacts/npm/proxy";
    let login = |url: &str, is_upstream| CarriedLogin {
        repository: NAME.to_owned(),
        server: of(json!({ "url": url, "username": "ci", "secret": "secret" })),
        is_upstream,
    };
    let mut catalog = Catalog::default();
    let logins = vec![login("https://a.example/npm", true), login("https://b.example", false)];
    catalog.carry(&Carried { logins, ..Carried::default() });
    let users = |release: Option<&str>, url: &str| {
        let stamp = release.map(|release| format!("{release} 2026-01-01T00:00:00Z 1").parse().unwrap());
        let mut file = [Document::Repository(of(json!({ "name": NAME, "upstream": { "url": url } })))];
        migrations::migrate(&mut file, stamp.as_ref(), &catalog.in_force().0);
        let repository = file[0].as_repository().unwrap();
        let servers = repository.upstream.iter().chain(&repository.logins);
        Vec::from_iter(servers.map(|server| server.username.is_some()))
    };
    assert_eq!(users(Some("0.4.0"), "https://a.example/npm"), [true, true]);
    assert_eq!(users(None, "https://a.example/npm"), [true, true]);
    assert_eq!(users(Some("0.4.0"), "https://other.example/npm"), [false, true]);
    assert_eq!(users(Some("0.5.0"), "https://a.example/npm"), [false]);
}

#[test]
fn only_the_clean_ups_that_a_retention_rule_overlaps_are_paused() {
    let mut catalog = Catalog::default();
    for name in ["ci/app", "ci/**", "shop/**"] {
        catalog.put("repository", name, &json!({ "keep": { "versions": 3 } }));
    }
    let protected = ["ci/app", "ci/tool"].map(|name| name.parse().unwrap()).into();
    catalog.carry(&Carried { protected, ..Carried::default() });
    let rules = catalog.in_force().keep_rules();
    let paused = ["ci/app", "ci/**", "shop/**"].map(|name| rules.named(name).unwrap().protect == ["*"]);
    assert_eq!(paused, [true, true, false]);
}
