#![doc = include_str!("../README.md")]

#[doc(hidden)]
pub mod calls;
mod decision;
mod protection;
pub mod rivals;
mod rule;
#[cfg(test)]
mod tests;
mod warnings;

#[doc(hidden)]
pub use decision::{Ages, Entry, names_pre_release};
#[doc(hidden)]
pub use protection::numeric_order;
#[doc(hidden)]
pub use rule::{KeepRule, Origin, Origins, Period};
#[doc(hidden)]
pub use warnings::Contents;
