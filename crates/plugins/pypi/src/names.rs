//! The names of this plugin's repositories and projects, and where the registry keeps them.

use std::fmt;
use std::str::FromStr;

use gossamer_sdk::RepositoryName;
use gossamer_sdk::layout::{self, Layout};

/// What may follow a repository in a path, and therefore cannot be part of its name.
const RESERVED: [&str; 4] = ["api", "legacy", "simple", "upstream"];

/// The suffix of a project's name under which the registry keeps what its upstream has.
const UPSTREAM: &str = ".upstream";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Format;

/// A repository, such as `artifacts/pypi/team`.
pub(crate) type Repository = layout::Repository<Format>;

/// The name of a project as normalised by PEP 503: `zope-interface` for every spelling.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct Project(String);

/// A project of a repository.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place {
    pub(crate) repository: Repository,
    pub(crate) project: Project,
    registry: RepositoryName,
    upstream: RepositoryName,
}

/// The text is not the name of a project.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "a project's name has letters and digits, and between them . _ -; together with its repository it has at most 246 \
        bytes"
)]
pub(crate) struct InvalidProject;

impl Layout for Format {
    const PLUGIN: &'static str = "pypi";
    /// What concerns a whole repository. Each project is a part of its own, and their names have no dots.
    const CONTENT: &'static str = "simple.index";
    const RESERVED: &'static str = "none of its components is api, legacy, simple or upstream";

    fn is_reserved(path: &str) -> bool {
        path.split('/').any(|word| RESERVED.contains(&word))
    }
}

// === impl Project ===

impl Project {
    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for Project {
    type Err = InvalidProject;

    /// Accepts every spelling.
    fn from_str(text: &str) -> Result<Self, InvalidProject> {
        let is_joint = |c: char| matches!(c, '-' | '_' | '.');
        let is_valid = text.chars().all(|c| c.is_ascii_alphanumeric() || is_joint(c))
            && text.starts_with(|c: char| c.is_ascii_alphanumeric())
            && text.ends_with(|c: char| c.is_ascii_alphanumeric());
        if !is_valid {
            return Err(InvalidProject);
        }
        let words: Vec<_> = text.split(is_joint).filter(|word| !word.is_empty()).collect();
        Ok(Self(words.join("-").to_ascii_lowercase()))
    }
}

impl fmt::Display for Project {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for Project {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.0, f)
    }
}

// === impl Place ===

impl Place {
    pub(crate) fn new(repository: Repository, project: Project) -> Result<Self, InvalidProject> {
        let registry = format!("{repository}/{project}");
        let upstream = format!("{registry}{UPSTREAM}").parse().map_err(|_| InvalidProject)?;
        Ok(Self { registry: registry.parse().map_err(|_| InvalidProject)?, upstream, repository, project })
    }

    /// The project that this repository of the registry holds, if any.
    pub(crate) fn of(registry: &RepositoryName) -> Option<Self> {
        let (repository, name) = registry.as_str().rsplit_once('/')?;
        let project: Project = name.parse().ok().filter(|project: &Project| project.as_str() == name)?;
        Self::new(repository.parse().ok()?, project).ok()
    }

    /// The project whose files from upstreams this repository of the registry holds, if any.
    pub(crate) fn of_upstream(registry: &RepositoryName) -> Option<Self> {
        Self::of(&registry.as_str().strip_suffix(UPSTREAM)?.parse().ok()?)
    }

    /// Where the registry keeps the project's files and its page.
    pub(crate) fn registry(&self) -> &RepositoryName {
        &self.registry
    }

    /// Where the registry keeps the upstream's files of the project, separate from local ones.
    pub(crate) fn upstream(&self) -> &RepositoryName {
        &self.upstream
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.registry.fmt(f)
    }
}

impl fmt::Debug for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.registry, f)
    }
}

#[cfg(test)]
mod tests;
