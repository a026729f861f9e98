//! Parses paths below `/v2`. Repository names contain slashes, so paths are parsed from the right.

use std::borrow::Cow;

use gossamer_oci::{Digest, Reference, RepositoryName};
use gossamer_registry::UploadId;
use percent_encoding::percent_decode_str;

use super::error::Failure;

/// An endpoint of the API, with the parameters from its path.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Route {
    /// `/v2/`
    Base,
    /// `/v2/_catalog`
    Catalog,
    /// `/v2/<name>/blobs/uploads/`
    Uploads(RepositoryName),
    /// `/v2/<name>/blobs/uploads/<id>`
    Upload(RepositoryName, UploadId),
    /// `/v2/<name>/blobs/<digest>`
    Blob(RepositoryName, Digest),
    /// `/v2/<name>/manifests/<reference>`
    Manifest(RepositoryName, Reference),
    /// `/v2/<name>/tags/list`
    Tags(RepositoryName),
    /// `/v2/<name>/referrers/<digest>`
    Referrers(RepositoryName, Digest),
}

/// Decodes percent-encoding. Encoded slashes are not decoded, because other programs could then see a different path:
/// such a repository name does not exist, and tags and digests cannot contain them.
pub(super) fn decode(path: &str) -> Result<Cow<'_, str>, Failure> {
    if !path.contains('%') {
        return Ok(Cow::Borrowed(path));
    }
    let (head, last) = path.rsplit_once('/').ok_or(Failure::NotFound)?;
    if has_encoded_slash(head) {
        return Err(Failure::NotFound);
    }
    let decoded = |text| percent_decode_str(text).decode_utf8().map_err(|_| Failure::NotFound);
    let last = if has_encoded_slash(last) { Cow::Borrowed(last) } else { decoded(last)? };
    Ok(Cow::Owned(format!("{}/{last}", decoded(head)?)))
}

fn has_encoded_slash(text: &str) -> bool {
    text.contains("%2f") || text.contains("%2F")
}

// === impl Route ===

impl Route {
    /// `path` starts with `/v2` and is no longer percent-encoded.
    pub(super) fn parse(path: &str) -> Result<Self, Failure> {
        let rest = path.strip_prefix("/v2").ok_or(Failure::NotFound)?;
        match rest {
            "" | "/" => return Ok(Self::Base),
            "/_catalog" => return Ok(Self::Catalog),
            _ => {}
        }
        let rest = rest.strip_prefix('/').ok_or(Failure::NotFound)?;
        let (head, last) = rest.rsplit_once('/').ok_or(Failure::NotFound)?;
        if let Some(name) = head.strip_suffix("/blobs/uploads") {
            return Self::upload(name.parse()?, last);
        }
        let (name, kind) = head.rsplit_once('/').ok_or(Failure::NotFound)?;
        match kind {
            "blobs" if last == "uploads" => Ok(Self::Uploads(name.parse()?)),
            "blobs" => Ok(Self::Blob(name.parse()?, last.parse()?)),
            "manifests" => Ok(Self::Manifest(name.parse()?, last.parse()?)),
            "referrers" => Ok(Self::Referrers(name.parse()?, last.parse()?)),
            "tags" if last == "list" => Ok(Self::Tags(name.parse()?)),
            _ => Err(Failure::NotFound),
        }
    }

    pub(super) fn repository(&self) -> Option<&RepositoryName> {
        match self {
            Self::Base | Self::Catalog => None,
            Self::Uploads(name)
            | Self::Upload(name, _)
            | Self::Blob(name, _)
            | Self::Manifest(name, _)
            | Self::Tags(name)
            | Self::Referrers(name, _) => Some(name),
        }
    }

    /// The same endpoint of another repository.
    pub(super) fn at(self, name: RepositoryName) -> Self {
        match self {
            Self::Base | Self::Catalog => self,
            Self::Uploads(_) => Self::Uploads(name),
            Self::Upload(_, id) => Self::Upload(name, id),
            Self::Blob(_, digest) => Self::Blob(name, digest),
            Self::Manifest(_, reference) => Self::Manifest(name, reference),
            Self::Tags(_) => Self::Tags(name),
            Self::Referrers(_, digest) => Self::Referrers(name, digest),
        }
    }

    fn upload(repository: RepositoryName, id: &str) -> Result<Self, Failure> {
        match id {
            "" => Ok(Self::Uploads(repository)),
            id => Ok(Self::Upload(repository, id.parse()?)),
        }
    }
}

#[cfg(test)]
mod tests;
