#![doc = include_str!("../README.md")]

mod postgres;
mod s3;
mod skip;

pub use postgres::{Network, Postgres};
pub use s3::S3;
pub use skip::skip;
