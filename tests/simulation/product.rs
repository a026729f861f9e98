//! The real registry of a run: its processes, its calendar, and how people reach it.

mod advisories;
mod commands;
pub mod formats;
mod holding;
mod looking;
mod operating;
mod publishing;
mod storage;
pub mod subscriber;
mod upstream;

use std::fmt;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::process::Command;

use bytes::Bytes;
use gossamer_test_stores::Upstream;
use gossamer_tests::mesh::{ADMIN_TOKEN, Environment, Programs, TestMesh};
use gossamer_tests::receiver::Receiver;
use gossamer_tests::tool;
use reqwest::header::HeaderMap;
use reqwest::{Client, Method, RequestBuilder};
use serde_json::Value;
use time::OffsetDateTime;

pub use self::commands::describe;
pub use self::holding::Account;
pub use self::storage::Storage;
use self::storage::Stores;
use crate::model::{Model, exceptions};
use crate::names::{Kind, Team, Who};
use crate::step::Step;

const PROGRAMS: Programs = Programs {
    gossamer: env!("CARGO_BIN_EXE_gossamer-simulated"),
    guest: env!("CARGO_BIN_EXE_guest-plugin"),
};

/// Certificates outlast any run, and only steps collect garbage.
const SETTINGS: &str = "certificate_seconds = 200_000_000\n";
const REGISTRY: &str = "collect_seconds = 0, scrub_seconds = 0";

const PASSWORD: &str = "the-password-of-all";

/// Where the cores ask whether to hold a request.
const HOLD_SOCKET: &str = "hold";

/// The prefixes of images that also have a host name.
const WITH_HOST: [&str; 2] = ["shop", "web-all"];

/// The status of a request that has got no answer.
const NO_ANSWER: u16 = 599;

tokio::task_local! {
    /// The core of one of several actions at once.
    static CORE: usize;
}

pub struct Product {
    mesh: TestMesh,
    stores: Stores,
    kinds: Vec<Kind>,
    upstream: Upstream,
    subscriber: Receiver,
    /// The events that it had got before the last restore.
    outdated_events: usize,
    client: Client,
    robot_token: String,
    /// The base URL of each core, and which of them the present step uses.
    cores: Vec<String>,
    core: usize,
    /// Whether the present step reaches images by their host names, which must make no difference.
    uses_hosts: bool,
    has_advisories: bool,
    started: OffsetDateTime,
    hours_ahead: u64,
}

/// What a command or a request has returned.
#[derive(Debug, Default)]
pub struct Answer {
    /// A status of HTTP, or the exit code of a command.
    pub status: u16,
    headers: HeaderMap,
    pub body: Bytes,
    complaint: String,
}

impl Product {
    pub async fn start(kinds: &[Kind], storage: Storage) -> Self {
        let stores = Stores::new(storage);
        let mut mesh = TestMesh::private(PROGRAMS, &stores.settings());
        std::fs::write(mesh.path("clock"), 0_i64.to_ne_bytes()).unwrap();
        let enter = vec![
            "env".to_owned(),
            format!("SIMULATED_CLOCK={}", mesh.path("clock").display()),
            format!("GOSSAMER_HOLD={}", mesh.path(HOLD_SOCKET).display()),
        ];
        mesh.set_environment(Environment { ip: "127.0.0.1".to_owned(), enter });
        mesh.start_core();
        let mut cores = vec![mesh.base()];
        if storage == Storage::Shared {
            mesh.start_further_core("second").await;
            cores.push(mesh.further_core("second").base());
        }
        let product = Self {
            mesh,
            stores,
            kinds: kinds.iter().copied().filter(|kind| *kind != Kind::Image).collect(),
            upstream: Upstream::start(),
            subscriber: Receiver::start().await,
            outdated_events: 0,
            client: Client::builder().tls_certs_only([]).build().unwrap(),
            robot_token: String::new(),
            cores,
            core: 0,
            uses_hosts: false,
            has_advisories: false,
            started: OffsetDateTime::now_utc().truncate_to_second(),
            hours_ahead: 0,
        };
        product.set_up().await
    }

    async fn set_up(mut self) -> Self {
        for kind in self.kinds.clone() {
            self.mesh.start_plugin(&kind.to_string(), &kind.to_string()).await;
        }
        std::fs::write(self.mesh.path("password"), PASSWORD).unwrap();
        for user in Who::USERS {
            self.administer(&format!("user create {user} --password-file password"));
        }
        for team in Team::ALL {
            self.administer(&format!("team create {team} --own */{team}-* --own {team}-all/**"));
        }
        let created = self.administer("access-token create builds --robot ci --team web --rights pull,push");
        self.robot_token = created.json()["token"].as_str().unwrap().to_owned();
        for prefix in WITH_HOST {
            self.administer(&format!("repo set {prefix} --host {prefix}.example.org"));
        }
        self.subscribe("first", &self.subscriber);
        self.until_routed().await;
        self
    }

    /// Plays a step that is no look. A preview that differs from its run is an error.
    pub async fn act(&mut self, model: &Model, step: Step) -> Result<Answer, String> {
        if let Some(answer) = self.change_as_client(model, step).await {
            return Ok(answer);
        }
        if let Step::Operate(operation) = step {
            self.operate(operation).await;
        }
        match commands::of(step) {
            Some((who, command)) if exceptions::may_preview_without_rights(step, model.judge(step)) => {
                Ok(self.run(who, &command))
            }
            Some((who, command)) => self.previewed(model, who, &command, step),
            None => Ok(Answer::default()),
        }
    }

    /// A step goes to the same core and host name in a shrunk run.
    pub fn choose_address(&mut self, step: Step) {
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(step) as usize;
        self.core = hash % self.cores.len();
        self.uses_hosts = (hash / 2).is_multiple_of(3);
    }

    fn base(&self) -> &str {
        &self.cores[CORE.try_get().unwrap_or(self.core)]
    }

    fn run(&self, who: Who, command: &str) -> Answer {
        Answer::of(&mut self.command(who, command))
    }

    fn command(&self, who: Who, command: &str) -> Command {
        let command = command.replace("UPSTREAM/", &self.upstream.url(""));
        let mut program = self.mesh.command();
        program.args(command.split(' ')).args(["--output", "json"]).current_dir(self.mesh.path(""));
        program.env("GOSSAMER_ADDRESS", self.base()).env("XDG_CONFIG_HOME", self.mesh.path("home"));
        // Reading the machine's certificates would take longer than the rest of a command. A bucket's client needs some.
        if !self.stores.is_shared() {
            program.env("SSL_CERT_FILE", "/dev/null").env("SSL_CERT_DIR", "");
        }
        match who {
            Who::Admin => program.env("GOSSAMER_TOKEN", ADMIN_TOKEN),
            Who::Robot => program.env("GOSSAMER_TOKEN", &self.robot_token),
            Who::Visitor => program.env_remove("GOSSAMER_TOKEN"),
            Who::Ann | Who::Bob | Who::Eve => program.env("GOSSAMER_TOKEN", format!("{who}:{PASSWORD}")),
        };
        program
    }

    fn administer(&self, command: &str) -> Answer {
        let answer = self.run(Who::Admin, command);
        assert!(answer.is_success(), "gossamer {command}: {answer}");
        answer
    }

    fn request(&self, who: Who, method: Method, path: &str) -> RequestBuilder {
        let at_host = |prefix| Some((prefix, path.strip_prefix(&format!("/v2/{prefix}/"))?));
        let request = match WITH_HOST.into_iter().find_map(at_host) {
            Some((prefix, rest)) if self.uses_hosts => self
                .client
                .request(method, format!("{}/v2/{rest}", self.base()))
                .header("host", format!("{prefix}.example.org")),
            Some(_) | None => self.client.request(method, format!("{}{path}", self.base())),
        };
        match who {
            Who::Admin => request.bearer_auth(ADMIN_TOKEN),
            Who::Robot => request.bearer_auth(&self.robot_token),
            Who::Visitor => request,
            Who::Ann | Who::Bob | Who::Eve => request.basic_auth(who, Some(PASSWORD)),
        }
    }

    pub async fn get(&self, who: Who, path: &str) -> Answer {
        Answer::to(self.request(who, Method::GET, path)).await
    }
}

impl Answer {
    fn of(command: &mut Command) -> Self {
        let output = tool::output(command);
        Self {
            status: output.status.code().map_or(u16::MAX, |code| code as u16),
            body: output.stdout.into(),
            complaint: String::from_utf8_lossy(&output.stderr).into_owned(),
            ..Self::default()
        }
    }

    /// Like a client, it asks again while a guard awaits a verdict.
    async fn to(request: RequestBuilder) -> Self {
        gossamer_tests::wait::until("the guard has a verdict", async || {
            let answer = Self::receive(request.try_clone().unwrap()).await.unwrap_or_else(|error| Self {
                status: NO_ANSWER,
                complaint: format!("{error:?}"),
                ..Self::default()
            });
            if answer.header("gossamer-code") == "awaiting_verdict" { Err(answer) } else { Ok(answer) }
        })
        .await
    }

    async fn receive(request: RequestBuilder) -> reqwest::Result<Self> {
        let response = request.send().await?;
        let (status, headers) = (response.status().as_u16(), response.headers().clone());
        Ok(Self { status, headers, body: response.bytes().await?, complaint: String::new() })
    }

    pub fn is_success(&self) -> bool {
        matches!(self.status, 0 | 200..300)
    }

    /// Whether the product has failed or could not understand, rather than refused.
    pub fn is_fault(&self) -> bool {
        matches!(self.status, 2 | 5..200 | 500..)
    }

    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_default()
    }

    fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let body = std::str::from_utf8(&self.body).unwrap_or("(a file)");
        let words: Vec<_> =
            [self.complaint.as_str(), body].into_iter().flat_map(str::split_whitespace).collect();
        write!(f, "{} {:.700}", self.status, words.join(" "))
    }
}
