//! What the gateway and the routers both answer with: problems, stored content, and their headers.

pub mod content;
pub(crate) mod headers;
pub mod problem;
pub mod ranges;
pub(crate) mod sandbox;
