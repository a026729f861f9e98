#![doc = include_str!("../README.md")]

mod config;
mod credentials;
mod download;
mod error;
mod git;
mod go;
mod installer;
mod lock;
mod objects;
mod plan;
mod platform;
mod provider;
mod published;
mod registry;
mod store;
mod unpack;
mod verify;
mod version;

pub use config::{Config, InvalidConfig};
pub use error::{Cause, Error};
pub use installer::{Installed, Installer, Options, Origin, Progress};
pub use lock::{Lock, LockedPlugin, Pin};
pub use plan::{Content, Desired, Mesh, Reason, State, Step, Wanted};
pub use platform::{InvalidPlatform, Platform};
pub use published::Published;
pub use store::{Disk, DiskPlugin, Store};
pub use unpack::InvalidArchive;
pub use unpack::unpack_archive;
pub use verify::Verdict;
pub use version::{InvalidVersion, Release, Version};
