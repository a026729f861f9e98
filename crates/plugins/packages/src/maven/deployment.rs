//! Tells whole deployments from those that are under way or have failed. Clients upload one file at a time. Pure.

use std::collections::BTreeMap;

use gossamer_format::File;
use serde::Deserialize;

use super::layout::Artifact;

/// The facts of a POM.
#[derive(Deserialize)]
struct Pom {
    main_file: String,
}

/// The published versions and builds that no client could use, with what each lacks.
pub(super) fn incomplete(files: &[File]) -> BTreeMap<String, String> {
    let mut versions = BTreeMap::<_, Vec<_>>::new();
    // The entries of an upstream's metadata have no size.
    for file in files.iter().filter(|file| file.size.is_some()) {
        if let Ok(artifact) = Artifact::parse(&file.name) {
            versions.entry(&file.version).or_default().push((artifact, file));
        }
    }
    versions.into_iter().filter_map(|(version, files)| Some((version.clone(), lacking(&files)?))).collect()
}

fn lacking(files: &[(Artifact<'_>, &File)]) -> Option<String> {
    let Some((_, pom)) = files.iter().find(|(it, _)| (it.classifier, it.extension) == ("", "pom")) else {
        return Some("its POM".to_owned());
    };
    let Pom { main_file } = pom.facts.parse().ok()?;
    let is_whole = files.iter().any(|(artifact, file)| file.name == main_file || can_be_main(artifact));
    main_file.rsplit('/').next().filter(|_| !is_whole).map(str::to_owned)
}

/// Some libraries have only files for single platforms, whatever packaging their POM states.
fn can_be_main(Artifact { classifier, extension, .. }: &Artifact<'_>) -> bool {
    let last = extension.rsplit('.').next().unwrap_or_default();
    !["sources", "javadoc", "tests"].contains(classifier)
        && !["pom", "module", "asc", "json", "xml"].contains(&last)
}
