//! Passwords, disabled users, and the accounts file beside the catalog.

use gossamer_tests::mesh::TestMesh;
use gossamer_tests::tool;
use reqwest::Method;
use serde_json::Value;

use super::Person;
use crate::PROGRAMS;

const ADMINS: &str =
    r#"rules = [{ principals = ["group/admins"], repositories = ["**"], actions = ["*", "administer"] }]"#;

async fn session<'a>(person: &Person<'a>) -> Person<'a> {
    let answer: Value =
        person.request(Method::POST, "/api/v1/session").send().await.unwrap().json().await.unwrap();
    Person::with(person.mesh, answer["token"].as_str().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn users_choose_their_own_passwords_and_the_last_administrator_stays() {
    let mesh = TestMesh::start_private(PROGRAMS, "", ADMINS).await;
    let ada = Person::admin(&mesh).add_user("ada");
    Person::admin(&mesh).run("user groups ada admins");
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
async fn the_users_of_a_file_are_disabled_and_imported_with_their_tokens() {
    let directory = tempfile::tempdir().unwrap();
    let [accounts, password] = ["accounts", "password"].map(|name| directory.path().join(name));
    let edit = |arguments: &[&str], text: &str| {
        std::fs::write(&password, text).unwrap();
        let mut command = std::process::Command::new(PROGRAMS.gossamer);
        tool::run(
            command
                .arg("user")
                .args(arguments)
                .arg("--password-file")
                .arg(&password)
                .arg("--accounts")
                .arg(&accounts),
        );
    };
    edit(&["create", "ada"], "first");
    edit(&["create", "bob"], "first");
    let mut mesh =
        TestMesh::start_private(PROGRAMS, "", &format!("accounts = {accounts:?}\nfirst_user = 'ada'")).await;
    let admin = Person::admin(&mesh);
    let bob = Person::with(&mesh, "bob:first");
    assert_eq!(
        admin.run("user list"),
        "USER  GROUPS  STATE   SOURCE\nada           active  catalog\nbob           active  file\n"
    );
    std::fs::write(mesh.path("second-one"), "second-one").unwrap();
    bob.is_refused("user passwd --password-file second-one", "user import");

    let issued = [bob.token("access-token create old --repositories **"), session(&bob).await];
    admin.run("user disable bob");
    bob.is_refused("whoami", "disabled");
    admin.run("user enable bob");
    for earlier in &issued {
        assert!(!earlier.may_log_in().await);
    }
    let issued = [bob.token("access-token create new --repositories **"), session(&bob).await];
    assert!(admin.run("user import").starts_with("change user bob\n"));
    for earlier in &issued {
        assert!(earlier.may_log_in().await);
    }
    bob.run("user passwd --password-file second-one");

    // A lost password is reset in the file, as ever.
    Person::with(&mesh, "ada:first").run("user passwd --password-file second-one");
    edit(&["passwd", "ada"], "third-one");
    mesh.until("the core has read the file", async || {
        Person::with(&mesh, "ada:third-one").may_log_in().await
    })
    .await;
    let page = String::from_utf8(admin.output("doctor").stdout).unwrap();
    assert!(page.contains("account-overridden") && page.contains("or groups of ada\n"), "{page}");
    admin.run("backup saved --config core.toml");
    mesh.core().stop();
    std::fs::rename(mesh.path("core/backup.key"), mesh.path("backup.key")).unwrap();
    std::fs::remove_dir_all(mesh.path("core")).unwrap();
    Person::admin(&mesh).run("restore saved --config core.toml --age-key backup.key");
    mesh.start_core();
    for (credentials, works) in
        [("bob:second-one", true), ("bob:first", false), ("ada:third-one", true), ("ada:second-one", false)]
    {
        assert_eq!(Person::with(&mesh, credentials).may_log_in().await, works, "{credentials}");
    }
}
