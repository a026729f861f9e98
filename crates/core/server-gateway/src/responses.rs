//! What the gateway and the routers both answer with: problems and stored content.

pub mod content;
pub mod downloads;
pub mod ranges;
pub mod sandbox;

pub use gossamer_server_admission::problem;
