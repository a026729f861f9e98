//! The metadata of a distribution (PEP 566): headers like those of an e-mail, up to the first empty line.

use pep440_rs::Version;

use super::Flaw;
use crate::names::Project;

/// The fields that the index needs.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Metadata {
    pub(super) project: Project,
    pub(super) version: Version,
    pub(super) requires_python: Option<String>,
}

// === impl Metadata ===

impl Metadata {
    pub(super) fn parse(text: &str) -> Result<Self, Flaw> {
        let header = |name: &str| header(text, name);
        let required = |name: &str| header(name).ok_or_else(|| Flaw::Metadata(format!("has no {name}")));
        let invalid = |name: &str, value: &str| Flaw::Metadata(format!("has {value:?} as {name}"));

        let (name, version) = (required("Name")?, required("Version")?);
        required("Metadata-Version")?;
        let requires_python = header("Requires-Python").filter(|python| !["", "UNKNOWN"].contains(python));
        if let Some(python) = requires_python
            && !is_specifier(python)
        {
            return Err(invalid("Requires-Python", python));
        }
        Ok(Self {
            project: name.parse().map_err(|_| invalid("Name", name))?,
            version: version.parse().map_err(|_| invalid("Version", version))?,
            requires_python: requires_python.map(str::to_owned),
        })
    }
}

/// Also what PEP 440 does not allow and published files have, such as `>=3.5.*`. Installers correct or ignore those.
fn is_specifier(text: &str) -> bool {
    let is_clause = |clause: &str| {
        let version = clause.trim_start_matches(['<', '>', '=', '!', '~', ' ', '(']);
        version.is_empty() || version.starts_with(|c: char| c.is_ascii_digit() || c == 'v' || c == '*')
    };
    text.contains(|c: char| c.is_ascii_digit()) && text.split(',').all(is_clause)
}

/// The first value of a header. The headers used here fit on one line.
fn header<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let headers = text.lines().take_while(|line| !line.is_empty());
    let fields =
        headers.filter(|line| !line.starts_with([' ', '\t'])).filter_map(|line| line.split_once(':'));
    let mut named = fields.filter(|(field, _)| field.trim_end().eq_ignore_ascii_case(name));
    named.next().map(|(_, value)| value.trim())
}
