#![doc = include_str!("../README.md")]

pub mod api;
mod conversions;
mod fields;

pub use conversions::{json, text, texts};
pub use fields::{Fields, HasFields};
