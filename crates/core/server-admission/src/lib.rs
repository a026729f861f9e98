#![doc = include_str!("../README.md")]

pub mod admission;
#[cfg(test)]
#[path = "../../server-access/src/testing/evaluator.rs"]
mod evaluator;
pub mod lookups;
pub mod problem;
