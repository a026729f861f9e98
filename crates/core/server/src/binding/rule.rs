//! Decides whether a core may use a catalog.

use gossamer_registry::CatalogMesh;

pub(super) const ONE_REGISTRY: &str = "Plugins expect one registry in a mesh: with several, their lists and metadata \
    lack uploads. Move the first core to PostgreSQL and a bucket with `gossamer migrate`, and give every core the same \
    `registry.postgres` and `registry.objects`";

/// A core that is starting.
#[derive(Clone, Copy, Debug)]
pub(super) struct Core {
    pub(super) has_authority: bool,
    pub(super) has_token: bool,
    pub(super) has_run: bool,
    /// Whether its catalog is in PostgreSQL.
    pub(super) is_shared: bool,
    pub(super) may_own_registry: bool,
}

/// Why it may not, with the remedy.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Refusal {
    #[error(
        "it is empty, but this core has run with another one. Correct `registry.postgres`, check that all disks are \
         mounted, or use `gossamer migrate` or `gossamer restore`. To start with an empty registry, run \
         `gossamer adopt catalog`"
    )]
    Missing,
    #[error(
        "it belongs to a mesh, but the data directory has no certificate authority, and this core would found a second \
         one. Correct `data`, join with a token from `gossamer token create --core`, or run \
         `gossamer restore --identity-only`. If the mesh is lost for good, `gossamer adopt catalog` founds a new one"
    )]
    SecondAuthority,
    #[error(
        "it belongs to the mesh {owner}, but this core to {mesh}. Correct `data` and `registry.postgres`, or join that \
         mesh with an empty data directory. If it is lost for good, run `gossamer adopt catalog`"
    )]
    OtherMesh { owner: String, mesh: String },
    #[error(
        "it is not that of the mesh which this core is to join. {ONE_REGISTRY}. If no plugin stores artifacts, \
         `--own-registry` joins all the same"
    )]
    OwnRegistry,
}

/// What can be refused without using up the token.
pub(super) fn before_joining(core: Core, catalog: &CatalogMesh) -> Result<(), Refusal> {
    let joins = !core.has_authority && core.has_token;
    let founds = !core.has_authority && !core.has_token;
    match catalog {
        CatalogMesh::New if core.has_authority && core.has_run => Err(Refusal::Missing),
        CatalogMesh::New if joins && !core.may_own_registry => Err(Refusal::OwnRegistry),
        CatalogMesh::Unrecorded if founds && core.is_shared => Err(Refusal::SecondAuthority),
        // Before its first run, the claim may be the core's own, from a start that was interrupted.
        CatalogMesh::Claimed(_) if founds && core.has_run => Err(Refusal::SecondAuthority),
        CatalogMesh::New | CatalogMesh::Unclaimed | CatalogMesh::Unrecorded | CatalogMesh::Claimed(_) => {
            Ok(())
        }
    }
}

/// `mesh` is the one that the core belongs to or would found, and `owner` that of the catalog.
pub(super) fn after_claiming(core: Core, mesh: String, owner: String) -> Result<(), Refusal> {
    if mesh == owner {
        Ok(())
    } else if core.has_authority || core.has_token {
        Err(Refusal::OtherMesh { owner, mesh })
    } else {
        Err(Refusal::SecondAuthority)
    }
}

#[cfg(test)]
mod tests {
    use super::{CatalogMesh, Core, Refusal, after_claiming, before_joining};

    fn every_core() -> impl Iterator<Item = Core> {
        (0..32).map(|bits| {
            let [has_authority, has_token, has_run, is_shared, may_own_registry] =
                [1, 2, 4, 8, 16].map(|bit| bits & bit != 0);
            Core { has_authority, has_token, has_run, is_shared, may_own_registry }
        })
    }

    #[test]
    fn no_core_founds_a_mesh_on_a_shared_catalog_that_has_one() {
        for core in every_core().filter(|core| core.is_shared && !core.has_authority && !core.has_token) {
            assert_eq!(before_joining(core, &CatalogMesh::Unrecorded), Err(Refusal::SecondAuthority));
            assert_eq!(after_claiming(core, "m/a".into(), "m/b".into()), Err(Refusal::SecondAuthority));
        }
    }

    #[test]
    fn a_member_starts_on_the_catalog_of_its_mesh_and_on_no_other() {
        for core in every_core().filter(|core| core.has_authority) {
            for catalog in
                [CatalogMesh::Unrecorded, CatalogMesh::Unclaimed, CatalogMesh::Claimed("m/a".into())]
            {
                assert_eq!(before_joining(core, &catalog), Ok(()), "{core:?}");
            }
            assert_eq!(before_joining(core, &CatalogMesh::New).is_err(), core.has_run);
            assert_eq!(after_claiming(core, "m/a".into(), "m/a".into()), Ok(()));
            assert!(after_claiming(core, "m/a".into(), "m/b".into()).is_err());
        }
    }
}
