//! An agent keeps its processes in the configured state, even if they crash or the agent itself is restarted.

mod daemon;
mod faults;
mod sidecars;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use gossamer_tests::load::Load;
use gossamer_tests::mesh::TestMesh;
use gossamer_tests::process::Process;
use gossamer_tests::tool;
use gossamer_tests::{ports, wait};
use reqwest::{Client, StatusCode};
use rustix::process::{Pid, Signal, kill_process, test_kill_process};
use serde_json::{Value, json};

use crate::core;

/// An agent process and the command line that controls it. Its processes end with it.
pub(crate) struct Agent {
    mesh: TestMesh,
    process: Option<Process>,
    config: String,
    /// Additional environment variables of the agent.
    variables: BTreeMap<&'static str, &'static str>,
}

/// Queries about members of the mesh go to the core that `new` starts.
impl Agent {
    /// An agent that is a member of a mesh and may run every plugin. It is not started yet.
    pub(crate) async fn new() -> Self {
        let mesh = core().await;
        let directory = mesh.path("agent");
        std::fs::create_dir_all(&directory).unwrap();
        let grant = json!({ "agent": ["*"], "media_types": ["*"], "ttl_seconds": 600 });
        let token = mesh.create_token(grant).await;
        std::fs::write(directory.join("token"), token).unwrap();
        Self {
            mesh,
            process: None,
            config: "data = \"data\"\njoin_file = \"token\"\nsurvive_seconds = 30\n".to_owned(),
            variables: BTreeMap::new(),
        }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.mesh.path("agent").join(name)
    }

    /// Adds a process that runs `command`, with additional lines of configuration.
    pub(crate) fn add(&mut self, name: &str, command: &[&str], more: &str) {
        self.manifest(name, &json!({ "name": name, "command": command }));
        self.config += &format!("[[process]]\nname = {name:?}\nmanifest = \"{name}.json\"\n{more}\n");
    }

    /// Adds lines to the configuration.
    pub(crate) fn configure_with(&mut self, more: &str) {
        self.config += more;
    }

    pub(crate) fn mesh(&self) -> &TestMesh {
        &self.mesh
    }

    pub(crate) fn manifest(&self, name: &str, manifest: &Value) {
        std::fs::write(self.path(&format!("{name}.json")), manifest.to_string()).unwrap();
    }

    /// Starts the agent, or restarts it.
    pub(crate) fn start(&mut self) {
        self.configure();
        let mut command = self.mesh.command();
        command.args(["agent", "--output", "json", "--config"]).arg(self.path("agent.toml"));
        command.envs(&self.variables);
        let (process, _) = Process::start_and_read_line(&mut command, &self.path("agent.log"));
        self.process = Some(process);
    }

    fn configure(&self) {
        std::fs::write(self.path("agent.toml"), &self.config).unwrap();
    }

    fn command(&self, arguments: &[&str]) -> std::process::Command {
        let mut command = self.mesh.command();
        command.arg("agent").args(arguments).arg("--config").arg(self.path("agent.toml"));
        command
    }

    pub(crate) fn run(&self, arguments: &[&str]) -> String {
        tool::run(&mut self.command(arguments))
    }

    pub(crate) fn status(&self, name: &str) -> Vec<Value> {
        let output = tool::output(self.command(&["status", name]).args(["--output", "json"]));
        let report: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        report["processes"].as_array().cloned().unwrap_or_default()
    }

    /// Waits until every instance of a process is in this state, and returns their process ids. A new agent lists what
    /// its predecessor has left as running before it knows the id, so this waits for that, too.
    pub(crate) async fn until(&self, name: &str, state: &str) -> Vec<i32> {
        let look = async || {
            let all = self.status(name);
            let has_state = !all.is_empty() && all.iter().all(|process| process["state"] == state);
            let pids = all.iter().filter_map(|process| process["pid"].as_i64());
            let pids: Vec<_> = pids.map(|pid| i32::try_from(pid).unwrap()).collect();
            let lacks_pid = state == "running" && pids.len() < all.len();
            if has_state && !lacks_pid { Ok(pids) } else { Err(Value::from(all)) }
        };
        self.mesh.until(&format!("{name} is {state}"), look).await
    }

    fn kill(&mut self) {
        self.process.as_mut().unwrap().kill();
    }

    pub(crate) async fn gone(&self, pids: &[i32]) {
        self.mesh.until("the processes have exited", async || !pids.iter().any(|pid| is_there(*pid))).await;
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        // Processes that a killed agent has left behind must not outlive the test.
        if let Some(process) = &mut self.process
            && !std::thread::panicking()
            && process.is_running()
        {
            process.stop();
        }
    }
}

pub(crate) fn is_there(pid: i32) -> bool {
    Pid::from_raw(pid).is_some_and(|pid| test_kill_process(pid).is_ok())
}

/// The static plugin, which joins on its own.
const STATIC: &str = "plugin = \"static\"\nmedia_types = [\"application/vnd.ciq.static.*\"]\n";

async fn with_static(more: &str) -> Agent {
    let mut agent = Agent::new().await;
    let program = agent.mesh.command().get_program().to_str().unwrap().to_owned();
    agent.add("static", &[&program, "plugin", "run", "static"], &format!("{STATIC}{more}"));
    agent.start();
    agent.until("static", "running").await;
    agent
}

/// Reads and writes that only the plugin can answer.
fn load(mesh: &TestMesh) -> Load {
    let base = mesh.base();
    Load::start(mesh.client(), 4, Duration::from_millis(40), move |client: &Client, number| {
        if number.is_multiple_of(2) {
            client.get(format!("{base}/artifacts/static/api/v1/doc/swagger.yaml"))
        } else {
            client.put(format!("{base}/artifacts/static/docs{}/file/f{number}", number % 5)).body("content")
        }
    })
}

async fn goes_on(mesh: &TestMesh, load: &Load) {
    let before = load.good();
    mesh.until("requests continue to succeed", async || load.good() > before + 30).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn processes_start_and_stop_with_the_configuration() {
    let mut agent = Agent::new().await;
    agent.add("one", &["sleep", "1000"], "instances = 2\n");
    agent.start();
    let [first, second] = agent.until("one", "running").await.try_into().unwrap();

    agent.add("two", &["sleep", "2000"], "");
    agent.configure();
    assert_eq!(agent.run(&["upgrade", "--dry-run"]), "take two.1\n");
    assert!(agent.status("two").is_empty());
    assert_eq!(agent.run(&["upgrade"]), "take two.1\n");
    assert_eq!(agent.until("one", "running").await, [first, second], "the processes were not restarted");

    agent.run(&["stop", "one.2"]);
    agent.gone(&[second]).await;
    assert!(is_there(first));
    agent.run(&["detach"]);
    assert!(agent.process.as_mut().unwrap().wait().success());
    agent.start();
    agent.until("one.2", "stopped").await;
    agent.run(&["start", "one.2"]);
    assert_eq!(agent.until("one", "running").await[0], first);

    let before = agent.until("two", "running").await;
    agent.run(&["restart", "two"]);
    agent.gone(&before).await;
    let after = agent.until("two", "running").await;
    assert!(agent.process.as_mut().unwrap().stop().success());
    agent.gone(&[first, after[0]]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_are_restricted_to_the_owner_and_explain_errors() {
    use std::os::unix::fs::PermissionsExt as _;
    let mut agent = Agent::new().await;
    let output = tool::output(&mut agent.command(&["status"]));
    assert!(!output.status.success());
    agent.add("one", &["sleep", "1000"], "");
    agent.start();
    let socket = std::fs::metadata(agent.path("data/agent.sock")).unwrap();
    assert_eq!(socket.permissions().mode() & 0o777, 0o600);
    for name in ["nobody", "no/body?x", "../reload"] {
        let refused = tool::output(&mut agent.command(&["stop", name]));
        let said = String::from_utf8_lossy(&refused.stderr);
        assert!(refused.status.code() == Some(3) && said.contains("no process is called"), "{name}: {said}");
    }
    agent.config += "[[process]]\nname = \"two\"\nmanifest = \"gone.json\"\n";
    agent.configure();
    let refused = tool::output(&mut agent.command(&["upgrade"]));
    assert!(String::from_utf8_lossy(&refused.stderr).contains("gone.json"));
    agent.until("one", "running").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn process_output_is_kept_and_can_be_followed_from_an_offset() {
    let mut agent = Agent::new().await;
    agent.add(
        "talker",
        &["sh", "-c", "i=0; while sleep 0.05; do i=$((i+1)); echo line $i; echo err >&2; done"],
        "",
    );
    agent.start();
    agent
        .mesh
        .until("it has written output", async || {
            let said = tool::output(&mut agent.command(&["logs", "talker"])).stdout;
            String::from_utf8_lossy(&said).contains("line 3")
        })
        .await;
    let text = agent.run(&["logs", "talker", "--from", "0"]);
    assert!(text.starts_with("line 1\nerr\nline 2\n"), "{text}");
    assert!(agent.run(&["logs", "talker", "--from", "7"]).starts_with("err\nline 2\n"));
    let lines = agent.run(&["logs", "talker", "--from", "7", "--output", "json"]);
    let lines: Vec<Value> = lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(lines[0], json!({ "offset": 7, "line": "err" }));
    assert_eq!(lines[1], json!({ "offset": 11, "line": "line 2" }));

    let mut follow = agent.command(&["logs", "-f", "talker.1"]);
    let (mut following, line) = Process::start_and_read_line(&mut follow, &agent.path("follow.log"));
    assert!(line.starts_with("line") || line.starts_with("err"), "{line}");
    assert!(following.is_running());
}

/// A command line for `gossamer agent exec` that ends with the command to run.
fn beside(agent: &Agent, process: &str, script: &str) -> std::process::Command {
    let mut command = agent.mesh.command();
    command.env("GOSSAMER_AGENT_CONFIG", agent.path("agent.toml"));
    command.args(["agent", "exec", process, "--", "sh", "-c", script]);
    command
}

#[tokio::test(flavor = "multi_thread")]
async fn exec_runs_a_command_next_to_a_process_as_if_it_ran_locally() {
    use std::io::{BufRead as _, BufReader, Write as _};
    use std::process::Stdio;
    let mut agent = Agent::new().await;
    agent.manifest(
        "one",
        &json!({ "name": "one", "command": ["sleep", "1000"], "environment": { "MARK": "its" } }),
    );
    agent.config += "[[process]]\nname = \"one\"\nmanifest = \"one.json\"\n";
    agent.start();
    agent.until("one", "running").await;

    let script = "while read line; do echo \"$MARK $line\"; done; echo over >&2; exit 4";
    let mut command = beside(&agent, "one", script);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    let (mut input, mut output) = (child.stdin.take().unwrap(), BufReader::new(child.stdout.take().unwrap()));
    for number in 1..=3 {
        writeln!(input, "{number}").unwrap();
        let mut line = String::new();
        output.read_line(&mut line).unwrap();
        assert_eq!(line, format!("its {number}\n"));
    }
    drop(input);
    let ended = child.wait_with_output().unwrap();
    assert_eq!((ended.status.code(), ended.stderr.as_slice()), (Some(4), b"over\n".as_slice()));

    let unknown = tool::output(&mut beside(&agent, "two", "exit"));
    assert_eq!(unknown.status.code(), Some(3), "{}", String::from_utf8_lossy(&unknown.stderr));
}

#[tokio::test(flavor = "multi_thread")]
async fn exec_reports_the_answer_although_its_input_goes_on() {
    let mut agent = Agent::new().await;
    agent.add("one", &["sleep", "1000"], "");
    agent.start();
    agent.until("one", "running").await;
    let with_endless_input = |process, script| {
        let zeros = std::fs::File::open("/dev/zero").unwrap();
        let ended = tool::output_for(&mut beside(&agent, process, script), zeros);
        (ended.status.code(), ended.stdout.len(), String::from_utf8(ended.stderr).unwrap())
    };
    // Whether the client writes again before it has read the answer is a matter of chance.
    for _ in 0..10 {
        let (code, _, said) = with_endless_input("two", "exit");
        assert_eq!(code, Some(3), "{said}");
        assert_eq!(with_endless_input("one", "head -c 300000; exit 4"), (Some(4), 300_000, String::new()));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn exec_kills_the_command_of_a_client_that_dies_and_does_not_end_its_input() {
    use std::io::{BufRead as _, BufReader};
    use std::process::Stdio;
    let mut agent = Agent::new().await;
    agent.add("one", &["sleep", "1000"], "");
    agent.start();
    agent.until("one", "running").await;
    let completed = agent.path("completed");
    let script = format!("echo $$; read line; : >{completed:?}; sleep 1000");
    let mut client =
        beside(&agent, "one", &script).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut line = String::new();
    BufReader::new(client.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
    let command = Pid::from_raw(line.trim().parse().unwrap()).unwrap();
    assert!(test_kill_process(command).is_ok());

    // `wait` would close it first.
    let _input = client.stdin.take();
    client.kill().unwrap();
    client.wait().unwrap();
    agent.mesh.until("the command is killed", async || test_kill_process(command).is_err()).await;
    assert!(!completed.exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn exec_gives_the_command_the_callers_terminal() {
    let Some(script) = tool::find("script") else { return };
    let mut agent = Agent::new().await;
    agent.add("one", &["sleep", "1000"], "");
    agent.start();
    agent.until("one", "running").await;
    let sized = "until [ \"$(stty size)\" = \"50 100\" ]; do sleep 0.1; done; echo the same size";
    let gossamer = agent.mesh.command().get_program().to_owned();
    // A terminal of that size with a shell that gets the command line from its environment.
    let mut terminal = std::process::Command::new(script);
    let typed = "stty rows 50 cols 100; \"$GOSSAMER\" agent exec one -- sh -c \"$SIZED\"";
    terminal.args(["-qec", typed, "/dev/null"]).env("SIZED", sized).env("GOSSAMER", gossamer);
    terminal.env("GOSSAMER_AGENT_CONFIG", agent.path("agent.toml"));
    assert!(tool::run(&mut terminal).ends_with("the same size\r\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_plugin_loses_its_routes_at_once_and_is_restarted() {
    let agent = with_static("").await;
    let node = agent.mesh.instances("static").await.pop().unwrap();
    let is_routed = async || agent.mesh.instances("static").await.contains(&node);
    // With gossip alone it always takes more than two seconds. Whatever else the machine does can only add to that, so
    // the fastest of several times counts. `tests/benches/agent` measures it on an idle machine.
    let mut fastest = Duration::MAX;
    for _ in 0..5 {
        let [pid] = agent.until("static", "running").await.try_into().unwrap();
        let killed = Instant::now();
        kill_process(Pid::from_raw(pid).unwrap(), Signal::KILL).unwrap();
        wait::closely("the routes are removed", async || !is_routed().await).await;
        fastest = fastest.min(killed.elapsed());
        agent.mesh.until("the plugin is routed to again", &is_routed).await;
        if fastest < Duration::from_secs(1) {
            return;
        }
    }
    panic!("it took at least {fastest:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn processes_keep_running_when_their_agent_is_killed_or_detached() {
    let mut agent = with_static("").await;
    let pids = agent.until("static", "running").await;
    let load = load(&agent.mesh);
    goes_on(&agent.mesh, &load).await;
    agent.kill();
    goes_on(&agent.mesh, &load).await;
    agent.start();
    assert_eq!(agent.until("static", "running").await, pids);
    agent.run(&["detach"]);
    assert!(agent.process.as_mut().unwrap().wait().success());
    agent.start();
    assert_eq!(agent.until("static", "running").await, pids);
    goes_on(&agent.mesh, &load).await;
    assert_eq!(load.finish().await.failed, Vec::<String>::new());
    // The new agent also notices when they exit.
    kill_process(Pid::from_raw(pids[0]).unwrap(), Signal::KILL).unwrap();
    agent.mesh.until("another process runs", async || agent.until("static", "running").await != pids).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_that_cannot_be_recovered_at_first_keeps_running() {
    let mut agent = Agent::new().await;
    agent.add("one", &["sleep", "1000"], "");
    agent.start();
    let pids = agent.until("one", "running").await;
    agent.kill();
    // The agent cannot write its own process id there, as on a full disk.
    let owner = agent.path("data/processes/one.1/0/run/driver/owner.json");
    std::fs::remove_file(&owner).unwrap();
    std::fs::create_dir(&owner).unwrap();
    agent.start();
    let is_listed = async || agent.status("one").first().is_some_and(|one| one["state"] == "running");
    agent.mesh.until("the process is listed as running", is_listed).await;
    std::fs::remove_dir(&owner).unwrap();
    assert_eq!(agent.until("one", "running").await, pids);
    agent.run(&["stop", "one"]);
    agent.gone(&pids).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_process_is_left_over_when_the_agent_does_not_return() {
    let mut agent = Agent::new().await;
    agent.config = agent.config.replace("survive_seconds = 30", "survive_seconds = 1");
    agent.add("family", &["sh", "-c", "sleep 1000 & setsid sleep 1001 & wait"], "");
    agent.start();
    let pids = agent.until("family", "running").await;
    agent.kill();
    agent.gone(&pids).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upgrade_under_load_fails_no_request_and_one_that_never_becomes_ready_changes_nothing() {
    let agent = with_static("failures_max = 1\n").await;
    let pids = agent.until("static", "running").await;
    let program = agent.mesh.command().get_program().to_str().unwrap().to_owned();
    let load = load(&agent.mesh);
    goes_on(&agent.mesh, &load).await;

    let manifest = |command: &[&str]| {
        let command: Vec<_> = command.to_vec();
        json!({ "name": "static", "command": command, "environment": { "GOSSAMER_LOG": "debug" } })
    };
    agent.manifest("static", &manifest(&[&program, "plugin", "run", "static"]));
    assert_eq!(agent.run(&["upgrade"]), "replace static.1\n");
    agent.gone(&pids).await;
    let pids = agent.until("static", "running").await;
    goes_on(&agent.mesh, &load).await;

    agent.manifest("static", &manifest(&["false"]));
    let failed = tool::output(&mut agent.command(&["upgrade"]));
    assert!(String::from_utf8_lossy(&failed.stderr).contains("exited with 1"), "{failed:?}");
    assert_eq!(agent.until("static", "outdated").await, pids);
    goes_on(&agent.mesh, &load).await;
    assert_eq!(load.finish().await.failed, Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_mesh_lists_the_processes_of_agents() {
    let agent = with_static("").await;
    let node = agent.mesh.instances("static").await.pop().unwrap();
    agent.mesh.eventually("/api/v1/processes", StatusCode::OK).await;
    agent
        .mesh
        .until("the agent has reported its processes", async || {
            let told = agent.mesh.api("/api/v1/processes").await;
            told["agents"][0]["processes"][0]["node"] == node.as_str()
        })
        .await;
    let told = agent.mesh.api("/api/v1/processes").await;
    assert_eq!(told["agents"][0]["processes"][0]["state"], "running");
    let shown = tool::run(agent.mesh.command().args(["mesh", "processes"]));
    assert!(shown.contains("static.1") && shown.contains("running"), "{shown}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_mesh_lists_the_drivers_of_agents_and_their_changes() {
    let mut agent = Agent::new().await;
    let socket = agent.path("docker.sock");
    std::fs::write(agent.path("drivers.toml"), format!("[container]\nsocket = {socket:?}\n")).unwrap();
    agent.config.insert_str(0, "drivers = \"drivers.toml\"\n");
    std::fs::write(agent.path("image.json"), r#"{ "name": "image", "image_and_tag": "none.test/image:1" }"#)
        .unwrap();
    agent.config.push_str("[[process]]\nname = \"image\"\nmanifest = \"image.json\"\n");
    agent.start();
    let container = async || {
        let told = agent.mesh.api("/api/v1/processes").await;
        let drivers = told["agents"][0]["drivers"].as_array().cloned().unwrap_or_default();
        drivers.into_iter().find(|driver| driver["name"] == "container").unwrap_or_default()
    };
    let up = async |number: u8| {
        let metrics = agent.mesh.get("/metrics").await.text().await.unwrap();
        metrics.lines().any(|line| line.ends_with(&format!("driver=\"container\"}} {number}")))
    };
    agent.mesh.until("the driver is announced", async || container().await["health"] == "undetected").await;
    assert!(up(0).await);

    // The only part of a daemon's API that the driver uses to detect it.
    let version = axum::routing::get(async || axum::Json(json!({ "Version": "99.1" })));
    let daemon = axum::Router::new().route("/version", version);
    let listener = tokio::net::UnixListener::bind(&socket).unwrap();
    let _daemon = tokio::task::JoinSet::from_iter([axum::serve(listener, daemon).into_future()]);
    agent.mesh.until("the daemon is detected", async || container().await["health"] == "healthy").await;
    assert_eq!(container().await["attributes"]["driver.container.version"], "99.1");
    assert!(up(1).await);
    let shown = tool::run(agent.mesh.command().args(["mesh", "processes"]));
    assert!(shown.contains("driver.container.version=99.1"), "{shown}");
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_report_the_state_of_each_process() {
    let mut agent = Agent::new().await;
    let free = format!("127.0.0.1:{}", ports::reserve());
    agent.config.insert_str(0, &format!("metrics_listen = \"{free}\"\n"));
    agent.add("one", &["sleep", "1000"], "");
    agent.start();
    agent.until("one", "running").await;
    let metrics = reqwest::get(format!("http://{free}/metrics")).await.unwrap().text().await.unwrap();
    assert!(metrics.contains("gossamer_process_up{process=\"one\",instance=\"1\"} 1\n"), "{metrics}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_program_in_another_language_runs_under_an_agent() {
    if tool::find("python3").is_none() {
        return;
    }
    let mut agent = Agent::new().await;
    let manifest = crate::sidecar::fixture("notes.json");
    agent.config += &format!("[[process]]\nname = \"notes\"\nmanifest = {manifest:?}\ninstances = 2\n");
    agent.start();
    agent.until("notes", "running").await;
    assert_eq!(agent.mesh.get("/artifacts/notes/x").await.text().await.unwrap(), "hello\n");
    assert_eq!(agent.mesh.instances("notes").await.len(), 2);
}
