#![doc = include_str!("../README.md")]

mod matcher;
mod pieces;
mod reserved;
mod syntax;
#[cfg(test)]
mod tests;

#[doc(hidden)]
pub use reserved::is_reserved;
#[doc(hidden)]
pub use syntax::{Syntax, split_version};
