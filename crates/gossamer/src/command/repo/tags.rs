//! `gossamer repo delete NAME:TAG`: deletes one tag of an image, and says what remains.

use anyhow::{Context as _, ensure};
use gossamer_events::repository_name;
use gossamer_oci::{RepositoryName, Tag};
use gossamer_server::api::ArtifactDetails;
use reqwest::Method;
use serde_json::{Value, json};

use super::catalog::confirm;
use crate::api::Api;
use crate::exit::{Class, Failure};

/// The sentence names this many of the remaining tags. The JSON has them all.
const NAMED_MAX: usize = 10;

/// Returns the result as JSON, and in words.
pub(in crate::command) async fn delete(
    api: &Api,
    name: &str,
    is_confirmed: bool,
) -> anyhow::Result<(Value, String)> {
    let (repository, tag) = parse(name)?;
    let mut image = find(api, &repository, &tag).await?;
    if !is_confirmed {
        confirm(name, &format!("Delete the tag {name}?"))?;
    }
    let deletion = api.request(Method::DELETE, &format!("/v2/{repository}/manifests/{tag}"));
    api.send(deletion).await.with_context(|| format!("cannot delete {name}"))?;
    image.tags.retain(|other| other != tag.as_str());
    let sentence = format!("Deleted the tag {name}. {}", remainder(&repository, &image));
    Ok((json!({ "deleted": name, "digest": image.digest, "remaining_tags": image.tags }), sentence))
}

fn parse(name: &str) -> anyhow::Result<(RepositoryName, Tag)> {
    let invalid =
        || format!("{name:?} is no tag of an image: write it like team/app:1, without a host or a digest");
    let (repository, tag) = name.rsplit_once(':').with_context(invalid)?;
    let repository: RepositoryName = repository.trim_matches('/').parse().with_context(invalid)?;
    // A format must see its own deletions, or it could not keep the name of a deleted version taken.
    ensure!(
        repository.plugin().is_none(),
        "{repository} is a part of {}, whose tags are files: delete those with `gossamer package delete`, or in the console",
        repository_name(&repository)
    );
    Ok((repository, tag.parse().with_context(invalid)?))
}

/// Unlike `/v2`, this call also answers for an image that the admission policy lets nobody pull.
async fn find(api: &Api, repository: &RepositoryName, tag: &Tag) -> anyhow::Result<ArtifactDetails> {
    let query = [("stored", repository.as_str()), ("tag", tag.as_str())];
    let request = api.request(Method::GET, "/api/v1/content/artifact").query(&query);
    let Some(answer) = api.find(request).await? else {
        let unknown = Failure::new(Class::NotFound, format!("{repository} has no tag {tag}"));
        return Err(unknown.advise(format!("See `gossamer ls {repository}`.")).into());
    };
    answer.json().await.context("cannot read the core's answer")
}

/// What becomes of the image, which has lost the tag.
fn remainder(repository: &RepositoryName, image: &ArtifactDetails) -> String {
    let by_digest = format!("{repository}@{}", image.digest);
    if image.tags.is_empty() && image.indexes.is_empty() {
        return format!(
            "The image has no tag now. It stays as {by_digest} until a retention rule removes it."
        );
    }
    if image.tags.is_empty() {
        return format!("The image stays as {by_digest}, and as a part of an index.");
    }
    let mut named: Vec<_> = image.tags.iter().take(NAMED_MAX).cloned().collect();
    if image.tags.len() > NAMED_MAX {
        named.push(format!("and {} more", image.tags.len() - NAMED_MAX));
    }
    format!("The image stays, with its other tags: {}.", named.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_tag_of_an_image_is_accepted() {
        let (repository, tag) = parse("npm/shop:v1").unwrap();
        assert_eq!((repository.as_str(), tag.as_str()), ("npm/shop", "v1"));
        for name in
            ["shop/web:", ":v1", "shop/web@sha256:00", "localhost:5000/web", "artifacts/npm/shop/files:a"]
        {
            assert!(parse(name).is_err(), "{name}");
        }
    }

    #[test]
    fn the_user_learns_how_the_image_can_still_be_reached() {
        let repository = "shop/web".parse().unwrap();
        let mut image = ArtifactDetails::default();
        image.digest = "sha256:1".to_owned();
        assert!(remainder(&repository, &image).contains("shop/web@sha256:1 until a retention rule"));
        image.indexes.push("sha256:2".to_owned());
        assert!(remainder(&repository, &image).ends_with("a part of an index."));
        image.tags = (1..=12).map(|number| format!("v{number}")).collect();
        assert!(remainder(&repository, &image).ends_with("v9, v10, and 2 more."));
    }
}
