#![doc = include_str!("../README.md")]

pub mod agents;
pub mod decisions;
pub mod directory;
mod instance;
mod plans;
pub mod proxy;
#[cfg(test)]
#[path = "../../server-access/src/testing/evaluator.rs"]
mod testing;
pub mod trials;
