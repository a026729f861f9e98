//! A single core as an operator runs it. A test changes its settings and its disk between starts, or lets it die.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use reqwest::header::{AUTHORIZATION, HeaderMap};
use reqwest::{Client, StatusCode};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::oci::{self, Artifact};
use crate::process::Process;
use crate::{ports, raw, tool, wait};

/// The setting that opens a core to everyone. Without it, a core is private.
pub const OPEN: &str = "access.mode = \"open\"\n";

/// A core that keeps its ports across starts. Commands run in its directory, which has `core.toml`, `core.log` of the
/// last start and, unless the test chooses another place, `data`.
pub struct StandaloneCore {
    gossamer: &'static str,
    process: Option<Process>,
    address: String,
    mesh: String,
    cluster: String,
    /// The path of its data as this process sees it, and as the core sees it.
    data: PathBuf,
    data_of_core: PathBuf,
    /// A command that enters the core's environment, prepended to the core's own.
    enter: Vec<String>,
    client: Option<Client>,
    directory: TempDir,
}

impl StandaloneCore {
    /// A core that has not been started. `settings` are the last lines of its configuration.
    pub fn new(gossamer: &'static str, settings: &str) -> Self {
        Self::at(gossamer, settings, Path::new("data"), Vec::new())
    }

    /// Like [`new`](Self::new), for a core that has its data in this place and is started through the command `enter`.
    pub fn at(gossamer: &'static str, settings: &str, data: &Path, enter: Vec<String>) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path().join(data);
        let reserve = || format!("127.0.0.1:{}", ports::reserve());
        let core = Self {
            gossamer,
            process: None,
            address: reserve(),
            mesh: reserve(),
            cluster: reserve(),
            data_of_core: data.clone(),
            data,
            enter,
            client: None,
            directory,
        };
        core.configure(settings);
        core
    }

    /// Names the path at which this process sees the data of a core that has mounts of its own.
    pub fn seen(mut self, seen: &Path) -> Self {
        seen.clone_into(&mut self.data);
        self
    }

    /// Replaces all of its settings.
    pub fn configure(&self, settings: &str) {
        let Self { address, mesh, cluster, data_of_core, .. } = self;
        let text = format!(
            "mesh = \"test\"\ndata = {data_of_core:?}\nlisten = {address:?}\nmesh_listen = {mesh:?}\n\
             cluster.listen = {cluster:?}\n{settings}"
        );
        std::fs::write(self.path("core.toml"), text).unwrap();
    }

    // === starting and ending ===

    /// Kills it if it runs, and starts it.
    #[track_caller]
    pub fn start(&mut self) {
        self.try_start().unwrap();
    }

    /// Like [`start`](Self::start), for a core that may refuse. The error is what it said.
    pub fn try_start(&mut self) -> Result<(), String> {
        if self.start_with_failpoint(None) {
            return Ok(());
        }
        let said = self.logged();
        assert_eq!(self.process.take().unwrap().wait().code(), Some(1), "{said}");
        Err(said)
    }

    /// Like [`start`](Self::start), with this value in `GOSSAMER_FAILPOINT`. Returns whether it got as far as listening.
    pub fn start_with_failpoint(&mut self, failpoint: Option<&str>) -> bool {
        self.kill();
        std::fs::write(self.path("core.log"), "").unwrap();
        let mut command = self.core_command();
        command.env_remove("GOSSAMER_FAILPOINT").envs(failpoint.map(|plan| ("GOSSAMER_FAILPOINT", plan)));
        let (process, line) = Process::start_and_try_line(&mut command, &self.path("core.log"));
        let process = self.process.insert(process);
        if line.is_empty() {
            process.wait();
            return false;
        }
        let mut headers = HeaderMap::new();
        // This process may not see the data.
        if let Ok(token) = std::fs::read_to_string(self.data.join("admin.token")) {
            headers.insert(AUTHORIZATION, format!("Bearer {}", token.trim()).parse().unwrap());
        }
        self.client = Some(Client::builder().tls_certs_only([]).default_headers(headers).build().unwrap());
        true
    }

    fn core_command(&self) -> Command {
        let Some((program, arguments)) = self.enter.split_first() else { return self.command(&["core"]) };
        let mut command = Command::new(program);
        // Entering a mount namespace changes the working directory.
        command.args(arguments).args([self.gossamer, "core", "--config"]).arg(self.path("core.toml"));
        command
    }

    /// Expects that it does not start, and says this.
    #[track_caller]
    pub fn refuses(&mut self, cause: &str) {
        let said = self.try_start().expect_err(cause);
        assert!(said.contains(cause), "expected {cause:?} in: {said}");
    }

    /// Sends SIGKILL, unless it is dead already.
    pub fn kill(&mut self) {
        self.process = None;
    }

    /// Returns whether it dies by itself within this time.
    pub fn dies_within(&mut self, limit: Duration) -> bool {
        let process = self.process.as_mut().unwrap();
        wait::within(limit, || !process.is_running()).is_ok()
    }

    /// Kills it, and removes a file or a directory.
    pub fn lose(&mut self, name: &str) {
        self.kill();
        std::fs::remove_dir_all(self.path(name)).or_else(|_| std::fs::remove_file(self.path(name))).unwrap();
    }

    // === looking and asking ===

    /// A command of its administrator.
    pub fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(self.gossamer);
        command.args(arguments).current_dir(&self.directory).env("GOSSAMER_CONFIG", "core.toml");
        command.env("GOSSAMER_ADDRESS", self.base()).env("GOSSAMER_TOKEN_FILE", "data/admin.token");
        command
    }

    /// The JSON of a command that must succeed.
    pub fn run(&self, arguments: &[&str]) -> Value {
        serde_json::from_str(&tool::run(self.command(arguments).args(["--output", "json"]))).unwrap()
    }

    /// Expects that a command exits with this code, and says this.
    #[track_caller]
    pub fn fails(&self, arguments: &[&str], code: i32, cause: &str) {
        let output = tool::output(&mut self.command(arguments));
        let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(output.status.code() == Some(code) && said.contains(cause), "{}: {said}", output.status);
    }

    /// Creates or replaces users, rules and other resources, as `gossamer apply` does.
    #[track_caller]
    pub fn apply(&self, resources: &Value) {
        let token = std::fs::read_to_string(self.data.join("admin.token")).unwrap();
        let headers = [&format!("Authorization: Bearer {}", token.trim()), "Content-Type: application/json"];
        let call = json!({ "resources": resources }).to_string();
        let answer = self.send("POST", "/api/v1/apply", &headers, call.as_bytes());
        assert_eq!(answer.status, 200, "{}", answer.text());
    }

    /// Pushes an artifact to `team/app` whose content is its tag.
    pub async fn push(&self, tag: &str) {
        oci::push(self.client(), &self.base(), "team/app", tag, &Artifact::file("f", tag)).await;
    }

    /// The tags of `team/app`, after checking the manifest and the content of each.
    pub async fn pull_all(&self) -> Vec<String> {
        let listed = self.get("/v2/team/app/tags/list").await;
        let listed: Value = listed.map_or(Value::Null, |text| serde_json::from_str(&text).unwrap());
        let tags: Vec<String> = serde_json::from_value(listed["tags"].clone()).unwrap_or_default();
        for tag in &tags {
            let manifest = self.get(&format!("/v2/team/app/manifests/{tag}")).await;
            assert_eq!(manifest, Some(Artifact::file("f", tag.as_str()).manifest().to_string()));
            let content = self.get(&format!("/v2/team/app/blobs/{}", oci::digest(tag.as_bytes()))).await;
            assert_eq!(content.as_ref(), Some(tag));
        }
        tags
    }

    /// The body, if the answer is 200.
    pub async fn get(&self, path: &str) -> Option<String> {
        let answer = self.client().get(format!("{}{path}", self.base())).send().await.unwrap();
        if answer.status() == StatusCode::OK { Some(answer.text().await.unwrap()) } else { None }
    }

    /// Sends a request on a connection of its own, with no other headers than these.
    pub fn send(&self, method: &str, path: &str, headers: &[&str], body: &[u8]) -> raw::Answer {
        raw::ask(&self.address, &raw::request(method, path, headers, body))
    }

    /// A client with the administrator's token.
    pub fn client(&self) -> &Client {
        self.client.as_ref().unwrap()
    }

    pub fn base(&self) -> String {
        format!("http://{}", self.address)
    }

    /// `host:port` for clients.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Address for nodes, over QUIC.
    pub fn cluster(&self) -> &str {
        &self.cluster
    }

    pub fn id(&self) -> u32 {
        self.process.as_ref().unwrap().id()
    }

    /// What it has logged since its last start.
    pub fn logged(&self) -> String {
        std::fs::read_to_string(self.path("core.log")).unwrap()
    }

    /// The directory of its data.
    pub fn data(&self) -> &Path {
        &self.data
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }
}

impl Drop for StandaloneCore {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.directory.disable_cleanup(true);
            eprintln!("kept for inspection: {}", self.directory.path().display());
        }
    }
}
