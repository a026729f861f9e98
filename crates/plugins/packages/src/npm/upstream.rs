//! Reads what an upstream sends.

use std::{fs, io::BufReader, io::Read as _};

use gossamer_format::{Error, Facts, Fetch, File, Result, Upstream, archive};
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

use super::{manifest::Object, names};

pub(super) fn index(package: &str, upstream: &Upstream) -> Result<Vec<File>> {
    let mut fetch = Fetch::from(package.replace('/', "%2F"));
    fetch.accept = Some("application/json".into()); // the abbreviated packument has no times
    let text = String::from_utf8_lossy(&upstream.get(fetch)?.content);
    let packument: Object = serde_json::from_str(text.trim_start_matches('\u{feff}'))?;
    let (times, tags): (Object, Object) = (packument.get("time"), packument.get("dist-tags"));
    let versions = match packument.get::<Option<Object>>("versions") {
        Some(versions) if packument.text("name") == package => versions,
        None if times.0.contains_key("unpublished") => return Err(Error::not_found(package)),
        Some(_) | None => return Err(Error::new(502, format!("the answer is no packument of {package}"))),
    };
    let pointers = tags.0.keys().filter(|tag| versions.0.contains_key(&tags.text(tag)));
    let mut files = Vec::from_iter(pointers.flat_map(|tag| names::pointer(package, tag, &tags.text(tag))));
    for (version, object) in versions.0.into_iter().filter(|(version, _)| names::is_word(version)) {
        let mut object: Object = serde_json::from_str(object.get())?;
        object.0.remove("readme");
        if version == tags.text("latest") {
            object.fit_readme(&packument.text("readme"))?;
        }
        let mut file = names::tarball(package, &version);
        file.url = object.get::<Object>("dist").get("tarball");
        file.published = OffsetDateTime::parse(&times.text(&version), &Rfc3339).ok();
        (file.checksums, file.facts) = (object.checksums(), Facts::new(&object)?);
        files.push(file);
    }
    Ok(files)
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
