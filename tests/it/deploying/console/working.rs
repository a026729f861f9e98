//! A developer and an owner who have a browser and npm, and no `gossamer`.

use std::path::PathBuf;

use gossamer_tests::tool;
use serde_json::json;

use super::HOST;
use super::calls::{publish, with_a_team};
use crate::deploying::browser::Browser;
use crate::deploying::{CURL, site};

/// Puts node and npm on the path of a shell.
pub(in crate::deploying) fn with_npm() -> Option<String> {
    let clients =
        std::env::var_os("GOSSAMER_NPM_TOOLS").or_else(|| tool::skip("npm's clients are not installed"))?;
    let (node, clients) = (tool::find_node("typescript")?, PathBuf::from(clients));
    Some(format!(
        "PATH={}/bin:{}/node_modules/.bin:$PATH
        export npm_config_update_notifier=false npm_config_audit=false npm_config_fetch_retries=0",
        node.display(),
        clients.display()
    ))
}

fn log_in(browser: &Browser<'_>, user: &str) {
    browser.find("h1", "Log in");
    browser.submit(&[("User", user), ("Password", "a-long-password")], "Log in");
    browser.find("a", &format!("user/{user}"));
}

fn text(browser: &Browser<'_>, selector: &str) -> String {
    let text = browser.script(&format!("return document.querySelector('{selector}').textContent"));
    text.as_str().unwrap().to_owned()
}

/// Returns the page's command.
fn installing_through_the_group(browser: &Browser<'_>, npm: &str) -> String {
    let site = browser.site;
    browser.click("nav/a", "Repositories");
    browser.click("td//a", "npm/shop-all");
    let page = browser.is_accessible("group-packages", "td//a", "ui");
    assert!(page.contains("pay") && !page.contains("hidden"), "{page}");
    browser.click("td//a", "ui");
    browser.is_accessible("through-group", "pre", "npm install");
    let (command, settings) = (text(browser, ".commands > .command pre"), text(browser, ".needed pre"));

    browser.click("summary", "First set up your client");
    browser.click("a", "Create one");
    browser.find("h1", "Access tokens");
    browser.submit(&[("Name", "laptop")], "Create");
    browser.find("pre", "gsat_");
    site.write(".npmrc", settings.replace("YOUR_TOKEN", &text(browser, "main pre")));
    site.write("app/package.json", "{}");
    site.sh(&format!("{npm}; cd app; {command}"));
    assert_eq!(site.sh("jq -r .version app/node_modules/ui/package.json"), "2.0.0");
    assert!(site.read("app/package-lock.json").contains("/artifacts/npm/shop-all/"));
    command
}

fn a_file_goes_both_ways(browser: &Browser<'_>) {
    let site = browser.site;
    site.sh("head -c 3000000 /dev/urandom >'manual ü #1.pdf'; mkdir downloads");
    browser.script("location.hash = '#/repositories/artifacts/static/shop'");
    browser.click("button", "Upload");
    let picker = browser.find("dialog//input[@type = 'file']", "");
    browser.post(&format!("/element/{picker}/value"), &json!({ "text": site.path("manual ü #1.pdf") }));
    browser.submit(&[], "Upload now");
    browser.is_accessible("uploaded", "p", "Uploaded 1 file");
    browser.click("button", "Close");

    let saving = json!({ "behavior": "allow", "downloadPath": site.path("downloads") });
    browser.post("/goog/cdp/execute", &json!({ "cmd": "Page.setDownloadBehavior", "params": saving }));
    browser.click("button[@aria-label = 'Download manual ü #1.pdf']", "");
    site.eventually("cmp 'manual ü #1.pdf' 'downloads/manual ü #1.pdf'");
}

fn blocking(browser: &Browser<'_>, install: &str) {
    browser.script("location.hash = '#/repositories/artifacts/npm/shop?package=ui&version=2.0.0'");
    browser.click("button", "Block");
    browser.submit(&[("Reason", "it leaks"), ("Scope", "team:shop")], "Block now");
    browser.is_accessible("blocked", "p", "It refuses 1 stored version");
    browser.click("button", "Close");
    browser.find("a", "Lift it in the guard");
    browser.site.sh("rm -r app/node_modules .npm");
    browser.site.refuses(install, "it leaks");

    browser.click("a", "Lift it in the guard");
    browser.is_accessible("guard", "h2", "Refused downloads");
    let refused =
        browser.script("return document.querySelector('main').innerText.split('Refused downloads')[1]");
    let refused = refused.as_str().unwrap();
    // The owner has only looked at the version.
    assert!(refused.contains("user/dev") && !refused.contains("user/olga"), "{refused}");
    browser.confirm("Lift");
    browser.find("p", "No block matches");
    browser.site.sh(install);
}

fn the_guard_of_the_group_counts_too(browser: &Browser<'_>) {
    let site = browser.site;
    site.sh("gossamer block add npm ui@2.0.0 --repo npm/shop-all --reason 'not yet'
        gossamer block add npm pay --repo npm/shop-vendor --reason 'it is unpaid'");
    browser.script("location.hash = '#/repositories/artifacts/npm/shop?package=ui'");
    browser.is_accessible("refused-in-group", "td//span", "refused");
    assert!(text(browser, ".commands > .command pre").ends_with("/shop-all/ ui@1.0.0"));
    site.refuses(
        &format!("{CURL} 127.0.0.1:5000/artifacts/npm/shop-all/pay/-/pay-1.0.0.tgz >&2"),
        "it is unpaid",
    );
    site.eventually(&format!("{CURL} '127.0.0.1:5000/api/v1/activity?action=refuse' | grep unpaid"));
    browser.script("location.hash = '#/guard/artifacts/npm/shop-vendor'");
    assert!(
        !browser
            .shows("through-a-group", "td[@data-title = 'What']", "npm/shop-all pay")
            .contains("ui 2.0.0")
    );
}

fn undoing(browser: &Browser<'_>) {
    let document = format!("{CURL} 127.0.0.1:5000/artifacts/npm/shop-all/ui");
    browser.script("location.hash = '#/repositories/artifacts/npm/shop?package=ui'");
    browser.click("button", "Delete package");
    browser.submit(&[], "Delete now");
    browser.find("h1[not(contains(., 'ui'))]", "npm/shop");
    browser.site.refuses(&document, "404");
    browser.script("location.hash = '#/deleted/artifacts/npm/shop'");
    browser.is_accessible("deleted", "button", "Restore all 2");
    browser.click("button", "Restore all 2");
    browser.submit(&[], "Restore now");
    browser.find("p", "Restored 2 deletions");
    assert_eq!(browser.site.sh(&format!("{document} | jq -r '.versions | keys[]' | xargs")), "1.0.0 2.0.0");
}

#[test]
fn a_developer_installs_uploads_and_downloads_and_an_owner_blocks_and_undoes() {
    let Some(npm) = with_npm() else { return };
    let Some(site) = site(&[HOST], &["chromium", "chromedriver", "unshare"]) else { return };
    let _mesh = with_a_team(&site, &["npm", "static"]);
    publish(&site, "shop", ("ui", "1.0.0"), "Buttons");
    publish(&site, "shop", ("ui", "2.0.0"), "Buttons");
    publish(&site, "shop-vendor", ("pay", "1.0.0"), "");
    publish(&site, "secret", ("hidden", "1.0.0"), "");
    site.write("first.txt", "a");
    site.sh(
        "gossamer repo set npm/shop-all --include npm/shop --include npm/shop-vendor --include npm/secret
        gossamer push static --repo shop first.txt",
    );
    let browser = Browser::start(&site);
    browser.post("/url", &json!({ "url": "http://127.0.0.1:5000/" }));

    log_in(&browser, "dev");
    let command = installing_through_the_group(&browser, &npm);
    a_file_goes_both_ways(&browser);
    browser.click("button", "Log out");

    log_in(&browser, "olga");
    blocking(&browser, &format!("{npm}; cd app; {command}"));
    undoing(&browser);
    the_guard_of_the_group_counts_too(&browser);
}
