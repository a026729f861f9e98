//! Hosts with their own network, DNS names and one working directory, on which a test types what an operator would.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

use crate::netns::Net;
use crate::process::Process;
use crate::{tool, wait};

/// Reads the variables and functions that a test has written to the file `env`.
const READ_ENV: &str = "if [ -f env ]; then . ./env; fi";

/// No host has a route to anywhere but the others.
pub struct Site {
    pub net: Net,
    first: String,
    directory: TempDir,
}

impl Site {
    /// `gossamer` is on the path of every command. Without network namespaces, the calling test is skipped.
    pub fn of(gossamer: &str, hosts: &[&str]) -> Option<Self> {
        tool::find("curl")?;
        let net = Net::of(hosts)?;
        let site = Self { net, first: hosts[0].to_owned(), directory: tempfile::tempdir().unwrap() };
        fs::set_permissions(&site.directory, fs::Permissions::from_mode(0o755)).unwrap();
        fs::create_dir(site.path("bin")).unwrap();
        std::os::unix::fs::symlink(gossamer, site.path("bin/gossamer")).unwrap();
        site.name(&[]);
        Some(site)
    }

    /// From now on, these are the DNS names of these addresses.
    pub fn name(&self, names: &[(&str, String)]) {
        let lines: String = names.iter().map(|(name, address)| format!("{address} {name}\n")).collect();
        self.write("hosts", format!("127.0.0.1 localhost\n{lines}"));
    }

    /// A shell on `host`.
    pub fn command(&self, host: &str, script: &str) -> Command {
        let mut command = self.net.command(host, "sh");
        let path = format!("{}:{}", self.path("bin").display(), std::env::var("PATH").unwrap());
        command
            .args(["-ec", &format!("mount --bind hosts /etc/hosts\n{script}")])
            .current_dir(&self.directory);
        command
            .env_clear()
            .env("PATH", path)
            .env("HOME", self.directory.path())
            .env("GOCACHE", tool::go_cache())
            // Else npm and its like would be compiled anew at each start.
            .env("NODE_COMPILE_CACHE", std::env::temp_dir().join("gossamer-test-node-cache"))
            .env("CHECKPOINT_DISABLE", "1");
        command
    }

    /// The output of a script that must succeed.
    #[track_caller]
    pub fn run(&self, host: &str, script: &str) -> String {
        tool::run(&mut self.command(host, script)).trim().to_owned()
    }

    pub fn json(&self, host: &str, script: &str) -> Value {
        serde_json::from_str(&self.run(host, script)).unwrap()
    }

    /// All that a script says, which must fail.
    #[track_caller]
    pub fn fails(&self, host: &str, script: &str) -> String {
        let output = tool::output(&mut self.command(host, script));
        let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(!output.status.success(), "{script}: {said}");
        said
    }

    /// Runs a script in the background. Its last command should begin with `exec`.
    pub fn start(&self, host: &str, log: &str, script: &str) -> Process {
        Process::start(&mut self.command(host, &format!("exec >&2\n{script}")), &self.path(log))
    }

    /// Starts nginx with this content of its block `http`.
    pub fn nginx(&self, host: &str, http: &str) -> Process {
        self.write("nginx.conf", nginx_config(http));
        let nginx = self.start(host, "nginx.log", "exec nginx -e stderr -p . -c nginx.conf");
        self.until(host, "test -s nginx.pid");
        nginx
    }

    /// Runs a script until it succeeds.
    #[track_caller]
    pub fn until(&self, host: &str, script: &str) {
        wait::blocking(script, || {
            let output = tool::output(&mut self.command(host, script));
            let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
            if output.status.success() { Ok(()) } else { Err(said) }
        });
    }

    /// Waits until the core that `gossamer` talks to on `host` knows `count` instances of `plugin`, and routes to all.
    #[track_caller]
    pub fn until_instances(&self, host: &str, plugin: &str, count: usize) {
        let states = format!("[.plugins[] | select(.name == \"{plugin}\") | .instances[].state]");
        let check = format!("{states} | debug | length == {count} and all(. == \"admitted\")");
        self.until(host, &format!("gossamer mesh plugins --output json | jq -ne 'input | {check}'"));
    }

    // === on the first host, with the variables and functions of the file `env` ===

    pub fn first_host(&self) -> &str {
        &self.first
    }

    /// The output of a script that must succeed.
    #[track_caller]
    pub fn sh(&self, script: &str) -> String {
        self.run(&self.first, &format!("{READ_ENV}\n{script}"))
    }

    /// Expects that a script fails, and says this.
    #[track_caller]
    pub fn refuses(&self, script: &str, cause: &str) {
        self.refuses_with_all(script, &[cause]);
    }

    #[track_caller]
    pub fn refuses_with_all(&self, script: &str, causes: &[&str]) {
        let said = self.fails(&self.first, &format!("{READ_ENV}\n{script}"));
        assert!(causes.iter().all(|cause| said.contains(cause)), "{script}: expected {causes:?} in: {said}");
    }

    /// Runs a script until it succeeds.
    #[track_caller]
    pub fn eventually(&self, script: &str) {
        self.until(&self.first, &format!("{READ_ENV}\n{script}"));
    }

    /// The status and the body of the answer that curl gets with these arguments. The headers are in the file `head`.
    #[track_caller]
    pub fn curl(&self, arguments: &str) -> (u16, String) {
        let status =
            self.sh(&format!(": >answer; curl -sS -m 60 -D head -o answer -w '%{{http_code}}' {arguments}"));
        (status.parse().unwrap(), self.read("answer"))
    }

    // === files ===

    /// Writes `ca.crt` and `ca.key` as openssl makes them, and `admin.token`.
    pub fn write_secrets(&self, host: &str) {
        self.run(host, "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3650 -subj /CN=gossamer \
            -addext keyUsage=digitalSignature,keyCertSign,cRLSign -keyout ca.key -out ca.crt");
        self.run(host, "openssl rand -hex 32 >admin.token");
    }

    pub fn write(&self, name: impl AsRef<Path>, content: impl AsRef<[u8]>) {
        fs::create_dir_all(self.path(&name).parent().unwrap()).unwrap();
        fs::write(self.path(name), content).unwrap();
    }

    pub fn read(&self, name: impl AsRef<Path>) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    pub fn path(&self, name: impl AsRef<Path>) -> PathBuf {
        self.directory.path().join(name)
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.directory.disable_cleanup(true);
            eprintln!("kept for inspection: {}", self.directory.path().display());
        }
    }
}

/// For an nginx in the foreground that keeps its files in its prefix.
pub fn nginx_config(http: &str) -> String {
    let spools = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map(|kind| format!("{kind}_temp_path nginx-{kind};"))
        .concat();
    let main = "daemon off; master_process off; user root; pid nginx.pid; events {}";
    format!("{main} http {{ access_log off; {spools} {http} }}")
}
