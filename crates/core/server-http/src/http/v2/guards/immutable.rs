//! Keeps immutable tags from being moved or deleted, by administrators too.

use gossamer_guards::Scope;
use gossamer_oci::{RepositoryName, Tag};
use gossamer_registry::immutable::ImmutableTags;

use crate::http::image_names::Images;
use crate::http::v2::Call;
use crate::http::v2::error::Failure;

pub(super) fn tags_in(call: &Call<'_>, repository: &RepositoryName) -> ImmutableTags {
    let images = call.parts.extensions.get::<Images>();
    let images = images.filter(|images| !images.layout.is_in_cache(repository.as_str()));
    images.map(|images| images.immutable.of(repository, &call.registry().team_shares())).unwrap_or_default()
}

/// Fails if the tag is immutable. `change` is what would become of it.
pub(super) fn require_mutable(
    immutable: &ImmutableTags,
    (repository, tag): (&RepositoryName, &Tag),
    change: &str,
) -> Result<(), Failure> {
    let Some((holder, pattern)) = immutable.rule_for(tag) else { return Ok(()) };
    Err(Failure::Forbidden(format!(
        "the tag {repository}:{tag} is immutable, so it cannot {change}: {} has --immutable '{pattern}'",
        Scope::of(holder)
    )))
}
