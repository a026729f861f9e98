//! Passwords, disabled users, administrators, and users who are imported from a file.

use gossamer_tests::mesh::TestMesh;
use reqwest::Method;
use serde_json::{Value, json};

use super::Person;
use crate::{PROGRAMS, resources};

/// A core whose administrator is `ada`, by the group and the rule `admins`.
async fn mesh_of_ada() -> TestMesh {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await;
    let rule = json!({ "name": "admins", "principals": ["group/admins"], "repositories": ["**"], "actions": ["*", "administer"] });
    mesh.apply(json!({ "users": [resources::user("ada", "ada-password", &["admins"])], "rules": [rule] }))
        .await;
    mesh
}

async fn session<'a>(person: &Person<'a>) -> Person<'a> {
    let answer: Value =
        person.request(Method::POST, "/api/v1/session").send().await.unwrap().json().await.unwrap();
    Person::with(person.mesh, answer["token"].as_str().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn users_choose_their_own_passwords_and_the_last_administrator_stays() {
    let mesh = mesh_of_ada().await;
    let ada = Person::with(&mesh, "ada:ada-password");
    for name in ["first", "second-one", "third-one"] {
        std::fs::write(mesh.path(name), name).unwrap();
    }
    ada.run("user create bob --password-file first --temporary");
    ada.is_refused("user create bob --password-file first", "exists already");
    Person::with(&mesh, "bob:first").is_refused("whoami", "temporary");

    let laptop = Person::with(&mesh, "");
    laptop.is_refused("login --user bob --password-file first", "--new-password-file");
    laptop.is_refused("login --user bob --password-file first --new-password-file first", "is the old one");
    laptop.run("login --user bob --password-file first --new-password-file second-one");
    let token = laptop.token("access-token create laptop --repositories **");
    token.is_refused("user passwd --password-file third-one", "--old-password-file");
    token.is_refused("user passwd --password-file third-one --old-password-file first", "not valid");
    laptop.is_refused("user passwd ada --password-file third-one", "only an administrator");
    laptop.run("user passwd --password-file third-one --old-password-file second-one");
    assert_eq!(laptop.json("whoami")["principal"], "user/bob");
    assert!(!token.may_log_in().await && !Person::with(&mesh, "bob:second-one").may_log_in().await);
    ada.run("user passwd bob --password-file first");
    assert!(Person::with(&mesh, "bob:first").may_log_in().await);

    for command in ["user groups ada", "user disable ada", "user delete ada"] {
        ada.is_refused(command, "another administrator must");
    }
    ada.run("rule set ops --principals user/bob --rights administer");
    let bob = Person::with(&mesh, "bob:first");
    bob.run("user disable ada");
    bob.is_refused("rule delete ops", "another administrator must");
    let log = std::fs::read_to_string(mesh.path("core.log")).unwrap();
    assert!(log.contains("rule/ops") && !log.contains("argon2id"), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn pruning_leaves_an_administrator() {
    let mesh = mesh_of_ada().await;
    let admin = Person::admin(&mesh);
    let rule = "[[rules]]\nname = 'ops'\nprincipals = ['group/admins']\nactions = ['administer']\n";
    let user = "[[users]]\nname = 'ada'\ngroups = ['admins']\n";
    let write = |text: &str| std::fs::write(mesh.path("registry.toml"), text).unwrap();
    for half in [rule, user] {
        write(half);
        admin.is_refused("apply -f registry.toml --prune --yes", "would leave no administrator");
    }
    write(&format!("{rule}{user}"));
    assert!(admin.run("apply -f registry.toml --prune --yes").contains("delete rule admins"));
    Person::with(&mesh, "ada:ada-password").run("user list");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_users_of_a_file_are_imported_disabled_and_restored() {
    let mut mesh = TestMesh::start_private(PROGRAMS, "", "").await;
    let admin = Person::admin(&mesh);
    let hash = resources::hash("first");
    std::fs::write(mesh.path("accounts"), format!("ada:{hash}:dev\nbob:{hash}\n")).unwrap();
    admin.is_refused("user import", "--accounts");
    assert!(admin.run("user import --accounts accounts").starts_with("create user ada\n"));
    let listed = admin.run("user list");
    assert!(
        listed.contains("\nada   dev     active") && listed.contains("\nbob           active"),
        "{listed}"
    );
    let bob = Person::with(&mesh, "bob:first");

    let issued = [bob.token("access-token create old --repositories **"), session(&bob).await];
    admin.run("user disable bob");
    bob.is_refused("whoami", "disabled");
    admin.run("user enable bob");
    for earlier in &issued {
        assert!(!earlier.may_log_in().await);
    }
    let issued = [bob.token("access-token create new --repositories **"), session(&bob).await];
    admin.run("user import --accounts accounts");
    for earlier in &issued {
        assert!(earlier.may_log_in().await);
    }
    std::fs::write(mesh.path("second-one"), "second-one").unwrap();
    bob.run("user passwd --password-file second-one");
    let again = admin.json("user import --accounts accounts");
    assert!(again["notes"].to_string().contains("bob keeps the password"), "{again}");

    admin.run("backup saved --config core.toml");
    mesh.core().stop();
    std::fs::rename(mesh.path("core/backup.key"), mesh.path("backup.key")).unwrap();
    std::fs::remove_dir_all(mesh.path("core")).unwrap();
    Person::admin(&mesh).run("restore saved --config core.toml --age-key backup.key");
    mesh.start_core();
    for (credentials, works) in [("bob:second-one", true), ("bob:first", false), ("ada:first", true)] {
        assert_eq!(Person::with(&mesh, credentials).may_log_in().await, works, "{credentials}");
    }
}
