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
    // The faketime program would keep running next to its child, and would outlive it if the child is killed, so only
    // its library is used.
    let environment = run(Command::new(find("faketime")?).args(["-m", "-f", "+0", "env"]));
    let library = environment.lines().find_map(|line| line.strip_prefix("LD_PRELOAD=")).unwrap();
    Some([
        ("LD_PRELOAD", library.to_owned()),
        ("FAKETIME", ahead.to_owned()),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
    ])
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
