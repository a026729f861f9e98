//! Outside programs that a test may need. Each function here returns `None` if such tests are not asked for.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

pub use gossamer_test_stores::{needs, skip};

use crate::running::Account;

/// Finds `program` on the path.
pub fn find(program: &str) -> Option<PathBuf> {
    needs(program, || on_path(program))
}

/// Finds `program`, a Python tool, in the virtual environment that `GOSSAMER_PYTHON_TOOLS` names, or else on the path.
pub fn find_python(program: &str) -> Option<PathBuf> {
    needs(program, || match std::env::var_os("GOSSAMER_PYTHON_TOOLS") {
        Some(environment) => {
            Some(Path::new(&environment).join("bin").join(program)).filter(|path| path.is_file())
        }
        None => on_path(program),
    })
}

/// The directory that `GOSSAMER_NODE_TOOLS` names, which has this npm package besides `bin/node`.
pub fn find_node(package: &str) -> Option<PathBuf> {
    let tools = std::env::var_os("GOSSAMER_NODE_TOOLS").map(PathBuf::from);
    needs(package, || tools.filter(|tools| tools.join("node_modules").join(package).is_dir()))
}

/// Finds a program that the script `tests/fixtures/<project>/peers` builds.
pub fn find_peer(project: &str, program: &str) -> Option<PathBuf> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let path = root.join(format!("target/{project}-peers")).join(program);
    needs(&format!("{program} from tests/fixtures/{project}/peers"), || path.exists().then_some(path))
}

/// Go's usual cache of compiled packages. With a home directory of its own, each test would compile the standard library.
pub fn go_cache() -> PathBuf {
    let caches = std::env::var_os("XDG_CACHE_HOME").map(PathBuf::from);
    caches.unwrap_or_else(|| std::env::home_dir().unwrap().join(".cache")).join("go-build")
}

/// For a test that needs root.
pub fn root() -> Option<()> {
    needs("root", || rustix::process::geteuid().is_root().then_some(()))
}

fn on_path(program: &str) -> Option<PathBuf> {
    let directories = std::env::var_os("PATH")?;
    std::env::split_paths(&directories).map(|directory| directory.join(program)).find(|path| path.is_file())
}

/// Environment variables that set a process's wall clock ahead by `ahead`, such as `+90d`, without changing its timers.
pub fn clock(ahead: &str) -> Option<[(&'static str, String); 3]> {
    // Only the library is used. The program would outlive a child that is killed, and fails if an earlier process with
    // its id has left a semaphore behind.
    let libraries =
        ["lib".to_owned(), "lib64".to_owned(), format!("lib/{}-linux-gnu", std::env::consts::ARCH)];
    let mut files = libraries.iter().map(|directory| format!("/usr/{directory}/faketime/libfaketimeMT.so.1"));
    let library = needs("faketime", || files.find(|file| Path::new(file).exists()))?;
    Some([
        ("LD_PRELOAD", library),
        ("FAKETIME", ahead.to_owned()),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
    ])
}

/// The same variables, to stand before a command in a script.
pub fn clock_prefix(ahead: &str) -> Option<String> {
    Some(clock(ahead)?.map(|(name, value)| format!("{name}='{value}'")).join(" "))
}

/// Runs `command` to its end and expects success.
pub fn run(command: &mut Command) -> String {
    let output = output(command);
    assert!(
        output.status.success(),
        "{command:?} failed with {}:\n{}{}",
        output.status,
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Runs `command` to its end, whatever its exit code.
pub fn output(command: &mut Command) -> Output {
    output_for(command, Stdio::null())
}

/// Like [`output`], with this standard input.
pub fn output_for(command: &mut Command, input: impl Into<Stdio>) -> Output {
    let account = Account::of_test();
    command.stdin(input).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap_or_else(|error| panic!("cannot run {command:?}: {error}"));
    let stdout = child.stdout.take().unwrap();
    let stderr = child.stderr.take().unwrap();
    let complaints = std::thread::spawn(|| read_all(stderr));
    let stdout = read_all(stdout);
    let stderr = complaints.join().unwrap();
    Output { status: account.wait(&mut child), stdout, stderr }
}

fn read_all(mut pipe: impl Read) -> Vec<u8> {
    let mut all = Vec::new();
    pipe.read_to_end(&mut all).unwrap();
    all
}
