//! Binds a store to its catalog, and a catalog to its mesh. What is not `async` here blocks, within a runtime.

use futures::{StreamExt, TryStreamExt, stream};
use gossamer_oci::Digest;
use serde::Serialize;
use tokio::runtime::Handle;
use tracing::info;

use super::ownership::{Comparison, Mismatch, decide};
use super::{Store, lock};
use crate::catalog::sql::{Connection, Database, params};
use crate::catalog::{Binding, RelocationState, StoredBlob, open_to_move, rows};
use crate::{Config, Error, blocking};

/// Blobs compared in each direction. They are the first by digest, which is a random choice.
const SAMPLE: usize = 64;

/// Requests to a bucket at a time.
const AT_ONCE: usize = 16;

/// Which mesh a catalog belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CatalogMesh {
    /// None, and it has never had content.
    New,
    /// None yet, but it has content: a registry was moved here.
    Unclaimed,
    /// It was created before catalogs recorded their mesh.
    Unrecorded,
    Claimed(String),
}

/// What a catalog found in the store that it adopted.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Adoption {
    pub store: String,
    /// Blobs that the store lacks. They count as damaged until they are pushed again.
    pub missing: u64,
}

// === impl Config ===

impl Config {
    /// The mesh that the catalog belongs to. Creates the catalog if there is none.
    pub async fn mesh(&self) -> Result<CatalogMesh, Error> {
        let config = self.clone();
        blocking::run(move || {
            let catalog = config.connect()?;
            Ok(match Binding::of(&*catalog)?.mesh {
                None => CatalogMesh::Unrecorded,
                Some(mesh) if !mesh.is_empty() => CatalogMesh::Claimed(mesh),
                Some(_) if rows::is_blank(&*catalog)? => CatalogMesh::New,
                Some(_) => CatalogMesh::Unclaimed,
            })
        })
        .await
    }

    /// Records that the catalog belongs to `mesh`: if no mesh has claimed it, or with `replace`. Returns the mesh that
    /// it then belongs to.
    pub async fn claim_for(&self, mesh: String, replace: bool) -> Result<String, Error> {
        let config = self.clone();
        let claim = move |binding: &mut Binding| {
            let earlier = binding.mesh.take().filter(|earlier| !earlier.is_empty() && !replace);
            binding.mesh.insert(earlier.unwrap_or(mesh)).clone()
        };
        blocking::run(move || Ok(Binding::update(&*config.connect()?, claim)?)).await
    }

    /// Makes the store that of the catalog, whatever its marker and its content say. Deletes nothing.
    pub async fn adopt_store(&self) -> Result<Adoption, Error> {
        let config = self.clone();
        blocking::run(move || {
            let store = Store::open(&config)?;
            let _lock = lock(&config.directory.join("lock"))?;
            let catalog = config.connect()?;
            let (mut after, mut missing) = (String::new(), 0);
            loop {
                let page = rows::undamaged_blobs(&*catalog, &after, SAMPLE)?;
                let Some((last, _)) = page.last() else { break };
                after = last.to_string();
                let lacking = store.lacking(&page)?;
                missing += lacking.len() as u64;
                catalog.transaction(|| {
                    let (sql, now) = ("UPDATE blobs SET damaged = ?1 WHERE digest = ?2", catalog.clock()?);
                    let mark = catalog.prepare_cached(sql)?;
                    lacking
                        .iter()
                        .try_for_each(|digest| mark.execute(params![now, digest.to_string()]).map(drop))
                })?;
            }
            store.take_over(&*catalog)?;
            Ok(Adoption { store: store.name, missing })
        })
        .await
    }

    /// A connection to the catalog in its current version, apart from those of a running registry.
    fn connect(&self) -> Result<Box<dyn Database>, Error> {
        std::fs::create_dir_all(&self.directory)?;
        let (catalog, ..) = open_to_move(&self.catalog_file(), self.postgres.as_ref(), true)?;
        RelocationState::of(&*catalog)?.check()?;
        Ok(catalog)
    }
}

// === impl Store ===

impl Store {
    /// Checks that this is the store of the configured catalog, and marks it if need be.
    pub(crate) fn claim(&self, config: &Config) -> Result<Binding, Error> {
        let runtime = Handle::current();
        // An empty catalog would be in the way of the one that is brought back.
        if config.postgres.is_none()
            && !config.catalog_file().try_exists()?
            && (runtime.block_on(self.marker())?.is_some() || !self.is_empty()?)
        {
            return Err(self.refusal(Mismatch::NoCatalog));
        }
        let catalog = config.connect()?;
        let binding = Binding::of(&*catalog)?;
        if !self.check(&*catalog, config.postgres.is_some())? {
            runtime.block_on(self.mark(&binding, false))?;
            info!(store = self.name, catalog = binding.id, "Marked the store as this catalog's");
        }
        if !binding.marked {
            Binding::update(&*catalog, |binding| binding.marked = true)?;
        }
        Ok(binding)
    }

    /// Fails unless `catalog` may use this store. Returns whether it has the marker.
    pub(crate) fn check(&self, catalog: &Connection, shared: bool) -> Result<bool, Error> {
        let (runtime, binding) = (Handle::current(), Binding::of(catalog)?);
        let marker = runtime.block_on(self.marker())?;
        let expected = rows::undamaged_blobs(catalog, "", SAMPLE)?;
        let (missing, stored) = (self.lacking(&expected)?.len(), runtime.block_on(self.sample(SAMPLE))?);
        let mut known = 0;
        for digest in &stored {
            let row = catalog.prepare_cached("SELECT 1 FROM blobs WHERE digest = ?1")?;
            known += usize::from(row.exists([digest.to_string()])?);
        }
        let found =
            Comparison { present: expected.len() - missing, missing, known, unknown: stored.len() - known };
        decide(&binding, marker.as_ref(), found, shared).map_err(|mismatch| self.refusal(mismatch))?;
        Ok(marker.is_some())
    }

    /// Makes this the store of `catalog`. Cores of the catalog that it belonged to no longer start or collect.
    pub(crate) fn take_over(&self, catalog: &Connection) -> Result<(), Error> {
        Handle::current().block_on(self.mark(&Binding::of(catalog)?, true))?;
        Ok(Binding::update(catalog, |binding| binding.marked = true)?)
    }

    /// Whether it has no blobs.
    pub(crate) fn is_empty(&self) -> Result<bool, Error> {
        Ok(Handle::current().block_on(self.sample(1))?.is_empty())
    }

    fn lacking(&self, blobs: &[(Digest, StoredBlob)]) -> Result<Vec<Digest>, Error> {
        let checks = blobs.iter().map(|(digest, stored)| async move {
            Ok::<_, Error>((!self.has(digest, stored).await?).then_some(*digest))
        });
        let checks = stream::iter(checks).buffer_unordered(AT_ONCE).try_collect::<Vec<_>>();
        Ok(Handle::current().block_on(checks)?.into_iter().flatten().collect())
    }
}
