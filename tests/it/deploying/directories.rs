//! Logins with the password of a directory, as the manual sets them up, against real servers.

mod openldap;
mod samba;

use gossamer_tests::process::Process;
use gossamer_tests::site::Site;
use serde_json::{Value, json};

use super::browser::Browser;
use super::console::with_npm;
use super::jobs::plugin;
use super::{LOOPBACK, core, site};
use crate::manual;

const HOST: &str = "host";
const API: &str = "127.0.0.1:5000/api/v1";
const ANN: &str = "ann:Secret-of-ann-1";

/// What the test of real clients needs, besides npm.
const CLIENTS: [&str; 6] = ["podman", "tar", "script", "chromium", "chromedriver", "unshare"];

/// `gossamer` is the administrator's, and `ann` runs it with her login.
const ENV: &str = r#"export LDAPTLS_CACERT=$PWD/ldap-ca.pem
ann() { XDG_CONFIG_HOME=$PWD/ann gossamer "$@"; }
podman() {
  command podman --root "$PWD/root" --runroot "$PWD/run" --tmpdir "$PWD/tmp" --storage-driver vfs \
    --cgroup-manager cgroupfs --events-backend none "$@"
}
export REGISTRY_AUTH_FILE=$PWD/auth.json
push() { podman push -q --tls-verify=false app "127.0.0.1:5000/$1"; }
"#;

/// With the scripts of `fixtures/ldap` and their certificates.
fn directory_site(programs: &[&str]) -> Option<Site> {
    let site = site(&[HOST], programs)?;
    site.name(&[("ldap.example.org", "127.0.0.1".to_owned())]);
    site.write("env", ENV);
    site.write("ldap.secret", "\u{feff}Service secret 1\r\n");
    site.sh(concat!("cp '", env!("CARGO_MANIFEST_DIR"), "'/fixtures/ldap/* .; ./certificates"));
    Some(site)
}

/// The manual's sample for this kind of server.
fn sample(kind: &str) -> String {
    let page = manual::page("operating/ldap");
    let mut samples = page.split("```").filter_map(|block| block.strip_prefix("toml"));
    samples.find(|sample| sample.contains(kind)).unwrap().to_owned() + "ca = 'ldap-ca.pem'\n"
}

/// A new registry in which the group `dev` of the directory develops for the team `shop`.
fn registry(site: &Site, settings: &str) -> Process {
    let core = core(site, HOST, &format!("{LOOPBACK}{settings}"));
    site.sh("gossamer team create shop; gossamer team add shop group/company/dev --role developer");
    core
}

/// The status of a request with these credentials, and the session if there is one.
fn session(site: &Site, credentials: &str) -> (u16, Value) {
    let (status, body) = site.curl(&format!("-u '{credentials}' {API}/session"));
    (status, serde_json::from_str(&body).unwrap())
}

#[track_caller]
fn assert_user(site: &Site, credentials: &str, principal: &str, groups: &[&str]) {
    let (status, session) = session(site, credentials);
    let groups: Vec<_> = groups.iter().map(|group| format!("company/{group}")).collect();
    let found = json!([status, session["principal"], session["groups"]]);
    assert_eq!(found, json!([200, principal, groups]), "{session}");
}

/// ann is in `dev` only through `web`. The two scripts take her out of `web` and put her back, and the last disables her.
fn clients_get_the_role_of_a_nested_group_and_lose_it(site: &Site, [leave, join, disable]: [&str; 3]) {
    let Some(npm) = with_npm() else { return };
    let _npm = plugin(site, "npm", "npm", "");
    site.until_instances(HOST, "npm", 1);
    let [commands] = manual::blocks("operating/ldap");
    let lookup = site.sh(&commands);
    assert!(lookup.contains("group/company/dev\n") && lookup.ends_with("developer in shop"), "{lookup}");

    site.sh("mkdir package; echo a >package/a; tar -cf app.tar package; podman import -q app.tar app
        echo Secret-of-ann-1 | podman login --tls-verify=false -u ann --password-stdin 127.0.0.1:5000
        push shop/app:1");
    site.refuses("push other/app:1", "403");

    let url = "http://127.0.0.1:5000/artifacts/npm/shop/";
    site.write("package/package.json", r#"{"name": "ui", "version": "1.0.0"}"#);
    site.sh(&format!(
        r#"{npm}
        answer() {{ timeout 100 sh -c "until grep -qs $1 terminal; do sleep 0.1; done"; printf '%s\r' "$2"; }}
        {{ answer Username ann; answer Password Secret-of-ann-1; answer Logged ''; }} |
            script -qefc 'npm login --auth-type=legacy --registry {url}' terminal
        npm publish ./package --registry {url}"#
    ));
    let view = format!("{npm}; npm view ui version --registry {url} --prefer-online");
    assert_eq!(site.sh(&view), "1.0.0");

    let browser = Browser::start(site);
    browser.post("/url", &json!({ "url": "http://127.0.0.1:5000/console/" }));
    browser.find("h1", "Log in");
    browser.submit(&[("User", "ann"), ("Password", "Secret-of-ann-1")], "Log in");
    browser.find("a", "ldap/company/ann");
    browser.click("nav/a", "Repositories");
    browser.find("td//a", "shop/app");

    site.sh("echo Secret-of-ann-1 | ann login 127.0.0.1:5000 --user ann --password-file -");
    assert!(!site.read("ann/gossamer/logins.json").contains("Secret-of-ann-1"));
    site.sh("ann access-token create laptop --repositories 'shop/**' >token");
    let tags = "curl -sS --fail-with-body -u any:$(cat token) 127.0.0.1:5000/v2/shop/app/tags/list";

    site.sh(&format!("{tags}; {leave}"));
    site.eventually(&format!("! {tags}"));
    site.refuses("push shop/app:2", "403");
    site.sh(join);
    site.eventually(tags);

    site.sh(disable);
    site.eventually(&format!("! {tags}"));
    site.refuses("ann whoami", "must log in again");
    site.refuses("push shop/app:2", "unauthorized");
    site.refuses(&view, "401");
    site.refuses_with_all("gossamer user lookup ann", &["step `entry`", "is disabled"]);
    browser.script("location.reload()");
    browser.find("h1", "Log in");
}

/// Repeats a wrong password until the script `has_repeated` succeeds. The directory allows three failures.
fn an_old_password_locks_nobody_out(site: &Site, has_repeated: &str) {
    site.eventually(&format!(
        "curl -s --parallel -o 'refusal-#1' -u ann:An-old-secret-1 '{API}/session?request=[1-10]'; {has_repeated}"
    ));
    assert_eq!(session(site, "ann:An-old-secret-1").0, 401);
    assert_eq!(session(site, ANN).0, 200);
}
