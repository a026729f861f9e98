//! Compares whole versions, so that the restore of a repository never joins the files of two builds.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_oci::RepositoryName;
use gossamer_server::api::{ArtifactsQuery, calls};
use gossamer_server::backup::{Snapshot, SnapshotEntry, VersionFile};

use crate::api::{Answer, Api, if_found};

/// The digests of the files of one version, by their tags.
type Build = BTreeMap<String, String>;

/// How the registry's build of a version differs from that of the restore point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Difference {
    /// Some files have other content. Replacing them brings the old build back.
    Replaced,
    /// It also has files that the old build lacks. They would stay, since a restore deletes nothing.
    Foreign,
    /// One of its names was released with other content, and keeps that until it is forgotten.
    Released,
}

/// A version that the registry has in another build.
pub(super) struct OtherBuild {
    /// Such as `demo@1.0`.
    pub(super) release: String,
    pub(super) difference: Difference,
    /// The tags of the old build's files.
    pub(super) tags: BTreeSet<String>,
}

/// `entries` are what the restore point has in `part`.
pub(super) async fn other_builds(
    api: &Api,
    snapshot: &Snapshot,
    part: &RepositoryName,
    entries: &[&SnapshotEntry],
) -> anyhow::Result<Vec<OtherBuild>> {
    let present = present_builds(api, part).await?;
    let released = released_names(api, part).await?;
    if present.is_empty() && released.is_empty() {
        return Ok(Vec::new());
    }
    let mut saved = BTreeMap::<String, Build>::new();
    for entry in entries {
        // A manifest that is damaged fails when it is pushed.
        if let Some(tag) = &entry.tag
            && let Ok(Some(stored)) = snapshot.manifest(&entry.repository, entry.digest)
            && let Some(file) = VersionFile::of(part, &stored)
        {
            saved.entry(file.release).or_default().insert(tag.clone(), file.content.to_string());
        }
    }
    let others = saved.into_iter().filter_map(|(release, old)| {
        let is_taken = old.iter().any(|(tag, content)| released.get(tag).is_some_and(|only| only != content));
        let difference =
            if is_taken { Difference::Released } else { difference(&old, present.get(&release)?)? };
        Some(OtherBuild { release, difference, tags: old.into_keys().collect() })
    });
    Ok(others.collect())
}

/// Unlike a pull of their manifests, this list counts as no download, and no guard refuses it.
async fn present_builds(api: &Api, part: &RepositoryName) -> anyhow::Result<BTreeMap<String, Build>> {
    let mut builds = BTreeMap::<String, Build>::new();
    let mut query = ArtifactsQuery::default();
    loop {
        let answer = api.ask_with(calls::BROWSE_TAGS.of(part.as_str()), &query).await;
        let Some(Answer { typed: page, .. }) = if_found(answer)? else { return Ok(builds) };
        for artifact in page.artifacts {
            if let Some((release, content)) = artifact.release.zip(artifact.content) {
                builds.entry(release).or_default().insert(artifact.tag, content);
            }
        }
        if page.next.is_none() {
            return Ok(builds);
        }
        query.after = page.next;
    }
}

/// The only content that each of these tags may have, also where the file is gone.
async fn released_names(api: &Api, part: &RepositoryName) -> anyhow::Result<Build> {
    let mut names = Build::new();
    let mut query = ArtifactsQuery::default();
    loop {
        let answer = api.ask_with(calls::RELEASED_NAMES.of(part.as_str()), &query).await;
        let Some(Answer { typed: page, .. }) = if_found(answer)? else { return Ok(names) };
        names.extend(page.digests);
        if page.next.is_none() {
            return Ok(names);
        }
        query.after = page.next;
    }
}

/// `None` if one build has all that the other has: the version has only gained files, or only lost some.
fn difference(old: &Build, present: &Build) -> Option<Difference> {
    let is_within =
        |some: &Build, all: &Build| some.iter().all(|(tag, content)| all.get(tag) == Some(content));
    if is_within(old, present) || is_within(present, old) {
        None
    } else if present.keys().all(|tag| old.contains_key(tag)) {
        Some(Difference::Replaced)
    } else {
        Some(Difference::Foreign)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn build(files: &str) -> Build {
        let files = files.split(' ').filter_map(|file| file.split_once('='));
        files.map(|(tag, content)| (tag.to_owned(), content.to_owned())).collect()
    }

    #[test]
    fn a_version_is_the_same_build_while_it_has_only_gained_or_only_lost_files() {
        for (present, expected) in [
            ("pom=1 jar=1", None),
            ("pom=1", None),
            ("pom=1 jar=1 sources=1", None),
            ("jar=2", Some(Difference::Replaced)),
            ("pom=1 jar=2", Some(Difference::Replaced)),
            ("war=1", Some(Difference::Foreign)),
            ("pom=1 war=1", Some(Difference::Foreign)),
            ("pom=1 jar=2 sources=1", Some(Difference::Foreign)),
        ] {
            assert_eq!(difference(&build("pom=1 jar=1"), &build(present)), expected, "{present}");
        }
    }
}
