//! What a POM says of its version, without what its parent adds.

use std::fs;

use gossamer_format::{About, Result, xml};

/// Each searches the properties.
const LOOKED_UP_MAX: usize = 2001;

pub(super) fn read(body: &mut fs::File) -> Result<About> {
    let pom = xml::parse(&xml::decode(body)?, "project")?;
    let licenses: Vec<_> = pom.children("licenses").iter().map(|license| license.text("name")).collect();
    let mut about = About {
        description: pom.text("description").to_owned(),
        license: licenses.join(", "),
        ..About::default()
    };
    for (title, path) in [("Homepage", "url"), ("Source", "scm/url"), ("Issues", "issueManagement/url")] {
        about.link(title, pom.text(path));
    }
    for dependency in pom.children("dependencies").iter().take(LOOKED_UP_MAX) {
        let kind = match dependency.text("scope") {
            "test" => "For tests",
            "provided" => "Provided by the platform",
            _ => "Dependencies",
        };
        let [group, artifact, version] =
            ["groupId", "artifactId", "version"].map(|name| resolved(&pom, dependency.text(name)));
        about.depend(kind, &format!("{group}:{artifact} {version}"));
    }
    let [group, artifact, version] =
        ["parent/groupId", "parent/artifactId", "parent/version"].map(|path| pom.text(path));
    if !artifact.is_empty() {
        about.depend("Parent", &format!("{group}:{artifact} {version}"));
    }
    Ok(about)
}

/// The value of a property that this POM defines.
fn resolved<'a>(pom: &'a xml::Element, text: &'a str) -> &'a str {
    let Some(name) = text.strip_prefix("${").and_then(|rest| rest.strip_suffix('}')) else { return text };
    let path = name
        .strip_prefix("project.")
        .map_or_else(|| format!("properties/{name}"), |rest| rest.replace('.', "/"));
    Some(pom.text(&path)).filter(|value| (1..=256).contains(&value.len())).unwrap_or(text)
}
