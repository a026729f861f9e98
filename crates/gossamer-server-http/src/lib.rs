#![doc = include_str!("../README.md")]

mod deployers;
mod doctor;
pub mod health;
pub mod http;
