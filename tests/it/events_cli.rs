//! `gossamer events` as operators use it.

use std::io::{BufRead, BufReader};
use std::process::{Command, Output, Stdio};
use std::sync::mpsc;

use gossamer_oci::files::Naming;
use gossamer_tests::mesh::TestMesh;
use gossamer_tests::oci::Artifact;
use gossamer_tests::receiver::Receiver;
use gossamer_tests::tool;
use http::StatusCode;
use serde_json::Value;

use crate::PROGRAMS;
use crate::sinks::{core_with_webhook, lane};

fn events(mesh: &TestMesh, arguments: &[&str]) -> Output {
    tool::output(mesh.command().arg("events").args(arguments))
}

fn text(mesh: &TestMesh, arguments: &[&str]) -> String {
    let output = events(mesh, arguments);
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{arguments:?}: {said}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn json(mesh: &TestMesh, arguments: &[&str]) -> Value {
    let arguments: Vec<_> = arguments.iter().copied().chain(["--output", "json"]).collect();
    serde_json::from_str(&text(mesh, &arguments)).unwrap()
}

fn sequences(answer: &Value) -> Vec<u64> {
    let events = answer["events"].as_array().unwrap();
    events.iter().map(|event| event["sequence"].as_u64().unwrap()).collect()
}

async fn push(mesh: &TestMesh, repository: &str, tag: &str) -> String {
    mesh.push(repository, tag, &Artifact::file(tag, format!("{repository}:{tag}"))).await
}

/// A core with one webhook, its receiver, and its name as a subscriber.
async fn with_receiver(repositories: &[&str]) -> (TestMesh, Receiver, String) {
    let receiver = Receiver::start().await;
    let keys = serde_json::json!({ "repositories": repositories });
    let (mesh, sink) = core_with_webhook(&receiver.url(), keys).await;
    (mesh, receiver, sink)
}

#[tokio::test(flavor = "multi_thread")]
async fn events_can_be_filtered() {
    let (mesh, _receiver, sink) = with_receiver(&["b/**"]).await;
    for (repository, tag) in [("a", "1"), ("b/x", "1"), ("a", "2"), ("b/y", "1"), ("b", "1")] {
        push(&mesh, repository, tag).await;
    }

    assert_eq!(sequences(&json(&mesh, &["list"])), [1, 2, 3, 4, 5]);
    assert_eq!(sequences(&json(&mesh, &["list", "--repository", "a"])), [1, 3]);
    assert_eq!(sequences(&json(&mesh, &["list", "--repository", "b/**"])), [2, 4, 5]);
    assert_eq!(sequences(&json(&mesh, &["list", "--plugin", &sink])), [2, 4, 5]);
    assert_eq!(sequences(&json(&mesh, &["list", "--plugin", &sink, "--limit", "2"])), [2, 4]);
    assert_eq!(sequences(&json(&mesh, &["list", "--after", "3"])), [4, 5]);
    assert_eq!(sequences(&json(&mesh, &["list", "--newest", "--limit", "2"])), [5, 4]);
    assert_eq!(sequences(&json(&mesh, &["list", "--since", "1h"])), [1, 2, 3, 4, 5]);
    assert!(sequences(&json(&mesh, &["list", "--until", "1h"])).is_empty());
    let page = json(&mesh, &["list", "--limit", "2"]);
    assert_eq!((sequences(&page), &page["next"]), (vec![1, 2], &Value::from(2)));

    let table = text(&mesh, &["list", "--limit", "2"]);
    assert!(
        table.starts_with("SEQUENCE") && table.contains("manifest-put") && table.contains("--after 2"),
        "{table}"
    );
    let refused = events(&mesh, &["list", "--since", "yesterday"]);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("RFC 3339"), "{refused:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn events_are_found_and_shown_by_the_names_that_users_write() {
    let mesh = TestMesh::start(PROGRAMS).await.plugin("static").await;
    let tag = Naming::Md5.tag("a.txt");
    // The plugin presents only the part `files`, so its `index` is derived.
    for repository in [
        "artifacts/static/docs/files",
        "static/docs",
        "artifacts/static/docs/index",
        "artifacts/static/docs/old/files",
        "artifacts/static/docs-2/files",
    ] {
        mesh.push(repository, tag.as_str(), &Artifact::file("a.txt", repository)).await;
    }

    let found = |name: &str, more: &[&str]| {
        let arguments = [&["list", "--name", name][..], more].concat();
        sequences(&json(&mesh, &arguments))
    };
    assert_eq!(found("static/docs", &[]), [1, 2, 3]);
    assert_eq!(found("static/docs", &["--no-derived"]), [1, 2]);
    assert_eq!(found("static/docs", &["--newest", "--limit", "2"]), [3, 2]);
    assert_eq!(found("static/docs/**", &[]), [1, 2, 3, 4]);
    assert_eq!(found("artifacts/static/docs/files", &[]), [1]);
    assert!(found("artifacts/static/docs", &[]).is_empty());
    assert_eq!(
        json(&mesh, &["tail", "--name", "static/docs-2", "--after", "0", "--count", "1"])["sequence"],
        5
    );

    // Where an image has the name, `--repository` means only that.
    assert_eq!(sequences(&json(&mesh, &["list", "--repository", "static/docs"])), [2]);
    assert_eq!(sequences(&json(&mesh, &["list", "--repository", "static/**"])), [2]);
    assert_eq!(
        json(&mesh, &["tail", "--repository", "static/**", "--after", "0", "--count", "1"])["sequence"],
        2
    );
    assert_eq!(sequences(&json(&mesh, &["list", "--repository", "static/docs-2"])), [5]);
    assert!(!events(&mesh, &["list", "--repository", "a", "--name", "a"]).status.success());

    let listed = json(&mesh, &["list"]);
    let first = &listed["events"][0];
    assert_eq!(first["repository_name"], "static/docs");
    assert_eq!(first["kind"], "published");
    assert_eq!(first["file"], "a.txt");
    assert_eq!(first["user"], first["origin"]["principal"]);
    assert_eq!(listed["events"][2]["kind"], "derived");
    let what = format!("static/docs a.txt by {}\n", first["user"].as_str().unwrap());
    for command in [&["list"][..], &["show", "1"], &["tail", "--after", "0", "--count", "1"]] {
        let said = text(&mesh, command);
        assert!(said.contains(&what), "{said}");
        assert!(said.contains(tag.as_str()), "{said}");
    }

    assert!(text(&mesh, &["lanes"]).contains("static claims application/vnd.ciq.static"));
    mesh.until("the plugin has handled the file", async || {
        mesh.api("/api/v1/events/1").await["subscribers"][0]["handled"] == true
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_includes_the_parts_of_a_plugin_only_by_name() {
    let (mesh, _receiver, sink) = with_receiver(&[]).await;
    let mesh = mesh.plugin("static").await;
    for repository in ["static/app", "artifacts/static/app/files", "artifacts/static/other/files"] {
        push(&mesh, repository, "1").await;
    }
    mesh.until("the sink has everything", async || lane(&mesh, &sink).await["lag"] == 0).await;

    let replay = ["replay", "--plugin", &sink, "--from", "1"];
    let by_repository = [&replay[..], &["--repository", "static/**"]].concat();
    assert_eq!(json(&mesh, &by_repository)["replayed"], 1);
    let by_name = [&replay[..], &["--name", "static/other"]].concat();
    assert_eq!(json(&mesh, &by_name)["replayed"], 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unknown_name_is_refused_and_a_closed_pipe_is_no_error() {
    let (mesh, _receiver, _) = with_receiver(&[]).await;
    let nobody = ["--plugin", "nobody"];
    for command in [&["list"][..], &["dead", "list"], &["dead", "redrive"], &["replay", "--from", "1"]] {
        let refused = events(&mesh, &[command, &nobody].concat());
        assert_eq!(refused.status.code(), Some(3), "{command:?}: {refused:?}");
    }

    let mut listing = mesh.command();
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let listing = listing.args(["events", "list"]).stdout(writer).output().unwrap();
    assert!(listing.status.success() && listing.stderr.is_empty(), "{listing:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn one_event_is_shown_in_full() {
    let (mesh, _receiver, sink) = with_receiver(&[]).await;
    let digest = push(&mesh, "a", "v1").await;
    mesh.until("it was delivered", async || lane(&mesh, &sink).await["lag"] == 0).await;

    let shown = json(&mesh, &["show", "1"]);
    assert_eq!(shown["event"]["digest"], digest);
    assert_eq!(shown["event"]["tag"], "v1");
    assert_eq!(shown["manifest"]["schemaVersion"], 2);
    assert_eq!(shown["subscribers"][0]["subscriber"], sink);
    assert_eq!(shown["subscribers"][0]["state"], "delivered");
    assert_eq!(shown["subscribers"][0]["handled"], true);
    let said = text(&mesh, &["show", "1"]);
    let width = sink.len();
    let table = format!(
        "{:width$}  STATE      ATTEMPTS  REASON  HANDLED\n{sink}  delivered                    yes\n",
        "FOR"
    );
    assert!(said.contains(&table), "{said}");

    let missing = events(&mesh, &["show", "99"]);
    assert_eq!(missing.status.code(), Some(3));
    assert!(String::from_utf8_lossy(&missing.stderr).contains("no event 99"), "{missing:?}");
}

/// A `gossamer events` process that follows the log. Killed when dropped.
struct Tail {
    child: std::process::Child,
    lines: mpsc::Receiver<String>,
}

impl Tail {
    fn start(mut command: Command) -> Self {
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let output = BufReader::new(child.stdout.take().unwrap());
        let (send, lines) = mpsc::channel();
        std::thread::spawn(move || output.lines().map_while(Result::ok).try_for_each(|line| send.send(line)));
        Self { child, lines }
    }

    /// The sequences that were printed since the last call.
    fn printed(&self) -> Vec<u64> {
        let number =
            |line: String| serde_json::from_str::<Value>(&line).unwrap()["sequence"].as_u64().unwrap();
        self.lines.try_iter().map(number).collect()
    }
}

impl Drop for Tail {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn following_continues_when_the_core_returns() {
    let mut mesh = TestMesh::start(PROGRAMS).await;
    push(&mesh, "a", "1").await;
    let mut command = mesh.command();
    command.args(["events", "tail", "--repository", "a", "--after", "0", "--output", "json"]);
    let tail = Tail::start(command);
    let mut printed = Vec::new();
    mesh.until("what was before is printed", async || {
        printed.extend(tail.printed());
        printed == [1]
    })
    .await;
    push(&mesh, "b", "1").await;
    push(&mesh, "a", "2").await;
    mesh.until("what is new is printed", async || {
        printed.extend(tail.printed());
        printed == [1, 3]
    })
    .await;

    mesh.core().kill();
    mesh.start_core();
    push(&mesh, "a", "3").await;

    mesh.until("what came after the restart is printed", async || {
        printed.extend(tail.printed());
        printed.len() >= 3
    })
    .await;
    assert_eq!(printed, [1, 3, 4], "nothing twice, nothing left out");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_of_events_does_not_keep_a_core_from_stopping() {
    let mut mesh = TestMesh::start(PROGRAMS).await;
    let stream = mesh.get("/api/v1/events/tail").await;
    assert_eq!(stream.status(), StatusCode::OK);
    let began = std::time::Instant::now();
    assert!(mesh.core().stop().success());
    assert!(began.elapsed() < std::time::Duration::from_secs(10), "{:?}", began.elapsed());
    drop(stream);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_letter_can_be_listed_and_redriven_or_dropped() {
    let (mesh, receiver, sink) = with_receiver(&[]).await;
    receiver.answer(|received| match received.place().0.as_str() {
        "bad" => (StatusCode::UNPROCESSABLE_ENTITY, None),
        _ => (StatusCode::OK, None),
    });
    for (repository, tag) in [("bad", "1"), ("good", "1"), ("bad", "2")] {
        push(&mesh, repository, tag).await;
    }
    let letters = || json(&mesh, &["dead", "list", "--plugin", &sink])["letters"].as_array().unwrap().clone();
    mesh.until("both are dead letters", async || letters().len() == 2).await;
    let letter = letters().remove(0);
    assert_eq!((&letter["sequence"], &letter["repository"]), (&Value::from(1), &Value::from("bad")));
    assert!(letter["reason"].as_str().unwrap().contains("422"), "{letter}");
    assert!(text(&mesh, &["dead", "list"]).contains("422"));
    assert_eq!(lane(&mesh, &sink).await["dead"], 2);
    assert_eq!(receiver.taken().len(), 1, "the other events were not delayed");

    let dropped = json(&mesh, &["dead", "delete", "--plugin", &sink, "--sequence", "1"]);
    assert_eq!(dropped["dropped"], 1);
    receiver.answer(|_| (StatusCode::OK, None));
    let redriven = json(&mesh, &["dead", "redrive", "--plugin", &sink]);
    assert_eq!(redriven["redriven"], 1);

    mesh.until("the other one is delivered", async || receiver.taken().len() == 2).await;
    assert_eq!(receiver.taken()[1].place(), ("bad".to_owned(), 3));
    mesh.until("no dead letters are left", async || letters().is_empty()).await;
    let nobody = events(&mesh, &["dead", "delete"]);
    assert_eq!(nobody.status.code(), Some(2), "the subscriber is required: {nobody:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn events_can_be_delivered_again() {
    let (mesh, receiver, sink) = with_receiver(&[]).await;
    for tag in ["1", "2", "3"] {
        push(&mesh, "a", tag).await;
    }
    mesh.until("they arrived", async || receiver.taken().len() == 3).await;
    mesh.until("and that is known", async || lane(&mesh, &sink).await["lag"] == 0).await;

    let replayed = json(&mesh, &["replay", "--plugin", &sink, "--from", "2"]);
    assert_eq!(replayed["replayed"], 2);

    mesh.until("two arrived once more", async || receiver.taken().len() == 5).await;
    let received = receiver.taken();
    let ids: std::collections::BTreeSet<_> =
        received.iter().map(|one| one.header("webhook-id").to_owned()).collect();
    assert_eq!(ids.len(), 5, "the ids let a receiver recognize repeated events");
    assert_eq!([received[3].place().1, received[4].place().1], [2, 3]);
    let unknown = events(&mesh, &["replay", "--plugin", "nobody", "--from", "1"]);
    assert_eq!(unknown.status.code(), Some(3));
}

#[tokio::test(flavor = "multi_thread")]
async fn lanes_show_who_is_behind() {
    let (mesh, mut receiver, sink) = with_receiver(&[]).await;
    receiver.stop().await;
    push(&mesh, "a", "1").await;
    mesh.until("the sink is behind", async || lane(&mesh, &sink).await["lag"] == 1).await;
    let table = text(&mesh, &["lanes"]);
    assert!(table.contains(&sink) && table.contains("The log ends at event 1"), "{table}");
    assert_eq!(json(&mesh, &["show", "1"])["subscribers"][0]["handled"], false);

    receiver.resume().await;
    mesh.until("the sink has everything", async || lane(&mesh, &sink).await["lag"] == 0).await;
    assert_eq!(json(&mesh, &["lanes", "--plugin", &sink])["subscribers"][0]["dead"], 0);
    assert_eq!(events(&mesh, &["lanes", "--plugin", "nobody"]).status.code(), Some(3));
}

#[tokio::test(flavor = "multi_thread")]
async fn bit_rot_in_the_log_is_reported() {
    let mut mesh = TestMesh::start(PROGRAMS).await;
    for tag in ["1", "2", "3"] {
        push(&mesh, "a", tag).await;
    }
    assert_eq!(json(&mesh, &["verify"])["checked"], 3);
    assert!(mesh.core().stop().success());
    rot(&mesh.path("core/registry"));
    mesh.start_core();

    let verified = events(&mesh, &["verify", "--output", "json"]);
    assert_eq!(verified.status.code(), Some(6), "{verified:?}");
    let found: Value = serde_json::from_slice(&verified.stdout).unwrap();
    let damaged: Vec<_> = found["damaged"].as_array().unwrap().iter().map(|one| &one["sequence"]).collect();
    assert_eq!(damaged, [2, 3], "{found}");
    assert!(text(&mesh, &["list"]).contains("DAMAGED"));
    assert_eq!(sequences(&json(&mesh, &["list", "--no-derived"])), [1, 2, 3]);
    assert!(text(&mesh, &["lanes"]).contains("damaged"));
}

/// Flips a bit in the tag of the second event and in the manifest of the third.
fn rot(registry: &std::path::Path) {
    let database = rusqlite::Connection::open(registry.join("catalog.db")).unwrap();
    assert_eq!(database.execute("UPDATE events SET tag = 'x' WHERE sequence = 2", []).unwrap(), 1);
    let sql =
        "UPDATE contents SET bytes = x'7b7d' WHERE digest = (SELECT digest FROM events WHERE sequence = 3)";
    assert_eq!(database.execute(sql, []).unwrap(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_administrators_can_read_events() {
    let mesh = TestMesh::start(PROGRAMS).await;
    let config = mesh.path("private.toml");
    let data = mesh.path("private");
    let text = format!(
        "mesh = \"test\"\ndata = {data:?}\nlisten = \"127.0.0.1:0\"\nmesh_listen = \"127.0.0.1:0\"\n\
         [cluster]\nlisten = \"127.0.0.1:0\"\n"
    );
    std::fs::write(&config, text).unwrap();
    let mut command = mesh.command();
    command.args(["core", "--output", "json", "--config"]).arg(&config);
    let (_core, line) =
        gossamer_tests::process::Process::start_and_read_line(&mut command, &mesh.path("private.log"));
    let address = serde_json::from_str::<Value>(&line).unwrap()["http"].as_str().unwrap().to_owned();
    for path in ["", "/1", "/tail", "/lanes", "/dead"] {
        let answer = mesh.client().get(format!("http://{address}/api/v1/events{path}")).send().await.unwrap();
        assert_eq!(answer.status(), StatusCode::UNAUTHORIZED, "{path}");
    }
    for path in ["replay", "verify", "dead/redrive", "dead/drop"] {
        let answer =
            mesh.client().post(format!("http://{address}/api/v1/events/{path}")).send().await.unwrap();
        assert_eq!(answer.status(), StatusCode::UNAUTHORIZED, "{path}");
    }
}
