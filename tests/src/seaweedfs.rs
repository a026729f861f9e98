//! SeaweedFS with its S3 gateway, on loopback, with the bucket and the keys of [`S3`].

use std::process::Command;

use gossamer_test_stores::S3;
use serde_json::json;
use tempfile::TempDir;

use crate::process::Process;
use crate::{ports, tool, wait};

pub struct SeaweedFs {
    pub process: Process,
    pub endpoint: String,
    _directory: TempDir,
}

impl SeaweedFs {
    /// Returns None and prints a line if `weed` is not installed.
    pub async fn start() -> Option<Self> {
        let (mut command, directory) = (Command::new(tool::find("weed")?), tempfile::tempdir().unwrap());
        let keys = json!([{ "accessKey": S3::ACCESS_KEY, "secretKey": S3::SECRET_KEY }]);
        let users = json!({ "identities": [{ "name": "core", "credentials": keys, "actions": ["Read", "Write", "List"] }] });
        std::fs::write(directory.path().join("users.json"), users.to_string()).unwrap();
        command.current_dir(&directory).args([
            "-logtostderr",
            "server",
            "-dir=.",
            "-ip=127.0.0.1",
            "-ip.bind=127.0.0.1",
        ]);
        command.args(["-master.telemetry=false", "-master.peers=none", "-master.volumeSizeLimitMB=64"]);
        command.args(["-volume.max=32", "-volume.minFreeSpace=0", "-filer.localSocket=filer.sock"]);
        command.args(["-s3", "-s3.config=users.json", "-s3.port.iceberg=0", "-s3.localSocket=s3.sock"]);
        let [_, _, filer, endpoint] = ["master", "volume", "filer", "s3"].map(|part| {
            let port = ports::reserve();
            command.args([format!("-{part}.port={port}"), format!("-{part}.port.grpc={}", ports::reserve())]);
            format!("http://127.0.0.1:{port}")
        });
        let process = Process::start(&mut command, &directory.path().join("log"));
        let client = reqwest::Client::new();
        wait::until("the gateway of SeaweedFS answers", async || client.get(&endpoint).send().await).await;
        // A bucket is a folder of the filer, which takes a file once a volume is ready.
        let first = || client.put(format!("{filer}/buckets/{}/first", S3::BUCKET)).body("x").send();
        let is_ready = async || first().await.is_ok_and(|answer| answer.status().is_success());
        wait::until("SeaweedFS takes a file", is_ready).await;
        Some(Self { process, endpoint, _directory: directory })
    }
}
