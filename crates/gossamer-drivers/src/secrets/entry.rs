//! One line of the operator's list of secrets: where the value comes from, and which projects may use it.

use std::path::PathBuf;

use gossamer_wildcard::Syntax;
use serde::Deserialize;

use super::Source;

#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "Written")]
pub(super) struct Entry {
    /// None if the entry only binds a secret that a provider or a shorter name supplies.
    pub(super) source: Option<Source>,
    /// Patterns, of which there is at least one. None if the secret is not bound.
    pub(super) projects: Option<Vec<String>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table such as { file = \"PATH\" }")]
struct Written {
    env: Option<String>,
    file: Option<PathBuf>,
    command: Option<Vec<String>>,
    systemd: Option<String>,
    projects: Option<Vec<String>>,
}

impl Entry {
    /// Without a project, the user is a task that belongs to none.
    pub(super) fn allows(&self, project: Option<&str>) -> bool {
        let Some(patterns) = &self.projects else { return true };
        project.is_some_and(|project| patterns.iter().any(|pattern| Syntax::Name.matches(pattern, project)))
    }
}

impl TryFrom<Written> for Entry {
    type Error = String;

    fn try_from(Written { env, file, command, systemd, projects }: Written) -> Result<Self, String> {
        let sources = [
            env.map(Source::Env),
            file.map(Source::File),
            command.map(Source::Command),
            systemd.map(Source::Systemd),
        ];
        let mut sources = sources.into_iter().flatten();
        let source = sources.next();
        if sources.next().is_some() || (source.is_none() && projects.is_none()) {
            return Err("a secret has one of the keys env, file, command and systemd".to_owned());
        }
        if projects.as_ref().is_some_and(Vec::is_empty) {
            return Err(
                "`projects` is empty: name the projects that may use the secret, or \"*\" for all".to_owned()
            );
        }
        if let Some(wrong) = projects.iter().flatten().find(|pattern| !is_pattern(pattern)) {
            return Err(format!(
                "{wrong:?} in `projects` matches no project: a name has small letters, digits and . _ -, and * stands for any text"
            ));
        }
        Ok(Self { source, projects })
    }
}

fn is_pattern(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"._-*".contains(&byte);
    !text.is_empty() && text.bytes().all(is_allowed)
}
