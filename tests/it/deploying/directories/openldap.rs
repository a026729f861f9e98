//! Debian's slapd. Its log has a line for each operation.

use std::time::{Duration, Instant};

use gossamer_tests::process::Process;
use gossamer_tests::site::Site;
use rustix::process::Signal;
use serde_json::json;

use super::{
    ANN, API, CLIENTS, HOST, an_old_password_locks_nobody_out, assert_user,
    clients_get_the_role_of_a_nested_group_and_lose_it, directory_site, registry, sample, session,
};

const ANN_DN: &str = "uid=ann,ou=people,dc=example,dc=org";
const BOB: &str = "bob:Secret-of-bob-1";
const AS_ROOT: &str = "-xH ldap://127.0.0.1 -D cn=root,dc=example,dc=org -w root-secret";
const FOUND_FIVE_TIMES: &str = "[ $(grep -cF 'filter=\"(&(uid=ann))' slapd.log) -ge 5 ]";

fn slapd(site: &Site, setting: &str) -> Process {
    let slapd = site.start(HOST, "slapd.log", &format!("exec ./slapd '{setting}'"));
    site.eventually(&format!("ldapwhoami {AS_ROOT}"));
    slapd
}

/// The core comes first, and the directory second.
fn start(programs: &[&str], keys: &str) -> Option<(Process, Process, Site)> {
    let site = directory_site(&[programs, &["slapd", "ldapwhoami"]].concat())?;
    let slapd = slapd(&site, "");
    Some((registry(&site, &(sample("openldap") + keys)), slapd, site))
}

/// A script that applies one change, given as lines of LDIF.
fn change(dn: &str, lines: &[&str]) -> String {
    format!("printf '%s\\n' 'dn: {dn}' '{}' | ldapmodify {AS_ROOT}", lines.join("' '"))
}

fn binds(site: &Site, dn: &str) -> usize {
    site.read("slapd.log").matches(&format!("BIND dn=\"{dn}\" method=128")).count()
}

/// Replaces the core's settings for the directory.
fn reload(site: &Site, core: &Process, settings: &str) {
    let config = site.read("host.toml");
    site.write("host.toml", format!("{}{settings}", config.split("[[access.ldap]]").next().unwrap()));
    site.write("host.log", "");
    core.signal(Signal::HUP);
    site.eventually("grep -a 'Read the configuration again' host.log");
}

#[test]
fn a_user_logs_in_with_real_clients_and_loses_access_when_disabled() {
    let Some((_core, _slapd, site)) = start(&CLIENTS, "recheck_seconds = 1") else { return };
    let member = format!("member: {ANN_DN}");
    let web = "cn=web,ou=groups,dc=example,dc=org";
    let scripts = [
        change(web, &["delete: member", &member]),
        change(web, &["add: member", &member]),
        change(ANN_DN, &["add: pwdAccountLockedTime", "pwdAccountLockedTime: 000001010000Z"]),
    ];
    clients_get_the_role_of_a_nested_group_and_lose_it(&site, scripts.each_ref().map(String::as_str));
}

#[test]
fn every_kind_of_group_counts_and_a_filter_limits_who_logs_in() {
    let Some((core, _slapd, site)) = start(&[], "") else { return };
    let explained =
        "gossamer explain --user ldap/company/ann GET /v2/shop/app/tags/list | grep 'role.*developer'";
    site.sh(explained);
    assert_user(&site, "ANN:Secret-of-ann-1", "ldap/company/ann", &["dev", "web"]);
    site.sh(explained);
    site.sh("gossamer user lookup ldap/company/ann");
    site.refuses("gossamer user lookup ldap/other/ann", "logs in as ldap/company/ann");
    assert_user(&site, BOB, "ldap/company/bob", &["ops", "unique", "users"]);
    assert_user(&site, "guest:Secret-of-guest-1", "ldap/company/guest", &[]);
    site.sh("gossamer team add shop ldap/company/bob --role owner");
    let found = site.json(HOST, "gossamer user lookup BOB --output json");
    assert_eq!(json!([found["principal"], found["roles"]]), json!(["ldap/company/bob", { "shop": "owner" }]));
    assert_eq!(site.curl(&format!("-u {BOB} '{API}/lookup-user?name=ann'")).0, 403);
    site.refuses("gossamer team add shop group/company/Dev --role reader", "lower case");
    site.refuses("gossamer team add shop ldap/other/bob --role reader", "no directory named");

    reload(&site, &core, &(sample("openldap") + "filter = '(employeeType=staff)'"));
    assert_eq!(session(&site, "guest:Secret-of-guest-1").0, 401);
    site.refuses_with_all("gossamer user lookup guest", &["step `filter`", "uid=guest"]);
    site.refuses("gossamer user lookup nobody", "step `search`");

    site.sh("gossamer user disable ldap/company/bob");
    assert_eq!(session(&site, BOB).0, 401);
    site.refuses("gossamer user lookup bob", "step `admit`");
    site.sh("gossamer user enable ldap/company/bob");
    assert_eq!(session(&site, BOB).0, 200);
}

#[test]
fn many_requests_cost_one_bind_and_an_old_password_one_failure() {
    let Some((_core, _slapd, site)) = start(&[], "") else { return };
    let pull =
        format!("curl -sS --fail --parallel -u {BOB} -o 'layer-#1' '127.0.0.1:5000/v2/?layer=[1-100]'");
    site.sh(&format!("{pull}; {pull}"));
    assert_eq!(
        site.read("slapd.log").matches(" ACCEPT ").count() - binds(&site, "cn=root,dc=example,dc=org"),
        1
    );

    an_old_password_locks_nobody_out(&site, FOUND_FIVE_TIMES);
    assert_eq!(binds(&site, ANN_DN), 2);
    // Once it is her password, it works.
    site.sh(&format!("ldappasswd {AS_ROOT} -s An-old-secret-1 {ANN_DN}"));
    site.eventually(&format!("curl -sS --fail -u ann:An-old-secret-1 {API}/session"));
}

#[test]
fn an_old_password_locks_nobody_out_of_a_directory_that_hides_its_failures() {
    let Some(site) = directory_site(&["slapd", "ldapwhoami"]) else { return };
    site.sh("sed -i 's/attrs=userPassword/&,pwdFailureTime/' slapd");
    let _slapd = slapd(&site, "");
    let _core = registry(&site, &sample("openldap"));
    an_old_password_locks_nobody_out(&site, FOUND_FIVE_TIMES);
}

#[test]
fn guesses_are_slowed_down_in_every_spelling_of_the_name() {
    let Some((_core, _slapd, site)) = start(&[], "") else { return };
    for name in ["guest", "Guest", "gUest", "guEst", "gueSt", "guesT"] {
        assert_eq!(session(&site, &format!("{name}:{name}")).0, 401);
    }
    site.sh(&format!(
        "for guess in $(seq 100); do curl -s -u GUEST:$guess {API}/session & done | grep 'too many wrong'"
    ));
    assert_eq!(session(&site, BOB).0, 200);
}

#[test]
fn local_names_empty_passwords_and_tokens_never_reach_the_directory() {
    let Some((_core, _slapd, site)) = start(&[], "") else { return };
    site.sh("echo a-local-password | gossamer user create bob --password-file -
        gossamer access-token create ci --repositories a >token");
    let token = site.read("token").trim().to_owned();
    let begun = site.sh(&format!("curl -sS -X POST -u bob:a-local-password {API}/session | jq -r .token"));
    let before = site.read("slapd.log").matches(" ACCEPT ").count();
    assert_eq!(session(&site, "bob:a-local-password").1["principal"], "user/bob");
    assert_eq!(session(&site, &format!("ann:{token}")).1["principal"], "admin");
    let refused = [
        BOB.to_owned(),
        "Bob:a-local-password".to_owned(),
        " bob:a-local-password".to_owned(),
        "ann:".to_owned(),
        "a*:Secret-of-ann-1".to_owned(),
        "admin:an-earlier-token".to_owned(),
        format!("ann:{}", &token[..30]),
        format!("{token}:x"),
        format!("{}:x", site.read("admin.token").trim()),
        format!("ann:{begun}"),
        format!("ann:{} ", site.read("admin.token").trim()),
    ];
    for credentials in refused {
        assert_eq!(session(&site, &credentials).0, 401, "{credentials}");
    }
    assert_eq!(site.read("slapd.log").matches(" ACCEPT ").count(), before);

    for name in ["ann)(uid=ann", r"\61nn", "(", "änn"] {
        assert_eq!(session(&site, &format!("{name}:Secret-of-ann-1")).0, 401, "{name}");
    }
    assert_eq!(binds(&site, ANN_DN), 0);
    site.write("host.log", "");
    assert_eq!(session(&site, "Secret-of-ann-1:ann").0, 401);
    assert!(!site.read("host.log").to_lowercase().contains("secret-of"));
}

#[test]
fn a_newcomer_with_a_leavers_name_inherits_nothing() {
    let Some((_core, _slapd, site)) = start(&[], "recheck_seconds = 1") else { return };
    site.sh("gossamer team add shop ldap/company/ann --role owner
        echo Secret-of-ann-1 | ann login 127.0.0.1:5000 --user ann --password-file -
        ann access-token create laptop --repositories a >token");
    site.refuses("ann user passwd", "is the directory's");
    let entry = ["changetype: add", "objectClass: inetOrgPerson", "cn: a", "sn: a", "userPassword: newcomer"];
    site.sh(&format!("ldapdelete {AS_ROOT} {ANN_DN}; {}", change(ANN_DN, &entry)));
    site.eventually("! GOSSAMER_TOKEN_FILE=token gossamer whoami");
    let (status, refusal) = session(&site, "ann:newcomer");
    assert!(status == 401 && refusal.to_string().contains("gossamer user delete"), "{refusal}");
    site.refuses("gossamer user lookup ann", "step `admit`");

    site.sh("gossamer user delete ldap/company/ann");
    assert_eq!(session(&site, "ann:newcomer").1["roles"], json!({ "shop": "developer" }));
    site.refuses("GOSSAMER_TOKEN_FILE=token gossamer whoami", "not valid");

    site.sh("gossamer team add shop ldap/company/ann --role owner");
    site.sh(&format!("ldapdelete {AS_ROOT} {ANN_DN}; {}", change(ANN_DN, &entry)));
    site.eventually(&format!("curl -s -u ann:newcomer {API}/session | grep 'gossamer user rebind'"));
    site.sh("gossamer user rebind 'ldap/company/*'");
    assert_eq!(session(&site, "ann:newcomer").1["roles"], json!({ "shop": "owner" }));
}

#[test]
fn a_mistake_that_hides_a_user_stops_their_token_only_while_it_lasts() {
    let Some((core, _slapd, site)) = start(&[], "recheck_seconds = 1") else { return };
    site.sh("echo Secret-of-ann-1 | ann login 127.0.0.1:5000 --user ann --password-file -
        ann access-token create laptop --repositories a >token");
    let settings = sample("openldap") + "recheck_seconds = 1\n";
    reload(&site, &core, &format!("{settings}filter = '(employeeType=stuff)'"));
    site.eventually("! GOSSAMER_TOKEN_FILE=token gossamer whoami");
    reload(&site, &core, &settings);
    site.eventually("GOSSAMER_TOKEN_FILE=token gossamer whoami");
}

#[test]
fn an_outage_gives_503_and_stops_neither_tokens_nor_local_users() {
    let Some((_core, slapd, site)) = start(&[], "recheck_seconds = 1") else { return };
    site.sh("echo a-local-password | gossamer user create ada --password-file -
        echo Secret-of-ann-1 | ann login 127.0.0.1:5000 --user ann --password-file -
        ann access-token create laptop --repositories a >token");
    slapd.freeze();
    let began = Instant::now();
    let (status, refusal) = session(&site, BOB);
    assert!(status == 503 && !refusal.to_string().contains("example.org"), "{refusal}");
    // Docker's patience.
    assert!(began.elapsed() < Duration::from_secs(15));
    site.eventually("grep 'Cannot ask the directory about a user' host.log");
    assert_user(&site, &format!("ann:{}", site.read("token").trim()), "ldap/company/ann", &["dev", "web"]);
    assert_eq!(session(&site, "ada:a-local-password").0, 200);
    site.sh("ann whoami");
    site.refuses_with_all("gossamer doctor", &["directory-unavailable", "no answer in time"]);
    site.refuses("gossamer user lookup ann", "step `connect`");

    slapd.signal(Signal::CONT);
    site.eventually(&format!("curl -sS --fail -u {BOB} {API}/session"));
    site.write("ldap.secret", "another");
    site.refuses_with_all("gossamer user lookup ann", &["step `service-account`", "invalid credentials"]);
}

#[test]
fn groups_that_cannot_be_read_whole_refuse_the_login() {
    let Some(site) = directory_site(&["slapd", "ldapwhoami"]) else { return };
    let group = |number| {
        format!(
            "dn: cn=g{number},ou=groups,dc=example,dc=org\nobjectClass: groupOfNames\nmember: {ANN_DN}\n\n"
        )
    };
    site.write("more.ldif", (0..1200).map(group).collect::<String>());
    let limited = slapd(&site, "");
    let core = registry(&site, &sample("openldap"));
    assert_eq!(session(&site, ANN).0, 503);
    site.refuses_with_all("gossamer user lookup ann", &["step `groups`", "raise its limit"]);

    drop(limited);
    let _slapd = slapd(&site, "sizelimit unlimited");
    assert_eq!(session(&site, ANN).1["groups"].as_array().unwrap().len(), 1202);

    reload(&site, &core, &sample("openldap").replace("ou=groups", "ou=absent"));
    assert_eq!(session(&site, ANN).0, 503);
    site.refuses("gossamer doctor", "cannot search ou=absent");
}

#[test]
fn servers_take_over_and_none_is_used_without_verified_tls() {
    let Some(site) = directory_site(&["slapd", "ldapwhoami", "socat"]) else { return };
    let _slapd = slapd(&site, "TLSVerifyClient demand");
    let _silent = site.start(HOST, "silent.log", "exec socat -u TCP-LISTEN:1636,fork,reuseaddr /dev/null");
    let servers = "'ldaps://ldap.example.org:1636', 'ldaps://ldap.example.org:9', 'ldap://ldap.example.org'";
    let several = sample("openldap").replace("\"ldaps://ldap.example.org\"", servers);
    let client = "certificate = 'ldap-client.pem'\nkey = 'ldap-client.key'";
    let core = registry(&site, &format!("{several}{client}"));
    assert_user(&site, ANN, "ldap/company/ann", &["dev", "web"]);
    assert!(site.read("slapd.log").contains("STARTTLS"));
    let causes = "[.findings, .warnings] | map(map(select(.cause == \"directory-unavailable\")) | length)";
    let doctor = site.sh(&format!("{{ gossamer doctor --output json || true; }} | jq -c '{causes}'"));
    assert_eq!(doctor, "[0,2]");

    let served = binds(&site, "cn=gossamer,dc=example,dc=org");
    let sample = sample("openldap");
    for settings in [
        sample.clone(),
        sample.replace("ldap-ca.pem", "ca.crt") + client,
        sample.replace("ldaps://ldap.example.org", "ldap://127.0.0.1") + client,
    ] {
        reload(&site, &core, &settings);
        assert_eq!(session(&site, ANN).0, 503, "{settings}");
        site.refuses("gossamer user lookup ann", "a login fails");
    }
    assert_eq!(binds(&site, "cn=gossamer,dc=example,dc=org"), served);
}

#[test]
fn an_old_password_of_the_service_account_is_sent_once() {
    let Some((core, _slapd, site)) = start(&[], "") else { return };
    let service = "cn=gossamer,dc=example,dc=org";
    assert_eq!(session(&site, ANN).0, 200);
    site.sh(&format!("ldappasswd {AS_ROOT} -s Service-secret-2 {service}"));
    let before = binds(&site, service);
    site.sh(&format!(
        "for user in $(seq 12); do curl -s -o answer-$user -u user$user:secret {API}/session & done; wait"
    ));
    assert_eq!(session(&site, BOB).0, 503);
    site.refuses_with_all("gossamer doctor", &["directory-unavailable", "could lock the account"]);
    assert_eq!(binds(&site, service), before + 1);
    site.write("ldap.secret", "Service-secret-2");
    assert_eq!(session(&site, BOB).0, 200);

    // This time the file is changed before the directory.
    site.write("ldap.secret", "Service-secret-3");
    site.refuses("gossamer user lookup ann", "step `service-account`");
    site.sh(&format!("ldappasswd {AS_ROOT} -s Service-secret-3 {service}"));
    site.refuses("gossamer user lookup ann", "SIGHUP");
    reload(&site, &core, &sample("openldap"));
    site.sh("gossamer user lookup ann");
}

#[test]
fn an_expired_password_works_once_the_policy_lets_it() {
    let Some((_core, _slapd, site)) = start(&[], "") else { return };
    let policy = "cn=policy,dc=example,dc=org";
    // Only a password that is set through the server has an age.
    site.sh(&format!("ldappasswd {AS_ROOT} -s Secret-of-ann-2 {ANN_DN}"));
    site.sh(&change(policy, &["add: pwdMaxAge", "pwdMaxAge: 1"]));
    site.eventually(&format!("! ldapwhoami -xH ldap://127.0.0.1 -D {ANN_DN} -w Secret-of-ann-2"));
    assert_eq!(session(&site, "ann:Secret-of-ann-2").0, 401);
    site.eventually("grep -a 'the password has expired' host.log");
    site.sh(&change(policy, &["delete: pwdMaxAge"]));
    site.eventually(&format!("curl -sS --fail -u ann:Secret-of-ann-2 {API}/session"));
}

#[test]
fn a_name_of_several_groups_counts_only_for_those_who_are_in_all() {
    let Some(site) = directory_site(&["slapd", "ldapwhoami"]) else { return };
    let list = |name: &str, member: &str| {
        format!("dn: cn={name},ou=lists,dc=example,dc=org\nobjectClass: groupOfNames\nmember: {member}\n\n")
    };
    let branch = "dn: ou=lists,dc=example,dc=org\nobjectClass: organizationalUnit\n\n";
    let guest = "uid=guest,ou=people,dc=example,dc=org";
    site.write("more.ldif", [branch, &list("DEV", guest), &list("web", ANN_DN)].concat());
    let _slapd = slapd(&site, "");
    let whole_tree = sample("openldap").replace("group_base", "# group_base");
    let core = registry(&site, &whole_tree);
    assert_user(&site, "guest:Secret-of-guest-1", "ldap/company/guest", &[]);
    assert_user(&site, ANN, "ldap/company/ann", &["web"]);
    let lookup = site.sh("gossamer user lookup ann | grep '^left out'");
    assert!(
        ["cn=Dev,ou=groups", "cn=DEV,ou=lists", "group_base"].iter().all(|it| lookup.contains(it)),
        "{lookup}"
    );

    reload(&site, &core, &sample("openldap"));
    assert_user(&site, "guest:Secret-of-guest-1", "ldap/company/guest", &[]);
    assert_user(&site, ANN, "ldap/company/ann", &["dev", "web"]);
}

#[test]
fn no_third_server_gets_a_rejected_password_of_the_service_account() {
    let Some(site) = directory_site(&["slapd", "ldapwhoami"]) else { return };
    let _slapd = slapd(&site, "");
    let servers = "'ldaps://ldap.example.org', 'ldaps://ldap.example.org:636', 'ldap://ldap.example.org'";
    site.write("ldap.secret", "an earlier one");
    let _core = registry(&site, &sample("openldap").replace("\"ldaps://ldap.example.org\"", servers));
    site.refuses("gossamer doctor", "directory-unavailable");
    assert_eq!(session(&site, ANN).0, 503);
    assert_eq!(binds(&site, "cn=gossamer,dc=example,dc=org"), 2);
    site.write("ldap.secret", "Service secret 1");
    assert_eq!(session(&site, ANN).0, 200);
}
