//! A dependency through git finds each crate by its package name, in whichever folder the crate is.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use gossamer_tests::tool;
use toml::{Table, Value};

use crate::tidy::{crate_folders, root};

#[test]
fn a_dependency_through_git_finds_each_crate_by_its_name() {
    let Some(git) = tool::find("git") else { return };
    let scratch = tempfile::tempdir().unwrap();
    let repository = scratch.path().join("repository");
    let folders = copy_manifests(&repository);
    commit_all(&git, &repository);
    assert_eq!(folders["gossamer-server"], Path::new("crates/core/server"));

    let user = scratch.path().join("user");
    let mut manifest = "[workspace]\n[package]\nname = 'user'\nedition = '2024'\n[dependencies]\n".to_owned();
    for name in folders.keys() {
        manifest += &format!("{name} = {{ git = 'file://{}' }}\n", repository.display());
    }
    write_library(&user, &manifest);
    // With `--offline`, cargo would not even read a local repository. It has nothing else to fetch.
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["metadata", "--format-version", "1"]).current_dir(&user);
    cargo.env("CARGO_HOME", scratch.path().join("home")).env("CARGO_NET_OFFLINE", "false");
    let metadata: serde_json::Value = serde_json::from_str(&tool::run(&mut cargo)).unwrap();

    let packages = metadata["packages"].as_array().unwrap();
    for (name, folder) in &folders {
        let package = packages.iter().find(|package| package["name"] == name.as_str()).unwrap();
        let found = Path::new(package["manifest_path"].as_str().unwrap());
        assert!(package["source"].as_str().unwrap().starts_with("git+file://"), "{package}");
        assert!(found.ends_with(folder.join("Cargo.toml")), "{name} is at {}", found.display());
    }
}

/// Copies the workspace without its code. Returns the folder of each package.
fn copy_manifests(repository: &Path) -> BTreeMap<String, PathBuf> {
    let mut folders = BTreeMap::new();
    for source in crate_folders() {
        let manifest: Table = fs::read_to_string(source.join("Cargo.toml")).unwrap().parse().unwrap();
        let folder = source.strip_prefix(root()).unwrap();
        write_library(&repository.join(folder), &without_third_parties(&manifest));
        folders.insert(manifest["package"]["name"].as_str().unwrap().to_owned(), folder.to_owned());
    }
    fs::copy(root().join("Cargo.toml"), repository.join("Cargo.toml")).unwrap();
    folders
}

/// The package, and its dependencies on other crates of the workspace. Any other dependency would need a registry.
fn without_third_parties(manifest: &Table) -> String {
    let package = Table::from_iter([("package".to_owned(), Value::clone(&manifest["package"]))]);
    let mut text = format!("{package}\n[dependencies]\n");
    for name in manifest["dependencies"].as_table().unwrap().keys() {
        if name.starts_with("gossamer") {
            text += &format!("{name}.workspace = true\n");
        }
    }
    text
}

fn write_library(folder: &Path, manifest: &str) {
    fs::create_dir_all(folder.join("src")).unwrap();
    fs::write(folder.join("Cargo.toml"), manifest).unwrap();
    fs::write(folder.join("src/lib.rs"), "").unwrap();
}

/// Makes a repository of its own, so that the test does not depend on the history of this checkout.
fn commit_all(git: &Path, repository: &Path) {
    for arguments in
        ["init", "add .", "-c user.name=test -c user.email=test@example.test commit -m manifests"]
    {
        let mut command = Command::new(git);
        // In a hook of git, variables such as `GIT_DIR` would lead to the real repository.
        command.env_clear().env("GIT_CONFIG_NOSYSTEM", "1");
        tool::run(command.args(arguments.split(' ')).current_dir(repository));
    }
}
