//! Which tokens are the administrator's: the one that the operator supplies, or else that of any core of the mesh.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use arc_swap::ArcSwap;
use gossamer_access::{WatchError, Watched};
use gossamer_disk::Readers;
use gossamer_oci::Digest;
use gossamer_server_base::warn;
use gossamer_wire::NodeId;

use super::AdminToken;
use super::admin_token::TOKEN_CHARACTERS_MIN;

/// Beyond this many, the tokens of cores that are away are forgotten.
const OTHERS_MAX: usize = 64;

type Others = BTreeMap<NodeId, Digest>;

#[derive(Debug)]
pub enum Administrators {
    Supplied(Watched<AdminToken>),
    OfCores { own: AdminToken, others: ArcSwap<Others>, file: Option<PathBuf> },
}

impl Administrators {
    pub fn supplied(path: &Path) -> Result<Self, WatchError> {
        let parse = |files: &[Vec<u8>]| {
            let text = files.first().and_then(|file| std::str::from_utf8(file).ok()).map(str::trim);
            let is_token =
                |text: &&str| text.len() >= TOKEN_CHARACTERS_MIN && !text.contains([':', ' ', '\n']);
            let invalid =
                || format!("a token has at least {TOKEN_CHARACTERS_MIN} characters, and no colon or space");
            text.filter(is_token).map(AdminToken::of).ok_or_else(invalid)
        };
        Watched::open(vec![path.to_owned()], parse).map(Self::Supplied)
    }

    /// `file` keeps the hashes of the other cores' tokens, so that these stay valid when their cores are lost.
    pub fn of_cores(own: AdminToken, file: PathBuf) -> Self {
        let others = std::fs::read(&file).ok().and_then(|json| serde_json::from_slice::<Others>(&json).ok());
        Self::OfCores { own, others: ArcSwap::from_pointee(others.unwrap_or_default()), file: Some(file) }
    }

    pub fn accept(&self, presented: &str) -> bool {
        match self {
            Self::Supplied(token) => token.get().is(presented),
            Self::OfCores { own, others, .. } => {
                own.is(presented) || others.load().values().any(|hash| AdminToken(*hash).is(presented))
            }
        }
    }

    /// What sessions and access tokens remember of the token with which they were made.
    pub(super) fn stamp(token: &AdminToken) -> String {
        super::login::stamp(["admin", &token.0.to_string()])
    }

    /// Whether the token with this stamp is still accepted.
    pub(super) fn have(&self, stamp: &str) -> bool {
        let has = |token: &AdminToken| Self::stamp(token) == stamp;
        match self {
            Self::Supplied(token) => has(&token.get()),
            Self::OfCores { own, others, .. } => {
                has(own) || others.load().values().any(|hash| has(&AdminToken(*hash)))
            }
        }
    }

    /// The hash that other cores are told. A supplied token can change at any time, so each core reads it by itself.
    pub fn told(&self) -> Option<Digest> {
        match self {
            Self::Supplied(_) => None,
            Self::OfCores { own, .. } => Some(own.0),
        }
    }

    /// Adopts what the cores that are present have told, and forgets the evicted ones. Blocks on the disk.
    pub fn update(&self, present: &BTreeMap<NodeId, Option<Digest>>, evicted: &[NodeId]) {
        let Self::OfCores { others, file, .. } = self else { return };
        let known = others.load_full();
        let has_room = known.len() < OTHERS_MAX;
        let away = known.iter().filter(|(core, _)| has_room && !present.contains_key(core));
        let told = present.iter().filter_map(|(core, hash)| Some((core, hash.as_ref()?)));
        let next: Others = away
            .chain(told)
            .filter(|(core, _)| !evicted.contains(core))
            .map(|(core, hash)| (*core, *hash))
            .collect();
        if next == *known {
            return;
        }
        let json = serde_json::to_vec(&next).map_err(io::Error::other);
        others.store(Arc::new(next));
        if let Some(Err(error)) =
            file.as_ref().map(|file| gossamer_disk::replace(file, &json?, Readers::Owner))
        {
            warn!(%error, "Cannot store which admin tokens other cores have");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_token_of_a_core_outlives_it_until_it_is_replaced_or_the_core_is_evicted() {
        let directory = tempfile::tempdir().unwrap();
        let open = || Administrators::of_cores(AdminToken::of("own"), directory.path().join("others"));
        let core: NodeId = "01".repeat(16).parse().unwrap();
        let telling = |token: &str| BTreeMap::from([(core, Some(AdminToken::of(token).0))]);
        open().update(&telling("first"), &[]);
        open().update(&BTreeMap::new(), &[]);
        assert!(open().accept("first") && open().accept("own") && !open().accept("second"));
        open().update(&telling("second"), &[]);
        assert!(open().accept("second") && !open().accept("first"));
        open().update(&telling("second"), &[core]);
        assert!(!open().accept("second") && open().accept("own"));
    }
}
