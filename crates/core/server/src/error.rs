//! Errors that prevent a core from starting.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use gossamer_identity::OwnIdentityError;

use crate::access::AccessError;
use crate::issuer;

/// Why a core did not start. Nothing is left running; files that were created remain for the next attempt.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("cannot use the data directory {path}")]
    Data { path: PathBuf, source: io::Error },
    #[error(transparent)]
    Access(#[from] AccessError),
    #[error("cannot serve clients over TLS")]
    Tls(#[from] crate::listeners::tls::TlsError),
    #[error("cannot join the mesh as a core")]
    Enter(#[from] issuer::entering::EnterError),
    #[error("cannot open the certificate authority of the mesh")]
    Issuer(#[from] issuer::OpenError),
    #[error(transparent)]
    Lifetimes(#[from] issuer::OverlapTooShort),
    #[error("this core has no identity")]
    Identity(#[from] OwnIdentityError),
    #[error("the configured sinks conflict")]
    Sinks(#[from] gossamer_sinks::InvalidSinks),
    #[error("cannot use a configured sink")]
    Sink(#[from] gossamer_sinks::OpenError),
    #[error("cannot evaluate policies")]
    Policies(#[from] gossamer_policy::StartError),
    #[error("cannot find the program that evaluates policies")]
    Evaluator(#[source] io::Error),
    #[error("cannot open the registry")]
    Registry(#[from] gossamer_registry::Error),
    #[error("cannot join the cluster")]
    Cluster(#[from] gossamer_cluster::StartError),
    #[error("cannot listen on {address}")]
    Listen { address: SocketAddr, source: io::Error },
    #[error("a startup task was aborted")]
    BrokenOff,
}
