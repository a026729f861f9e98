//! Tokens for the processes of an agent, which requests them itself.

use std::time::Duration;

use bytes::Bytes;
use gossamer_cluster::{Refusal, RefusalKind};
use gossamer_identity::{Grant, GrantPattern, Peer};
use gossamer_node::Chain;
use gossamer_server_base::{error, info};
use gossamer_wire::{EnrolRequest, EnrolResponse, Role};

use super::{Issuer, TokenError};

/// An agent starts the process at once. If that takes longer, it requests another token.
const TTL: Duration = Duration::from_secs(5 * 60);

impl Issuer {
    /// Answers an agent's [`method::ENROL`](gossamer_wire::method::ENROL) with a token for one process, if the agent
    /// was granted the plugin and its media types.
    pub async fn enrol(&self, peer: &Peer, request: &[u8]) -> Result<Bytes, Refusal> {
        let invalid = |reason: String| Refusal::new(RefusalKind::Invalid, reason);
        let EnrolRequest { plugin, media_types } =
            EnrolRequest::decode(request).map_err(|error| invalid(error.to_string()))?;
        let pattern = |text: &String| {
            text.parse::<GrantPattern>().map_err(|error| invalid(format!("{text:?}: {error}")))
        };
        let media_types: Vec<_> = media_types.iter().map(pattern).collect::<Result<_, _>>()?;
        if peer.id.role != Role::Agent {
            return Err(Refusal::new(RefusalKind::Forbidden, "only agents may request tokens for others"));
        }
        if let Err(missing) = self.check_agent(&peer.grant, &plugin, &media_types) {
            let reason = format!(
                "the agent was not granted {missing}; give it a new token that includes it, from `gossamer token create --agent`, in its join_file"
            );
            return Err(Refusal::new(RefusalKind::Forbidden, reason));
        }
        info!(agent = %peer.id.node, %plugin, "An agent enrols a process");
        let asked = Grant { role: Role::Plugin(plugin), media_types };
        let grant = self.completed(asked).map_err(invalid)?;
        let token = self.create_token(grant, TTL).await.map_err(|error| refusal(&error))?;
        Ok(EnrolResponse { token: token.reveal() }.encode())
    }
}

fn refusal(error: &TokenError) -> Refusal {
    match error {
        TokenError::TooLong | TokenError::TooBroad => Refusal::new(RefusalKind::Invalid, error.to_string()),
        TokenError::NotTheRoot
        | TokenError::NoAddress
        | TokenError::Full(_)
        | TokenError::Ledger(_)
        | TokenError::Random(_)
        | TokenError::Stopped => {
            error!(error = %Chain(error), "Cannot create a token for an agent");
            Refusal::new(RefusalKind::Unavailable, "no token can be created at the moment")
        }
    }
}
