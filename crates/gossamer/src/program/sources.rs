//! The files that a program is made from. What it writes itself, such as a log or a database, must not be among them.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use gossamer_drivers::manifest::Node;
use serde_json::Value;

const EXTENSIONS: [&str; 15] =
    ["rego", "rs", "toml", "py", "go", "mod", "js", "mjs", "cjs", "ts", "rb", "pl", "php", "lua", "sh"];

/// Directories of tools, which are large.
const SKIPPED: [&str; 4] = ["target", "node_modules", "__pycache__", "venv"];

/// A manifest may be in a home directory, which is not read five times a second.
const ENTRIES_MAX: usize = 2_000;

/// Size and time of each file.
pub(crate) type Fingerprint = BTreeMap<PathBuf, (u64, i64, i64)>;

pub(super) fn of_files(files: impl IntoIterator<Item = PathBuf>) -> Fingerprint {
    let entry = |path: PathBuf| {
        let file = path.metadata().ok().filter(std::fs::Metadata::is_file)?;
        Some((path, (file.len(), file.mtime(), file.mtime_nsec())))
    };
    files.into_iter().filter_map(entry).collect()
}

/// The source files below a directory, the nearest first.
pub(super) fn below(directory: &Path) -> Vec<PathBuf> {
    let (mut entries, mut next) = (vec![directory.to_owned()], 0);
    while let Some(path) = entries.get(next).filter(|_| entries.len() < ENTRIES_MAX) {
        let is_skipped = |name: &str| name.starts_with('.') || SKIPPED.contains(&name);
        let found = path.read_dir().into_iter().flatten().flatten().take(ENTRIES_MAX);
        entries.extend(
            found.filter(|entry| !is_skipped(&entry.file_name().to_string_lossy())).map(|entry| entry.path()),
        );
        next += 1;
    }
    entries.retain(|path| path.extension().is_some_and(|end| EXTENSIONS.iter().any(|known| end == *known)));
    entries
}

/// The manifest, the sources beside it, its program, and the files that its `mesh` section names.
pub(super) fn of_manifest(manifest: &Path) -> Vec<PathBuf> {
    let directory = manifest.parent().unwrap_or(manifest);
    let document = gossamer_disk::text::read(manifest).ok().and_then(|text| Node::from_yaml(&text).ok());
    let document = document.map(Node::into_json).unwrap_or_default();
    // The program of a Go module is built from its sources.
    let program = document.pointer("/command/0").filter(|_| !directory.join("go.mod").exists());
    let named = ["/mesh/policy", "/mesh/policy_data", "/mesh/media_types"].map(|key| document.pointer(key));
    let named = named.into_iter().chain([program]).flatten().filter_map(Value::as_str);
    named.map(|name| directory.join(name)).chain([manifest.to_owned()]).chain(below(directory)).collect()
}
