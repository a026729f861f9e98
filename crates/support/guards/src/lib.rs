#![doc = include_str!("../README.md")]
#![doc(hidden)]

mod advisory;
mod block;
pub mod calls;
mod decision;
mod demands;
pub mod ecosystems;
mod guard;
#[doc(hidden)]
pub mod hiding;
mod in_force;
pub mod omissions;
mod scan;
mod scope;
mod severity;
pub mod source;
#[cfg(test)]
mod tests;
mod versions;
#[doc(hidden)]
pub mod vulnerabilities;

pub use advisory::{Advisory, Flaw};
pub use block::Block;
pub use decision::{Evidence, Fix, Objection, Status, objections};
pub use demands::refuse_more;
pub use guard::{Guard, IMAGE, NO_ECOSYSTEM, Waiver, key_id};
pub use in_force::{ActiveGuard, GuardSet};
pub use scan::Scan;
pub use scope::{ALL_IMAGES, Reach, Scope, names_repository};
pub use severity::Severity;
pub use versions::{Event, Interval, Order, Verdict, Versions};
