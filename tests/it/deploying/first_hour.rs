//! `init`, `config check`, `login` and SIGHUP.

use rustix::process::Signal;

use super::{LOOPBACK, NO_FINDINGS, apply, core, site};

const HOST: &str = "host";

#[test]
fn what_init_writes_is_valid_private_and_serves_every_bundled_plugin() {
    // `doctor` reports a node whose timers are late.
    gossamer_tests::running::alone();
    let Some(site) = site(&[HOST, "laptop"], &["python3"]) else { return };
    site.name(&[("depot.test", site.net.address(HOST).to_string())]);
    site.run(HOST, "ip route add default dev eth0");
    site.write("password", "\u{feff}a long password\r\n\r\n");
    let init = "gossamer init 'my mesh' --user ada --password-file password --host depot.test";
    site.run(HOST, &format!("{init}; gossamer config check 'my mesh/core.toml' 'my mesh/agent.toml'"));
    assert!(site.fails(HOST, init).contains("already exists"));
    let _core = site.start(HOST, "core.log", "exec gossamer core --config 'my mesh/core.toml'");
    let agent =
        "exec unshare --pid --fork --mount-proc --kill-child gossamer agent --config 'my mesh/agent.toml'";
    let _agent = site.start(
        HOST,
        "agent.log",
        &format!(
            "export OTEL_EXPORTER_OTLP_ENDPOINT=http://127.0.0.1:4318 OTEL_BSP_SCHEDULE_DELAY=50\n{agent}"
        ),
    );
    let _collector = site.start(HOST, "traces.log", "exec python3 -m http.server -b 127.0.0.1 4318");

    let login = "gossamer login https://depot.test:5000 --user ada --password-file";
    site.until("laptop", &format!("{login} password 2>&1 | grep -e '--ca FILE'"));
    assert!(site.fails("laptop", &format!("{login} admin.token --ca 'my mesh/tls.pem'")).contains("401"));
    assert!(!site.path(".config").exists());
    site.run("laptop", &format!("{login} password --ca 'my mesh/tls.pem'"));
    assert_eq!(site.run("laptop", "stat -c %a .config/gossamer/logins.json"), "600");
    for plugin in ["static", "yum", "pypi"] {
        site.until_instances("laptop", plugin, 1);
    }
    site.run("laptop", "gossamer push static --repo docs admin.token");
    site.until("laptop", NO_FINDINGS);
    // Only the agent was told of the collector, and it has no spans of its own.
    site.until(HOST, "grep 'POST /v1/traces' traces.log");
    let get = "curl -sS --fail --tls-max 1.2 --cacert 'my mesh/tls.pem' https://depot.test:5000/artifacts/static/docs/file/admin.token";
    assert_eq!(
        site.run("laptop", &format!("{get} -u 'ada:a long password'")),
        site.read("admin.token").trim()
    );
    assert!(site.fails("laptop", get).contains("401"));
    // Over HTTP/2, curl shows the refusal of an upload only if the stream is not reset at once.
    let upload = format!("head -c 30000000 /dev/zero >large; {get} --http2 -T large");
    assert!(site.fails("laptop", &upload).contains("401"));
    // Another address gets none of the credentials, and loopback no proxy.
    let local = "SSL_CERT_FILE='my mesh/tls.pem' https_proxy=http://127.0.0.1:9 gossamer --address https://localhost:5000 doctor";
    assert!(site.fails(HOST, local).contains("401"));
    // An address without a scheme gets TLS if the port speaks it, whether or not the certificate is trusted.
    for command in ["--address localhost:5000 doctor", "login http://localhost:5000 --token-file admin.token"]
    {
        let said = site.fails(HOST, &format!("GOSSAMER_TOKEN_FILE=admin.token gossamer {command}"));
        assert!(said.contains("https://localhost:5000") && said.contains("--ca FILE"), "{said}");
    }
    site.run("laptop", "gossamer --address depot.test:5000 whoami | grep user/ada");
    site.run("laptop", "gossamer logout; ! grep password .config/gossamer/logins.json");
}

#[test]
fn sighup_adopts_changed_access_keeps_the_old_over_a_mistake_and_names_what_needs_a_restart() {
    let Some(site) = site(&[HOST], &[]) else { return };
    let core = core(&site, HOST, LOOPBACK);
    let first = site.read("host.toml");
    let reload = |settings: &str, logged: &str| {
        site.write("host.toml", format!("{first}{settings}"));
        site.write("host.log", "");
        core.signal(Signal::HUP);
        site.until(HOST, &format!("grep '{logged}' host.log"));
        site.run(HOST, "curl -so /dev/null -w '%{http_code}' 127.0.0.1:5000/v2/team/app/tags/list")
    };
    assert_eq!(reload("", "Read the configuration again"), "401");
    assert_eq!(reload("access.mode = 'open'", "Read the configuration again"), "404");
    assert_eq!(reload("access.policy = 'absent.rego'", "stays as it was.*absent.rego"), "404");
    assert_eq!(reload("access.anonymous_pull = true", "stays as it was.*gossamer upgrade"), "404");
    assert_eq!(reload("grace_ms = 1", "need a restart.*grace_ms"), "401");
}

#[test]
fn doctor_names_a_proxy_that_cannot_be_used_and_not_its_password() {
    let Some(site) = site(&[HOST], &[]) else { return };
    let first = core(&site, HOST, LOOPBACK);
    apply(&site, &[], "repositories = [{ name = 'hub', upstream.url = 'https://localhost:9' }]");
    drop(first);
    for (proxy, is_usable) in [
        ("127.0.0.1:3128", true),
        ("http://ada:sword%23fish@127.0.0.1:3128", true),
        ("http://ada:sword#fish@127.0.0.1:3128", false),
        ("htp://127.0.0.1:3128", false),
        ("socks5://127.0.0.1:1080", false),
    ] {
        let command = format!("HTTPS_PROXY='{proxy}' exec gossamer core --config host.toml");
        let _core = site.start(HOST, "host.log", &command);
        site.until(HOST, "curl -sf 127.0.0.1:5000/readyz");
        let page = site.run(
            HOST,
            "{ gossamer doctor --output json || true; } | tee page; jq -ne 'input | .warnings' page >&2",
        );
        assert_eq!(page.contains("HTTPS_PROXY is not the URL"), !is_usable, "{proxy}: {page}");
        assert_eq!(page.contains("proxy-invalid"), !is_usable, "{proxy}: {page}");
        let said = page + &site.read("host.log");
        assert!(!said.contains("ada:") && !said.contains("fish"), "{said}");
    }
}

#[test]
fn config_check_names_each_mistake_and_a_relative_data_path_founds_no_second_mesh() {
    let Some(site) = site(&[HOST], &[]) else { return };
    let rule = "[[join.rules]]\nissuer = 'nomad'\nplugin = 'a'\nrequire = { a = 'b' }";
    for (settings, says) in [
        ("lisen = 1", "lisen"),
        ("listen = 'depot'", "write HOST:PORT"),
        ("listen = 'depot.test:1'", "cannot resolve depot.test"),
        ("tls.certificate = 'ca.crt'", "must be set together"),
        ("cluster.tuning.probe_ms = 100", "leaves no time for an indirect one"),
        ("access.accounts = 'ca.crt'", "no longer reads: access.accounts"),
        ("admission.policy = 'ca.crt'", "ca.crt"),
        ("access.admin_token_file = 'ca.crt'", "at least 16 characters"),
        ("registry.postgres = { url = 'postgresql://db/x', password_file = 'absent' }", "absent"),
        (rule, "not in join.issuers"),
    ] {
        site.write("bad.toml", format!("mesh = 'test'\ndata = 'data'\n{settings}\n"));
        let said = site.fails(HOST, "gossamer config check bad.toml");
        assert!(said.contains(says) && !site.path("data").exists(), "{settings}: {said}");
    }
    site.write("idle.toml", "mesh = 'test'\ndata = 'data'\ntls.clients = 'required'\n");
    let said = site.run(HOST, "gossamer config check idle.toml");
    assert!(said.contains("warning: no client is asked for a certificate"), "{said}");
    site.write("etc/core.toml", format!("mesh = 'test'\ndata = 'data'\n{LOOPBACK}"));
    let said = site.fails(HOST, "gossamer core --config etc/core.toml");
    assert!(said.contains("relative path") && !site.path("data").exists(), "{said}");
    for command in
        ["cd etc; exec gossamer core --config core.toml", "exec gossamer core --config etc/core.toml"]
    {
        let _core = site.start(HOST, "core.log", command);
        site.until(HOST, "GOSSAMER_TOKEN_FILE=etc/data/admin.token gossamer mesh members");
    }
    assert_eq!(site.read("core.log").matches("Founding a new mesh").count(), 1);
}
