//! What a listener puts into the extensions of a request for other parts of the server.

use std::net::SocketAddr;

/// The client's address, in the extensions of a request.
#[derive(Clone, Copy, Debug)]
pub struct ClientAddress(pub SocketAddr);
