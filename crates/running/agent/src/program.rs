//! A manifest on disk: what to run, and in its `mesh` section the program's role in the mesh.

use std::io;
use std::path::{Path, PathBuf};

use gossamer_drivers::Manifest;
use gossamer_drivers::manifest::{InvalidManifest, Node, Problem};
use serde_json::Value;
use tracing::warn;

use crate::sidecar::{FormatConfig, InvalidMeshConfig, MeshConfig, MeshDocument, Probes};

/// A parsed manifest, with the files that it names.
#[derive(Clone, Debug)]
pub struct Program {
    pub manifest: Manifest,
    /// What a sidecar presents to the mesh. `None` for a program that joins the mesh itself or not at all.
    pub mesh_config: Option<MeshConfig>,
    /// The manifest's original text.
    pub(crate) text: String,
    mesh_files: Vec<PathBuf>,
    pub(crate) probes: Probes,
    pub(crate) events_concurrency: Option<usize>,
    pub(crate) format: Option<FormatConfig>,
}

/// Why a manifest cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum InvalidProgram {
    #[error("cannot read {}", path.display())]
    File { path: PathBuf, source: io::Error },
    #[error("{} is not JSON", path.display())]
    Json { path: PathBuf, source: serde_json::Error },
    #[error("{}", path.display())]
    Manifest { path: PathBuf, source: InvalidManifest },
    #[error("{}: mesh", path.display())]
    Mesh { path: PathBuf, source: serde_json::Error },
    #[error("{}", path.display())]
    MeshConfig { path: PathBuf, source: InvalidMeshConfig },
}

// === impl Program ===

impl Program {
    /// Reads the manifest at `path`. Files that it names and the program's working directory are relative to it.
    pub fn read(path: &Path) -> Result<Self, InvalidProgram> {
        let text = gossamer_disk::text::read(path);
        Self::parse(path, text.map_err(|source| InvalidProgram::File { path: path.to_owned(), source })?)
    }

    /// Parses the text of the manifest at `path`: YAML if its name says so, else JSON.
    pub fn parse(path: &Path, text: String) -> Result<Self, InvalidProgram> {
        let at = || path.to_owned();
        let file = |source| InvalidProgram::File { path: at(), source };
        let mut document: Value = if path.extension().is_some_and(|end| end == "yaml" || end == "yml") {
            let invalid =
                |reason| InvalidManifest { problems: vec![Problem { path: String::new(), reason }] };
            let node = Node::from_yaml(&text)
                .map_err(|why| InvalidProgram::Manifest { path: at(), source: invalid(why) });
            node?.into_json()
        } else {
            serde_json::from_str(&text).map_err(|source| InvalidProgram::Json { path: at(), source })?
        };
        let mesh = document.as_object_mut().and_then(|document| document.remove("mesh"));
        let checked = Manifest::from_json(&document.to_string())
            .map_err(|source| InvalidProgram::Manifest { path: at(), source })?;
        for problem in checked.warnings {
            warn!(%problem, manifest = %path.display(), "The manifest is usable, but has a questionable setting");
        }
        let mut manifest = checked.manifest;
        let path = std::path::absolute(path).map_err(file)?;
        let directory = path.parent().unwrap_or(Path::new("/"));
        if manifest.driver_name() == "exec" {
            let here = || directory.display().to_string().into();
            manifest.config.entry("working_directory").or_insert_with(here);
        }
        let (mut mesh_files, mut probes, mut format) = (Vec::new(), Probes::default(), None);
        let mut events_concurrency = None;
        let mesh_config = match mesh {
            Some(mesh) => {
                let mesh: MeshDocument = serde_json::from_value(mesh)
                    .map_err(|source| InvalidProgram::Mesh { path: at(), source })?;
                (mesh_files, probes, format) = (mesh.files(directory), mesh.probes, mesh.format.clone());
                events_concurrency = mesh.events_concurrency();
                let mesh_config = MeshConfig::read(mesh, &manifest.name.to_string(), directory);
                Some(mesh_config.map_err(|source| InvalidProgram::MeshConfig { path: at(), source })?)
            }
            None => None,
        };
        Ok(Self { manifest, mesh_config, text, mesh_files, probes, events_concurrency, format })
    }

    /// The files that the `mesh` section names. Whoever changes them changes the plugin's policy.
    pub fn mesh_files(&self) -> &[PathBuf] {
        &self.mesh_files
    }
}
