//! Writes a context to files, as tasks and hooks expect it: `in/.env` and `in/NAME` for each asset.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;

use crate::assets::{SECRETS_FILE, VARIABLES_FILE, check_name};
use crate::context::Context;

/// The directory with the files, in the directory of the task.
pub const DIRECTORY: &str = "in";

/// Writes `context` below `directory`, which is created if necessary. Returns the names of variables that no shell
/// knows, which are left out.
///
/// # Errors
///
/// A file cannot be written, or its name is not that of a file in this directory. Some files may have been written.
pub fn write(directory: &Path, context: &Context) -> io::Result<Vec<String>> {
    let Context { envs, files } = context;
    for name in files.keys() {
        check_name(name).map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
    }
    let directory = directory.join(DIRECTORY);
    fs::create_dir_all(&directory)?;
    for (path, content) in files.iter().map(|(name, content)| (directory.join(name), content)) {
        fs::create_dir_all(path.parent().unwrap_or(&directory))?;
        fs::write(path, content)?;
    }
    // Images read it whether or not there are secrets. One that the host has written stays.
    fs::File::options().create(true).append(true).open(directory.join(SECRETS_FILE))?;
    let (lines, left_out) = variables(envs);
    fs::write(directory.join(VARIABLES_FILE), lines)?;
    Ok(left_out)
}

/// Returns the variables as lines for a shell to read, and the names that cannot be variables.
pub(crate) fn variables(envs: &BTreeMap<String, String>) -> (String, Vec<String>) {
    let mut lines = String::new();
    let mut left_out = Vec::new();
    for (name, value) in envs {
        if is_variable(name) && !value.contains('\0') {
            // Nothing is special between single quotes but the quote itself.
            lines.push_str(&format!("{name}='{}'\n", value.replace('\'', r"'\''")));
        } else {
            left_out.push(name.clone());
        }
    }
    (lines, left_out)
}

/// Returns whether a shell accepts `name` as that of a variable. Anything else would be run as a command.
pub(crate) fn is_variable(name: &str) -> bool {
    let letters = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    letters && !name.starts_with(|letter: char| letter.is_ascii_digit()) && !name.is_empty()
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::{Context, write};

    fn pairs(pairs: &[(&str, &str)]) -> std::collections::BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn a_shell_reads_every_value_as_it_is() {
        let directory = tempfile::tempdir().unwrap();
        let nasty = "it's \"$HOME\" `id` $(id) \\ \n!%\t;& ";
        let envs = pairs(&[("NASTY", nasty), ("A;id", "1"), ("1A", "1"), ("B", "")]);
        let left_out = write(directory.path(), &Context { envs, files: pairs(&[("q.sql", "x")]) }).unwrap();
        assert_eq!(left_out, ["1A", "A;id"]);
        let script = "set -o allexport; . ./in/.env; printf '%s|%s' \"$NASTY\" \"$B\"; cat in/q.sql";
        let output = Command::new("sh").args(["-ec", script]).current_dir(directory.path()).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout), format!("{nasty}|x"));
    }

    #[test]
    fn no_file_is_written_outside_of_the_directory() {
        let directory = tempfile::tempdir().unwrap();
        for name in ["../escaped", "/tmp/escaped", ".env", "a/../../b"] {
            let context = Context { files: pairs(&[(name, "x")]), ..Context::default() };
            assert!(write(directory.path(), &context).is_err(), "{name}");
        }
        assert_eq!(directory.path().read_dir().unwrap().count(), 0);
    }
}
