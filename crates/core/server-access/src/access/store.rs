//! Records in the catalog that all cores share, and a short memory of them for requests.

use std::any::Any;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use gossamer_node::Chain;
use gossamer_registry::credentials::{CredentialChange, CredentialQuery, CredentialRow};
use gossamer_registry::{Error, Registry};
use gossamer_server_base::warn;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, timeout};

use super::revocations::{Revocation, Revocations};

/// How long a core goes by what it has read, and so how long a revocation takes to reach the others.
const RECENT: Duration = Duration::from_secs(2);

/// How long a request waits for the catalog if it can go by an older answer.
const PATIENCE: Duration = Duration::from_secs(3);

/// An older answer is of no use even then: the session may have ended at another core long ago.
const FALLBACK_AGE_MAX: Duration = Duration::from_secs(60);

const REMEMBERED_MAX: usize = 8_192;

pub(super) const PAGE_MAX: usize = 1_000;

/// One kind of record. Its JSON is a stored format.
pub(super) trait Record: Serialize + DeserializeOwned + Send + Sync + 'static {
    /// What its keys begin with.
    const KIND: &str;
    /// Whether a core goes by the last that it has read for as long as the catalog does not answer.
    const OUTLASTS_OUTAGE: bool;

    fn owner(&self) -> &str;

    /// In seconds since 1970.
    fn kept_until(&self) -> u64;
}

/// A record as it was read.
pub(super) struct Stored<T> {
    pub(super) id: String,
    pub(super) record: T,
    text: String,
}

/// Why the catalog cannot be used, as clients may know it. The cause has been logged.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct StoreError(String);

#[derive(Default)]
pub(super) struct Store {
    registry: Option<Registry>,
    revocations: OnceLock<Revocations>,
    remembered: Mutex<HashMap<String, Remembered>>,
}

#[derive(Clone)]
struct Remembered {
    record: Option<Arc<dyn Any + Send + Sync>>,
    at: Instant,
}

impl From<Error> for StoreError {
    fn from(error: Error) -> Self {
        warn!(error = %Chain(&error), "Cannot use the catalog for credentials");
        Self(error.outage().map_or_else(|| error.to_string(), ToString::to_string))
    }
}

impl Store {
    pub(super) fn of(registry: Registry) -> Self {
        Self { registry: Some(registry), ..Self::default() }
    }

    /// The record as it was a moment ago.
    pub(super) async fn recent<T: Record>(&self, id: &str) -> Result<Option<Arc<T>>, StoreError> {
        let known = self.lock().get(&key::<T>(id)).cloned();
        let known = known.map(|Remembered { record, at }| (record.and_then(|any| any.downcast().ok()), at));
        let began = Instant::now();
        let read = match known {
            Some((record, at)) if at.elapsed() < RECENT => return Ok(record),
            Some((record, at)) if T::OUTLASTS_OUTAGE && at.elapsed() < FALLBACK_AGE_MAX => {
                match timeout(PATIENCE, self.get(id)).await {
                    Ok(Ok(read)) => read,
                    Ok(Err(_)) | Err(_) => {
                        self.lock().entry(key::<T>(id)).and_modify(|known| known.at = Instant::now());
                        return Ok(record);
                    }
                }
            }
            Some(_) | None => self.get(id).await?,
        };
        let record = read.map(|stored| Arc::new(stored.record));
        self.remember(id, record.clone(), began);
        Ok(record)
    }

    pub(super) fn note_absent<T: Record>(&self, id: &str) {
        self.remember::<T>(id, None, Instant::now());
    }

    /// A slow read never replaces what a later change has noted.
    fn remember<T: Record>(&self, id: &str, record: Option<Arc<T>>, at: Instant) {
        let mut remembered = self.lock();
        if remembered.len() >= REMEMBERED_MAX {
            remembered.retain(|_, known| known.at.elapsed() < FALLBACK_AGE_MAX);
        }
        if remembered.len() >= REMEMBERED_MAX {
            remembered.clear();
        }
        let key = key::<T>(id);
        if remembered.get(&key).is_none_or(|known| known.at <= at) {
            remembered.insert(key, Remembered { record: record.map(|record| record as _), at });
        }
    }

    /// Makes the next look at a record read the catalog.
    pub(super) fn forget<T: Record>(&self, id: &str) {
        self.lock().remove(&key::<T>(id));
    }

    pub(super) async fn get<T: Record>(&self, id: &str) -> Result<Option<Stored<T>>, StoreError> {
        Ok(self.read(CredentialQuery::Key(key::<T>(id))).await?.pop())
    }

    /// Up to [`PAGE_MAX`] records with later ids.
    pub(super) async fn page<T: Record>(
        &self,
        owner: Option<&str>,
        after: &str,
    ) -> Result<Vec<Stored<T>>, StoreError> {
        let before = format!("{}0", T::KIND); // the character after the slash
        let owner = owner.map(str::to_owned);
        self.read(CredentialQuery::Range { after: key::<T>(after), before, owner, limit: PAGE_MAX }).await
    }

    async fn read<T: Record>(&self, query: CredentialQuery) -> Result<Vec<Stored<T>>, StoreError> {
        let Some(registry) = &self.registry else { return Ok(Vec::new()) };
        let parse = |CredentialRow { key, record: text, .. }| {
            // The parser's own message could quote a refresh token.
            let damaged = |_| {
                Error::Catalog(format!("the row {key} of the table credentials is damaged: delete it").into())
            };
            let record = serde_json::from_str(&text).map_err(damaged)?;
            Ok(Stored { id: key.split_once('/').unwrap_or_default().1.to_owned(), record, text })
        };
        registry.credentials(query).await?.into_iter().map(parse).collect()
    }

    pub(super) async fn put<T: Record>(&self, id: &str, record: T) -> Result<(), StoreError> {
        self.change(CredentialChange::Put(row(id, &record))).await?;
        self.remember(id, Some(Arc::new(record)), Instant::now());
        Ok(())
    }

    /// Stores a record unless there is one with this id.
    pub(super) async fn insert<T: Record>(&self, id: &str, record: &T) -> Result<(), StoreError> {
        self.change(CredentialChange::Insert(row(id, record))).await?;
        self.forget::<T>(id);
        Ok(())
    }

    /// Stores a changed record. Returns false if another change came first.
    pub(super) async fn update<T: Record>(&self, stored: &mut Stored<T>) -> Result<bool, StoreError> {
        let row = row(&stored.id, &stored.record);
        let text = row.record.clone();
        let is_changed =
            self.change(CredentialChange::Replace { row, expected: stored.text.clone() }).await?;
        stored.text = text;
        self.forget::<T>(&stored.id);
        Ok(is_changed)
    }

    pub(super) async fn remove<T: Record>(&self, id: &str) -> Result<(), StoreError> {
        self.change(CredentialChange::Remove { key: key::<T>(id) }).await?;
        self.note_absent::<T>(id);
        Ok(())
    }

    /// Removes a record, which no restore brings back.
    pub(super) async fn revoke<T: Record>(&self, id: &str, record: &T) -> Result<(), StoreError> {
        self.remove::<T>(id).await?;
        self.note(Revocation::removal(row(id, record))).await;
        Ok(())
    }

    /// Stores a record, which no restore takes away.
    pub(super) async fn put_for_good<T: Record>(&self, id: &str, record: T) -> Result<(), StoreError> {
        let revocation = Revocation::addition(row(id, &record));
        self.put(id, record).await?;
        self.note(revocation).await;
        Ok(())
    }

    async fn note(&self, revocation: Revocation) {
        // The credential has ended already, and this core keeps that in any case.
        drop(self.change(CredentialChange::Put(row(&revocation.id(), &revocation))).await);
        self.keep_outside(revocation).await;
    }

    pub(super) async fn keep_outside(&self, revocation: Revocation) {
        if let Some(revocations) = self.revocations.get() {
            revocations.add(revocation).await;
        }
    }

    pub(super) fn note_revocations_in(&self, revocations: Revocations) {
        self.revocations.get_or_init(|| revocations);
    }

    async fn change(&self, change: CredentialChange) -> Result<bool, StoreError> {
        Ok(self.registry.as_ref().ok_or(Error::Closed)?.change_credential(change).await?)
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, Remembered>> {
        self.remembered.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl std::fmt::Debug for Store {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Store(..)")
    }
}

fn key<T: Record>(id: &str) -> String {
    [T::KIND, "/", id].concat()
}

fn row<T: Record>(id: &str, record: &T) -> CredentialRow {
    CredentialRow {
        key: key::<T>(id),
        owner: record.owner().to_owned(),
        record: serde_json::to_string(record).unwrap_or_default(), // texts and numbers always serialise
        expires: record.kept_until(),
    }
}
