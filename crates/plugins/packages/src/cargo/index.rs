//! Renders and changes the lines of the index, which are the facts of the files. Pure.

use std::collections::BTreeSet;

use gossamer_format::{Changes, Error, Facts, File, Result};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use time::format_description::well_known::Rfc3339;

use super::names::{Name, without_build};

/// The only edit.
#[derive(Serialize, Deserialize)]
pub(super) struct Yank {
    pub(super) name: String,
    pub(super) version: String,
    pub(super) yanked: bool,
}

impl Yank {
    pub(super) fn apply(&self, files: &[File]) -> Result<Changes> {
        let Self { name, version, yanked } = self;
        let file =
            files.iter().find(|file| file.version == *version || without_build(&file.version) == version);
        let missing = || Error::new(404, format!("{name} {version} is not published in this repository"));
        let mut file = file.ok_or_else(missing)?.clone();
        let mut line: Map<String, Value> = file.facts.parse()?;
        let mut changes = Changes::default();
        if line.insert("yanked".into(), Value::Bool(*yanked)) != Some(Value::Bool(*yanked)) {
            file.facts = Facts::new(&line)?;
            changes.put.push(file);
        }
        Ok(changes)
    }
}

/// An upstream's line, which then only a lock file leads to.
pub(super) fn yanked(file: &File) -> Result<File> {
    let mut line: Map<String, Value> = file.facts.parse()?;
    line.insert("yanked".into(), true.into());
    let mut file = file.clone();
    file.facts = Facts::new(&line)?;
    Ok(file)
}

/// The index file `name`. That of `a_b` does not list `a-b`: cargo asks for each spelling itself.
pub(super) fn lines(name: &str, files: &[File]) -> Result<String> {
    let is_own = |file: &&File| file.url.is_none();
    let files = files.iter().filter(|file| Name::of(file).as_str().eq_ignore_ascii_case(name));
    // A file of another name can come only through `/v2`, and must not stand in for a published version.
    let files = files.filter(|file| file.name == Name::of(file).file(&file.version));
    let own: BTreeSet<_> = files.clone().filter(is_own).map(|file| without_build(&file.version)).collect();
    let mut text = String::new();
    for file in files {
        if is_own(&file) {
            text.extend([own_line(file)?.as_str(), "\n"]);
        } else if !own.contains(without_build(&file.version)) {
            text.extend([file.facts.as_str(), "\n"]);
        }
    }
    if text.is_empty() { Err(Error::not_found(format!("the crate {name:?}"))) } else { Ok(text) }
}

/// Adds what the host has found out.
fn own_line(file: &File) -> Result<String> {
    let mut line: Map<String, Value> = file.facts.parse()?;
    line.insert("vers".into(), file.version.as_str().into());
    line.insert("cksum".into(), file.checksum("sha256").into());
    // cargo skips a line whose time has a fraction or an offset.
    let time = file.published.and_then(|time| time.to_utc().truncate_to_second().format(&Rfc3339).ok());
    line.extend(time.map(|time| ("pubtime".to_owned(), time.into())));
    Ok(serde_json::to_string(&line)?)
}
