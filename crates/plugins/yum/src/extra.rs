//! Receives and recognises the metadata that is not generated here: groups, advisories, modules …

use std::io::Read;

use axum::body::Body;
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::budget::{RESERVATION_BYTES_MAX, UPLOADS};
use gossamer_sdk::{BodyReader, ClientError, Context, Digest, Image, Tag};

use crate::compressed;
use crate::media_types::{EXTRA_CONFIG_TYPE, EXTRA_TYPE_PREFIX};
use crate::mirror::walk::{Unreadable, Visit, walk};
use crate::repository::Repository;

/// The tags and types that the plugin makes itself.
const GENERATED: [&str; 6] = ["repomdxml", "properties", "sync", "primary", "filelists", "other"];

/// Uncompressed. The advisories of a whole distribution have a few hundred megabytes.
const BYTES_MAX: u64 = 4 << 30;

/// How much of a file is read to find out what it is.
const BEGINNING_BYTES: u64 = 64 << 10;

/// A file of metadata as a client sends it.
pub(crate) struct ExtraUpload<'a> {
    pub(crate) name: &'a str,
    /// Its type in `repomd.xml`, if the client names one.
    pub(crate) kind: Option<String>,
    pub(crate) body: Body,
}

/// A file of metadata that is stored and checked, and has no tag yet.
pub(crate) struct Received {
    pub(crate) tag: Tag,
    pub(crate) image: Image,
    pub(crate) id: Digest,
    pub(crate) size: u64,
}

pub(crate) async fn receive(
    context: &Context,
    repository: &Repository,
    upload: ExtraUpload<'_>,
) -> Result<Received, ApiError> {
    let ExtraUpload { name, kind, body } = upload;
    let (registry, part) = (&context.registry, repository.metadata());
    let (id, size) = registry.push_blob(part, body).await?;
    // A small file can need the whole window of its decompressor, and have long names at every depth.
    let memory = UPLOADS.reserve(RESERVATION_BYTES_MAX).await;
    let content = registry.blob(part, &id).await?.ok_or(ClientError::Nonsense("a blob is gone"))?;
    let refuse = |reason: &str| ApiError::InvalidArgument(format!("{name:?} is refused: {reason}"));
    let recognise = move |content| {
        let _memory = memory;
        recognise(content)
    };
    let (found, ending) =
        BodyReader::run(content, recognise).await?.map_err(|error| refuse(&error.to_string()))?;
    let unknown = || {
        refuse(
            "it is neither a package nor comps, updateinfo or modules; name another type with --type (in the API: ?type=)",
        )
    };
    let tag = tag(kind.as_deref().or(found.map(|(kind, _)| kind)).ok_or_else(unknown)?)?;
    // Clients tell the compression from the name.
    let title = format!("{tag}{}{ending}", found.map_or("", |(_, extension)| extension));
    let image = Image::of_file((EXTRA_CONFIG_TYPE, &format!("{EXTRA_TYPE_PREFIX}{tag}")), &title, (id, size));
    Ok(Received { tag, image: image.map_err(ApiError::internal)?, id, size })
}

pub(crate) fn tag(kind: &str) -> Result<Tag, ApiError> {
    let tag = if kind == "group" { "comps" } else { kind }
        .parse()
        .ok()
        .filter(|_| kind.len() <= 64 && !GENERATED.contains(&kind));
    tag.ok_or_else(|| {
        ApiError::InvalidArgument(format!("{kind:?} is not a type of metadata that can be uploaded"))
    })
}

/// The type and the extension of a known kind of metadata.
type Known = Option<(&'static str, &'static str)>;

/// What a file is, and the ending for its compression. XML is read to its end: a broken file would stop every client.
fn recognise(content: impl Read) -> Result<(Known, &'static str), Unreadable> {
    let (content, ending) = compressed::open(content)?;
    let (mut content, mut beginning) = (content.take(BYTES_MAX), Vec::new());
    content.by_ref().take(BEGINNING_BYTES).read_to_end(&mut beginning)?;
    let text = gossamer_sdk::text::lossy_utf8(&beginning);
    if !text.trim_start().starts_with('<') {
        let is_modules = text
            .lines()
            .any(|line| line.strip_prefix("document:").is_some_and(|rest| rest.contains("modulemd")));
        std::io::copy(&mut content, &mut std::io::sink())?;
        return Ok((is_modules.then_some(("modules", ".yaml")), ending));
    }
    let mut root = None;
    walk(beginning.as_slice().chain(content), |visit| {
        if let Visit::Open(element) = visit {
            root.get_or_insert_with(|| element.local_name().as_ref().to_owned());
        }
        Ok(())
    })?;
    let kind = match root.as_deref() {
        Some("comps") => Some("comps"),
        Some("updates") => Some("updateinfo"),
        _ => None,
    };
    Ok((kind.map(|kind| (kind, ".xml")), ending))
}
