//! A PostgreSQL server from Debian's packages, in a temporary directory, on a unix socket, run by a user other than
//! root.

use std::fs::{self, Permissions};
use std::io::Write;
use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

/// Debian's user `nobody`. Any user that owns nothing would do.
const NOBODY: u32 = 65_534;

/// How long a server may take to start on a busy machine.
const START_MAX: Duration = Duration::from_secs(60);

/// Port of a server that is only on its unix socket.
const PORT: u16 = 5_432;

/// Stops the server and removes its directory once the pipe to this script closes, however the test ends.
const GUARD: &str = r#"
folder="$1" programs="$2"
shift 2
"$programs/bin/postgres" -D "$folder/data" -k "$folder" -c fsync=off -c max_connections=200 "$@" >"$folder/log" 2>&1 &
server=$!
read -r _end
kill -QUIT "$server"
wait "$server"
rm -rf "$folder"
"#;

/// How a server can be reached at 127.0.0.1.
pub struct Network<'a> {
    pub port: u16,
    /// Certificate and key, PEM. Without them the server does not support TLS; with them it requires it.
    pub identity: Option<(&'a str, &'a str)>,
}

/// A running server. The tests of a process share one, and each test uses its own databases.
pub struct Postgres {
    folder: PathBuf,
    programs: PathBuf,
    port: u16,
    _guard: Child,
}

/// Stopped processes of a server, which continue when this is dropped.
pub struct Frozen(Vec<Pid>);

// === impl Postgres ===

impl Postgres {
    /// The server of this process, started by the first caller. Without PostgreSQL's programs, reports that the calling
    /// test is skipped.
    pub fn shared() -> Option<&'static Self> {
        static SERVER: OnceLock<Postgres> = OnceLock::new();
        let programs = installation()?;
        Some(SERVER.get_or_init(|| Self::start(&programs, None, None)))
    }

    /// A separate server that also listens on the loopback network.
    pub fn on_network(network: &Network<'_>) -> Option<Self> {
        installation().map(|programs| Self::start(&programs, Some(network), None))
    }

    /// A standby of this server, without TLS.
    pub fn standby(&self, port: u16) -> Self {
        Self::start(&self.programs, Some(&Network { port, identity: None }), Some(self))
    }

    fn start(programs: &Path, network: Option<&Network<'_>>, primary: Option<&Self>) -> Self {
        let folder = tempfile::Builder::new().prefix("gossamer-pg").tempdir().unwrap().keep();
        let root = rustix::process::geteuid().is_root();
        if root {
            chown(&folder, Some(NOBODY), Some(NOBODY)).unwrap();
        }
        fs::set_permissions(&folder, Permissions::from_mode(0o755)).unwrap();
        let as_nobody = |program: &Path| {
            let mut command = Command::new(program);
            command.current_dir(&folder).env("TMPDIR", &folder).stdin(Stdio::null());
            if root {
                command.uid(NOBODY).gid(NOBODY);
            }
            command
        };
        let mut make = as_nobody(&programs.join(primary.map_or("bin/initdb", |_| "bin/pg_basebackup")));
        match primary {
            Some(Self { folder, port, .. }) => {
                make.args(["-R", "--checkpoint=fast", "-p", &port.to_string(), "-h"]).arg(folder)
            }
            None => make.args(["--auth=trust", "--encoding=UTF8", "--locale=C"]),
        };
        let made =
            make.args(["--no-sync", "--username=gossamer", "-D"]).arg(folder.join("data")).output().unwrap();
        assert!(made.status.success(), "{make:?}: {}", String::from_utf8_lossy(&made.stderr));
        let guard = as_nobody(Path::new("/bin/sh"))
            .args(["-c", GUARD, "guard"])
            .args([&folder, programs])
            .args(network.map_or_else(|| settings(&["listen_addresses="]), |network| network.open(&folder)))
            .stdin(Stdio::piped())
            .spawn()
            .unwrap();
        let port = network.map_or(PORT, |network| network.port);
        let server = Self { folder, programs: programs.to_owned(), port, _guard: guard };
        let deadline = Instant::now() + START_MAX;
        while !server.psql("postgres", "SELECT 1").0 {
            assert!(Instant::now() < deadline, "{}", fs::read_to_string(server.folder.join("log")).unwrap());
            thread::sleep(Duration::from_millis(50));
        }
        server
    }

    /// Creates an empty database and returns the URL to connect to it.
    pub fn database(&self) -> String {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let name = format!("db{}", COUNT.fetch_add(1, Ordering::Relaxed));
        self.query("postgres", &format!("CREATE DATABASE {name}"));
        let host = self.folder.to_str().unwrap().replace('/', "%2F");
        format!("postgresql://gossamer@{host}/{name}")
    }

    /// Its port on the network.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Runs one statement as an administrator in the database at that URL. Returns what it prints.
    pub fn ask(&self, url: &str, sql: &str) -> String {
        self.query(url.rsplit('/').next().unwrap(), sql)
    }

    /// Changes a setting of the running server.
    pub fn set(&self, name: &str, value: &str) {
        self.query("postgres", &format!("ALTER SYSTEM SET {name} = '{value}'"));
        self.query("postgres", "SELECT pg_reload_conf()");
    }

    /// Admits clients on the network only with this password.
    pub fn require_password(&self, password: &str) {
        let who = "local all all trust\nhost all all 127.0.0.1/32 scram-sha-256\n";
        fs::write(self.folder.join("data/pg_hba.conf"), who).unwrap();
        self.ask("postgres", &format!("ALTER ROLE gossamer PASSWORD '{password}'; SELECT pg_reload_conf()"));
    }

    /// Ends the connections on the network, whose clients must be unable to log in again.
    pub fn disconnect_all(&self) {
        let end = "SELECT count(pg_terminate_backend(pid, 5000)) FROM pg_stat_activity
            WHERE client_addr IS NOT NULL AND usename IS NOT NULL";
        // A client that is just logging in is listed only in the next round.
        assert!((0..10).any(|_| self.query("postgres", end) == "0"), "clients can still log in");
    }

    /// Admits clients on the network only with a certificate of this authority (PEM).
    pub fn require_certificates(&self, authority: &str) {
        fs::write(self.folder.join("data/clients.crt"), authority).unwrap();
        let who = "local all all trust\nhostssl all all 127.0.0.1/32 cert\n";
        fs::write(self.folder.join("data/pg_hba.conf"), who).unwrap();
        self.set("ssl_ca_file", "clients.crt");
    }

    /// Stops the backends of all clients at a moment when none is in a transaction. New connections work.
    pub fn freeze_idle_backends(&self) -> Frozen {
        let clients = "SELECT pid FROM pg_stat_activity WHERE client_addr IS NOT NULL";
        let deadline = Instant::now() + START_MAX;
        loop {
            let frozen = Frozen(self.query("postgres", clients).lines().filter_map(stop).collect());
            if self.query("postgres", &format!("{clients} AND state <> 'idle'")).is_empty() {
                return frozen;
            }
            assert!(Instant::now() < deadline, "the backends are never idle");
        }
    }

    /// Also stops the process that accepts connections.
    pub fn freeze(&self) -> Frozen {
        let mut frozen = self.freeze_idle_backends();
        let pids = fs::read_to_string(self.folder.join("data/postmaster.pid")).unwrap();
        let server = pids.lines().next().unwrap();
        frozen.0.extend(stop(server));
        // A client may have connected in between.
        let children = fs::read_to_string(format!("/proc/{server}/task/{server}/children")).unwrap();
        frozen.0.extend(children.split_whitespace().filter_map(stop));
        frozen
    }

    pub fn query(&self, database: &str, sql: &str) -> String {
        let (succeeded, output) = self.psql(database, sql);
        assert!(succeeded, "{sql}: {output}");
        output
    }

    fn psql(&self, database: &str, sql: &str) -> (bool, String) {
        let output = Command::new(self.programs.join("bin/psql"))
            .args(["-qAtX", "-U", "gossamer", "-d", database, "-c", sql, "-h"])
            .arg(&self.folder)
            .args(["-p", &self.port.to_string()])
            .output()
            .unwrap();
        let text = [output.stdout, output.stderr].concat();
        (output.status.success(), String::from_utf8_lossy(&text).trim().to_owned())
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        if let Some(mut pipe) = self._guard.stdin.take() {
            let _gone = pipe.write_all(b"end\n");
        }
        let _gone = self._guard.wait();
    }
}

// === impl Frozen ===

impl Drop for Frozen {
    fn drop(&mut self) {
        for pid in &self.0 {
            let _gone = kill_process(*pid, Signal::CONT);
        }
    }
}

fn stop(pid: &str) -> Option<Pid> {
    Pid::from_raw(pid.parse().unwrap()).filter(|pid| kill_process(*pid, Signal::STOP).is_ok())
}

// === impl Network ===

impl Network<'_> {
    /// Writes the files that the server needs and returns its settings.
    fn open(&self, folder: &Path) -> Vec<String> {
        let port = format!("port={}", self.port);
        let Some((certificate, key)) = self.identity else {
            return settings(&["listen_addresses=127.0.0.1", &port]);
        };
        for (name, text) in [("server.crt", certificate), ("server.key", key)] {
            let path = folder.join("data").join(name);
            fs::write(&path, text).unwrap();
            fs::set_permissions(&path, Permissions::from_mode(0o600)).unwrap();
            if rustix::process::geteuid().is_root() {
                chown(&path, Some(NOBODY), Some(NOBODY)).unwrap();
            }
        }
        let who = "local all all trust\nhostssl all all 127.0.0.1/32 trust\n";
        fs::write(folder.join("data/pg_hba.conf"), who).unwrap();
        settings(&["listen_addresses=127.0.0.1", &port, "ssl=on"])
    }
}

fn settings(settings: &[&str]) -> Vec<String> {
    settings.iter().flat_map(|setting| ["-c".to_owned(), (*setting).to_owned()]).collect()
}

/// The newest installation. Without one, reports that the calling test is skipped.
fn installation() -> Option<PathBuf> {
    crate::needs("PostgreSQL", newest)
}

/// Debian installs the server's programs off the path.
fn newest() -> Option<PathBuf> {
    let versions = fs::read_dir("/usr/lib/postgresql").ok()?;
    let mut found: Vec<_> = versions
        .filter_map(|entry| Some(entry.ok()?.path()))
        .filter(|folder| folder.join("bin/initdb").is_file() && folder.join("bin/psql").is_file())
        .collect();
    found.sort();
    found.pop()
}
