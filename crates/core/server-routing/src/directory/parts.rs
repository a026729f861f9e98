//! Leads from an OCI repository to the repository of a plugin whose part it is, and to what the plugin says of it.

use gossamer_events::{ContentKind, Event, Origin, Summary, owner_key, repository_name};
use gossamer_oci::RepositoryName;
use gossamer_policy::Shows;
use gossamer_policy::parts::Part;

use super::snapshot::Active;
use super::{Snapshot, migrations};

impl Snapshot {
    /// None unless `stored` is a part of a repository, and its plugin declares what its parts are.
    pub fn part(&self, stored: &RepositoryName) -> Option<Part> {
        let (repository, name) = split(stored)?;
        let plugin = stored.plugin()?;
        let (declared, is_flat) = match self.declaring(stored) {
            Some(Active { announcement, policy, .. }) => {
                let declared = policy.parts().or_else(|| migrations::parts_by_claim(announcement))?;
                (declared, policy.has_flat_repositories())
            }
            None if self.plugins().contains_key(&plugin) => migrations::parts_by_name(plugin.as_str())?,
            None => return None,
        };
        let part = Part {
            declared,
            repository: repository.parse().ok()?,
            name: name.to_owned(),
            is_ambiguous: !is_flat,
        };
        part.is_covered().then_some(part)
    }

    /// Whether its plugin presents `stored` as a part of a repository, and a nested repository can have that name too.
    pub fn presents_ambiguous_part(&self, stored: &RepositoryName) -> bool {
        let (Some((_, name)), Some(Active { policy, .. })) = (split(stored), self.declaring(stored)) else {
            return false;
        };
        policy.presentation().is_some_and(|it| it.names_part(name)) && !policy.has_flat_repositories()
    }

    /// What the event means to users, by what the plugin of its repository declares and presents.
    pub fn summary(&self, event: &Event) -> Summary {
        let stored = &event.repository;
        let mut summary = Summary::of(event);
        self.repository_name(stored).clone_into(&mut summary.repository);
        if summary.kind == ContentKind::Attached {
            return summary;
        }
        if summary.kind == ContentKind::Published {
            summary.kind = self.kind_of_part(stored);
        }
        // A part with files may also have its plugin's records, such as the page of a Python project. What a user
        // pushes there stays published, so that no scanner misses it.
        let has_no_file = summary.file.is_none() && !event.payload.is_empty();
        let is_by_plugin = matches!(event.origin, Origin::Plugin { .. });
        if has_no_file && is_by_plugin && self.part(stored).is_some_and(|part| part.is_immutable()) {
            summary.kind = ContentKind::Derived;
        }
        let presentation = self.declaring(stored).and_then(|active| active.policy.presentation());
        let (Some(presentation), Some((_, part)), Some(file)) = (presentation, split(stored), &summary.file)
        else {
            return summary;
        };
        if !presentation.shows_name(file) {
            summary.kind = ContentKind::Derived;
        } else if summary.package.is_none() {
            (summary.package, summary.version) = presentation.package_of(part, file).unzip();
        }
        summary
    }

    /// The repository that `stored` is a part of, as users name it.
    pub(super) fn repository_name<'a>(&self, stored: &'a RepositoryName) -> &'a str {
        let placed = stored.plugin().map(|plugin| self.placement_key(&plugin, owner_key(stored)));
        placed.and_then(|key| key.strip_prefix("artifacts/")).unwrap_or_else(|| repository_name(stored))
    }

    /// What `stored` holds.
    pub fn kind_of_part(&self, stored: &RepositoryName) -> ContentKind {
        let part = self.part(stored);
        let is_settings = |part: &Part| part.is_declared() && !part.is_immutable();
        if self.is_hidden(stored) || part.as_ref().is_some_and(|part| part.is_index() || is_settings(part)) {
            ContentKind::Derived
        } else if part.is_some_and(|part| part.is_fetched()) {
            ContentKind::Fetched
        } else {
            ContentKind::Published
        }
    }

    /// Whether `stored` is a part that its plugin does not present as content.
    fn is_hidden(&self, stored: &RepositoryName) -> bool {
        let Some((_, name)) = split(stored) else { return false };
        let presentation = self.declaring(stored).and_then(|active| active.policy.presentation());
        presentation.is_some_and(|it| it.shows != Shows::Nothing && !it.shows_part(name))
    }

    /// A plugin that a conflict keeps from being routed has still stored its parts.
    fn declaring(&self, stored: &RepositoryName) -> Option<&Active> {
        let plugin = self.plugins().get(&stored.plugin()?)?;
        plugin.active.as_ref().or_else(|| plugin.versions.values().next_back())
    }
}

/// The repository and the name of the part.
fn split(stored: &RepositoryName) -> Option<(&str, &str)> {
    let repository = owner_key(stored);
    let name = stored.as_str().strip_prefix(repository)?.strip_prefix('/')?;
    Some((repository, name))
}
