//! How packages, versions and programs of Go are named in the configuration, in the lock and on disk. Pure.

use std::fmt;
use std::str::FromStr;

use gossamer_oci::PluginName;

use crate::{Platform, Version};

pub(crate) const LATEST: &str = "latest";

/// A shorter number is a major version.
const COMMIT_DIGITS_MIN: usize = 7;

/// What a program was built from: `v1.4.0 h1:… go1.24.1` in the lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Revision {
    pub(super) version: String,
    /// The module's hash, as in `go.sum`.
    sum: String,
    /// That of a vendor may have spaces.
    pub(super) toolchain: String,
}

/// Whether go takes the text for one package of a module, and not for a flag, a directory or a pattern.
pub(crate) fn is_package(text: &str) -> bool {
    let has_domain = text.split('/').next().is_some_and(|first| first.contains('.'));
    has_domain && is_query(text) && !text.contains("..") && !text.split('/').any(str::is_empty)
}

/// Whether the text can be a version, a branch or a commit.
pub(crate) fn is_query(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._~+/".contains(&byte))
}

/// Go's versions begin with `v`; those that plugins announce do not.
pub(crate) fn query_for(version: &Version) -> String {
    let text = version.to_string();
    let major = text.split('.').next().unwrap_or_default();
    let is_number = major.len() < COMMIT_DIGITS_MIN && major.bytes().all(|byte| byte.is_ascii_digit());
    if is_number { format!("v{text}") } else { text }
}

/// Whether both name releases by their numbers, and different ones. `v1.2` may be `1.2.3`.
pub(crate) fn contradicts(query: &str, version: &Version) -> bool {
    let numbers = |text: &str| -> Option<Vec<u64>> {
        text.strip_prefix('v')?.split('.').map(|number| number.parse().ok()).collect()
    };
    let both = numbers(query).zip(numbers(&query_for(version)));
    both.is_some_and(|(asked, named)| !asked.starts_with(&named) && !named.starts_with(&asked))
}

// === impl Revision ===

impl Revision {
    /// Parses what `go version -m` prints.
    pub(super) fn from_build_info(text: &str) -> Option<Self> {
        let (_, toolchain) = text.lines().next()?.rsplit_once(": ")?;
        let mut module = text.lines().find_map(|line| line.strip_prefix("\tmod\t"))?.split('\t').skip(1);
        format!("{} {} {toolchain}", module.next()?, module.next()?).parse().ok()
    }

    /// The `GOTOOLCHAIN` that selects its toolchain, if the machine's own `setting` lets go download or look for others.
    pub(super) fn toolchain_setting(&self, setting: &str) -> Option<String> {
        let number = self.toolchain.strip_prefix("go1.")?;
        let is_release = number.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'.');
        let mode = setting.rsplit('+').next()?;
        (is_release && matches!(mode, "auto" | "path")).then(|| format!("{}+{mode}", self.toolchain))
    }

    /// The name by which Optimus and jobs find the program. One that tells its kind has its version, too.
    pub(crate) fn file(&self, plugin: &PluginName, platform: &Platform) -> String {
        let name = plugin.as_str().strip_prefix("optimus-").unwrap_or(plugin.as_str());
        let system = platform.fill("{os}_{arch}");
        if name.starts_with("task-") || name.starts_with("hook-") {
            format!("optimus-{name}_{}_{system}", self.version.trim_start_matches('v'))
        } else {
            format!("optimus-{name}_{system}")
        }
    }
}

impl FromStr for Revision {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.splitn(3, ' ').collect::<Vec<_>>().as_slice() {
            &[version, sum, toolchain] if is_query(version) && sum.starts_with("h1:") => {
                Ok(Self { version: version.to_owned(), sum: sum.to_owned(), toolchain: toolchain.to_owned() })
            }
            _ => Err(
                "its `revision` in the lock is not that of a Go module; run `gossamer plugin install --update NAME`",
            ),
        }
    }
}

impl fmt::Display for Revision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.version, self.sum, self.toolchain)
    }
}
