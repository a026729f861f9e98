//! `config check` on every kind of file, and the end of the certificate that clients see.

use gossamer_tests::tool::clock_prefix;

use super::{CONFIG, site};

const HOST: &str = "host";
const CERTIFY: &str =
    "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=old -days 1";

#[test]
fn each_shipped_file_is_judged_by_its_reader() {
    let Some(site) = site(&[HOST], &[]) else { return };
    let files = [
        ("core.toml", "core"),
        ("agent.toml", "agent"),
        ("drivers.toml", "drivers"),
        ("notes.json", "manifest"),
        ("plugins.yaml", "plugins"),
        ("yum.env", "environment"),
        ("jobs/optimus.yaml", "project"),
        ("jobs/optimus-plugin-neo.yaml", "plugin"),
        ("jobs/is_last_day_on_earth/job.yaml", "job"),
        ("../policies/authz.rego", "policy"),
        ("../policies/admission.rego", "policy"),
        ("../policies/static.rego", "policy"),
        ("../policies/management.rego", "policy"),
        ("checks/optimus.yaml", "project"),
        ("compose.yaml", "unknown"),
        ("gossamer-core.service", "unknown"),
    ];
    let names = files.map(|(name, _)| name).join(" ");
    let said = site.json(HOST, &format!("cd {CONFIG}; ! gossamer config check --output json {names}"));
    for (place, (_, kind)) in files.into_iter().enumerate() {
        let result = &said["files"][place];
        assert!(result["kind"] == kind && result["problem"].is_null() == (kind != "unknown"), "{result}");
    }
}

#[test]
fn what_its_reader_cannot_use_is_not_valid() {
    let Some(site) = site(&[HOST], &["faketime"]) else { return };
    site.run(
        HOST,
        &format!(
            "{} {CERTIFY} -keyout old.key -out old.crt; cat ca.crt old.crt >chain.crt",
            clock_prefix("-9d").unwrap()
        ),
    );
    site.write("plain.json", r#"{ "name": "a", "command": ["true"] }"#);
    site.write("secret.json", r#"{ "name": "a", "command": ["true"], "credentials": { "A": "db" } }"#);
    site.write(
        "routed.json",
        r#"{ "name": "a", "command": ["true"], "mesh": { "version": "1.0.0", "policy": "ca.crt" } }"#,
    );
    let core = |rest: &str| ("core.toml", format!("mesh = 'test'\ndata = 'data'\n{rest}"));
    let nats = |rest: &str| core(&format!("[[nats]]\nname = 'bus'\nurl = 'tls://localhost:9'\n{rest}"));
    let agent = |rest: &str| ("agent.toml", format!("data = 'data'\n[[process]]\nname = 'a'\n{rest}"));
    let env = |text: &str| ("yum.env", text.to_owned());
    for ((name, text), says) in [
        (core("tls = { certificate = 'old.crt', key = 'old.key' }"), "the certificate expired on"),
        (core("tls = { certificate = 'chain.crt', key = 'ca.key' }"), "certificate 2 of the chain expired"),
        (core("decisions.log.file = 'absent/log'"), "create the directory absent"),
        (core("listen = '127.0.0.1:5001'"), "different ports"),
        (core("certificate_seconds = 0"), "more than 0"),
        (core("registry.postgres.url = 'postgresql://localhost/a'"), "objects"),
        (nats("ca_file = 'admin.token'"), "contains no certificate"),
        (nats("certificate_file = 'ca.crt'\nkey_file = 'old.key'"), "KeyMismatch"),
        (agent("manifest = 'plain.json'\ndriver = 'docker'"), "no driver \"docker\""),
        (agent("manifest = 'plain.json'\nplugin = 'a'\nmedia_types = ['a b']"), "media_types"),
        (agent("manifest = 'secret.json'"), "the secret \"db\""),
        (agent("manifest = 'routed.json'"), "mesh.policy"),
        (env("export GOSSAMER_JOIN=swordfish"), "line 1: systemd ignores it"),
        (env("\u{feff}GOSSAMER_LOG=info"), "byte order mark"),
        (env("GOSSAMER_HEALTH=9000"), "GOSSAMER_HEALTH is not"),
        (env("GOSSAMER_EGRESS_ALLOW=10.0.0.0/8 # ours"), "GOSSAMER_EGRESS_ALLOW"),
        (env("GOSSAMER_YUM_SIGNING_KEY='ca.key'"), "cannot sign with ca.key"),
        (env("GOSSAMER_JOBS_PARALLEL=0"), "GOSSAMER_JOBS_PARALLEL"),
        (("drivers.toml", "[containers]".to_owned()), "expected one of `container`"),
    ] {
        site.write(name, &text);
        let said = site.fails(HOST, &format!("gossamer config check {name}"));
        assert!(
            said.contains(says) && !said.contains("swordfish") && !site.path("data").exists(),
            "{text}: {said}"
        );
    }
    site.write("core.toml", "mesh = 'a'\ndata = 'data'\ntrusted_proxies = ['0.0.0.0/0']");
    assert!(site.run(HOST, "gossamer config check core.toml").contains("every client chooses the address"));
    site.write("yum.env", "GOSSAMER_YUM_SINGING_KEY=a");
    site.write("agent.toml", "data = 'data'");
    let said = site.run(HOST, "gossamer config check yum.env agent.toml");
    assert!(said.contains("SINGING_KEY is no setting") && said.ends_with("the agent is valid"), "{said}");
}

#[test]
fn the_end_of_the_clients_certificate_is_told_until_it_is_renewed() {
    let Some(site) = site(&[HOST], &["faketime"]) else { return };
    site.run(HOST, "ip route add default dev eth0");
    let days_ago = |days: u32, options: &str| {
        site.run(
            HOST,
            &format!("{} gossamer init depot {options}", clock_prefix(&format!("-{days}d")).unwrap()),
        )
    };
    days_ago(821, "--host depot.test --plugins '' --password-file admin.token");
    let _core = site.start(HOST, "core.log", "exec gossamer core --config depot/core.toml");
    let get = |path: &str| {
        format!("curl -sk --oauth2-bearer $(cat depot/data/core/admin.token) https://127.0.0.1:5000/{path}")
    };
    let causes = |list: &str| site.run(HOST, &format!("{} | jq -r '.{list}[]?.cause'", get("api/v1/doctor")));
    site.until(HOST, &format!("{} | grep -F '[-] tls: the certificate expired'", get("readyz")));
    site.until(HOST, "grep 'ERROR.*Clients refuse tls.certificate.*--renew' core.log");
    assert!(causes("findings").contains("tls-expired"));

    days_ago(810, "--renew");
    site.until(HOST, "grep 'WARN.*tls.certificate needs to be renewed' core.log");
    assert_eq!(site.run(HOST, &get("readyz")), "ok");
    assert_eq!(causes("warnings"), "tls-expiring");
    assert!(
        site.run(HOST, "gossamer config check depot/core.toml")
            .contains("warning: tls: the certificate expires")
    );

    assert!(days_ago(0, "--renew --host ::1").contains("for 127.0.0.1, ::1, depot.test, localhost."));
    let end =
        site.run(HOST, "date +%s -d \"$(openssl x509 -in depot/tls.pem -noout -enddate | cut -d= -f2)\"");
    site.until(HOST, &format!("{} | grep -x 'gossamer_tls_not_after_seconds {end}'", get("metrics")));
    site.run(HOST, "curl -sSf --cacert depot/tls.pem https://localhost:5000/readyz; cp ca.crt depot/tls.pem");
    assert!(causes("findings").contains("tls-unusable"));
    assert!(site.fails(HOST, "gossamer init depot --renew").contains("has not made it"));
}
