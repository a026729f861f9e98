//! Reads what an upstream sends.

use std::{collections::BTreeMap, fs, io::BufReader, io::Read as _};

use gossamer_format::{Error, Facts, Fetch, File, Result, Upstream, archive, text};
use serde_json::value::RawValue;
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

use super::{manifest::Object, names};

type Members<'a> = BTreeMap<String, &'a RawValue>;

pub(super) fn index(package: &str, upstream: &Upstream) -> Result<Vec<File>> {
    let mut fetch = Fetch::from(package.replace('/', "%2F"));
    fetch.accept = Some("application/json".into()); // the abbreviated packument has no times
    let text = text::lossy(&upstream.get(fetch)?.content);
    // The versions are nearly all of it, and are not copied.
    let mut members: Members<'_> = serde_json::from_str(&text)?;
    let versions =
        members.remove("versions").and_then(|raw| serde_json::from_str::<Members<'_>>(raw.get()).ok());
    let packument = Object(members.into_iter().map(|(key, raw)| (key, raw.to_owned())).collect());
    let (times, tags): (Object, Object) = (packument.get("time"), packument.get("dist-tags"));
    let versions = match versions {
        Some(versions) if packument.text("name") == package => versions,
        None if times.0.contains_key("unpublished") => return Err(Error::not_found(package)),
        Some(_) | None => return Err(Error::new(502, format!("the answer is no packument of {package}"))),
    };
    let pointers = tags.0.keys().filter(|tag| versions.contains_key(&tags.text(tag)));
    let mut files = Vec::from_iter(pointers.flat_map(|tag| names::pointer(package, tag, &tags.text(tag))));
    for (version, object) in versions.into_iter().filter(|(version, _)| names::is_word(version)) {
        let Ok(mut object) = serde_json::from_str::<Object>(object.get()) else { continue };
        object.0.remove("readme");
        if version == tags.text("latest") {
            object.fit_readme(&packument.text("readme"))?;
        }
        let mut file = names::tarball(package, &version);
        let mut dist: Object = object.get("dist");
        file.url = dist.get("tarball");
        // Readers get the facts, and the upstream's URL may have a token.
        dist.0.remove("tarball");
        object.set("dist", dist)?;
        file.published = OffsetDateTime::parse(&times.text(&version), &Rfc3339).ok();
        (file.checksums, file.facts) = (object.checksums(), Facts::new(&object)?);
        files.push(file);
    }
    // Tags alone are an empty index.
    Ok(if names::tarballs(&files).next().is_some() { files } else { Vec::new() })
}

/// Without a checksum, only the content tells a file from an error page.
pub(super) fn verify(file: &File, content: &mut fs::File) -> Result<()> {
    if file.name.starts_with("-/") {
        serde_json::from_reader::<_, Object>(BufReader::new(content.take(16 << 20)))?;
    } else if file.facts.parse::<Object>().unwrap_or_default().checksums().is_empty() {
        archive::tar(&mut &*content, content.metadata()?.len(), &mut |_| Ok(()))?;
    }
    Ok(())
}
