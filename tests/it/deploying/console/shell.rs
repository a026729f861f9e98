//! What all pages share: the login, the guard for text, and not downloading anything twice. And other clients.

use gossamer_tests::site::Site;
use serde_json::{Value, json};

use crate::deploying::browser::Browser;

const HOST: &str = "host";

/// Begins at the page of a run that has ended, with an operator logged in, and ends logged out.
pub(super) fn check(browser: &Browser<'_>) {
    nothing_is_downloaded_again(browser);
    names_cannot_be_disguised(browser);
    a_page_returns_after_an_outage(browser);
    browser.click("a", "Mesh");
    let page = browser.shows("picture", "figure//span", "registry ");
    assert!(page.contains("notes × 2"), "{page}");
    browser.find("figure//a", "2 dead");
    tabs_share_a_login(browser);
}

fn nothing_is_downloaded_again(browser: &Browser<'_>) {
    let statuses = browser.script(
        "const [plain, statuses] = [fetch, []];
        return new Promise(done => window.fetch = async (url, options) => {
            const answer = await plain(url, options);
            if (statuses.push(answer.status) == 2) { window.fetch = plain; done(statuses); }
            return answer;
        })",
    );
    assert_eq!(statuses, json!([304, 304]));
    let again = "url=registry.example.org/console/dom.js; curl -fo dom.js --etag-save etag $url
        curl -f --etag-compare etag -w '%{http_code}' $url";
    assert_eq!(browser.site.run(HOST, again), "304");
    let end = browser.script(
        "const log = `artifacts/jobs/demo/runs/${location.hash.split('/').pop()}/log`;
        const { send } = await import('/console/api.js');
        const [whole, end] = [await (await send(log)).text(), await send(log + '?from=2&last=5')];
        return [whole.length - end.headers.get('log-offset'), whole.slice(-5) == await end.text()]",
    );
    assert_eq!(end, json!([5, true]));
}

fn a_page_returns_after_an_outage(browser: &Browser<'_>) {
    browser.script("window.plain = fetch; fetch = async () => new Response('', { status: 502 })");
    browser.click("a", "Certificates");
    browser.find("p", "This page tries again by itself");
    browser.script("fetch = plain");
    browser.find("h2", "Trusted roots");
}

fn names_cannot_be_disguised(browser: &Browser<'_>) {
    let names = include_str!("../../../fixtures/disguised-names.json");
    let shown = browser.script(&format!(
        "const {{ h }} = await import('/console/dom.js');
        return {names}.map(([name]) => h('p', {{ title: name }}, name)).map(one => [one.title, one.textContent])"
    ));
    let names: Vec<(String, Option<String>)> = serde_json::from_str(names).unwrap();
    let expected = names.into_iter().map(|(name, shown)| vec![shown.unwrap_or(name); 2]);
    assert_eq!(shown, expected.collect::<Value>());
}

fn tabs_share_a_login(browser: &Browser<'_>) {
    let open = || {
        let tab = browser.post("/window/new", &json!({ "type": "tab" }));
        browser.post("/window", &tab);
        browser.post("/url", &json!({ "url": "http://registry.example.org/console/" }));
        tab
    };
    let first = open();
    browser.find("p", "user/ops");
    open();
    browser.click("button", "Log out");
    browser.find("a", "Log in");
    browser.post("/window", &first);
    browser.find("a", "Log in");
    let menu = browser.script("return document.querySelector('nav').textContent").to_string();
    assert!(!menu.contains("Access tokens") && !menu.contains("Jobs"), "{menu}");
    let authorization = format!("Bearer {}", browser.site.read("admin.token").trim());
    for (command, parameters) in [
        ("enable", json!({})),
        ("setExtraHTTPHeaders", json!({ "headers": { "authorization": authorization } })),
    ] {
        browser
            .post("/goog/cdp/execute", &json!({ "cmd": format!("Network.{command}"), "params": parameters }));
    }
    // What the registry has stored, and a page that a plugin writes.
    for path in ["v2/team/app/manifests/1", "artifacts/static/docs/file/"] {
        browser.post("/url", &json!({ "url": format!("http://registry.example.org/{path}") }));
        let read = "try { return localStorage.length } catch (error) { return [error.name, document.body.innerText.includes('hello')] }";
        assert_eq!(browser.script(read), json!(["SecurityError", true]), "{path}");
    }
}

pub(super) fn only_a_terminal_gets_a_bar(site: &Site) {
    let push = "gossamer push static --repo large large";
    site.write("large", vec![0; 1 << 20]);
    let shown = site.run(HOST, &format!("TERM=xterm script -qec '{push} >paths' /dev/null"));
    assert!(shown.contains("1/1 files") && shown.contains("1.00 MiB of 1.00 MiB"), "{shown}");
    assert_eq!(site.read("paths"), "/artifacts/static/large/file/large\n");
    site.run(HOST, &format!("TERM=xterm {push} 2>said | cmp - paths"));
    assert!(site.read("said").lines().all(|line| line.starts_with("Uploading: ")));
}

/// Generates a client from `openapi.json`, and has it get these URLs, which are quoted for the shell.
pub(super) fn call_with_a_generated_client(site: &Site, urls: &[String]) {
    let Some(generator) = gossamer_tests::tool::find_python("openapi-python-client") else { return };
    site.run(HOST, concat!("cp ", env!("CARGO_MANIFEST_DIR"), "/fixtures/generated_client.py call.py"));
    site.write("generator.yaml", "post_hooks: []");
    let script = format!(
        "PATH={}:$PATH
        openapi-python-client generate --path openapi.json --config generator.yaml --meta none --output-path generated --fail-on-warning
        python3 call.py {}",
        generator.parent().unwrap().display(),
        urls.join(" ")
    );
    site.run(HOST, &script);
}
