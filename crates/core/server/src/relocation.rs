//! Moves a core's registry to the storage of another configuration.

use gossamer_registry::{Error, ProgressCallback, RelocationError, RelocationReport};

use crate::layout::Layout;
use crate::settings::Settings;

impl Settings {
    /// Returns the configuration with which a core with this data directory opens its registry.
    pub(crate) fn stores(&self, layout: &Layout) -> gossamer_registry::Config {
        gossamer_registry::Config {
            directory: layout.registry(),
            limits: self.registry.limits.clone(),
            sparse: self.registry.sparse,
            postgres: self.registry.postgres.clone(),
            objects: self.registry.objects.clone(),
            collection: self.registry.collection.clone(),
            quotas: self.registry.quotas.clone(),
        }
    }

    /// Moves the registry of this configuration's cores, which may be running, to the storage of `to`.
    /// `on_progress` receives the progress.
    ///
    /// # Errors
    /// The registry stays where it was.
    pub async fn relocate(
        &self,
        to: &Self,
        on_progress: ProgressCallback,
    ) -> Result<RelocationReport, RelocationError> {
        let open = |settings: &Self, place| {
            let layout = Layout::open(&settings.data).map_err(Error::from);
            layout.map_err(|source| RelocationError::Registry { place, source })
        };
        let source = self.stores(&open(self, "the source")?);
        let target = open(to, "the target")?;
        // With neither, the operator has named a core that founds a mesh, and that one claims the catalog.
        let stays_in_mesh = to.join_file.is_some() || to.data == self.data;
        source.relocate_in_mesh(to.stores(&target), stays_in_mesh, on_progress).await
    }
}
