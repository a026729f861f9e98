//! What cores read of the record of a group, which is a repository that includes others. Its format does the rest.

use std::collections::BTreeMap;

use gossamer_oci::files::supplied;
use gossamer_oci::{Digest, RepositoryName};
use gossamer_registry::records::Records;
use gossamer_settings::MEMBERS_MAX;
use gossamer_settings::{Sections, Selection, Setting, Settings};

/// Empty for settings that cannot be read, which their format does not use either.
#[derive(Clone, Copy, Debug)]
pub struct Grouping<'a>(Option<&'a Settings>);

impl<'a> Grouping<'a> {
    pub fn of(records: &'a dyn Records, repository: &RepositoryName) -> Self {
        Self(records.sections(repository.as_str()).and_then(Sections::packages))
    }

    pub fn of_setting(setting: &'a Setting) -> Self {
        Self(setting.packages().ok())
    }

    fn includes(self) -> &'a [Selection] {
        self.0.map_or(&[], |settings| &settings.includes)
    }

    pub(crate) fn is_group(self) -> bool {
        !self.includes().is_empty()
    }

    /// Without those of nested groups.
    pub fn members(self) -> Vec<RepositoryName> {
        self.includes().iter().filter_map(|inclusion| long_name(&inclusion.repository)).collect()
    }

    /// The same, each with the patterns of the names for which it counts. None stands for all.
    pub fn inclusions(self) -> Vec<(RepositoryName, Vec<String>)> {
        self.includes().iter().filter_map(|it| Some((long_name(&it.repository)?, it.names.clone()))).collect()
    }

    pub(crate) fn upload_to(self) -> Option<RepositoryName> {
        long_name(&self.0?.upload_to.as_ref()?.repository).filter(|member| self.members().contains(member))
    }
}

/// A group with all that it includes, also through other groups.
pub(crate) struct Members {
    pub(crate) names: Vec<RepositoryName>,
    /// The [`supplied::state`] of their settings.
    pub(crate) settings: Digest,
}

impl Members {
    /// None if the group has too many members, or one of another format.
    pub(crate) fn of(records: &dyn Records, group: &RepositoryName) -> Option<Self> {
        let mut revisions = BTreeMap::new();
        let mut unread = vec![group.clone()];
        while let Some(repository) = unread.pop() {
            if revisions.contains_key(&repository) {
                continue;
            }
            if revisions.len() == MEMBERS_MAX || repository.plugin() != group.plugin() {
                return None;
            }
            unread.extend(Grouping::of(records, &repository).members());
            let content =
                records.sections(repository.as_str()).and_then(|sections| sections.content.as_ref());
            revisions.insert(repository, content.map(|section| section.revision));
        }
        let settings =
            supplied::state(revisions.iter().map(|(name, revision)| (name.as_str(), revision.as_slice())));
        Some(Self { names: revisions.into_keys().collect(), settings })
    }
}

fn long_name(short: &str) -> Option<RepositoryName> {
    format!("artifacts/{short}").parse().ok()
}
