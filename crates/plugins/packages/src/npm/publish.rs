//! Reads a publish, and checks that its version object describes its tarball: installers resolve from the object.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use gossamer_format::{Content, Error, Facts, File, Kind, Result, archive, json, text};
use serde::Deserialize;
use serde_json::json;
use serde_json::value::RawValue;

use super::manifest::{Object, text_member};
use super::names;

/// Each becomes a file of the same commit. Clients send one.
const TAGS_MAX: usize = 1000;

/// The parser takes three times the size of a string with escapes. npm, pnpm and yarn write base64 without any.
const ESCAPED_BYTES_MAX: usize = 64 << 20;

/// A string that is copied only if it has escapes.
#[derive(Deserialize)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

/// The files of a new version. None if the packument has no attachment.
pub(super) fn inspect(package: &str, user: &str, body: &[u8]) -> Result<Option<Vec<File>>> {
    if !names::is_package(package) {
        let rule = "NAME or @SCOPE/NAME has at most 214 URL-safe characters, and no . or _ in front";
        return Err(Error::invalid(format!("{package:?} is no package name: {rule}")));
    }
    // The body is as large as its tarball, so each part is parsed by itself, within the limits of metadata.
    let packument = json::members("the packument", body)?;
    let mut attachments = object_member(&packument, "_attachments")?;
    let bundle = attachments.extract_if(.., |name, _| name.ends_with(".sigstore")).next();
    let Some((_, attachment)) = attachments.pop_first() else { return Ok(None) };
    let mut versions = object_member(&packument, "versions")?;
    let only = versions.pop_first().filter(|_| versions.is_empty() && attachments.is_empty());
    let (key, manifest) = only.ok_or(Error::invalid("a publish has one version and one tarball"))?;
    let mut manifest: Object = json::parse("the version object", manifest.get().as_bytes())?;
    let version = names::version(&key)?;
    let tags: BTreeMap<String, String> = json::member(&packument, "dist-tags")?.unwrap_or_default();
    if tags.len() > TAGS_MAX {
        return Err(Error::new(413, format!("a publish has at most {TAGS_MAX} tags")));
    }
    let (content, length) = tarball(attachment)?;
    let mut file = names::tarball(package, &version);
    compare(&file, &unpack(&content, &mut manifest)?, &mut manifest)?;

    (file.kind, file.size, file.checksums) = (Kind::Once, length, manifest.checksums());
    file.content = Content::Bytes(content.into());
    file.group = if version.contains('-') { "pre-release" } else { "" }.into();
    // By default, npm takes the readme's first paragraph, however long.
    file.description = manifest.text("description").chars().take(1000).collect();
    manifest.set("description", &file.description)?;
    manifest.0.remove("dist");
    manifest.set("version", &version)?;
    manifest.set("_npmUser", json!({"name": user, "email": ""}))?;
    let attestations = bundle.map(|(_, it)| attestations(&file, it, &mut manifest)).transpose()?;
    manifest.fit_readme(&text_member(&packument, "readme")?.unwrap_or_default())?;
    file.facts = Facts::new(&manifest)?;
    let pointers = tags.iter().map(|(tag, tagged)| match *tagged == key {
        true => names::pointer(package, tag, &version),
        false => Err(Error::invalid(format!("the tag {tag:?} must name the version that is published"))),
    });
    [file].into_iter().chain(attestations).map(Ok).chain(pointers).collect::<Result<_>>().map(Some)
}

/// Empty if it is missing.
fn object_member<'a>(members: &json::Members<'a>, key: &str) -> Result<json::Members<'a>> {
    json::members(key, members.get(key).map_or("{}", |raw| raw.get()).as_bytes())
}

/// The content of an attachment, and the length that it states.
fn tarball(attachment: &RawValue) -> Result<(Vec<u8>, Option<u64>)> {
    let attachment = json::members("the tarball's attachment", attachment.get().as_bytes())?;
    let data = attachment.get("data").ok_or(Error::invalid("the tarball's attachment has no data"))?;
    if data.get().len() > ESCAPED_BYTES_MAX && data.get().contains('\\') {
        return Err(Error::new(
            413,
            "the tarball's base64 has more than 64 MiB, and so must have no escapes",
        ));
    }
    let Text(data) = serde_json::from_str(data.get())?;
    let content = BASE64_STANDARD.decode(&*data);
    let content = content.map_err(|_| Error::invalid("the tarball's base64 is cut off or damaged"))?;
    Ok((content, json::member(&attachment, "length")?))
}

/// The tarball's `package.json`. Notes in the version object what installers must know of the other files.
fn unpack(content: &[u8], manifest: &mut Object) -> Result<Object> {
    if !content.starts_with(&[0x1f, 0x8b]) {
        return Err(Error::invalid("the tarball is not compressed with gzip"));
    }
    let mut found = None;
    archive::tar(&mut &*content, content.len() as u64, &mut |mut member| {
        // Installers drop the first directory, whatever its name.
        let path = member.path.split(['/', '\\']).skip(1).filter(|part| !["", "."].contains(part));
        match Vec::from_iter(path).as_slice() {
            ["package.json"] => match found.replace(member.bytes()?) {
                other @ Some(_) if other != found => Err(Error::invalid("the tarball has two package.json")),
                Some(_) | None => Ok(()),
            },
            ["npm-shrinkwrap.json"] => manifest.set("_hasShrinkwrap", true),
            ["binding.gyp"] => manifest.set("hasInstallScript", true),
            _ => Ok(()),
        }
    })?;
    let found = found.ok_or(Error::invalid("the tarball has no package/package.json"))?;
    json::parse("the tarball's package.json", text::lossy_utf8(&found).as_bytes())
}

fn compare(File { package, version, .. }: &File, packed: &Object, manifest: &mut Object) -> Result<()> {
    for (what, object) in [("the tarball's package.json", packed), ("the version object", manifest)] {
        let found = format!("{}@{}", object.text("name").trim(), names::version(&object.text("version"))?);
        if found != format!("{package}@{version}") {
            return Err(Error::invalid(format!("{what} names {found:?}, not {package}@{version}")));
        }
    }
    let differ = |what| Error::invalid(format!("the tarball and the version object have different {what}"));
    if !packed.install_scripts().iter().all(|script| manifest.install_scripts().contains(script)) {
        return Err(differ("install scripts"));
    }
    // Clients add the optional and the bundled ones to `dependencies`, and rewrite the addresses of Git repositories.
    let keys = ["peerDependencies", "dependencies", "optionalDependencies"];
    let bundled =
        ["bundleDependencies", "bundledDependencies"].map(|key| packed.get::<BTreeSet<String>>(key));
    let ranges = |object: &Object| -> BTreeMap<_, _> {
        let all = keys.iter().flat_map(|key| object.get::<BTreeMap<String, String>>(key));
        let all = all.filter(|(name, _)| !bundled.iter().any(|names| names.contains(name)));
        all.map(|(name, range)| (name, (!range.contains('/')).then_some(range))).collect()
    };
    if ranges(packed) != ranges(manifest) {
        return Err(differ("dependencies"));
    }
    manifest.0.retain(|key, _| !keys.contains(&key.as_str()));
    keys.iter().try_for_each(|key| packed.0.get(*key).map_or(Ok(()), |value| manifest.set(key, value)))
}

/// A Sigstore bundle, in the document from which clients verify it.
fn attestations(tarball: &File, attachment: &RawValue, manifest: &mut Object) -> Result<File> {
    let attachment: Object = json::parse("the Sigstore attachment", attachment.get().as_bytes())?;
    let bundle: Object = json::parse("the Sigstore bundle", attachment.text("data").as_bytes())?;
    let payload = BASE64_STANDARD.decode(bundle.get::<Object>("dsseEnvelope").text("payload"));
    let statement = json::parse::<Object>("its statement", &payload.unwrap_or_default()).unwrap_or_default();
    let predicate = statement.text("predicateType");
    manifest.set("dist", json!({"attestations": {"provenance": {"predicateType": predicate}}}))?;
    let document =
        json!({"attestations": [{"predicateType": predicate, "bundle": serde_json::to_value(bundle)?}]});
    let mut file = File::new(names::attestations(tarball), &tarball.package, &tarball.version);
    (file.group, file.content) = (tarball.group.clone(), Content::Bytes(document.to_string().into()));
    Ok(file)
}
