//! Single sign-on as the manual sets it up, with a real provider and behind a proxy.

mod keycloak;

use gossamer_tests::process::Process;
use gossamer_tests::site::Site;
use gossamer_tests::tool;
use serde_json::json;

use super::browser::Browser;
use super::jobs::{self, plugin, project, shown_after};
use super::{LOOPBACK, apply, core, plain_proxy, site};
use crate::manual::page;

const HOST: &str = "host";
const URL: &str = "http://registry.example.org";

/// Fills in the provider's two forms.
const BROWSER: &str = r#"#!/bin/sh
rm -f cookies
open() { curl -sSL -b cookies -c cookies -o page -w '%{url_effective}' "$@"; }
open -d prompt=consent "$(open -d prompt=login -d login=ann -d password=any "$(open "$1")")"
"#;

/// The samples grant nothing.
const RULES: &str = r#"rules = [
  { name = "dev", principals = ["group/company/dev"], repositories = ["team/**"], actions = ["pull", "push"] },
  { name = "own", principals = ["oidc/company/*"], repositories = ["users/${user}/**"], actions = ["*"] },
  { name = "support", principals = ["group/company/support"], actions = ["observe"] },
]
"#;

const SIGN_IN: &str = "BROWSER=./browser timeout 60 gossamer login --sso http://registry.example.org";
const WITH_TOKEN: &str = "GOSSAMER_TOKEN_FILE=token gossamer";

/// The provider comes last.
fn start(programs: &[&str], change: impl Fn(String) -> String) -> Option<(Vec<Process>, Site)> {
    let site = site(&[HOST], programs)?;
    let (provider, settings) = provider(&site)?;
    let all = vec![
        core(&site, HOST, &format!("{LOOPBACK}{}", change(settings))),
        plain_proxy(&site, HOST),
        provider,
    ];
    apply(&site, &[], RULES);
    Some((all, site))
}

/// Also returns the manual's settings for it.
pub(super) fn provider(site: &Site) -> Option<(Process, String)> {
    let tools = tool::find_node("oidc-provider")?;
    site.write("provider.mjs", include_str!("../../fixtures/oidc/provider.mjs"));
    site.write("sso.secret", "a+b%c/d:e\r\n");
    site.write("users.json", r#"{"ann": ["dev", "support"]}"#);
    site.write("browser", BROWSER);
    site.run(HOST, &format!("chmod +x browser; ln -s {tools:?}/node_modules; echo a >a"));
    let provider = site.start(
        HOST,
        "provider.log",
        &format!("exec {tools:?}/bin/node provider.mjs {URL}/api/v1/sso/callback"),
    );
    let manual = include_str!("../../../docs/operating/single-sign-on.md")
        .split("```")
        .nth(1)
        .unwrap()
        .strip_prefix("toml")
        .unwrap();
    let settings =
        manual.replace("https://sso.example.org", "http://127.0.0.1:3000").replace("https:", "http:");
    site.until(HOST, "curl -f 127.0.0.1:3000/jwks");
    Some((provider, settings))
}

/// As `ann`, from the console's page for logging in.
pub(super) fn sign_in(browser: &Browser<'_>) {
    browser.click("button", "Sign in with company");
    browser.find("button", "Sign-in");
    browser.script("document.forms[0].login.value = 'ann'; document.forms[0].password.value = 'any'");
    browser.click("button", "Sign-in");
    browser.click("button", "Continue");
}

fn push(repository: &str) -> String {
    format!("oras push --plain-http -u any --password-stdin registry.example.org/{repository}:1 a <token")
}

#[test]
fn sessions_and_tokens_follow_the_provider() {
    let Some((mut all, site)) = start(&["nginx", "oras"], |manual| manual + "recheck_seconds = 1") else {
        return;
    };
    let refuses = |script: &str, cause: &str| {
        let said = site.fails(HOST, script);
        assert!(said.contains(cause), "{script}: {said}");
    };
    site.run(HOST, SIGN_IN);
    let me = site.json(HOST, "gossamer whoami --output json");
    assert_eq!(
        json!([me["principal"], me["groups"]]),
        json!(["oidc/company/ann", ["company/dev", "company/support"]])
    );
    site.run(HOST, "gossamer access-token create laptop --repositories '**' --rights pull,push >token; gossamer mesh members");
    refuses("gossamer gc", "`administer`");
    refuses(&format!("{WITH_TOKEN} mesh members"), "with this access token");
    let mut tail = site.start(HOST, "tail.log", "exec gossamer events tail --since 1h");
    site.run(HOST, &[push("team/app"), push("users/ann/app")].join("\n"));
    refuses(&push("users/bob/app"), "403");
    site.until(HOST, "grep users/ann/app tail.log");

    site.write("slow", "");
    site.until(HOST, "! test -e slow");
    let many: Vec<_> = (0..1000).map(|number| format!("department-{number}")).collect();
    site.write("users.json", json!({ "ann": many }).to_string());
    site.until(HOST, &format!("{WITH_TOKEN} whoami | grep company/department-999"));
    refuses(&push("team/app"), "403");
    assert!(!tail.wait().success());

    let keep_session = format!("jq -r '.cores[\"{URL}\"].token' .config/gossamer/logins.json >session");
    site.write("users.json", "{}");
    site.until(HOST, &format!("{keep_session}; ! gossamer whoami"));
    refuses(&format!("{WITH_TOKEN} whoami"), "must sign in again");
    site.write("users.json", json!({ "ann": many }).to_string());
    site.run(HOST, SIGN_IN);
    refuses("GOSSAMER_TOKEN_FILE=session gossamer whoami", "has ended at the provider");

    all.pop();
    site.until(HOST, "grep 'Cannot ask the provider' host.log");
    site.run(
        HOST,
        "{ GOSSAMER_TOKEN_FILE=admin.token gossamer doctor || true; } | grep provider-unavailable",
    );
    site.run(HOST, &format!("{}; gossamer whoami; {keep_session}; gossamer logout", push("users/ann/app")));
    refuses("GOSSAMER_TOKEN_FILE=session gossamer whoami", "logout");
}

#[test]
fn the_commands_of_the_page_give_a_group_and_a_user_their_roles() {
    let Some((_all, site)) = start(&["nginx"], |manual| manual) else { return };
    let page = page("operating/single-sign-on");
    let commands = Vec::from_iter(page.split('`').filter(|code| code.starts_with("gossamer team add")));
    let team = site.sh(&format!("gossamer team create shop\n{}", commands.join("\n")));
    assert!(team.contains("oidc/company/ann@example.org"), "{team}");
    site.sh(SIGN_IN);
    assert_eq!(site.json(HOST, "gossamer whoami --output json")["roles"], json!({ "shop": "developer" }));
}

#[test]
fn only_the_listed_groups_sign_in_and_leaving_them_ends_sessions_and_tokens() {
    let Some((_all, site)) = start(&["nginx"], |manual| manual + "recheck_seconds = 1\ngroups = ['dev']")
    else {
        return;
    };
    site.run(HOST, &format!("{SIGN_IN}; gossamer access-token create laptop --repositories a >token"));
    site.write("users.json", r#"{"ann": ["support"]}"#);
    site.until(HOST, &format!("! {WITH_TOKEN} whoami"));
    for script in ["gossamer whoami", SIGN_IN] {
        let said = site.fails(HOST, script);
        assert!(said.contains("none of the groups"), "{script}: {said}");
    }
}

#[test]
fn a_user_who_alone_gets_server_errors_is_suspended_until_the_provider_confirms_them() {
    let Some((_all, site)) = start(&["nginx"], |manual| manual + "recheck_seconds = 1") else { return };
    site.write("users.json", r#"{"ann": [], "bob": []}"#);
    site.run(HOST, &format!("{SIGN_IN}; gossamer access-token create laptop --repositories a >token"));
    site.run(HOST, &format!("sed -i s/=ann/=bob/ browser; {SIGN_IN}"));

    site.write("users.json", r#"{"ann": ["broken"], "bob": ["broken"]}"#);
    site.until(HOST, "[ $(grep -c 'Cannot ask the provider.*/ann' host.log) -gt 6 ]");
    site.run(HOST, &format!("{WITH_TOKEN} whoami; gossamer whoami"));
    let doctor = site.fails(HOST, "GOSSAMER_TOKEN_FILE=admin.token gossamer doctor");
    assert!(doctor.contains("for 2 of its users") && doctor.contains("server_error: oops"), "{doctor}");

    site.write("users.json", r#"{"ann": ["broken"], "bob": []}"#);
    site.until(HOST, &format!("! {WITH_TOKEN} whoami"));
    site.run(HOST, "gossamer whoami");
    site.write("users.json", r#"{"ann": [], "bob": []}"#);
    site.until(HOST, &format!("{WITH_TOKEN} whoami"));
}

#[test]
fn the_console_signs_in_as_a_public_client_and_manages_tokens() {
    let public = |manual: String| {
        manual
            .replace("id = \"gossamer", "id = \"public")
            .replace("client_secret", "#")
            .replace(", \"offline_access\"", "")
    };
    let Some((_all, site)) = start(&["nginx", "oras", "chromium", "chromedriver", "unshare"], public) else {
        return;
    };
    let browser = Browser::start(&site);
    browser.post("/url", &json!({ "url": format!("{URL}/api/v1/sso/callback?code=theirs&state=theirs") }));
    browser.find("div", "This sign-in did not begin in this tab");
    browser.post("/url", &json!({ "url": format!("{URL}/console/?#/tokens") }));
    sign_in(&browser);
    browser.find("p", "There is no token yet");
    browser.press("laptop\tteam/**\tpull, push\n");
    browser.shows("tokens", "td", "laptop");
    site.write("token", browser.script("return document.querySelector('pre').textContent").as_str().unwrap());
    site.run(HOST, &push("team/app"));
    browser.confirm("Revoke");
    browser.find("p", "There is no token yet");
    site.fails(HOST, &push("team/app"));
    browser.click("a", "Mesh");
    browser.find("td", "core");
    site.write("session", browser.script("return localStorage['gossamer-token:/']").as_str().unwrap());
    browser.click("button", "Log out");
    browser.shows("sso", "h1", "Log in");
    assert!(site.fails(HOST, "GOSSAMER_TOKEN_FILE=session gossamer whoami").contains("logout"));
}

#[test]
fn a_pasted_address_signs_in_and_a_refusal_by_require_ends_what_the_user_has() {
    let strict = |manual: String| {
        manual
            .replace("groups_claim", "require.employed = true\ngroups_claim")
            .replace(", \"offline_access\"", "")
            + "parameters = { login_hint = 'a&b' }"
    };
    let Some((_all, site)) = start(&["nginx", "script"], strict) else { return };
    // As on another machine, this browser reaches the provider and the proxy, and not the terminal's port.
    let elsewhere = "curl --connect-to :3000::3000 --connect-to :80::80 --connect-to :::1";
    site.write("remote", BROWSER.replace("curl", elsewhere));
    site.run(
        HOST,
        &format!(
            r"{{ timeout 60 sh -c 'until grep -qs Paste terminal; do sleep 0.1; done'; sh remote $(grep -o 'http://127.0.0.1:3000[!-~]*' terminal) || echo; }} |
            BROWSER=true timeout 60 script -qefc 'gossamer login --sso {URL}' terminal
            grep -F login_hint=a%26b terminal; gossamer access-token create laptop --repositories a >token"
        ),
    );
    site.write("users.json", r#"{"ann": ["former"]}"#);
    site.run(HOST, &format!("{WITH_TOKEN} whoami"));
    assert!(site.fails(HOST, SIGN_IN).contains("of ann is not what `require`"));
    for program in ["gossamer", WITH_TOKEN] {
        assert!(site.fails(HOST, &format!("{program} whoami")).contains("must sign in again"));
    }
}

#[test]
fn jobs_follow_the_provider_within_the_scope_of_the_token_that_deployed_them() {
    let Some((_all, site)) = start(&["nginx"], |manual| manual + "recheck_seconds = 1") else { return };
    site.sh(
        "gossamer rule set jobs --principals 'oidc/**' --repositories 'artifacts/jobs/**' --rights deploy",
    );
    project(&site, &[("show", json!({ "on": { "repositories": ["team/*", "users/**"] } }), "true")]);
    let _jobs = plugin(&site, "jobs", "one", "");
    site.sh(&format!(
        "{SIGN_IN}
        gossamer access-token create ci --repositories 'artifacts/jobs/**,team/in*,users/**' --rights deploy >token
        {WITH_TOKEN} job deploy demo"
    ));
    assert_eq!(shown_after(&site, &["team/outside", "team/inside"]), ["team/inside"]);

    site.write("users.json", "{}");
    site.eventually(
        "GOSSAMER_TOKEN_FILE=admin.token gossamer job status | grep 'pushes wait.*ann must sign in again'",
    );
    site.sh(&[jobs::push(&site, "team/inner", 1), jobs::push(&site, "users/ann/held", 1)].join("\n"));
    site.write("users.json", r#"{"ann": []}"#);
    site.sh(SIGN_IN);
    assert_eq!(shown_after(&site, &["users/ann/last"]), ["team/inside", "users/ann/held", "users/ann/last"]);
}
