//! Tests of discovery in directories made for them.

use std::fs::{self, Permissions};

use super::*;

const SYSTEM: &str = if cfg!(target_arch = "aarch64") { "linux_arm64" } else { "linux_amd64" };

/// Creates an executable file with this name.
fn put(directory: &Path, name: &str) -> PathBuf {
    let path = directory.join(name.replace("SYSTEM", SYSTEM));
    fs::create_dir_all(directory).unwrap();
    fs::write(&path, "").unwrap();
    fs::set_permissions(&path, Permissions::from_mode(0o755)).unwrap();
    path
}

fn reason<'a>(discovery: &'a Discovery, path: &Path) -> &'a str {
    &discovery.passed_over.iter().find(|file| file.path == path).unwrap().reason
}

#[test]
fn the_first_directory_wins_and_in_it_the_highest_version() {
    let root = tempfile::tempdir().unwrap();
    let (first, second) = (root.path().join("a"), root.path().join("b"));
    let old = put(&first, "optimus-task-neo_0.9.0_SYSTEM");
    let best = put(&first, "optimus-task-neo_0.10.0_SYSTEM");
    let later = put(&second, "optimus-task-neo_7.0.0_SYSTEM");
    let hook = put(&second, "optimus-hook-neo_1.0.0-rc.1_SYSTEM");
    put(&second, "optimus-task-neo2_1.0.0_SYSTEM");

    let discovery = discover(&[root.path().join("none"), first, second]);
    let found: Vec<_> = discovery.found.iter().map(|plugin| (plugin.kind, plugin.name.as_str())).collect();
    assert_eq!(found, [(Kind::Task, "neo"), (Kind::Task, "neo2"), (Kind::Hook, "neo")]);
    assert_eq!(discovery.found[0].path, best);
    assert_eq!(discovery.found[2].path, hook);
    for loser in [old, later] {
        assert_eq!(reason(&discovery, &loser), format!("{} is used instead", best.display()));
    }
}

#[test]
fn what_cannot_be_used_is_named_and_hides_nothing() {
    let root = tempfile::tempdir().unwrap();
    let place = root.path();
    put(place, "optimus-task-neo_0.1.0_SYSTEM");
    put(place, "optimus-0.1.0");
    let foreign = put(place, "optimus-task-neo_0.2.0_plan9_mips");
    let short = put(place, "optimus-task-neo_0.3.0");
    let odd = put(place, "optimus-task-neo_latest_SYSTEM");
    let unnamed = put(place, "optimus-hook-_0.1.0_SYSTEM");
    let locked = put(place, "optimus-task-neo_0.4.0_SYSTEM");
    fs::set_permissions(&locked, Permissions::from_mode(0o644)).unwrap();
    let directory = place.join(format!("optimus-task-neo_0.5.0_{SYSTEM}"));
    fs::create_dir(&directory).unwrap();

    let discovery = discover(&[place.to_owned()]);
    assert_eq!(discovery.found.len(), 1);
    assert_eq!(discovery.found[0].version, Version::new(0, 1, 0));
    assert_eq!(discovery.passed_over.len(), 6);
    assert_eq!(reason(&discovery, &foreign), "it is for plan9 on mips");
    assert_eq!(reason(&discovery, &short), "its name is not optimus-task-NAME_VERSION_OS_ARCH");
    assert_eq!(reason(&discovery, &odd), "\"latest\" is not a semantic version");
    assert_eq!(reason(&discovery, &unnamed), "\"\" is not a valid plugin name");
    assert_eq!(reason(&discovery, &locked), "it is not executable: run chmod +x");
    assert_eq!(reason(&discovery, &directory), "it is not a file");
}

#[test]
fn a_directory_that_is_two_places_is_looked_into_once() {
    let here = std::env::current_dir().unwrap();
    let places = places(&here, Some(&here.join("gossamer")), Some(Path::new("/home/neo")));
    let expected = [
        here.clone(),
        here.join(".optimus/plugins"),
        PathBuf::from("/home/neo/.optimus/plugins"),
        PathBuf::from("/usr/bin"),
        PathBuf::from("/usr/local/bin"),
    ];
    assert_eq!(places, expected);
}

#[test]
fn the_current_release_of_an_installed_plugin_is_found() {
    let root = tempfile::tempdir().unwrap();
    let old = put(&root.path().join("neo/0.1.0-0123456789ab"), "optimus-task-neo_0.1.0_SYSTEM");
    put(&root.path().join("neo/0.2.0-0123456789ab"), "optimus-task-neo_0.2.0_SYSTEM");
    std::os::unix::fs::symlink("0.1.0-0123456789ab", root.path().join("neo/current")).unwrap();
    let discovery = discover(&[root.path().to_owned()]);
    let [found] = &discovery.found[..] else { panic!("{discovery:?}") };
    assert_eq!(found.path.canonicalize().unwrap(), old.canonicalize().unwrap());
    assert!(discovery.passed_over.is_empty());
}
