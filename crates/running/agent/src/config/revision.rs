//! Identifies the revision of a process, by everything that a run of it is made of.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use gossamer_drivers::manifest::Argument;
use gossamer_oci::{Algorithm, Hasher};

use super::Process;
use crate::catalog;
use crate::program::Program;
use crate::sidecar::MeshConfig;

/// Where programs are searched that the command names without a path, as the drivers do.
const PATH: [&str; 6] = ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"];

/// Returns the name of this revision: a digest of the manifest, of what the configuration adds to it, and of the files
/// that the command names, so that replacing a program makes a new revision.
pub(super) fn of(process: &Process, program: &Program) -> String {
    let Program { manifest, mesh_config, text, .. } = program;
    let Process { driver, plugin, media_types, installed, .. } = process;
    let mut hasher = Hasher::new(Algorithm::Sha256);
    let mut add = |part: &str| {
        hasher.update(&(part.len() as u64).to_be_bytes());
        hasher.update(part.as_bytes());
    };
    add(text);
    add(&format!("{driver:?} {plugin:?} {media_types:?}"));
    if installed.is_some() || catalog::is_its_manifest(&process.manifest) {
        // The path names the release, of which any file may have changed.
        add(&process.manifest.display().to_string());
    }
    if let Some(MeshConfig { declaration, .. }) = mesh_config {
        add(&declaration.policy.digest().to_string());
        add(&format!("{:?}", declaration.media_types));
    }
    for (number, argument) in manifest.command.iter().flatten().enumerate() {
        if let Argument::Text(argument) = argument {
            add(&file(argument, number == 0, &process.manifest).unwrap_or_default());
        }
    }
    hasher.finish().to_string()
}

/// Returns a text that changes when the file that an argument names is replaced, or `None` if it names no file.
fn file(argument: &str, is_program: bool, manifest: &Path) -> Option<String> {
    let path = if argument.contains('/') || !is_program {
        Some(manifest.parent()?.join(argument))
    } else {
        PATH.iter().map(|directory| Path::new(directory).join(argument)).find(|path| path.is_file())
    };
    let path: PathBuf = path.filter(|path| path.is_file())?;
    let about = std::fs::metadata(path).ok()?;
    Some(format!("{} {} {} {}", about.ino(), about.size(), about.mtime(), about.mtime_nsec()))
}
