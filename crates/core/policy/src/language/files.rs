//! Several files as one text, and the way back from a line of that text to its file.

use super::parser;
use crate::Refused;

/// Starts the comment that precedes each file.
const MARKER: &str = "# gossamer-file: ";

/// Joins files, each a name and a text. Fails with the name of one that would continue the module before it.
pub(crate) fn join<'a>(files: impl IntoIterator<Item = &'a (String, String)>) -> Result<String, &'a str> {
    let mut joined = String::new();
    for (name, text) in files {
        if !parser::starts_module(text) {
            return Err(name);
        }
        joined.extend([MARKER, &name.replace(['\n', '\r'], " "), "\n", text, "\n"]);
    }
    Ok(joined)
}

/// The file that a line of a joined text comes from, and its line there.
pub(crate) fn locate(text: &str, line: u32) -> Option<(&str, u32)> {
    let markers = (1..line)
        .zip(text.lines())
        .filter_map(|(number, text)| Some((text.strip_prefix(MARKER)?, line - number)));
    markers.last()
}

/// `line 3`, or `line 3 of lib.rego`.
pub(crate) fn place(text: &str, line: u32) -> String {
    locate(text, line).map_or_else(|| format!("line {line}"), |(file, line)| format!("line {line} of {file}"))
}

/// Makes a refusal name the file, and the line in that file.
pub(crate) fn relocate(text: &str, refused: Refused) -> Refused {
    let (what, line) = if let Refused::Construct { what, line } = &refused {
        (what.clone(), *line)
    } else if let Refused::Function { name, line } = &refused {
        (format!("the function {name} is not defined or not allowed here"), *line)
    } else {
        return refused;
    };
    locate(text, line)
        .map_or(refused, |(file, line)| Refused::Construct { what: format!("{what} (in {file})"), line })
}
