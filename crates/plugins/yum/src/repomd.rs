//! `repomd.xml`, and the manifest that publishes it together with the files that it lists. Pure.

use std::collections::BTreeMap;

use gossamer_sdk::{Descriptor, Digest, InvalidMediaType, Manifest, MediaType};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::elements::Codec;
use crate::event::{Extra, TITLE};
use crate::media_types::{EXTRA_TYPE_PREFIX, REPOMD_SIGNATURE_TYPE, REPOMD_TYPE};
use crate::metadata::{List, Xml};

/// The annotation of a layer with the time at which `repomd.xml` stopped listing its file.
pub(crate) const SUPERSEDED: &str = "dev.gossamer.yum.superseded";

/// How long files stay that only an older `repomd.xml` lists. Clients that have that one request them within seconds.
const KEPT_FOR: time::Duration = time::Duration::minutes(10);

/// Maximum number of such files: about sixty generations of three lists. If metadata changes more often than that while
/// a client downloads it, the client has to start again.
const KEPT_MAX: usize = 192;

/// A blob of the registry, and its size in bytes.
pub(crate) type Blob = (Digest, u64);

/// Documents that clients request by type rather than by a name of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Documents {
    /// `repomd.xml`.
    pub(crate) repomd: Blob,
    /// `repomd.xml.asc`.
    pub(crate) signature: Option<Blob>,
}

/// A file that `repomd.xml` lists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Record {
    /// Its type in `repomd.xml`.
    pub(crate) kind: String,
    pub(crate) id: Digest,
    /// In bytes.
    pub(crate) size: u64,
    /// Its name without the checksum.
    pub(crate) file: String,
    pub(crate) time: OffsetDateTime,
}

// === impl Record ===

impl Record {
    pub(crate) fn of_list((list, codec): (List, Codec), (id, size): Blob, time: OffsetDateTime) -> Self {
        let file = format!("{}.xml.{}", list.as_str(), codec.extension());
        Self { kind: list.as_str().to_owned(), id, size, file, time }
    }

    /// The name under `repodata/`. It begins with the checksum, so that a name never refers to a different file.
    pub(crate) fn title(&self) -> String {
        format!("{}-{}", self.id.hex(), self.file)
    }

    /// The file as a layer that clients find by its name.
    pub(crate) fn layer(&self) -> Result<Descriptor, InvalidMediaType> {
        named(&format!("{EXTRA_TYPE_PREFIX}{}", self.kind), (self.id, self.size), self.title())
    }
}

impl From<Extra> for Record {
    fn from(extra: Extra) -> Self {
        let Extra { tag, manifest: _, id, size, file, time } = extra;
        // `beskarctl` and people say comps, but clients look for another name.
        let kind = if tag.as_str() == "comps" { "group" } else { tag.as_str() };
        Self { kind: kind.to_owned(), id, size, file, time }
    }
}

/// The text of `repomd.xml`. `revision` grows with each version.
pub(crate) fn document(revision: OffsetDateTime, records: &[Record]) -> String {
    let mut xml = Xml::document();
    let namespaces = [
        ("xmlns", "http://linux.duke.edu/metadata/repo"),
        ("xmlns:rpm", "http://linux.duke.edu/metadata/rpm"),
    ];
    xml.open("repomd", &namespaces);
    xml.text("revision", &[], &revision.unix_timestamp().to_string());
    for record in records {
        xml.open("data", &[("type", &record.kind)]);
        xml.text("checksum", &[("type", "sha256")], &record.id.hex());
        xml.empty("location", &[("href", &format!("repodata/{}", record.title()))]);
        xml.text("timestamp", &[], &record.time.unix_timestamp().to_string());
        xml.text("size", &[], &record.size.to_string());
        xml.close();
    }
    xml.finish()
}

/// A file under `repodata/` as a layer.
pub(crate) fn named(
    media_type: &str,
    (digest, size): Blob,
    title: String,
) -> Result<Descriptor, InvalidMediaType> {
    let annotations = BTreeMap::from([(TITLE.to_owned(), title)]);
    Ok(Descriptor { media_type: media_type.parse()?, digest, size, artifact_type: None, annotations })
}

/// The layers of the manifest: the documents, the files that they list, and those of the current manifest that clients
/// may still request.
pub(crate) fn layers(
    documents: Documents,
    files: Vec<Descriptor>,
    present: Option<&Manifest>,
    now: OffsetDateTime,
) -> Result<Vec<Descriptor>, InvalidMediaType> {
    let unnamed = |media_type: &str, (digest, size): Blob| {
        let media_type: MediaType = media_type.parse()?;
        Ok(Descriptor { media_type, digest, size, artifact_type: None, annotations: BTreeMap::new() })
    };
    let mut layers = vec![unnamed(REPOMD_TYPE, documents.repomd)?];
    if let Some(signature) = documents.signature {
        layers.push(unnamed(REPOMD_SIGNATURE_TYPE, signature)?);
    }
    let is_new = |old: &&Descriptor| {
        !files.iter().any(|file| {
            file.digest == old.digest || file.annotations.get(TITLE) == old.annotations.get(TITLE)
        })
    };
    let kept = present.map(Manifest::layers).unwrap_or_default().iter().filter(is_new);
    let kept: Vec<_> = kept.filter_map(|layer| keep(layer, now)).take(KEPT_MAX).collect();
    layers.extend(files);
    layers.extend(kept);
    Ok(layers)
}

/// A named layer of an older manifest, unless it has expired.
fn keep(layer: &Descriptor, now: OffsetDateTime) -> Option<Descriptor> {
    layer.annotations.get(TITLE)?;
    let mut layer = layer.clone();
    let superseded = match layer.annotations.get(SUPERSEDED) {
        Some(text) => OffsetDateTime::parse(text, &Rfc3339).ok()?,
        None => {
            layer.annotations.insert(SUPERSEDED.to_owned(), now.format(&Rfc3339).ok()?);
            now
        }
    };
    (now - superseded < KEPT_FOR).then_some(layer)
}

#[cfg(test)]
mod tests;
