//! The repositories and rights to which an access token is restricted. Pure.

use gossamer_oci::RepositoryName;
use gossamer_wildcard::Syntax;

use super::Action;
use super::authz::Question;
use super::settings::Right;

/// The beginnings of the entries. Other cores read them, and the records of deployers keep them.
const ID: &str = "id:";
const RIGHT: &str = "right:";
const REPOSITORY: &str = "in:";

/// Of all entries, as they are encoded in the header of a delegation.
const BYTES_MAX: usize = 3 << 10;

/// The restrictions of one access token.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Restrictions {
    id: String,
    rights: Vec<Right>,
    /// Patterns as in access rules.
    repositories: Vec<String>,
}

impl Restrictions {
    /// A right that this core does not know grants nothing.
    pub(super) fn new(id: &str, repositories: &[String], rights: &[String]) -> Self {
        Self {
            id: id.to_owned(),
            rights: rights.iter().filter_map(|word| Right::from_word(word)).collect(),
            repositories: repositories.to_vec(),
        }
    }

    /// Reads what [`entries`](Self::entries) has written. None if there is no entry, which means no access token.
    pub fn from_entries(entries: &[String]) -> Option<Self> {
        if entries.is_empty() {
            return None;
        }
        let ids = values(entries, ID);
        let repositories = values(entries, REPOSITORY);
        let mut rights = values(entries, RIGHT);
        // An entry of an unknown kind may restrict the token further, in a way that this core cannot check.
        if ids.len() + repositories.len() + rights.len() < entries.len() {
            rights.clear();
        }
        Some(Self::new(ids.first().map_or("", String::as_str), &repositories, &rights))
    }

    /// The restrictions as text, for delegations and the records of deployers. There is always at least one entry.
    pub fn entries(&self) -> Vec<String> {
        let mut entries = vec![[ID, &self.id].concat()];
        entries.extend(self.rights.iter().map(|right| [RIGHT, right.word()].concat()));
        entries.extend(self.repositories.iter().map(|pattern| [REPOSITORY, pattern].concat()));
        entries
    }

    /// The id of the access token.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// The same rights in one more repository.
    pub(super) fn and_in(&self, repository: &RepositoryName) -> Self {
        let mut wider = self.clone();
        wider.repositories.push(repository.to_string());
        wider
    }

    /// In any repository.
    pub(super) fn grants(&self, action: Action) -> bool {
        self.rights.iter().any(|given| given.grants(action))
    }

    /// Whether it has this right, and is not restricted to some repositories.
    pub(super) fn grants_everywhere(&self, action: Action) -> bool {
        self.grants(action) && reaches_mesh(&self.repositories)
    }

    /// Decides as `authz.rego` does for a rule with these repositories and rights.
    pub(super) fn covers(&self, question: &Question<'_>) -> bool {
        let has_right = self.rights.iter().any(|&given| {
            question.is_granted_by(given)
                || ([Right::Deploy, Right::Configure].contains(&given)
                    && [Right::Pull, Right::Push].into_iter().any(|implied| question.is_granted_by(implied)))
                || (given == Right::Administer && question.is_granted_by(Right::Observe))
        });
        match question.repository.map(RepositoryName::as_str) {
            Some(name) => {
                let includes_parent =
                    question.tag.is_none() && !question.is_part && name.starts_with("artifacts/");
                let patterns = self.repositories.iter().map(String::as_str);
                let parents =
                    patterns.clone().filter_map(|text| text.strip_suffix("/**")).filter(|_| includes_parent);
                has_right && patterns.chain(parents).any(|pattern| Syntax::Rule.matches(pattern, name))
            }
            None if question.action == Action::Administer => has_right && reaches_mesh(&self.repositories),
            None => has_right || [Action::Pull, Action::List].contains(&question.action),
        }
    }
}

/// The rest of each entry that begins with `kind`.
fn values(entries: &[String], kind: &str) -> Vec<String> {
    entries.iter().filter_map(|entry| entry.strip_prefix(kind)).map(str::to_owned).collect()
}

fn reaches_mesh(repositories: &[String]) -> bool {
    repositories.is_empty() || repositories.iter().any(|pattern| pattern == "**")
}

/// Refuses restrictions that would not do what they seem to.
pub(super) fn check(repositories: &[String], rights: &[String]) -> Result<(), String> {
    let encoded = |entry: &String| "&token=%3A".len() + entry.len() + 2 * entry.matches('/').count();
    if Restrictions::new("", repositories, rights).entries().iter().map(encoded).sum::<usize>() > BYTES_MAX {
        return Err("there are too many repositories for one token: use patterns such as team/**".to_owned());
    }
    let parsed: Option<Vec<_>> = rights.iter().map(|word| Right::from_word(word)).collect();
    let rights = parsed.filter(|rights| !rights.is_empty()).ok_or(
        "name rights among pull, push, create, update, delete, configure, *, deploy, observe and administer",
    )?;
    if repositories.is_empty()
        && !rights.iter().all(|right| [Right::Administer, Right::Observe].contains(right))
    {
        return Err("name the repositories of the token; ** means all".to_owned());
    } else if rights.contains(&Right::Observe) && !reaches_mesh(repositories) {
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
