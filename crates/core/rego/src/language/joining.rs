//! Makes one text of several files, with a comment before each by which `files` finds it again.

use super::files::MARKER;
use super::parser;

/// Joins files, each a name and a text. Fails with the name of one that would continue the module before it.
pub fn join_files<'a>(files: impl IntoIterator<Item = &'a (String, String)>) -> Result<String, &'a str> {
    let mut joined = String::new();
    for (name, text) in files {
        if !parser::starts_module(text) {
            return Err(name);
        }
        joined.extend([MARKER, &name.replace(['\n', '\r'], " "), "\n", text, "\n"]);
    }
    Ok(joined)
}
