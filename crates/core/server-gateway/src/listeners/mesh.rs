//! Serves connections of the mesh: a mutual TLS handshake, then HTTP/2 on behalf of the node in the certificate.

use std::sync::Arc;

use gossamer_cluster::{until_stale, until_unwelcome};
use gossamer_identity::{ClientAuth, Identity, Peer};
use gossamer_node::link::{Link, Pings};
use gossamer_node::serve::{Accepted, watch};
use gossamer_server_access::access::Principal;
use gossamer_wire::Role;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

use super::Config;
use super::connection::{Connection, Ended, Origin};

const H2: &[u8] = b"h2";

/// Nodes send the requests of all their own clients over a few connections, so they may have as many concurrent
/// requests as a plugin may hold by default.
const STREAMS_MIN: u32 = 1_024;

/// Serves one connection on behalf of the node in the peer's certificate, which the handshake has verified.
pub(super) async fn serve(
    stream: TcpStream,
    connection: Connection,
    identity: &Identity,
) -> Result<(), Ended> {
    let Connection { origin, app, config, closing, link: _, ping_timeout } = connection;
    let acceptor = TlsAcceptor::from(identity.server_config(&[H2], ClientAuth::Required));
    let stream = timeout(config.header_timeout(), acceptor.accept(stream)).await??;
    let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
    let peer = Peer::from_chain(chain)?;
    let principal = Some(principal(&peer)?);
    // Both certificates expire. Before that happens, the peer opens a new connection with its renewed certificate.
    let closing = closing.child_token();
    let origin = Origin { principal, is_secured: true, ..origin };
    let config =
        Arc::new(Config { streams_max: config.streams_max.max(STREAMS_MIN), ..Config::clone(&config) });
    let link = Link::default();
    let pings = Pings { after: config.ping_after(), answer_max: ping_timeout };
    let Accepted { stream, ping_timeout } = watch(stream, pings, link.clone());
    let connection =
        Connection { origin, app, config, closing: closing.clone(), link: Some(link), ping_timeout };
    let serving = connection.serve(stream);
    tokio::pin!(serving);
    let stale = async {
        until_stale(identity, &peer).await;
        closing.cancel();
        until_unwelcome(identity, &peer).await
    };
    tokio::select! {
        served = &mut serving => served,
        unwelcome = until_unwelcome(identity, &peer) => Err(format!("{unwelcome:?}").into()),
        _ = stale => Err("the certificate has expired".into()),
    }
}

/// Agents run processes that have their own certificates, so agents themselves may not use the registry.
fn principal(peer: &Peer) -> Result<Principal, Ended> {
    match &peer.id.role {
        Role::Core => Ok(Principal::Core),
        Role::Plugin(name) => Ok(Principal::Plugin(name.clone())),
        Role::Agent => Err("agents cannot use this listener".into()),
    }
}
