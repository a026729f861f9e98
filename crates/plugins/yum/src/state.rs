//! What the plugin's requests and events share.

use std::sync::Arc;

use gossamer_openpgp::Keyring;
use gossamer_sdk::Context;
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::lifecycle::Lifecycle;
use gossamer_sdk::reconcile::Reconciler;
use gossamer_sdk::sync::Scheduler;

use crate::catchup::KnownContent;
use crate::hosted::Packages;
use crate::mirror::Mirrors;
use crate::properties;
use crate::publisher::Publisher;
use crate::repository::Repository;
use crate::signer::Signer;

/// The yum plugin.
#[derive(Debug)]
pub struct Yum {
    pub(crate) context: Context,
    pub(crate) reconciler: Reconciler<KnownContent>,
    pub(crate) publisher: Publisher,
    pub(crate) mirrors: Arc<Scheduler<Mirrors>>,
    pub(crate) lifecycle: Arc<Lifecycle<Packages>>,
    pub(crate) signer: Signer,
}

impl Yum {
    /// Rejects changes to a mirror, and those that cannot be published. Returns the keys with which packages must be
    /// signed, if there are any.
    pub(crate) async fn may_change(&self, repository: &Repository) -> Result<Option<Arc<Keyring>>, ApiError> {
        self.signer.admit(&self.context, repository).await?;
        properties::for_uploads(&self.context, repository).await
    }
}
