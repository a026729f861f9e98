//! From `init` to a team that works, in the browser alone.

use gossamer_test_stores::Postgres;
use gossamer_test_stores::packages::{npm_publish, npm_tarball};
use gossamer_tests::process::Process;
use gossamer_tests::site::Site;
use serde_json::json;

use super::HOST;
use crate::deploying::browser::Browser;
use crate::deploying::serving::serve;
use crate::deploying::shared_stores::SharedStores;
use crate::deploying::{plain_proxy, site, sso};

const URL: &str = "http://registry.example.org";
const LOG_IN: &str = "gossamer login --token-file depot/data/core/admin.token";

/// Also starts an upstream that has the package `free`.
fn initialised(plugins: &str) -> Option<(Process, Site)> {
    let site = site(&[HOST], &["chromium", "chromedriver", "nginx", "oras", "python3", "socat", "unshare"])?;
    site.sh(&format!("echo a-long-password >password; gossamer init depot --user ada --password-file password --plugins {plugins}"));
    let version = json!({ "name": "free", "version": "1.0.0", "dist": { "tarball": "http://127.0.0.1:8000/free.tgz" } });
    let packument = json!({ "name": "free", "versions": { "1.0.0": version }, "time": { "1.0.0": "2020-01-01T00:00:00Z" } });
    site.write("www/free", packument.to_string());
    Some((site.start(HOST, "upstream.log", "exec python3 -m http.server -b 127.0.0.1 -d www 8000"), site))
}

fn log_in(browser: &Browser<'_>, user: &str, password: &str) {
    browser.find("h1", "Log in");
    browser.submit(&[("User", user), ("Password", password)], "Log in");
}

fn as_administrator(site: &Site) -> Browser<'_> {
    site.until_instances(HOST, "npm", 1);
    let browser = Browser::start(site);
    browser.post("/url", &json!({ "url": URL }));
    log_in(&browser, "ada", "a-long-password");
    browser
}

fn create(browser: &Browser<'_>, format: &str, name: &str, fields: &[(&str, &str)]) {
    browser.click("nav/a", "Repositories");
    browser.find("h1", "Repositories");
    browser.click("button", "New repository");
    browser.submit(&[("Format", format), ("Name", name)], "Continue");
    browser.find("h1", "New repository");
    browser.submit(fields, "Create");
}

/// Ends logged out. Only an administrator may name an upstream on loopback.
fn a_team_with_a_proxy(browser: &Browser<'_>, owner: &str) {
    browser.click("nav/a", "Teams");
    browser.click("button", "New team");
    browser.submit(&[("Name", "shop"), ("Quota", "1.5")], "Create");
    browser.click("button", "Add a member");
    browser.submit(&[("User or group", owner), ("Role", "owner")], "Save");
    browser.find("td", "owner");
    create(
        browser,
        "npm",
        "shop-public",
        &[("URL", "http://127.0.0.1:8001/"), ("Private networks", "127.0.0.1"), ("Minimum age", "3")],
    );
    browser.is_accessible("settings", "div", "The upstream does not work");
    browser.submit(&[("URL", "http://127.0.0.1:8000/")], "Save");
    browser.is_accessible("proxy", "dd", "3 days");
    browser.click("button", "Try the upstream");
    browser.find("dialog//div[contains(., 'answers')]", "The upstream http://127.0.0.1:8000/");
    browser.click("button", "Close");
    browser.click("button", "Log out");
}

fn a_group_a_token_and_a_clean_up(browser: &Browser<'_>) {
    let site = browser.site;
    browser.find("nav/a", "Webhooks");
    create(browser, "npm", "shop", &[]);
    browser.find("h1", "npm/shop");
    create(browser, "npm", "shop-all", &[("Members", "shopp\nshop-public")]);
    browser.find("div[contains(., 'to include npm/shopp')]", "");
    browser.submit(&[("Members", "shop\n npm/shop-public\n"), ("Uploads go to", "shop")], "Create");
    let page = browser.is_accessible("group", "li", "npm/shop-public");
    assert!(page.contains(&format!("{URL}/artifacts/npm/shop-all/")) && !page.contains("Doctor"), "{page}");

    browser.click("nav/a", "Teams");
    browser.click("td/a", "shop");
    browser.click("button", "New token for CI");
    browser.submit(&[("Robot", "ci")], "Create");
    browser.is_accessible("new-token", "pre", "gsat_");
    site.write(
        "token",
        browser.script("return document.querySelector('dialog pre').textContent").as_str().unwrap(),
    );
    browser.click("button", "Close");
    browser.is_accessible("team", "td", "builds");
    let curl = format!("curl -sS --fail-with-body -u ci:$(cat token) {URL}/artifacts/npm/shop-all");
    for version in ["1.0.0", "2.0.0"] {
        site.write(
            "publish.json",
            npm_publish("ours", version, &npm_tarball("ours", version, "")).to_string(),
        );
        site.sh(&format!("{curl}/ours -X PUT --json @publish.json"));
    }
    let versions = |name: &str| site.sh(&format!("{curl}/{name} | jq -r '.versions | keys[]' | xargs"));
    assert_eq!(versions("free"), "1.0.0");

    browser.script("location.hash = '#/repositories/artifacts/npm/shop'");
    browser.click("button", "Clean-up");
    browser.submit(&[("Keep the last versions", "1"), ("Always keep", "User Guide*")], "Preview");
    browser.is_accessible("preview", "dialog//li", "ours");
    assert_eq!(versions("ours"), "1.0.0 2.0.0");
    browser.click("button", "Save and delete");
    browser.find("dd", "Keeps the last 1 version and what matches “User Guide*”.");
    assert_eq!(versions("ours"), "2.0.0");
    save_clean_up_unchanged(
        browser,
        "artifacts/npm/shop",
        "--only fetched",
        "Deletes only fetched versions.",
    );

    browser.click("nav/a", "Usage");
    assert!(browser.is_accessible("usage", "figure", "").contains("1.5\u{a0}GiB"));
    browser.click("nav/a", "Activity");
    browser.is_accessible("activity", "td", "user/ada");
    browser.submit(&[("Who", "robot/"), ("Action", "publish")], "Filter");
    browser.find("tbody[contains(., 'ours 2.0.0') and not(contains(., 'user/ada'))]", "");
}

/// Sets a rule with a command, and expects that the form leaves it as it is.
fn save_clean_up_unchanged(browser: &Browser<'_>, repository: &str, flags: &str, sentence: &str) {
    let keep = format!("gossamer repo keep {}", repository.trim_start_matches("artifacts/"));
    let rule = || browser.site.sh(&keep);
    browser.site.sh(&format!("{keep} 9 {flags} --yes"));
    let before = rule();
    browser.click("nav/a", "Usage");
    browser.find("h1", "Usage");
    browser.script(&format!("location.hash = '#/repositories/{repository}'"));
    let shown = format!("dd[contains(., '{sentence}')]");
    browser.find(&shown, "");
    for button in ["Clean-up", "Preview", "Save the rule"] {
        browser.click("button", button);
    }
    browser.find(&format!("{shown}[not(//dialog[@open])]"), "");
    assert_eq!(rule(), before);
}

/// The form does not show the logins for other servers, and must keep them with their secrets.
fn save_with_a_further_login(browser: &Browser<'_>, repository: &str) {
    let site = browser.site;
    site.sh(&format!(
        "gossamer repo set {repository} --login-for http://127.0.0.1:8002 --upstream-user cdn --upstream-password-file password"
    ));
    browser.script(&format!("location.hash = '#/settings/{repository}'"));
    browser.find("h1", "Settings of");
    browser.submit(&[("Private networks", "127.0.0.0/30")], "Save");
    site.eventually(&format!(
        r#"curl -fsS -u ada:a-long-password {URL}/api/v1/repository-settings/{repository} |
        jq -e 'debug | .upstream.allow == ["127.0.0.0/30"] and .logins[0].username == "cdn"'"#
    ));
    site.sh("gossamer doctor >findings || true; grep Asked findings; ! grep secret-missing findings");
    browser.click("nav/a", "Users");
    browser.find("h1", "Users");
}

fn mirrors_a_cache_of_images_and_a_webhook(browser: &Browser<'_>) {
    let upstream = [("URL", "http://127.0.0.1:8000/"), ("Private networks", "127.0.0.1")];
    for format in ["mirror", "yum"] {
        browser.site.until_instances(HOST, format, 1);
        create(browser, format, "copy", &upstream);
        browser.click("a", "open the repository");
        browser.confirm("Sync now");
        browser
            .find("p", if format == "yum" { "Mirror. The last sync failed" } else { "Mirror. Last synced" });
    }
    create(
        browser,
        "",
        "hub",
        &[("URL", "http://127.0.0.1:5000"), upstream[1], ("User", "ada"), ("Password", "a-long-password")],
    );
    browser.find("p", "This is a cache");
    for repository in ["artifacts/mirror/copy", "hub"] {
        save_with_a_further_login(browser, repository);
    }
    browser.click("nav/a", "Webhooks");
    browser.click("button", "New webhook");
    browser.submit(&[("Name", "chat"), upstream[0], upstream[1], ("Only these", "npm/shop")], "Save");
    browser.find("pre", "whsec_");
    browser.click("button", "Close");
    browser.is_accessible("webhooks", "td", "Nothing waits");
}

fn a_further_format(browser: &Browser<'_>) {
    browser.click("nav/a", "Plugins");
    browser.click("button", "Add a format");
    browser.submit(&[("Format", "gems")], "Add");
    browser.is_accessible("plugins", "span", "serving");
    browser.site.until_instances(HOST, "gems", 1);
    browser.confirm("Remove");
    browser.find("tbody[not(contains(., 'gems'))]", "mirror");
    browser.site.eventually("! gossamer policy list | grep gems");
}

fn several_tags(browser: &Browser<'_>) {
    let oras = |words: &str| {
        browser.site.sh(&format!("oras {words} --plain-http -u ci --password-stdin <token | xargs"))
    };
    oras("push 127.0.0.1:5000/shop/app:1,2,3 password");
    browser.script("location.hash = '#/repositories/shop/app'");
    let page = browser.is_accessible("tags", "div", "robot/shop/ci");
    assert!(page.contains("Last pull") && page.contains("unsigned"), "{page}");
    browser.click("label", "All on this page");
    browser.click("input[@aria-label='Select 3']", "");
    browser.click("button", "Promote selected");
    browser.submit(&[("To the repository", "shop/stable")], "Preview");
    for button in ["Promote now", "Close", "Delete selected", "Delete now"] {
        browser.click("button", button);
    }
    browser.find("tbody[count(tr) = 1]", "3");
    assert_eq!(oras("repo tags 127.0.0.1:5000/shop/stable"), "1 2");
    save_clean_up_unchanged(browser, "shop/stable", "--untagged-for 7d", "have had no tag for 7d.");
}

#[test]
fn the_browser_alone_leads_from_init_to_a_team_that_publishes() {
    let Some((_upstream, site)) = initialised("npm,mirror,yum") else { return };
    let mut serving = serve(&site);
    let _proxy = plain_proxy(&site, HOST);
    site.sh(LOG_IN);
    let browser = as_administrator(&site);
    browser.click("nav/a", "Users");
    browser.click("button", "New user");
    browser.submit(&[("Name", "bob"), ("Password", "a-first-password")], "Create");
    let page = browser.is_accessible("users", "span", "temporary password");
    assert!(page.contains("group/admins") && !page.contains("Jobs"), "{page}");
    a_further_format(&browser);
    mirrors_a_cache_of_images_and_a_webhook(&browser);
    a_team_with_a_proxy(&browser, "bob");
    log_in(&browser, "bob", "a-first-password");
    let new = |password| [("New password", password), ("New password again", password)];
    browser.submit(&new("a-second-password"), "Change password");
    a_group_a_token_and_a_clean_up(&browser);
    site.eventually("grep POST upstream.log");
    several_tags(&browser);

    browser.click("a", "user/bob");
    browser.submit(
        &[[("Present", "a-wrong-password")].as_slice(), &new("a-third-password")].concat(),
        "Change password",
    );
    browser.is_accessible("account", "div", "these credentials are not valid");
    browser.submit(&[("Present", "a-second-password")], "Change password");
    browser.find("div", "Your password is changed");
    let history = |login: &str| {
        site.sh(&format!("curl -fsS -u {login} {URL}/api/v1/usage/history | jq '.samples[].bytes'"))
    };
    let [of_team, of_all] =
        ["bob:a-third-password", "ada:a-long-password"].map(|login| history(login).parse::<u64>().unwrap());
    assert!(0 < of_team && of_team < of_all, "{of_team} {of_all}");
    assert!(serving.stop().success());
}

#[test]
fn it_does_so_with_single_sign_on_and_two_cores_that_take_turns() {
    let (Some(postgres), Some((_upstream, site))) = (Postgres::shared(), initialised("npm")) else { return };
    let Some((_provider, manual)) = sso::provider(&site) else { return };
    let stores = SharedStores::reach(&site, postgres);
    let issuers = manual.split_once("[[").unwrap().1.replace("sso.secret", "../sso.secret");
    let storage = &stores.settings;
    let first = format!("public_url = '{URL}'\n{storage}{}\n[[{issuers}", site.read("depot/core.toml"));
    site.write(
        "depot/second.toml",
        first.replace("\"127.0.0.1:500", "\"127.0.0.1:501").replace("data/core", "data/second"),
    );
    site.write("depot/core.toml", first);
    let mut serving = serve(&site);
    site.sh(&format!("{LOG_IN}; gossamer token create --core >core.token"));
    let _second = site.start(
        HOST,
        "second.log",
        "exec gossamer core --config depot/second.toml --join-file core.token",
    );
    site.eventually("curl -fsS -u ada:a-long-password 127.0.0.1:5010/artifacts/npm/api/v1/doc/format");
    site.name(&[("registry.example.org", "127.0.0.1".to_owned())]);
    let _proxy = site.nginx(
        HOST,
        "upstream cores { server 127.0.0.1:5000; server 127.0.0.1:5010; } server { listen 80; location / { proxy_pass http://cores; } }",
    );
    let browser = as_administrator(&site);
    a_team_with_a_proxy(&browser, "group/company/dev");
    sso::sign_in(&browser);
    a_group_a_token_and_a_clean_up(&browser);
    assert!(serving.stop().success());
}
