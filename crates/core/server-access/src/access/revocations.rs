//! Keeps revoked tokens and ended sessions in files outside the catalog, so that they stay ended after a restore.

use std::collections::HashSet;
use std::path::PathBuf;
use std::time::Duration;
use std::{fs, io};

use gossamer_disk::Readers;
use gossamer_registry::credentials::{CredentialChange, CredentialQuery, CredentialRow};
use gossamer_registry::{Error, Registry};
use gossamer_server_base::warn;
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;

use super::store::Record;
use super::{Access, now};

const COPY_EVERY: Duration = Duration::from_secs(30);

/// A directory with a file for each.
#[derive(Clone, Debug)]
pub struct Revocations(pub PathBuf);

/// Its JSON is a stored format.
#[derive(Serialize, Deserialize)]
pub(super) struct Revocation {
    key: String,
    owner: String,
    /// In seconds since 1970.
    kept_until: u64,
    /// The record that ends the credential. Without one, the removal of its own record does.
    record: Option<String>,
}

impl Revocation {
    pub(super) fn id(&self) -> String {
        self.key.replace('/', "-")
    }

    pub(super) fn removal(row: CredentialRow) -> Self {
        Self { record: None, ..Self::addition(row) }
    }

    pub(super) fn addition(CredentialRow { key, owner, record, expires }: CredentialRow) -> Self {
        Self { key, owner, kept_until: expires, record: Some(record) }
    }
}

/// In the catalog, from which the other cores copy it.
impl Record for Revocation {
    const KIND: &str = "revocation";
    const OUTLASTS_OUTAGE: bool = false;

    fn owner(&self) -> &str {
        &self.owner
    }

    fn kept_until(&self) -> u64 {
        self.kept_until
    }
}

impl Revocations {
    /// A full disk must not keep anybody from revoking a token, so a failure is only logged.
    pub(super) async fn add(&self, revocation: Revocation) {
        let directory = self.0.clone();
        let writing = spawn_blocking(move || {
            fs::create_dir_all(&directory)?;
            let path = directory.join(revocation.id()).with_extension("json");
            if path.exists() {
                return Ok(());
            }
            gossamer_disk::replace(&path, &serde_json::to_vec(&revocation)?, Readers::Owner)
        });
        if let Err(error) = writing.await.map_err(io::Error::other).flatten() {
            warn!(%error, "Cannot record a revocation in the data directory, so a restore would undo it");
        }
    }

    /// Revokes again what the catalog has forgotten. Returns the owner of each such credential.
    pub async fn apply(&self, registry: &Registry) -> Result<Vec<String>, Error> {
        let this = self.clone();
        let all = spawn_blocking(move || this.read()).await.map_err(io::Error::other).flatten()?;
        let mut owners = Vec::new();
        for Revocation { key, owner, kept_until, record } in all {
            let is_stored = !registry.credentials(CredentialQuery::Key(key.clone())).await?.is_empty();
            let change = match record {
                Some(record) if !is_stored => CredentialChange::Insert(CredentialRow {
                    key,
                    owner: owner.clone(),
                    record,
                    expires: kept_until,
                }),
                None if is_stored => CredentialChange::Remove { key },
                Some(_) | None => continue,
            };
            registry.change_credential(change).await?;
            owners.push(owner);
        }
        Ok(owners)
    }

    /// Deletes those whose credential has expired anyway.
    fn read(&self) -> io::Result<Vec<Revocation>> {
        let entries = match fs::read_dir(&self.0) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };
        let mut all = Vec::new();
        for entry in entries {
            let path = entry?.path();
            if path.extension().is_none_or(|extension| extension != "json") {
                continue;
            }
            let damaged =
                |error| io::Error::other(format!("{} is damaged, so delete it: {error}", path.display()));
            let revocation: Revocation = serde_json::from_slice(&fs::read(&path)?).map_err(damaged)?;
            if revocation.kept_until < now() {
                fs::remove_file(&path)?;
            } else {
                all.push(revocation);
            }
        }
        Ok(all)
    }
}

impl Access {
    /// Keeps those of the other cores too, since any core may be the one that restores.
    pub(super) async fn copy_revocations(&self) {
        let mut copied = HashSet::new();
        loop {
            tokio::time::sleep(COPY_EVERY).await;
            let mut after = String::new();
            // A catalog that fails is asked again the next time.
            while let Ok(page) = self.store.page::<Revocation>(None, &after).await
                && let Some(last) = page.last()
            {
                after.clone_from(&last.id);
                for stored in page.into_iter().filter(|stored| copied.insert(stored.id.clone())) {
                    self.store.keep_outside(stored.record).await;
                }
            }
        }
    }

    /// Only the first call counts.
    pub fn note_revocations_in(&self, revocations: Revocations) {
        self.store.note_revocations_in(revocations);
    }
}
