#![doc = include_str!("../README.md")]

pub mod accounts;
pub mod certificate;
pub mod jws;
pub mod ldap;
mod logins;
pub mod oidc;
pub mod password;
pub mod scope;
mod strict;
pub mod token;
mod watched;

pub use logins::{KnownUser, Logins, TooBusy};
pub use watched::{WatchError, Watched};
