//! Serves a file that a format has fetched from its upstream, without its plugin.
//!
//! This refuses nothing. Whatever might be withheld, might have changed or is not understood is left to the plugin.

use std::num::NonZeroUsize;

use gossamer_oci::files::{FACTS, Naming, PACKAGE, Query};
use gossamer_oci::{Descriptor, Digest, RepositoryName, Tag};
use gossamer_policy::parts::Part;
use gossamer_policy::routes::{FileRoute, TITLE};
use gossamer_policy::{Answer, ArtifactReference, Decision, FoundBlob, Lookup, Selector, Trail};
use gossamer_server_routing::directory::{Route, Snapshot};
use gossamer_settings::Settings;
use gossamer_wildcard::is_reserved;
use http::request::Parts;
use serde::Deserialize;
use time::OffsetDateTime;

use super::{Gateway, access};
use crate::admission::Admission;

/// A decision for the file's blob, as if the policy had found it.
pub(super) struct StoredFile {
    pub(super) trail: Trail,
    pub(super) published: Option<OffsetDateTime>,
}

/// The facts of a file, as the host of formats writes them.
#[derive(Deserialize)]
struct Facts {
    format: u32,
    kind: String,
    #[serde(with = "time::serde::rfc3339::option")]
    published: Option<OffsetDateTime>,
    /// Whether `published` is only the time of the download.
    #[serde(default)]
    undated: bool,
}

impl Gateway {
    /// For a request that a route `file` has not found among the repository's own.
    pub(super) async fn stored_file(
        &self,
        snapshot: &Snapshot,
        route: &Route,
        head: &Parts,
        trail: &Trail,
    ) -> Option<StoredFile> {
        let FileRoute { part: own, name, content_type } = route.policy.file_route(&trail.input)?;
        let fetched: RepositoryName =
            format!("{}/upstream", own.as_str().strip_suffix("/files")?).parse().ok()?;
        let part = snapshot.part(&fetched).filter(Part::is_fetched)?;
        let records = self.registry.records();
        let settings = records.sections(part.repository.as_str())?.packages()?;
        let title = stored_name(settings, name.as_str())?;
        let tag = Naming::Sha256.tag(&title);
        let (layer, facts) = self.file(&fetched, tag.clone()).await?;
        let package = layer.annotations.get(PACKAGE)?;
        let needs_date = facts.undated
            && Admission::for_pulls(head, access::principal(head).ok()?).is_some_and(Admission::has_policy);
        let is_free = is_released(settings, name.as_str(), package, &facts, OffsetDateTime::now_utc());
        if needs_date || !is_free || self.may_be_local(&own, package).await? {
            return None;
        }

        let found = FoundBlob { digest: layer.digest, media_type: content_type.unwrap_or(layer.media_type) };
        let trail = trail_to(trail, (fetched, tag), title, found);
        access::check_decision(&self.access, head, &route.plugin, &trail).await.ok()?;
        Some(StoredFile { trail, published: facts.published })
    }

    async fn file(&self, part: &RepositoryName, tag: Tag) -> Option<(Descriptor, Facts)> {
        let stored = self.registry.manifest(part, &tag.into()).await.ok()?;
        let layer = stored.manifest.layers().first()?;
        let facts: Facts = serde_json::from_str(layer.annotations.get(FACTS)?).ok()?;
        (facts.format == 1).then(|| (layer.clone(), facts))
    }

    /// Whether the package is or was published here. In some formats, `a/b` also hides `a/b/c`.
    async fn may_be_local(&self, own: &RepositoryName, package: &str) -> Option<bool> {
        let parents = package.match_indices('/').filter_map(|(end, _)| package.get(..end));
        for name in parents.chain([package]) {
            let mut query = Query::default();
            query.package = Some(name.parse().ok()?);
            query.limit = Some(NonZeroUsize::MIN);
            if !self.registry.files(own, &query).await.ok()?.files.is_empty() {
                return Some(true);
            }
        }
        Some(false)
    }
}

/// The trail of a policy that has found this file.
pub(super) fn trail_to(
    trail: &Trail,
    (part, tag): (RepositoryName, Tag),
    title: String,
    found: FoundBlob,
) -> Trail {
    let lookup = Lookup::BlobDigest {
        reference: ArtifactReference { repository: part.clone(), reference: tag.into() },
        selector: Selector::Annotation { key: TITLE.to_owned(), value: title },
    };
    let decision = Decision::Blob {
        repository: part,
        digest: found.digest,
        media_type: Some(found.media_type.clone()),
        cache_control: Some("no-cache".to_owned()),
    };
    Trail { lookups: [(lookup, Answer::BlobDigest(Some(found)))].into(), decision, ..trail.clone() }
}

fn stored_name(settings: &Settings, name: &str) -> Option<String> {
    let url = settings.cache_of.as_ref().unwrap_or(settings.upstream.as_ref()?);
    Some(format!("{:.16}/{name}", Digest::sha256(url.as_bytes()).hex()))
}

/// Whether it is certain that the settings let a file pass as it is stored. Exceptions are left to the plugin. Pure.
fn is_released(settings: &Settings, name: &str, package: &str, file: &Facts, now: OffsetDateTime) -> bool {
    let is_old = settings.withheld_until(file.published, now, |_| false).is_none();
    let may_change = file.kind != "immutable" || settings.is_changing(name);
    settings.includes.is_empty() && is_old && !may_change && !is_reserved(&settings.reserved, package)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn any_doubt_leaves_a_file_to_the_plugin() {
        let now = OffsetDateTime::UNIX_EPOCH + time::Duration::MINUTE;
        for (kind, key, value, is_released) in [
            ("immutable", "offline", json!(true), true),
            ("mutable", "offline", json!(true), false),
            ("immutable", "minimum_age_seconds", json!(60), true),
            ("immutable", "minimum_age_seconds", json!(61), false),
            ("immutable", "reserved", json!(["@Acme"]), false),
            ("immutable", "changing", json!(["*.tgz"]), false),
            ("immutable", "includes", json!(["npm/a"]), false),
            ("immutable", "a_later_guard", json!(true), false),
        ] {
            let mut settings =
                json!({ "upstream": "https://a.example/", "reserved": [], "minimum_age_seconds": 0 });
            settings[key] = value;
            let settings = serde_json::from_value(settings);
            let file =
                json!({ "format": 1, "kind": kind, "published": "1970-01-01T00:00:00Z", "facts": null });
            let file = serde_json::from_value(file).unwrap();
            assert_eq!(
                settings.is_ok_and(|it| super::is_released(
                    &it,
                    "@acme/ui/-/ui-1.tgz",
                    "@acme/ui",
                    &file,
                    now
                )),
                is_released,
                "{kind} {key}"
            );
        }
    }
}
