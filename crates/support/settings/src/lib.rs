#![doc = include_str!("../README.md")]

#[doc(hidden)]
pub mod calls;
#[doc(hidden)]
pub mod images;
mod mirrors;
#[doc(hidden)]
pub mod pypi;
mod settings;
#[cfg(test)]
mod tests;

#[doc(hidden)]
pub use mirrors::MirrorKind;
#[doc(hidden)]
pub use settings::{HidingUploads, Invalid, LEASE, Selection, Settings};
