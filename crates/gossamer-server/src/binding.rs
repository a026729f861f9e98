//! Ties a catalog to one mesh, before a core founds or joins one.
//!
//! A mesh is known by its name and by the node that holds its root, which a rotation does not change.

use std::path::Path;

use gossamer_identity::{Authority, NodeKey};
use gossamer_registry::{Adoption, CatalogMesh, Error};
use tracing::warn;

use crate::config::Config;
use crate::issuer::{OpenError, entering};
use crate::layout::Layout;
use crate::server::StartError;

mod rule;

use rule::{Core, Refusal};

/// Whether a core may join a mesh without sharing the registry of its cores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OwnRegistry {
    Allow,
    Refuse,
}

impl Config {
    /// Makes the configured store that of the configured catalog, whatever its marker says. The core must be stopped.
    pub async fn adopt_store(&self) -> Result<Adoption, StartError> {
        Ok(self.stores(&self.layout()?).adopt_store().await?)
    }

    /// Makes the configured catalog that of this core's mesh, which is founded if there is none. Returns the mesh.
    pub async fn adopt_catalog(&self) -> Result<String, StartError> {
        let layout = self.layout()?;
        let stores = self.stores(&layout);
        // Fails if the core runs, or if the catalog is not that of the store.
        stores.clone().open().await?.close().await;
        Authority::open_or_create(&layout.identity(), &self.mesh).map_err(OpenError::from)?;
        Ok(stores.claim_for(self.mesh_id(&layout.identity())?, true).await?)
    }

    /// Joins the mesh that issued the token, if there is one, and claims the catalog for this core's mesh.
    pub(crate) async fn enter(&mut self, token: Option<&str>, own: OwnRegistry) -> Result<(), StartError> {
        let layout = self.layout()?;
        let (stores, identity) = (self.stores(&layout), layout.identity());
        let token = entering::token(token, self.join_file.as_deref())?;
        let authority = self.authority(&identity)?;
        let core = Core {
            has_authority: authority.is_some(),
            has_token: token.is_some(),
            has_run: layout.generation().exists(),
            is_shared: stores.postgres.is_some(),
            may_own_registry: own == OwnRegistry::Allow,
        };
        let catalog = stores.mesh().await?;
        rule::before_joining(core, &catalog).map_err(refused)?;
        match (&token, &self.join_file) {
            (Some(token), _) => entering::enter(&identity, &self.mesh, token).await?,
            (None, Some(path)) if !core.has_authority => {
                warn!(file = %path.display(), "There is no join token, so this core does not join a mesh");
            }
            (None, _) => {}
        }
        // The claim comes before the root is created: of two cores that start at once, only one founds the mesh.
        let mesh = self.mesh_id(&identity)?;
        let owner = match catalog {
            CatalogMesh::Claimed(owner) => owner,
            CatalogMesh::New | CatalogMesh::Unclaimed | CatalogMesh::Unrecorded => {
                stores.claim_for(mesh.clone(), false).await?
            }
        };
        rule::after_claiming(core, mesh, owner).map_err(refused)?;
        if !core.is_shared && authority.map_or(core.has_token, |authority| !authority.is_root()) {
            warn!("This core has a registry of its own. {}", rule::ONE_REGISTRY);
        }
        self.cluster.seeds.extend(entering::cores(&identity));
        Ok(())
    }

    /// The mesh that the core with this identity directory belongs to, or would found.
    pub(crate) fn mesh_id(&self, identity: &Path) -> Result<String, OpenError> {
        let holder =
            match self.authority(identity)?.and_then(|authority| authority.root_holders().pop_first()) {
                Some(holder) => holder,
                None => NodeKey::load_or_create(identity)?.node(),
            };
        Ok(format!("{}/{holder}", self.mesh))
    }

    pub(crate) fn authority(&self, identity: &Path) -> Result<Option<Authority>, OpenError> {
        Ok(Authority::open(identity, &self.mesh)?)
    }

    pub(crate) fn layout(&self) -> Result<Layout, StartError> {
        Layout::open(&self.data).map_err(|source| StartError::Data { path: self.data.clone(), source })
    }
}

fn refused(refusal: Refusal) -> StartError {
    Error::Catalog(refusal.into()).into()
}
