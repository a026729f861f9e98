//! Manifests that make a plugin change repositories later, such as the settings of a mirror. Pure.
//!
//! No user is present when a schedule runs, so whoever stores such a manifest needs the rights for all that follows from
//! it. That holds for a push to `/v2` as for a plugin that stores it for a user.

use gossamer_oci::{Manifest, RepositoryName, Tag};

use super::{Action, DEPLOY, beskar};

/// The annotation in which a manifest says what it causes: `<repository>:<right>,<right>`, separated by spaces.
pub const ANNOTATION: &str = "dev.gossamer.access.requires";

/// Repositories in one annotation. Each costs up to four decisions of the policy.
const REPOSITORIES_MAX: usize = 16;

/// The annotation cannot be parsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the annotation {ANNOTATION} lists up to {REPOSITORIES_MAX} repositories with rights among pull, create, update, \
     delete and deploy, such as `a/b:update,delete a/c:create`"
)]
pub struct InvalidRequirement;

/// Rights that are needed in one repository.
pub type Requirement = (RepositoryName, Vec<Action>);

/// The rights that storing `manifest` under `tags` requires, besides those for the push itself.
pub fn required(
    repository: &RepositoryName,
    tags: &[Tag],
    manifest: &Manifest,
) -> Result<Vec<Requirement>, InvalidRequirement> {
    let declared = manifest.annotations().get(ANNOTATION).map(|text| text.split_whitespace());
    let mut all = declared.into_iter().flatten().map(requirement).collect::<Result<Vec<_>, _>>()?;
    if all.len() > REPOSITORIES_MAX {
        return Err(InvalidRequirement);
    }
    all.extend(beskar::required_by_yum(repository, tags, manifest).into_iter().flatten());
    Ok(all)
}

/// The repositories in which storing `manifest` requires the right to deploy.
pub fn deployed(manifest: &Manifest) -> impl Iterator<Item = RepositoryName> {
    let declared =
        manifest.annotations().get(ANNOTATION).into_iter().flat_map(|text| text.split_whitespace());
    let deploying = declared
        .filter_map(|text| text.split_once(':'))
        .filter(|(_, words)| words.split(',').any(|word| word == DEPLOY));
    deploying.filter_map(|(repository, _)| repository.parse().ok())
}

fn requirement(text: &str) -> Result<Requirement, InvalidRequirement> {
    let (repository, words) = text.split_once(':').ok_or(InvalidRequirement)?;
    let words: Vec<&str> = words.split(',').filter(|word| *word != DEPLOY).collect();
    let known = [Action::Pull, Action::Create, Action::Update, Action::Delete];
    let actions: Vec<_> = known.into_iter().filter(|action| words.contains(&action.word())).collect();
    let repository = repository.parse().ok().filter(|_| actions.len() == words.len());
    Ok((repository.ok_or(InvalidRequirement)?, actions))
}

#[cfg(test)]
mod tests;
