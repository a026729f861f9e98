//! Deleting, promoting and snapshots in the console, and what it shows of upstreams.

use gossamer_tests::process::Process;
use gossamer_tests::python::Distribution;
use gossamer_tests::site::Site;
use serde_json::json;

use super::HOST;
use crate::deploying::browser::Browser;
use crate::deploying::{CURL, LOOPBACK, apply, core, site};

/// The core is the upstream of its own cache.
const RESOURCES: &str = "rules = [
    { name = 'write', principals = ['user/ann'], repositories = ['team/*', 'artifacts/static/**', 'artifacts/go/**', 'artifacts/pypi/**'], actions = ['*'] },
    { name = 'read', principals = ['user/ann'], repositories = ['**'], actions = ['pull'] },
    { name = 'public', principals = ['anonymous'], repositories = ['team/*'], actions = ['pull'] },
]
repositories = [
    { name = 'hub', upstream = { url = 'http://127.0.0.1:5000', allow = ['127.0.0.1'] } },
    { name = 'down', upstream = { url = 'http://127.0.0.1:1', allow = ['127.0.0.1'] } },
]";

/// As a pattern it matches only its neighbour, and as a URL it ends early.
const ODD: &str = "a[1]?#%2e";
const NEIGHBOUR: &str = "a1x#%2e";

fn populate(site: &Site) -> Vec<Process> {
    let mut all = vec![core(site, HOST, LOOPBACK)];
    apply(site, &["ann"], RESOURCES);
    let plugins = ["static", "mirror", "npm", "go", "pypi"];
    for plugin in plugins {
        site.run(HOST, &format!("gossamer token create --plugin {plugin} >{plugin}.token"));
        let command = format!(
            "GOSSAMER_EGRESS_ALLOW=127.0.0.1 exec gossamer plugin run {plugin} --data {plugin} --join-file {plugin}.token"
        );
        all.push(site.start(HOST, &format!("{plugin}.log"), &command));
    }
    for plugin in plugins {
        site.until_instances(HOST, plugin, 1);
    }
    site.write(format!("files/d/{ODD}"), "odd");
    site.write(format!("files/d/{NEIGHBOUR}"), "other");
    site.run(HOST, &format!("gossamer push static --repo docs files
        echo a >a; oras push --plain-http -u admin --password-stdin 127.0.0.1:5000/team/app:1,old,latest a <admin.token
        {CURL} 127.0.0.1:5000/v2/hub/team/app/manifests/1
        {CURL} 127.0.0.1:5000/v2/down/app/manifests/1 || true
        gossamer repo set mirror/tree --upstream http://127.0.0.1:5000/none/; gossamer mirror sync tree || true
        gossamer repo set npm/main --upstream http://127.0.0.1:5000/api/v1/
        gossamer repo set npm/all --include 'npm/main=@vendor/*'
        {CURL} 127.0.0.1:5000/artifacts/npm/main/members || true"));
    all
}

fn open(browser: &Browser<'_>, page: &str, heading: &str) {
    browser.script(&format!("location.hash = '#/{page}'"));
    browser.find("h1", heading);
}

fn names(site: &Site, repository: &str) -> String {
    let list =
        format!("{CURL} -H 'Accept: text/plain' 127.0.0.1:5000/artifacts/static/{repository}/ | cut -d/ -f2");
    site.run(HOST, &list).trim().to_owned()
}

fn groups(browser: &Browser<'_>) {
    open(browser, "repositories/artifacts/npm/all", "npm/all");
    browser.find("li", "npm/main, only for @vendor/*");
    browser.script("document.querySelector('.group input').focus()");
    browser.press("left-pad\n");
    browser.find("li", "npm/main is not included for this name");
}

fn files(browser: &Browser<'_>) {
    open(browser, "repositories/artifacts/static/docs?view=files&directory=d/", "static/docs");
    browser.click("a", ODD);
    browser.find("button", "Delete file");
    browser.click("button", "Promote…");
    browser.press("docs\n");
    browser.find("div", "from and repository are the same");
    browser.press("-stable\n");
    browser.find("p", "This would copy 1 file to static/docs-stable.");
    assert!(!browser.site.run(HOST, "gossamer repo list").contains("docs-stable"));
    browser.click("button", "Promote now");
    browser.click("button", "Close");
    assert_eq!(names(browser.site, "docs-stable"), ODD);

    browser.click("button", "Delete file");
    browser.shows("delete", "p", &format!("Delete the file d/{ODD} from static/docs?"));
    browser.click("button", "Delete now");
    browser.find("a", NEIGHBOUR);
    assert_eq!(names(browser.site, "docs"), NEIGHBOUR);
}

fn snapshots(browser: &Browser<'_>) {
    open(browser, "repositories/artifacts/static/docs-stable", "static/docs-stable");
    browser.click("button", "Take a snapshot");
    browser.script("document.querySelector('dialog input').select()");
    browser.press("static/frozen\n");
    browser.click("a", "static/frozen");
    assert_eq!(names(browser.site, "frozen"), ODD);
    assert!(!browser.shows("snapshot", "button", "Delete snapshot").contains("not finished"));
    browser.click("button", "Delete snapshot");
    browser.press("static/froze\n");
    browser.find("div", "Nothing was deleted");
    browser.press("n\n");
    browser.find("h1", "Repositories");
    assert!(!browser.site.run(HOST, "gossamer repo list").contains("frozen"));
}

/// go deletes a version in one call, and pypi file by file.
fn versions(browser: &Browser<'_>) {
    browser.site.run(HOST, "mkdir module; echo 'module example.org/lib' >module/go.mod");
    for version in ["1.0.1", "1.0.10"] {
        Distribution::wheel("demo", version, &[]).write_to(&browser.site.path("dist"));
        browser.site.run(HOST, &format!("gossamer push go --repo main --version v{version} module
            {CURL} -F :action=file_upload -F name=demo -F version={version} -F content=@$(ls dist/demo-{version}-*) 127.0.0.1:5000/artifacts/pypi/main/"));
    }
    for (repository, package, version) in
        [("go/main", "example.org/lib", "v1.0.1"), ("pypi/main", "demo", "1.0.1")]
    {
        open(
            browser,
            &format!("repositories/artifacts/{repository}?package={package}&version={version}"),
            repository,
        );
        browser.click("button", "Delete version");
        browser.click("button", "Delete now");
        browser.find("td/a", &format!("{version}0"));
        let left = browser.site.json(HOST, &format!("gossamer package search {repository} --output json"));
        assert_eq!(left["packages"][0]["versions"], json!([format!("{version}0")]));
    }
}

fn repositories(browser: &Browser<'_>) {
    browser.site.run(HOST, "gossamer push static --repo docs/nested files");
    for name in ["static/docs", "go/main", "pypi/main"] {
        open(browser, &format!("repositories/artifacts/{name}"), name);
        browser.click("button", "Delete repository");
        browser.find("dialog//p", "Delete the repository");
        browser.press(&format!("{name}\n"));
        browser.find("h1", "Repositories");
    }
    let left = browser.site.json(HOST, &format!("{CURL} '127.0.0.1:5000/api/v1/content/repositories?sort=name' | jq '[.repositories[].repository | select(test(\"static|go/|pypi\"))]'"));
    assert_eq!(left, json!(["artifacts/static/docs-stable", "artifacts/static/docs/nested"]));
}

fn images(browser: &Browser<'_>) {
    let tags =
        || browser.site.json(HOST, &format!("{CURL} 127.0.0.1:5000/v2/team/app/tags/list"))["tags"].take();
    open(browser, "artifact?stored=team/app&tag=old", "team/app:old");
    browser.click("button", "Delete tag");
    browser.click("button", "Delete now");
    browser.find("h1[not(contains(., ':'))]", "team/app");
    assert_eq!(tags(), json!(["1", "latest"]));
    assert_eq!(
        browser.script("return document.querySelectorAll('.actions button').length"),
        0,
        "without `administer`"
    );
    open(browser, "artifact?stored=team/app&tag=1", "team/app:1");
    browser.click("button", "Delete artifact");
    browser.find("dialog//li", "latest");
    browser.find("dialog//p[contains(., 'with 2 tags?')]", "Delete");
    browser.click("button", "Delete now");
    browser.find("h1[not(contains(., ':'))]", "");
    assert_eq!(tags(), json!([]));
}

fn upstreams(browser: &Browser<'_>) {
    for (repository, state) in [
        ("hub/team/app", "Cache. The upstream last answered"),
        ("down/app", "The last request failed"),
        ("artifacts/mirror/tree", "Mirror. The last sync failed"),
        ("artifacts/npm/main", "The last request failed"),
    ] {
        open(browser, &format!("repositories/{repository}"), repository.trim_start_matches("artifacts/"));
        browser.find("p", state);
        assert_eq!(
            browser.script("return document.querySelector('.actions') === null"),
            true,
            "{repository}"
        );
    }
    let visitor =
        "curl -so /dev/null -w '%{http_code}' 127.0.0.1:5000/api/v1/last-sync?repository=hub/team/app";
    assert_eq!(browser.site.run(HOST, visitor), "401");
}

/// The plugin redirects a directory without its slash.
fn the_session_stays_with_the_plugin(browser: &Browser<'_>) {
    let outcomes = browser.script(r#"return import("/console/calls.js").then(({ callPlugin, filled }) => {
        const names = ["..", "../x", "%2e%2E/x", "..\\x", "..;/x", "..%2fx"].map((name) => filled("/{name}", { name }));
        const paths = [...names, "/.%2e/x", "/.\t./x", "-other/x", "/docs/file"];
        return Promise.all(paths.map((path) => callPlugin({ plugin: "static" }, "GET", path).then(() => path, (error) => error.message)));
    })"#);
    let (redirected, refused) = outcomes.as_array().unwrap().split_last().unwrap();
    assert!(
        refused.iter().all(|one| one.as_str().unwrap().starts_with("The console does not send")),
        "{outcomes}"
    );
    assert!(redirected.as_str().unwrap().contains("with a redirect"), "{redirected}");
    let target = |header: &str| {
        let asking = format!("{CURL} -H '{header}' -o /dev/null -w '%{{redirect_url}}'");
        browser.site.run(HOST, &format!("{asking} 127.0.0.1:5000/artifacts/static/docs/file"))
    };
    assert!(target("Other: 1").ends_with("/docs/file/"));
    assert_eq!(target("Gossamer-Console: 1"), "");
}

#[test]
fn users_delete_promote_and_take_snapshots_and_see_the_last_syncs() {
    let Some(site) = site(&[HOST], &["chromium", "chromedriver", "oras", "unshare"]) else { return };
    let _mesh = populate(&site);
    let browser = Browser::start(&site);
    browser.post("/url", &json!({ "url": "http://127.0.0.1:5000/console/#/login" }));
    browser.find("h1", "Log in");
    browser.press("ann\ta-long-password\n");
    browser.find("h1", "Repositories");
    files(&browser);
    snapshots(&browser);
    images(&browser);
    versions(&browser);
    open(&browser, "tokens?repositories=static/docs&rights=pull", "Access tokens");
    browser.press("laptop\n");
    browser.find("div", "In a token, static/docs means images");
    browser.click("button", "Create");
    browser.find("div", "Copy the token laptop");
    upstreams(&browser);
    groups(&browser);
    the_session_stays_with_the_plugin(&browser);
    repositories(&browser);
}
