//! The ostree plugin as a separate process.

use std::process::ExitCode;

fn main() -> ExitCode {
    gossamer_plugin_ostree::main()
}
