#![doc = include_str!("../README.md")]

pub mod beskar;
pub mod files;
pub mod machine;
pub mod mesh;
pub mod nats;
pub mod netns;
pub mod nginx;
pub mod oci;
pub mod pgbouncer;
pub mod ports;
pub mod private_core;
pub mod process;
pub mod python;
pub mod raw;
pub mod receiver;
pub mod rpms;
pub mod seaweedfs;
pub mod site;
pub mod split_network;
pub mod standalone;
pub mod steady_load;
mod times;
pub mod tool;
pub mod usage;
