//! The files of a project as one document, in which it is deployed.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use gossamer_disk::Format;
use serde::{Deserialize, Serialize};

use crate::assets::check_name;
use crate::workspace::{ReadError, Workspace};

/// The largest bundle, as JSON.
pub const BYTES_MAX: usize = 64 << 20;

const FORMAT: Format = Format::new("the project", 1);

/// Texts by their paths below the project's root.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Bundle {
    files: BTreeMap<String, String>,
}

impl Bundle {
    /// Takes the files that jobs are read from and no others, such as keys that lie beside them.
    ///
    /// # Errors
    ///
    /// A file cannot be read, or lies outside the project.
    pub fn of(workspace: &Workspace) -> Result<Self, ReadError> {
        Ok(Self { files: workspace.sources()? })
    }

    /// # Errors
    ///
    /// It is no bundle, or one of a later release.
    pub fn from_json(json: &[u8]) -> io::Result<Self> {
        FORMAT.from_json(json)
    }

    /// # Errors
    ///
    /// It has more than [`BYTES_MAX`].
    pub fn to_json(&self) -> io::Result<Vec<u8>> {
        let json = serde_json::to_vec(self)?;
        if json.len() > BYTES_MAX {
            return Err(io::Error::other(format!(
                "the project has {} MiB, and the limit is {} MiB",
                json.len() >> 20,
                BYTES_MAX >> 20
            )));
        }
        Ok(json)
    }

    /// Writes the files into an empty directory.
    ///
    /// # Errors
    ///
    /// A file cannot be written, or its path leaves the directory.
    pub fn unpack(&self, directory: &Path) -> io::Result<()> {
        fs::write(directory.join(crate::workspace::BUNDLE_MARK), "")?;
        // Without a file, its jobs would not count as one project.
        if !self.files.keys().any(|name| crate::workspace::is_project_file(name)) {
            fs::write(directory.join(crate::project::FILES[0]), "")?;
        }
        for (name, content) in &self.files {
            check_name(name)
                .map_err(|_| io::Error::other(format!("{name:?} is not a path inside the project")))?;
            let path = directory.join(name);
            fs::create_dir_all(path.parent().unwrap_or(directory))?;
            fs::write(path, content)?;
        }
        Ok(())
    }
}
