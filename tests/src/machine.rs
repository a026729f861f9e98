//! A machine of its own for tests of systemd units: a container with systemd as its first process.
//!
//! It sees this machine's `/usr`, with `gossamer` installed, and nothing else of it. `/etc` and `/var` belong to the
//! test and survive a reboot. Besides the loopback address, the machine has one that other hosts would use.

use std::fs;
use std::os::unix::fs::symlink;
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::process::Process;
use crate::{tool, wait};

/// How long one look waits for a notice of the container.
const PAUSE: Duration = Duration::from_millis(50);

/// Where control groups may be mounted. Version 1 has a hierarchy for systemd, and often version 2 beside it.
const HIERARCHIES: [&str; 3] = ["/sys/fs/cgroup", "/sys/fs/cgroup/systemd", "/sys/fs/cgroup/unified"];

/// Gives the machine an address and a route, as a service that network-online.target waits for.
const NETWORK: &str = "[Unit]\nDefaultDependencies=no\nBefore=network-online.target\n\
                       [Service]\nType=oneshot\nRemainAfterExit=yes\n\
                       ExecStart=ip address add 10.0.0.1/32 dev lo\n\
                       ExecStart=ip route add default dev lo src 10.0.0.1\n";

/// Counts the machines of this process.
static MACHINES: AtomicU32 = AtomicU32::new(0);

/// Turned off and deleted when dropped.
#[derive(Debug)]
pub struct Machine {
    name: String,
    gossamer: &'static str,
    directory: TempDir,
    running: Option<Running>,
}

/// A machine that is turned on.
#[derive(Debug)]
struct Running {
    container: Process,
    /// Its first process, as this machine sees it.
    init: Pid,
}

// === impl Machine ===

impl Machine {
    /// Boots a machine on which `gossamer` is installed. Where that is not possible, reports that the calling test is
    /// skipped.
    pub fn boot(gossamer: &'static str) -> Option<Self> {
        for program in ["systemd-nspawn", "nsenter", "ip"] {
            tool::find(program)?;
        }
        tool::root()?;
        let name = format!("gossamer-{}-{}", std::process::id(), MACHINES.fetch_add(1, Ordering::Relaxed));
        let directory = tempfile::tempdir().unwrap();
        let mut machine = Self { name, gossamer, directory, running: None };
        machine.install_system();
        match machine.start() {
            Ok(()) => Some(machine),
            Err(why) => tool::skip(&format!("systemd-nspawn cannot start a container here: {why}")),
        }
    }

    /// Creates the directories that are not shared with this machine.
    fn install_system(&self) {
        fs::create_dir_all(self.directory.path().join("usr/bin")).unwrap();
        fs::write(self.directory.path().join("usr/bin/gossamer"), "").unwrap(); // the program is mounted here
        for directory in ["usr", "etc/systemd/system/network-online.target.wants", "etc/gossamer"] {
            fs::create_dir_all(self.path(directory)).unwrap();
        }
        for link in ["bin", "sbin", "lib", "lib64"] {
            if let Ok(target) = fs::read_link(Path::new("/").join(link)) {
                symlink(target, self.path(link)).unwrap();
            }
        }
        for file in ["etc/passwd", "etc/group", "etc/os-release"] {
            fs::copy(Path::new("/").join(file), self.path(file)).unwrap();
        }
        // With an id, this is no first boot, which would enable every service in /usr.
        fs::write(self.path("etc/machine-id"), format!("{:032x}\n", std::process::id())).unwrap();
        let network = "etc/systemd/system/network-online.target.wants/address.service";
        fs::write(self.path("etc/systemd/system/address.service"), NETWORK).unwrap();
        symlink("../address.service", self.path(network)).unwrap();
    }

    /// The path at which this machine sees a file of the other.
    pub fn path(&self, path: impl AsRef<Path>) -> PathBuf {
        self.directory.path().join("root").join(path)
    }

    /// Turns the machine on, and returns once all its services have started. Fails if there is no container.
    fn start(&mut self) -> Result<(), String> {
        let directory = self.directory.path();
        let notices = directory.join("notices");
        drop(fs::remove_file(&notices)); // of the last run
        let notices = UnixDatagram::bind(notices).unwrap();
        notices.set_read_timeout(Some(PAUSE)).unwrap();
        // In a group of its own, because the container's groups have fixed names. If systemd runs here, it creates one.
        let groups = self.groups();
        let script = "for group in $0; do mkdir -p $group && echo $$ >$group/cgroup.procs; done; exec \"$@\"";
        let mut command = Command::new("sh");
        command.args(["-c", script, &groups.join(" "), "systemd-nspawn", "--quiet", "--register=no"]);
        if !groups.is_empty() {
            command.arg("--keep-unit");
        }
        let (usr, root) = (directory.join("usr"), self.path(""));
        command
            .args(["--notify-ready=yes", "--private-network", "--console=pipe", "--boot"])
            .arg(format!("--machine={}", self.name))
            .arg(format!("--directory={}", root.display()))
            .arg(format!("--overlay-ro=/usr:{}:/usr", usr.display()))
            .arg(format!("--bind-ro={}:/usr/bin/gossamer", self.gossamer))
            .env("NOTIFY_SOCKET", directory.join("notices"))
            .env("SYSTEMD_NSPAWN_UNIFIED_HIERARCHY", "1")
            .stdout(std::process::Stdio::null());
        let mut container = Process::start(&mut command, &directory.join("log"));
        let notice = next_notice(&notices, &mut container)?;
        let pid = notice.lines().find_map(|line| line.strip_prefix("X_NSPAWN_LEADER_PID="));
        let init = pid.and_then(|pid| Pid::from_raw(pid.parse().ok()?)).ok_or(notice.clone())?;
        let Running { container, .. } = self.running.insert(Running { container, init });
        while next_notice(&notices, container)?.lines().all(|line| line != "READY=1") {}
        Ok(())
    }

    fn groups(&self) -> Vec<String> {
        if Path::new("/run/systemd/system").exists() {
            return Vec::new();
        }
        let mounted = HIERARCHIES.iter().filter(|at| Path::new(at).join("cgroup.procs").exists());
        mounted.map(|at| format!("{at}/{}", self.name)).collect()
    }

    /// Stops all services, turns the machine off and on again.
    pub fn reboot(&mut self) {
        // The connection to systemd may end before the answer.
        tool::output(&mut self.command("systemctl", &["poweroff"]));
        self.running.take().expect("the machine is on").container.wait();
        self.start().unwrap();
    }

    /// A command on this machine, with the environment of an administrator.
    pub fn command(&self, program: &str, arguments: &[&str]) -> Command {
        let init = self.running.as_ref().expect("the machine is on").init;
        let mut command = Command::new("nsenter");
        command.args(["--all", "--target", &init.as_raw_nonzero().to_string(), program]).args(arguments);
        command.env_clear().env("PATH", "/usr/sbin:/usr/bin");
        command.env("GOSSAMER_TOKEN_FILE", "/var/lib/gossamer/admin.token");
        command
    }

    /// Runs a command on this machine and expects success. The arguments are separated by spaces.
    pub fn run(&self, command: &str) -> String {
        let words: Vec<_> = command.split(' ').collect();
        let output = tool::output(&mut self.command(words[0], &words[1..]));
        let said = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        assert!(
            output.status.success(),
            "{command}: {}\n{}{}\n{}",
            output.status,
            said(&output.stdout),
            said(&output.stderr),
            said(
                &tool::output(&mut self.command("journalctl", &["--boot", "--lines=60", "--no-pager"]))
                    .stdout
            ),
        );
        said(&output.stdout)
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        if let Some(Running { mut container, init }) = self.running.take() {
            // Everything on the machine ends with its first process.
            let _ = kill_process(init, Signal::KILL);
            container.wait();
        }
        for group in self.groups() {
            remove_groups(Path::new(&group));
        }
    }
}

/// What the container reports next. Fails if it has ended.
fn next_notice(notices: &UnixDatagram, container: &mut Process) -> Result<String, String> {
    let mut notice = [0; 4096];
    wait::blocking("the machine starts", || match notices.recv(&mut notice) {
        Ok(length) => Some(Ok(String::from_utf8_lossy(&notice[..length]).into_owned())),
        Err(_) if container.is_running() => None,
        Err(_) => Some(Err(container.logged())),
    })
}

/// Removes a control group and those below it. The files in them are the kernel's.
fn remove_groups(group: &Path) {
    for entry in fs::read_dir(group).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            remove_groups(&entry.path());
        }
    }
    drop(fs::remove_dir(group));
}
