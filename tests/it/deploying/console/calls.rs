//! The calls that the console makes for groups, downloads and webhooks, and the types that it is checked against.

use gossamer_test_stores::packages::{npm_publish, npm_tarball};
use gossamer_tests::process::Process;
use gossamer_tests::site::Site;
use serde_json::json;

use super::HOST;
use crate::deploying::jobs::plugin;
use crate::deploying::{CURL, LOOPBACK, core, site};

const TYPES: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../crates/core/server-http/console/types/openapi.d.ts");

const API: &str = "127.0.0.1:5000/api/v1";

/// A new registry with the team `shop`, whose owner is olga and whose developer is dev.
pub(super) fn with_a_team(site: &Site, plugins: &[&str]) -> Vec<Process> {
    let mut processes = vec![core(site, HOST, LOOPBACK)];
    for name in plugins {
        processes.push(plugin(site, name, name, ""));
        site.until_instances(HOST, name, 1);
    }
    for user in ["olga", "dev", "eve"] {
        let account = json!({ "password": "a-long-password" });
        site.sh(&format!("{CURL} -X PUT --json '{account}' {API}/users/{user}"));
    }
    site.sh("gossamer team create shop
        gossamer team add shop user/olga --role owner; gossamer team add shop user/dev --role developer");
    processes
}

pub(super) fn publish(site: &Site, repository: &str, (name, version): (&str, &str), description: &str) {
    let mut document = npm_publish(name, version, &npm_tarball(name, version, ""));
    document["versions"][version]["description"] = description.into();
    site.write("publish.json", document.to_string());
    site.sh(&format!("{CURL} -X PUT --json @publish.json 127.0.0.1:5000/artifacts/npm/{repository}/{name}"));
}

/// What jq makes of an answer to this user.
fn read(site: &Site, user: &str, call: &str, filter: &str) -> String {
    site.sh(&format!(
        "curl -sS --fail-with-body -u {user}:a-long-password '{API}/{call}' | jq -r '{filter}' | xargs"
    ))
}

/// What `gossamer ls` lists for this user, each name with the member that stores it.
fn ls(site: &Site, user: &str, words: &str) -> String {
    let row = r#"(.entries // .repositories)[] | "\(.name):\(.member // .repository)""#;
    site.sh(&format!("GOSSAMER_TOKEN={user}:a-long-password gossamer ls {words} --output json >listed.json"));
    site.sh(&format!("jq -r '{row}' listed.json | xargs")).replace("artifacts/npm/", "")
}

fn push_image(site: &Site, reference: &str) {
    site.write("index.json", r#"{"schemaVersion":2,"manifests":[]}"#);
    let media_type = "Content-Type: application/vnd.oci.image.index.v1+json";
    site.sh(&format!("{CURL} -H '{media_type}' -T index.json 127.0.0.1:5000/v2/{reference}"));
}

#[test]
fn the_types_of_the_console_are_those_of_the_api() {
    let Some(tools) = gossamer_tests::tool::find_node("openapi-typescript") else { return };
    let Some(site) = site(&[HOST], &[]) else { return };
    site.write("openapi.json", gossamer_server::api::openapi().to_string());
    site.sh(&format!(
        "PATH={tools}/bin:{tools}/node_modules/.bin:$PATH
        openapi-typescript openapi.json --root-types --root-types-no-schema-prefix --default-non-nullable false -o types.d.ts",
        tools = tools.display()
    ));
    if std::env::var_os("GOSSAMER_RECORD").is_some() {
        std::fs::write(TYPES, site.read("types.d.ts")).unwrap();
    }
    let is_current = std::fs::read_to_string(TYPES).unwrap() == site.read("types.d.ts");
    assert!(is_current, "{TYPES} is out of date: run this test with GOSSAMER_RECORD=1");
}

#[test]
fn a_group_and_its_members_lead_to_each_other_within_the_rights() {
    let Some(site) = site(&[HOST], &[]) else { return };
    let _mesh = with_a_team(&site, &["npm"]);
    publish(&site, "shop", ("ui", "1.0.0"), "Buttons (accessible) for checkouts");
    publish(&site, "shop", ("ui", "2.0.0"), "Buttons for tills");
    publish(&site, "shop-vendor", ("pay", "1.0.0"), "A client for buttons");
    publish(&site, "shop-vendor", ("other", "1.0.0"), "");
    publish(&site, "secret", ("hidden", "1.0.0"), "Secret buttons");
    site.sh("gossamer repo set npm/shop-inner --include 'npm/shop-vendor=P*,ui'
        gossamer repo set npm/shop-all --include npm/shop --include npm/shop-inner
        gossamer repo set npm/wide --include npm/shop-all --include npm/shop --include npm/secret --readers authenticated");

    let members = "content/entries?repository=artifacts/npm/wide&view=packages&members=true&sort=name";
    let packages = r#".entries[] | "\(.name)@\(.version):\(.member)""#;
    assert_eq!(
        read(&site, "dev", members, packages),
        "pay@1.0.0:artifacts/npm/shop-vendor ui@2.0.0:artifacts/npm/shop"
    );
    assert_eq!(read(&site, "eve", members, packages), "");
    assert_eq!(ls(&site, "dev", "npm/wide"), "pay:shop-vendor ui:shop");
    assert_eq!(ls(&site, "dev", "npm/wide ui"), "2.0.0:shop 1.0.0:shop");
    assert!(ls(&site, "dev", "npm/wide ui@1.0.0").ends_with(".tgz:shop"));
    assert_eq!(ls(&site, "eve", "npm/wide"), "");
    let versions = |user, package: &str| read(&site, user, &format!("{members}&package={package}"), ".total");
    assert_eq!([versions("dev", "other"), versions("dev", "hidden"), versions("eve", "ui")], ["0", "0", "0"]);
    // A member that is reached in two ways counts once.
    let bytes = |call: &str| read(&site, "dev", call, r#".entries[] | select(.name == "ui").bytes"#);
    assert_eq!(bytes(members), bytes("content/entries?repository=artifacts/npm/shop&view=packages"));
    let groups = |package: &str| {
        let call = format!("content/groups?repository=artifacts/npm/shop-vendor&package={package}");
        read(&site, "dev", &call, ".groups[].repository[14:]")
    };
    assert_eq!([groups("pay"), groups("other")], ["shop-all shop-inner wide", ""]);
    assert_eq!(
        site.curl(&format!("-u eve:a-long-password {API}/content/groups?repository=artifacts/npm/shop")).0,
        403
    );

    push_image(&site, "shop/web/manifests/1");
    push_image(&site, "elsewhere/web/manifests/1");
    site.sh("gossamer repo set all --include shop; gossamer rule set all --principals user/dev --repositories 'all/**' --rights pull");
    assert_eq!(read(&site, "olga", "content/repositories?group=all", ".repositories | length"), "0");
    let listed = |query: &str| {
        let row = r#".repositories[] | "\(.name_in_group // .repository):\(.source):\(.team)""#;
        read(&site, "dev", &format!("content/repositories?sort=name&{query}"), row).replace("artifacts/", "")
    };
    assert_eq!(
        listed("team=shop&source=own"),
        "npm/shop:own:shop npm/shop-vendor:own:shop shop/web:own:shop"
    );
    assert_eq!(listed("source=group&filter=wide"), "npm/wide:group:null");
    assert_eq!(listed("group=all"), "all/web:own:shop");
    assert_eq!(listed("prefixes=true&source=group&filter=OCI"), "all:group:null");
    assert_eq!(
        read(&site, "dev", "content/groups?repository=shop/web", ".groups[].name_in_group"),
        "all/web"
    );
    assert_eq!([ls(&site, "dev", "all"), ls(&site, "dev", "all/web")], ["all/web:shop/web", "1:shop/web"]);
    site.sh("gossamer rule set eve --principals user/eve --repositories 'all/**' --rights pull");
    let told = |user| read(&site, user, "content/name?repository=all/web", ".group, .member");
    assert_eq!([told("dev"), told("eve"), told("olga")], ["all shop/web", "all null", "null null"]);

    let found = |words: &str| read(&site, "dev", &format!("search?words={words}"), ".matches[].name");
    assert_eq!(
        [found("buttons"), found("accessible"), found("uttons"), found("secret")],
        ["ui pay", "ui", "", ""]
    );
    assert_eq!(read(&site, "olga", "session", ".roles.shop, .may_configure"), "owner true");
    assert_eq!(read(&site, "dev", "session", ".roles.shop, .may_configure"), "developer false");

    site.sh("gossamer repo set npm/shop-all --assign npm/shop=ui --assign npm/shop-inner=ui
        gossamer repo set npm/wide --assign npm/shop-all=ui");
    publish(&site, "shop-vendor", ("ui", "0.1.0"), "");
    assert_eq!(
        read(&site, "dev", members, r#".entries[] | select(.name == "ui").member[14:]"#),
        "shop shop-vendor"
    );
}

#[test]
fn a_link_is_good_for_one_file_and_ends_with_the_rights_and_the_session() {
    let Some(site) = site(&[HOST], &[]) else { return };
    let _mesh = with_a_team(&site, &["npm"]);
    publish(&site, "shop", ("ui", "1.0.0"), "");
    publish(&site, "shop", ("ui", "2.0.0"), "");
    let digest = |version| gossamer_oci::Digest::sha256(&npm_tarball("ui", version, "")).to_string();
    site.sh(&format!("curl -fsS -u dev:a-long-password -X POST {API}/session | jq -r .token >session"));
    let session = "-H \"Authorization: Bearer $(cat session)\"";
    let ask = |version| {
        let file = json!({ "stored": "artifacts/npm/shop/files", "digest": digest(version), "name": "ui/-/ü \"1\".tgz" });
        site.curl(&format!("{session} --json '{file}' {API}/content/links"))
    };
    let link = |version| {
        let answer: serde_json::Value = serde_json::from_str(&ask(version).1).unwrap();
        assert_eq!(answer["seconds"], 60);
        format!("127.0.0.1:5000/{}", answer["path"].as_str().unwrap())
    };
    let status = |url: &str| site.sh(&format!("curl -sS -D head -o file -w '%{{http_code}}' '{url}'"));

    let (first, second) = (link("1.0.0"), link("2.0.0"));
    assert_eq!(status(&first), "200");
    assert_eq!(std::fs::read(site.path("file")).unwrap(), npm_tarball("ui", "1.0.0", ""));
    assert!(site.read("head").contains("attachment; filename*=UTF-8''%C3%BC%20%221%22.tgz"));
    let (without_token, token) = first.split_once("&token=").unwrap();
    assert_eq!(status(without_token), "401");
    assert_eq!(status(&first.replace(&digest("1.0.0"), &digest("2.0.0"))), "403");
    assert_eq!(site.curl(&format!("-H 'Authorization: Bearer {token}' {API}/session")).0, 401);
    assert_eq!(status(&format!("{without_token}&token={}", site.read("session").trim())), "403");
    assert!(!site.read("host.log").contains(token));

    site.sh("gossamer block add npm ui@1.0.0 --reason 'it leaks'");
    assert_eq!(status(&first), "403");
    assert!(ask("1.0.0").1.contains("it leaks"));
    site.eventually(&format!("{CURL} '{API}/activity?team=shop&action=refuse' | grep user/dev"));
    site.sh("gossamer team remove shop user/dev");
    assert_eq!(status(&second), "403");
    site.sh("gossamer team add shop user/dev --role reader");
    assert_eq!(status(&second), "200");
    site.sh(&format!("curl -fsS {session} -X DELETE {API}/session"));
    assert_eq!(status(&second), "403");
}

#[test]
fn an_owner_sees_the_deliveries_of_a_webhook_and_sends_one_again() {
    let Some(site) = site(&[HOST], &["nginx"]) else { return };
    let _mesh = with_a_team(&site, &[]);
    let answers = "location /old { return 422 'unknown field'; } location /new { return 202 'queued'; }";
    let _receiver = site.nginx(HOST, &format!("server {{ listen 8000; {answers} }}"));
    site.sh("gossamer webhook set shop/ci --url http://127.0.0.1:8000/old --unsigned --allow 127.0.0.1");
    push_image(&site, "elsewhere/web/manifests/1");
    push_image(&site, "shop/web/manifests/1");
    let url = format!("{API}/webhook-deliveries/shop/ci");
    let until = |row: &str| {
        let rows = r#"[.deliveries[] | "\(.repository) \(.subject) \(.outcome) \(.status) \(.answer)"]"#;
        site.eventually(&format!(
            "curl -fsS -u olga:a-long-password {url} | tee deliveries.json | jq -e '{rows} == [\"{row}\"]'"
        ));
    };
    until("shop/web 1 given_up 422 unknown field");
    let sequence: u64 = site.sh("jq .deliveries[0].sequence deliveries.json").parse().unwrap();
    let again = |user: &str, sequence: u64| {
        site.curl(&format!("-u {user}:a-long-password --json '{}' {url}", json!({ "sequence": sequence }))).0
    };

    site.sh("gossamer webhook set shop/ci --url http://127.0.0.1:8000/new");
    assert_eq!(again("olga", sequence), 200);
    until("shop/web 1 delivered 202 queued");
    let time = site.sh("jq .deliveries[0].time_ms deliveries.json");
    assert_eq!(again("olga", sequence), 200);
    site.eventually(&format!("{CURL} {url} | jq -e '.deliveries[0].time_ms > {time}'"));

    // The event before it is of no repository of the team.
    assert_eq!(again("olga", sequence - 1), 404);
    // Only owners learn that the webhook exists.
    assert_eq!(again("dev", sequence), 404);
    assert_eq!(site.curl(&format!("-u dev:a-long-password {url}")).0, 404);
}

#[test]
fn a_new_team_owns_the_same_by_the_command_and_by_the_api() {
    let Some(site) = site(&[HOST], &[]) else { return };
    let _mesh = with_a_team(&site, &[]);
    site.sh(&format!(
        "{CURL} -X PUT --json {{}} {API}/teams/web; gossamer team create pay --own 'artifacts/*/pay-eu'"
    ));
    let owned = |team: &str| site.sh(&format!("{CURL} {API}/teams/{team} | jq -r '.repositories[]' | xargs"));
    assert_eq!(owned("shop"), "shop/** artifacts/*/shop/** artifacts/*/shop-*/**");
    assert_eq!(owned("web"), owned("shop").replace("shop", "web"));
    assert_eq!(owned("pay"), owned("shop").replace("shop", "pay"));

    site.refuses("gossamer team create shop-eu", "artifacts/*/shop-eu/** and artifacts/*/shop-*/**");
    site.sh("gossamer team set shop --own web-shop --disown '*/shop-*'; gossamer team create shop-eu");
    // As a file without patterns is applied.
    site.sh(&format!("{CURL} -X PUT --json {{}} {API}/teams/shop"));
    assert_eq!(owned("shop"), "shop/** artifacts/*/shop/**");
}
