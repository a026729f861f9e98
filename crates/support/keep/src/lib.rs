#![doc = include_str!("../README.md")]

#[doc(hidden)]
pub mod calls;
mod decision;
mod rule;
#[cfg(test)]
mod tests;

#[doc(hidden)]
pub use decision::{Ages, Entry, names_pre_release};
#[doc(hidden)]
pub use rule::{KeepRule, Period};
