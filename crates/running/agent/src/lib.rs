#![doc = include_str!("../README.md")]

mod agent;
mod announcing;
pub mod boxed;
pub mod bridge;
mod catalog;
mod config;
mod confinement;
mod control;
pub mod discovery;
pub mod exec_stream;
mod homes;
mod installed;
mod ledger;
mod logs;
mod mesh;
mod notify;
mod places;
mod program;
mod report;
mod reserve;
mod restarts;
mod run;
mod serve;
pub mod sidecar;
pub mod supervision;
mod upgrades;
mod variables;
mod workload;

pub use agent::{Agent, ExecError, ReloadError, StartError, Stopping, Target, Tools, Verb};
pub use config::{Config, Desired, InvalidConfig, Process};
pub use program::{InvalidProgram, Program};
pub use report::{Entry, Report};
pub use restarts::GivenUp;
pub use workload::{PluginClaim, Workload};
