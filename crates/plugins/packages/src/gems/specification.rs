//! Reads a gem: a tar archive with its specification as `metadata.gz`, and its files as `data.tar.gz`.

use std::collections::BTreeMap;
use std::fs;

use gossamer_format::multipart::Part;
use gossamer_format::{About, Error, Facts, File, Kind, Result, archive, yaml};
use serde::Deserialize;
use serde_json::value::RawValue;

use super::names::{ANY_PLATFORM, FullName, is_name};
use super::release::Release;
use super::version::is_version;

const DATA: &str = "data.tar.gz";
const TAR_BLOCK_BYTES: u64 = 512;
/// Nearly all of it is the list of files.
const YAML_BYTES_MAX: usize = 8 << 20;
const AUTHORS_MAX: usize = 10;
const OPERATORS: [&str; 7] = ["=", "!=", ">", "<", ">=", "<=", "~>"];
const LINKS: [(&str, &str); 4] = [
    ("Source", "source_code_uri"),
    ("Documentation", "documentation_uri"),
    ("Changelog", "changelog_uri"),
    ("Issues", "bug_tracker_uri"),
];

#[derive(Deserialize)]
pub(super) struct Specification {
    name: String,
    version: Version,
    platform: Option<String>,
    dependencies: Option<Vec<Dependency>>,
    required_ruby_version: Option<Requirement>,
    required_rubygems_version: Option<Requirement>,
    summary: Shown,
    authors: Shown,
    homepage: Shown,
    licenses: Shown,
    metadata: Shown,
}

/// What only people read. Old gems have values of any type there.
type Shown = Option<Box<RawValue>>;

#[derive(Deserialize)]
struct Version {
    version: String,
}

#[derive(Deserialize)]
struct Requirement {
    /// Each with its operator.
    requirements: Vec<(String, Version)>,
}

#[derive(Deserialize)]
struct Dependency {
    name: String,
    r#type: Option<String>,
    requirement: Option<Requirement>,
    /// Its name before 2010.
    version_requirements: Option<Requirement>,
}

impl Specification {
    /// Reads a whole gem.
    pub(super) fn unpack(part: &Part, body: &fs::File) -> Result<Self> {
        let is_tar = part.beginning(body, TAR_BLOCK_BYTES)?.get(257..262) == Some(b"ustar");
        if !is_tar || !part.length.is_multiple_of(TAR_BLOCK_BYTES) {
            return Err(Error::invalid("this is cut off, or no gem as `gem build` makes it"));
        }
        let not_once = || Error::invalid(format!("a gem has metadata.gz and {DATA}, each once"));
        let mut specification = None;
        let mut has_data = false;
        archive::tar(&mut part.open(body)?, part.length, &mut |mut member| {
            match member.path {
                "metadata.gz" | "metadata" if specification.is_none() => {
                    specification = Some(Self::parse(&member.decompressed()?)?)
                }
                DATA if !has_data => {
                    has_data = true;
                    archive::decompress(member.content, member.size, &mut |_| Ok(()))?; // for its checksum
                }
                "metadata.gz" | "metadata" | DATA => return Err(not_once()),
                _ => {}
            }
            Ok(())
        })?;
        specification.filter(|_| has_data).ok_or_else(not_once)
    }

    fn parse(text: &[u8]) -> Result<Self> {
        if text.len() > YAML_BYTES_MAX {
            return Err(Error::invalid("the gem's specification has more than 8 MiB"));
        }
        let parsed = serde_json::from_slice(&yaml::to_json(text)?);
        parsed.map_err(|error| Error::invalid(format!("the gem's specification is invalid: {error}")))
    }

    pub(super) fn file(&self) -> Result<File> {
        let platform =
            self.platform.as_deref().filter(|platform| !platform.is_empty()).unwrap_or(ANY_PLATFORM);
        let gem = FullName { name: &self.name, version: &self.version.version, platform };
        if !gem.is_valid() {
            return Err(Error::invalid(format!(
                "the name, version or platform of {:?} is invalid or ambiguous",
                gem.to_string()
            )));
        }
        let mut file = gem.file();
        file.kind = Kind::Once;
        file.description = shown(&self.summary);
        file.facts = Facts::new(&self.release()?)?;
        Ok(file)
    }

    fn release(&self) -> Result<Release> {
        let mut release =
            Release { authors: shown(&self.authors), homepage: shown(&self.homepage), ..Release::default() };
        release.authors.truncate(AUTHORS_MAX);
        for dependency in
            self.dependencies.iter().flatten().filter(|dependency| !dependency.is_for_development())
        {
            if !is_name(&dependency.name) {
                return Err(Error::invalid(format!(
                    "the dependency {:?} is no name of a gem",
                    dependency.name
                )));
            }
            let requirement = dependency.requirement()?;
            let entry = release.dependencies.entry(dependency.name.clone());
            entry.and_modify(|earlier| earlier.extend(["&", &requirement])).or_insert(requirement);
        }
        for (name, required) in
            [("ruby", &self.required_ruby_version), ("rubygems", &self.required_rubygems_version)]
        {
            release.requires.insert(name.into(), Requirement::text(required.as_ref())?);
        }
        release.requires.retain(|_, requirement| requirement != ">= 0");
        Ok(release)
    }

    pub(super) fn about(&self, gem: &fs::File) -> Result<About> {
        let licenses: Vec<String> = shown(&self.licenses);
        let mut about =
            About { description: shown(&self.summary), license: licenses.join(", "), ..About::default() };
        let metadata: BTreeMap<String, String> = shown(&self.metadata);
        about.link("Homepage", &shown::<String>(&self.homepage));
        for (title, key) in LINKS {
            about.link(title, metadata.get(key).map_or("", String::as_str));
        }
        for dependency in self.dependencies.iter().flatten() {
            let kind = if dependency.is_for_development() { "For development" } else { "Dependencies" };
            about.depend(
                kind,
                &format!("{} {}", dependency.name, dependency.requirement()?.replace('&', ", ")),
            );
        }
        let whole = Part::whole(gem)?;
        archive::tar(&mut whole.open(gem)?, whole.length, &mut |member| match member.path {
            DATA => archive::tar(member.content, member.size, &mut |file| {
                about.consider_readme(file.path, file.content)
            }),
            _ => Ok(()),
        })?;
        Ok(about)
    }
}

impl Dependency {
    fn is_for_development(&self) -> bool {
        self.r#type.as_deref() == Some(":development")
    }

    fn requirement(&self) -> Result<String> {
        Requirement::text(self.requirement.as_ref().or(self.version_requirements.as_ref()))
    }
}

impl Requirement {
    /// It becomes part of a line of the index, so it is checked.
    fn text(requirement: Option<&Self>) -> Result<String> {
        let mut conditions = Vec::new();
        for (operator, Version { version }) in
            requirement.iter().flat_map(|requirement| &requirement.requirements)
        {
            let condition = format!("{operator} {version}");
            if !OPERATORS.contains(&operator.as_str()) || !is_version(version) {
                return Err(Error::invalid(format!("the gem has the invalid requirement {condition:?}")));
            }
            conditions.push(condition);
        }
        Ok(if conditions.is_empty() { ">= 0".into() } else { conditions.join("&") })
    }
}

/// Empty if it has another type.
fn shown<T: Default + serde::de::DeserializeOwned>(value: &Shown) -> T {
    value.as_ref().and_then(|value| serde_json::from_str(value.get()).ok()).unwrap_or_default()
}
