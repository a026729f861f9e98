//! Finds the directories that a program needs beside itself, such as the libraries of a Python in a user's home.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use super::system;

/// An installation has one of these beside its directory of programs. `~/.cargo` has none, but has credentials.
const MARKS: [&str; 5] = ["lib", "libexec", "installs", "versions", VIRTUAL_ENVIRONMENT];
const VIRTUAL_ENVIRONMENT: &str = "pyvenv.cfg";

const OF_PROGRAMS: [&str; 3] = ["bin", "sbin", "shims"];

/// .NET keeps this beside its program.
const DOTNET_HOST: &str = "host/fxr";

/// Links and scripts that lead to each other.
const STEPS_MAX: usize = 16;

/// As in the kernel. (execve(2))
const FIRST_LINE_BYTES_MAX: u64 = 256;

/// Returns `program` with its interpreter and their installations, and those of the directories in `path`, which is a
/// task's `PATH`. Relative paths lead from `directory`. Blocks.
pub fn installations(program: &str, path: &str, directory: &Path) -> BTreeSet<PathBuf> {
    let searched: Vec<_> = std::env::split_paths(path).map(|entry| directory.join(entry)).collect();
    let find = |name: &str| {
        if name.contains('/') {
            return Some(directory.join(name));
        }
        searched.iter().map(|entry| entry.join(name)).find(|file| is_program(file))
    };
    let mut found: BTreeSet<_> = searched.iter().flat_map(|programs| around(programs)).collect();
    let mut next = find(program);
    for _ in 0..STEPS_MAX {
        let Some(file) = next.filter(|file| is_program(file)) else { break };
        let programs = file.parent().unwrap_or(directory);
        found.extend(around(programs));
        next = match file.read_link() {
            Ok(target) => Some(programs.join(target)),
            Err(_) => interpreter(&file).and_then(|name| find(&name)),
        };
        found.insert(file);
    }
    found
}

fn is_program(file: &Path) -> bool {
    file.metadata().is_ok_and(|about| about.is_file() && about.permissions().mode() & 0o111 != 0)
}

/// The installation that has this directory of programs, and the one that a virtual environment was made from.
fn around(programs: &Path) -> Vec<PathBuf> {
    let mut found = parts(programs);
    let settings =
        gossamer_disk::text::read(programs.with_file_name(VIRTUAL_ENVIRONMENT)).unwrap_or_default();
    let base = settings.lines().find_map(|line| line.strip_prefix("home = "));
    found.extend(base.into_iter().flat_map(|base| parts(Path::new(base))));
    found
}

fn parts(programs: &Path) -> Vec<PathBuf> {
    let Ok(real) = programs.canonicalize() else { return Vec::new() };
    if real.join(DOTNET_HOST).is_dir() {
        return vec![real];
    }
    let Some(prefix) = real.parent().filter(|_| OF_PROGRAMS.iter().any(|name| real.ends_with(name))) else {
        return Vec::new();
    };
    let is_shared = system::is_too_wide(prefix) || prefix.ends_with(".local");
    let is_installation = !is_shared && MARKS.iter().any(|mark| prefix.join(mark).exists());
    // The path as it was named may have links, which the task needs too.
    vec![programs.to_owned(), if is_installation { prefix.to_owned() } else { prefix.join("lib") }]
}

/// The program that the first line of a script names.
fn interpreter(script: &Path) -> Option<String> {
    let mut line = String::new();
    BufReader::new(File::open(script).ok()?.take(FIRST_LINE_BYTES_MAX)).read_line(&mut line).ok()?;
    let mut words = line.strip_prefix("#!")?.split_whitespace();
    words.find(|word| !word.ends_with("/env") && !word.starts_with('-')).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn a_program_gets_its_installation_through_links_and_scripts_and_nothing_beside_it() {
        let directory = tempfile::tempdir().unwrap();
        let top = directory.path().canonicalize().unwrap();
        let write = |name: &str, text: &str| {
            fs::create_dir_all(top.join(name).parent().unwrap()).unwrap();
            fs::write(top.join(name), text).unwrap();
            fs::set_permissions(top.join(name), fs::Permissions::from_mode(0o755)).unwrap();
        };
        for name in ["python/bin/python3", "python/lib/os.py", ".cargo/bin/tool", ".cargo/credentials"] {
            write(name, "");
        }
        for name in [".local/bin/tool", ".local/lib/module", ".local/share/keys", "venv/pyvenv.cfg"] {
            write(name, "");
        }
        write("venv/bin/pip", "");
        symlink("../../python/bin/python3", top.join("venv/bin/python3")).unwrap();
        write("plugin/main", "#!/usr/bin/env -S python3 -u\n");
        let gets = |program: &str, path: &str, file: &str| {
            let found = installations(program, path, &top.join("plugin"));
            found.iter().any(|given| given.canonicalize().is_ok_and(|real| top.join(file).starts_with(real)))
        };
        assert!(gets("./main", "../venv/bin", "python/lib/os.py"));
        assert!(gets("../venv/bin/python3", "/bin", "venv/pyvenv.cfg"));
        assert!(gets("tool", "../.cargo/bin", ".cargo/bin/tool"));
        assert!(!gets("tool", "../.cargo/bin", ".cargo/credentials"));
        assert!(gets("../.local/bin/tool", "/bin", ".local/lib/module"));
        assert!(!gets("../.local/bin/tool", "/bin", ".local/share/keys"));
    }
}
