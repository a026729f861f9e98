//! The facts of a published gem, and the yank that changes them.

use std::collections::BTreeMap;
use std::fs;

use gossamer_format::multipart::Part;
use gossamer_format::{Changes, Document, Error, Facts, File, Request, Result, Upload};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::names::{ANY_PLATFORM, FullName};

const FORM_BYTES_MAX: u64 = 4096;

/// A requirement is as the compact index has it: `>= 1.2&< 2`.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Release {
    /// Those for running it, by name.
    pub(super) dependencies: BTreeMap<String, String>,
    /// Of `ruby` and `rubygems`.
    pub(super) requires: BTreeMap<String, String>,
    pub(super) authors: Vec<String>,
    pub(super) homepage: String,
    pub(super) yanked: bool,
}

/// The only edit.
#[derive(Serialize, Deserialize)]
pub(super) struct Yank {
    file: String,
    undo: bool,
}

impl Release {
    pub(super) fn of(file: &File) -> Self {
        file.facts.parse().unwrap_or_default()
    }
}

pub(super) fn with_yank(mut file: File, yanked: bool) -> Result<File> {
    file.facts = Facts::new(&Release { yanked, ..Release::of(&file) })?;
    Ok(file)
}

impl Yank {
    pub(super) fn read(request: &Request, body: &fs::File) -> Result<Upload> {
        let form = Part::whole(body)?.beginning(body, FORM_BYTES_MAX)?;
        let mut fields = request.query.clone();
        fields.extend(url::form_urlencoded::parse(&form).into_owned());
        let field = |key: &str| fields.get(key).map(String::as_str).filter(|value| !value.is_empty());
        let gem = FullName {
            name: field("gem_name").unwrap_or_default(),
            version: field("version").unwrap_or_default(),
            platform: field("platform").unwrap_or(ANY_PLATFORM),
        };
        if !gem.is_valid() {
            return Err(Error::invalid(
                "the form needs a valid gem_name and version, and may have a platform",
            ));
        }
        let yank = Self { file: gem.file().name, undo: request.method == "PUT" };
        let reply = if yank.undo { format!("Listed {gem} again") } else { format!("Yanked {gem}") };
        Ok(Upload::edit(gem.name, json!(yank)).reply(200, Document::text(reply)))
    }

    pub(super) fn apply(&self, files: &[File]) -> Result<Changes> {
        let file = files.iter().find(|file| file.name == self.file);
        let file = file
            .ok_or_else(|| Error::new(404, format!("{} is not published in this repository", self.file)))?;
        let mut changes = Changes::default();
        changes.put.push(with_yank(file.clone(), !self.undo)?);
        Ok(changes)
    }
}
