//! Leads from an OCI repository to the repository of a plugin whose part it is, and to what the plugin says of it.

use std::sync::{Arc, LazyLock};

use gossamer_events::{ContentKind, Event, Origin, Summary, owner_key, repository_name};
use gossamer_oci::RepositoryName;
use gossamer_policy::parts::{Part, Parts};
use gossamer_policy::{Policy, Shows};
use gossamer_wire::Announcement;

use super::Snapshot;
use super::snapshot::Active;

/// What pypi claims. Every other format claims `application/vnd.gossamer.NAME.file.v1`.
const PYPI_TYPE: &str = "application/vnd.gossamer.pypi.file.v1.config+json";

/// What the formats of 0.2.0 would declare. They store the same parts, but their policies do not say so.
static OF_FORMATS: LazyLock<Option<Arc<Parts>>> = LazyLock::new(|| {
    let written = serde_json::from_str(include_str!("../../../../../policies/format.parts.json")).ok()?;
    Parts::read(&written).ok().map(Arc::new)
});
static OF_PYPI: LazyLock<Option<Arc<Parts>>> = LazyLock::new(|| {
    let data = serde_json::from_str(include_str!("../../../../../policies/pypi.json")).ok()?;
    Parts::of_data(&data).ok()?.map(Arc::new)
});

impl Snapshot {
    /// None unless `stored` is a part of a repository, and its plugin declares what its parts are.
    pub fn part(&self, stored: &RepositoryName) -> Option<Part> {
        let (repository, name) = split(stored)?;
        let plugin = stored.plugin()?;
        let (declared, is_flat) = match self.declaring(stored) {
            Some(Active { announcement, policy, .. }) => {
                (declared(announcement, policy)?, policy.has_flat_repositories())
            }
            // After an upgrade, a core without a disk knows only the plugin's name until it meets an instance.
            None if self.plugins().contains_key(&plugin) => {
                (of_bundled(plugin.as_str())?, plugin.as_str() != "pypi")
            }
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

fn declared(announcement: &Announcement, policy: &Policy) -> Option<Arc<Parts>> {
    policy.parts().or_else(|| {
        let mut claimed = announcement.media_types.iter().map(|media_type| media_type.as_str());
        claimed.find_map(|media_type| of_released(announcement.plugin.as_str(), media_type))
    })
}

fn of_bundled(plugin: &str) -> Option<Arc<Parts>> {
    match plugin {
        "npm" | "maven" | "apt" | "cargo" | "go" => OF_FORMATS.clone(),
        "pypi" => OF_PYPI.clone(),
        _ => None,
    }
}

fn of_released(plugin: &str, claimed: &str) -> Option<Arc<Parts>> {
    let format = claimed.strip_prefix("application/vnd.gossamer.").and_then(|it| it.strip_suffix(".file.v1"));
    if format == Some(plugin) {
        OF_FORMATS.clone()
    } else if plugin == "pypi" && claimed == PYPI_TYPE {
        OF_PYPI.clone()
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use gossamer_oci::files::Naming;

    use super::*;

    fn part(plugin: &str, claimed: &str, name: &str) -> Option<Part> {
        let repository = format!("artifacts/{plugin}/team").parse().unwrap();
        let declared = of_released(plugin, claimed)?;
        Some(Part { repository, name: name.to_owned(), is_ambiguous: false, declared })
    }

    #[test]
    fn a_bundled_format_is_guarded_while_only_its_name_is_known() {
        let expected = ["npm", "pypi", "static"].map(|name| (name.parse().unwrap(), Vec::new()));
        let snapshot = Snapshot::empty().expecting(expected.into());
        let is_ambiguous = |name: &str| Some(snapshot.part(&name.parse().unwrap())?.is_ambiguous);
        assert_eq!(is_ambiguous("artifacts/npm/team/files"), Some(false));
        assert_eq!(is_ambiguous("artifacts/pypi/team/tools"), Some(true));
        for other in
            ["artifacts/npm/team", "artifacts/static/team/files", "artifacts/go/team/files", "npm/team/files"]
        {
            assert_eq!(is_ambiguous(other), None, "{other}");
        }
    }

    #[test]
    fn a_released_format_is_known_by_what_it_claims() {
        let npm = |name| part("npm", "application/vnd.gossamer.npm.file.v1", name).unwrap();
        assert!(npm("files").is_immutable() && !npm("files").is_fetched());
        assert!(npm("upstream").is_fetched() && npm("upstream.index").is_fetched());
        assert!(npm("settings").is_settings(&Naming::Sha256.tag("settings")));
        assert!(!npm("gossamer.retention").is_declared());

        let pypi = |name| part("pypi", PYPI_TYPE, name).unwrap();
        assert!(pypi("tools").is_immutable() && !pypi("upstream").is_fetched());
        assert!(pypi("tools.upstream").is_fetched());
        assert!(pypi("simple.index").is_settings(&"upstream".parse().unwrap()));
        assert!(!pypi("gossamer.snapshot").is_declared());

        assert!(part("notes", "application/vnd.gossamer.npm.file.v1", "files").is_none());
        assert!(part("static", "application/vnd.ciq.static.file.v1.config+json", "files").is_none());
    }
}
