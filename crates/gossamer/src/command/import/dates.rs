//! Finds out when an image was pushed to the source, so that a clean-up here sees its real age and order.

use gossamer_egress::read_manifest;
use gossamer_oci::attachments::named_after;
use gossamer_oci::{Manifest, Tag};
use gossamer_server::api::PUSHED_HEADER;
use reqwest::Method;
use reqwest::header::{HeaderMap, LAST_MODIFIED};
use serde_json::Value;
use time::OffsetDateTime;
use time::format_description::well_known::{Rfc2822, Rfc3339};

use crate::api::Api;
use crate::command::repo::keep::check_for_old_images;

/// Reproducible builds state 1970 or 1980. There were no images then.
const FIRST_YEAR: i32 = 2013;
const CONFIG_BYTES_MAX: u64 = 4 << 20;

/// What the answer for a manifest says.
pub(super) fn stated(headers: &HeaderMap) -> Option<OffsetDateTime> {
    let own = headers.get(PUSHED_HEADER).and_then(|time| parse(time.to_str().ok()?));
    let modified = || OffsetDateTime::parse(headers.get(LAST_MODIFIED)?.to_str().ok()?, &Rfc2822).ok();
    own.or_else(|| modified().filter(is_plausible))
}

/// The header for the push of a tag, whose parts the target has by now. Where the source states no time, that of the
/// build stands for it. Fails if there is neither, and the image would push others out of the target's rule.
pub(super) async fn of_image(
    target: &Api,
    (repository, reference): (&str, &str),
    manifest: &Manifest,
    stated: Option<OffsetDateTime>,
) -> anyhow::Result<Option<String>> {
    let is_image = reference.parse::<Tag>().is_ok_and(|tag| named_after(&tag).is_none());
    if !is_image || repository.starts_with("artifacts/") {
        return Ok(None);
    }
    let time = if stated.is_some() { stated } else { built(target, repository, manifest).await };
    if time.is_none() {
        check_for_old_images(target, repository, false).await?;
    }
    Ok(time.map(|time| time.format(&Rfc3339)).transpose()?)
}

async fn built(target: &Api, repository: &str, manifest: &Manifest) -> Option<OffsetDateTime> {
    if let Some(time) =
        manifest.annotations().get("org.opencontainers.image.created").and_then(|it| parse(it))
    {
        return Some(time);
    }
    let get = async |path: String| {
        target.send(target.request(Method::GET, &format!("/v2/{repository}/{path}"))).await.ok()
    };
    let config = match manifest.children().first() {
        Some(platform) => {
            let answer = get(format!("manifests/{}", platform.digest)).await?;
            let (content, media_type) = read_manifest(answer, Manifest::SIZE_MAX).await.ok()?;
            Manifest::parse(&content, media_type.parse().ok().as_ref()).ok()?.config()?.clone()
        }
        None => manifest.config()?.clone(),
    };
    let digest = (config.size <= CONFIG_BYTES_MAX).then_some(config.digest)?;
    let config: Value = get(format!("blobs/{digest}")).await?.json().await.ok()?;
    parse(config.get("created")?.as_str()?)
}

fn parse(text: &str) -> Option<OffsetDateTime> {
    OffsetDateTime::parse(text, &Rfc3339).ok().filter(is_plausible)
}

fn is_plausible(time: &OffsetDateTime) -> bool {
    time.year() >= FIRST_YEAR
}
