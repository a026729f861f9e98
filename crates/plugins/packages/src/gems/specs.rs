//! Renders the index in Marshal from the compact one. `gem search` reads its lists, and `gem install` its specifications. Pure.

use std::collections::HashSet;
use std::io::Write as _;

use flate2::Compression;
use flate2::write::{GzEncoder, ZlibEncoder};
use gossamer_format::{Document, Error, File, Result};
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

use super::compact::{self, InfoLine};
use super::marshal::Marshal;
use super::names::FullName;
use super::release::Release;
use super::version::{self, is_pre_release, is_version};

const BINARY: &str = "application/octet-stream";

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(super) enum Selection {
    Releases,
    PreReleases,
    /// The highest release for each platform.
    Latest,
}

/// An array of name, version and platform for each.
pub(super) fn list(files: &[File], selection: Selection) -> Result<Document> {
    // The length comes first, and the public server's millions of releases are too many to keep.
    let mut length = 0;
    selection.visit(files, |_| length += 1);
    let mut list = Marshal::new();
    list.array(length);
    selection.visit(files, |gem| {
        list.array(3).text(gem.name);
        write_version(&mut list, gem.version);
        list.text(gem.platform);
    });
    let mut packed = GzEncoder::new(Vec::new(), Compression::new(3));
    packed.write_all(list.bytes())?;
    Ok(Document::new(BINARY, packed.finish()?))
}

impl Selection {
    fn visit(self, files: &[File], mut visit: impl FnMut(FullName<'_>)) {
        for (name, files) in compact::by_gem(files) {
            let releases = compact::releases(files);
            let mut gems: Vec<_> = releases.iter().map(|release| FullName::new(name, release)).collect();
            gems.retain(|gem| {
                is_version(gem.version) && is_pre_release(gem.version) == (self == Self::PreReleases)
            });
            gems.sort_by_cached_key(|gem| std::cmp::Reverse(version::rank(gem.version)));
            let mut platforms = HashSet::new();
            gems.retain(|gem| self != Self::Latest || platforms.insert(gem.platform));
            gems.into_iter().rev().for_each(&mut visit);
        }
    }
}

/// What a client needs to choose a gem. It takes the rest from the gem itself.
pub(super) fn specification(files: &[File], name: &str) -> Result<Document> {
    let file = files.iter().find(|file| file.name == name);
    let (file, line) = file.zip(file.and_then(compact::info_line)).ok_or_else(|| Error::not_found(name))?;
    let fields = fields(file, &InfoLine::parse(&line));
    let mut packed = ZlibEncoder::new(Vec::new(), Compression::default());
    packed.write_all(Marshal::new().loaded_from_bytes("Gem::Specification", fields.bytes()).bytes())?;
    Ok(Document::new(BINARY, packed.finish()?))
}

/// In the order of the specification's version 4.
fn fields(file: &File, line: &InfoLine<'_>) -> Marshal {
    let gem = FullName::of(file);
    let Release { authors, homepage, .. } = Release::of(file);
    let mut fields = Marshal::new();
    fields.array(19);
    fields.text("2.0.0"); // the RubyGems that has built it
    fields.integer(4);
    fields.text(gem.name);
    write_version(&mut fields, gem.version);
    fields.text(&file.published.unwrap_or(OffsetDateTime::UNIX_EPOCH).date().to_string());
    fields.text(&file.description);
    write_requirement(&mut fields, line.attribute("ruby").unwrap_or_default());
    write_requirement(&mut fields, line.attribute("rubygems").unwrap_or_default());
    fields.text(gem.platform);
    fields.array(line.dependencies().count());
    for (name, requirement) in line.dependencies() {
        write_dependency(&mut fields, name, requirement);
    }
    fields.nil(); // its project at RubyForge
    fields.nil(); // e-mail
    fields.array(authors.len());
    for author in &authors {
        fields.text(author);
    }
    fields.nil(); // description
    fields.text(&homepage);
    fields.flag(true); // has RDoc
    fields.text(gem.platform);
    fields.array(0); // licences
    fields.empty_hash(); // metadata
    fields
}

fn write_dependency(to: &mut Marshal, name: &str, requirement: &str) {
    to.object("Gem::Dependency", 4);
    to.symbol("@name").text(name);
    write_requirement(to.symbol("@requirement"), requirement);
    to.symbol("@type").symbol("runtime");
    to.symbol("@prerelease").flag(false);
}

fn write_requirement(to: &mut Marshal, requirement: &str) {
    let requirement = if requirement.is_empty() { ">= 0" } else { requirement };
    to.loaded_from_value("Gem::Requirement").array(1).array(requirement.split('&').count());
    for condition in requirement.split('&').map(str::trim) {
        let (operator, version) = condition.split_at(condition.find(char::is_numeric).unwrap_or(0));
        to.array(2).text(if operator.is_empty() { "=" } else { operator.trim() });
        write_version(to, version);
    }
}

fn write_version(to: &mut Marshal, version: &str) {
    to.loaded_from_value("Gem::Version").array(1).text(version);
}
