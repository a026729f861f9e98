#![doc = include_str!("../README.md")]

pub mod api;
#[cfg(feature = "conversions")]
mod conversions;
mod fields;
mod values;

pub use fields::{Fields, HasFields};
pub use values::{json, text, texts};
