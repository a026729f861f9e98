#![doc = include_str!("../README.md")]

pub mod artifact;
pub mod content;
pub mod search;
