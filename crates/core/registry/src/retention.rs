//! Decides what a collection removes from a repository, without a clock or a database.

mod attachments;
pub(crate) mod cascade;
mod images;
mod inventory;
mod plan;
pub(crate) mod slices;

pub(crate) use images::{OwnRule, ages};
pub(crate) use inventory::Inventory;
pub use plan::{CollectionPolicy, Item, Removal};
pub(crate) use plan::{Rules, UNTAGGED};
