//! The repositories and rights to which an access token is restricted. Pure.
//!
//! Programs match on [`Principal`](super::Principal), so it cannot get a field for them. They are entries among its
//! scopes instead, without actions, which the token server never grants and which allow nothing by themselves.

use gossamer_access::scope::{Kind, Scope};
use gossamer_oci::RepositoryName;
use gossamer_server_base::pattern;

use super::Action;
use super::authz::Question;
use super::settings::Right;

const ID: &str = "id:";
const RIGHT: &str = "right:";
const REPOSITORY: &str = "in:";

/// Of all entries, as they are encoded in the header of a delegation.
const BYTES_MAX: usize = 3 << 10;

/// The restrictions of one access token.
#[derive(Clone, Copy, Debug)]
pub struct TokenScope<'a>(&'a [Scope]);

impl<'a> TokenScope<'a> {
    pub(super) fn among(scopes: &'a [Scope]) -> Option<Self> {
        Self(scopes).entries().next().map(|_| Self(scopes))
    }

    pub(super) fn scope(entry: String) -> Scope {
        Scope { kind: Kind::Registry, name: entry, actions: Vec::new() }
    }

    /// The form in which delegations and the records of deployers have it.
    pub fn entries(self) -> impl Iterator<Item = &'a str> {
        let is_entry = |scope: &&Scope| {
            scope.kind == Kind::Registry && scope.actions.is_empty() && scope.name.contains(':')
        };
        self.0.iter().filter(is_entry).map(|scope| scope.name.as_str())
    }

    pub fn id(self) -> &'a str {
        self.values(ID).next().unwrap_or_default()
    }

    fn values(self, kind: &'static str) -> impl Iterator<Item = &'a str> {
        self.entries().filter_map(move |entry| entry.strip_prefix(kind))
    }

    /// In any repository.
    pub(super) fn grants(self, action: Action) -> bool {
        self.values(RIGHT).filter_map(Right::from_word).any(|given| given.grants(action))
    }

    /// Decides as `authz.rego` does for a rule with these repositories and rights.
    pub(super) fn covers(self, question: &Question<'_>) -> bool {
        let has_right = self.values(RIGHT).filter_map(Right::from_word).any(|given| {
            question.is_granted_by(given)
                || (given == Right::Deploy
                    && [Right::Pull, Right::Push].into_iter().any(|implied| question.is_granted_by(implied)))
                || (given == Right::Administer && question.is_granted_by(Right::Observe))
        });
        match question.repository.map(RepositoryName::as_str) {
            Some(name) => {
                let includes_parent =
                    question.tag.is_none() && !question.is_part && name.starts_with("artifacts/");
                let parents = self
                    .values(REPOSITORY)
                    .filter_map(|text| text.strip_suffix("/**"))
                    .filter(|_| includes_parent);
                has_right && self.values(REPOSITORY).chain(parents).any(|text| pattern::matches(text, name))
            }
            None if question.action == Action::Administer => {
                has_right && reaches_mesh(self.values(REPOSITORY))
            }
            None => has_right || [Action::Pull, Action::List].contains(&question.action),
        }
    }
}

fn reaches_mesh<'a>(repositories: impl Iterator<Item = &'a str>) -> bool {
    repositories.map(|text| text == "**").max().unwrap_or(true)
}

pub(super) fn entries(id: &str, repositories: &[String], rights: &[String]) -> Vec<String> {
    let rights = rights.iter().map(|right| [RIGHT, right].concat());
    let repositories = repositories.iter().map(|text| [REPOSITORY, text].concat());
    std::iter::once([ID, id].concat()).chain(rights).chain(repositories).collect()
}

/// Refuses a scope that would not do what it seems to.
pub(super) fn check(repositories: &[String], rights: &[String]) -> Result<(), String> {
    let encoded = |entry: &String| "&token=%3A".len() + entry.len() + 2 * entry.matches('/').count();
    if entries("", repositories, rights).iter().map(encoded).sum::<usize>() > BYTES_MAX {
        return Err("there are too many repositories for one token: use patterns such as team/**".to_owned());
    }
    let parsed: Option<Vec<_>> = rights.iter().map(|word| Right::from_word(word)).collect();
    let rights = parsed
        .filter(|rights| !rights.is_empty())
        .ok_or("name rights among pull, push, create, update, delete, *, deploy, observe and administer")?;
    if repositories.is_empty()
        && !rights.iter().all(|right| [Right::Administer, Right::Observe].contains(right))
    {
        return Err("name the repositories of the token; ** means all".to_owned());
    } else if rights.contains(&Right::Observe) && !reaches_mesh(repositories.iter().map(String::as_str)) {
        return Err("`observe` shows the whole mesh, so it needs a token without repositories".to_owned());
    }
    for text in repositories {
        if text.replace('*', "a").parse::<RepositoryName>().is_err() {
            return Err(format!(
                "{text:?} matches no repository: write a name in lower case, with * or **, and no host or tag"
            ));
        } else if text.starts_with("artifacts/") && text.matches('/').count() < 3 && !text.ends_with("**") {
            return Err(format!("a plugin stores {text} below that name: write {text}/**"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
