#![doc = include_str!("../README.md")]

mod apt;
mod cargo;
mod go;
mod maven;
mod npm;
#[cfg(test)]
mod tests;

pub use apt::Apt;
pub use cargo::Cargo;
pub use go::Go;
pub use maven::Maven;
pub use npm::Npm;
