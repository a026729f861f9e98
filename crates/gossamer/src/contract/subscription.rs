//! The check of a plugin that subscribes to events, and the artifact that its subscription asks for.

use anyhow::{Context as _, bail, ensure};
use gossamer_events::subscription::Subscription;
use gossamer_server::api::{self, calls};

use super::rig::{Artifact, Rig};
use super::{Verdict, checks};

/// Stands for the wildcards of a pattern.
const WORD: &str = "contract";

/// For a subscription to every media type.
const ANY_MEDIA_TYPE: &str = "application/vnd.gossamer.contract.v1";

/// An artifact whose events the plugin subscribes to; none if it has no subscription.
pub(super) async fn artifact(rig: &Rig) -> anyhow::Result<Option<Artifact>> {
    let details = rig.api.ask(calls::POLICY.of(&rig.plugin)).await?.typed;
    // The mesh of a test has one version of the plugin.
    let source = details.sources.first().context("the core does not show the plugin's policy")?;
    let subscription = Subscription::of_data(&source.data).map_err(anyhow::Error::msg)?;
    Ok(subscription.as_ref().map(matching))
}

/// The handler gets a subscribed event, and gives a final answer.
pub(super) async fn check(rig: &Rig, artifact: anyhow::Result<Artifact>) -> anyhow::Result<Verdict> {
    let artifact = artifact?;
    let event = rig.push(&artifact, "subscribed").await?;
    let push = format!("a push of {} to {}", artifact.media_type, artifact.repository);
    ensure!(rig.delivery(event).await?.is_some(), "the core does not send it the event of {push}");
    checks::delivered(rig, event).await?;
    until_inbox_is_empty(rig).await?;

    let mut query = api::LettersQuery::default();
    (query.subscriber, query.sequence) = (Some(rig.plugin.clone()), Some(event));
    let letters = rig.api.ask_with(calls::DEAD_LETTERS, &query).await?.typed.letters;
    // The artifact's content is not what its media type promises, so a handler may rightly reject it.
    Ok(Verdict::Passed(match letters.first() {
        Some(letter) => format!("it got the event of {push}, and rejected it: {}", letter.reason),
        None => format!("it handled the event of {push}"),
    }))
}

/// An event is acknowledged before its handler runs, so only the inbox knows how that went.
async fn until_inbox_is_empty(rig: &Rig) -> anyhow::Result<()> {
    rig.until("the handler to finish a subscribed event", async || {
        let lanes = rig.lanes().await?;
        let Some(inbox) = lanes.subscribers.first().and_then(|own| own.inboxes.first()) else {
            return Ok(None);
        };
        if let Some(stuck) = inbox.stuck.first() {
            bail!("the handler keeps failing on a subscribed event: {}", stuck.reason);
        }
        Ok((inbox.pending == 0).then_some(()))
    })
    .await
}

/// An artifact that matches the first pattern of each list.
fn matching(subscription: &Subscription) -> Artifact {
    let repositories = subscription.repositories.first().map_or("**", |pattern| pattern.as_str());
    let media_types = subscription.media_types.first().map_or("*", |pattern| pattern.as_str());
    let media_type = match media_types.strip_suffix('*') {
        None => media_types.to_owned(),
        Some("") => ANY_MEDIA_TYPE.to_owned(),
        Some(start) if start.contains('/') => format!("{start}{WORD}"),
        Some(start) => format!("{start}/{WORD}"),
    };
    Artifact { repository: repositories.replace("**", WORD).replace('*', WORD), media_type }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_pushed_artifact_matches_the_subscription() {
        for (subscription, repository, media_type) in [
            (json!({}), "contract", ANY_MEDIA_TYPE),
            (json!({ "repositories": ["npm/**", "other"] }), "npm/contract", ANY_MEDIA_TYPE),
            (json!({ "repositories": ["*/app-*"] }), "contract/app-contract", ANY_MEDIA_TYPE),
            (json!({ "media_types": ["text/plain"] }), "contract", "text/plain"),
            (json!({ "media_types": ["application/vnd.oci.*"] }), "contract", "application/vnd.oci.contract"),
            (json!({ "media_types": ["text*"] }), "contract", "text/contract"),
        ] {
            let subscription: Subscription = serde_json::from_value(subscription).unwrap();
            let artifact = matching(&subscription);
            assert_eq!(artifact.repository, repository);
            assert_eq!(artifact.media_type, media_type);
        }
    }
}
