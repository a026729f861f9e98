//! Keeps the keys of secrets: makes the first, shares them among cores, and stores them wrapped for this one.

use gossamer_registry::management::ResourceChange;

use super::secrets::Keyring;
use super::{ATTEMPTS_MAX, Error, Resources};

impl Resources {
    /// Whether the catalog has a key that only another core can open.
    pub fn lacks_keys(&self) -> bool {
        let state = self.in_force().0;
        state.wrapped.has_more_than(&state.keys)
    }

    /// For another core, over mutual TLS.
    pub fn keys(&self) -> Vec<u8> {
        self.in_force().0.keys.encode()
    }

    /// Takes what [`keys`](Self::keys) has returned at another core.
    pub async fn learn_keys(&self, told: &[u8]) -> Result<(), Error> {
        self.refresh_with(&Keyring::decode(told)).await.map(drop)
    }

    /// Wraps the keys that this core has learned, and all of them after a rotation of the root.
    pub async fn wrap_keys(&self) -> Result<(), Error> {
        let state = self.in_force().0;
        if state.keys.is_empty() || state.wrapped.missing(&state.keys, &self.wrapping())?.is_empty() {
            return Ok(());
        }
        self.store_keys().await
    }

    /// When it returns, this core has a key, and can open it from the catalog.
    pub(super) async fn store_keys(&self) -> Result<(), Error> {
        let _alone = self.changing.lock().await;
        for _ in 0..ATTEMPTS_MAX {
            let state = self.refresh().await?;
            let keys = if state.keys.is_empty() { Keyring::generate()? } else { state.keys.clone() };
            let writes = state.wrapped.missing(&keys, &self.wrapping())?;
            if writes.is_empty() {
                return Ok(());
            }
            let change = ResourceChange { expected: state.version, writes, history: Vec::new() };
            self.registry.change_resources(change).await?;
        }
        Err(Error::contended())
    }

    pub(super) fn wrapping(&self) -> Keyring {
        Keyring::of((self.wrapping_keys)())
    }
}
