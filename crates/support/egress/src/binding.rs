//! Which repositories could use a credential of a process, up to 0.4.0. Pure.

use gossamer_wildcard::Syntax;

/// The word that begins a binding in a netrc file, and the name of the file that binds a client certificate.
pub(crate) const KEYWORD: &str = "repositories";

/// The same as for the names of repositories.
const PATTERN_BYTES_MAX: usize = 255;

/// Patterns of repositories, as in access rules. There is at least one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Binding(Vec<String>);

/// It does not quote the text, which may be a part of a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{KEYWORD}` takes names of repositories in lower case, with * and **, such as artifacts/yum/team/**"
)]
pub(crate) struct InvalidBinding;

impl Binding {
    pub(crate) fn of<'a>(patterns: impl Iterator<Item = &'a str>) -> Result<Self, InvalidBinding> {
        let patterns: Vec<_> = patterns.map(str::to_owned).collect();
        let is_valid = !patterns.is_empty() && patterns.iter().all(|pattern| is_pattern(pattern));
        is_valid.then_some(Self(patterns)).ok_or(InvalidBinding)
    }

    pub(crate) fn extend(&mut self, more: &Self) {
        self.0.extend(more.0.iter().cloned());
    }

    pub(crate) fn covers(&self, repository: &str) -> bool {
        self.0.iter().any(|pattern| {
            // As in access rules, artifacts/yum/os/** includes the plugin's repository artifacts/yum/os itself.
            let whole = pattern.strip_suffix("/**").filter(|_| repository.starts_with("artifacts/"));
            Syntax::Rule.matches(pattern, repository)
                || whole.is_some_and(|whole| Syntax::Rule.matches(whole, repository))
        })
    }
}

fn is_pattern(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"._-*".contains(&byte);
    let is_component = |part: &str| !part.is_empty() && part.bytes().all(is_allowed) && !part.contains("***");
    text.len() <= PATTERN_BYTES_MAX && text.split('/').all(is_component)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_mean_what_they_mean_in_access_rules() {
        for (pattern, covered, other) in [
            ("artifacts/yum/os", "artifacts/yum/os", "artifacts/yum/os/9"),
            ("artifacts/yum/os/**", "artifacts/yum/os", "artifacts/yum/os-2"),
            ("artifacts/yum/os/**", "artifacts/yum/os/9/base", "x/artifacts/yum/os/9"),
            ("artifacts/*/team", "artifacts/pypi/team", "artifacts/pypi/b/team"),
            ("team-**", "team-a/app", "team/app"),
            ("hub/**", "hub/a/b", "hub"),
            ("a.b", "a.b", "axb"),
        ] {
            let binding = Binding::of([pattern].into_iter()).unwrap();
            assert!(binding.covers(covered) && !binding.covers(other), "{pattern}");
        }
        for wrong in ["", "/a", "a/", "A", "a:b", "a/***", "{a", "a?"] {
            assert_eq!(Binding::of([wrong].into_iter()), Err(InvalidBinding), "{wrong}");
        }
    }
}
