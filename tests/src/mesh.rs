//! A mesh of real processes that a test owns: a core, and plugins that joined it with tokens.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use gossamer_identity::Identity;
use reqwest::{Client, Method, RequestBuilder, StatusCode};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::oci::{self, Artifact};
use crate::ports;
use crate::process::Process;
use crate::wait::{self, Outcome};

/// How long a token is valid: longer than a process takes to start on a busy machine.
const TOKEN_SECONDS: u64 = 600;

/// The programs under test. An integration test knows where cargo put them.
#[derive(Clone, Copy, Debug)]
pub struct Programs {
    pub gossamer: &'static str,
    pub guest: &'static str,
}

/// A core and its plugins. Dropping it ends all processes and deletes their files.
pub struct TestMesh {
    programs: Programs,
    core: Option<Process>,
    plugins: BTreeMap<String, Process>,
    further: BTreeMap<String, FurtherCore>,
    /// Lines at the top of every core's configuration, each with its line break.
    settings: String,
    /// Lines of every core's `[access]` table, besides its mode.
    access: String,
    is_private: bool,
    environment: Environment,
    addresses: Addresses,
    client: Client,
    directory: TempDir,
}

/// Where processes run: the address that they listen on, and the command that enters their environment.
#[derive(Clone, Debug)]
pub struct Environment {
    pub ip: String,
    pub enter: Vec<String>,
}

/// Token of the administrator, for private cores. Those that listen beyond the loopback interface cannot be open.
pub const ADMIN_TOKEN: &str = "the-administrator-of-the-test";

#[derive(Clone, Debug)]
struct Addresses {
    http: String,
    mesh: String,
    cluster: String,
}

/// A core that joined the first one's mesh.
pub struct FurtherCore {
    pub process: Process,
    addresses: Addresses,
}

impl FurtherCore {
    /// Base URL of its HTTP API, without a trailing slash.
    pub fn base(&self) -> String {
        format!("http://{}", self.addresses.http)
    }

    /// Address for plugins, over HTTP/2 and mutual TLS.
    pub fn mesh(&self) -> &str {
        &self.addresses.mesh
    }

    /// Address for nodes, over QUIC.
    pub fn cluster(&self) -> &str {
        &self.addresses.cluster
    }
}

impl Environment {
    fn loopback() -> Self {
        Self { ip: "127.0.0.1".to_owned(), enter: Vec::new() }
    }

    fn is_loopback(&self) -> bool {
        self.ip == "127.0.0.1"
    }

    /// Whether other tests take ports of the same host.
    fn is_shared(&self) -> bool {
        self.ip.starts_with("127.")
    }
}

impl Addresses {
    /// Addresses that stay free while their core is down, as it is restarted on them.
    fn reserve(environment: &Environment) -> Self {
        let port = || if environment.is_shared() { ports::reserve() } else { 0 };
        let address = || format!("{}:{}", environment.ip, port());
        Self { http: address(), mesh: address(), cluster: address() }
    }

    /// Parses what a core prints once it is ready.
    fn read(line: &str) -> Self {
        let ready: Value = serde_json::from_str(line).unwrap();
        let address = |key: &str| ready[key].as_str().unwrap().to_owned();
        Self { http: address("http"), mesh: address("mesh"), cluster: address("cluster") }
    }
}

impl TestMesh {
    /// Starts a core that knows only itself.
    pub async fn start(programs: Programs) -> Self {
        Self::start_with(programs, "").await
    }

    /// Like [`start`](Self::start), with additional lines of configuration for every core.
    pub async fn start_with(programs: Programs, settings: &str) -> Self {
        Self::start_at(programs, settings, Environment::loopback()).await
    }

    /// Like [`start_with`](Self::start_with), with the first core and everything started later in this environment.
    pub async fn start_at(programs: Programs, settings: &str, environment: Environment) -> Self {
        let mut mesh = Self::new(programs, settings, environment);
        mesh.start_core();
        mesh
    }

    /// A mesh whose core has not been started, for a test that prepares its files or its access first.
    pub fn new(programs: Programs, settings: &str, environment: Environment) -> Self {
        let is_private = !environment.is_loopback();
        Self::of_mode(programs, settings, environment, is_private)
    }

    /// Starts a private core with these lines in `[access]`. The mesh's client is the administrator.
    pub async fn start_private(programs: Programs, settings: &str, access: &str) -> Self {
        let mut mesh = Self::private(programs, settings);
        mesh.set_access(access);
        mesh.start_core();
        mesh
    }

    /// A private mesh whose core has not been started.
    pub fn private(programs: Programs, settings: &str) -> Self {
        Self::of_mode(programs, settings, Environment::loopback(), true)
    }

    fn of_mode(programs: Programs, settings: &str, environment: Environment, is_private: bool) -> Self {
        let mut headers = reqwest::header::HeaderMap::new();
        if is_private {
            headers.insert("authorization", format!("Bearer {ADMIN_TOKEN}").parse().unwrap());
        }
        let client = Client::builder().tls_certs_only([]).redirect(reqwest::redirect::Policy::none());
        let client = client.default_headers(headers);
        Self {
            programs,
            core: None,
            plugins: BTreeMap::new(),
            further: BTreeMap::new(),
            settings: settings.to_owned(),
            access: String::new(),
            is_private,
            addresses: Addresses::reserve(&environment),
            environment,
            client: client.build().unwrap(),
            directory: crate::running::directory().unwrap(),
        }
    }

    /// Everything started from now on runs in this environment.
    pub fn set_environment(&mut self, environment: Environment) {
        self.environment = environment;
    }

    /// Cores started from now on have these lines at the top of their configuration.
    pub fn set_settings(&mut self, settings: &str) {
        settings.clone_into(&mut self.settings);
    }

    /// Cores started from now on have these lines in the table `access` of their configuration.
    pub fn set_access(&mut self, access: &str) {
        access.clone_into(&mut self.access);
    }

    /// Starts an instance of the bundled plugin `name` and waits until the core routes to it.
    pub async fn plugin(mut self, name: &str) -> Self {
        self.start_plugin(name, &format!("{name}-{}", self.plugins.len() + 1)).await;
        self
    }

    /// Starts the core, or restarts it on its previous addresses.
    pub fn start_core(&mut self) {
        let config = self.path("core.toml");
        std::fs::write(&config, self.core_config("core", &self.addresses)).unwrap();
        let mut command = self.command();
        command.args(["core", "--output", "json", "--config"]).arg(&config);
        let (core, line) = Process::start_and_read_line(&mut command, &self.path("core.log"));
        self.addresses = Addresses::read(&line);
        self.core = Some(core);
    }

    /// Starts the additional core `name`, which joins with a token, or restarts it on its previous addresses.
    pub async fn start_further_core(&mut self, name: &str) {
        let known = self.further.remove(name).map(|further| further.addresses);
        let config = self.path(format!("{name}.toml"));
        let mut command = self.command();
        if known.is_none() {
            command.env("GOSSAMER_JOIN", self.core_token().await).env("GOSSAMER_OWN_REGISTRY", "true");
        }
        let addresses = known.unwrap_or_else(|| Addresses::reserve(&self.environment));
        std::fs::write(&config, self.core_config(name, &addresses)).unwrap();
        command.args(["core", "--output", "json", "--config"]).arg(&config);
        let log = self.path(format!("{name}.log"));
        let (process, line) = Process::start_and_read_line(&mut command, &log);
        self.further.insert(name.to_owned(), FurtherCore { process, addresses: Addresses::read(&line) });
    }

    /// An additional core that was started.
    pub fn further_core(&mut self, name: &str) -> &mut FurtherCore {
        self.further.get_mut(name).unwrap()
    }

    /// A one-time token for an additional core.
    pub async fn core_token(&self) -> String {
        self.create_token(json!({ "core": true, "ttl_seconds": TOKEN_SECONDS })).await
    }

    fn core_config(&self, name: &str, addresses: &Addresses) -> String {
        let Addresses { http, mesh, cluster } = addresses;
        let (data, settings, access) = (self.path(name), &self.settings, &self.access);
        let is_private = self.is_private || !self.environment.is_loopback();
        let mode = if is_private { "private" } else { "open" };
        if is_private {
            std::fs::create_dir_all(&data).unwrap();
            std::fs::write(data.join("admin.token"), ADMIN_TOKEN).unwrap();
        }
        format!(
            "{settings}mesh = \"test\"\ndata = {data:?}\nlisten = {http:?}\nmesh_listen = {mesh:?}\n\n\
             [cluster]\nlisten = {cluster:?}\n\n[access]\nmode = {mode:?}\n{access}"
        )
    }

    /// Starts the instance `instance` of the bundled plugin `plugin` and waits until it is routed to.
    pub async fn start_plugin(&mut self, plugin: &str, instance: &str) {
        let token = self.token(plugin, &["*"]).await;
        let mut command = self.command();
        command.args(["plugin", "run", plugin]);
        self.spawn_plugin(command, instance, &token);
        self.until_routed(plugin, instance).await;
    }

    /// Starts the guest plugin with `policy` (a Rego module) and a token for the plugin `granted`.
    pub async fn start_guest(&mut self, instance: &str, granted: &str, policy: &str) {
        let token = self.token(granted, &["application/vnd.guest.*"]).await;
        let module = self.path(format!("{instance}.rego"));
        std::fs::write(&module, policy).unwrap();
        let mut command = Command::new(self.programs.guest);
        command.env("GUEST_POLICY", module);
        self.spawn_plugin(command, instance, &token);
    }

    /// Restarts an instance that has joined before and so needs no token.
    pub async fn restart_plugin(&mut self, plugin: &str, instance: &str) {
        let mut command = self.command();
        command.args(["plugin", "run", plugin]);
        self.spawn_plugin(command, instance, "");
        self.until_routed(plugin, instance).await;
    }

    /// Starts `command` as the plugin process `instance`, without waiting for anything.
    pub fn spawn_plugin(&mut self, mut command: Command, instance: &str, token: &str) {
        command.env("GOSSAMER_DATA", self.path(instance));
        let any = format!("{}:0", self.environment.ip);
        command.env("GOSSAMER_LISTEN", &any).env("GOSSAMER_BIND", &any);
        command.env("GOSSAMER_LOG", "info");
        if !token.is_empty() {
            command.env("GOSSAMER_JOIN", token);
        }
        let log = self.path(format!("{instance}.log"));
        self.plugins.insert(instance.to_owned(), Process::start(&mut command, &log));
    }

    /// A one-time token for `plugin`.
    pub async fn token(&self, plugin: &str, media_types: &[&str]) -> String {
        self.token_for(plugin, media_types, TOKEN_SECONDS).await
    }

    pub async fn token_for(&self, plugin: &str, media_types: &[&str], ttl_seconds: u64) -> String {
        self.create_token(json!({ "plugin": plugin, "media_types": media_types, "ttl_seconds": ttl_seconds }))
            .await
    }

    /// A one-time token as `body` describes it to the API.
    pub async fn create_token(&self, body: Value) -> String {
        let response = self.request(Method::POST, "/api/v1/tokens").json(&body).send().await.unwrap();
        assert!(response.status().is_success(), "{}", response.text().await.unwrap());
        let answer: Value = response.json().await.unwrap();
        answer["token"].as_str().unwrap().to_owned()
    }

    /// Waits until the core routes to the process `instance` of `plugin`.
    pub async fn until_routed(&self, plugin: &str, instance: &str) {
        let node = self.node_of(instance).await;
        let what = format!("{instance} is routed to");
        self.until(&what, async || self.instances(plugin).await.contains(&node)).await;
    }

    /// Waits until the core routes to exactly `count` instances of `plugin`.
    pub async fn until_instances(&self, plugin: &str, count: usize) {
        let what = format!("{count} instances of {plugin} are routed to");
        self.until(&what, async || wait::equal(self.instances(plugin).await.len(), count)).await;
    }

    /// The core routes to a plugin first, and then writes down its announcement.
    pub async fn until_announcement_is_stored(&self) {
        self.until("the announcement is on disk", async || {
            let mut files = std::fs::read_dir(self.path("core/announcements")).unwrap().peekable();
            files.peek().is_some() && files.all(|file| file.unwrap().path().extension().is_none())
        })
        .await;
    }

    /// The node id of the plugin process `instance`, from its certificate.
    pub async fn node_of(&self, instance: &str) -> String {
        let directory = self.path(instance).join("identity");
        let node = || Some(Identity::load(&directory).ok()??.id().node.to_string());
        self.until(&format!("{instance} has joined"), async || node()).await
    }

    /// Node ids of the instances of `plugin` that the core routes to.
    pub async fn instances(&self, plugin: &str) -> Vec<String> {
        let plugins = self.api("/api/v1/plugins").await;
        let all = plugins["plugins"].as_array().cloned().unwrap_or_default();
        all.iter()
            .filter(|entry| entry["name"] == plugin)
            .flat_map(|entry| entry["instances"].as_array().cloned().unwrap_or_default())
            .filter(|instance| instance["state"] == "admitted")
            .filter_map(|instance| instance["node"].as_str().map(str::to_owned))
            .collect()
    }

    // === looking and asking ===

    /// GETs JSON from the core's API.
    pub async fn api(&self, path: &str) -> Value {
        let response = self.get(path).await;
        assert_eq!(response.status(), StatusCode::OK, "GET {path}");
        response.json().await.unwrap()
    }

    pub async fn get(&self, path: &str) -> reqwest::Response {
        self.request(Method::GET, path).send().await.unwrap()
    }

    pub fn request(&self, method: Method, path: &str) -> RequestBuilder {
        self.client.request(method, format!("{}{path}", self.base()))
    }

    /// PUTs `content` to `path` and expects success.
    pub async fn put(&self, path: &str, content: impl Into<Vec<u8>>) {
        let response = self.request(Method::PUT, path).body(content.into()).send().await.unwrap();
        assert_eq!(response.status(), StatusCode::CREATED, "PUT {path}: {}", response.text().await.unwrap());
    }

    /// Creates or replaces users, rules and other resources, as `gossamer apply` does.
    pub async fn apply(&self, resources: Value) {
        let request = self.request(Method::POST, "/api/v1/apply").json(&json!({ "resources": resources }));
        let response = request.send().await.unwrap();
        assert_eq!(response.status(), StatusCode::OK, "{}", response.text().await.unwrap());
    }

    /// Pushes an artifact with the OCI protocol. Returns the manifest's digest.
    pub async fn push(&self, repository: &str, tag: &str, artifact: &Artifact) -> String {
        oci::push(&self.client, &self.base(), repository, tag, artifact).await
    }

    /// Waits until a GET of `path` is answered with `status`.
    pub async fn eventually(&self, path: &str, status: StatusCode) {
        self.until(&format!("GET {path} answers {status}"), async || {
            wait::equal(self.get(path).await.status(), status)
        })
        .await;
    }

    /// Like [`wait::until`], and a timeout also shows what the core reports about itself.
    pub async fn until<O: Outcome>(&self, what: &str, look: impl AsyncFnMut() -> O) -> O::Value {
        let seen = match wait::attempt(look).await {
            Ok(value) => return value,
            Err(seen) => seen,
        };
        let diagnosis = self.diagnosis().await;
        wait::timed_out(what, &format!("{seen}\n{diagnosis}"))
    }

    /// What the core reports about itself, for the message of a timeout.
    async fn diagnosis(&self) -> String {
        let mut said = String::new();
        for path in ["/api/v1/members", "/api/v1/plugins", "/metrics"] {
            let text = match self.request(Method::GET, path).send().await {
                Ok(answer) => answer.text().await.unwrap_or_default(),
                Err(error) => error.to_string(),
            };
            let lines = text
                .lines()
                .filter(|line| !line.starts_with('#') && !line.contains("_bucket") && !line.is_empty());
            said.extend(lines.flat_map(|line| [line, "\n"]));
        }
        said
    }

    /// Base URL of the core's HTTP API, without a trailing slash.
    pub fn base(&self) -> String {
        format!("http://{}", self.addresses.http)
    }

    /// `host:port` of the registry, as OCI clients expect it.
    pub fn registry(&self) -> &str {
        &self.addresses.http
    }

    /// Address of the core for nodes of this mesh, over QUIC.
    pub fn cluster(&self) -> &str {
        &self.addresses.cluster
    }

    /// Address of the core for plugins, over HTTP/2 and mutual TLS.
    pub fn mesh(&self) -> &str {
        &self.addresses.mesh
    }

    pub fn client(&self) -> &Client {
        &self.client
    }

    /// A command of the binary under test that talks to this mesh.
    pub fn command(&self) -> Command {
        let mut command = match self.environment.enter.split_first() {
            Some((program, arguments)) => {
                let mut command = Command::new(program);
                command.args(arguments).arg(self.programs.gossamer);
                command
            }
            None => Command::new(self.programs.gossamer),
        };
        command.env("GOSSAMER_ADDRESS", self.base());
        command
    }

    /// Process id of the core.
    pub fn core_id(&self) -> u32 {
        self.core.as_ref().unwrap().id()
    }

    pub fn core(&mut self) -> &mut Process {
        self.core.as_mut().unwrap()
    }

    pub fn process(&mut self, instance: &str) -> &mut Process {
        self.plugins.get_mut(instance).unwrap()
    }

    /// A path in the mesh's directory.
    pub fn path(&self, name: impl AsRef<Path>) -> PathBuf {
        self.directory.path().join(name)
    }
}

impl Drop for TestMesh {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.directory.disable_cleanup(true);
            eprintln!("kept for inspection: {}", self.directory.path().display());
        }
    }
}
