//! Programs in other languages become plugins with a sidecar: the examples in `fixtures/sidecar`, run unmodified.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use axum::body::Bytes;
use futures::StreamExt as _;
use gossamer_tests::load::Load;
use gossamer_tests::mesh::TestMesh;
use gossamer_tests::oci::Artifact;
use gossamer_tests::ports;
use gossamer_tests::process::Process;
use gossamer_tests::tool;
use reqwest::{Body, Client, Method, StatusCode};
use serde_json::{Value, json};
use tokio::sync::mpsc;

use crate::{core, governed};

/// Starts the sidecar of an example, whose plugin has the same name, and waits until it is routed to.
pub(crate) async fn start(mesh: &mut TestMesh, name: &str, instance: &str) {
    spawn(mesh, name, instance, &[]).await;
    mesh.eventually(&format!("/artifacts/{name}/"), StatusCode::OK).await;
    mesh.until_routed(name, instance).await;
}

async fn spawn(mesh: &mut TestMesh, name: &str, instance: &str, arguments: &[&str]) {
    let token = mesh.token(name, &[&format!("application/vnd.{name}.*")]).await;
    let mut command = mesh.command();
    command.args(["sidecar", "--manifest"]).arg(fixture(&format!("{name}.json"))).args(arguments);
    mesh.spawn_plugin(command, instance, &token);
}

pub(crate) fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures/sidecar").join(name)
}

async fn text(mesh: &TestMesh, path: &str) -> String {
    mesh.get(path).await.text().await.unwrap()
}

pub(crate) fn note(content: &str) -> Artifact {
    Artifact {
        config_type: "application/vnd.notes.v1+json",
        layer_type: "text/plain",
        title: "note".to_owned(),
        content: content.into(),
    }
}

/// The tags of the events that the program has handled, in its order.
async fn taken(mesh: &TestMesh) -> Vec<String> {
    let Ok(events) = mesh.get("/artifacts/notes/events").await.json::<Value>().await else {
        return Vec::new();
    };
    let events = events.as_array().cloned().unwrap_or_default();
    events.iter().map(|event| event["tag"].as_str().unwrap_or("-").to_owned()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_program_in_python_answers_requests_and_takes_events_in_order() {
    if tool::find("python3").is_none() {
        return;
    }
    let mut mesh = core().await;
    start(&mut mesh, "notes", "notes-1").await;
    assert_eq!(text(&mesh, "/artifacts/notes/any/thing?x=1").await, "hello\n");
    assert_eq!(text(&mesh, "/artifacts/notes/count").await, "0\n1\n2\n");

    let tags: Vec<_> = (0..10).map(|number| format!("v{number}")).collect();
    for tag in &tags {
        mesh.push("artifacts/notes/book", tag, &note(tag)).await;
    }
    mesh.until("all events are taken", async || taken(&mesh).await == tags).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn bodies_stream_both_ways_at_once() {
    if tool::find("python3").is_none() {
        return;
    }
    let mut mesh = core().await;
    start(&mut mesh, "notes", "notes-1").await;
    let (pieces, body) = mpsc::channel::<Result<Bytes, std::io::Error>>(1);
    let body = futures::stream::unfold(body, async |mut body| body.recv().await.map(|piece| (piece, body)));
    let request = mesh.request(Method::PUT, "/artifacts/notes/echo").body(Body::wrap_stream(body));
    pieces.send(Ok("one".into())).await.unwrap();
    let mut answer = request.send().await.unwrap().bytes_stream();
    assert_eq!(answer.next().await.unwrap().unwrap(), "ONE");
    // The second piece is sent only after the first has come back.
    pieces.send(Ok("two".into())).await.unwrap();
    assert_eq!(answer.next().await.unwrap().unwrap(), "TWO");
    drop(pieces);
    assert!(answer.next().await.is_none());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_program_that_crashes_is_restarted_and_misses_no_event() {
    if tool::find("python3").is_none() {
        return;
    }
    let mut mesh = core().await;
    start(&mut mesh, "notes", "notes-1").await;
    let crashed = mesh.request(Method::POST, "/artifacts/notes/crash").body("{\"id\": 1}").send().await;
    assert!(crashed.is_err() || !crashed.unwrap().status().is_success());
    mesh.push("artifacts/notes/book", "while-away", &note("x")).await;
    mesh.until("the event is taken", async || taken(&mesh).await == ["while-away"]).await;
    assert!(mesh.process("notes-1").is_running(), "the sidecar has stayed");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sidecar_that_is_stopped_finishes_its_requests() {
    if tool::find("python3").is_none() {
        return;
    }
    let mut mesh = core().await;
    start(&mut mesh, "notes", "notes-1").await;
    start(&mut mesh, "notes", "notes-2").await;
    let url = format!("{}/artifacts/notes/count", mesh.base());
    let load =
        Load::start(mesh.client(), 4, Duration::from_millis(20), move |client: &Client, _| client.get(&url));
    mesh.until("requests succeed", async || load.good() > 20).await;
    assert!(mesh.process("notes-1").stop().success());
    let before = load.good();
    mesh.until("requests continue to succeed", async || load.good() > before + 20).await;
    assert_eq!(load.finish().await.failed, Vec::<String>::new());
    assert!(mesh.process("notes-1").logged().contains("notes listens on"), "what the program says comes out");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_program_in_shell_listens_on_a_socket_and_its_policy_counts() {
    if tool::find("socat").is_none() {
        return;
    }
    let mut mesh = core().await;
    start(&mut mesh, "hello", "hello-1").await;
    assert_eq!(text(&mesh, "/artifacts/hello/world").await, "GET /artifacts/hello/world, says the shell");
    assert_eq!(mesh.get("/artifacts/hello/secret/plan").await.status(), StatusCode::NOT_FOUND);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sidecar_attaches_to_a_program_that_runs_already() {
    if tool::find("python3").is_none() {
        return;
    }
    let mut mesh = core().await;
    let port = ports::reserve();
    let mut program = Command::new("python3");
    program.arg(fixture("notes.py")).env("PORT", port.to_string()).env("NOTES_GREETING", "attached");
    let mut program = Process::start(program.stdout(Stdio::null()), &mesh.path("program.log"));
    spawn(&mut mesh, "notes", "notes-1", &["--address", &format!("127.0.0.1:{port}")]).await;
    mesh.eventually("/artifacts/notes/", StatusCode::OK).await;
    assert_eq!(text(&mesh, "/artifacts/notes/").await, "attached\n");
    assert!(mesh.process("notes-1").stop().success());
    assert!(program.is_running(), "the sidecar must not stop a program that it did not start");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_program_that_dies_while_starting_or_never_becomes_healthy_does_not_join() {
    let mesh = core().await;
    let listen = "import http.server as h, os; s = h.HTTPServer(('127.0.0.1', int(os.environ['PORT'])), \
                  h.BaseHTTPRequestHandler); ";
    let python = |then: &str| vec!["python3".to_owned(), "-c".to_owned(), format!("{listen}{then}")];
    let shell = |text: &str| vec!["sh".to_owned(), "-c".to_owned(), text.to_owned()];
    let mut steps = vec![
        (vec!["/nowhere/at/all".to_owned()], "cannot be started"),
        (shell("exit 3"), "exited with 3"),
        (shell("sleep 0.2; kill -SEGV $$"), "was killed by SIGSEGV"),
        (shell("sleep 1000"), "was not healthy within 1 s"),
    ];
    if tool::find("python3").is_some() {
        steps.push((python("s.handle_request(); os._exit(4)"), "exited with 4"));
        steps.push((python("s.serve_forever()"), "/healthz returns 501"));
    }
    for (command, why) in steps {
        let patience = match why {
            "was not healthy within 1 s" => 1,
            "/healthz returns 501" => 8, // it passes in full, and Python has to start in it
            _ => 60,
        };
        let manifest = json!({
            "name": "bad", "command": command,
            "mesh": { "version": "1.0.0", "health": "/healthz", "ready_seconds": patience },
        });
        std::fs::write(mesh.path("bad.json"), manifest.to_string()).unwrap();
        let mut sidecar = mesh.command();
        sidecar.args(["sidecar", "--once", "--manifest"]).arg(mesh.path("bad.json"));
        let output = tool::output(sidecar.env("GOSSAMER_DATA", mesh.path("bad")));
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && said.contains(why), "{command:?}: {said}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn manifests_that_cannot_be_plugins_are_refused_with_a_reason() {
    let mesh = core().await;
    let manifest = mesh.path("bad.json");
    let refusal = |content: &str, arguments: &[&str]| {
        std::fs::write(&manifest, content).unwrap();
        let mut command = mesh.command();
        command.args(["sidecar", "--manifest"]).arg(&manifest).args(arguments);
        let output = tool::output(command.env("GOSSAMER_DATA", mesh.path("bad")));
        assert!(!output.status.success());
        String::from_utf8(output.stderr).unwrap()
    };
    assert!(refusal(r#"{"name": "x", "command": ["true"]}"#, &[]).contains("does not describe the plugin"));
    let wrong = r#"{"name": "x", "command": ["true"], "mesh": {"version": "first"}}"#;
    assert!(refusal(wrong, &[]).contains("mesh.version: \"first\""));
    let good = r#"{"name": "x", "command": ["true"], "mesh": {"version": "1.0.0"}}"#;
    assert!(refusal(good, &["--address", "192.0.2.1:80"]).contains("not on the loopback interface"));
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_policy_rights_count_per_repository_and_manifests_stay_the_registrys() {
    if tool::find("python3").is_none() {
        return;
    }
    let rules = r#"{ principals = ["user/ann"], repositories = ["artifacts/notes/my--book/**"], actions = ["*"] },
        { principals = ["user/sam"], repositories = ["artifacts/notes/api/**"], actions = ["*"] }"#;
    let mut mesh = governed::start(rules, None).await;
    start(&mut mesh, "notes", "notes-1").await;
    for (user, path, status) in [
        ("ann", "my--book", 200),
        ("ann", "my--book/page", 200),
        ("ann", "my--book2/page", 403),
        ("ann", "other/my--book", 403),
        ("ann", "", 403),
        ("sam", "api/v1/anything", 403),
    ] {
        let request = governed::request(&mesh, user, Method::GET, &format!("/artifacts/notes/{path}"));
        assert_eq!(request.send().await.unwrap().status(), status, "{user}: {path}");
    }
    mesh.push("team/minutes", "v1", &note("text")).await;
    assert_eq!(text(&mesh, "/v2/team/minutes/manifests/v1").await, note("text").manifest().to_string());
}
