//! The names of a plugin's repositories and files, and where the registry keeps them.

use std::fmt::{self, Debug};
use std::marker::PhantomData;
use std::str::FromStr;

use gossamer_oci::files::{InvalidText, Name, Naming};

use crate::beskar::ApiError;
use crate::{Manifest, RepositoryName, Tag};

/// The annotation of a layer that carries its file's name (image-spec, "Pre-Defined Annotation Keys").
pub const TITLE: &str = "org.opencontainers.image.title";

/// How a plugin names its repositories. The repository `artifacts/{PLUGIN}/docs` consists of *parts*: the repositories
/// of the registry one level below it, which have one owner.
pub trait Layout: Copy + Debug + Ord + Send + Sync + 'static {
    const PLUGIN: &'static str;
    /// The part with what users upload.
    const CONTENT: &'static str;
    /// The part with settings and what the plugin derives.
    const METADATA: &'static str = Self::CONTENT;
    /// What [`is_reserved`](Self::is_reserved) refuses, for an error message. `api` is always reserved.
    const RESERVED: &'static str = "\"api\" is reserved";

    /// Whether a repository, written without `artifacts/{PLUGIN}/`, would be ambiguous in the plugin's URLs.
    fn is_reserved(_path: &str) -> bool {
        false
    }
}

/// A repository as the API names it, such as `artifacts/static/docs`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Repository<L> {
    content: RepositoryName,
    metadata: RepositoryName,
    layout: PhantomData<L>,
}

/// A [`Repository`] of any layout, for code that is compiled once for all plugins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AnyRepository {
    content: RepositoryName,
    metadata: RepositoryName,
    /// The error of its layout for an invalid name.
    invalid: InvalidRepository,
}

/// The text is not the name of one of the plugin's repositories.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "a repository is artifacts/{plugin}/ followed by lower-case words joined by one of / . _ -, at most {bytes_max} bytes in all; {reserved}"
)]
pub struct InvalidRepository {
    plugin: &'static str,
    bytes_max: usize,
    reserved: &'static str,
}

/// The name of a file: a relative path, such as `guides/intro.html`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileName(String);

/// A position in a repository's tree: empty for the root, otherwise directories that each end with a slash.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Directory(String);

/// The text is not a relative path in its shortest form.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", InvalidText::Name)]
pub struct InvalidFileName;

/// The tag of a file: the MD5 of its name, which may have characters that a tag may not.
pub fn name_tag(name: &str) -> Option<Tag> {
    Some(Naming::Md5.tag(name))
}

// === impl Repository ===

impl<L: Layout> Repository<L> {
    const INVALID: InvalidRepository = {
        let part = if L::CONTENT.len() > L::METADATA.len() { L::CONTENT.len() } else { L::METADATA.len() };
        InvalidRepository {
            plugin: L::PLUGIN,
            bytes_max: RepositoryName::BYTES_MAX - 1 - part,
            reserved: L::RESERVED,
        }
    };

    /// The repository that a repository of the registry is a part of, and the name of that part.
    pub fn of(name: &RepositoryName) -> Option<(Self, &str)> {
        let (whole, part) = name.as_str().rsplit_once('/')?;
        Some((whole.parse().ok()?, part))
    }

    /// For a plugin whose name is known only when it runs.
    #[doc(hidden)]
    pub fn of_plugin(plugin: &'static str, text: &str) -> Result<Self, InvalidRepository> {
        let invalid = InvalidRepository { plugin, ..Self::INVALID };
        let path =
            text.strip_prefix("artifacts/").and_then(|rest| rest.strip_prefix(plugin)?.strip_prefix('/'));
        let path = path.ok_or(invalid)?;
        // The registry allows `__` and `--` too, but no policy routes them.
        if path.split('/').next() == Some("api")
            || L::is_reserved(path)
            || path.contains("__")
            || path.contains("--")
        {
            return Err(invalid);
        }
        let part = |part: &str| format!("{text}/{part}").parse().map_err(|_| invalid);
        Ok(Self { content: part(L::CONTENT)?, metadata: part(L::METADATA)?, layout: PhantomData })
    }

    /// The repository whose content this is.
    pub fn of_content(name: &RepositoryName) -> Option<Self> {
        Self::of(name).filter(|(_, part)| *part == L::CONTENT).map(|(repository, _)| repository)
    }

    /// From the name without `artifacts/{PLUGIN}/`.
    pub fn from_path(path: &str) -> Result<Self, InvalidRepository> {
        format!("artifacts/{}/{path}", L::PLUGIN).parse()
    }

    /// From the parameter `repository` of a request.
    pub fn from_parameter(value: Option<&str>) -> Result<Self, ApiError> {
        Ok(crate::beskar::required("repository", value)?.parse()?)
    }

    pub fn content(&self) -> &RepositoryName {
        &self.content
    }

    pub fn metadata(&self) -> &RepositoryName {
        &self.metadata
    }

    /// Content and metadata.
    pub fn parts(&self) -> [&RepositoryName; 2] {
        [&self.content, &self.metadata]
    }

    /// Any part. Fails if the whole name is too long.
    pub fn part(&self, name: &str) -> Result<RepositoryName, InvalidRepository> {
        part_of(self.as_str(), name, Self::INVALID)
    }

    /// The name without `artifacts/{PLUGIN}/`.
    pub fn path(&self) -> &str {
        self.as_str().splitn(3, '/').nth(2).unwrap_or_default()
    }

    pub fn as_str(&self) -> &str {
        without_part(&self.content)
    }

    pub(crate) fn erase(&self) -> AnyRepository {
        AnyRepository {
            content: self.content.clone(),
            metadata: self.metadata.clone(),
            invalid: Self::INVALID,
        }
    }
}

impl<L: Layout> FromStr for Repository<L> {
    type Err = InvalidRepository;

    fn from_str(text: &str) -> Result<Self, InvalidRepository> {
        Self::of_plugin(L::PLUGIN, text)
    }
}

impl<L: Layout> fmt::Display for Repository<L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl<L: Layout> Debug for Repository<L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Debug::fmt(self.as_str(), f)
    }
}

fn part_of(
    repository: &str,
    name: &str,
    invalid: InvalidRepository,
) -> Result<RepositoryName, InvalidRepository> {
    let bytes_max = RepositoryName::BYTES_MAX.saturating_sub(1 + name.len());
    format!("{repository}/{name}").parse().map_err(|_| InvalidRepository { bytes_max, ..invalid })
}

fn without_part(part: &RepositoryName) -> &str {
    part.as_str().rsplit_once('/').map_or("", |(repository, _)| repository)
}

impl From<InvalidRepository> for ApiError {
    fn from(error: InvalidRepository) -> Self {
        Self::InvalidArgument(error.to_string())
    }
}

impl From<InvalidFileName> for ApiError {
    fn from(error: InvalidFileName) -> Self {
        Self::InvalidArgument(error.to_string())
    }
}

// === impl AnyRepository ===

impl AnyRepository {
    pub(crate) fn parse<L: Layout>(text: &str) -> Result<Self, InvalidRepository> {
        text.parse::<Repository<L>>().map(|repository| repository.erase())
    }

    /// The repository for the plugin's own code. `L` must be the layout that it was parsed with.
    pub(crate) fn typed<L: Layout>(&self) -> Repository<L> {
        Repository { content: self.content.clone(), metadata: self.metadata.clone(), layout: PhantomData }
    }

    pub(crate) fn content(&self) -> &RepositoryName {
        &self.content
    }

    pub(crate) fn metadata(&self) -> &RepositoryName {
        &self.metadata
    }

    pub(crate) fn part(&self, name: &str) -> Result<RepositoryName, InvalidRepository> {
        part_of(self.as_str(), name, self.invalid)
    }

    pub(crate) fn as_str(&self) -> &str {
        without_part(&self.content)
    }
}

impl fmt::Display for AnyRepository {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

// === impl FileName ===

impl FileName {
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The name of the file whose layer has this title, at this tag.
    ///
    /// The title may contain a local path in front of the name. The tag tells where the name begins; if the tag does
    /// not match any part of the title, only the last component counts.
    pub fn of_title(title: &str, tag: &Tag) -> Result<Self, InvalidFileName> {
        let ends = title.match_indices('/').filter_map(|(slash, _)| title.get(slash + 1..));
        let mut names = std::iter::once(title).chain(ends).filter_map(|end| end.parse::<Self>().ok());
        match names.find(|name| name.tag().as_ref() == Some(tag)) {
            Some(name) => Ok(name),
            None => title.rsplit_once('/').map_or(title, |(_, last)| last).parse(),
        }
    }

    /// The md5 of the name, in hex: the file's tag in the registry.
    pub fn tag(&self) -> Option<Tag> {
        name_tag(&self.0)
    }
}

impl FromStr for FileName {
    type Err = InvalidFileName;

    fn from_str(text: &str) -> Result<Self, InvalidFileName> {
        text.parse::<Name>().map(|name| Self(name.into())).map_err(|_| InvalidFileName)
    }
}

// === impl Directory ===

impl Directory {
    /// As in a URL: empty, or such as `guides/`.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for Directory {
    type Err = InvalidFileName;

    fn from_str(text: &str) -> Result<Self, InvalidFileName> {
        match text.strip_suffix('/') {
            Some(name) => name.parse::<FileName>().map(|FileName(name)| Self(format!("{name}/"))),
            None if text.is_empty() => Ok(Self::default()),
            None => Err(InvalidFileName),
        }
    }
}

/// The name of the file that a manifest has, or an empty text.
pub(crate) fn title(manifest: &Manifest) -> &str {
    manifest.layers().first().and_then(|layer| layer.annotations.get(TITLE)).map_or("", String::as_str)
}

#[cfg(test)]
mod tests;
