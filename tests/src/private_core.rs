//! A private core as an operator runs it, with storage and a data directory that a test changes between starts.

use std::path::PathBuf;
use std::process::Command;

use reqwest::header::{AUTHORIZATION, HeaderMap};
use reqwest::{Client, StatusCode};
use serde_json::Value;
use tempfile::TempDir;

use crate::oci::{self, Artifact};
use crate::process::Process;
use crate::{ports, tool};

/// A core with fixed ports. Commands run in its directory, which has `core.toml` and `data`.
pub struct PrivateCore {
    gossamer: &'static str,
    process: Option<Process>,
    ports: [u16; 3],
    client: Option<Client>,
    directory: TempDir,
}

impl PrivateCore {
    /// A core that has not been started. `settings` are lines at the top of its configuration.
    pub fn new(gossamer: &'static str, settings: &str) -> Self {
        let (ports, directory) = ([(); 3].map(|()| ports::reserve()), tempfile::tempdir().unwrap());
        let core = Self { gossamer, process: None, ports, client: None, directory };
        core.configure(settings);
        core
    }

    pub fn configure(&self, settings: &str) {
        let ([http, mesh, cluster], data) = (self.ports, self.path("data"));
        let text = format!(
            "{settings}mesh = \"test\"\ndata = {data:?}\nlisten = \"127.0.0.1:{http}\"\n\
             mesh_listen = \"127.0.0.1:{mesh}\"\ncluster.listen = \"127.0.0.1:{cluster}\"\n"
        );
        std::fs::write(self.path("core.toml"), text).unwrap();
    }

    /// Kills it if it runs, and starts it. The error is what it said when it refused.
    pub fn try_start(&mut self) -> Result<(), String> {
        self.kill();
        std::fs::write(self.path("core.log"), "").unwrap();
        let (mut process, line) =
            Process::start_and_try_line(&mut self.command(&["core"]), &self.path("core.log"));
        if line.is_empty() {
            assert_eq!(process.wait().code(), Some(1));
            return Err(process.logged());
        }
        self.process = Some(process);
        let token = std::fs::read_to_string(self.path("data/admin.token")).unwrap();
        let headers =
            HeaderMap::from_iter([(AUTHORIZATION, format!("Bearer {}", token.trim()).parse().unwrap())]);
        self.client = Some(Client::builder().tls_certs_only([]).default_headers(headers).build().unwrap());
        Ok(())
    }

    #[track_caller]
    pub fn start(&mut self) {
        self.try_start().unwrap();
    }

    /// Expects that it does not start, and says this.
    #[track_caller]
    pub fn refuses(&mut self, cause: &str) {
        let said = self.try_start().expect_err(cause);
        assert!(said.contains(cause), "expected {cause:?} in: {said}");
    }

    pub fn kill(&mut self) {
        self.process = None;
    }

    /// Kills it, and removes a file or a directory.
    pub fn lose(&mut self, name: &str) {
        self.kill();
        std::fs::remove_dir_all(self.path(name)).or_else(|_| std::fs::remove_file(self.path(name))).unwrap();
    }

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

    /// A client with the administrator's token.
    pub fn client(&self) -> &Client {
        self.client.as_ref().unwrap()
    }

    pub fn base(&self) -> String {
        format!("http://127.0.0.1:{}", self.ports[0])
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }
}
