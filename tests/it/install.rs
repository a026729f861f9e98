//! The plugin manager: real downloads from real servers, cut off, changed and killed.

mod go;
mod providers;
mod server;
mod shared;

use std::ffi::OsString;
use std::fs;
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Duration;

use flate2::Compression;
use flate2::write::GzEncoder;
use gossamer_tests::process::Process;
use gossamer_tests::tool;
use serde_json::Value;
use tempfile::TempDir;

use self::server::Server;
use crate::PROGRAMS;

/// A machine with its own home directory, in which `plugins.yaml` is.
pub(crate) struct Machine {
    home: TempDir,
    /// The core that it asks.
    core: String,
    variables: Vec<(&'static str, OsString)>,
}

// === impl Machine ===

impl Machine {
    fn new() -> Self {
        Self::beside("http://127.0.0.1:1")
    }

    pub(crate) fn beside(core: &str) -> Self {
        Self { home: tempfile::tempdir().unwrap(), core: core.to_owned(), variables: Vec::new() }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    /// A file of the plugin's current release.
    fn installed(&self, plugin: &str, file: &str) -> PathBuf {
        self.path(".optimus/plugins").join(plugin).join("current").join(file)
    }

    /// Writes `plugins.yaml` with one provider and one plugin, named `bq`, with these keys.
    fn configure(&self, provider: &str, plugin: &str) {
        let text = format!(
            "plugins:\n  providers:\n  - {{name: p, {provider}}}\n  plugins:\n  - {{provider: p, output: bq, {plugin}}}\n"
        );
        fs::write(self.path("plugins.yaml"), text).unwrap();
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(PROGRAMS.gossamer);
        command.arg("plugin").args(arguments).current_dir(self.home.path());
        command.env("HOME", self.home.path()).env("GOSSAMER_ADDRESS", &self.core);
        command.env_remove("GOSSAMER_PLUGINS").env_remove("GOSSAMER_TOKEN").envs(self.variables.clone());
        command
    }

    pub(crate) fn run(&self, arguments: &[&str]) -> String {
        tool::run(&mut self.command(arguments))
    }

    fn json(&self, arguments: &[&str]) -> Value {
        serde_json::from_str(&self.run(&[arguments, &["--output", "json"]].concat())).unwrap()
    }

    /// Runs a command that has to fail with this exit code, and returns its errors.
    fn fails(&self, arguments: &[&str], code: i32) -> String {
        let Output { status, stderr, .. } = tool::output(&mut self.command(arguments));
        let said = String::from_utf8(stderr).unwrap();
        assert_eq!(status.code(), Some(code), "{said}");
        said
    }
}

/// A tar.gz with these files, all of them programs.
pub(crate) fn archive(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut builder = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
    for (name, content) in files {
        let mut header = tar::Header::new_gnu();
        header.set_mode(0o755);
        header.set_size(content.len() as u64);
        builder.append_data(&mut header, name, *content).unwrap();
    }
    builder.into_inner().unwrap().finish().unwrap()
}

/// Content that does not compress.
fn noise(bytes: usize) -> Vec<u8> {
    let mut state = 1_u64;
    let next = || {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        state.to_be_bytes()[0]
    };
    std::iter::repeat_with(next).take(bytes).collect()
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn plugins_are_installed_as_locked_and_then_need_no_network() {
    let server = Server::start().await;
    server.offer("bq-1.0.0.tar.gz", archive(&[("bq", b"#!/bin/sh\necho one"), ("data/a", b"a")]));
    let machine = Machine::new();
    let (provider, config) = (format!("type: url, url: '{}'", server.url()), "path: 'bq-{version}.tar.gz'");
    machine.configure(&provider, &format!("{config}, config: {{version: 1.0.0}}"));
    assert!(machine.run(&["diff"]).starts_with("lock bq for any from http://127.0.0.1:"));
    assert!(!machine.path("plugins.lock").exists(), "`diff` changes nothing");
    assert!(machine.fails(&["install", "--locked"], 1).contains("does not match the configuration for bq"));

    let installed = machine.json(&["install"]);
    assert_eq!(installed["steps"][1]["step"], "install", "{installed:#}");
    assert_eq!(tool::run(&mut Command::new(machine.installed("bq", "bq"))), "one\n");
    assert_eq!(machine.run(&["install"]), "All plugins are installed.\n");
    assert_eq!(machine.run(&["diff"]), "Nothing to do.\n");
    let lock: Value = serde_json::from_str(&read(&machine.path("plugins.lock"))).unwrap();
    assert_eq!(lock["plugins"]["bq"]["version"], "1.0.0");
    assert!(machine.fails(&["install", "nope"], 3).contains("It has: bq"));

    // Another version, then back to the first one, without a server.
    let (first_config, first_lock) =
        (read(&machine.path("plugins.yaml")), read(&machine.path("plugins.lock")));
    server.offer("bq-1.1.0.tar.gz", archive(&[("bq", b"#!/bin/sh\necho two")]));
    machine.configure(&provider, &format!("{config}, config: {{version: 1.1.0}}"));
    machine.run(&["install"]);
    assert_eq!(tool::run(&mut Command::new(machine.installed("bq", "bq"))), "two\n");
    server.stop();
    fs::write(machine.path("plugins.yaml"), first_config).unwrap();
    fs::write(machine.path("plugins.lock"), first_lock).unwrap();
    assert!(machine.run(&["install", "--locked"]).contains("which is still there"));
    assert_eq!(tool::run(&mut Command::new(machine.installed("bq", "bq"))), "one\n");

    // The download is kept, too.
    fs::remove_dir_all(machine.path(".optimus/plugins/bq")).unwrap();
    machine.run(&["install"]);
    assert_eq!(read(&machine.installed("bq", "data/a")), "a");
}

#[tokio::test(flavor = "multi_thread")]
async fn other_content_than_the_locked_one_is_refused_until_it_is_accepted() {
    let server = Server::start().await;
    server.offer("bq", b"#!/bin/sh\necho expected".to_vec());
    let (first, second) = (Machine::new(), Machine::new());
    for machine in [&first, &second] {
        machine.configure(&format!("type: url, url: '{}'", server.url()), "path: bq");
    }
    first.run(&["install"]);
    fs::copy(first.path("plugins.lock"), second.path("plugins.lock")).unwrap();
    server.offer("bq", b"#!/bin/sh\necho exchanged".to_vec());
    let said = second.fails(&["install"], 1);
    assert!(said.contains("is locked") && said.contains("--update"), "{said}");
    assert!(!second.installed("bq", "bq").exists());
    assert_eq!(first.run(&["install"]), "All plugins are installed.\n", "nobody asks for what is installed");
    second.run(&["install", "--update", "bq"]);
    assert_eq!(tool::run(&mut Command::new(second.installed("bq", "bq"))), "exchanged\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_download_continues_where_it_broke_off() {
    let server = Server::start().await;
    let content = noise(1_000_000);
    server.offer("bq", content.clone());
    server.break_off_after(150_000);
    let machine = Machine::new();
    machine.configure(&format!("type: url, url: '{}'", server.url()), "path: bq");
    machine.run(&["install"]);
    assert!(fs::read(machine.installed("bq", "bq")).unwrap() == content);
    let sent = server.sent();
    assert!((1_000_000..1_200_000).contains(&sent), "{sent} bytes were sent");

    let missing = Machine::new();
    missing.configure(&format!("type: url, url: '{}'", server.url()), "path: nothing");
    assert!(missing.fails(&["install"], 3).contains("/nothing does not exist"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_install_leaves_whole_plugins_or_none() {
    let server = Server::start().await;
    let machine = Machine::new();
    let provider = format!("type: url, url: '{}'", server.url());
    let mut kills = 0;
    for version in 1..=12_u64 {
        let files: Vec<_> =
            (0..40).map(|number| (format!("f{number}"), vec![b'0' + version as u8; 20_000])).collect();
        let files: Vec<_> = files.iter().map(|(name, content)| (name.as_str(), &content[..])).collect();
        server.offer(&format!("bq-{version}"), archive(&files));
        machine.configure(&provider, &format!("path: 'bq-{{version}}', config: {{version: {version}}}"));
        let mut install = Process::start(&mut machine.command(&["install"]), &machine.path("log"));
        // Each time a little later, so that the whole installation is covered.
        std::thread::sleep(Duration::from_millis(version * 12));
        kills += u32::from(install.is_running());
        install.kill();
        if machine.installed("bq", "").exists() {
            let one = fs::read(machine.installed("bq", "f0")).unwrap();
            for number in 0..40 {
                assert!(fs::read(machine.installed("bq", &format!("f{number}"))).unwrap() == one);
            }
        }
    }
    assert!(kills > 0, "every install was too fast to be killed");
    machine.run(&["install"]);
    assert_eq!(machine.run(&["verify"]), "bq: intact\n");
    assert_eq!(fs::read(machine.installed("bq", "f0")).unwrap()[0], b'0' + 12);
    machine.run(&["clean"]);
    assert_eq!(
        fs::read_dir(machine.path(".optimus/plugins/bq")).unwrap().count(),
        2,
        "a release and its link"
    );
    for left in ["staging", "partial"] {
        let left = machine.path(".optimus/plugins/.gossamer").join(left);
        assert_eq!(fs::read_dir(left).unwrap().count(), 0);
    }
}

#[test]
fn damage_is_found_and_repaired_and_what_nothing_names_is_removed() {
    let machine = Machine::new();
    fs::create_dir(machine.path("dist")).unwrap();
    fs::write(
        machine.path("dist/bq.tgz"),
        archive(&[("bq", b"#!/bin/sh\nexec sleep 1000"), ("lib/x", b"x")]),
    )
    .unwrap();
    machine.configure("type: file, url: dist", "path: bq.tgz, config: {version: 1.0.0}");
    machine.run(&["install"]);
    fs::write(machine.installed("bq", "lib/x"), "y").unwrap();
    fs::write(machine.installed("bq", "lib/more"), "").unwrap();
    fs::set_permissions(machine.installed("bq", "bq"), fs::Permissions::from_mode(0o644)).unwrap();
    let verdict = tool::output(&mut machine.command(&["verify"]));
    assert_eq!(verdict.status.code(), Some(6));
    assert_eq!(String::from_utf8(verdict.stdout).unwrap(), "bq: damaged: bq, lib/more, lib/x\n");
    machine.run(&["verify", "--repair"]);
    assert_eq!(machine.run(&["verify"]), "bq: intact\n");

    // An older version is kept for as long as a process runs from it.
    let mut running = Command::new(machine.installed("bq", "bq").canonicalize().unwrap());
    let mut running = Process::start(
        running.current_dir(machine.installed("bq", "").canonicalize().unwrap()),
        &machine.path("log"),
    );
    fs::write(machine.path("dist/bq.tgz"), archive(&[("bq", b"#!/bin/sh\n")])).unwrap();
    machine.configure("type: file, url: dist", "path: bq.tgz, config: {version: 2.0.0}");
    machine.run(&["install"]);
    let said = machine.run(&["clean"]);
    assert!(said.contains("keep bq 1.0.0-") && said.contains("remove the download"), "{said}");
    running.kill();
    assert!(machine.run(&["clean", "--dry-run"]).contains("remove bq 1.0.0-"));
    assert!(machine.run(&["clean"]).contains("remove bq 1.0.0-"));
    assert_eq!(machine.run(&["clean"]), "Nothing to remove.\n");

    // In another directory, nothing says what is wanted. That must not mean that nothing is.
    let elsewhere = machine.path("dist");
    for command in ["clean", "diff", "verify"] {
        let said = tool::output(machine.command(&[command]).current_dir(&elsewhere));
        assert_eq!(said.status.code(), Some(3), "{command}");
    }
    assert_eq!(machine.run(&["verify"]), "bq: intact\n");

    fs::write(machine.path("plugins.yaml"), "plugins: {}\n").unwrap();
    assert!(machine.run(&["install"]).contains("`gossamer plugin clean` removes it"));
    machine.run(&["clean"]);
    assert!(!machine.path(".optimus/plugins/bq").exists());
}

#[test]
fn a_hostile_archive_installs_nothing_and_keeps_the_others() {
    let machine = Machine::new();
    let mut header = tar::Header::new_gnu();
    header.as_old_mut().name[..10].copy_from_slice(b"../../evil");
    header.set_size(1);
    header.set_cksum();
    let mut builder = tar::Builder::new(Vec::new());
    builder.append(&header, &b"x"[..]).unwrap();
    fs::write(machine.path("bad.tar"), builder.into_inner().unwrap()).unwrap();
    fs::File::create(machine.path("good")).unwrap().write_all(b"#!/bin/sh\n").unwrap();
    let text = "plugins:\n  providers: [{type: file, name: here, url: .}]\n  plugins:\n  \
                - {provider: here, output: bad, path: bad.tar}\n  - {provider: here, output: good, path: good}\n";
    fs::write(machine.path("plugins.yaml"), text).unwrap();
    let said = machine.fails(&["install"], 1);
    assert!(said.contains("bad was not installed") && said.contains("../../evil"), "{said}");
    assert!(machine.installed("good", "good").exists() && !machine.path(".optimus/plugins/bad").exists());
}
