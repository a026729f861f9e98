#![doc = include_str!("../README.md")]

mod apt;
mod cargo;
mod gems;
mod go;
mod helm;
mod maven;
mod npm;
mod nuget;
mod spellings;
#[cfg(test)]
mod tests;

pub use apt::Apt;
pub use cargo::Cargo;
pub use go::Go;
pub use maven::Maven;
pub use npm::Npm;
pub use {gems::Gems, helm::Helm, nuget::Nuget};
