#![doc = include_str!("../README.md")]

pub mod access;
#[cfg(test)]
mod testing;
