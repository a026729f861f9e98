//! Supplies the parts that the stored announcements of 0.2.0 and earlier do not declare, until their plugins announce anew.

use std::sync::{Arc, LazyLock};

use gossamer_policy::parts::Parts;
use gossamer_wire::Announcement;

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

pub(super) fn parts_by_claim(announcement: &Announcement) -> Option<Arc<Parts>> {
    let mut claimed = announcement.media_types.iter();
    claimed.find_map(|media_type| of_released(announcement.plugin.as_str(), media_type.as_str()))
}

/// For a core without a disk, to which the catalog's migration has left only the plugin's name. Also returns whether the
/// plugin's repositories are flat.
pub(super) fn parts_by_name(plugin: &str) -> Option<(Arc<Parts>, bool)> {
    match plugin {
        "npm" | "maven" | "apt" | "cargo" | "go" => Some((OF_FORMATS.clone()?, true)),
        "pypi" => Some((OF_PYPI.clone()?, false)),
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
    use gossamer_policy::parts::Part;

    use super::super::Snapshot;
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
