//! Which words of a manifest can give its process files: those of the machine's operator or of an administrator, and not
//! those that a plugin has brought.

use std::path::{Path, PathBuf};

use gossamer_drivers::manifest::Variable;

use crate::catalog;
use crate::config::Process;
use crate::program::Program;
use crate::workload::Workload;

pub(super) struct Author {
    /// Whether the operator has written all of it.
    pub(super) is_operator: bool,
    pub(super) is_added: bool,
    /// Whether the plugin has brought its command.
    pub(super) has_own_command: bool,
    /// Those that the plugin has not brought.
    pub(super) variables: Vec<Variable>,
    /// The directory of the plugin's own files.
    files: PathBuf,
}

impl Author {
    /// `plugins` is the directory of the installed ones. Blocks.
    pub(super) fn of(process: &Process, workload: &Workload, plugins: Option<&Path>) -> Self {
        let is_added = catalog::is_its_manifest(&process.manifest);
        let mut variables = workload.manifest.environment.clone();
        let mut files = process.manifest.with_file_name("");
        let mut has_own_command = process.installed.is_some();
        if let Some((plugins, name)) = plugins.zip(process.installed.as_ref()) {
            variables.clear();
            files = plugins.join(name.as_str());
        } else if is_added && let Ok(brought) = Program::read(&files.join("plugin.json")) {
            variables.retain(|variable| !brought.manifest.environment.contains(variable));
            has_own_command = true;
        }
        Self {
            is_operator: !is_added && process.installed.is_none(),
            is_added,
            has_own_command,
            variables,
            files,
        }
    }

    /// Whether this may be its working directory. Blocks.
    pub(super) fn may_name(&self, directory: &Path) -> bool {
        let real = directory.canonicalize().ok().zip(self.files.canonicalize().ok());
        self.is_operator || real.is_some_and(|(directory, files)| directory.starts_with(files))
    }
}
