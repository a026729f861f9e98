//! Keeps signed metadata from being replaced by unsigned, and remembers for which repositories the key is lacking.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use gossamer_openpgp::{Signed, SigningKeys};
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::lifecycle::is_snapshot;
use gossamer_sdk::{Context, Finding, Manifest};
use tracing::{debug, warn};

use crate::media_types::REPOMD_SIGNATURE_TYPE;
use crate::published::{PublishError, shown};
use crate::repository::Repository;
use crate::signing::SignError;
use crate::table::repositories;

/// How soon a finding ends after the key is back, or the repository is gone.
const RECHECK_EVERY: Duration = Duration::from_secs(10);

/// Requests can name repositories that do not exist.
const TRIED_MAX: usize = 65_536;

const ADVICE: &str = "Give every instance the key in GOSSAMER_YUM_SIGNING_KEY. Until then the metadata stays as it is, \
    and changes are refused. To stop signing a repository, name it in GOSSAMER_YUM_UNSIGNED.";

/// Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Signer {
    pub(crate) keys: Option<SigningKeys>,
    /// The repositories that may lose their signatures, separated by commas.
    unsigned: Arc<str>,
    /// Why the last attempt to sign failed. Bounded by the number of repositories.
    failures: Arc<Mutex<BTreeMap<Repository, String>>>,
    tried: Arc<Mutex<BTreeSet<Repository>>>,
}

impl Signer {
    pub(crate) fn from_env() -> Self {
        // Variable `GOSSAMER_YUM_UNSIGNED`: The yum repositories that may lose their signatures, separated by commas.
        // Other signed repositories refuse changes while the key is missing.
        let unsigned = std::env::var("GOSSAMER_YUM_UNSIGNED").unwrap_or_default().into();
        // Variable `GOSSAMER_YUM_SIGNING_KEY`: A file with the OpenPGP secret key that signs the metadata of yum
        // repositories, armoured and without a passphrase. It may also be a directory with a key for each repository.
        let keys = std::env::var_os("GOSSAMER_YUM_SIGNING_KEY").map(SigningKeys::new);
        Self { keys, unsigned, failures: Arc::default(), tried: Arc::default() }
    }

    /// Signs the document that is to replace `present`. `None` if it may go without a signature.
    pub(crate) async fn sign(
        &self,
        repository: &Repository,
        document: Bytes,
        present: Option<&Manifest>,
    ) -> Result<Option<Signed>, SignError> {
        let mut signed = Ok(None);
        if let Some(keys) = self.keys.clone() {
            let name = repository.clone();
            let signing = tokio::task::spawn_blocking(move || Ok(keys.sign(name.path(), &document)?));
            signed = signing.await.unwrap_or(Err(SignError::Interrupted));
        }
        let may_drop = self.unsigned.split(',').any(|name| name.trim() == repository.path());
        if matches!(signed, Ok(None)) && present.is_some_and(is_signed) && !may_drop {
            signed = Err(SignError::Missing);
        }
        match &signed {
            Ok(_) => self.failures().remove(repository),
            Err(error) => self.failures().insert(repository.clone(), error.to_string()),
        };
        signed
    }

    /// Fails if signing has failed before and still does. Costs nothing otherwise.
    pub(crate) async fn recheck(
        &self,
        context: &Context,
        repository: &Repository,
    ) -> Result<(), PublishError> {
        if self.failures().contains_key(repository) {
            let present = shown(context, repository).await?;
            self.sign(repository, Bytes::new(), present.as_ref().map(|(_, manifest)| manifest)).await?;
        }
        Ok(())
    }

    /// Refuses a change that could not be published, before it is stored.
    pub(crate) async fn admit(&self, context: &Context, repository: &Repository) -> Result<(), ApiError> {
        self.try_key_once(context, repository).await;
        // Any other failure is left to the change itself to report.
        if matches!(self.recheck(context, repository).await, Err(PublishError::Sign(_))) {
            return Err(refusal(repository, "nothing was changed"));
        }
        Ok(())
    }

    /// For a repository that shows its upstream's own metadata, and so needs no key.
    pub(crate) fn forget(&self, repository: &Repository) {
        self.failures().remove(repository);
    }

    pub(crate) fn findings(&self) -> Vec<Finding> {
        let mut findings = self.keys.as_ref().map(|keys| keys.findings(Finding::new)).unwrap_or_default();
        let evidence: Vec<_> =
            self.failures().iter().map(|(repository, reason)| format!("{repository}: {reason}")).collect();
        // Fault `signing-key-missing`: The yum plugin has no usable key for a signed repository. It keeps the signed
        // metadata, and refuses changes to that repository.
        findings
            .extend((!evidence.is_empty()).then(|| Finding::new("signing-key-missing", evidence, ADVICE)));
        findings
    }

    /// Tries the key of each known repository once, so that `doctor` need not wait for a push, and then those that failed.
    pub(crate) async fn watch(self, context: Context) {
        loop {
            // An instance with a new disk learns of its repositories only after it has started.
            let known = context.database.read(repositories::all).await.unwrap_or_else(|error| {
                warn!(%error, "Cannot read which repositories need a signing key");
                Vec::new()
            });
            for repository in known {
                self.try_key_once(&context, &repository).await;
            }
            tokio::time::sleep(RECHECK_EVERY).await;
            let failed: Vec<_> = self.failures().keys().cloned().collect();
            for repository in failed {
                drop(self.recheck(&context, &repository).await); // it records the outcome
            }
        }
    }

    async fn try_key_once(&self, context: &Context, repository: &Repository) {
        let tried = || self.tried.lock().unwrap_or_else(PoisonError::into_inner);
        if tried().contains(repository) {
            return;
        }
        if let Err(error) = self.try_key(context, repository).await {
            return debug!(%repository, %error, "Cannot read whether the metadata is signed, will retry");
        }
        let mut tried = tried();
        if tried.len() >= TRIED_MAX {
            tried.clear();
        }
        tried.insert(repository.clone());
    }

    async fn try_key(&self, context: &Context, repository: &Repository) -> Result<(), PublishError> {
        let Some((_, present)) = shown(context, repository).await? else { return Ok(()) };
        // An upstream's own metadata has no annotations. Like a snapshot's, it needs no key here.
        if is_signed(&present)
            && !present.annotations().is_empty()
            && !is_snapshot(context, repository).await?
            && let Err(error) = self.sign(repository, Bytes::new(), Some(&present)).await
        {
            warn!(%repository, error = &error as &dyn std::error::Error, "Cannot sign, so the metadata stays as it is");
        }
        Ok(())
    }

    fn failures(&self) -> MutexGuard<'_, BTreeMap<Repository, String>> {
        self.failures.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What a client is told. The paths of keys are only for operators.
pub(crate) fn refusal(repository: &Repository, effect: &str) -> ApiError {
    ApiError::FailedPrecondition(format!(
        "the yum plugin lacks a usable signing key for {repository}, so {effect}; `gossamer doctor` tells an operator more"
    ))
}

fn is_signed(metadata: &Manifest) -> bool {
    metadata.layers().iter().any(|layer| layer.media_type == REPOMD_SIGNATURE_TYPE)
}
