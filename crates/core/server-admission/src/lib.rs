#![doc = include_str!("../README.md")]

pub mod admission;
pub mod lookups;
pub mod problem;
