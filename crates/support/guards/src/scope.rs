//! The repositories that a guard is for, as its name says.

use std::fmt;

use gossamer_oci::RepositoryName;
use gossamer_wildcard::Syntax;

/// The name of the guard for the whole registry.
pub(crate) const REGISTRY: &str = "**";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope<'a> {
    /// As in an access rule.
    Pattern(&'a str),
    Team(&'a str),
    /// In full, such as `artifacts/npm/shop`.
    Repository(&'a str),
}

/// What the repositories of a scope can have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach<'a> {
    Images,
    Format(&'a str),
    Formats,
    Everything,
}

/// The pattern for all images, which `**` is not: that also covers the repositories of formats.
pub const ALL_IMAGES: &str = "images:**";

/// Whether a name or a pattern means the repository with this full name.
pub fn names_repository(pattern: &str, repository: &str) -> bool {
    let format = repository.strip_prefix("artifacts/").and_then(|rest| rest.split('/').next());
    if pattern == ALL_IMAGES {
        return format.is_none();
    }
    // A format stores a repository below its name, so rules call it `NAME/**`.
    let whole = pattern.strip_suffix("/**").filter(|_| format.is_some());
    Scope::of(pattern).reach().includes(format)
        && [pattern].into_iter().chain(whole).any(|pattern| Syntax::Rule.matches(pattern, repository))
}

impl<'a> Scope<'a> {
    pub fn of(name: &'a str) -> Self {
        match name.strip_prefix("team:") {
            Some(team) => Self::Team(team),
            None if name.contains('*') => Self::Pattern(name),
            None => Self::Repository(name),
        }
    }

    /// The name of its guard.
    pub fn name(self) -> String {
        match self {
            Self::Team(team) => format!("team:{team}"),
            Self::Pattern(name) | Self::Repository(name) => name.to_owned(),
        }
    }

    /// Whether it means the repository with this full name, which `team` owns.
    pub fn covers(self, repository: &str, team: Option<&str>) -> bool {
        match self {
            Self::Pattern(pattern) => names_repository(pattern, repository),
            Self::Team(name) => team == Some(name),
            Self::Repository(name) => name == repository,
        }
    }

    pub fn reach(self) -> Reach<'a> {
        let (Self::Pattern(name) | Self::Repository(name)) = self else { return Reach::Everything };
        match name.strip_prefix("artifacts/").and_then(|rest| rest.split('/').next()) {
            Some(format) if format.contains('*') => Reach::Formats,
            Some(format) => Reach::Format(format),
            None if name.starts_with("**") => Reach::Everything,
            None => Reach::Images,
        }
    }

    /// Whether it can name an image below the prefix of a cache. Only the core knows that of a team.
    #[doc(hidden)]
    pub fn reaches_below(self, prefix: &str) -> bool {
        let (Self::Pattern(name) | Self::Repository(name)) = self else { return false };
        let mut components = name.split('/');
        for wanted in prefix.split('/') {
            let Some(component) = components.next() else { return false };
            if let Some((beginning, _)) = component.split_once("**") {
                return Syntax::Rule.matches(&format!("{beginning}*"), wanted);
            }
            if !Syntax::Rule.matches(component, wanted) {
                return false;
            }
        }
        components.next().is_some()
    }

    pub(crate) fn check(self) -> Result<(), String> {
        let (Self::Pattern(name) | Self::Team(name) | Self::Repository(name)) = self;
        let parsed = name.replace('*', "a").parse::<RepositoryName>();
        parsed
            .map(drop)
            .map_err(|_| "name a repository, or a pattern with * and ** such as prod/**".to_owned())
    }
}

impl fmt::Display for Scope<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Pattern(REGISTRY) => f.write_str("the registry"),
            Self::Team(team) => write!(f, "the team {team}"),
            Self::Pattern(name) if self.reach() == Reach::Formats => f.write_str(name),
            Self::Pattern(name) | Self::Repository(name) => {
                f.write_str(name.trim_start_matches("artifacts/"))
            }
        }
    }
}

impl Reach<'_> {
    /// `format` is none for images.
    pub fn includes(self, format: Option<&str>) -> bool {
        match self {
            Self::Images => format.is_none(),
            Self::Format(only) => format == Some(only),
            Self::Formats => format.is_some(),
            Self::Everything => true,
        }
    }
}
