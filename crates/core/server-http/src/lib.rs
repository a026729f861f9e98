#![doc = include_str!("../README.md")]

pub mod activity;
mod affected;
mod deployers;
mod doctor;
pub mod health;
pub mod http;
mod image_groups;
#[cfg(test)]
#[path = "../../server-access/src/testing.rs"]
mod testing;

// Where the shared test helpers look for it.
#[cfg(test)]
use gossamer_server_access::access;
