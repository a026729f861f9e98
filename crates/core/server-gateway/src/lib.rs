#![doc = include_str!("../README.md")]

pub mod gateway;
pub mod groups;
pub mod listeners;
pub mod overlaps;
pub mod responses;
pub mod settings;
#[cfg(test)]
#[path = "../../server-access/src/testing.rs"]
mod testing;
pub mod withholding;

pub use gossamer_server_admission::{admission, lookups};

// Where the shared test helpers look for it.
#[cfg(test)]
use gossamer_server_access::access;
