#![doc = include_str!("../README.md")]

pub mod admission;
pub mod gateway;
#[doc(hidden)]
pub mod groups;
pub mod listeners;
pub mod lookups;
pub mod overlaps;
pub mod responses;
#[cfg(test)]
#[path = "../../server-access/src/testing.rs"]
mod testing;
#[doc(hidden)]
pub mod withholding;

// Where the shared test helpers look for it.
#[cfg(test)]
use gossamer_server_access::access;
