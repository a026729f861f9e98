//! The compared servers, each with the same content.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use gossamer_tests::oci::digest;
use gossamer_tests::process::Process;
use gossamer_tests::standalone::StandaloneCore;
use gossamer_tests::tool;
use gossamer_tests::{raw, wait};

use super::Ask;
use super::load::Client;

/// The repository of all pushes.
pub const REPOSITORY: &str = "bench/a";

/// The tag that is read.
const TAG: &str = "latest";

/// The content of every server.
pub struct Content {
    pub small: Vec<u8>,
    pub large: Vec<u8>,
}

/// A server.
pub struct Peer {
    pub name: &'static str,
    /// `host:port`.
    pub address: String,
    process: u32,
    _process: Option<Server>,
}

/// A process that is stopped in order, as nginx's workers outlive a master that is killed.
struct Server(Process);

// === impl Content ===

impl Content {
    pub fn make() -> Self {
        let bytes = |length: usize| (0..length).map(|at| (at % 251) as u8).collect();
        Self { small: bytes(1 << 10), large: bytes(64 << 20) }
    }
}

// === impl Peer ===

impl Peer {
    pub fn can(&self, ask: Ask) -> bool {
        self.name != "nginx" || matches!(ask, Ask::SmallBlob | Ask::LargeBlob)
    }

    pub fn blob(&self, content: &[u8]) -> String {
        format!("http://{}/v2/{REPOSITORY}/blobs/{}", self.address, digest(content))
    }

    pub fn manifest(&self) -> String {
        format!("http://{}/v2/{REPOSITORY}/manifests/{TAG}", self.address)
    }

    /// The server's process and its children, except for policy evaluators, which have nothing to do here.
    pub fn processes(&self) -> Vec<u32> {
        let mut all = vec![self.process];
        if self.name == "nginx" {
            let children = fs::read_to_string(format!("/proc/{0}/task/{0}/children", self.process)).unwrap();
            all.extend(children.split_whitespace().map(|child| child.parse::<u32>().unwrap()));
        }
        all
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.0.stop();
    }
}

/// Serves the blobs as files, under the same paths as in a registry.
pub fn nginx(folder: &Path, content: &Content) -> Peer {
    let home = folder.join("nginx");
    let blobs = home.join(format!("files/v2/{REPOSITORY}/blobs"));
    fs::create_dir_all(&blobs).unwrap();
    for bytes in [&content.small, &content.large] {
        fs::write(blobs.join(digest(bytes)), bytes).unwrap();
    }
    let (port, home) = (free_port(), home.display());
    let config = format!(
        "daemon off; worker_processes 2; pid {home}/pid; error_log {home}/error.log; user root;\n\
         events {{ worker_connections 1024; }}\n\
         http {{ access_log off; sendfile on; tcp_nopush on; keepalive_requests 1000000000; \
         server {{ listen 127.0.0.1:{port}; root {home}/files; }} }}\n"
    );
    let path = folder.join("nginx.conf");
    fs::write(&path, config).unwrap();
    let mut command = Command::new(tool::find("nginx").unwrap());
    let process =
        Process::start(command.arg("-c").arg(path).stdout(Stdio::null()), &folder.join("nginx.log"));
    let peer = Peer {
        name: "nginx",
        address: format!("127.0.0.1:{port}"),
        process: process.id(),
        _process: Some(Server(process)),
    };
    until_ready(&peer.address);
    peer
}

pub fn docker_registry(folder: &Path, content: &Content) -> Peer {
    let (port, home) = (free_port(), folder.join("docker-registry"));
    let config = format!(
        "version: 0.1\nlog: {{level: error, accesslog: {{disabled: true}}}}\n\
         storage: {{filesystem: {{rootdirectory: {home:?}}}, cache: {{blobdescriptor: inmemory}}}}\n\
         http: {{addr: \"127.0.0.1:{port}\"}}\n"
    );
    let path = folder.join("docker-registry.yml");
    fs::write(&path, config).unwrap();
    let mut command = Command::new(tool::find("docker-registry").unwrap());
    command.arg("serve").arg(path).stdout(Stdio::null());
    let process = Process::start(&mut command, &folder.join("docker-registry.log"));
    let peer = Peer {
        name: "docker-registry",
        address: format!("127.0.0.1:{port}"),
        process: process.id(),
        _process: Some(Server(process)),
    };
    until_ready(&peer.address);
    fill(&peer, content);
    peer
}

pub fn gossamer(core: &StandaloneCore, content: &Content) -> Peer {
    let peer =
        Peer { name: "gossamer", address: core.address().to_owned(), process: core.id(), _process: None };
    fill(&peer, content);
    peer
}

fn fill(peer: &Peer, content: &Content) {
    let mut client = Client::connect(&peer.address);
    for blob in [b"{}", &content.small[..], &content.large] {
        client.push_blob(blob);
    }
    client.put_manifest(TAG, &content.small);
}

fn free_port() -> u16 {
    std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port()
}

/// Waits for an answer, as a port may be open earlier.
fn until_ready(address: &str) {
    let request = raw::request("GET", "/v2/", &["Connection: close"], b"");
    let answers = || {
        let mut stream = std::net::TcpStream::connect(address)?;
        raw::exchange(&mut stream, &request)
    };
    wait::blocking(&format!("{address} answers"), answers);
}
