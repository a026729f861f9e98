//! Real go-plugin peers: hosts and plugins in Go, unmodified binaries, Python, and our own guest in every combination.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use gossamer_goplugin::host::{Cookie, Launch, Output, Plugin, Sink, StartError, Stopped};
use gossamer_tests::tool::run;
use gossamer_tests::wait;
use serde_json::json;
use tonic::service::Routes;
use tonic::{Request, Response, Status};

mod counter {
    #![expect(clippy::allow_attributes, clippy::too_many_lines, reason = "generated")]
    include!(concat!(env!("OUT_DIR"), "/counter/proto.rs"));
}

use counter::add_helper_server::{AddHelper, AddHelperServer};
use counter::{SumRequest, SumResponse};

pub(crate) const GUEST: &str = env!("CARGO_BIN_EXE_goplugin-guest");

/// A third-party program, installed by `tests/fixtures/goplugin/peers target/goplugin-peers`.
pub(crate) fn peer(name: &str) -> Option<PathBuf> {
    gossamer_tests::tool::find_peer("goplugin", name)
}

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures/goplugin").join(name)
}

fn launch(program: impl AsRef<Path>) -> (Launch, Heard) {
    let cookie = Cookie { key: "BASIC_PLUGIN".into(), value: "hello".into() };
    let heard = Heard::default();
    let ear = heard.clone();
    let sink = Sink::new(move |output| ear.0.lock().unwrap().push(output));
    (Launch { sink, ..Launch::new(program.as_ref(), cookie, [1]) }, heard)
}

/// The same, started in `directory`.
fn in_directory(directory: &Path, program: &Path) -> (Launch, Heard) {
    let (mut launch, heard) = launch("/usr/bin/env");
    launch.arguments = vec!["-C".into(), directory.into(), program.into()];
    (launch, heard)
}

#[derive(Clone, Default)]
struct Heard(Arc<Mutex<Vec<Output>>>);

impl Heard {
    async fn eventually(&self, what: &str, wanted: impl Fn(&Output) -> bool) {
        wait::until(what, async || {
            let heard = self.0.lock().unwrap();
            if heard.iter().any(&wanted) { Ok(()) } else { Err(format!("{heard:?}")) }
        })
        .await;
    }
}

/// What every key-value plugin must do, whatever its language.
async fn stores_and_answers(plugin: &Plugin) {
    plugin.ping().await.unwrap();
    plugin.call_json("proto.KV/Put", &json!({"key": "a", "value": "aGVsbG8="})).await.unwrap();
    let answer = plugin.call_json("proto.KV/Get", &json!({"key": "a"})).await.unwrap();
    let text = answer[0]["value"].as_str().unwrap();
    assert!(text.starts_with("aGVsbG8"), "{text}");
    let services = plugin.catalogue().await.unwrap().services();
    assert!(services.iter().any(|service| service.name == "proto.KV"), "{services:?}");
    assert!(plugin.call_json("proto.KV/None", &json!({})).await.is_err());
    assert!(plugin.call_json("proto.KV/Get", &json!({"key": 5})).await.is_err());
}

#[tokio::test]
async fn a_rust_host_runs_a_rust_plugin_with_and_without_tls() {
    for mutual_tls in [false, true] {
        let (launch, heard) = launch(GUEST);
        let plugin = Launch { mutual_tls, ..launch }.start().await.unwrap();
        stores_and_answers(&plugin).await;
        heard
            .eventually("its print", |output| matches!(output, Output::Stdout(bytes) if bytes == "put a\n"))
            .await;
        heard
            .eventually("its log", |output| {
                matches!(output, Output::Log(record) if record.message == "Stored" && record.pairs["bytes"] == 5)
            })
            .await;
        assert_eq!(plugin.stop().await, Stopped::Orderly("exited with 0".into()));
    }
}

#[tokio::test]
async fn a_rust_host_runs_gos_own_example_with_and_without_tls() {
    let Some(program) = peer("go-kv-plugin") else { return };
    // It stores its values in files in its working directory.
    let directory = tempfile::tempdir().unwrap();
    for mutual_tls in [false, true] {
        let (launch, _) = in_directory(directory.path(), &program);
        let plugin = Launch { mutual_tls, ..launch }.start().await.unwrap();
        stores_and_answers(&plugin).await;
        let pid = plugin.pid();
        assert!(matches!(plugin.stop().await, Stopped::Orderly(_)));
        assert!(!Path::new(&format!("/proc/{pid}")).exists());
    }
}

#[tokio::test]
async fn a_plugin_is_found_again_also_under_tls() {
    for (program, mutual_tls) in [(GUEST, true), (GUEST, false)] {
        let (launch, _) = launch(program);
        let plugin = Launch { mutual_tls, outlives: true, ..launch }.start().await.unwrap();
        stores_and_answers(&plugin).await;
        let kept = serde_json::to_string(plugin.reattach()).unwrap();
        drop(plugin);
        let found: gossamer_goplugin::host::Reattach = serde_json::from_str(&kept).unwrap();
        assert!(found.is_alive());
        let again = found.attach(Sink::tracing()).await.unwrap();
        let answer = again.call_json("proto.KV/Get", &json!({"key": "a"})).await.unwrap();
        assert_eq!(answer[0]["value"], "aGVsbG8=");
        assert!(matches!(again.stop().await, Stopped::Orderly(_)));
        assert!(!found.is_alive());
        assert!(matches!(found.attach(Sink::tracing()).await, Err(StartError::Gone(_))));
    }
}

#[tokio::test]
async fn each_failure_at_the_start_has_its_own_error_and_leaves_nothing_behind() {
    let directory = tempfile::tempdir().unwrap();
    let start = async |fault: &str| {
        let (mut launch, _) = launch(GUEST);
        launch.environment.push(("GUEST_FAULT".into(), fault.into()));
        // Some never say anything. The others must not be given up before that, even on a busy machine.
        let is_mute = ["mute", "fork"].contains(&fault);
        launch.start_within = Duration::from_secs(if is_mute { 2 } else { 60 });
        launch.directory = Some(directory.path().to_owned());
        launch.start().await.unwrap_err()
    };
    assert!(matches!(start("mute").await, StartError::Silent(_)));
    let error = start("garbage").await;
    assert!(
        matches!(&error, StartError::Handshake { program, .. } if program.contains("mode 7")),
        "{error:?}"
    );
    assert!(matches!(start("netrpc").await, StartError::Handshake { .. }));
    let error = start("exit").await;
    assert!(
        matches!(&error, StartError::Exited { how, wrote } if how == "exited with 4" && wrote == "no licence file"),
        "{error:?}"
    );
    // The child that it left keeps its output open, and is killed with the process group.
    assert!(matches!(start("fork").await, StartError::Silent(_) | StartError::Exited { .. }));
    assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0);

    let (mut wrong, _) = launch(GUEST);
    wrong.cookie.value = "other".into();
    let error = wrong.start().await.unwrap_err();
    assert!(
        matches!(&error, StartError::Exited { wrote, .. } if wrote.contains("This binary is a plugin")),
        "{error:?}"
    );
    let (mut wrong, _) = launch(GUEST);
    wrong.versions = [7].into();
    assert!(matches!(wrong.start().await, Err(StartError::Version { plugin: 1, .. })));
    let (mut wrong, _) = launch(GUEST);
    wrong.checksum = Some([0; 32]);
    assert!(matches!(wrong.start().await, Err(StartError::Pin(_))));
    let (wrong, _) = launch("/does/not/exist");
    assert!(matches!(wrong.start().await, Err(StartError::Execute { .. })));
}

#[tokio::test]
async fn the_highest_common_version_is_spoken() {
    let (mut launch, _) = launch(GUEST);
    launch.versions = [1, 2, 3, 4].into();
    let plugin = launch.start().await.unwrap();
    assert_eq!(plugin.version(), 3);
    plugin.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn gos_own_hosts_run_a_rust_plugin() {
    let (Some(host), Some(counting)) = (peer("go-kv-host"), peer("go-counter-host")) else { return };
    run(Command::new(host).args(["put", "a", "hello"]).env("KV_PLUGIN", GUEST));
    // The host calculates the sum: the plugin calls it back through the broker.
    run(Command::new(counting)
        .args(["put", "a", "2"])
        .env("COUNTER_PLUGIN", GUEST)
        .env("GUEST_COUNTER", "1"));
}

#[tokio::test]
async fn a_plugin_in_go_or_rust_calls_its_host_back_through_the_broker() {
    let programs = [Some(PathBuf::from(GUEST)), peer("go-counter-plugin")];
    for (program, mutual_tls) in programs.into_iter().flatten().zip([true, false]) {
        let directory = tempfile::tempdir().unwrap();
        let (mut launch, _) = in_directory(directory.path(), &program);
        launch.environment.push(("GUEST_COUNTER".into(), "1".into()));
        let plugin = Launch { mutual_tls, ..launch }.start().await.unwrap();
        for total in ["3", "6"] {
            let id = plugin.broker().next_id();
            plugin.broker().serve(id, Routes::new(AddHelperServer::new(Adder))).await.unwrap();
            let request = json!({"addServer": id, "key": "a", "value": 3});
            plugin.call_json("proto.Counter/Put", &request).await.unwrap();
            let answer = plugin.call_json("proto.Counter/Get", &json!({"key": "a"})).await.unwrap();
            assert_eq!(answer[0]["value"], total);
        }
        assert!(matches!(plugin.stop().await, Stopped::Orderly(_)));
    }
}

#[tokio::test]
async fn a_stock_binary_of_debian_is_configured_and_called() {
    let Some(stock) = peer("crowdsec") else { return };
    let dummy = stock.join("usr/lib/crowdsec/plugins/dummy");
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("out");
    for mutual_tls in [false, true] {
        let cookie = Cookie { key: "CROWDSEC_PLUGIN_KEY".into(), value: "x".into() };
        let launch = Launch { mutual_tls, ..Launch::new(&dummy, cookie, [1]) };
        let plugin = launch.start().await.unwrap();
        assert!(plugin.catalogue().await.is_err(), "go-plugin 1.0.1 has no reflection");
        let config = format!("name: n\nlog_level: info\noutput_file: {}\n", file.display());
        // Config { bytes config = 2 }, Notification { string text = 1; string name = 2 }
        let config = [&[0x12, u8::try_from(config.len()).unwrap()][..], config.as_bytes()].concat();
        plugin.call("proto.Notifier/Configure", config.into()).await.unwrap();
        let notification = [b"\x0a\x05hello".as_slice(), b"\x12\x01n"].concat();
        plugin.call("proto.Notifier/Notify", notification.into()).await.unwrap();
        assert!(matches!(plugin.stop().await, Stopped::Orderly(_)));
    }
    assert_eq!(std::fs::read_to_string(file).unwrap().matches("hello").count(), 2);
}

#[tokio::test]
async fn a_python_plugin_and_a_python_host_share_the_protocol() {
    let Some(packages) = peer("python") else { return };
    for mutual_tls in [false, true] {
        let (mut launch, heard) = launch("/usr/bin/env");
        launch.arguments = vec!["python3".into(), fixture("kv_plugin.py").into()];
        launch.environment.push(("PYTHONPATH".into(), packages.clone().into()));
        let plugin = Launch { mutual_tls, ..launch }.start().await.unwrap();
        plugin.ping().await.unwrap();
        plugin.call("proto.KV/Put", b"\x0a\x01a\x12\x05hello".to_vec().into()).await.unwrap();
        let answer = plugin.call("proto.KV/Get", b"\x0a\x01a".to_vec().into()).await.unwrap();
        assert_eq!(answer[0].as_ref(), b"\x0a\x05hello");
        heard
            .eventually(
                "its print",
                |output| matches!(output, Output::Stdout(bytes) if bytes.starts_with(b"put")),
            )
            .await;
        assert!(matches!(plugin.stop().await, Stopped::Orderly(_)));

        let mut host = Command::new("python3");
        host.arg(fixture("kv_host.py"))
            .arg(GUEST)
            .args(mutual_tls.then_some("tls"))
            .env("PYTHONPATH", &packages);
        assert_eq!(run(&mut host), "hello\n");
    }
}

/// The host's helper that adds numbers for the plugin.
struct Adder;

#[tonic::async_trait]
impl AddHelper for Adder {
    async fn sum(&self, request: Request<SumRequest>) -> Result<Response<SumResponse>, Status> {
        let SumRequest { a, b } = request.into_inner();
        Ok(Response::new(SumResponse { r: a + b }))
    }
}
