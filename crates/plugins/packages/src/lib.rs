#![doc = include_str!("../README.md")]

mod apt;
mod cargo;
mod go;
mod maven;
mod npm;

pub use apt::Apt;
pub use cargo::Cargo;
pub use go::Go;
pub use maven::Maven;
pub use npm::Npm;
