//! Scopes of the Docker token flow: what a client requests a token for, and what the token grants.
//!
//! The grammar is in distribution's `docs/spec/auth/scope.md`. A request may repeat `scope`, and one `scope` may hold
//! several, separated by spaces.

use std::fmt;

use gossamer_oci::RepositoryName;
use serde::{Deserialize, Serialize};

/// Maximum number of scopes in one request: a cross-repository push needs two, a build with many base images a few
/// more.
const SCOPES_MAX: usize = 64;

/// What a token permits on one resource: an entry of the claim `access`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Scope {
    #[serde(rename = "type")]
    pub kind: Kind,
    /// The repository, or `catalog`.
    pub name: String,
    pub actions: Vec<Verb>,
}

/// The type of a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    Repository,
    Registry,
}

/// An action that a token permits, in the protocol's terms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Verb {
    Pull,
    Push,
    Delete,
    #[serde(rename = "*")]
    All,
}

/// Too many scopes in one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a request may have at most {SCOPES_MAX} scopes")]
pub struct TooManyScopes;

/// The name of the catalog of repositories in a scope.
pub const CATALOG: &str = "catalog";

/// Parses the `scope` parameters of a request. Unknown scopes are left out, as nothing is granted for them.
pub fn parse<'a>(parameters: impl IntoIterator<Item = &'a str>) -> Result<Vec<Scope>, TooManyScopes> {
    let mut scopes: Vec<Scope> = Vec::new();
    for text in parameters.into_iter().flat_map(str::split_ascii_whitespace) {
        let Some(scope) = Scope::parse(text) else { continue };
        let is_same = |known: &&mut Scope| known.kind == scope.kind && known.name == scope.name;
        if let Some(known) = scopes.iter_mut().find(is_same) {
            known.add(&scope.actions);
        } else if scopes.len() >= SCOPES_MAX {
            return Err(TooManyScopes);
        } else {
            scopes.push(scope);
        }
    }
    Ok(scopes)
}

// === impl Scope ===

impl Scope {
    /// Parses `type[(class)]:name:action,action`. The name of a repository may contain a colon, before a port.
    fn parse(text: &str) -> Option<Self> {
        let (kind, rest) = text.split_once(':')?;
        let (name, actions) = rest.rsplit_once(':')?;
        let kind = match kind.split('(').next()? {
            "repository" => Kind::Repository,
            "registry" => Kind::Registry,
            _ => return None,
        };
        let known = match kind {
            Kind::Repository => name.parse::<RepositoryName>().is_ok(),
            Kind::Registry => name == CATALOG,
        };
        let mut scope = Self { kind, name: name.to_owned(), actions: Vec::new() };
        let verbs: Vec<Verb> = actions.split(',').filter_map(Verb::parse).collect();
        scope.add(&verbs);
        known.then_some(scope)
    }

    fn add(&mut self, verbs: &[Verb]) {
        for verb in verbs {
            if !self.actions.contains(verb) {
                self.actions.push(*verb);
            }
        }
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            Kind::Repository => "repository",
            Kind::Registry => "registry",
        };
        write!(f, "{kind}:{}:", self.name)?;
        for (index, verb) in self.actions.iter().enumerate() {
            write!(f, "{}{}", if index == 0 { "" } else { "," }, verb.as_str())?;
        }
        Ok(())
    }
}

// === impl Verb ===

impl Verb {
    fn parse(text: &str) -> Option<Self> {
        [Self::Pull, Self::Push, Self::Delete, Self::All].into_iter().find(|verb| verb.as_str() == text)
    }

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Pull => "pull",
            Self::Push => "push",
            Self::Delete => "delete",
            Self::All => "*",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(texts: &[&str]) -> Vec<String> {
        parse(texts.iter().copied()).unwrap().iter().map(ToString::to_string).collect()
    }

    #[test]
    fn scopes_read_as_docker_writes_them() {
        assert_eq!(read(&["repository:library/alpine:pull"]), ["repository:library/alpine:pull"]);
        assert_eq!(
            read(&["repository:a/b:pull,push repository:c:pull"]),
            ["repository:a/b:pull,push", "repository:c:pull"]
        );
        assert_eq!(read(&["repository:a:pull", "repository:a:push,pull"]), ["repository:a:pull,push"]);
        assert_eq!(read(&["registry:catalog:*"]), ["registry:catalog:*"]);
        assert_eq!(read(&["repository(plugin):a:pull"]), ["repository:a:pull"]);
    }

    #[test]
    fn what_is_not_understood_is_left_out() {
        assert_eq!(
            read(&["", "a", "a:b", "repository:../x:pull", "registry:other:*", "group:a:pull"]),
            [""; 0]
        );
        assert_eq!(read(&["repository:a:fly,pull"]), ["repository:a:pull"]);
    }

    #[test]
    fn scopes_are_bounded() {
        let many: Vec<String> = (0..=SCOPES_MAX).map(|number| format!("repository:r{number}:pull")).collect();
        assert_eq!(parse(many.iter().map(String::as_str)), Err(TooManyScopes));
    }
}
