#![doc = include_str!("../README.md")]

#[doc(hidden)]
pub mod attachments;
mod descriptor;
mod digest;
mod error_code;
pub mod escape;
pub mod files;
mod manifest;
pub mod media_type;
mod name;
pub mod push;
mod reference;
#[doc(hidden)]
pub mod refusal;
mod text;

pub use descriptor::Descriptor;
pub use digest::{Algorithm, Digest, Hasher, InvalidAlgorithm, InvalidDigest};
pub use error_code::{ErrorBody, ErrorCode, ErrorEntry};
pub use manifest::{InvalidManifest, Manifest, ManifestKind};
pub use media_type::{InvalidMediaType, MediaType};
pub use name::{InvalidPluginName, InvalidRepositoryName, PluginName, RepositoryName};
pub use reference::{InvalidReference, InvalidTag, Reference, Tag};

/// The repository with the archives of the catalog's plugins. Only cores remove anything from it.
#[doc(hidden)]
pub const PLUGIN_ARCHIVES: &str = "gossamer.plugins";
