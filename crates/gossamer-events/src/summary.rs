//! What an event means to users: which repository, package, version and file it is about, and who caused it.

use gossamer_oci::attachments::named_after;
use gossamer_oci::files::Source;
use gossamer_oci::{Digest, Manifest, MediaType, RepositoryName, Tag, media_type};

use crate::{Action, Details, Event, Origin, UNKNOWN_AUTHOR, owner_key};

/// What an event is about, in the words of users.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Summary {
    /// The repository as users name it: `npm/shop` for an event of `artifacts/npm/shop/files`.
    pub repository: String,
    pub kind: ContentKind,
    /// For an attachment, the package and the version are those of its subject.
    pub package: Option<String>,
    pub version: Option<String>,
    /// The name of the file in its repository.
    pub file: Option<String>,
    /// Who made the change, or for whom a plugin made it. `None` if a plugin acted for itself, or if it is not known.
    pub user: Option<String>,
    /// Whether the file or tag existed before: the event is a change to it, such as a deprecation, and not its creation.
    pub replaces: bool,
}

/// How the content of an event came into its repository.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum ContentKind {
    /// It was pushed or uploaded.
    #[default]
    Published,
    /// It is the stored copy of an upstream's file.
    Fetched,
    /// It is about another artifact, as a signature or a report is.
    Attached,
    /// A format or a cache keeps it for itself: an index, settings, the marker of a deleted file, or what is left of a
    /// replaced one.
    Derived,
}

/// How cosign's tags begin, which name the digest of the artifact that they are about.
const ATTACHED_TAG: &str = "sha256-";

/// The principal of what garbage collection removes.
#[doc(hidden)]
pub const COLLECTOR: &str = "collector";

/// How the principal of an image cache begins. Its prefix follows.
#[doc(hidden)]
pub const CACHE_PRINCIPAL: &str = "cache/";

/// The repository that `stored` is a part of, as users name it.
pub fn repository_name(stored: &RepositoryName) -> &str {
    let key = owner_key(stored);
    key.strip_prefix("artifacts/").filter(|_| stored.plugin().is_some()).unwrap_or(key)
}

/// The manifest to which the event's manifest is attached, by its `subject` or by cosign's tag.
pub fn subject_of(event: &Event) -> Option<Digest> {
    let stated = manifest(&event.payload)?.subject().map(|subject| subject.digest);
    stated.or_else(|| named_after(event.tag.as_ref()?)?.replacen('-', ":", 1).parse().ok())
}

// === impl Summary ===

impl Summary {
    /// What the event says by itself. A core adds what the repository's plugin declares, and the user behind a plugin.
    #[doc(hidden)]
    pub fn of(event: &Event) -> Self {
        let mut summary =
            Self { repository: repository_name(&event.repository).to_owned(), ..Self::default() };
        if let Origin::External { principal } = &event.origin
            && principal != UNKNOWN_AUTHOR
        {
            summary.user = Some(principal.clone());
        }
        summary.kind = kind_by_author(event);
        let Some(manifest) = manifest(&event.payload) else { return summary };
        let has_attached_tag = event.tag.as_ref().is_some_and(|tag| tag.as_str().starts_with(ATTACHED_TAG));
        if summary.kind != ContentKind::Derived && (manifest.subject().is_some() || has_attached_tag) {
            summary.kind = ContentKind::Attached;
        }
        // Without a tag, a file is named by its title alone.
        let Some(tag) = event.tag.clone().or_else(|| "untagged".parse::<Tag>().ok()) else { return summary };
        let source = Source { tag: &tag, digest: event.digest, manifest: &manifest, time: event.time };
        if let Some(file) = source.find(None) {
            summary.file = Some(file.name.as_str().to_owned());
            // Whoever may push the image `npm/shop` must not pass for a publisher of that npm repository.
            if event.repository.plugin().is_some() {
                summary.package = file.package.map(|package| package.as_str().to_owned());
                summary.version = file.version.map(|version| version.as_str().to_owned());
            }
        }
        summary
    }

    /// Adds what the log has recorded beside the event.
    #[doc(hidden)]
    #[must_use]
    pub fn with_details(self, event: &Event, Details { user, replaces, .. }: Details) -> Self {
        let is_trimmed =
            matches!(&event.origin, Origin::External { principal } if principal == UNKNOWN_AUTHOR);
        match user {
            // The kind of a cache's events follows from their author, whom a trimmed event does not name.
            Some(principal) if is_trimmed && principal.starts_with(CACHE_PRINCIPAL) => {
                Self::of(&Event { origin: Origin::External { principal }, ..event.clone() })
            }
            user => Self { user: self.user.or(user), replaces, ..self },
        }
    }
}

/// Tells apart what the core itself writes. A name alone does not count, since anyone could push to it.
fn kind_by_author(event: &Event) -> ContentKind {
    let Origin::External { principal } = &event.origin else { return ContentKind::Published };
    let is_cache = principal.starts_with(CACHE_PRINCIPAL);
    let is_collector = principal == COLLECTOR;
    let is_note_of_cache =
        (is_cache || is_collector) && event.repository.as_str().ends_with("/gossamer.cache");
    // A file is gone with its tag. The collector removes its manifest later, when the name may be in use again.
    let is_remainder =
        is_collector && event.action == Action::ManifestDelete && event.repository.plugin().is_some();
    // Users can push neither to the marks of a snapshot nor to the archives of plugins.
    let is_reserved = crate::is_marks_of_images(&event.repository)
        || event.repository.as_str() == gossamer_oci::PLUGIN_ARCHIVES;
    if is_note_of_cache || is_remainder || is_reserved {
        ContentKind::Derived
    } else if is_cache {
        ContentKind::Fetched
    } else {
        ContentKind::Published
    }
}

/// An event does not have the content type with which its manifest was pushed.
fn manifest(payload: &[u8]) -> Option<Manifest> {
    let forms = [media_type::IMAGE_MANIFEST, media_type::DOCKER_MANIFEST, media_type::IMAGE_INDEX];
    forms.into_iter().find_map(|form| {
        let form: MediaType = form.parse().ok()?;
        Manifest::parse(payload, Some(&form)).ok()
    })
}

// === impl ContentKind ===

impl ContentKind {
    const ALL: [Self; 4] = [Self::Published, Self::Fetched, Self::Attached, Self::Derived];

    /// The name in JSON.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Published => "published",
            Self::Fetched => "fetched",
            Self::Attached => "attached",
            Self::Derived => "derived",
        }
    }

    /// Reverses [`Self::as_str`].
    #[doc(hidden)]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.as_str() == name)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use gossamer_oci::files::Naming;
    use serde_json::{Value, json};
    use time::OffsetDateTime;

    use super::*;
    use crate::{Occasion, Sequence};

    fn event(repository: &str, tag: Option<Tag>, manifest: &Value) -> Event {
        let payload = Bytes::from(manifest.to_string());
        Event {
            sequence: Sequence::new(1),
            repository: repository.parse().unwrap(),
            digest: Digest::sha256(&payload),
            tag,
            media_type: None,
            payload,
            action: Action::ManifestPut,
            origin: Origin::External { principal: "user/dev".to_owned() },
            time: OffsetDateTime::UNIX_EPOCH,
            traceparent: None,
            occasion: Occasion::Live,
        }
    }

    fn manifest_with(annotations: &Value) -> Value {
        let digest = Digest::sha256(b"{}").to_string();
        json!({
            "schemaVersion": 2,
            "config": { "mediaType": "application/vnd.example.v1+json", "digest": digest, "size": 2 },
            "layers": [{ "mediaType": "text/plain", "digest": digest, "size": 2, "annotations": annotations }],
        })
    }

    #[test]
    fn a_file_of_a_format_has_its_repository_package_and_version() {
        let manifest = manifest_with(&json!({
            "org.opencontainers.image.title": "left/-/left-1.2.0.tgz",
            "dev.gossamer.file.package": "left",
            "dev.gossamer.file.version": "1.2.0",
        }));
        let expected = Summary {
            repository: "npm/shop".to_owned(),
            kind: ContentKind::Published,
            package: Some("left".to_owned()),
            version: Some("1.2.0".to_owned()),
            file: Some("left/-/left-1.2.0.tgz".to_owned()),
            user: Some("user/dev".to_owned()),
            replaces: false,
        };
        let image = Summary::of(&event("npm/shop", None, &manifest));
        assert_eq!((image.package, image.version), (None, None));
        for tag in [Some(Naming::Sha256.tag("left/-/left-1.2.0.tgz")), None] {
            assert_eq!(Summary::of(&event("artifacts/npm/shop/files", tag, &manifest)), expected);
        }
    }

    #[test]
    fn an_image_keeps_its_name_and_what_refers_to_it_is_attached() {
        let mut manifest = manifest_with(&json!({}));
        let image = Summary::of(&event("team/app", "v1".parse().ok(), &manifest));
        assert_eq!(
            (image.repository.as_str(), image.kind, image.file),
            ("team/app", ContentKind::Published, None)
        );

        let signature = Summary::of(&event("team/app", "sha256-abc.sig".parse().ok(), &manifest));
        assert_eq!(signature.kind, ContentKind::Attached);
        manifest["subject"] = manifest["config"].clone();
        assert_eq!(Summary::of(&event("team/app", None, &manifest)).kind, ContentKind::Attached);
    }

    #[test]
    fn a_trimmed_event_of_a_cache_has_the_kind_that_it_had() {
        for (pusher, repository, expected) in [
            ("cache/hub", "hub/app", ContentKind::Fetched),
            ("cache/hub", "hub/gossamer.cache", ContentKind::Derived),
            ("user/dev", "team/gossamer.cache", ContentKind::Published),
        ] {
            let origin = Origin::External { principal: UNKNOWN_AUTHOR.to_owned() };
            let event = Event { origin, ..event(repository, None, &manifest_with(&json!({}))) };
            let details = Details { user: Some(pusher.to_owned()), ..Details::default() };
            let summary = Summary::of(&event).with_details(&event, details);
            assert_eq!((summary.kind, summary.user.as_deref()), (expected, Some(pusher)), "{repository}");
        }
    }

    #[test]
    fn what_a_cache_and_the_collector_do_is_not_taken_for_publishing_or_deleting() {
        for (principal, action, repository, expected) in [
            ("cache/hub", Action::ManifestPut, "hub/app", ContentKind::Fetched),
            ("cache/hub", Action::TagPut, "hub/gossamer.cache", ContentKind::Derived),
            ("collector", Action::TagDelete, "hub/gossamer.cache", ContentKind::Derived),
            ("user/dev", Action::TagPut, "team/gossamer.cache", ContentKind::Published),
            ("user/dev", Action::TagPut, "team/then/gossamer.snapshot", ContentKind::Derived),
            ("collector", Action::ManifestDelete, "artifacts/npm/shop/files", ContentKind::Derived),
            ("collector", Action::TagDelete, "artifacts/static/shop/files", ContentKind::Published),
            ("collector", Action::ManifestDelete, "team/app", ContentKind::Published),
            ("user/dev", Action::ManifestDelete, "artifacts/static/shop/files", ContentKind::Published),
        ] {
            let origin = Origin::External { principal: principal.to_owned() };
            let event = Event { origin, action, ..event(repository, None, &manifest_with(&json!({}))) };
            assert_eq!(Summary::of(&event).kind, expected, "{principal} {action} {repository}");
        }
    }

    #[test]
    fn a_plugin_and_an_unknown_author_are_no_user() {
        let origins = [
            Origin::Plugin { name: "npm".parse().unwrap() },
            Origin::External { principal: UNKNOWN_AUTHOR.to_owned() },
        ];
        for origin in origins {
            let event = Event { origin, ..event("team/app", None, &json!("no manifest")) };
            assert_eq!(Summary::of(&event).user, None);
        }
    }
}
