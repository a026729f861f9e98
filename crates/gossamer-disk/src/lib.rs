#![doc = include_str!("../README.md")]

mod atomic;
mod format;
pub mod text;

pub use atomic::{Readers, ReplaceOptions, replace, sync_directory};
pub use format::{Format, NewerFormat};
