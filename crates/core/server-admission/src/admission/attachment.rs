//! Decides whether a manifest is an attachment: documents about an artifact, of which no runtime can make a container.
//! Pure.
//!
//! Whoever pushes a manifest chooses its tag, its subject and its media types. podman unpacks a layer of any type, and
//! cosign's own tags have the config of an image. So types only select the candidates, and the content decides.

use std::collections::BTreeMap;

use gossamer_oci::{Descriptor, Digest, Manifest, media_type};
use serde::Deserialize;
use serde::de::IgnoredAny;

/// How much of a layer shows whether it is an archive: one header of tar.
pub(super) const HEAD_BYTES: usize = 512;
const TAR_CHECKSUM: std::ops::Range<usize> = 148..156;

/// cosign's config grows by about a hundred bytes for each layer.
const CONFIG_BYTES_MAX: u64 = 256 << 10;
const LAYERS_MAX: usize = 1000;

/// The types of signatures, attestations, SBOMs and reports.
const DOCUMENT_TYPES: [&str; 12] = [
    "application/cose",
    "application/jose+json",
    "application/sarif+json",
    "application/spdx+json",
    "application/vnd.cyclonedx",
    "application/vnd.cyclonedx+json",
    "application/vnd.cyclonedx+xml",
    "application/vnd.in-toto+json",
    "application/vnd.syft+json",
    "text/spdx",
    "text/spdx+json",
    "text/spdx+xml",
];
const DOCUMENT_TYPE_PREFIXES: [&str; 3] =
    ["application/vnd.dev.cosign.", "application/vnd.dev.sigstore.", "application/vnd.dsse."];

/// What `oras attach` calls a file without a type, and the lack of a file. Other types may be those of programs that
/// are no archives, such as WebAssembly.
const UNTYPED: [&str; 2] = ["application/vnd.oci.image.layer.v1.tar", media_type::EMPTY_JSON];

/// With these annotations, a runtime decrypts a layer, or takes files from the middle of it.
const UNPACKING_ANNOTATION_PREFIXES: [&str; 3] =
    ["containerd.io/snapshot/", "io.github.containers.zstd-chunked.", "org.opencontainers.image.enc."];

/// What a manifest is, by its types and its content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Attachment,
    /// It has the types of an attachment, but a runtime might use it, or its content is missing.
    Mislabelled,
    Other,
}

/// What a runtime reads of an image's config.
#[derive(Deserialize)]
struct Config {
    rootfs: Option<RootFs>,
    /// The command and its environment.
    config: Option<BTreeMap<String, IgnoredAny>>,
    #[serde(flatten)]
    rest: BTreeMap<String, IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RootFs {
    #[serde(rename = "type")]
    _kind: Option<IgnoredAny>,
    diff_ids: Option<Vec<Digest>>,
}

pub(super) fn has_document_type(layer: &Descriptor) -> bool {
    is_document_type(layer.media_type.as_str())
}

pub(super) fn is_document_type(name: &str) -> bool {
    DOCUMENT_TYPES.contains(&name) || DOCUMENT_TYPE_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

/// Whether a manifest says that it is an attachment.
pub(super) fn is_candidate(manifest: &Manifest) -> bool {
    let has_empty_config =
        manifest.config().is_some_and(|config| config.media_type == media_type::EMPTY_JSON);
    let is_attached = has_empty_config && manifest.subject().is_some();
    let layers = manifest.layers();
    let is_attached_file = |layer: &Descriptor| is_attached && UNTYPED.contains(&layer.media_type.as_str());
    !layers.is_empty() && layers.iter().all(|layer| has_document_type(layer) || is_attached_file(layer))
}

/// Whether the config and the beginnings of the layers are few enough to read, and all that a runtime would go by.
pub(super) fn is_decidable(manifest: &Manifest) -> bool {
    let mut annotations = manifest.layers().iter().flat_map(|layer| layer.annotations.keys());
    manifest.layers().len() <= LAYERS_MAX
        && manifest.config().is_some_and(|config| config.size <= CONFIG_BYTES_MAX)
        && !annotations.any(|key| UNPACKING_ANNOTATION_PREFIXES.iter().any(|prefix| key.starts_with(prefix)))
}

/// Whether a config has a command, or names layers other than these. containerd would look for such layers among those
/// that it has unpacked before. A config that cannot be read here might still be read by a runtime.
pub(super) fn may_describe_image(config: &[u8], layers: &[Descriptor]) -> bool {
    if config.is_empty() {
        return false;
    }
    let Ok(Config { rootfs, config, rest }) = serde_json::from_slice(config) else { return true };
    let diff_ids = rootfs.and_then(|rootfs| rootfs.diff_ids).unwrap_or_default();
    config.is_some_and(|command| !command.is_empty())
        || diff_ids.iter().any(|id| layers.iter().all(|layer| layer.digest != *id))
        || rest.keys().any(|key| super::runtimes::is_respelling(key, &["rootfs", "config"]))
}

/// Whether content that begins like this is a tar archive, or has a compression that runtimes detect.
pub(super) fn is_archive(head: &[u8]) -> bool {
    let is_compressed = matches!(
        head,
        [0x1f, 0x8b, ..]
            | [b'B', b'Z', b'h', ..]
            | [0xfd, b'7', b'z', b'X', b'Z', ..]
            | [0x28, 0xb5, 0x2f, 0xfd, ..]
            // zstd skips a frame that begins like this.
            | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..]
    );
    is_compressed || head.first_chunk().is_some_and(is_tar_header)
}

/// Only the checksum tells: old archives have no magic, and a file's name can look like the beginning of JSON.
fn is_tar_header(header: &[u8; HEAD_BYTES]) -> bool {
    let field = header.get(TAR_CHECKSUM).unwrap_or_default();
    let digits = field.iter().skip_while(|byte| matches!(byte, b' ' | 0));
    let digits = digits.map_while(|byte| char::from(*byte).to_digit(8));
    let stated = digits.fold(0, |number, digit| number * 8 + i64::from(digit));

    // The sum counts its own field as spaces. Some programs add the bytes with a sign.
    let bytes = header.iter().enumerate();
    let bytes = bytes.map(|(place, byte)| if TAR_CHECKSUM.contains(&place) { b' ' } else { *byte });
    let unsigned: i64 = bytes.clone().map(i64::from).sum();
    let signed: i64 = bytes.map(|byte| i64::from(byte.cast_signed())).sum();
    stated == unsigned || stated == signed
}

#[cfg(test)]
mod tests;
