#![doc = include_str!("../README.md")]

#[doc(hidden)]
pub mod calls;
mod documents;
#[doc(hidden)]
pub mod images;
mod migrations;
mod mirrors;
mod place;
#[doc(hidden)]
pub mod pypi;
mod record;
mod settings;
#[doc(hidden)]
pub mod stub;
#[cfg(test)]
mod tests;

#[doc(hidden)]
pub use documents::Blobs;
#[doc(hidden)]
pub use mirrors::MirrorKind;
#[doc(hidden)]
pub use place::{Encoded, Form, Place};
#[doc(hidden)]
pub use record::{Section, Sections, Setting, Unreadable};
#[doc(hidden)]
pub use settings::{HIDDEN, HidingUploads, Invalid, MEMBERS_MAX, Selection, Settings};
