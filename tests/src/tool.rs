//! Third-party programs that a test may need, and the message for those that are missing.

use std::path::PathBuf;
use std::process::{Command, Output};

pub use gossamer_test_stores::skip;

/// Finds `program` on the path. Without it, reports that the calling test is skipped.
pub fn find(program: &str) -> Option<PathBuf> {
    on_path(program).or_else(|| skip(&format!("{program} is not installed")))
}

/// Finds `program`, a Python tool, in the virtual environment that `GOSSAMER_PYTHON_TOOLS` names, or else on the path.
/// Without it, reports that the calling test is skipped.
pub fn find_python(program: &str) -> Option<PathBuf> {
    let environment = std::env::var_os("GOSSAMER_PYTHON_TOOLS").map(PathBuf::from);
    let found = match &environment {
        Some(environment) => Some(environment.join("bin").join(program)).filter(|path| path.is_file()),
        None => on_path(program),
    };
    found.or_else(|| skip(&format!("{program} is not installed")))
}

/// The directory that `GOSSAMER_NODE_TOOLS` names, if it has this npm package besides `bin/node`. Without it, reports
/// that the calling test is skipped.
pub fn find_node(package: &str) -> Option<PathBuf> {
    let tools = std::env::var_os("GOSSAMER_NODE_TOOLS").map(PathBuf::from);
    let found = tools.filter(|tools| tools.join("node_modules").join(package).is_dir());
    found.or_else(|| skip(&format!("{package} is not installed")))
}

fn on_path(program: &str) -> Option<PathBuf> {
    let directories = std::env::var_os("PATH")?;
    std::env::split_paths(&directories).map(|directory| directory.join(program)).find(|path| path.is_file())
}

/// Environment variables that set a process's wall clock ahead by `ahead`, such as `+90d`, without changing its timers.
/// `None` without faketime.
pub fn clock(ahead: &str) -> Option<[(&'static str, String); 3]> {
    // Only the library is used. The program would outlive a child that is killed, and fails if an earlier process with
    // its id has left a semaphore behind.
    let libraries =
        ["lib".to_owned(), "lib64".to_owned(), format!("lib/{}-linux-gnu", std::env::consts::ARCH)];
    let mut files = libraries.iter().map(|directory| format!("/usr/{directory}/faketime/libfaketimeMT.so.1"));
    let library =
        files.find(|file| PathBuf::from(file).exists()).or_else(|| skip("faketime is not installed"))?;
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
    crate::running::start();
    command.output().unwrap_or_else(|error| panic!("cannot run {command:?}: {error}"))
}
