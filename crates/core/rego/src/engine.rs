//! Runs one policy on regorus' interpreter: loaded once, evaluated many times, never by two threads at once.

mod explain;
mod loaded;
mod machine;
mod runtime;
mod session;
mod shown;
mod suite;

pub use loaded::Loaded;
pub use machine::Machine;
pub use session::Host;
pub use shown::shorten;
pub use suite::{TestRun, Tests};
