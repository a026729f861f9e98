//! Renders a package's document, its parts, and the results of a search.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use gossamer_format::{Document, Error, File, Index, Kind, Result};
use semver::Version;
use serde::{Deserialize, Serialize};
use serde_json::json;
use time::macros::format_description;

use super::{edit, manifest::Object, names};

pub(super) const ABBREVIATED: &str = "application/vnd.npm.install-v1+json";
const INSTALL_FIELDS: &str = "name version dist deprecated dependencies optionalDependencies devDependencies \
    peerDependencies peerDependenciesMeta dependenciesMeta bundleDependencies bundledDependencies \
    acceptDependencies bin directories engines os cpu libc funding license hasInstallScript _hasShrinkwrap";
/// What a packument repeats of its latest version.
const TOP_FIELDS: &str = "description readme keywords license author maintainers homepage repository bugs";

#[derive(PartialEq, Serialize, Deserialize)]
pub(super) enum View {
    Full,
    Abbreviated,
    Tags,
    /// Or a tag.
    Version(String),
    Search,
}

pub(super) fn render(index: &Index, view: &View) -> Result<Document> {
    let content = match view {
        View::Full | View::Abbreviated => packument(index, *view == View::Full)?,
        View::Tags => serde_json::to_vec(&tags(&index.files))?,
        View::Version(wanted) => serde_json::to_vec(&version(find(&index.files, wanted)?, &index.url)?)?,
        View::Search => {
            let objects = names::tarballs(&index.files).map(search_result).collect::<Result<Vec<_>>>()?;
            serde_json::to_vec(&json!({"objects": objects, "total": index.total}))?
        }
    };
    Ok(Document::new(if *view == View::Abbreviated { ABBREVIATED } else { "application/json" }, content))
}

fn packument(Index { files, url, .. }: &Index, is_full: bool) -> Result<Vec<u8>> {
    let latest = find(files, "latest")?;
    let mut times: BTreeMap<_, _> =
        names::tarballs(files).filter_map(|file| Some((file.version.as_str(), time(file)?))).collect();
    let span = [("created", times.values().min().cloned()), ("modified", times.values().max().cloned())];
    times.extend(span.into_iter().filter_map(|(key, time)| Some((key, time?))));
    let mut document = Object::default();
    if is_full {
        document = latest.facts.parse::<Object>()?.only(TOP_FIELDS);
        document.set("_id", &latest.package)?;
        document.set("_rev", edit::revision(files)?.join("-"))?;
        document.set("time", times)?;
    } else if let Some(modified) = times.get("modified") {
        document.set("modified", modified)?;
    }
    document.set("name", &latest.package)?;
    document.set("dist-tags", tags(files))?;
    // The versions are appended one by one: a map would copy them all, and put 1.10.0 before 1.9.0.
    let mut text = serde_json::to_vec(&document)?;
    text.pop();
    text.extend(br#","versions":{"#);
    for (position, file) in names::tarballs(files).enumerate() {
        let object = version(file, url)?;
        text.extend((position > 0).then_some(b','));
        serde_json::to_writer(&mut text, &file.version)?;
        text.push(b':');
        serde_json::to_writer(&mut text, &if is_full { object } else { object.only(INSTALL_FIELDS) })?;
    }
    text.extend(b"}}");
    Ok(text)
}

/// Those of the listed versions. `latest` falls back to the highest release that is not above it.
fn tags(files: &[File]) -> BTreeMap<&str, &str> {
    let versions = || names::tarballs(files).map(|file| file.version.as_str());
    let mut tags = BTreeMap::from_iter(files.iter().filter_map(|it| Some((names::tag(it)?, &*it.version))));
    let limit = tags.get("latest").and_then(|latest| Version::parse(latest).ok());
    tags.retain(|_, tagged| versions().any(|version| version == *tagged));
    let rank = |version: Version| (limit.as_ref().is_none_or(|it| version <= *it), version.pre.is_empty());
    if let Some(best) = versions().max_by_key(|version| version.parse().ok().map(rank)) {
        tags.entry("latest").or_insert(best);
    }
    tags
}

fn find<'a>(files: &'a [File], version_or_tag: &str) -> Result<&'a File> {
    let version = tags(files).get(version_or_tag).copied().unwrap_or(version_or_tag);
    let file = names::tarballs(files).find(|file| file.version == version);
    file.ok_or_else(|| Error::not_found(format!("the version {version}")))
}

fn version(file: &File, url: &str) -> Result<Object> {
    let mut object: Object = file.facts.parse()?;
    let mut dist: Object = object.get("dist");
    dist.set("tarball", format!("{url}/{}", file.name))?;
    if file.kind == Kind::Once {
        let sha512 = BASE64_STANDARD.encode(hex::decode(file.checksum("sha512")).unwrap_or_default());
        dist.set("integrity", format!("sha512-{sha512}"))?;
        dist.set("shasum", file.checksum("sha1"))?;
    }
    if let Some(mut attestations) = dist.get::<Option<Object>>("attestations") {
        attestations.set("url", format!("{url}/{}", names::attestations(file)))?;
        dist.set("attestations", attestations)?;
    }
    if !object.install_scripts().is_empty() {
        object.set("hasInstallScript", true)?;
    }
    object.set("dist", dist)?;
    object.0.remove("readme");
    Ok(object)
}

fn search_result(file: &File) -> Result<serde_json::Value> {
    let object: Object = file.facts.parse()?;
    let user = json!({"username": object.get::<Object>("_npmUser").text("name")});
    Ok(json!({"package": {
        "name": file.package, "version": file.version, "description": file.description, "date": time(file),
        "keywords": object.get::<Vec<String>>("keywords"), "publisher": user, "maintainers": [user],
    }}))
}

/// As JavaScript writes it, which also sorts as text.
fn time(file: &File) -> Option<String> {
    let format = format_description!("[year]-[month]-[day]T[hour]:[minute]:[second].[subsecond digits:3]Z");
    file.published?.checked_to_utc()?.format(format).ok()
}
