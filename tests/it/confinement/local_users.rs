//! Being on the machine grants nothing: not at its ports, and not to the code that Gossamer starts.

use gossamer_tests::process::Process;
use gossamer_tests::site::Site;
use serde_json::json;

use super::{AS_USER, HOST, finds, run_job, site};

const CORE: &str = "http://127.0.0.1:5000";
const ADA: &str = "-u ada:a-long-password";
const NEIGHBOUR: &str = "setpriv --reuid 4711 --regid 4711 --clear-groups";

/// Answers with the value of the Python expression in its query, or with the name of the exception.
const EVALUATOR: &str = r#"import http.server, os, urllib.parse, urllib.request
get = lambda url: urllib.request.urlopen(url, timeout=9).status
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        try: body = str(eval(urllib.parse.unquote_plus(self.path.partition("?")[2] or "0")))
        except OSError as error: body = str(getattr(error, "code", "refused"))
        self.send_response(200); self.send_header("Content-Length", len(body)); self.end_headers()
        self.wfile.write(body.encode())
http.server.ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()
"#;

/// A registry as `init` makes it, in a home that has credentials. `prefix` stands before every command.
fn registry(prefix: &str, plugins: &str) -> Option<(Site, Process)> {
    let site = site()?;
    site.write(".aws/credentials", "tangerine");
    if prefix == AS_USER {
        site.sh("cp --remove-destination $(realpath bin/gossamer) bin/gossamer; chown -R 65534:65534 .");
    }
    site.sh(&format!("{prefix} gossamer init depot --user ada --password-file password --plugins {plugins}"));
    site.sh("sed -i '1a drivers = \"../drivers.toml\"' depot/agent.toml");
    let serve = site.start(HOST, "serve.log", &format!("exec {prefix} gossamer serve depot"));
    site.eventually("gossamer login --user ada --password-file password");
    site.until_instances(HOST, plugins, 1);
    Some((site, serve))
}

fn write_plugin(site: &Site, name: &str, python: &str, mut mesh: serde_json::Value) {
    mesh["version"] = "0.1.0".into();
    site.write(format!("{name}/plugin.py"), EVALUATOR);
    let manifest = json!({ "name": name, "command": [python, "plugin.py"], "mesh": mesh });
    site.write(format!("{name}/plugin.json"), manifest.to_string());
}

fn evaluate(site: &Site, plugin: &str, expression: &str) -> String {
    site.write("expression", expression);
    site.eventually(&format!(
        "curl -fsSG {ADA} --data-urlencode @expression {CORE}/artifacts/{plugin}/docs/a >said"
    ));
    site.read("said")
}

#[test]
fn a_plugin_has_its_interpreter_its_home_and_the_network_and_nobody_else_has_its_port() {
    for prefix in ["", AS_USER] {
        let Some((site, _serve)) = registry(prefix, "static") else { return };
        site.sh("/usr/bin/python3 -m venv --without-pip tools/venv");
        site.sh("echo 'x = 7' >$(echo tools/venv/lib/*/site-packages)/own.py; echo no >tools/beside; chmod -R a+rX tools");
        write_plugin(&site, "memo", site.path("tools/venv/bin/python3").to_str().unwrap(), json!({}));
        site.sh("gossamer plugin add ./memo");
        let said = |expression: &str| evaluate(&site, "memo", expression);
        assert_eq!(said("__import__('own').x"), "7");
        for hidden in [".aws/credentials", "tools/beside", "depot/core.toml"] {
            assert_eq!(said(&format!("open({:?}).read()", site.path(hidden))), "refused", "{hidden}");
        }
        assert_eq!(said("open('/etc/shadow').read()"), "refused");
        assert_eq!(
            said("[open(it, 'w').write('a') for it in ['/tmp/a', os.path.expanduser('~/a')]]"),
            "[1, 1]"
        );
        assert_eq!(said(&format!("get('{CORE}/livez')")), "200");
        let port = said("os.environ['PORT']");
        for user in ["", NEIGHBOUR] {
            let direct = format!("{user} curl -sS -m 9 127.0.0.1:{port}/ 2>&1; echo $?");
            assert!(site.sh(&format!("set +e; {direct}")).ends_with('7'), "the connection is refused");
        }
        assert!(!finds(&site, "not-confined") && !finds(&site, "unsafe-setting"));
    }
}

#[test]
fn without_a_private_port_a_plugin_needs_a_socket_or_the_operators_leave() {
    let prefix = "env KINDS=net sh without";
    let Some((site, _serve)) = registry(prefix, "static") else { return };
    write_plugin(&site, "memo", "python3", json!({}));
    let refusal = site.fails(HOST, "gossamer plugin add ./memo");
    assert!(refusal.contains("confine = false") && refusal.contains("Unix socket"), "{refusal}");
    site.sh("gossamer plugin new fresh --language python && gossamer plugin add ./fresh");
    site.sh("sed -i '1a confine = false' depot/agent.toml; gossamer agent --config depot/agent.toml upgrade");
    site.eventually("gossamer plugin add ./memo");
    assert_eq!(evaluate(&site, "memo", "1 + 1"), "2");
    site.eventually("gossamer doctor | grep 'memo has `confine = false`'");
}

#[test]
fn a_plugin_reads_what_it_subscribes_to_or_was_granted_and_what_is_public() {
    let Some((site, _serve)) = registry("", "static") else { return };
    for name in ["followed", "granted", "public", "closed"] {
        site.sh(&format!("curl -fsS {ADA} -T notes {CORE}/artifacts/static/{name}/file/a"));
    }
    site.sh("gossamer rule set grant --principals plugin/reader --repositories static/granted --rights pull");
    site.sh("gossamer repo set static/public --readers anonymous");
    let subscribe = json!({ "repositories": ["static/followed"], "media_types": ["application/vnd.ciq.*"] });
    write_plugin(
        &site,
        "reader",
        "python3",
        json!({ "events": { "path": "/events", "from": "now" }, "subscribe": subscribe }),
    );
    site.sh("gossamer plugin add ./reader");
    for (name, expected) in [("followed", "200"), ("granted", "200"), ("public", "200"), ("closed", "403")] {
        let read =
            format!("get(os.environ['GOSSAMER_REGISTRY'] + '/v2/artifacts/static/{name}/files/tags/list')");
        assert_eq!(evaluate(&site, "reader", &read), expected, "{name}");
    }
    site.sh(
        "gossamer export | sed '/^\\[\\[plugins/,$d' >old.toml; gossamer apply -f old.toml --prune --yes",
    );
    assert!(!site.sh("gossamer rule list").contains("plugin/reader"));
}

#[test]
fn a_step_has_the_system_and_its_projects_home_and_alone_gets_its_context() {
    let Some((site, _serve)) = registry("", "jobs") else { return };
    let ask = r#"curl -sS -o /dev/null -w '%{http_code}' -d '{"scheduledAt": "2021-05-25T00:00:00Z", "instanceType": 1}'"#;
    let script = format!(
        "private $TOP/.aws/credentials $TOP/notes /etc/shadow; cannot 'touch /usr/planted'; cannot 'touch /planted'
        can 'touch /tmp/own /dev/shm/own; id -un; getent hosts localhost'; ls ~; touch ~/of-$PROJECT
        {ask} $OPTIMUS_HOSTNAME/api/v1/project/$PROJECT/job/once/instance; echo"
    );
    assert_eq!(run_job(&site, "first", &script, json!({})), "200\nended");
    assert_eq!(run_job(&site, "second", "ls ~", json!({})), "ended");

    site.sh("cp -r second waiting; sed -i s/second/waiting/ waiting/optimus.yaml");
    let manifest = json!({ "command": ["sh", "-c", "echo at $OPTIMUS_HOSTNAME; sleep 600"] });
    site.write(
        "waiting/optimus-plugin-shell.yaml",
        json!({ "name": "shell", "plugintype": "task", "manifest": manifest }).to_string(),
    );
    site.sh("gossamer job deploy waiting");
    site.eventually("(cd waiting; gossamer job logs once) | grep -o '127.0.0.1:[0-9]*' >address");
    let url = format!("{}/api/v1/project/waiting/job/once/instance", site.read("address").trim());
    for user in ["", NEIGHBOUR] {
        assert_eq!(site.sh(&format!("{user} {ask} {url}")), "403");
    }
    assert_eq!(run_job(&site, "other", &format!("{ask} {url}; echo"), json!({})), "403\nended");
}

#[test]
fn dev_asks_other_users_for_a_token() {
    let Some(site) = site() else { return };
    let _dev = site.start(HOST, "dev.log", "exec gossamer dev --data dev --plugins static --instances 1");
    let file = format!("{CORE}/artifacts/static/docs/file/a");
    site.eventually(&format!("curl -fsS -T notes {file}"));
    let status =
        |options: &str| site.sh(&format!("{NEIGHBOUR} curl -sS -o /dev/null -w '%{{http_code}}' {options}"));
    for request in [file.clone(), format!("-X PUT -d theirs {file}"), format!("-u : {CORE}/api/v1/members")] {
        assert_eq!(status(&request), "401", "{request}");
    }
    assert_eq!(status(&format!("-u admin:$(cat dev/core/admin.token) {file}")), "200");
}
