//! The web console in Chromium, and the API that it reads, on a private core.

mod actions;
mod artifact;
mod calls;
mod lists;
mod manual;
mod packages;
mod search;
mod shell;
mod teams;
mod working;

pub(super) use working::with_npm;

use gossamer_tests::process::Process;
use gossamer_tests::site::Site;
use serde_json::{Value, json};

use super::browser::Browser;
use super::{CURL, LOOPBACK, apply, core, plain_proxy, site};

const HOST: &str = "host";

/// Would run a script wherever it became markup.
const HOSTILE: &str = "<img src=x onerror=document.title='run'>";

const RULES: &str = "rules = [
    { name = 'all', principals = ['user/ops'], repositories = ['**'], actions = ['*', 'administer'] },
    { name = 'docs', principals = ['user/bob'], repositories = ['artifacts/static/docs/**'], actions = ['pull'] },
]";

const WEBHOOK: &str = "gossamer webhook set ci --url http://127.0.0.1:8000/ --secret-file admin.token --allow 127.0.0.1 \
                       --repositories 'team/*' --attempts-max 1";

/// A core with files, an artifact with a referrer, two versions of a plugin, dead letters, and a job that has run.
fn populate(site: &Site) -> Vec<Process> {
    let mut all = vec![
        site.start(HOST, "hook.log", "exec python3 -m http.server -b 127.0.0.1 8000"),
        core(site, HOST, LOOPBACK),
    ];
    apply(site, &["ops", "bob"], RULES);
    site.sh(WEBHOOK);
    let mut join = |name: &str, plugin: &str, command: &str, count| {
        site.run(HOST, &format!("gossamer token create --plugin {plugin} --media-types '*' >{name}.token"));
        all.push(site.start(
            HOST,
            &format!("{name}.log"),
            &format!("exec gossamer {command} --data {name} --join-file {name}.token"),
        ));
        site.until_instances(HOST, plugin, count);
    };
    for (name, plugin, count) in
        [("a", "static", 1), ("b", "static", 2), ("c", "yum", 1), ("d", "pypi", 1), ("e", "jobs", 1)]
    {
        join(name, plugin, &format!("plugin run {plugin}"), count);
    }
    for version in [1, 2] {
        let command = ["sh", "-c", "exec python3 -m http.server -b 127.0.0.1 $PORT"];
        site.write(
            "notes.json",
            json!({ "name": "notes", "command": command, "mesh": { "version": format!("{version}.0.0") } })
                .to_string(),
        );
        join(&format!("notes{version}"), "notes", "sidecar --manifest notes.json", version);
        site.until(HOST, "gossamer policy pin notes 1.0.0");
    }
    site.write(format!("files/{HOSTILE}"), "a");
    site.write("files/hello.txt", "hello");
    site.write("demo/optimus.yaml", "project: { name: demo }");
    site.write(
        "demo/optimus-plugin-echo.yaml",
        json!({ "name": "echo", "plugintype": "task", "manifest": { "command": ["echo", HOSTILE] } })
            .to_string(),
    );
    site.write("demo/greet/job.yaml", "{ version: 1, name: greet, owner: team, task: { name: echo }, schedule: { start_date: 2021-05-25, interval: '@yearly' } }");
    site.run(HOST, "gossamer push static --repo docs files; gossamer job deploy demo; gossamer job logs greet --follow
        o() { oras \"$@\" --plain-http -u admin --password-stdin <admin.token; }
        o push 127.0.0.1:5000/team/app:1 files/hello.txt; o attach --artifact-type application/spdx+json 127.0.0.1:5000/team/app:1 notes.json");
    site.until(HOST, "gossamer events dead list --output json | jq -ne 'input | .letters | length == 2'");
    all
}

fn as_a_user(browser: &Browser<'_>) {
    browser.post("/url", &json!({ "url": "http://registry.example.org/" }));
    browser.shows("login", "h1", "Log in");
    browser.press("bob\ta-long-passwor\n");
    browser.find("div", "these credentials are not valid");
    browser.press("d\n");
    let page = browser.shows("user", "a", "static/docs");
    assert!(!page.contains("team/app") && !page.contains("Doctor"), "{page}");
    assert_eq!(
        browser.script(
            "return document.cookie + JSON.stringify([sessionStorage, localStorage]).includes('password')"
        ),
        "false"
    );
    browser.click("a", "static/docs");
    browser.shows("files", "a", HOSTILE);
    browser.click("a", "hello.txt");
    browser.find("dt", "Admission");
    let command = browser.script("return document.querySelector('.commands > .command pre').innerText");
    browser.site.write(".netrc", "machine registry.example.org login bob password a-long-password");
    assert_eq!(browser.site.run(HOST, &format!("{}; cat hello.txt", command.as_str().unwrap())), "hello");
    browser.script("location.hash = '#/mesh'");
    browser.find("div", "user/bob lacks the right `administer`");
    browser.click("button", "Log out");
    browser.find("h1", "Log in");
}

fn as_an_operator(browser: &Browser<'_>) {
    browser.press("ops\ta-long-password\n");
    browser.shows("mesh", "td", "plugin/notes");
    assert_eq!(browser.script("return document.querySelectorAll('circle').length"), 8);
    browser.click("a", "Repositories");
    browser.shows("repositories", "a", "team/app");
    browser.press("nothing such");
    browser.shows("nothing", "p", "Nothing that you may pull");
    browser.script("location.hash = '#/repositories/team/app'");
    assert!(
        browser
            .shows("referrers", "span", "SBOM")
            .contains("oras pull --keep-old-files --plain-http registry.example.org/team/app:1")
    );
    for (page, tag, text) in [
        ("Routes", "code", "application/vnd.ciq.static"),
        ("Certificates", "h2", "This core has the root key"),
        ("Doctor", "p", "Asked 8 nodes"),
    ] {
        browser.click("a", page);
        browser.shows(&page.to_lowercase(), tag, text);
    }
    browser.click("a", "Try a request");
    browser.find("p", "The request is decided");
    browser.press("/artifacts/static/docs/file/hello.txt\n");
    let page = browser.shows("route", "strong", "blob");
    assert!(
        page.contains("The route that matched") && page.contains("/{repository+}/file/{name+}"),
        "{page}"
    );
    browser.click("a", "Try a request");
    browser.find("p", "The request is decided");
    browser.press("/artifacts/static/docs/\n");
    let page = browser.shows("try", "strong", "forward");
    assert!(page.contains("\"found\": false,\n") && page.contains("✓\n"), "{page}");
    browser.click("a", "Decisions");
    browser.shows("decisions", "h1", "Decisions");
    browser.click("a", "PUT /artifacts/static/docs/file/hello.txt");
    browser.shows("decision", "li", "Instance");
}

fn changing_things(browser: &Browser<'_>) {
    browser.click("a", "Rollouts");
    browser.shows("rollouts", "div", "pinned to 1.0.0");
    browser.click("a", "notes");
    browser.find("code", "/{repository}/{rest*}");
    browser.confirm("Canary");
    browser.shows("rollout", "div", "canary 2.0.0 for 10 %");
    for (button, active) in [("Promote", "2.0.0"), ("Roll back", "1.0.0")] {
        browser.confirm(button);
        browser.site.until(HOST, &format!("gossamer policy show notes | grep 'active {active}'"));
        browser.find("div", &format!("pinned to {active}"));
    }
    browser.click("a", "Events");
    let page = browser.shows("events", "td", "sink:ci");
    assert!(page.contains("Who gets what") && page.contains("application/vnd.ciq.static"), "{page}");
    assert!(page.contains("Newest events"), "{page}");
    // The first such link is that of a dead letter.
    browser.script("location.hash = document.querySelector(`a[href^='#/events/']`).hash");
    let page = browser.shows("event", "span", "not handled");
    assert!(page.contains("sink:ci") && page.contains("parked"), "{page}");
    browser.click("a", "Events");
    browser.confirm("Redrive all");
    browser.site.until(HOST, "[ $(grep -c POST hook.log) -ge 6 ]");
    browser.click("a", "Jobs");
    browser.click("a", "demo");
    browser.shows("jobs", "span", "success");
    browser.click("a", "greet.20");
    let page = browser.shows("run", "pre", "--- 20");
    assert!(page.contains(&format!("attempt 1 of 1\n{HOSTILE}")) && page.contains("exited with 0"), "{page}");
    assert!(!page.contains("Replay"), "ops may not deploy");
    let rights =
        "127.0.0.1:5000/api/v1/content/repository?repository=artifacts/jobs/demo | jq -r '.rights[-1]'";
    assert_eq!(browser.site.run(HOST, &format!("{CURL} {rights}")).trim(), "deploy");
    browser.site.run(HOST, "jq -Re 'fromjson? | select(.target == \"audit\" and .principal == \"user/ops\") | .change' host.log | grep promote");
}

#[test]
fn the_console_shows_users_their_repositories_and_lets_operators_run_the_mesh() {
    let Some(site) = site(&[HOST], &["chromium", "chromedriver", "python3", "oras", "unshare", "nginx"])
    else {
        return;
    };
    let _mesh = populate(&site);
    let _proxy = plain_proxy(&site, HOST);
    let browser = Browser::start(&site);
    as_a_user(&browser);
    as_an_operator(&browser);
    artifact::check(&browser);
    changing_things(&browser);
    shell::check(&browser);
    let faults = browser.post("/se/log", &json!({ "type": "browser" }));
    assert!(
        faults
            .as_array()
            .unwrap()
            .iter()
            .all(|fault| fault["source"] == "network" && fault.to_string().contains("status of 40")),
        "{faults}"
    );
}

#[test]
fn a_page_of_another_site_changes_nothing_in_dev() {
    let Some(site) = site(&[HOST], &["chromium", "chromedriver", "python3", "unshare"]) else { return };
    site.name(&[("evil.example", "127.0.0.1".to_owned())]);
    let _dev = site.start(
        HOST,
        "dev.log",
        "exec unshare --pid --fork --mount-proc --kill-child gossamer dev --instances 1",
    );
    let _evil = site.start(HOST, "evil.log", "exec python3 -m http.server -b 127.0.0.1 8000");
    site.until_instances(HOST, "static", 1);
    site.until(HOST, "curl -f 127.0.0.1:8000");
    let (browser, forge) =
        (Browser::start(&site), "{ method: 'POST', mode: 'no-cors', body: '{\"core\": true}' }");
    for (page, target) in [
        ("evil.example:8000/", "http://127.0.0.1:5000"),
        ("evil.example:5000/livez", ""),
        ("127.0.0.1:8000/", "http://127.0.0.1:5000"),
    ] {
        browser.post("/url", &json!({ "url": format!("http://{page}") }));
        browser.script(&format!(
            "return fetch('{target}/api/v1/tokens', {forge}).then(answer => answer.status)"
        ));
    }
    assert_eq!(site.json(HOST, "gossamer token list --output json")["tokens"], json!([]));
    browser.post("/url", &json!({ "url": "http://localhost:5000" }));
    browser.shows("empty", "p", "There is no repository yet");
    assert_eq!(
        browser.script(&format!("return fetch('/api/v1/tokens', {forge}).then(answer => answer.status)")),
        201
    );
}

fn names_every_route(site: &Site, document: &Value) {
    let core = format!("{}/../crates/core", super::CONFIG);
    let in_routers = |pattern: &str| {
        site.run(HOST, &format!("grep -rhoP '{pattern}' {core}/server-http/src/http || true"))
    };
    let table = std::fs::read_to_string(format!("{core}/server-api/src/api/calls/table.rs")).unwrap();
    let path_of = |call: &str| {
        let line = table.lines().find(|line| line.trim_start().starts_with(&format!("{call}: ")))?;
        Some(format!("/api/v1/{}", line.split('"').nth(1).unwrap()))
    };
    // Other crates have a module `calls` too, with names that the table lacks.
    let mut routes: Vec<_> = in_routers(r"\bcalls::\K[A-Z_]+\b").lines().filter_map(path_of).collect();
    routes.extend(in_routers(r#"\.route\("\K/api/v1/[^"]+"#).lines().map(str::to_owned));
    routes.iter_mut().for_each(|route| route.retain(|letter| letter != '*'));
    // One loop adds these.
    for kind in ["users", "teams", "rules", "repository-settings", "webhooks", "guards", "plugin-settings"] {
        routes.extend([format!("/api/v1/{kind}"), format!("/api/v1/{kind}/{{name}}")]);
    }
    routes.sort();
    routes.dedup();
    assert!(
        routes.len() == document["paths"].as_object().unwrap().len()
            && routes.iter().all(|route| document["paths"].get(route).is_some()),
        "{routes:?}"
    );
}

#[test]
fn the_openapi_document_is_valid_and_the_answers_keep_to_it() {
    let Some(site) = site(&[HOST], &["openapi-spec-validator", "python3", "oras", "script"]) else { return };
    let _mesh = populate(&site);
    site.run(
        HOST,
        "curl -f 127.0.0.1:5000/api/v1/openapi.json >openapi.json; openapi-spec-validator openapi.json",
    );
    site.run(
        HOST,
        "gossamer team create team --quota 1GiB; gossamer team add team user/ops --role owner
        gossamer rule set ops --principals user/ops --rights observe; gossamer repo keep team/app 5
        gossamer webhook set team/app --url http://127.0.0.1:8000 --unsigned --allow 127.0.0.1 --repositories team/idle",
    );
    site.run(HOST, &format!("{CURL} -X PUT --json {{}} 127.0.0.1:5000/api/v1/plugin-settings/nuget"));
    let document: Value = serde_json::from_str(&site.read("openapi.json")).unwrap();
    let decision =
        site.json(HOST, &format!("{CURL} 127.0.0.1:5000/api/v1/decisions"))["decisions"][0]["id"].clone();
    let (mut answers, mut schemas) = (Vec::new(), Vec::new());
    let mut urls = Vec::new();
    for (path, methods) in document["paths"].as_object().unwrap() {
        let url = path
            .replace("users/{name}", "users/ops")
            .replace("rules/{name}", "rules/ops")
            .replace("teams/{name}", "teams/team")
            .replace("plugin-settings/{name}", "plugin-settings/nuget")
            .replace("plugin-logs/{name}", "plugin-logs/nuget")
            .replace("{name}", "team/app")
            .replace("{plugin}", "notes")
            .replace("{sequence}", "1")
            .replace("{id}", decision.as_str().unwrap());
        let url = url
            .replace("content/repository", "content/repository?repository=artifacts/static/docs")
            .replace("content/name", "content/name?repository=static/docs")
            .replace("content/entries", "'content/entries?repository=team/app&view=tags'")
            .replace("lookup-user", "lookup-user?name=ops")
            .replace("v1/search", "v1/search?words=hello")
            .replace("content/artifact", "'content/artifact?stored=team/app&tag=1'")
            .replace("content/groups", "content/groups?repository=team/app")
            .replace("last-sync", "last-sync?repository=team/app")
            .replace("covering-guards", "covering-guards?repository=team/app")
            .replace("deletions", "deletions?repository=team/app")
            .replace("guard-warnings", "guard-warnings?name=team/app")
            .replace("diff", "diff?to=2.0.0")
            .replace("explain", "'explain?url=/artifacts/static/docs/file/x&why_not=yum'");
        if let Some(schema) = methods["get"]["responses"]["200"]["content"].get("application/json") {
            answers.push(site.json(HOST, &format!("{CURL} 127.0.0.1:5000{url}")));
            schemas.push(schema["schema"].clone());
            urls.push(url);
        }
    }
    site.write("answers.json", json!(answers).to_string());
    site.write(
        "schema.json",
        json!({ "prefixItems": schemas, "components": document["components"] }).to_string(),
    );
    site.run(HOST, "$(dirname $(command -v openapi-spec-validator))/jsonschema -i answers.json schema.json");
    shell::call_with_a_generated_client(&site, &urls);
    shell::only_a_terminal_gets_a_bar(&site);
    names_every_route(&site, &document);

    // A session is as strong as its password, and ends with it.
    let session = "curl -fsS -H \"Authorization: Bearer $(cat session)\" 127.0.0.1:5000/api/v1";
    site.run(HOST, &format!("curl -f -u ops:a-long-password -X POST 127.0.0.1:5000/api/v1/session | jq -r .token >session; {session}/members"));
    site.run(HOST, "gossamer user delete ops");
    site.until(HOST, &format!("! {session}/members"));
    for refused in [
        "-X POST 127.0.0.1:5000/api/v1/session",
        "127.0.0.1:5000/api/v1/browse",
        "-u bob:a-long-password 127.0.0.1:5000/api/v1/browse/team/app",
    ] {
        assert!(site.fails(HOST, &format!("curl -fsS {refused}")).contains("error: 40"), "{refused}");
    }
}
