#![doc = include_str!("../README.md")]

mod atomic;
pub mod duration;
mod format;
mod locked;
pub mod text;

pub use atomic::{Readers, ReplaceOptions, replace, sync_directory};
pub use format::{Format, NewerFormat};
#[doc(hidden)]
pub use locked::Locked;
