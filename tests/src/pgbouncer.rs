//! Debian's PgBouncer in transaction mode, with fewer backends than one core has connections.

use std::net::TcpStream;
use std::path::PathBuf;
use std::process::Command;

use tempfile::TempDir;

use crate::process::Process;
use crate::{ports, tool, wait};

pub struct PgBouncer {
    pub port: u16,
    _process: Process,
    _directory: TempDir,
}

impl PgBouncer {
    /// Pools the server at this port of 127.0.0.1. Returns None and prints a line if `pgbouncer` is not installed.
    pub fn start(server: u16) -> Option<Self> {
        let debian = Some(PathBuf::from("/usr/sbin/pgbouncer")).filter(|path| path.is_file());
        let mut command = Command::new(debian.or_else(|| tool::find("pgbouncer"))?);
        let (directory, port) = (tempfile::tempdir().unwrap(), ports::reserve());
        let config = directory.path().join("pgbouncer.ini");
        let text = format!(
            "[databases]\n* = host=127.0.0.1 port={server} user=gossamer\n[pgbouncer]\nlisten_addr = 127.0.0.1\n\
             listen_port = {port}\nunix_socket_dir =\nauth_type = any\npool_mode = transaction\n\
             default_pool_size = 3\nserver_round_robin = 1\n"
        );
        std::fs::write(&config, text).unwrap();
        if rustix::process::geteuid().is_root() {
            command.args(["-u", "nobody"]);
        }
        let process = Process::start(command.arg(config), &directory.path().join("log"));
        wait::blocking("PgBouncer listens", || TcpStream::connect(("127.0.0.1", port)));
        Some(Self { port, _process: process, _directory: directory })
    }
}
