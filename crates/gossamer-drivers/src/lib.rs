#![doc = include_str!("../README.md")]

pub mod build_steps;
pub mod confinement;
pub mod conformance;
pub mod container;
mod driver;
mod drivers;
mod error;
pub mod exec;
mod executor;
pub mod frames;
pub mod manifest;
pub mod nomad;
mod private_port;
mod secrets;
mod signal;
mod streaming;
mod task;
mod task_registry;

pub use driver::{Capabilities, Driver, Event, Fingerprint, Health, Usage, UsageStream};
pub use drivers::{Config, Drivers};
pub use error::Error;
pub use executor::usage::descendants;
pub use manifest::Manifest;
pub use private_port::PrivatePort;
pub use secrets::{Secrets, Source};
pub use signal::{InvalidSignal, Signal};
pub use streaming::{ExecInput, ExecInputs, ExecOutput, ExecOutputs, TerminalSize};
pub use task::{Ended, Exit, Handle, InvalidTaskId, Output, Secret, State, Status, Survival, Task, TaskId};
