//! Asks cores without having a certificate: each address in turn, over a connection pinned to the mesh's roots.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use gossamer_identity::{Pin, TlsError, pinned_client_config_except};
use gossamer_wire::{NodeId, alpn};
use rustls::ClientConfig;
use tokio::time::sleep;
use tracing::warn;

use crate::{
    error::{CallError, Refusal, RefusalKind},
    shell::call_client::{is_of_unknown_root, join_call},
};

/// The wait after the first round without an answer. It doubles with each further one.
const WAIT_FIRST: Duration = Duration::from_millis(250);

/// The longest wait: a core that comes up is found within this time.
const WAIT_LAST: Duration = Duration::from_secs(10);

/// Cores that answer nodes without a certificate.
pub struct Strangers {
    addresses: Vec<SocketAddr>,
    /// One for each root in which a core's chain may end.
    tls: Vec<Arc<ClientConfig>>,
}

/// For how long to keep asking while nobody answers.
#[derive(Clone, Copy, Debug)]
pub enum Patience {
    Endless,
    Rounds(u32),
}

/// The result of asking every core.
#[derive(Debug)]
pub enum Round {
    Answered(Bytes),
    /// Every core was reached, and none will ever answer differently.
    Refused(Refusal),
    /// A core may answer later.
    Unanswered,
}

/// Why nobody can be asked.
#[derive(Debug, thiserror::Error)]
pub enum StrangersError {
    #[error("there is no core to ask")]
    NoCore,
    #[error("TLS cannot be set up")]
    Tls(#[from] TlsError),
}

// === impl Strangers ===

impl Strangers {
    /// Cores at these QUIC addresses, whose chains end in a root with one of these pins.
    pub fn to(addresses: Vec<SocketAddr>, pins: Vec<Pin>) -> Result<Self, StrangersError> {
        Self::avoiding(addresses, pins, &BTreeSet::new())
    }

    /// Like [`to`](Self::to), but refuses these cores, whatever their addresses, and the nodes that they have
    /// certified.
    pub fn avoiding(
        addresses: Vec<SocketAddr>,
        pins: Vec<Pin>,
        avoided: &BTreeSet<NodeId>,
    ) -> Result<Self, StrangersError> {
        if addresses.is_empty() {
            return Err(StrangersError::NoCore);
        }
        let tls =
            pins.into_iter().map(|pin| pinned_client_config_except(pin, &[alpn::JOIN], avoided.clone()));
        Ok(Self { addresses, tls: tls.collect::<Result<_, _>>()? })
    }

    /// Asks until there is an answer, no hope of one, or no patience left.
    pub async fn ask(&self, patience: Patience, method: &str, request: &Bytes) -> Round {
        let (mut wait, mut rounds) = (WAIT_FIRST, 1);
        loop {
            let round = self.round(method, request).await;
            match (&round, patience) {
                (Round::Answered(_) | Round::Refused(_), _) => return round,
                (Round::Unanswered, Patience::Rounds(most)) if rounds >= most => return round,
                (Round::Unanswered, Patience::Rounds(_) | Patience::Endless) => sleep(wait).await,
            }
            wait = gossamer_failure::backoff(wait, WAIT_LAST, 1);
            rounds = rounds.saturating_add(1);
        }
    }

    /// Asks every core once, until one answers.
    pub async fn round(&self, method: &str, request: &Bytes) -> Round {
        self.round_noting(method, request, &mut Vec::new()).await
    }

    /// The same, and adds to `foreign` the addresses at which a node answers whose root has none of the pins.
    #[doc(hidden)]
    pub async fn round_noting(&self, method: &str, request: &Bytes, foreign: &mut Vec<SocketAddr>) -> Round {
        let mut refused = None;
        let mut hope = false;
        for address in &self.addresses {
            match self.call(*address, method, request).await {
                Ok(answer) => return Round::Answered(answer),
                Err(CallError::Refused(refusal)) if is_final(refusal.kind) => refused = Some(refusal),
                Err(error) => {
                    let cause = std::error::Error::source(&error).map(ToString::to_string);
                    warn!(core = %address, method, %error, cause, "A core did not answer");
                    foreign.extend(is_of_unknown_root(&error).then_some(address));
                    hope = true;
                }
            }
        }
        match refused {
            Some(refusal) if !hope => Round::Refused(refusal),
            Some(refusal) => {
                warn!(method, %refusal, "A core refused; another one may yet answer");
                Round::Unanswered
            }
            None => Round::Unanswered,
        }
    }

    /// The first address at which a node answers whose root has none of the pins. Asks for nothing.
    #[doc(hidden)]
    pub async fn find_foreign(&self) -> Option<SocketAddr> {
        for address in &self.addresses {
            if self
                .call(*address, "probe", &Bytes::new())
                .await
                .is_err_and(|error| is_of_unknown_root(&error))
            {
                return Some(*address);
            }
        }
        None
    }

    /// Tries each pin. That one of several does not fit is normal during a rotation, so other errors take precedence.
    async fn call(&self, address: SocketAddr, method: &str, request: &Bytes) -> Result<Bytes, CallError> {
        let mut failure = None;
        for tls in &self.tls {
            match join_call(address, tls.clone(), method, request.clone()).await {
                answer @ (Ok(_) | Err(CallError::Refused(_))) => return answer,
                Err(error) if failure.is_some() && is_of_unknown_root(&error) => {}
                Err(error) => failure = Some(error),
            }
        }
        Err(failure.unwrap_or(CallError::WrongPeer { address }))
    }
}

/// Whether asking again would bring the same answer.
fn is_final(kind: RefusalKind) -> bool {
    match kind {
        RefusalKind::Forbidden | RefusalKind::Invalid => true,
        RefusalKind::UnknownMethod | RefusalKind::Unavailable => false,
    }
}
