//! Warnings about plugins that ask for events and get none.

use std::collections::BTreeSet;
use std::time::Duration;

use gossamer_events::subscription::{Limit, Subscribed, Subscription};
use gossamer_events::{Backfill, EventLog as _, Head, Sequence};
use gossamer_oci::PluginName;
use gossamer_registry::Registry;
use gossamer_server_api::api;
use gossamer_server_routing::directory::Plugin;
use tokio::time::timeout;

use super::finding_of;
use crate::http::admin::Admin;

/// The most events that are searched, and the most stored manifests and tags. A larger registry is not judged.
const SEARCHED_MAX: usize = 20_000;
const SEARCH_MAX: Duration = Duration::from_secs(3);

/// How many are read at a time.
const STEP: usize = 1_000;

/// Why a subscription brings no events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Unmatched {
    Patterns,
    Limit,
}

pub(super) async fn warnings(admin: &Admin) -> Vec<api::Finding> {
    let snapshot = admin.gateway.directory.snapshot();
    let has_subscribers = snapshot.plugins().keys().any(|name| snapshot.subscribed(name).is_some());
    let mut existing = None;
    if has_subscribers {
        existing = timeout(SEARCH_MAX, read_existing(&admin.gateway.registry)).await.ok().flatten();
    }
    let selects = |subscribed: &Subscribed, head: &Head| snapshot.selects(subscribed, head);
    let mut warnings = Vec::new();
    for (name, plugin) in snapshot.plugins() {
        let warning = match snapshot.subscribed(name) {
            Some(subscribed) => {
                let cause = judge(subscribed, existing.as_deref(), &selects);
                cause.map(|cause| unmatched(name, subscribed, cause))
            }
            None => unsubscribed(name, plugin),
        };
        warnings.extend(warning);
    }
    warnings
}

/// One head for each pair of repository and media type that is stored or in the log. `None` if there is too much to
/// read, or if the catalog fails, which is a finding of its own.
async fn read_existing(registry: &Registry) -> Option<Vec<Head>> {
    let extent = registry.log_extent().await.ok()?;
    if extent.events > SEARCHED_MAX as u64 {
        return None;
    }
    let mut heads = read_stored(registry, extent.head).await?;
    let mut after = Sequence::ZERO;
    while after < extent.head {
        let logged = registry.heads(after, STEP).await.ok()?;
        after = logged.last().map_or(extent.head, |last| last.sequence);
        heads.extend(logged);
    }
    let mut seen = BTreeSet::new();
    heads.retain(|head| seen.insert((head.repository.clone(), head.media_type.clone())));
    Some(heads)
}

/// What is stored can be older than the log.
async fn read_stored(registry: &Registry, through: Sequence) -> Option<Vec<Head>> {
    let mut place = Backfill { through, reached: None };
    let mut heads = Vec::new();
    while heads.len() <= SEARCHED_MAX {
        let found = registry.backfill_heads(&place, STEP).await.ok()?;
        let Some(last) = found.last() else { return Some(heads) };
        place.reached = Some((last.repository.clone(), last.sequence));
        heads.extend(found);
    }
    None
}

/// `None` if the subscription matches something, or if that cannot be ruled out.
fn judge(
    subscribed: &Subscribed,
    existing: Option<&[Head]>,
    selects: &dyn Fn(&Subscribed, &Head) -> bool,
) -> Option<Unmatched> {
    let Limit { media_types, repositories } = &subscribed.limit;
    if media_types.as_ref().is_some_and(Vec::is_empty) || repositories.as_ref().is_some_and(Vec::is_empty) {
        return Some(Unmatched::Limit);
    }
    let existing = existing?;
    // The deletion of a repository has no media type and matches any pattern, so it would hide a mistyped one.
    let typed = || existing.iter().filter(|head| head.media_type.is_some());
    if typed().any(|head| selects(subscribed, head)) {
        return None;
    }
    let names_no_type = subscribed.subscription.media_types.is_empty() && media_types.is_none();
    if names_no_type && existing.iter().any(|head| selects(subscribed, head)) {
        return None;
    }
    let unlimited = Subscribed { subscription: subscribed.subscription.clone(), limit: Limit::default() };
    let is_limited = typed().any(|head| selects(&unlimited, head));
    Some(if is_limited { Unmatched::Limit } else { Unmatched::Patterns })
}

fn unmatched(name: &PluginName, subscribed: &Subscribed, cause: Unmatched) -> api::Finding {
    let Subscription { media_types, repositories, derived } = &subscribed.subscription;
    let wanted = format!(
        "{name} subscribes with media_types = {media_types:?}, repositories = {repositories:?}, derived = {derived}"
    );
    let (reason, advice) = match cause {
        Unmatched::Patterns => (
            "nothing that is stored or in the log matches that",
            "Correct `mesh.subscribe`, unless the first such artifact is yet to come. `gossamer events show` has the \
             repository and the media type of an event.",
        ),
        Unmatched::Limit => (
            "the operator's limit in `gateway.subscriptions` allows nothing of that which is stored or in the log",
            "Widen the plugin's entry in `gateway.subscriptions` on all cores, or add one. `gossamer events lanes` \
             shows the limit.",
        ),
    };
    // Warning `subscription-unmatched`: A plugin's subscription matches nothing that is stored or in the log, or
    // `gateway.subscriptions` allows none of what it matches. Beyond 20 000 events, or as many manifests and tags, only
    // a limit that allows nothing at all is found.
    finding_of(&[], "subscription-unmatched", &[wanted, reason.to_owned()], advice)
}

/// For a running plugin without a subscription.
fn unsubscribed(name: &PluginName, plugin: &Plugin) -> Option<api::Finding> {
    let announcement = &plugin.active.as_ref()?.announcement;
    if plugin.announced.is_empty() || !announcement.media_types.is_empty() {
        return None;
    }
    let wish = if !announcement.events.repositories.is_empty() {
        "names `repositories`"
    } else if announcement.events.backfill {
        "wants a backfill"
    } else {
        return None;
    };
    let evidence =
        format!("{name} {wish}, but neither claims a media type nor subscribes, so it gets no events");
    let advice = "Say which events it wants with `mesh.subscribe` in its manifest, or with `SUBSCRIBE` in the SDK. \
                  `repositories` only narrows what a plugin claims.";
    // Warning `plugin-unsubscribed`: A plugin names repositories or wants a backfill, but gets no events, because it
    // neither claims a media type nor subscribes.
    Some(finding_of(&[], "plugin-unsubscribed", &[evidence], advice))
}

#[cfg(test)]
mod tests {
    use gossamer_events::repository_name;
    use serde_json::{Value, json};

    use super::*;

    fn head(repository: &str, media_type: Option<&str>) -> Head {
        Head {
            sequence: Sequence::new(1),
            repository: repository.parse().unwrap(),
            media_type: media_type.map(|text| text.parse().unwrap()),
        }
    }

    fn selects(subscribed: &Subscribed, head: &Head) -> bool {
        subscribed.matches(head, repository_name(&head.repository))
    }

    fn judged(subscription: &Value, limit: &Value, existing: Option<&[Head]>) -> Option<Unmatched> {
        let subscribed = json!({ "subscription": subscription, "limit": limit });
        judge(&serde_json::from_value(subscribed).unwrap(), existing, &selects)
    }

    #[test]
    fn a_subscription_that_matches_nothing_is_found_with_its_cause() {
        let existing = [head("artifacts/npm/shop/files", Some("text/npm")), head("team/deleted", None)];
        for (subscription, limit, expected) in [
            (json!({ "repositories": ["npm/*"] }), json!({}), None),
            (json!({ "repositories": ["team/*"] }), json!({}), None),
            (json!({ "media_types": ["text/*"] }), json!({ "repositories": ["npm/shop"] }), None),
            (json!({ "media_types": ["text/nmp"] }), json!({}), Some(Unmatched::Patterns)),
            (
                json!({ "repositories": ["nmp/*"] }),
                json!({ "media_types": ["*"] }),
                Some(Unmatched::Patterns),
            ),
            (
                json!({ "media_types": ["text/*"] }),
                json!({ "repositories": ["team/*"] }),
                Some(Unmatched::Limit),
            ),
        ] {
            assert_eq!(
                judged(&subscription, &limit, Some(existing.as_slice())),
                expected,
                "{subscription} {limit}"
            );
        }
    }

    #[test]
    fn in_a_registry_too_large_to_search_only_an_empty_limit_is_found() {
        let mistyped = json!({ "media_types": ["text/nmp"] });
        assert_eq!(judged(&mistyped, &json!({}), None), None);
        assert_eq!(judged(&mistyped, &json!({ "repositories": [] }), None), Some(Unmatched::Limit));
    }
}
