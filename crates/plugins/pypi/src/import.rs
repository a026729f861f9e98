//! What `gossamer import` needs to read another index. Pure.

use std::collections::BTreeMap;

use time::OffsetDateTime;
use url::Url;

use crate::filename::FileName;
use crate::page::Entry;
use crate::upstream::foreign;
pub use crate::upstream::foreign::targets;

/// A file on the page of a project.
#[derive(Clone, Debug)]
pub struct Listed {
    pub name: String,
    pub url: String,
    pub hashes: BTreeMap<String, String>,
    pub published: Option<OffsetDateTime>,
    /// With the reason, which may be empty.
    pub yanked: Option<String>,
}

/// Reads the page of a project as that of an upstream, and routes the name of a distribution.
pub fn format() -> &'static dyn gossamer_format::Format {
    &crate::upstream::format::Simple
}

pub fn files(page: &[u8], url: &Url, project: &str) -> Result<Vec<Listed>, String> {
    let project = project.parse().map_err(|error| format!("{project:?}: {error}"))?;
    let page = foreign::parse(page, url, &project).map_err(|error| error.to_string())?;
    let listed = |entry: &Entry| Listed {
        name: entry.filename.clone(),
        url: entry.url.clone(),
        hashes: entry.hashes.clone().into(),
        published: entry.published(),
        yanked: entry.yanked.reason(),
    };
    Ok(page.files().iter().map(listed).collect())
}

/// The project and the version of a distribution.
pub fn identify(name: &str) -> Result<(String, String), String> {
    let file = name.parse::<FileName>().map_err(|error| error.to_string())?;
    Ok((file.project.to_string(), file.version.to_string()))
}
