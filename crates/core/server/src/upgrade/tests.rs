//! Tests of which files a core starts with, and of what an upgrade leaves of them.

use super::*;

const HASH: &str = "$2y$05$OuaFdqjtTRyGb2o8sTLa1.xLZ8vTsFNG8s0cx7bQ9iGhlNxuQWWOu";

/// As `gossamer init` of 0.4.0 wrote it.
const OF_INIT: &str = r#"safe_defaults = true
[access]
update_includes_configure = false
accounts = "accounts"
first_user = "ada"
first_hash_end = "NxuQWWOu"
rules = [{ principals = ["group/admins"], repositories = ["**"], actions = ["*", "administer", "deploy"] }]
"#;

fn read(keys: &str, accounts: &str) -> (Settings, String, tempfile::TempDir) {
    let directory = tempfile::tempdir().unwrap();
    let text = format!("mesh = 'test'\ndata = '/data' # stays\n{keys}");
    std::fs::write(directory.path().join("core.toml"), &text).unwrap();
    std::fs::write(directory.path().join("accounts"), accounts).unwrap();
    std::fs::write(directory.path().join("secret"), "a-secret-that-signs-nothing\r\n").unwrap();
    (Settings::read(&directory.path().join("core.toml")).unwrap(), text, directory)
}

#[test]
fn a_core_starts_only_with_the_removed_keys_that_a_set_up_wrote() {
    let ada = format!("ada:{HASH}:admins\n");
    for keys in [
        OF_INIT,
        "access.anonymous_pull = false",
        "access.rules = []\ncaches = []",
        "access.first_user = 'ada'\naccess.first_password_file = 'a'",
    ] {
        let (settings, _, _directory) = read(keys, &ada);
        assert!(settings.carried_at_start().is_ok(), "{keys}");
    }
    for (keys, accounts, named) in [
        (OF_INIT.to_owned(), format!("{ada}bob:{HASH}"), "access.accounts"),
        (OF_INIT.to_owned(), ada.replace("admins", "dev"), "access.accounts"),
        (OF_INIT.to_owned(), ada.replace("WWOu", "WWAu"), "access.accounts"),
        (OF_INIT.replace("group/admins", "group/dev"), ada.clone(), "access.rules"),
        (format!("{OF_INIT}anonymous_pull = true"), ada.clone(), "access.anonymous_pull"),
        ("caches = [{ prefix = 'hub', url = 'https://hub.example' }]".to_owned(), ada.clone(), "caches"),
        ("registry.collection.rules = [{ repositories = '.*' }]".to_owned(), ada.clone(), "protected tags"),
        ("access.update_includes_configure = true".to_owned(), ada.clone(), "`configure`"),
    ] {
        let (settings, _, _directory) = read(&keys, &accounts);
        let error = settings.carried_at_start().unwrap_err().to_string();
        assert!(error.contains(named) && error.contains("gossamer upgrade"), "{keys}: {error}");
    }
}

#[test]
fn the_file_loses_what_is_carried_and_keeps_what_is_refused() {
    let more = "token_days_max = 7\n[[webhooks]]\nname = 'ci'\nurl = 'https://ci.example/hidden'\nsecret_file = 'secret'\n\
        repositories = ['artifacts/npm/*', 'shop/**']\nretry = { attempts_max = 3 }\n\
        [[registry.collection.rules]]\nrepositories = 'ci/.*'\n";
    let (settings, text, _directory) = read(&format!("{OF_INIT}{more}"), &format!("ada:{HASH}:admins"));
    let left = "mesh = 'test'\ndata = '/data' # stays\n[access]\ntoken_days_max = 7\n\
        [[registry.collection.rules]]\nrepositories = 'ci/.*'\n";
    assert_eq!(settings.without_carried_keys(&text), left);
    let plan = settings.plan_upgrade(&Environments::new()).unwrap();
    let names: Vec<_> = plan.changes.iter().map(|change| change.name.as_str()).collect();
    assert_eq!(names, ["ada", "admins", "ci"]);
    let shown = serde_json::json!(plan).to_string();
    assert!(shown.contains(r#"["/artifacts/npm/*","shop/**"]"#), "{shown}");
    assert!(
        !shown.contains("hidden") && !shown.contains("signs-nothing") && !shown.contains(HASH),
        "{shown}"
    );
}
