//! How an additional core joins a mesh: with a core token, and its own authority below the root.

use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use gossamer_cluster::{Patience, Refusal, StrangersError};
use gossamer_disk::Readers;
use gossamer_identity::{
    Authority, AuthorityError, AuthorityKey, CredentialsError, InvalidJoinToken, JoinToken, KeyError,
    NodeKey, NotAdmitted, Pin,
};
use gossamer_node::joining::{self, Issuers, JoinError, Notes, advice};
use gossamer_node::{Address, Chain, HomeError};
use gossamer_server_base::info;
use gossamer_wire::{InvalidMessage, MeshName, Role};
use time::OffsetDateTime;
use tokio::task::spawn_blocking;

/// QUIC addresses of the cores that the core joined, one per line, next to its authority. It may be killed before it
/// has met any other node.
const CORES_FILE: &str = "cores";

/// Why a core could not join. Its keys are kept for the next attempt.
#[derive(Debug, thiserror::Error)]
pub enum EnterError {
    #[error("cannot use {path}")]
    File { path: PathBuf, source: io::Error },
    #[error(transparent)]
    Token(#[from] InvalidJoinToken),
    #[error("the token is for {0}, not for a core")]
    NotForACore(Role),
    #[error("the token is for the mesh {token}, but this core is configured for {configured}")]
    OtherMesh { configured: MeshName, token: MeshName },
    #[error(transparent)]
    Strangers(#[from] StrangersError),
    #[error("the core refused")]
    Refused(#[source] Refusal),
    #[error("no core answered")]
    Unanswered,
    #[error("the core's answer is malformed")]
    Answer(#[from] InvalidMessage),
    #[error(transparent)]
    NotAdmitted(#[from] NotAdmitted),
    #[error("this core's key is unusable")]
    Key(#[from] KeyError),
    #[error("the authority that the root certified cannot be used")]
    Authority(#[from] AuthorityError),
    #[error("cannot store the certificate")]
    Store(#[from] CredentialsError),
    #[error("the process is stopping")]
    Stopping,
}

/// Returns the token in `text`, or else the one in the file. If the file is gone, the token was already used.
pub fn token(text: Option<&str>, file: Option<&Path>) -> Result<Option<JoinToken>, EnterError> {
    joining::token(text, file).map_err(|error| match error {
        HomeError::Token(invalid) => invalid.into(),
        HomeError::File { path, source } => EnterError::File { path, source },
        HomeError::InUse(path) | HomeError::Malformed(path) => {
            EnterError::File { path, source: io::ErrorKind::InvalidData.into() }
        }
    })
}

impl EnterError {
    fn of(error: JoinError, directory: &Path) -> Self {
        match error {
            JoinError::Refused(refusal) => Self::Refused(refusal),
            JoinError::Unanswered => Self::Unanswered,
            JoinError::Answer(error) => error.into(),
            JoinError::NotAdmitted(error) => error.into(),
            JoinError::Key(error) => error.into(),
            JoinError::Store(error) => error.into(),
            JoinError::Strangers(error) => error.into(),
            JoinError::Stopping => Self::Stopping,
            JoinError::Notes { path, source } => Self::File { path, source },
            JoinError::NoToken
            | JoinError::Ended
            | JoinError::OtherMesh { .. }
            | JoinError::Invalid(_)
            | JoinError::Load(_) => {
                Self::File { path: directory.to_owned(), source: io::Error::other(error) }
            }
        }
    }
}

/// Joins `mesh` with `token`, unless this identity directory holds an authority that is still of use. Afterwards it
/// holds one, and the core's own first certificate. Asks until a core answers.
pub async fn enter(directory: &Path, mesh: &MeshName, token: &JoinToken) -> Result<(), EnterError> {
    enter_at(directory, mesh, token, &[]).await
}

/// Like [`enter`], with more addresses of cores.
pub async fn enter_at(
    directory: &Path,
    mesh: &MeshName,
    token: &JoinToken,
    seeds: &[Address],
) -> Result<(), EnterError> {
    check(mesh, token)?;
    let is_of_token = |held: &Authority| {
        held.roots().iter().any(|root| Pin::of(root).is_ok_and(|pin| token.pins().contains(&pin)))
    };
    let held = Authority::open(directory, mesh)?;
    if held.as_ref().is_some_and(|held| held.is_root() && !is_of_token(held)) {
        let reason = "it holds the root of another mesh than the token's; join with an empty data directory";
        return Err(EnterError::File { path: directory.to_owned(), source: io::Error::other(reason) });
    }
    // Other roots from the same holder: either the token or this core is from before a rotation.
    let may_be_newer = held
        .as_ref()
        .is_some_and(|held| !is_of_token(held) && held.root_holders().contains(&token.id().maker()));
    let ends = held.and_then(|held| held.validity().ok()).map(|validity| validity.not_after);
    let is_valid = ends.is_some_and(|ends| OffsetDateTime::now_utc() < ends);
    if is_valid && !may_be_newer {
        info!("This core has already joined, ignoring the token");
        return Ok(());
    }
    let at = directory.to_owned();
    let keys = blocking(move || Ok((NodeKey::load_or_create(&at)?, AuthorityKey::load_or_create(&at)?)));
    let (key, authority) = keys.await?;
    let issuers = Issuers::of(token, seeds);
    let issuers = if ends.is_some() && !is_valid { issuers.returning() } else { issuers };
    let patience = if is_valid { Patience::Rounds(1) } else { Patience::Endless };
    let failed = |error| EnterError::of(error, directory);
    let keys = (key, Some(authority.signing_request()?.into()));
    let (identity, response) = match (issuers.join(token, keys, patience).await, ends) {
        (Ok(joined), _) => joined,
        (Err(error), _) if is_valid => {
            info!(error = %Chain(&error), "The token has no effect, keeping this core's authority");
            return Ok(());
        }
        (Err(error), Some(ended)) => return Err(failed(advice::after_expiry(error, ended, token.grant()))),
        (Err(error), None) => return Err(failed(advice::at_first_start(error, token.grant()))),
    };
    Notes::new(directory).note_names(token.names()).map_err(failed)?;
    let certificates = response.authority.iter().map(|der| der.to_vec().into()).collect();
    // The authority is stored last: once it is there, the core has joined.
    let at = directory.to_owned();
    let mesh = mesh.clone();
    let joined = identity.clone();
    let cores: String = token.cores().iter().map(|core| format!("{core}\n")).collect();
    let stored = blocking(move || {
        let path = at.join(CORES_FILE);
        gossamer_disk::replace(&path, cores.as_bytes(), Readers::ByUmask)
            .map_err(|source| EnterError::File { path, source })?;
        joined.store(&at)?;
        authority.install(&mesh, certificates, joined.roots())?;
        Ok(())
    });
    stored.await?;
    issuers.confirm(token, &identity).await;
    Ok(())
}

/// Refuses a token with which no core can join `mesh`.
pub fn check(mesh: &MeshName, token: &JoinToken) -> Result<(), EnterError> {
    if token.mesh() != mesh {
        return Err(EnterError::OtherMesh { configured: mesh.clone(), token: token.mesh().clone() });
    }
    if token.grant().role != Role::Core {
        return Err(EnterError::NotForACore(token.grant().role.clone()));
    }
    Ok(())
}

/// Returns the cores that this core joined; none if it started its own mesh.
pub fn cores(directory: &Path) -> Vec<SocketAddr> {
    let text = fs::read_to_string(directory.join(CORES_FILE)).unwrap_or_default();
    text.lines().filter_map(|line| line.parse().ok()).collect()
}

async fn blocking<T: Send + 'static>(
    act: impl FnOnce() -> Result<T, EnterError> + Send + 'static,
) -> Result<T, EnterError> {
    spawn_blocking(act).await.map_err(|_| EnterError::Stopping)?
}
