//! Debian's `nats-server` with JetStream, on its own port, with its store in a temporary directory.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::Command;

use async_nats::jetstream::{self, stream};
use tempfile::TempDir;

use crate::process::Process;
use crate::{ports, tool, wait};

/// A server that can be killed and restarted.
pub struct NatsServer {
    process: Process,
    setup: Setup,
}

/// What stays the same across restarts.
struct Setup {
    program: PathBuf,
    address: SocketAddr,
    directory: TempDir,
    syncs: bool,
    tls: Option<Tls>,
    /// That of the user `core`.
    password: Option<&'static str>,
}

/// Files of a server that accepts only TLS, and only clients with a certificate from its authority (PEM).
#[derive(Clone, Debug)]
pub struct Tls {
    /// Authority of both the server and its clients.
    pub authority: PathBuf,
    /// For `localhost`. The tests' own client presents it too.
    pub certificate: PathBuf,
    pub key: PathBuf,
}

// === impl NatsServer ===

impl NatsServer {
    /// Returns None and prints a line if `nats-server` is not installed.
    pub fn start() -> Option<Self> {
        Some(Self::begin(program()?, false, None, None))
    }

    /// Like [`start`](Self::start), only for the user `core` with this password.
    pub fn start_with_password(password: &'static str) -> Option<Self> {
        Some(Self::begin(program()?, false, None, Some(password)))
    }

    /// Like [`start`](Self::start), over TLS.
    pub fn start_with_tls(tls: Tls) -> Option<Self> {
        Some(Self::begin(program()?, false, Some(tls), None))
    }

    /// Like [`start`](Self::start), with every message synced before it is acknowledged. The second value tells whether
    /// the server can do so; versions before 2.10 cannot.
    pub fn start_syncing() -> Option<(Self, bool)> {
        let program = std::env::var_os("NATS_SERVER").map(PathBuf::from).or_else(program)?;
        let directory = tempfile::tempdir().unwrap();
        let probe = directory.path().join("probe.conf");
        std::fs::write(&probe, "jetstream { sync_interval: always }\n").unwrap();
        let syncs = tool::output(Command::new(&program).arg("-t").arg("-c").arg(&probe)).status.success();
        Some((Self::begin(program, syncs, None, None), syncs))
    }

    fn begin(program: PathBuf, syncs: bool, tls: Option<Tls>, password: Option<&'static str>) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let address = (Ipv4Addr::LOCALHOST, ports::reserve()).into();
        let setup = Setup { program, address, directory, syncs, tls, password };
        Self { process: setup.run(), setup }
    }

    /// As the server reports it.
    pub fn version(&self) -> String {
        tool::run(Command::new(&self.setup.program).arg("--version")).trim().to_owned()
    }

    pub fn url(&self) -> String {
        match self.setup.tls {
            Some(_) => format!("tls://localhost:{}", self.setup.address.port()),
            None => format!("nats://{}", self.setup.address),
        }
    }

    pub fn id(&self) -> u32 {
        self.process.id()
    }

    /// Sends SIGKILL.
    pub fn kill(&mut self) {
        self.process.kill();
    }

    /// Restarts it on the same address with the same store.
    pub fn restart(&mut self) {
        self.process = self.setup.run();
    }

    /// A stream that takes all our events.
    pub async fn stream(&self, name: &str) -> stream::Stream<stream::Info> {
        self.stream_with_limit(name, -1).await
    }

    /// Like [`stream`](Self::stream), for messages of at most this size.
    pub async fn stream_with_limit(&self, name: &str, max_message_size: i32) -> stream::Stream<stream::Info> {
        let mut options = async_nats::ConnectOptions::new();
        if let Some(password) = self.setup.password {
            options = options.user_and_password("core".to_owned(), password.to_owned());
        }
        if let Some(Tls { authority, certificate, key }) = self.setup.tls.clone() {
            options = options.add_root_certificates(authority).add_client_certificate(certificate, key);
        }
        let client = options.connect(self.url()).await.unwrap();
        let config = stream::Config {
            name: name.to_owned(),
            subjects: vec!["gossamer.events.>".to_owned()],
            max_message_size,
            ..stream::Config::default()
        };
        jetstream::new(client).get_or_create_stream(config).await.unwrap()
    }

    /// Every message of the stream: its subject, its id, its body.
    pub async fn messages(&self, name: &str) -> Vec<(String, String, Vec<u8>)> {
        let mut stream = self.stream(name).await;
        let last = stream.info().await.unwrap().state.last_sequence;
        let mut messages = Vec::new();
        for sequence in 1..=last {
            let message = stream.get_raw_message(sequence).await.unwrap();
            let id = message.headers.get("Nats-Msg-Id").map(ToString::to_string).unwrap_or_default();
            messages.push((message.subject.to_string(), id, message.payload.to_vec()));
        }
        messages
    }
}

// === impl Setup ===

impl Setup {
    fn run(&self) -> Process {
        let Self { program, address, directory, syncs, tls, password } = self;
        let config = directory.path().join("nats.conf");
        let sync = if *syncs { ", sync_interval: always" } else { "" };
        let store = directory.path().join("store");
        let mut text = format!("listen: \"{address}\"\njetstream {{ store_dir: {store:?}{sync} }}\n");
        if let Some(Tls { authority, certificate, key }) = tls {
            text.push_str(&format!(
                "tls {{ ca_file: {authority:?}, cert_file: {certificate:?}, key_file: {key:?}, verify: true }}\n"
            ));
        }
        text.extend(
            password.map(|password| format!("authorization {{ user: core, password: {password:?} }}\n")),
        );
        std::fs::write(&config, text).unwrap();
        let mut command = Command::new(program);
        command.arg("-c").arg(&config);
        let process = Process::start(&mut command, &directory.path().join("nats.log"));
        wait::blocking("nats-server listens", || std::net::TcpStream::connect(address));
        process
    }
}

/// Debian installs it in a directory that is only on root's path.
fn program() -> Option<PathBuf> {
    let debian = PathBuf::from("/usr/sbin/nats-server");
    if debian.is_file() { Some(debian) } else { tool::find("nats-server") }
}
