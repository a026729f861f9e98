//! The tags through which settings are pushed to a repository's record, and under which it has its stubs.

use std::collections::BTreeMap;

use gossamer_oci::{Digest, Manifest, RepositoryName, Tag, media_type};
use serde_json::{Map, Value, json};

use crate::{MirrorKind, Setting, Settings, pypi};

/// The SHA-256 of `settings`, as the package formats name the tags of files.
const PACKAGES_TAG: &str = "cde0fb0dec1400c54a0f7e7eafa73624c53e4da258bbd34b3380a0defeba95c1";

/// What a section of a record has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// Also that of static, and of the formats behind a sidecar.
    Packages,
    Pypi,
    Mirror(MirrorKind),
    CleanUp,
}

/// One section of one repository's record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Place {
    pub repository: RepositoryName,
    pub form: Form,
    pub part: RepositoryName,
    pub tag: Tag,
}

/// An index without children. It needs no blob, so one transaction stores all of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Encoded {
    pub digest: Digest,
    pub content: Vec<u8>,
}

// === impl Form ===

impl Form {
    /// All tags that a [`Place`] can have.
    pub const TAGS: [&str; 4] = [PACKAGES_TAG, "upstream", "properties", "retention"];

    /// That of the section `content`, by the long name of a repository.
    pub fn of_content(repository: &str) -> Self {
        match MirrorKind::of(repository) {
            Some(kind) => Self::Mirror(kind),
            None if repository.starts_with("artifacts/pypi/") => Self::Pypi,
            None => Self::Packages,
        }
    }

    fn part_and_tag(self) -> (&'static str, &'static str) {
        let [of_packages, of_pypi, of_mirrors, of_clean_ups] = Self::TAGS;
        match self {
            Self::Packages => ("settings", of_packages),
            Self::Pypi => ("simple.index", of_pypi),
            Self::Mirror(kind) => (kind.part(), of_mirrors),
            Self::CleanUp => ("gossamer.retention", of_clean_ups),
        }
    }

    /// The settings as the call `/settings` has them, or why they cannot be read.
    pub fn shown(self, setting: &Setting) -> Result<Map<String, Value>, &str> {
        match self {
            Self::Packages => setting.packages().map(Settings::fields),
            Self::Pypi => setting.packages().map(pypi::shown),
            Self::Mirror(kind) => setting.properties().map(|properties| kind.shown(properties)),
            Self::CleanUp => setting.keep().map(|rule| Map::from_iter([("keep".to_owned(), json!(rule))])),
        }
    }

    /// What [`shown`](Self::shown) says of a repository without this section.
    pub fn defaults(self) -> Map<String, Value> {
        match self {
            Self::Packages => Settings::default().fields(),
            Self::Pypi => pypi::shown(&pypi::defaults()),
            Self::Mirror(kind) => kind.defaults(),
            Self::CleanUp => Map::new(),
        }
    }
}

// === impl Place ===

impl Place {
    /// None if that is no repository of a format, or its name leaves no room for the part.
    pub fn of_content(repository: &str) -> Option<Self> {
        Self::new(repository, Form::of_content(repository))
    }

    pub fn of_clean_up(repository: &str) -> Option<Self> {
        Self::new(repository, Form::CleanUp)
    }

    pub fn new(repository: &str, form: Form) -> Option<Self> {
        repository.strip_prefix("artifacts/")?.split_once('/')?;
        let (part, tag) = form.part_and_tag();
        Some(Self {
            repository: repository.parse().ok()?,
            form,
            part: format!("{repository}/{part}").parse().ok()?,
            tag: tag.parse().ok()?,
        })
    }

    /// A part has one at most.
    pub fn in_part(part: &str) -> Option<Self> {
        let (repository, name) = part.rsplit_once('/')?;
        let forms = [Form::of_content(repository), Form::CleanUp];
        Self::new(repository, forms.into_iter().find(|form| form.part_and_tag().0 == name)?)
    }

    pub fn at(part: &str, tag: &str) -> Option<Self> {
        // Every download asks, and nearly none is of such a tag.
        if !Form::TAGS.contains(&tag) {
            return None;
        }
        Self::in_part(part).filter(|place| place.tag.as_str() == tag)
    }

    /// Whether the manifest is certainly meant for the record. A plugin that keeps its own settings may name them alike.
    pub fn is_meant_by(&self, manifest: &Manifest) -> bool {
        self.form != Form::Packages
            || manifest.event_media_type().is_some_and(|own| own.as_str() == self.artifact_type())
    }

    /// The plugins that must hear of a change claim it. It is no type of content, whose jobs expect layers.
    pub fn artifact_type(&self) -> String {
        let plugin = self.repository.as_str().split('/').nth(1).unwrap_or_default();
        match self.form {
            Form::Packages | Form::Pypi => format!("application/vnd.gossamer.{plugin}.settings.v1"),
            Form::Mirror(_) => format!("application/vnd.gossamer.{plugin}.properties.v1+json"),
            Form::CleanUp => "application/vnd.gossamer.retention.v1+json".to_owned(),
        }
    }

    pub(crate) fn encode(&self, annotations: &BTreeMap<String, String>) -> Encoded {
        let index = json!({
            "annotations": annotations,
            "artifactType": self.artifact_type(),
            "manifests": [],
            "mediaType": Encoded::MEDIA_TYPE,
            "schemaVersion": 2,
        });
        let content = index.to_string().into_bytes();
        Encoded { digest: Digest::sha256(&content), content }
    }
}

impl Encoded {
    pub const MEDIA_TYPE: &str = media_type::IMAGE_INDEX;
}
