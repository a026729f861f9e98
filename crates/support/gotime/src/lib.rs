#![doc = include_str!("../README.md")]

mod calendar;
pub mod layout;
mod parse;

pub use calendar::{Civil, Zone};
pub use parse::parse;

/// Of a second.
pub const NANOSECONDS: i64 = 1_000_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// Go has an error here, too.
    #[error("there is no such time or zone")]
    Invalid,
    #[error("{0} is not supported")]
    Unsupported(&'static str),
}

type Outcome<T> = Result<T, Error>;

trait OrInvalid<T> {
    fn or_invalid(self) -> Outcome<T>;
}

impl<T> OrInvalid<T> for Option<T> {
    fn or_invalid(self) -> Outcome<T> {
        self.ok_or(Error::Invalid)
    }
}

impl<T, E> OrInvalid<T> for Result<T, E> {
    fn or_invalid(self) -> Outcome<T> {
        self.ok().or_invalid()
    }
}

fn require(holds: bool) -> Outcome<()> {
    holds.then_some(()).or_invalid()
}
