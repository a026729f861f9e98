//! Reads a publish, and checks that its version object describes its tarball: installers resolve from the object.

use std::borrow::Cow;
use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use gossamer_format::{Content, Error, Facts, File, Kind, Result, archive};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{manifest::Object, names};

#[derive(Default, Deserialize)]
#[serde(default)]
struct Publish<'a> {
    versions: BTreeMap<String, Object>,
    #[serde(rename = "dist-tags")]
    tags: BTreeMap<String, String>,
    #[serde(rename = "_attachments", borrow)]
    attachments: BTreeMap<String, Attachment<'a>>,
    readme: Value,
}

#[derive(Deserialize)]
struct Attachment<'a> {
    #[serde(borrow)]
    data: Cow<'a, str>,
    length: Option<u64>,
}

/// The files of a new version. None if the packument has no attachment.
pub(super) fn inspect(package: &str, user: &str, body: &[u8]) -> Result<Option<Vec<File>>> {
    if !names::is_package(package) {
        let rule = "NAME or @SCOPE/NAME has at most 214 URL-safe characters, and no . or _ in front";
        return Err(Error::invalid(format!("{package:?} is no package name: {rule}")));
    }
    let Publish { mut versions, tags, mut attachments, readme } = serde_json::from_slice(body)?;
    let bundle = attachments.extract_if(.., |name, _| name.ends_with(".sigstore")).next();
    let Some((_, attachment)) = attachments.pop_first() else { return Ok(None) };
    let only = versions.pop_first().filter(|_| versions.is_empty() && attachments.is_empty());
    let (key, mut manifest) = only.ok_or(Error::invalid("a publish has one version and one tarball"))?;
    let version = names::version(&key)?;
    let content = BASE64_STANDARD.decode(&*attachment.data);
    let content = content.map_err(|_| Error::invalid("the tarball's base64 is cut off or damaged"))?;
    let mut file = names::tarball(package, &version);
    compare(&file, &unpack(&content, &mut manifest)?, &mut manifest)?;

    (file.kind, file.size, file.checksums) = (Kind::Once, attachment.length, manifest.checksums());
    file.content = Content::Bytes(content.into());
    file.group = if version.contains('-') { "pre-release" } else { "" }.into();
    // By default, npm takes the readme's first paragraph, however long.
    file.description = manifest.text("description").chars().take(1000).collect();
    manifest.set("description", &file.description)?;
    manifest.0.remove("dist");
    manifest.set("version", &version)?;
    manifest.set("_npmUser", json!({"name": user, "email": ""}))?;
    let attestations = bundle.map(|(_, it)| attestations(&file, &it.data, &mut manifest)).transpose()?;
    manifest.fit_readme(readme.as_str().unwrap_or_default())?;
    file.facts = Facts::new(&manifest)?;
    let pointers = tags.iter().map(|(tag, tagged)| match *tagged == key {
        true => names::pointer(package, tag, &version),
        false => Err(Error::invalid(format!("the tag {tag:?} must name the version that is published"))),
    });
    [file].into_iter().chain(attestations).map(Ok).chain(pointers).collect::<Result<_>>().map(Some)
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
    serde_json::from_str(String::from_utf8_lossy(&found).trim_start_matches('\u{feff}'))
        .map_err(|error| Error::invalid(format!("the tarball's package.json is invalid: {error}")))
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
    let bundled = ["bundleDependencies", "bundledDependencies"].map(|key| packed.get::<Vec<String>>(key));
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
fn attestations(tarball: &File, bundle: &str, manifest: &mut Object) -> Result<File> {
    let bundle: Object = serde_json::from_str(bundle)?;
    let payload = BASE64_STANDARD.decode(bundle.get::<Object>("dsseEnvelope").text("payload"));
    let statement = serde_json::from_slice::<Object>(&payload.unwrap_or_default()).unwrap_or_default();
    let predicate = statement.text("predicateType");
    manifest.set("dist", json!({"attestations": {"provenance": {"predicateType": predicate}}}))?;
    let document =
        json!({"attestations": [{"predicateType": predicate, "bundle": serde_json::to_value(bundle)?}]});
    let mut file = File::new(names::attestations(tarball), &tarball.package, &tarball.version);
    (file.group, file.content) = (tarball.group.clone(), Content::Bytes(document.to_string().into()));
    Ok(file)
}
