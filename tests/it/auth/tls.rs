//! TLS for clients, with curl: the core's certificate, client certificates, and changing both while the core runs.

use std::process::{Command, Output};

use gossamer_tests::standalone::StandaloneCore;
use gossamer_tests::{tool, wait};
use serde_json::json;

use super::stage::{Core, Stage};
use crate::authority::{Authority, write};
use crate::resources::rules;

/// Asks a core over TLS, and prints the status and the version of HTTP.
fn curl(stage: &Stage, core: &Core, arguments: &[&str], path: &str) -> Output {
    let mut command = Command::new("curl");
    command.current_dir(stage.path("")).args(["-sS", "--cacert", "ca.pem"]);
    command.args(["-o", "/dev/null", "-w", "%{http_code} %{http_version}"]).args(arguments);
    tool::output(command.arg(core.url(path).replace("http://127.0.0.1", "https://localhost")))
}

/// What curl prints with the certificate of `client`, or an empty string without a connection.
fn status(stage: &Stage, core: &Core, client: Option<&str>, path: &str) -> String {
    let arguments = client.map(|name| format!("--cert ./{name}.pem --key ./{name}.key")).unwrap_or_default();
    let output = curl(stage, core, &Vec::from_iter(arguments.split_whitespace()), path);
    if output.status.success() { String::from_utf8(output.stdout).unwrap() } else { String::new() }
}

const RULES: &str = r#"
  { principals = ["certificate/robot"], repositories = ["team/**"], actions = ["pull"] },
  { principals = ["group/certificate/build"], repositories = ["build/**"], actions = ["pull"] },
"#;

#[test]
fn a_client_certificate_identifies_its_user() {
    if tool::find("curl").is_none() {
        return;
    }
    let stage = Stage::new();
    let servers = Authority::new(&stage.path("ca.pem"));
    let clients = Authority::new(&stage.path("clients.pem"));
    let strangers = Authority::new(&stage.path("strangers.pem"));
    servers.certify(&stage.path("server"), "the core", None);
    clients.certify(&stage.path("robot"), "robot", None);
    clients.certify(&stage.path("builder"), "builder", Some("build"));
    strangers.certify(&stage.path("stranger"), "robot", None);
    let tls = |clients: &str| {
        format!(
            "[tls]\ncertificate = {:?}\nkey = {:?}\nclient_authorities = {:?}\nclients = {clients:?}\n",
            stage.path("server.pem"),
            stage.path("server.key"),
            stage.path("clients.pem")
        )
    };
    let core = stage.start_with("", &tls("optional"));
    let header = format!("Authorization: Bearer {}", super::stage::ADMIN);
    let call = json!({ "resources": { "rules": rules(RULES) } }).to_string();
    let applied = curl(&stage, &core, &["-H", &header, "--json", &call], "/api/v1/apply");
    assert_eq!(String::from_utf8_lossy(&applied.stdout), "200 2");
    let status = |client: Option<&str>, path: &str| status(&stage, &core, client, path);

    // Allowed but missing; known but not allowed; unknown.
    assert_eq!(status(Some("robot"), "/v2/team/app/tags/list"), "404 2");
    assert_eq!(status(Some("robot"), "/v2/build/app/tags/list"), "403 2");
    assert_eq!(status(Some("builder"), "/v2/build/app/tags/list"), "404 2");
    assert_eq!(status(Some("builder"), "/v2/team/app/tags/list"), "403 2");
    assert_eq!(status(None, "/v2/team/app/tags/list"), "401 2");
    assert_eq!(status(Some("stranger"), "/v2/team/app/tags/list"), "", "a foreign authority was accepted");
    // An Authorization header takes precedence over the client certificate.
    let both = curl(&stage, &core, &["-H", &header], "/api/v1/members");
    assert_eq!(String::from_utf8_lossy(&both.stdout), "200 2");
    // TLS 1.2 is accepted; older versions are refused, and plain text gets only a redirect.
    assert!(curl(&stage, &core, &["--tls-max", "1.2"], "/livez").status.success());
    assert!(!curl(&stage, &core, &["--tls-max", "1.1"], "/livez").status.success());
    let plain =
        Command::new("curl").args(["-sS", "-w", "%{http_code}", &core.url("/livez")]).output().unwrap();
    assert!(plain.stdout.ends_with(b"307"), "{plain:?}");

    // A new certificate from another authority is used without a restart.
    let renewed = Authority::new(&stage.path("ca.pem"));
    assert_eq!(status(None, "/livez"), "", "the old certificate is not from the new authority");
    renewed.certify(&stage.path("server"), "the core", None);
    wait::blocking("the new certificate is used", || status(None, "/livez") == "200 2");
    // An incomplete change keeps the previous certificate.
    write(&stage.path("server.pem"), "not a certificate");
    std::thread::sleep(std::time::Duration::from_millis(1_100)); // longer than between two checks of the files
    assert_eq!(status(None, "/livez"), "200 2");
    core.said_nothing_of(&[]);
}

#[test]
fn a_core_can_require_certificates_and_refuses_an_incomplete_configuration() {
    if tool::find("curl").is_none() {
        return;
    }
    let stage = Stage::new();
    let authority = Authority::new(&stage.path("ca.pem"));
    authority.certify(&stage.path("server"), "the core", None);
    authority.certify(&stage.path("robot"), "robot", None);
    let (certificate, key, ca) = (stage.path("server.pem"), stage.path("server.key"), stage.path("ca.pem"));
    let tls = format!(
        "[tls]\ncertificate = {certificate:?}\nkey = {key:?}\nclient_authorities = {ca:?}\nclients = \"required\"\n"
    );
    let core = stage.start_with("", &tls);
    assert_eq!(status(&stage, &core, Some("robot"), "/livez"), "200 2");
    assert_eq!(status(&stage, &core, None, "/livez"), "");
    drop(core);
    for (tables, reason) in [
        (format!("[tls]\ncertificate = {certificate:?}\n"), "must be set together"),
        (format!("[tls]\nclient_authorities = {ca:?}\n"), "needs tls.certificate"),
        (format!("[tls]\ncertificate = {certificate:?}\nkey = {ca:?}\n"), "cannot use"),
    ] {
        StandaloneCore::new(crate::PROGRAMS.gossamer, &tables).refuses(reason);
    }
}
