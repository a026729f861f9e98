//! An archive of `tests/compat`, unpacked, and the current program running in it.

use std::fs::{self, File};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;

use flate2::read::GzDecoder;
use gossamer_oci::Manifest;
use gossamer_settings::calls::DOCUMENT_HEADER;
use gossamer_settings::{Blobs, Encoded, Form, MirrorKind, Place};
use gossamer_tests::process::Process;
use gossamer_tests::{oci, tool, wait};
use serde_json::Value;
use tempfile::TempDir;

use crate::PROGRAMS;

pub(super) const RECORDINGS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/compat");
const OF_JOBS: &str = r#"{"path":"/artifacts/jobs/"#;
const OF_PLUGINS: &str = r#"{"path":"/artifacts/"#;

/// What was recorded of one release.
#[derive(Clone, Copy)]
pub(super) struct Release {
    pub(super) directory: &'static str,
    /// Those that only answer requests, and so change nothing by themselves.
    pub(super) plugins: &'static [&'static str],
}

pub(super) const C51F357: Release = Release { directory: "0.1.0", plugins: &["static", "yum", "pypi"] };
pub(super) const R0F43D0E: Release =
    Release { directory: "0f43d0e", plugins: &["static", "yum", "pypi", "ostree", "mirror"] };
pub(super) const R1C2FE342: Release = Release {
    directory: "0.2.0",
    plugins: &["static", "yum", "pypi", "ostree", "mirror", "npm", "maven", "apt", "cargo", "go"],
};
pub(super) const R5813B53D: Release = Release {
    directory: "0.3.0",
    plugins: &[
        "static", "yum", "pypi", "ostree", "mirror", "npm", "maven", "apt", "cargo", "go", "nuget", "gems",
        "helm",
    ],
};
pub(super) const RAC0FD97B: Release = Release { directory: "0.4.0", ..R5813B53D };
pub(super) const RELEASES: [Release; 5] = [C51F357, R0F43D0E, R1C2FE342, R5813B53D, RAC0FD97B];

pub(super) struct Recording {
    pub(super) release: Release,
    name: &'static str,
    directory: TempDir,
    /// Nodes remember each other's ports, so each test has a loopback address of its own instead.
    host: Ipv4Addr,
}

impl Recording {
    pub(super) fn unpack(release: Release, name: &'static str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let archive = File::open(format!("{RECORDINGS}/{}/{name}.tar.gz", release.directory)).unwrap();
        tar::Archive::new(GzDecoder::new(archive)).unpack(directory.path()).unwrap();
        let host = Ipv4Addr::new(127, rand::random_range(128..255), rand::random(), rand::random());
        for file in files(directory.path()) {
            let Ok(text) = fs::read_to_string(&file) else { continue };
            let root = directory.path().to_str().unwrap();
            let filled = text.replace("@HOST@", &host.to_string()).replace("@ROOT@", root);
            if filled != text {
                fs::write(file, filled).unwrap();
            }
        }
        Self { release, name, directory, host }
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(super) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    pub(super) fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).unwrap();
    }

    pub(super) fn url(&self, path: &str) -> String {
        format!("http://{}:7010{path}", self.host)
    }

    fn command(&self, arguments: &str) -> Command {
        let mut command = Command::new(PROGRAMS.gossamer);
        command.args(arguments.split(' ')).current_dir(&self.directory).env("GOSSAMER_ADDRESS", self.url(""));
        if self.path("apt.asc").exists() {
            command.env("GOSSAMER_APT_SIGNING_KEY", self.path("apt.asc"));
        }
        command
    }

    pub(super) fn run(&self, arguments: &str) -> String {
        tool::run(&mut self.command(arguments))
    }

    /// What a command prints as JSON; null if it fails.
    pub(super) fn json(&self, arguments: &str) -> Value {
        let output = tool::output(self.command(arguments).args(["--output", "json"]));
        serde_json::from_slice(&output.stdout).unwrap_or_default()
    }

    pub(super) fn start(&self, arguments: &str) -> Process {
        Process::start(&mut self.command(arguments), &self.path(&format!("{}.log", rand::random::<u32>())))
    }

    /// Starts the core with these lines at the top of its recorded configuration, after an upgrade if that needs one.
    pub(super) fn start_core(&self, settings: &str) -> Process {
        self.write("core.toml", &format!("{settings}{}", self.read("core-1.toml")));
        if ["caches =", "access.accounts ="].iter().any(|key| self.read("core.toml").contains(key)) {
            self.run("upgrade core.toml");
        }
        let mut command = self.command("core --config core.toml --output json");
        Process::start_and_read_line(&mut command, &self.path("core.log")).0
    }

    /// Starts a plugin in its recorded home, with a token because its certificate has expired.
    pub(super) fn start_plugin(&self, name: &str) -> Process {
        let token = self.run(&format!("token create --plugin {name} --media-types application/vnd.*"));
        self.write(&format!("{name}.token"), &token);
        self.start(&format!("plugin run {name} --data {name}-1 --join-file {name}.token"))
    }

    /// Starts all plugins of the release but `jobs` and `advisories`, and waits until the core has admitted them.
    pub(super) async fn start_plugins(&self) -> Vec<Process> {
        let plugins: Vec<_> = self.release.plugins.iter().map(|name| self.start_plugin(name)).collect();
        self.until_admitted(plugins.len()).await;
        plugins
    }

    pub(super) async fn until_admitted(&self, instances: usize) {
        wait::until("the plugins are back", async || {
            self.json("mesh plugins").to_string().matches("\"admitted\"").count() == instances
        })
        .await;
    }

    /// Asks the core everything that the release was asked, except what needs the `jobs` plugin.
    pub(super) async fn assert_same_answers(&self) {
        assert!(self.compare_answers(|line| !line.contains(OF_JOBS)).await > 50);
    }

    pub(super) async fn assert_same_answers_of_core(&self) {
        assert!(self.compare_answers(|line| !line.contains(OF_PLUGINS)).await > 50);
    }

    pub(super) async fn assert_same_answers_of_jobs(&self) {
        assert_eq!(self.compare_answers(|line| line.contains(OF_JOBS)).await, 10, "five runs and their logs");
    }

    /// Returns how many it has compared.
    async fn compare_answers(&self, is_wanted: impl Fn(&&str) -> bool) -> usize {
        let file = format!("{RECORDINGS}/{}/{}.jsonl", self.release.directory, self.name);
        let answers = fs::read_to_string(file).unwrap().replace("@HOST@", &self.host.to_string());
        let answers: Vec<_> = answers.lines().filter(is_wanted).collect();
        let client = reqwest::Client::new();
        for line in &answers {
            let mut recorded: Value = serde_json::from_str(line).unwrap();
            // A guard's warnings are not stored, and change as its advisories age.
            if recorded["path"].as_str().unwrap().starts_with("/api/v1/guards/") {
                recorded["json"].as_object_mut().unwrap().remove("warnings");
            }
            // The revision of a format's settings is that of their stub now.
            if recorded["path"].as_str().unwrap().contains("/repository/settings?") {
                recorded["json"].as_object_mut().unwrap().remove("revision");
            }
            let (path, hash) = (recorded["path"].as_str().unwrap(), recorded["sha256"].as_str());
            if self.is_in_record(&client, path).await {
                continue;
            }
            let accept = if hash.is_some() { "*/*" } else { "application/json" };
            let answer = client.get(self.url(path)).header("accept", accept).send().await.unwrap();
            let (status, body) = (answer.status(), answer.bytes().await.unwrap());
            assert_eq!(status, 200, "{path}: {body:?}");
            match hash {
                Some(hash) => assert_eq!(oci::digest(&body), format!("sha256:{hash}"), "{path}"),
                None => {
                    let mut now = serde_json::from_slice(&body).unwrap();
                    if path == "/v2/_catalog" {
                        leave_out_new_records(&mut now, &recorded["json"]);
                    }
                    if path == "/api/v1/events" {
                        leave_out_stubs(&mut now, &recorded["json"]);
                    }
                    assert_extends(&now, &recorded["json"], path);
                }
            }
        }
        answers.len()
    }

    /// Whether the path is that of a document with settings, or of a blob that only such a document has needed. The record
    /// must then have what it said, which the recorded answers of the plugins and the recorded export compare key by key.
    async fn is_in_record(&self, client: &reqwest::Client, path: &str) -> bool {
        let Some(path) = path.strip_prefix("/v2/") else { return false };
        if let Some((part, blob)) = path.split_once("/blobs/") {
            return Place::in_part(part).is_some_and(|place| is_blob_of_settings(&place, blob));
        }
        let Some(place) = path.split_once("/manifests/").and_then(|(part, tag)| Place::at(part, tag)) else {
            return false;
        };
        let request = client.get(self.url(&format!("/v2/{path}"))).header(DOCUMENT_HEADER, "1");
        let document = request.send().await.unwrap().bytes().await.unwrap();
        let setting = place.read(
            &Manifest::parse(&document, Encoded::MEDIA_TYPE.parse().ok().as_ref()).unwrap(),
            &document,
            &Blobs::new(),
        );
        assert!(place.form.shown(&setting).is_ok(), "{path}: {setting:?}");
        true
    }
}

/// The parts of pypi and yum also have pages and metadata.
fn is_blob_of_settings(place: &Place, blob: &str) -> bool {
    !matches!(place.form, Form::Pypi | Form::Mirror(MirrorKind::Yum)) || blob == oci::digest(b"")
}

/// The migration has replaced each document with settings by a stub.
fn leave_out_stubs(page: &mut Value, then: &Value) {
    let recorded = then["events"].as_array().unwrap().len();
    let is_stub = |event: &Value| Place::in_part(event["repository"].as_str().unwrap()).is_some();
    let later = page["events"].as_array_mut().unwrap().split_off(recorded);
    assert!(later.iter().all(is_stub), "{later:?}");
}

/// The groups have recorded the sources of the names that the earlier requests have asked for.
fn leave_out_new_records(catalog: &mut Value, then: &Value) {
    let is_new_record = |name: &Value| {
        name.as_str().unwrap().ends_with("/all/upstream.index")
            && !then["repositories"].as_array().unwrap().contains(name)
    };
    catalog["repositories"].as_array_mut().unwrap().retain(|name| !is_new_record(name));
}

/// Equal, except that objects may have gained keys.
fn assert_extends(now: &Value, then: &Value, place: &str) {
    match (now, then) {
        (Value::Object(now), Value::Object(then)) => {
            for (key, then) in then {
                let now = now.get(key).unwrap_or_else(|| panic!("{place} has lost {key}"));
                assert_extends(now, then, &format!("{place} {key}"));
            }
        }
        (Value::Array(now), Value::Array(then)) if now.len() == then.len() => {
            now.iter().zip(then).for_each(|(now, then)| assert_extends(now, then, place));
        }
        _ => assert_eq!(now, then, "{place}"),
    }
}

pub(super) fn files(place: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(place) else { return vec![place.to_owned()] };
    entries.flat_map(|entry| files(&entry.unwrap().path())).collect()
}
