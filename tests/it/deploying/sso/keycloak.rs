//! The manual's sample for Keycloak, with the real server.

use serde_json::{Value, json};

use super::{HOST, SIGN_IN, URL, WITH_TOKEN};
use crate::deploying::{LOOPBACK, core, plain_proxy, site};

const KEYCLOAK: &str = "http://127.0.0.1:8080";

/// Fills in the form as the user `$WHO`.
const BROWSER: &str = r#"#!/bin/sh
rm -f cookies
open() { curl -sSL -b cookies -c cookies -o page "$@"; }
action() { grep -o 'action="[^"]*"' page | head -1 | cut -d'"' -f2 | sed 's/&amp;/\&/g; s|^/|http://127.0.0.1:8080/|'; }
open "$1"
open -d "username=$WHO" -d password=secret "$(action)"
"#;

fn user(name: &str, roles: &[&str]) -> Value {
    json!({
        "id": name, "username": name, "enabled": true, "email": format!("{name}@example.org"), "firstName": name,
        "lastName": name, "credentials": [{ "type": "password", "value": "secret" }], "realmRoles": roles,
        "groups": ["/sales/dev"],
    })
}

fn realm() -> Value {
    let mapper = json!({
        "name": "groups", "protocol": "openid-connect", "protocolMapper": "oidc-group-membership-mapper",
        "config": { "claim.name": "groups", "full.path": "true", "id.token.claim": "true" },
    });
    json!({
        "realm": "company", "enabled": true,
        "groups": [{ "name": "sales", "subGroups": [{ "name": "dev" }] }],
        "users": [user("ann", &["default-roles-company"]), user("bob", &[])],
        "clients": [{
            "clientId": "gossamer", "secret": "client-secret", "protocolMappers": [mapper],
            "redirectUris": [format!("{URL}/api/v1/sso/callback")],
        }],
    })
}

#[test]
#[ignore = "needs Keycloak, which .ci/full installs"]
fn people_sign_in_at_keycloak_and_lose_access_when_disabled() {
    let archive = std::env::var("GOSSAMER_KEYCLOAK").expect("GOSSAMER_KEYCLOAK names Keycloak's archive");
    let Some(site) = site(&[HOST], &["nginx", "java", "unshare"]) else { return };
    site.write("keycloak/data/import/company.json", realm().to_string());
    site.write("sso.secret", "client-secret");
    site.write("browser", BROWSER);
    site.sh(&format!("chmod +x browser; tar -xzf '{archive}' -C keycloak --strip-components 1"));
    let _keycloak = site.start(
        HOST,
        "keycloak.log",
        "echo \"127.0.0.1 $(hostname)\" >>hosts
        export KC_BOOTSTRAP_ADMIN_USERNAME=admin KC_BOOTSTRAP_ADMIN_PASSWORD=admin
        export JAVA_OPTS_APPEND='-XX:TieredStopAtLevel=1 -Xmx768m'
        exec unshare --pid --fork --mount-proc --kill-child keycloak/bin/kc.sh start-dev --http-host 127.0.0.1 \
            --cache local --import-realm",
    );
    // Its first start builds the server, which takes longer than one wait.
    site.eventually("grep -i 'Quarkus augmentation completed' keycloak.log");
    site.eventually(&format!("curl -sSf {KEYCLOAK}/realms/company/.well-known/openid-configuration"));

    let blocks = include_str!("../../../../docs/operating/single-sign-on.md").split("```");
    let sample = blocks.filter_map(|block| block.strip_prefix("toml")).find(|it| it.contains("/realms/"));
    let sample = sample.unwrap().replace("https://sso.example.org", KEYCLOAK);
    let _core = core(&site, HOST, &format!("public_url = '{URL}'\n{LOOPBACK}{sample}recheck_seconds = 1"));
    let _proxy = plain_proxy(&site, HOST);
    site.sh("gossamer team create shop; gossamer team add shop group/company/sales/dev --role developer");

    site.refuses_with_all(&format!("WHO=bob {SIGN_IN}"), &["401", "needs the role offline_access"]);
    site.sh(&format!(
        "WHO=ann {SIGN_IN}; gossamer access-token create laptop --repositories 'shop/**' >token"
    ));
    let me = site.json(HOST, "gossamer whoami --output json");
    assert_eq!(json!([me["groups"], me["roles"]]), json!([["company/sales/dev"], { "shop": "developer" }]));

    site.sh(&format!(
        r#"{WITH_TOKEN} whoami
        token=$(curl -sSf -d 'client_id=admin-cli&grant_type=password&username=admin&password=admin' \
            {KEYCLOAK}/realms/master/protocol/openid-connect/token | jq -r .access_token)
        curl -sSf --oauth2-bearer "$token" -X PUT --json '{{"enabled": false}}' {KEYCLOAK}/admin/realms/company/users/ann"#
    ));
    site.eventually(&format!("! {WITH_TOKEN} whoami"));
    site.refuses("gossamer whoami", "must sign in again");
}
