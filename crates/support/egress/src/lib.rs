#![doc = include_str!("../README.md")]

mod binding;
mod client;
mod contacts;
mod fetch;
mod findings;
mod flights;
mod guard;
mod health;
mod leases;
mod netrc;
mod own;
mod rate_limits;
mod registry;
mod retry;
mod routes;
mod settings;
mod spool;
mod status;
mod trial;
mod trust;
mod tunnel;
mod upgrade;

pub use client::{Client, RequestError, SendError, read};
pub use contacts::{Contact, Contacts};
pub use fetch::{DOWNLOADS_MAX, patiently};
pub use flights::{Flight, Flights, Reporter};
pub use guard::{Forbidden, Guard, GuardedResolver, InvalidNetwork, Network};
pub use health::Health;
pub use leases::OWN_SETTINGS_PATH;
pub use netrc::Login;
pub use own::{OwnSettings, OwnUpstream};
pub use registry::{
    MANIFEST_TYPES, RemoteRegistry, authorization, is_manifest_type, read_error, read_manifest,
};
pub use retry::{Fetch, Retries};
pub use routes::Routes;
pub use settings::{InvalidSettings, Settings};
pub use spool::{Follower, Spool};
pub use status::Status;
pub use trial::Trial;
pub use trust::{InvalidTrust, Trust};
pub use upgrade::ProcessLogins;

/// Whether a URL names this machine. No proxy can reach it, and nobody can listen in on the way.
pub fn is_loopback(url: &url::Url) -> bool {
    match url.host() {
        Some(url::Host::Domain(name)) => name.trim_end_matches('.') == "localhost",
        Some(url::Host::Ipv4(address)) => address.is_loopback() || address.is_unspecified(),
        Some(url::Host::Ipv6(address)) => address.to_canonical().is_loopback() || address.is_unspecified(),
        None => false,
    }
}
