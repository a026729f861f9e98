#![doc = include_str!("../README.md")]

pub mod extensions;
pub mod headers;
pub mod log;
pub mod origins;
pub mod random;

/// For lines that name their own target. The parts do not depend on `tracing`, so that none uses its macros by mistake.
pub use tracing;
