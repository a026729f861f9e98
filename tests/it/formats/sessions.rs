//! Sessions end with their credentials, and refused credentials are logged and slowed down.

use serde_json::json;

use super::{HOST, World};

/// `begin FILE OPTION…` stores a session, `ask FILE OPTION…` uses one, and `issue KID` signs a token with a new key.
const FUNCTIONS: &str = r#"
API=https://registry.example.org:5000/api/v1
begin() { file=$1; shift; curl -fsS -X POST "$@" $API/session | jq -er .token >$file; }
ask() { file=$1; shift; curl -sS --fail-with-body --oauth2-bearer $(cat $file) "$@" $API/session; }
b64() { basenc --base64url -w0 | tr -d =; }
issue() {
    openssl genpkey -algorithm ed25519 -out issuer.key
    jq -n --arg kid $1 --arg x $(openssl pkey -in issuer.key -pubout -outform der | tail -c 32 | b64) '{keys: [{kty: "OKP", crv: "Ed25519", $kid, $x}]}' >next
    mv next keys.json
    printf %s.%s $(jq -nc --arg kid $1 '{alg: "EdDSA", $kid}' | b64) \
        $(jq -nc '{iss: "ci", aud: "a", sub: "job", exp: (now + 900 | floor), groups: [range(300) | "team-\(.)"]}' | b64) >message
    echo $(cat message).$(openssl pkeyutl -sign -inkey issuer.key -rawin -in message | b64) >jwt
}
export GOSSAMER_ADDRESS=https://registry.example.org:5000
"#;

#[test]
fn a_session_ends_with_each_kind_of_credential_and_at_a_logout_that_survives_a_restart() {
    let Some(world) = World::new(&[]) else { return };
    world.write("env", world.read("env") + FUNCTIONS);
    world.sh("issue first; cp ca.crt clients.crt");
    let keys = format!(
        "jwks = 'file://{}', refresh_seconds = 1, refresh_seconds_min = 1",
        world.path("keys.json").display()
    );
    let settings = format!(
        "tls = {{ certificate = 'server.crt', key = 'server.key', client_authorities = 'clients.crt' }}
        access.issuers = [{{ name = 'ci', issuer = 'ci', audience = ['a'], algorithms = ['EdDSA'], groups_claim = 'groups', {keys} }}]"
    );
    let mut world = world.with_core(&settings, &[]);
    world.refuses("GOSSAMER_TOKEN_FILE=jwt gossamer access-token create a --repositories a", "robot");
    let certificate = "--cert server.crt --key server.key";
    for (credential, end, cause) in [
        ("-u bob:a-long-password", "GOSSAMER_TOKEN_FILE=admin.token gossamer user delete bob", "deleted"),
        ("-u admin:$(cat admin.token)", "openssl rand -hex 32 >admin.token", "replaced"),
        ("-u jwt:$(cat jwt)", "issue second", "its key"),
        (certificate, "openssl req -x509 -key issuer.key -subj /CN=other -out clients.crt", "issuer"),
        ("-u ada:a-long-password", "ask child -X DELETE", "logout"),
    ] {
        world.sh(&format!(
            "begin session {credential}; begin child --oauth2-bearer $(cat session); ask child; {end}"
        ));
        world.eventually(&format!("ask session | grep 'not valid: .*{cause}'"));
        world.refuses("ask child", cause);
    }
    world.eventually(&format!(
        "! curl -sS {certificate} $API/session && grep 'client certificate is refused' core.log"
    ));
    world.sh("begin other -u ada:a-long-password");
    world.processes.clear();
    world.processes.push(world.listen("core", 5000, "gossamer core --config core.toml"));
    world.eventually("ask other");
    world.refuses("ask session", "logout");
}

#[test]
fn wrong_passwords_are_logged_and_held_back_while_the_owner_gets_in() {
    let Some(world) = World::new(&[]) else { return };
    let world = world.with_core("trusted_proxies = ['127.0.0.1']", &[]);
    let from = |address: u8, user: &str| {
        format!("curl -s -H 'X-Forwarded-For: 192.0.2.{address}' -u {user} 127.0.0.1:5000/v2/")
    };
    for user in ["bob:guess", "eve:guess", "a-long-password:bob", "$(cat admin.token):x"] {
        world.sh(&from(9, user));
    }
    let refusals = world.logged("Refused credentials");
    assert!(refusals.iter().all(|line| line["client"] == "192.0.2.9:0"));
    let unknown = |name| [name, "there is no such account"];
    assert_eq!(
        json!(refusals.iter().map(|line| [&line["account"], &line["reason"]]).collect::<Vec<_>>()),
        json!([["bob", "the password is wrong"], unknown("eve"), unknown("***"), unknown("***")])
    );
    let owner = |address| world.sh(&(from(address, "bob:a-long-password") + " -f"));
    owner(9);
    let _guesses = world.start(
        HOST,
        "guesses.log",
        &format!("exec {}'?[1-999]' -Z --parallel-immediate", from(9, "bob:guess")),
    );
    world.eventually("grep -q 'too many wrong passwords' core.log");
    owner(9);
    owner(10);
}
