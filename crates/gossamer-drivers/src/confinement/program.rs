//! The executor's program as a wrapper, which confines itself and then becomes another program, or only tries to.

use std::env;
use std::ffi::OsString;
use std::io;
use std::io::Write as _;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Command, ExitCode, Stdio};

use gossamer_goplugin::host::Launch;
use serde::{Deserialize, Serialize};

use super::{Access, Confinement, Enforced, Mechanism};
use crate::executor::Config;
use crate::executor::record::Files;

/// The variable that makes an executor's program a wrapper. It contains an [`Order`].
const VARIABLE: &str = "GOSSAMER_CONFINED";

#[derive(Serialize, Deserialize)]
struct Order {
    enforced: Enforced,
    /// `None` only tries the mechanism.
    program: Option<PathBuf>,
    arguments: Vec<OsString>,
    /// The variables that the program does not inherit.
    withheld: Vec<String>,
}

/// Runs this process as a wrapper, if it was started as one.
pub(crate) fn main() -> Option<ExitCode> {
    let order = env::var(VARIABLE).ok()?;
    let ended = serde_json::from_str(&order).map_err(io::Error::from).and_then(run);
    let Err(error) = ended else { return Some(ExitCode::SUCCESS) };
    drop(writeln!(io::stderr(), "{error}")); // the exit code tells even without a log
    Some(ExitCode::FAILURE)
}

fn run(Order { mut enforced, program, arguments, withheld }: Order) -> io::Result<()> {
    let directory = env::current_dir();
    // The host makes this directory for each start, after it has wrapped the program.
    enforced.confinement.add(Access::Given, env::var_os("PLUGIN_UNIX_SOCKET_DIR"));
    enforced.enter(&Files::All)?;
    let Some(program) = program else { return Ok(()) };
    // If that directory is hidden, the program starts in `/`.
    drop(directory.and_then(env::set_current_dir));
    let mut command = Command::new(program);
    for name in withheld {
        command.env_remove(name);
    }
    Err(command.args(arguments).env_remove(VARIABLE).exec())
}

/// Makes `launch` start its program through the wrapper.
pub(super) fn wrap(
    launch: &mut Launch,
    executor: &Config,
    enforced: Enforced,
    withheld: Vec<String>,
) -> io::Result<()> {
    let program = Some(std::path::absolute(&launch.program)?);
    let order = Order { enforced, program, arguments: launch.arguments.clone(), withheld };
    launch.environment.push((VARIABLE.into(), serde_json::to_string(&order)?.into()));
    launch.program.clone_from(&executor.executor);
    launch.arguments.clone_from(&executor.arguments);
    Ok(())
}

/// Returns why this machine refuses `mechanism`, if it does. A filter of system calls may kill whoever tries.
pub(super) async fn refusal(executor: &Config, mechanism: Mechanism) -> io::Result<Option<String>> {
    let enforced = Enforced { mechanism, confinement: Confinement::of_system() };
    let order = Order { enforced, program: None, arguments: Vec::new(), withheld: Vec::new() };
    let mut command = tokio::process::Command::new(&executor.executor);
    command.args(&executor.arguments).env(VARIABLE, serde_json::to_string(&order)?);
    let output = command.stdin(Stdio::null()).kill_on_drop(true).output().await?;
    let said = String::from_utf8_lossy(&output.stderr);
    let reason = said.lines().next_back().map_or_else(|| output.status.to_string(), str::to_owned);
    Ok((!output.status.success()).then_some(reason))
}
