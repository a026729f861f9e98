//! Beskar with one of its plugins, the peer of the measurements of routing and of RPM repositories.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use md5::{Digest as _, Md5};
use reqwest::{Client, StatusCode};
use serde_json::{Value, json};

use crate::oci::{self, Artifact};
use crate::process::Process;
use crate::{ports, wait};

/// The variable that names the directory with the programs `beskar`, `beskar-static` and `beskar-yum`.
const PROGRAMS: &str = "BESKAR_PROGRAMS";

/// 32 bytes in base64. The cluster is on loopback and lasts for one measurement.
const GOSSIP_KEY: &str = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";

/// A core and a plugin with their storage in files. Like the mesh in the measurements, they ask for no passwords and do
/// not log requests.
#[derive(Debug)]
pub struct Beskar {
    base: String,
    client: Client,
    core: Process,
    plugin: Process,
}

// === impl Beskar ===

impl Beskar {
    /// Starts both in `home`, and returns once the core routes to the plugin. Without the programs, reports that the
    /// comparison is skipped.
    pub async fn start(home: &Path, plugin: &str) -> Option<Self> {
        let Some(programs) = std::env::var_os(PROGRAMS).map(PathBuf::from) else {
            eprintln!("skipped: {PROGRAMS} names no directory with the programs of Beskar");
            return None;
        };
        std::fs::create_dir_all(home).unwrap();
        let run = |program: &str, config: Value| {
            std::fs::write(home.join(format!("{program}.yaml")), config.to_string()).unwrap();
            let mut command = Command::new(programs.join(program));
            command.arg("-config-dir").arg(home).env("OTEL_TRACES_EXPORTER", "none").stdout(Stdio::null());
            Process::start(&mut command, &home.join(format!("{program}.log")))
        };
        let (http, gossip) = (address(), address());
        let base = format!("http://{http}");
        let core = run("beskar", core_config(home, &http, &gossip));
        until_served(&format!("{base}/v2/")).await;
        let routed = format!("{base}/artifacts/{plugin}/api/v1/doc/swagger.yaml");
        let plugin = run(&format!("beskar-{plugin}"), plugin_config(home, &gossip));
        until_served(&routed).await;
        Some(Self { base, client: Client::new(), core, plugin })
    }

    /// The URL of the core, without a trailing slash.
    pub fn base(&self) -> &str {
        &self.base
    }

    /// The process ids of the core and of the plugin.
    pub fn ids(&self) -> [u32; 2] {
        [self.core.id(), self.plugin.id()]
    }

    /// Pushes an artifact under the tag that Beskar's command line gives it.
    pub async fn push(&self, repository: &str, artifact: &Artifact) {
        let tag = hex::encode(Md5::digest(&artifact.title));
        oci::push(&self.client, &self.base, repository, &tag, artifact).await;
    }
}

fn core_config(home: &Path, http: &str, gossip: &str) -> Value {
    json!({
        "version": "1.0",
        "hostname": "localhost",
        "cache": { "addr": address() },
        "gossip": { "addr": gossip, "key": GOSSIP_KEY },
        "registry": {
            "log": { "level": "error", "accesslog": { "disabled": true } },
            "storage": { "filesystem": { "rootdirectory": home.join("registry") }, "delete": { "enabled": true } },
            "middleware": { "registry": [{ "name": "beskar" }] },
            "http": { "addr": http, "net": "tcp" },
        },
    })
}

fn plugin_config(home: &Path, seed: &str) -> Value {
    json!({
        "version": "1.0",
        "addr": address(),
        "log": { "level": "error", "format": "json" },
        "datadir": home.join("plugin"),
        "gossip": { "addr": address(), "key": GOSSIP_KEY, "peers": [seed] },
        "storage": { "driver": "filesystem", "filesystem": { "directory": home.join("bucket") } },
    })
}

fn address() -> String {
    format!("127.0.0.1:{}", ports::reserve())
}

async fn until_served(url: &str) {
    let is_served = async || reqwest::get(url).await.is_ok_and(|answer| answer.status() == StatusCode::OK);
    wait::until(&format!("Beskar serves {url}"), is_served).await;
}
