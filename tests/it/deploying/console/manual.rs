//! The manual as a site, which a core serves and the console links to.

use serde_json::json;

use super::HOST;
use crate::deploying::browser::Browser;
use crate::deploying::{LOOPBACK, core, site};

const SITE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../.ci/site");

#[test]
fn the_console_leads_to_three_books_with_a_search_that_cannot_read_its_session() {
    let Some(site) = site(&[HOST], &["mdbook", "chromium", "chromedriver", "unshare"]) else { return };
    drop(core(&site, HOST, LOOPBACK));
    let installed = "mkdir -p usr/bin; touch usr/bin/gossamer; mount --bind bin/gossamer usr/bin/gossamer";
    let _core =
        site.start(HOST, "host.log", &format!("{installed}; exec usr/bin/gossamer core --config host.toml"));
    site.eventually("curl -sS 127.0.0.1:5000/console/manual/ | grep 'not installed'");
    site.sh(&format!("'{SITE}' usr/share/doc/gossamer/html; echo a >usr/share/doc/gossamer/outside"));
    assert_eq!(site.curl("--path-as-is 127.0.0.1:5000/console/manual/../outside").0 / 100, 4);
    site.sh("ln -s endless usr/share/doc/gossamer/html/endless");
    let status = |name| site.curl(&format!("127.0.0.1:5000/console/manual/{name}")).0;
    assert_eq!(["docs", "index.html/a", "endless"].map(status), [404, 404, 500]);
    assert!(site.curl("127.0.0.1:5000/console/manual/typo.html").1.contains("no such page"));

    let browser = Browser::start(&site);
    browser.post("/url", &json!({ "url": "http://127.0.0.1:5000/console/" }));
    browser.find("a", "Manual");
    browser
        .post("/url", &json!({ "url": browser.script("return document.querySelector('a[target]').href") }));
    browser.find("h2", "Everyday questions");
    let parts =
        browser.script("return [...document.querySelectorAll('.part-title')].map((it) => it.textContent)");
    assert_eq!(
        parts,
        json!(["Using and running a registry", "Writing plugins", "Running jobs", "Further pages"])
    );
    assert_eq!(
        browser.script("try { return localStorage.length } catch (error) { return error.name }"),
        "SecurityError"
    );

    browser.click("button[@id = 'mdbook-search-toggle']", "");
    let field = browser.find("input[@id = 'mdbook-searchbar']", "");
    browser.post(&format!("/element/{field}/value"), &json!({ "text": "StartTLS" }));
    browser.click("ul[@id = 'mdbook-searchresults']//a[contains(@href, 'operating/ldap')]", "");
    browser.find("h1", "LDAP and Active Directory");
    browser.click("nav//a", "Teams");
    browser.find("h1", "Teams");

    browser.post("/url", &json!({ "url": "http://127.0.0.1:5000/console/manual/docs/jobs/scheduling.html" }));
    let top = "document.querySelector('nav a.active').getBoundingClientRect().top";
    assert_eq!(browser.script(&format!("return {top} < innerHeight")), true, "the sidebar shows the page");
}
