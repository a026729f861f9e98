//! What the console's page of a package shows.

use std::collections::BTreeMap;
use std::io::Read;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{File, Result};

const README_BYTES_MAX: u64 = 256 << 10;
/// Of one kind. A property or a platform can be repeated in each.
const DEPENDENCIES_MAX: usize = 2000;
const DEPENDENCY_CHARS_MAX: usize = 400;

/// What a version says of itself. Its author has written all of it.
#[derive(Debug, Default, Serialize)]
pub struct About {
    pub description: String,
    pub license: String,
    /// Titles with their URLs.
    pub links: Vec<(String, String)>,
    pub keywords: Vec<String>,
    /// By their kind, such as "Dependencies".
    pub dependencies: Vec<(String, Vec<String>)>,
    #[serde(skip)]
    pub readme: Option<Readme>,
}

#[derive(Debug)]
pub struct Readme {
    pub(crate) text: String,
    pub(crate) is_markdown: bool,
    pub(crate) is_cut: bool,
}

/// Why a version should not be used.
#[derive(Clone, Debug, Serialize)]
pub struct Mark {
    /// The format's term, such as "yanked".
    pub word: &'static str,
    pub reason: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Marking {
    yanked: Value,
    deprecated: Value,
}

impl About {
    pub fn link(&mut self, title: &str, url: &str) {
        if !url.trim().is_empty() {
            self.links.push((title.trim().to_owned(), url.trim().to_owned()));
        }
    }

    pub fn depend(&mut self, kind: &str, dependency: &str) {
        let dependency = format!("{:.DEPENDENCY_CHARS_MAX$}", dependency.trim());
        match self.dependencies.iter_mut().find(|(known, _)| known == kind) {
            Some((_, all)) if all.len() < DEPENDENCIES_MAX => all.push(dependency),
            Some((_, all)) => all.resize(DEPENDENCIES_MAX + 1, "and more".to_owned()),
            None => self.dependencies.push((kind.to_owned(), vec![dependency])),
        }
    }

    /// Takes a file of the package's top directory if it is a README. Of several, the first in Markdown counts.
    pub fn consider_readme(&mut self, name: &str, content: &mut dyn Read) -> Result<()> {
        let name = name.to_lowercase();
        let is_markdown = ["readme.md", "readme.markdown"].contains(&name.as_str());
        let is_readme = is_markdown || ["readme", "readme.txt", "readme.rst"].contains(&name.as_str());
        if is_readme && self.readme.as_ref().is_none_or(|known| is_markdown && !known.is_markdown) {
            self.readme = Some(Readme::read(content, is_markdown)?);
        }
        Ok(())
    }
}

impl Readme {
    pub fn read(content: impl Read, is_markdown: bool) -> Result<Self> {
        let mut bytes = Vec::new();
        let is_cut = content.take(README_BYTES_MAX).read_to_end(&mut bytes)? as u64 == README_BYTES_MAX;
        let text = crate::text::lossy(&bytes).replace("\r\n", "\n");
        Ok(Self { text, is_markdown, is_cut })
    }
}

/// By the facts `yanked` and `deprecated`, each `true` or a reason.
pub(super) fn marks_by_facts(files: &[File]) -> BTreeMap<String, Mark> {
    let mark = |word, value: Value| match value {
        Value::Bool(true) => Some(Mark { word, reason: String::new() }),
        Value::String(reason) if word == "yanked" || !reason.is_empty() => Some(Mark { word, reason }),
        Value::Null
        | Value::Bool(false)
        | Value::Number(_)
        | Value::String(_)
        | Value::Array(_)
        | Value::Object(_) => None,
    };
    let of_file = |file: &File| {
        let Marking { yanked, deprecated } = file.facts.parse().ok()?;
        Some((file.version.clone(), mark("yanked", yanked).or(mark("deprecated", deprecated))?))
    };
    files.iter().filter_map(of_file).collect()
}
