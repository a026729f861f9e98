//! Join tokens: the one string that lets a node into a mesh.

use std::fmt;
use std::hint::black_box;
use std::net::SocketAddr;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use gossamer_wire::{MeshName, NodeId};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::{Grant, Pin};

/// Tells people and programs what the string is, and which version of it.
const PREFIX: &str = "gossamer1.";

/// The longest possible token, with all its cores and patterns, is well below this.
const TEXT_BYTES_MAX: usize = 16 * 1024;

const ID_BYTES: usize = 8;

/// 256 bits: nobody can guess it, so attempts need not be counted.
const SECRET_BYTES: usize = 32;

/// Everything that a node needs for joining. Its text form is a single string, the only place that contains the secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct JoinToken {
    cores: Vec<SocketAddr>,
    /// DNS names of the cores, with ports.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    names: Vec<String>,
    mesh: MeshName,
    pin: Pin,
    /// The pins of the previous root, while the two overlap.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    older: Vec<Pin>,
    id: TokenId,
    secret: Secret,
    grant: Grant,
}

/// Names a token in the ledger and in logs, together with the core that made it, since only that core can tell whether
/// it is valid. Text form: 16 hex digits, `@`, and the id of the core. Not secret.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct TokenId {
    random: [u8; ID_BYTES],
    maker: NodeId,
}

/// The one-time secret of a token. Never printed; serialised only as part of a token.
#[derive(Clone, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Secret([u8; SECRET_BYTES]);

/// SHA-256 of a secret. Not salted, since the secret itself is random.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct SecretHash([u8; 32]);

/// Why a text is not a token, or not a part of one. Never quotes the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidJoinToken {
    #[error("a join token starts with {PREFIX}")]
    Prefix,
    #[error("the join token is damaged; copy the whole string")]
    Damaged,
    #[error("a token id has {} hexadecimal digits, an @, and the id of a core", ID_BYTES * 2)]
    Id,
    #[error("a token secret has {} hexadecimal digits", SECRET_BYTES * 2)]
    Secret,
}

// === impl JoinToken ===

impl JoinToken {
    /// A new token with its own id and secret. It lets nobody in before a ledger knows it. `maker` is the core with
    /// that ledger, and `pin` is that of the root to which the core's chain leads.
    pub fn new(
        maker: NodeId,
        cores: Vec<SocketAddr>,
        mesh: MeshName,
        pin: Pin,
        grant: Grant,
    ) -> Result<Self, getrandom::Error> {
        let (id, secret, older) = (TokenId::random(maker)?, Secret::random()?, Vec::new());
        Ok(Self { cores, names: Vec::new(), mesh, pin, older, id, secret, grant })
    }

    /// The same token, for a mesh that also trusts these roots.
    #[must_use]
    pub fn with_older_pins(self, older: Vec<Pin>) -> Self {
        Self { older, ..self }
    }

    /// The same token, for cores that are also found at these DNS names with ports.
    #[must_use]
    pub fn with_names(self, names: Vec<String>) -> Self {
        Self { names, ..self }
    }

    /// DNS names of cores with ports, which stay right when their addresses change.
    pub fn names(&self) -> &[String] {
        &self.names
    }

    /// QUIC addresses of cores, to be tried in this order.
    pub fn cores(&self) -> &[SocketAddr] {
        &self.cores
    }

    pub fn mesh(&self) -> &MeshName {
        &self.mesh
    }

    /// The pin of the CA in which the chains of the cores end.
    pub fn pin(&self) -> Pin {
        self.pin
    }

    /// The pins of all roots that the new node may trust because of the token, the newest first.
    pub fn pins(&self) -> Vec<Pin> {
        std::iter::once(self.pin).chain(self.older.iter().copied()).collect()
    }

    pub fn id(&self) -> TokenId {
        self.id
    }

    pub fn secret(&self) -> &Secret {
        &self.secret
    }

    /// For display only: the grant in the core's ledger is the one that counts.
    pub fn grant(&self) -> &Grant {
        &self.grant
    }

    /// The string to hand to the new node. Contains the secret.
    pub fn reveal(&self) -> String {
        // A struct of texts and addresses always has a JSON form, so nothing can fail here.
        let json = serde_json::to_vec(self).unwrap_or_default();
        format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(json))
    }
}

impl FromStr for JoinToken {
    type Err = InvalidJoinToken;

    /// Ignores white space around the string, since files end with a line break.
    fn from_str(text: &str) -> Result<Self, InvalidJoinToken> {
        let encoded = text
            .trim_start_matches('\u{feff}')
            .trim()
            .strip_prefix(PREFIX)
            .ok_or(InvalidJoinToken::Prefix)?;
        if encoded.len() > TEXT_BYTES_MAX {
            return Err(InvalidJoinToken::Damaged);
        }
        let json = URL_SAFE_NO_PAD.decode(encoded).map_err(|_| InvalidJoinToken::Damaged)?;
        serde_json::from_slice(&json).map_err(|_| InvalidJoinToken::Damaged)
    }
}

// === impl TokenId ===

impl TokenId {
    pub fn random(maker: NodeId) -> Result<Self, getrandom::Error> {
        random().map(|random| Self { random, maker })
    }

    /// The core that made the token and keeps its ledger.
    pub fn maker(&self) -> NodeId {
        self.maker
    }
}

impl fmt::Display for TokenId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", hex::encode(self.random), self.maker)
    }
}

impl fmt::Debug for TokenId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TokenId({self})")
    }
}

impl FromStr for TokenId {
    type Err = InvalidJoinToken;

    fn from_str(text: &str) -> Result<Self, InvalidJoinToken> {
        let (random, maker) = text.split_once('@').ok_or(InvalidJoinToken::Id)?;
        let maker = maker.parse().map_err(|_| InvalidJoinToken::Id)?;
        from_hex(random).map(|random| Self { random, maker }).ok_or(InvalidJoinToken::Id)
    }
}

impl TryFrom<String> for TokenId {
    type Error = InvalidJoinToken;

    fn try_from(text: String) -> Result<Self, InvalidJoinToken> {
        text.parse()
    }
}

impl From<TokenId> for String {
    fn from(id: TokenId) -> Self {
        id.to_string()
    }
}

// === impl Secret ===

impl Secret {
    pub fn random() -> Result<Self, getrandom::Error> {
        random().map(Self)
    }

    /// The text that a join message carries.
    pub fn reveal(&self) -> String {
        hex::encode(self.0)
    }

    pub(crate) fn hash(&self) -> SecretHash {
        SecretHash(Sha256::digest(self.0).into())
    }
}

/// In constant time.
impl PartialEq for Secret {
    fn eq(&self, other: &Self) -> bool {
        self.hash().matches(other)
    }
}

impl Eq for Secret {}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(..)")
    }
}

impl FromStr for Secret {
    type Err = InvalidJoinToken;

    fn from_str(text: &str) -> Result<Self, InvalidJoinToken> {
        from_hex(text).map(Self).ok_or(InvalidJoinToken::Secret)
    }
}

impl TryFrom<String> for Secret {
    type Error = InvalidJoinToken;

    fn try_from(text: String) -> Result<Self, InvalidJoinToken> {
        text.parse()
    }
}

impl From<Secret> for String {
    fn from(secret: Secret) -> Self {
        secret.reveal()
    }
}

// === impl SecretHash ===

impl SecretHash {
    /// Takes equally long whichever bytes differ.
    pub(crate) fn matches(&self, secret: &Secret) -> bool {
        let SecretHash(presented) = secret.hash();
        let difference = self.0.iter().zip(presented).fold(0, |sum, (own, other)| sum | (own ^ other));
        black_box(difference) == 0
    }
}

impl TryFrom<String> for SecretHash {
    type Error = InvalidJoinToken;

    fn try_from(text: String) -> Result<Self, InvalidJoinToken> {
        from_hex(&text).map(Self).ok_or(InvalidJoinToken::Secret)
    }
}

impl From<SecretHash> for String {
    fn from(hash: SecretHash) -> Self {
        hex::encode(hash.0)
    }
}

fn random<const BYTES: usize>() -> Result<[u8; BYTES], getrandom::Error> {
    let mut bytes = [0; BYTES];
    getrandom::fill(&mut bytes)?;
    Ok(bytes)
}

fn from_hex<const BYTES: usize>(text: &str) -> Option<[u8; BYTES]> {
    let mut bytes = [0; BYTES];
    hex::decode_to_slice(text, &mut bytes).ok()?;
    Some(bytes)
}

#[cfg(test)]
mod tests;
