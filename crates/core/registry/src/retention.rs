//! Decides what a collection removes from a repository, without a clock or a database.

mod attachments;
pub(crate) mod cascade;
mod images;
mod inventory;
mod plan;
mod removal;
pub(crate) mod slices;

pub(crate) use images::{OwnRule, ages};
pub(crate) use inventory::Inventory;
pub use plan::CollectionPolicy;
pub(crate) use plan::{Rules, UNTAGGED};
pub use removal::{Item, Removal};
