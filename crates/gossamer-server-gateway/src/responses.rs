//! What the gateway and the routers both answer with: problems and stored content.

pub mod content;
pub mod problem;
pub mod ranges;
pub mod sandbox;
