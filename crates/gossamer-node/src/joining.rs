//! How a node gets its identity: from its last run, with a join token, as a workload, or with the key that it kept.

#[doc(hidden)]
pub mod advice;
mod issuers;
mod notes;
pub(crate) mod workload;

use std::io;
use std::path::{Path, PathBuf};

use gossamer_cluster::{Patience, Refusal, StrangersError};
use gossamer_identity::renewal::{Renewal, Step};
use gossamer_identity::{
    Credentials, CredentialsError, Identity, InvalidCredentials, JoinToken, KeyError, LoadError, NodeKey,
    NotAdmitted, Validity,
};
use gossamer_wire::{InvalidMessage, JoinResponse, MeshName, method};
use time::OffsetDateTime;
use tokio::task::spawn_blocking;
use tracing::{error, info, warn};

use crate::log::Chain;
use crate::{Address, HomeError};
pub use issuers::Issuers;
pub use notes::Notes;

/// For requests that the node can do without: a confirmation, since the token expires anyway; joining a recreated mesh
/// of the same name, since the node has a certificate.
const A_FEW_ROUNDS: Patience = Patience::Rounds(3);

/// Why a node has no identity. Its stored files are unchanged.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    #[error(
        "this node has not joined yet: give it a token in GOSSAMER_JOIN or GOSSAMER_JOIN_FILE, or set GOSSAMER_WORKLOAD_TOKEN_FILE"
    )]
    NoToken,
    #[error("the certificate expired too long ago: give the node a new token from `gossamer token create`")]
    Ended,
    #[error(
        "the node belongs to the mesh {stored}, but the token is for {token}; use another data directory"
    )]
    OtherMesh { stored: MeshName, token: MeshName },
    #[error("the core refused")]
    Refused(#[source] Refusal),
    #[error("no core answered")]
    Unanswered,
    #[error("the core's answer is malformed")]
    Answer(#[from] InvalidMessage),
    #[error(transparent)]
    NotAdmitted(#[from] NotAdmitted),
    #[error("the new certificate cannot be used")]
    Invalid(#[from] InvalidCredentials),
    #[error("the node's key is unusable")]
    Key(#[from] KeyError),
    #[error(transparent)]
    Load(#[from] LoadError),
    #[error("cannot store the certificate")]
    Store(#[from] CredentialsError),
    #[error("cannot use {}", path.display())]
    Notes { path: PathBuf, source: io::Error },
    #[error(transparent)]
    Strangers(#[from] StrangersError),
    #[error("the process is stopping")]
    Stopping,
}

/// A node that joins, and where it looks for cores besides its token and its notes.
struct Joiner<'a> {
    notes: Notes,
    cores: &'a [Address],
}

/// The join token in `text`, or else in `file`; none if the file is gone or blank.
pub fn token(text: Option<&str>, file: Option<&Path>) -> Result<Option<JoinToken>, HomeError> {
    crate::home::token(text, file)
}

/// The identity of the node with this identity directory: a new one for a `token` that it has not used yet, otherwise
/// the stored one. Retries until a core answers.
pub async fn join(directory: &Path, token: Option<&JoinToken>) -> Result<Identity, JoinError> {
    join_at(directory, token, &[]).await
}

/// Like [`join`], with more addresses of cores.
pub(crate) async fn join_at(
    directory: &Path,
    token: Option<&JoinToken>,
    cores: &[Address],
) -> Result<Identity, JoinError> {
    let (joiner, at) = (Joiner { notes: Notes::new(directory), cores }, directory.to_owned());
    match (blocking(move || Ok(Identity::load(&at)?)).await, token) {
        (Ok(Some(identity)), token) => joiner.resume(identity, token).await,
        (Ok(None), Some(token)) => joiner
            .enter(token, Patience::Endless)
            .await
            .map_err(|error| advice::at_first_start(error, token.grant())),
        (Ok(None), None) => Err(JoinError::NoToken),
        // A crash can leave them like this while a node moves to a recreated mesh.
        (Err(JoinError::Load(LoadError::Invalid(error))), Some(token)) => {
            warn!(error = %Chain(&error), "The stored certificates do not match, joining with the token");
            joiner.enter(token, Patience::Endless).await
        }
        (Err(error), _) => Err(error),
    }
}

// === impl Joiner ===

impl Joiner<'_> {
    async fn resume(&self, identity: Identity, token: Option<&JoinToken>) -> Result<Identity, JoinError> {
        if let Some(token) = token {
            if *token.mesh() != identity.id().mesh {
                return Err(JoinError::OtherMesh { stored: identity.id().mesh, token: token.mesh().clone() });
            }
            if let Some(replaced) = self.replace(&identity, token).await? {
                return Ok(replaced);
            }
        }
        let grant = identity.peer().grant;
        let ended = identity.validity().not_after;
        let advise = |error| advice::after_expiry(error, ended, &grant);
        match (Renewal::stored(identity.validity(), 0.0).next(OffsetDateTime::now_utc()), token) {
            (Step::Wait(_) | Step::Renew, _) => {}
            (Step::Reattest, token) => match (self.replace_expired(&identity).await, token) {
                (Err(JoinError::Refused(refusal)), Some(token)) => {
                    warn!(%refusal, "The old certificate was not accepted, trying the token");
                    return self.reenter(token).await.map_err(advise);
                }
                (outcome, _) => outcome.map_err(advise)?,
            },
            (Step::Rejoin, Some(token)) => {
                warn!(%ended, advice = advice::new_token(&grant), "The certificate expired too long ago, trying the token");
                return self.reenter(token).await.map_err(advise);
            }
            (Step::Rejoin, None) => {
                error!(%ended, advice = advice::new_token(&grant), "The certificate expired too long ago");
                return Err(JoinError::Ended);
            }
        }
        match (self.notes.unconfirmed()?, token) {
            // An earlier run stored the certificate, but could not confirm it.
            (Some(unconfirmed), Some(token)) if token.id() == unconfirmed => {
                self.confirm(&identity, token).await?
            }
            (Some(_), _) => self.notes.confirmed()?,
            (None, _) => {}
        }
        Ok(identity)
    }

    /// Joins anew with a token that has not had its effect yet. `None` if the stored certificate stays.
    async fn replace(&self, identity: &Identity, token: &JoinToken) -> Result<Option<Identity>, JoinError> {
        let is_of_roots = identity.pins().iter().any(|pin| token.pins().contains(pin));
        if is_of_roots && self.notes.has_used(token.id())? {
            return Ok(None);
        }
        // Nodes of 0.1.0 have not noted their token, so this may be the old one.
        let is_same = is_of_roots && *token.grant() == identity.peer().grant;
        let patience = match (is_of_roots, is_same) {
            (true, true) => Patience::Rounds(1),
            (true, false) => Patience::Endless,
            (false, _) => A_FEW_ROUNDS,
        };
        match self.enter(token, patience).await {
            Err(JoinError::Refused(refusal)) if is_same => {
                info!(token = %token.id(), %refusal, "The token was refused, keeping the stored certificate");
                self.notes.note_used(token.id()).map(|()| None)
            }
            Err(error @ (JoinError::Refused(_) | JoinError::Unanswered)) => {
                warn!(token = %token.id(), error = %Chain(&error), "The token has no effect, keeping the stored certificate");
                if is_of_roots {
                    self.notes.note_names(token.names())?;
                }
                Ok(None)
            }
            entered => entered.map(Some),
        }
    }

    /// Exchanges a certificate that has expired, or is not valid yet, for a new one.
    async fn replace_expired(&self, identity: &Identity) -> Result<(), JoinError> {
        let Validity { not_before: begins, not_after: ended } = identity.validity();
        if OffsetDateTime::now_utc() < begins {
            warn!(%begins, "The certificate is not valid yet, so a clock is or was wrong; rejoining with the stored key");
        } else {
            warn!(%ended, "The certificate has expired, rejoining with the stored key");
        }
        let issuers = Issuers::at([self.cores, &self.notes.cores()?].concat(), identity.pins()).returning();
        let request = identity.reattest_request()?.encode();
        let answer = issuers.ask(Patience::Endless, method::REATTEST, || Ok(request.clone())).await?;
        renewed(&self.notes, identity, &answer).await
    }

    async fn enter(&self, token: &JoinToken, patience: Patience) -> Result<Identity, JoinError> {
        self.enter_at(Issuers::of(token, self.cores), token, patience).await
    }

    /// For a node whose certificate is of no more use.
    async fn reenter(&self, token: &JoinToken) -> Result<Identity, JoinError> {
        self.enter_at(Issuers::of(token, self.cores).returning(), token, Patience::Endless).await
    }

    async fn enter_at(
        &self,
        issuers: Issuers,
        token: &JoinToken,
        patience: Patience,
    ) -> Result<Identity, JoinError> {
        let Self { notes, .. } = self;
        let directory = notes.directory().to_owned();
        let key = blocking(move || Ok(NodeKey::load_or_create(&directory)?)).await?;
        let (identity, response) = issuers.join(token, (key, None), patience).await?;
        // The certificate is stored last: with it the node has joined, and the notes tell it what is left to do.
        notes.note_issuers(if response.cores.is_empty() { token.cores() } else { &response.cores })?;
        notes.note_names(token.names())?;
        notes.note_unconfirmed(token.id())?;
        store(notes, &identity).await?;
        self.confirm(&identity, token).await?;
        Ok(identity)
    }

    async fn confirm(&self, identity: &Identity, token: &JoinToken) -> Result<(), JoinError> {
        self.notes.note_used(token.id())?;
        if Issuers::of(token, self.cores).confirm(token, identity).await {
            self.notes.confirmed()
        } else {
            Ok(())
        }
    }
}

/// Stores an issuer's answer to a node that already has an identity, and starts using it.
pub(crate) async fn renewed(notes: &Notes, identity: &Identity, answer: &[u8]) -> Result<(), JoinError> {
    let response = JoinResponse::decode(answer)?;
    identity.replace(Credentials::from_response(&response))?;
    if !response.cores.is_empty() {
        notes.note_issuers(&response.cores)?;
    }
    store(notes, identity).await
}

async fn store(notes: &Notes, identity: &Identity) -> Result<(), JoinError> {
    let (identity, directory) = (identity.clone(), notes.directory().to_owned());
    blocking(move || Ok(identity.store(&directory)?)).await
}

async fn blocking<T: Send + 'static>(
    act: impl FnOnce() -> Result<T, JoinError> + Send + 'static,
) -> Result<T, JoinError> {
    spawn_blocking(act).await.map_err(|_| JoinError::Stopping)?
}

#[cfg(test)]
pub(crate) mod test_issuer;
#[cfg(test)]
mod tests;
