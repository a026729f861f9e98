//! Failures of one component that no other file covers.

use gossamer_tests::mesh::{Environment, TestMesh};
use gossamer_tests::process::Process;
use gossamer_tests::tool;
use reqwest::StatusCode;
use serde_json::Value;

use crate::PROGRAMS;

/// Validity of every certificate in seconds.
const SETTINGS: &str = "certificate_seconds = 3\n";

/// Address of the port that `GOSSAMER_HEALTH` makes the process open, from its log.
fn health(plugin: &Process) -> String {
    let said = plugin.logged();
    let mut lines = said.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    lines.find_map(|line| Some(format!("http://{}", line["health"].as_str()?))).unwrap()
}

async fn told(health: &str, path: &str) -> (StatusCode, String) {
    let answer = reqwest::get(format!("{health}{path}")).await.unwrap();
    (answer.status(), answer.text().await.unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plugin_whose_certificate_expires_while_its_issuer_is_down_reports_it_and_returns_without_a_token()
{
    gossamer_tests::running::alone();
    let mut mesh = TestMesh::start_with(PROGRAMS, SETTINGS).await;
    let token = mesh.token("static", &["application/vnd.ciq.static.*"]).await;
    let mut command = mesh.command();
    command.args(["plugin", "run", "static"]).env("GOSSAMER_HEALTH", "127.0.0.1:0");
    mesh.spawn_plugin(command, "static-1", &token);
    let node = mesh.node_of("static-1").await;
    mesh.until("it is routed to", async || mesh.instances("static").await == [node.clone()]).await;
    mesh.put("/artifacts/static/docs/file/before", "before").await;
    let health = health(mesh.process("static-1"));
    mesh.until("the plugin has learnt that the core routes to it", async || {
        told(&health, "/readyz?verbose").await.1.contains("[+] cores")
    })
    .await;
    let (status, said) = told(&health, "/readyz?verbose").await;
    assert_eq!(status, StatusCode::OK, "{said}");

    mesh.core().kill();
    mesh.until("the plugin is not ready, as its certificate has ended", async || {
        let (status, said) = told(&health, "/readyz?verbose").await;
        status == StatusCode::SERVICE_UNAVAILABLE
            && ["[-] certificate: expired", "[-] renewal: overdue"].iter().all(|line| said.contains(line))
    })
    .await;
    assert_eq!(told(&health, "/livez").await.0, StatusCode::OK, "a restart mends nothing");
    let (_, metrics) = told(&health, "/metrics").await;
    let overdue =
        metrics.lines().find_map(|line| line.strip_prefix("gossamer_identity_renewal_overdue_seconds "));
    assert!(overdue.unwrap().parse::<f64>().unwrap() > 0.0, "{metrics}");
    mesh.start_core();

    mesh.until("the plugin is ready again", async || {
        told(&health, "/readyz").await == (StatusCode::OK, "ok\n".to_owned())
    })
    .await;
    mesh.until("the same node is routed to again", async || mesh.instances("static").await == [node.clone()])
        .await;
    mesh.put("/artifacts/static/docs/file/after", "after").await;
    let listing = async || mesh.get("/artifacts/static/docs/").await.text().await.unwrap();
    mesh.until("it takes events and answers", async || {
        let listing = listing().await;
        listing.contains("before") && listing.contains("after")
    })
    .await;
}

/// Sets the clock of processes started from now on ahead by this many days.
fn travel(mesh: &mut TestMesh, days: &str) -> bool {
    let Some(clock) = tool::clock(days) else { return false };
    let mut enter = vec!["env".to_owned()];
    enter.extend(clock.map(|(name, value)| format!("{name}={value}")));
    mesh.set_environment(Environment { ip: "127.0.0.1".to_owned(), enter });
    true
}

/// The core that holds the root certifies the others for 90 days, and should renew them after half of that.
#[tokio::test(flavor = "multi_thread")]
async fn a_core_whose_authority_expires_while_the_root_is_down_reports_it_and_returns_without_a_token() {
    let mut mesh = crate::core().await;
    mesh.start_further_core("second").await;
    mesh.core().kill();
    mesh.further_core("second").process.kill();

    for (day, said) in
        [("+2157h", "before a certificate that is issued now"), ("+91d", "waits for the core that holds")]
    {
        if !travel(&mut mesh, day) {
            return;
        }
        mesh.start_further_core("second").await;
        let base = mesh.further_core("second").base();
        let (status, text) = told(&base, "/readyz?verbose").await;
        assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE, "{day}: {text}");
        assert!(
            text.lines().any(|line| line.starts_with("[-] authority: ") && line.contains(said)),
            "{day}: {text}"
        );
        if day != "+91d" {
            mesh.further_core("second").process.kill();
        }
    }

    mesh.start_core();
    let base = mesh.further_core("second").base();
    mesh.until("the further core is ready again", async || {
        told(&base, "/readyz").await == (StatusCode::OK, "ok\n".to_owned())
    })
    .await;
    mesh.until("both are members again", async || {
        let members: Value =
            reqwest::get(format!("{base}/api/v1/members")).await.unwrap().json().await.unwrap();
        members["members"].as_array().unwrap().len() == 2
    })
    .await;
}
