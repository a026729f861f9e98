//! An event as a CloudEvent 1.0, in both content modes.
//!
//! The code is in `gossamer-events`, because the agent sends the same envelope and needs no sink.

pub use gossamer_events::envelope::{Envelope, Message, Mode, id};
