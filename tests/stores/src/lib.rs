#![doc = include_str!("../README.md")]

pub mod packages;
mod postgres;
mod s3;
mod s3_faults;
mod skip;
mod upstream;

pub use postgres::{Frozen, Network, Postgres};
pub use s3::S3;
pub use s3_faults::Fault;
pub use skip::{needs, skip};
pub use upstream::{Asked, Reply, Upstream, hold_clock};
