//! Packs the sources that a new plugin or driver depends on, so that an installed program can write them beside it.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::{env, io};

use flate2::Compression;
use flate2::write::GzEncoder;

/// The folders below `crates` of the SDK, of the libraries for drivers and formats, and of what they need.
const LIBRARIES: [&str; 20] = [
    "gossamer-cluster",
    "gossamer-disk",
    "gossamer-drivers",
    "gossamer-events",
    "gossamer-failure",
    "gossamer-format",
    "gossamer-goplugin",
    "gossamer-identity",
    "gossamer-node",
    "gossamer-oci",
    "gossamer-sdk",
    "gossamer-tls",
    "gossamer-wire",
    "support/egress",
    "support/guards",
    "support/keep",
    "support/memo",
    "support/openpgp",
    "support/settings",
    "support/wildcard",
];
const FILES: [&str; 6] = [
    "Cargo.toml",
    "Cargo.lock",
    "LICENSE",
    "policies/format.parts.json",
    "policies/format.rego",
    "policies/management.rego",
];

fn main() -> io::Result<()> {
    let output = PathBuf::from(env::var_os("OUT_DIR").unwrap_or_default()).join("libraries.tar.gz");
    let mut archive = tar::Builder::new(GzEncoder::new(File::create(output)?, Compression::default()));
    archive.mode(tar::HeaderMode::Deterministic);
    let crates = LIBRARIES.map(|name| format!("crates/{name}"));
    for name in FILES.into_iter().chain(crates.iter().map(String::as_str)) {
        let path = Path::new("../..").join(name);
        println!("cargo::rerun-if-changed={}", path.display());
        if path.is_dir() {
            archive.append_dir_all(name, &path)
        } else {
            archive.append_path_with_name(&path, name)
        }?;
    }
    archive.into_inner()?.finish().map(drop)
}
