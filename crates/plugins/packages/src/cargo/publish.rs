//! Reads what `cargo publish` sends: metadata and an archive, each after its length.

use std::collections::BTreeMap;
use std::io::{Read, Seek, SeekFrom};

use gossamer_format::{Content, Error, Facts, File, Kind, Result, archive, json};
use semver::{Version, VersionReq};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use toml::de::DeTable;

use super::names::{Name, fits_file_name, without_build};

/// The metadata includes the README.
const METADATA_BYTES_MAX: u64 = 16 << 20;
/// The parser takes some fifty bytes for each byte of `Cargo.toml`, and a kilobyte for each table. The manifests of
/// crates with thousands of features or tests have a few hundred kilobytes.
const MANIFEST_BYTES_MAX: usize = 2 << 20;
const MANIFEST_VALUES_MAX: usize = 100_000;
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

#[derive(Deserialize)]
struct Metadata {
    name: String,
    vers: String,
    deps: Option<Vec<Dependency>>,
    features: Option<BTreeMap<String, Vec<String>>>,
    description: Option<String>,
    links: Option<String>,
    rust_version: Option<String>,
}

/// Read with the keys of the web API, and written with those of the index.
#[derive(Serialize, Deserialize)]
struct Dependency {
    /// Such as `artifact`. They come first, so that they replace none of the others.
    #[serde(flatten)]
    rest: Map<String, Value>,
    name: String,
    #[serde(rename(deserialize = "explicit_name_in_toml"))]
    package: Option<String>,
    #[serde(rename(deserialize = "version_req"))]
    req: String,
    features: Option<Vec<String>>,
    #[serde(default)]
    optional: bool,
    default_features: Option<bool>,
    target: Option<String>,
    kind: Option<String>,
    registry: Option<String>,
}

pub(super) fn read(body: &mut (impl Read + Seek)) -> Result<File> {
    let size = body.seek(SeekFrom::End(0))?;
    body.rewind()?;
    let length = part_length(body, size, "metadata")?;
    if length > METADATA_BYTES_MAX {
        return Err(Error::invalid("the metadata, with the README, has more than 16 MiB"));
    }
    let mut text = Vec::new();
    body.by_ref().take(length).read_to_end(&mut text)?;
    let mut metadata: Metadata = json::parse("the metadata", &text)?;
    let mut file = metadata.file()?;

    let length = part_length(body, size, "archive")?;
    let start = body.stream_position()?;
    if start + length < size {
        return Err(Error::invalid("the upload goes on after the stated length of its archive"));
    }
    metadata.check_archive(body, length)?;
    file.content = Content::Range { start, length };
    Ok(file)
}

fn part_length(body: &mut (impl Read + Seek), size: u64, part: &str) -> Result<u64> {
    let cut_off =
        || Error::invalid(format!("the upload is cut off in its {part}, or is not from cargo publish"));
    let left = size.checked_sub(body.stream_position()? + 4).ok_or_else(cut_off)?;
    let mut length = [0; 4];
    body.read_exact(&mut length)?;
    let length = u64::from(u32::from_le_bytes(length));
    if length > left { Err(cut_off()) } else { Ok(length) }
}

impl Metadata {
    /// The dependencies move into the file.
    fn file(&mut self) -> Result<File> {
        let dependencies = self.deps.take().into_iter().flatten();
        let (name, version) = (Name::parse_new(&self.name)?, &self.vers);
        if !fits_file_name(version) || Version::parse(version).is_err() {
            return Err(Error::invalid(format!(
                "{version:?} is no semantic version of up to 128 characters"
            )));
        }
        let is_release = |text: &&String| text.splitn(3, '.').all(|number| number.parse::<u64>().is_ok());
        if let Some(text) = self.rust_version.iter().find(|text| !is_release(text)) {
            return Err(Error::invalid(format!("the rust-version {text:?} is no version such as 1.85")));
        }
        let dependencies: Vec<_> = dependencies.map(Dependency::for_index).collect::<Result<_>>()?;
        let mut file = File::new(name.file(version), name.package(), version);
        file.kind = Kind::Once;
        file.group = if without_build(version).contains('-') { "pre-release" } else { "" }.into();
        file.description = self.description.as_deref().unwrap_or_default().trim().into();
        file.facts = Facts::new(&json!({
            "name": self.name, "vers": version, "deps": dependencies, "yanked": false, "links": self.links,
            "features": self.features.as_ref().unwrap_or(&BTreeMap::new()), "rust_version": self.rust_version,
        }))?;
        Ok(file)
    }

    /// Refuses what cargo could not unpack, or would find to be another crate.
    fn check_archive(&self, body: &mut dyn Read, length: u64) -> Result<()> {
        let mut magic = [0; 2];
        body.read_exact(&mut magic)?;
        if magic != GZIP_MAGIC {
            return Err(Error::invalid("the archive is not compressed with gzip"));
        }
        let directory = format!("{}-{}/", self.name, self.vers);
        let mut has_manifest = false;
        archive::tar(&mut magic.as_slice().chain(body), length, &mut |mut member| {
            let path = member.path;
            let outside = || Error::invalid(format!("the archive has {path:?}, which is not in {directory}"));
            let inside = path.strip_prefix(&directory).ok_or_else(outside)?;
            if !member.is_file {
                return Err(Error::invalid(format!("{path:?} in the archive is a link or a device")));
            }
            // Each of these would replace the manifest on some file system.
            let segments: Vec<_> =
                inside.split(['/', '\\']).filter(|part| !matches!(*part, "" | ".")).collect();
            if matches!(*segments, [name] if name.eq_ignore_ascii_case("Cargo.toml")) {
                has_manifest |= inside == "Cargo.toml";
                self.check_manifest(&member.bytes()?)?;
            }
            Ok(())
        })?;
        has_manifest.then_some(()).ok_or(Error::invalid(format!("the archive lacks {directory}Cargo.toml")))
    }

    fn check_manifest(&self, content: &[u8]) -> Result<()> {
        let manifest = parse_manifest(content)?;
        let package = manifest.get("package").or(manifest.get("project"));
        let [name, version] = ["name", "version"].map(|key| package?.get_ref().get(key)?.get_ref().as_str());
        let (name, version) = name.zip(version).ok_or(Error::invalid("Cargo.toml lacks name or version"))?;
        if name != self.name || version.trim() != self.vers {
            return Err(Error::invalid(format!(
                "Cargo.toml is that of {name} {version}, not of this upload"
            )));
        }
        Ok(())
    }
}

fn parse_manifest(content: &[u8]) -> Result<DeTable<'_>> {
    // Each value and each table needs one of these signs. Those in strings and comments count, too.
    let values = content.iter().filter(|byte| matches!(byte, b'=' | b',' | b'.' | b'[')).count();
    if content.len() > MANIFEST_BYTES_MAX || values > MANIFEST_VALUES_MAX {
        return Err(Error::new(
            413,
            format!("Cargo.toml has more than 2 MiB or {MANIFEST_VALUES_MAX} values"),
        ));
    }
    let invalid = |cause: &str| Error::invalid(format!("Cargo.toml is invalid: {cause}"));
    let text = str::from_utf8(content).map_err(|_| invalid("it is not UTF-8"))?;
    Ok(DeTable::parse(text).map_err(|error| invalid(error.message()))?.into_inner())
}

impl Dependency {
    /// cargo skips a line that it cannot read, so a mistake here would publish a version that nobody can use.
    fn for_index(mut self) -> Result<Self> {
        let invalid = |reason: &str| Error::invalid(format!("the dependency {:?} has {reason}", self.name));
        let is_sign = |letter: char| letter.is_ascii() && !letter.is_alphanumeric() && !"-_".contains(letter);
        if self.package.iter().chain([&self.name]).any(|name| name.is_empty() || name.contains(is_sign)) {
            return Err(invalid("an invalid name"));
        }
        if self.registry.as_ref().is_some_and(|url| !url.contains("://")) {
            return Err(invalid("a registry that is no URL"));
        }
        if !matches!(self.kind.get_or_insert("normal".into()).as_str(), "normal" | "dev" | "build") {
            return Err(invalid("an unknown kind"));
        }
        VersionReq::parse(&self.req).map_err(|error| invalid(&format!("an invalid requirement: {error}")))?;
        // In the index, `name` is what the manifest calls a renamed crate.
        self.package = self.package.map(|alias| std::mem::replace(&mut self.name, alias));
        self.features.get_or_insert_default();
        self.default_features.get_or_insert(true);
        Ok(self)
    }
}
