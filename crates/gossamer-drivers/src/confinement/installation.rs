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

const INTERPRETERS: [&str; 18] = [
    "ash", "bash", "bun", "dash", "deno", "dotnet", "env", "java", "lua", "node", "nodejs", "perl", "php",
    "python", "ruby", "sh", "uv", "zsh",
];

/// Who has written a task's command and `PATH`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PathAuthor {
    Operator,
    /// Foreign code must not give itself files by naming them.
    Plugin,
}

/// Whether the file's name is that of a common interpreter, with or without a version.
pub fn is_interpreter(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    INTERPRETERS.contains(&name.trim_end_matches(|letter: char| letter.is_ascii_digit() || letter == '.'))
}

/// Returns `program` with its interpreter and their installations, and those of the directories in an operator's `path`,
/// which is a task's `PATH`. Relative paths lead from `directory`. Blocks.
pub fn installations(program: &str, path: &str, author: PathAuthor, directory: &Path) -> BTreeSet<PathBuf> {
    let searched: Vec<_> = std::env::split_paths(path).map(|entry| directory.join(entry)).collect();
    let find = |name: &str| {
        if name.contains('/') {
            return Some(directory.join(name));
        }
        searched.iter().map(|entry| entry.join(name)).find(|file| is_program(file))
    };
    let mut found = BTreeSet::new();
    if author == PathAuthor::Operator {
        found.extend(searched.iter().flat_map(|programs| around(programs, author)));
    }
    let mut next = find(program);
    for _ in 0..STEPS_MAX {
        let Some(file) = next.filter(|file| is_program(file)) else { break };
        let programs = file.parent().unwrap_or(directory);
        found.extend(around(programs, author));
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
fn around(programs: &Path, author: PathAuthor) -> Vec<PathBuf> {
    let mut found = parts(programs, author);
    let settings =
        gossamer_disk::text::read(programs.with_file_name(VIRTUAL_ENVIRONMENT)).unwrap_or_default();
    let base = settings.lines().find_map(|line| line.strip_prefix("home = "));
    let base = base.map(Path::new).filter(|base| has_interpreter(base));
    found.extend(base.into_iter().flat_map(|base| parts(base, author)));
    found
}

fn has_interpreter(programs: &Path) -> bool {
    let mut files = programs.read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
    files.any(|file| is_interpreter(&file) && is_program(&file))
}

fn parts(programs: &Path, author: PathAuthor) -> Vec<PathBuf> {
    let Ok(real) = programs.canonicalize() else { return Vec::new() };
    if real.join(DOTNET_HOST).is_dir() {
        return vec![real];
    }
    if !OF_PROGRAMS.iter().any(|name| real.ends_with(name)) {
        return Vec::new();
    }
    let Some(prefix) = real.parent() else { return Vec::new() };
    let is_shared = system::is_too_wide(prefix) || prefix.ends_with(".local");
    // An application has `bin` and `lib` too, and its secrets beside them.
    let is_meant = author == PathAuthor::Operator || has_interpreter(&real);
    let is_installation = is_meant && !is_shared && MARKS.iter().any(|mark| prefix.join(mark).exists());
    // The path as it was named may have links, which the task needs too.
    vec![programs.to_owned(), if is_installation { prefix.to_owned() } else { prefix.join("lib") }]
}

/// The program that the first line of a script names.
fn interpreter(script: &Path) -> Option<String> {
    let mut line = String::new();
    BufReader::new(File::open(script).ok()?.take(FIRST_LINE_BYTES_MAX)).read_line(&mut line).ok()?;
    let mut words = line.strip_prefix("#!")?.split_whitespace();
    words
        .find(|word| !["/usr/bin/env", "/bin/env"].contains(word) && !word.starts_with('-'))
        .map(str::to_owned)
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
            let found = installations(program, path, PathAuthor::Operator, &top.join("plugin"));
            found.iter().any(|given| given.canonicalize().is_ok_and(|real| top.join(file).starts_with(real)))
        };
        assert!(gets("./main", "../venv/bin", "python/lib/os.py"));
        assert!(gets("../venv/bin/python3", "/bin", "venv/pyvenv.cfg"));
        assert!(gets("tool", "../.cargo/bin", ".cargo/bin/tool"));
        assert!(!gets("tool", "../.cargo/bin", ".cargo/credentials"));
        assert!(gets("../.local/bin/tool", "/bin", ".local/lib/module"));
        assert!(!gets("../.local/bin/tool", "/bin", ".local/share/keys"));

        for name in ["shop/bin/serve", "shop/lib/code", "shop/.env", "plugin/bin/python3"] {
            write(name, "");
        }
        write("plugin/pyvenv.cfg", &format!("home = {}", top.join("shop/bin").display()));
        let takes = |program: &str, path: &str, file: &str| {
            let found = installations(program, path, PathAuthor::Plugin, &top.join("plugin"));
            found.iter().any(|given| given.canonicalize().is_ok_and(|real| top.join(file).starts_with(real)))
        };
        assert!(takes("./main", "../venv/bin", "python/lib/os.py"));
        assert!(gets("./main", "../shop/bin", "shop/.env"));
        assert!(!takes("./main", "../shop/bin", "shop/lib/code"));
        assert!(!takes("../shop/bin/serve", "/bin", "shop/.env"));
        assert!(!takes("bin/python3", "/bin", "shop/lib/code"));
        write("plugin/env", "");
        write("plugin/main", "#!./env ../shop/bin/serve\n");
        assert!(!takes("./main", "/bin", "shop/lib/code"));
    }
}
