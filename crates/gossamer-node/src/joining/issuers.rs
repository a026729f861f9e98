//! Asks the cores for a certificate, wherever their names lead in each round.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use gossamer_cluster::{Patience, Refusal, RefusalKind, Round, Strangers, StrangersError};
use gossamer_identity::{Identity, JoinToken, NodeKey, Pin, admit};
use gossamer_wire::{JoinConfirm, JoinRequest, JoinResponse, NodeId, method};
use tokio::time::sleep;
use tracing::{info, warn};

use super::{A_FEW_ROUNDS, JoinError};
use crate::SyncBoxFuture;
use crate::address::{Address, resolve_all};

/// The pause after the first round without an answer. It doubles up to the last, within which a core that comes up is
/// found.
const PAUSE_FIRST: Duration = Duration::from_millis(250);
const PAUSE_LAST: Duration = Duration::from_secs(3);

const UNKNOWN_ROOT: &str =
    "its root is unknown to this node, which has missed a rotation or belongs to another mesh";

const ENDED_TOKEN: &str = "it does not have the root that the join token pins, so the token was created before a \
                           rotation of the root (`gossamer ca rotate`), or for another mesh";

/// Cores that answer nodes without a valid certificate.
#[derive(Clone, Debug)]
pub struct Issuers {
    addresses: Vec<Address>,
    pins: Vec<Pin>,
    avoided: BTreeSet<NodeId>,
    is_returning: bool,
    /// Whether the pins are those of a join token.
    is_of_token: bool,
}

impl Issuers {
    /// Cores at these addresses, whose chains end in a root with one of these pins.
    pub fn at(mut addresses: Vec<Address>, pins: Vec<Pin>) -> Self {
        // An address may be that of a core that is long gone, and costs seconds then.
        addresses.sort_by_key(|address| !address.is_name());
        Self { addresses, pins, avoided: BTreeSet::new(), is_returning: false, is_of_token: false }
    }

    /// The cores that a token names, and those at `more`. If all of them show another root than the token pins, that
    /// counts as a refusal, because a retired root does not come back.
    pub fn of(token: &JoinToken, more: &[Address]) -> Self {
        let names = token.names().iter().filter_map(|name| name.parse().ok());
        let addresses =
            names.chain(token.cores().iter().copied().map(Address::Ip)).chain(more.iter().cloned());
        Self { is_of_token: true, ..Self::at(addresses.collect(), token.pins()) }
    }

    /// Refuses these cores, and the nodes that they have certified.
    pub(crate) fn avoiding(self, avoided: BTreeSet<NodeId>) -> Self {
        Self { avoided, ..self }
    }

    /// For a node that was a member. If every core shows an unknown root, waiting cannot help it, so that counts as a
    /// refusal.
    #[doc(hidden)]
    #[must_use]
    pub fn returning(self) -> Self {
        Self { is_returning: true, ..self }
    }

    /// The address of a core that shows an unknown root, if there is one.
    #[doc(hidden)]
    pub async fn find_foreign(&self) -> Option<SocketAddr> {
        Strangers::to(resolve_all(&self.addresses).await, self.pins.clone()).ok()?.find_foreign().await
    }

    /// Trades a token for a certificate, which the caller has to store and then [`confirm`](Self::confirm). A core also
    /// sends the signing request for its CA key.
    pub async fn join(
        &self,
        token: &JoinToken,
        (key, authority_csr): (NodeKey, Option<Bytes>),
        patience: Patience,
    ) -> Result<(Identity, JoinResponse), JoinError> {
        let token_id = token.id().to_string();
        let secret = token.secret().reveal();
        let request =
            JoinRequest { token_id, secret, csr: key.signing_request()?.into(), authority_csr }.encode();
        info!(mesh = %token.mesh(), node = %key.node(), token = %token.id(), "Joining");
        let response =
            JoinResponse::decode(&self.ask(patience, method::JOIN, || Ok(request.clone())).await?)?;
        Ok((admit(key, token, &response)?, response))
    }

    /// Burns the token, and returns whether a core has answered. A failure does not keep the node out: the token is tied
    /// to its key, and expires.
    pub async fn confirm(&self, token: &JoinToken, identity: &Identity) -> bool {
        let token_id = token.id().to_string();
        let secret = token.secret().reveal();
        let request =
            JoinConfirm { token_id, secret, certificate_digest: identity.peer().certificate }.encode();
        match self.ask(A_FEW_ROUNDS, method::CONFIRM, || Ok(request.clone())).await {
            Ok(_) => true,
            Err(JoinError::Refused(refusal)) => {
                warn!(%refusal, "Cannot burn the token");
                true
            }
            Err(_) => {
                warn!("No core burnt the token; it stays tied to this node until it expires");
                false
            }
        }
    }

    /// Asks until there is an answer, no hope of one, or no patience left.
    pub async fn ask(
        &self,
        patience: Patience,
        method: &str,
        request: impl Fn() -> Result<Bytes, JoinError>,
    ) -> Result<Bytes, JoinError> {
        let mut pause = PAUSE_FIRST;
        let mut rounds = 1_u32;
        loop {
            match (self.round(method, &request()?, patience).await?, patience) {
                (Round::Answered(answer), _) => return Ok(answer),
                (Round::Refused(refusal), _) => return Err(JoinError::Refused(refusal)),
                (Round::Unanswered, Patience::Rounds(most)) if rounds >= most => {
                    return Err(JoinError::Unanswered);
                }
                (Round::Unanswered, Patience::Rounds(_) | Patience::Endless) => sleep(pause).await,
            }
            (pause, rounds) = (gossamer_failure::backoff(pause, PAUSE_LAST, 1), rounds.saturating_add(1));
        }
    }

    fn round<'a>(
        &'a self,
        method: &'a str,
        request: &'a Bytes,
        patience: Patience,
    ) -> SyncBoxFuture<'a, Result<Round, StrangersError>> {
        SyncBoxFuture::new(async move {
            let addresses = resolve_all(&self.addresses).await;
            if addresses.is_empty() && !self.addresses.is_empty() {
                let names: Vec<_> = self.addresses.iter().map(ToString::to_string).collect();
                warn!(names = names.join(", "), "No name of a core can be resolved yet");
                return Ok(Round::Unanswered);
            }
            let asked = addresses.len();
            let strangers = Strangers::avoiding(addresses, self.pins.clone(), &self.avoided)?;
            let mut foreign = Vec::new();
            let round = strangers.round_noting(method, request, &mut foreign).await;
            let reason = if self.is_of_token && !self.is_returning { ENDED_TOKEN } else { UNKNOWN_ROOT };
            if (self.is_returning || self.is_of_token) && foreign.len() == asked {
                return Ok(Round::Refused(Refusal::new(RefusalKind::Forbidden, reason)));
            }
            // A node with little patience only tries out a token that may be old, and can do without it.
            let is_stuck = matches!(round, Round::Unanswered)
                && (self.is_returning || matches!(patience, Patience::Endless));
            if let Some(core) = foreign.first().filter(|_| is_stuck) {
                let advice = "Give the node a new token from `gossamer token create`, or a workload the pin from `gossamer ca show`";
                warn!(%core, reason, advice, "Cannot trust a core");
            }
            Ok(round)
        })
    }
}
