//! Ties a catalog to one mesh, before a core founds or joins one.
//!
//! A mesh is known by its name and by the node that holds its root, which a rotation does not change. A root that no
//! core has made is known by its pin.

use std::net::Ipv4Addr;
use std::path::Path;

use gossamer_identity::{Authority, Grant, JoinToken, NodeKey, SuppliedRoot};
use gossamer_registry::{Adoption, CatalogMesh, Error};
use tracing::{info, warn};

use crate::error::StartError;
use crate::issuer::{Issuer, OpenError, TOKEN_LIFETIME_MAX, entering};
use crate::layout::Layout;
use crate::settings::{Settings, without_name};

mod rule;

use rule::{Core, Refusal};

/// Whether a core may join a mesh without sharing the registry of its cores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OwnRegistry {
    Allow,
    Refuse,
}

impl Settings {
    /// Makes the configured store that of the configured catalog, whatever its marker says. The core must be stopped.
    pub async fn adopt_store(&self) -> Result<Adoption, StartError> {
        Ok(self.stores(&self.layout()?).adopt_store().await?)
    }

    /// Makes the configured catalog that of this core's mesh, which is that of `root` or is founded if there is none.
    /// Returns the mesh.
    pub(crate) async fn adopt_catalog_for(&self, root: Option<&SuppliedRoot>) -> Result<String, StartError> {
        let layout = self.layout()?;
        let stores = self.stores(&layout);
        // Fails if the core runs, or if the catalog is not that of the store.
        stores.clone().open().await?.close().await;
        let mesh = match root {
            Some(root) => self.mesh_id_below(root),
            None => {
                Authority::open_or_create(&layout.identity(), &self.mesh).map_err(OpenError::from)?;
                self.mesh_id(&layout.identity())?
            }
        };
        Ok(stores.claim_for(mesh, true).await?)
    }

    /// Founds the mesh before the core's first start, and creates a token with which a node on this machine joins it
    /// within [`TOKEN_LIFETIME_MAX`]. The core must be stopped.
    pub async fn found(&self, grant: Grant) -> Result<JoinToken, StartError> {
        let listen = without_name(&self.cluster.listen);
        let issuer = Issuer::open(&self.layout()?.identity(), &self.mesh, self.lifetimes()?)?;
        let ip = if listen.ip().is_unspecified() { Ipv4Addr::LOCALHOST.into() } else { listen.ip() };
        issuer.advertise(vec![(ip, listen.port()).into()]);
        let token = issuer.create_token(grant, TOKEN_LIFETIME_MAX).await;
        token.map_err(|error| StartError::Data {
            path: self.data.clone(),
            source: std::io::Error::other(error),
        })
    }

    /// Claims the catalog for the mesh of a supplied root, and certifies this core's authority with it.
    pub(crate) async fn enter_below(&self, root: &SuppliedRoot) -> Result<(), StartError> {
        let layout = self.layout()?;
        let stores = self.stores(&layout);
        let identity = layout.identity();
        if self.authority(&identity)?.is_some_and(|held| held.pin() != root.pin()) {
            let reason = "its authority is below another root than `ca.certificate`. To keep that mesh, supply ca.crt \
                          and ca.key from the identity directory of its first core";
            return Err(StartError::Data { path: self.data.clone(), source: std::io::Error::other(reason) });
        }
        let has_run = layout.generation().exists();
        let is_shared = stores.postgres.is_some();
        let core = Core { has_authority: true, has_token: false, has_run, is_shared, may_own_registry: true };
        let catalog = stores.mesh().await?;
        rule::before_joining(core, &catalog).map_err(refused)?;
        claim(&stores, core, catalog, self.mesh_id_below(root)).await?;
        root.install(&identity).map_err(OpenError::from)?;
        Ok(())
    }

    /// Joins the mesh that issued the token, if there is one, and claims the catalog for this core's mesh.
    pub(crate) async fn enter(&self, token: Option<JoinToken>, own: OwnRegistry) -> Result<(), StartError> {
        let layout = self.layout()?;
        let stores = self.stores(&layout);
        let identity = layout.identity();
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
            (Some(token), _) => entering::enter_at(&identity, &self.mesh, token, &self.cluster.seeds).await?,
            (None, Some(path)) if !core.has_authority => {
                warn!(file = %path.display(), "There is no join token, so this core does not join a mesh");
            }
            (None, _) => {}
        }
        // The claim comes before the root is created: of two cores that start at once, only one founds the mesh.
        claim(&stores, core, catalog, self.mesh_id(&identity)?).await?;
        if !core.has_authority && !core.has_token {
            let data = std::path::absolute(&self.data).unwrap_or_default();
            info!(mesh = %self.mesh, data = %data.display(), "Founding a new mesh");
        }
        if !core.is_shared && authority.map_or(core.has_token, |authority| !authority.is_root()) {
            warn!("This core has a registry of its own. {}", rule::ONE_REGISTRY);
        }
        Ok(())
    }

    /// The mesh that the core with this identity directory belongs to, or would found.
    pub(crate) fn mesh_id(&self, identity: &Path) -> Result<String, OpenError> {
        let root = match self.authority(identity)? {
            Some(held) => {
                held.root_holders().first().map_or_else(|| held.pin().to_string(), ToString::to_string)
            }
            None => NodeKey::load_or_create(identity)?.node().to_string(),
        };
        Ok(format!("{}/{root}", self.mesh))
    }

    fn mesh_id_below(&self, root: &SuppliedRoot) -> String {
        format!(
            "{}/{}",
            self.mesh,
            root.maker().map_or_else(|| root.pin().to_string(), |core| core.to_string())
        )
    }

    pub(crate) fn authority(&self, identity: &Path) -> Result<Option<Authority>, OpenError> {
        Ok(Authority::open(identity, &self.mesh)?)
    }

    pub(crate) fn layout(&self) -> Result<Layout, StartError> {
        Layout::open(&self.data).map_err(|source| StartError::Data { path: self.data.clone(), source })
    }
}

async fn claim(
    stores: &gossamer_registry::Config,
    core: Core,
    catalog: CatalogMesh,
    mesh: String,
) -> Result<(), StartError> {
    let owner = match catalog {
        CatalogMesh::Claimed(owner) => owner,
        CatalogMesh::New | CatalogMesh::Unclaimed | CatalogMesh::Unrecorded => {
            stores.claim_for(mesh.clone(), false).await?
        }
    };
    rule::after_claiming(core, mesh, owner).map_err(refused)
}

fn refused(refusal: Refusal) -> StartError {
    Error::Catalog(refusal.into()).into()
}
