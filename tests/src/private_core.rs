//! The former name of a standalone core.

pub use crate::standalone::StandaloneCore as PrivateCore;
