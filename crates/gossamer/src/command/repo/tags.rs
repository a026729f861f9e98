//! `gossamer repo delete NAME:TAG` and `NAME@DIGEST`: deletes one tag or one image, and says what remains.

use std::collections::BTreeSet;

use anyhow::{Context as _, ensure};
use gossamer_events::repository_name;
use gossamer_oci::{Reference, RepositoryName};
use gossamer_server::api::{ArtifactDetails, ArtifactQuery, ResolvedName, calls};
use gossamer_server::digest_of_tags;
use reqwest::Method;
use serde_json::{Value, json};

use super::catalog::confirm;
use super::undo;
use crate::api::{Api, if_found};
use crate::exit::{Class, Failure};
use crate::names;

/// The sentence names this many of the remaining tags. The JSON has them all.
const NAMED_MAX: usize = 10;

/// Returns the result as JSON, and in words.
pub(in crate::command) async fn delete(
    api: &Api,
    name: &str,
    is_confirmed: bool,
    is_forever: bool,
) -> anyhow::Result<(Value, String)> {
    let (repository, reference) = parse(name)?;
    refuse_group(api, &repository, &reference).await?;
    let ask = |what: &str| if is_confirmed { Ok(()) } else { confirm(name, &format!("Delete {what}?")) };
    if is_forever {
        ask(&format!("the image {name} for good"))?;
        return delete_for_good(api, &repository, &reference).await;
    }
    let mut image = find(api, &repository, &reference).await?;
    let Reference::Tag(tag) = reference else {
        let tags = if image.tags.is_empty() {
            String::new()
        } else {
            format!(" with the tags {}", image.tags.join(", "))
        };
        ask(&format!("the image {name}{tags}"))?;
        return delete_image(api, &repository, image).await;
    };
    ask(&format!("the tag {name}"))?;
    let deletion = api.request(Method::DELETE, &format!("/v2/{repository}/manifests/{tag}"));
    api.send(deletion).await.with_context(|| format!("cannot delete {name}"))?;
    image.tags.retain(|other| other != tag.as_str());
    let sentence = format!("Deleted the tag {name}. {}", remainder(&repository, &image));
    Ok((json!({ "deleted": name, "digest": image.digest, "remaining_tags": image.tags }), sentence))
}

/// The image is a member's, whose other users would lose it too. So the user must name the member.
async fn refuse_group(api: &Api, repository: &RepositoryName, reference: &Reference) -> anyhow::Result<()> {
    let ResolvedName { group, member, .. } = names::resolve(api, repository.as_str()).await?.answer;
    let Some(group) = group else { return Ok(()) };
    let failure = match member {
        Some(member) => {
            let separator = if reference.tag().is_some() { ':' } else { '@' };
            Failure::new(Class::Failed, format!("{group} is a group, and serves {repository} from {member}"))
                .advise(format!("Delete it there: `gossamer repo delete {member}{separator}{reference}`."))
        }
        None => {
            Failure::new(Class::Failed, format!("{group} is a group, whose images are stored in its members"))
                .advise(format!(
                    "Delete it in the member. `gossamer ls {group}` shows those that you may read."
                ))
        }
    };
    Err(failure.into())
}

async fn delete_for_good(
    api: &Api,
    repository: &RepositoryName,
    reference: &Reference,
) -> anyhow::Result<(Value, String)> {
    let image = image_to_drop(api, repository, reference).await;
    // It is looked up by its digest afterwards, since a new image under the tag may stay.
    let dropped = image.as_ref().map_or_else(|_| Ok(reference.clone()), |image| image.digest.parse())?;
    let deleting = async { delete_image(api, repository, image?).await };
    let is_stored = async |_: &[&str]| Ok(if_found(find(api, repository, &dropped).await)?.is_some());
    undo::forever(api, repository.as_str(), &reference.to_string(), deleting, is_stored).await
}

/// Also the image of a tag that was deleted before, which is still there.
async fn image_to_drop(
    api: &Api,
    repository: &RepositoryName,
    reference: &Reference,
) -> anyhow::Result<ArtifactDetails> {
    let image = match find(api, repository, reference).await {
        Err(error) if Failure::is_not_found(&error) => {
            let digest =
                undo::image_of(api, repository.as_str(), &reference.to_string()).await?.ok_or(error)?;
            find(api, repository, &Reference::Digest(digest)).await?
        }
        found => found?,
    };
    let others: Vec<_> =
        image.tags.iter().filter(|tag| reference.tag().is_some_and(|it| it.as_str() != *tag)).collect();
    ensure!(
        others.is_empty(),
        "the image also has the tags {}: to delete it with them, name it {repository}@{}",
        others.into_iter().map(String::as_str).collect::<Vec<_>>().join(", "),
        image.digest
    );
    Ok(image)
}

/// The core takes its attachments along, and its platforms unless they have a tag or are in another index.
///
/// It refuses if the image has got a tag, or come into a tagged index, since it was found.
async fn delete_image(
    api: &Api,
    repository: &RepositoryName,
    image: ArtifactDetails,
) -> anyhow::Result<(Value, String)> {
    let name = format!("{repository}@{}", image.digest);
    if let Some(index) = image.indexes.first() {
        anyhow::bail!("{name} is a part of {repository}@{index}: delete that first");
    }
    let seen = digest_of_tags(image.tags.iter().map(String::as_str));
    let path = format!("/v2/{repository}/manifests/{}?if_tags={seen}&platforms=true", image.digest);
    api.send(api.request(Method::DELETE, &path)).await.with_context(|| format!("cannot delete {name}"))?;
    let platforms = image.content.iter().flat_map(|content| &content.manifests);
    let mut kept = Vec::new();
    for platform in BTreeSet::from_iter(platforms.map(|platform| &platform.digest)) {
        match find(api, repository, &platform.parse()?).await {
            Ok(platform) => kept.extend(platform.tags),
            Err(error) if Failure::is_not_found(&error) => {}
            Err(error) => return Err(error),
        }
    }
    let mut sentence = format!("Deleted the image {name}.");
    if !kept.is_empty() {
        sentence += &format!(" Its platforms with tags of their own stay: {}.", kept.join(", "));
    }
    Ok((json!({ "deleted": name, "tags": image.tags, "remaining_platforms": kept }), sentence))
}

fn parse(name: &str) -> anyhow::Result<(RepositoryName, Reference)> {
    let invalid =
        || format!("{name:?} is no image: write it like team/app:1 or team/app@sha256:..., without a host");
    let (repository, reference) =
        name.split_once('@').or_else(|| name.rsplit_once(':')).with_context(invalid)?;
    let repository: RepositoryName = repository.trim_matches('/').parse().with_context(invalid)?;
    // A format must see its own deletions, or it could not keep the name of a deleted version taken.
    ensure!(
        repository.plugin().is_none(),
        "{repository} is a part of {}, whose tags are files: delete those with `gossamer package delete`, or in the console",
        repository_name(&repository)
    );
    Ok((repository, reference.parse().with_context(invalid)?))
}

/// Unlike `/v2`, this call also answers for an image that the admission policy lets nobody pull.
async fn find(
    api: &Api,
    repository: &RepositoryName,
    reference: &Reference,
) -> anyhow::Result<ArtifactDetails> {
    let mut query = ArtifactQuery::default();
    query.stored = repository.to_string();
    let (kind, field) =
        if reference.tag().is_some() { ("tag", &mut query.tag) } else { ("digest", &mut query.digest) };
    *field = Some(reference.to_string());
    let Some(answer) = if_found(api.ask_with(calls::ARTIFACT, &query).await)? else {
        let unknown = Failure::new(Class::NotFound, format!("{repository} has no {kind} {reference}"));
        return Err(unknown.advise(format!("See `gossamer ls {repository}`.")).into());
    };
    Ok(answer.typed)
}

/// What becomes of the image, which has lost the tag.
fn remainder(repository: &RepositoryName, image: &ArtifactDetails) -> String {
    let by_digest = format!("{repository}@{}", image.digest);
    if image.tags.is_empty() && image.indexes.is_empty() {
        return format!(
            "The image has no tag now, and still takes its space. `gossamer repo delete {by_digest}` deletes it."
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
    fn only_the_tag_or_the_digest_of_an_image_is_accepted() {
        let (repository, tag) = parse("npm/shop:v1").unwrap();
        assert_eq!((repository.as_str(), tag.to_string().as_str()), ("npm/shop", "v1"));
        let digest = gossamer_oci::Digest::sha256(b"");
        assert_eq!(parse(&format!("shop/web@{digest}")).unwrap().1, Reference::Digest(digest));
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
        assert!(remainder(&repository, &image).contains("`gossamer repo delete shop/web@sha256:1`"));
        image.indexes.push("sha256:2".to_owned());
        assert!(remainder(&repository, &image).ends_with("a part of an index."));
        image.tags = (1..=12).map(|number| format!("v{number}")).collect();
        assert!(remainder(&repository, &image).ends_with("v9, v10, and 2 more."));
    }
}
