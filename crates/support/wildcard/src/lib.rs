#![doc = include_str!("../README.md")]

mod matcher;
mod pieces;
mod syntax;
#[cfg(test)]
mod tests;

#[doc(hidden)]
pub use syntax::{Syntax, split_version};
