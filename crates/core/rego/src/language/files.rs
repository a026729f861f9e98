//! The way back from a line of a joined text to its file.

use crate::error::CompileError;

/// Starts the comment that precedes each file.
pub(super) const MARKER: &str = "# gossamer-file: ";

/// The file that a line of a joined text comes from, and its line there.
pub fn locate(text: &str, line: u32) -> Option<(&str, u32)> {
    let markers = (1..line)
        .zip(text.lines())
        .filter_map(|(number, text)| Some((text.strip_prefix(MARKER)?, line - number)));
    markers.last()
}

/// `line 3`, or `line 3 of lib.rego`.
pub(crate) fn place(text: &str, line: u32) -> String {
    locate(text, line).map_or_else(|| format!("line {line}"), |(file, line)| format!("line {line} of {file}"))
}

/// The message of a failed evaluation with the file of its line. `None` if it does not start with a line.
pub fn relocate_failure(text: &str, message: &str) -> Option<String> {
    let (line, what) = message.strip_prefix("line ")?.split_once(':')?;
    Some(format!("{}:{what}", place(text, line.parse().ok()?)))
}

/// Makes a refusal name the file, and the line in that file.
pub fn relocate(text: &str, refused: CompileError) -> CompileError {
    let (what, line) = if let CompileError::Construct { what, line } = &refused {
        (what.clone(), *line)
    } else if let CompileError::Function { name, line } = &refused {
        (format!("the function {name} is not defined or not allowed here"), *line)
    } else {
        return refused;
    };
    locate(text, line)
        .map_or(refused, |(file, line)| CompileError::Construct { what: format!("{what} (in {file})"), line })
}
