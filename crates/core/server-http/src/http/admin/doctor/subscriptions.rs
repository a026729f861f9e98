//! Warnings about plugins and sinks that ask for events and get none.

use std::time::Duration;

use gossamer_events::subscription::{Limit, MediaPattern, Subscribed, Subscription};
use gossamer_events::{Head, Sequence, SubscriberName};
use gossamer_oci::{MediaType, PluginName};
use gossamer_registry::{Listing, Page, Registry};
use gossamer_server_api::api;
use gossamer_server_routing::directory::{Plugin, Snapshot};
use tokio::time::timeout;

use super::finding_of;
use crate::http::admin::Admin;

/// Beyond these, the patterns of repositories, or those of media types, are not judged.
const REPOSITORIES_MAX: usize = 100_000;
const MANIFESTS_MAX: usize = 1_000_000;
const SEARCH_MAX: Duration = Duration::from_secs(5);

/// Why a subscription brings no events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Unmatched {
    Repositories,
    MediaTypes,
    Limit,
}

/// What patterns are judged against. A list that could not be read in full is `None`, and rules nothing out.
#[derive(Default)]
struct Existing {
    /// A head for each repository. It has no media type, so any pattern of media types matches it.
    repositories: Option<Vec<Head>>,
    /// Those that are stored or claimed.
    media_types: Option<Vec<MediaType>>,
}

pub(super) async fn warnings(admin: &Admin) -> Vec<api::Finding> {
    let snapshot = admin.gateway.directory.snapshot();
    let sinks = &admin.events.sinks;
    let has_sinks = sinks.names().next().is_some();
    let existing = Existing::read(&admin.gateway.registry, &snapshot, has_sinks).await;
    let selects = |subscribed: &Subscribed, head: &Head| snapshot.selects(subscribed, head);
    let mut warnings = Vec::new();
    for (name, plugin) in snapshot.plugins() {
        let warning = match snapshot.subscribed(name) {
            Some(subscribed) => {
                let cause = existing.judge(subscribed, &selects);
                cause.map(|cause| unmatched(name, subscribed, cause))
            }
            None => unsubscribed(name, plugin),
        };
        warnings.extend(warning);
    }
    let heads = existing.repositories.unwrap_or_default();
    for sink in sinks.names() {
        if !heads.is_empty() && !heads.iter().any(|head| sinks.wants(&sink, head)) {
            warnings.push(unmatched_sink(&sink));
        }
    }
    warnings
}

// === impl Existing ===

impl Existing {
    /// Reads only what some subscription needs. A catalog that fails is a finding of its own.
    async fn read(registry: &Registry, snapshot: &Snapshot, has_sinks: bool) -> Self {
        let all: Vec<&Subscribed> =
            snapshot.plugins().keys().filter_map(|name| snapshot.subscribed(name)).collect();
        let mut existing = Self::default();
        if all.is_empty() && !has_sinks {
            return existing;
        }
        existing.repositories = timeout(SEARCH_MAX, read_repositories(registry)).await.ok().flatten();
        if all.iter().any(|one| !one.subscription.media_types.is_empty() || one.limit.media_types.is_some()) {
            existing.media_types =
                timeout(SEARCH_MAX, read_media_types(registry, snapshot)).await.ok().flatten();
        }
        existing
    }

    /// `None` if each list of patterns matches something, or if that cannot be ruled out.
    fn judge(
        &self,
        subscribed: &Subscribed,
        selects: &dyn Fn(&Subscribed, &Head) -> bool,
    ) -> Option<Unmatched> {
        if self.repositories.as_ref().is_some_and(Vec::is_empty) {
            return None;
        }
        // A new repository may have only its settings, and a pattern that names it is no mistake.
        let subscription = Subscription { derived: true, ..subscribed.subscription.clone() };
        let unlimited = Subscribed { subscription, limit: Limit::default() };
        if self.lacks_repository(&unlimited, selects) {
            return Some(Unmatched::Repositories);
        }
        if self.lacks_media_type(&unlimited) {
            return Some(Unmatched::MediaTypes);
        }
        let Limit { media_types, repositories } = &subscribed.limit;
        let allows_nothing = media_types.as_ref().is_some_and(Vec::is_empty)
            || repositories.as_ref().is_some_and(Vec::is_empty);
        let limited = Subscribed { subscription: unlimited.subscription, limit: subscribed.limit.clone() };
        let is_limited =
            allows_nothing || self.lacks_repository(&limited, selects) || self.lacks_media_type(&limited);
        is_limited.then_some(Unmatched::Limit)
    }

    fn lacks_repository(
        &self,
        subscribed: &Subscribed,
        selects: &dyn Fn(&Subscribed, &Head) -> bool,
    ) -> bool {
        let Some(heads) = &self.repositories else { return false };
        !heads.iter().any(|head| selects(subscribed, head))
    }

    fn lacks_media_type(&self, subscribed: &Subscribed) -> bool {
        let Some(media_types) = &self.media_types else { return false };
        let wanted = &subscribed.subscription.media_types;
        let allowed = subscribed.limit.media_types.as_deref();
        !media_types.iter().any(|media_type| {
            let is_wanted = wanted.is_empty() || matches_any(wanted, media_type);
            is_wanted && allowed.is_none_or(|allowed| matches_any(allowed, media_type))
        })
    }
}

fn matches_any(patterns: &[MediaPattern], media_type: &MediaType) -> bool {
    patterns.iter().any(|pattern| pattern.matches(media_type))
}

async fn read_repositories(registry: &Registry) -> Option<Vec<Head>> {
    let mut page = Page::default();
    let mut heads = Vec::new();
    while heads.len() < REPOSITORIES_MAX {
        let Listing { items, more } = registry.repositories(&page).await.ok()?;
        page.after = items.last().map(ToString::to_string);
        for repository in items {
            heads.push(Head { sequence: Sequence::ZERO, repository, media_type: None });
        }
        if !more {
            return Some(heads);
        }
    }
    None
}

async fn read_media_types(registry: &Registry, snapshot: &Snapshot) -> Option<Vec<MediaType>> {
    let mut media_types = registry.stored_media_types(MANIFESTS_MAX).await.ok().flatten()?;
    // Before the first manifest, not even `*` would match.
    if media_types.is_empty() {
        return None;
    }
    for active in snapshot.plugins().values().filter_map(|plugin| plugin.active.as_ref()) {
        media_types.extend_from_slice(&active.announcement.media_types);
    }
    Some(media_types)
}

// === findings ===

fn unmatched(name: &PluginName, subscribed: &Subscribed, cause: Unmatched) -> api::Finding {
    let Subscription { media_types, repositories, derived } = &subscribed.subscription;
    let media_types = (!media_types.is_empty()).then(|| format!("media_types = {media_types:?}, "));
    let repositories = (!repositories.is_empty()).then(|| format!("repositories = {repositories:?}, "));
    let lists: String = media_types.into_iter().chain(repositories).collect();
    let wanted = format!("{name} subscribes with {lists}derived = {derived}");
    let (reason, advice) = match cause {
        Unmatched::Repositories => (
            "no repository matches that",
            "Correct `repositories` in `mesh.subscribe`, unless the first such repository is yet to come. `gossamer \
             events show` has the repository of an event.",
        ),
        Unmatched::MediaTypes => (
            "no media type that is stored or claimed matches that",
            "Correct `media_types` in `mesh.subscribe`, unless the first such artifact is yet to come. `gossamer \
             events show` has the media type of an event.",
        ),
        Unmatched::Limit => (
            "the operator's limit in `gateway.subscriptions` allows nothing of what that matches",
            "Widen the plugin's entry in `gateway.subscriptions` on all cores, or add one. `gossamer events lanes` \
             shows the limit.",
        ),
    };
    // Warning `subscription-unmatched`: A plugin's subscription matches no repository, or no media type that is stored
    // or claimed, or `gateway.subscriptions` allows none of what it matches. An empty registry is not judged.
    finding_of(&[], "subscription-unmatched", &[wanted, reason.to_owned()], advice)
}

fn unmatched_sink(name: &SubscriberName) -> api::Finding {
    let evidence = format!("no repository matches the `repositories` of {name}");
    let advice = "Correct the patterns, unless the first such repository is yet to come. They are matched against OCI \
                  repositories: write `artifacts/npm/shop/**` for `npm/shop`.";
    // Warning `sink-unmatched`: The `repositories` of a webhook or of NATS match no repository. An empty registry is not
    // judged.
    finding_of(&[], "sink-unmatched", &[evidence], advice)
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

    fn existing(repositories: &[&str], media_types: &[&str]) -> Existing {
        let heads = repositories.iter().map(|name| Head {
            sequence: Sequence::ZERO,
            repository: name.parse().unwrap(),
            media_type: None,
        });
        let media_types = media_types.iter().map(|text| text.parse().unwrap());
        Existing { repositories: Some(heads.collect()), media_types: Some(media_types.collect()) }
    }

    fn selects(subscribed: &Subscribed, head: &Head) -> bool {
        subscribed.matches(head, repository_name(&head.repository))
    }

    fn judged(subscription: &Value, limit: &Value, existing: &Existing) -> Option<Unmatched> {
        let subscribed = json!({ "subscription": subscription, "limit": limit });
        let subscribed: Subscribed = serde_json::from_value(subscribed).unwrap();
        existing.judge(&subscribed, &selects)
    }

    #[test]
    fn a_subscription_that_matches_nothing_is_found_with_its_cause() {
        let existing = existing(&["artifacts/npm/shop/files", "team/app"], &["text/npm"]);
        for (subscription, limit, expected) in [
            (json!({}), json!({}), None),
            (json!({ "repositories": ["**"], "media_types": ["*"] }), json!({}), None),
            (json!({ "repositories": ["npm/*"] }), json!({}), None),
            (json!({ "repositories": ["team/*"] }), json!({}), None),
            (json!({ "media_types": ["text/*"] }), json!({ "repositories": ["npm/shop"] }), None),
            (json!({ "media_types": ["text/nmp"] }), json!({}), Some(Unmatched::MediaTypes)),
            (
                json!({ "repositories": ["nmp/**"] }),
                json!({ "media_types": ["*"] }),
                Some(Unmatched::Repositories),
            ),
            (
                json!({ "repositories": ["npm/*"] }),
                json!({ "repositories": ["team/*"] }),
                Some(Unmatched::Limit),
            ),
            (
                json!({ "media_types": ["text/*"] }),
                json!({ "media_types": ["image/*"] }),
                Some(Unmatched::Limit),
            ),
        ] {
            assert_eq!(judged(&subscription, &limit, &existing), expected, "{subscription} {limit}");
        }
    }

    #[test]
    fn an_empty_registry_is_not_judged() {
        for pattern in ["**", "nmp/**"] {
            let subscription = json!({ "repositories": [pattern] });
            assert_eq!(judged(&subscription, &json!({}), &existing(&[], &[])), None, "{pattern}");
        }
    }

    #[test]
    fn repositories_are_judged_however_many_manifests_there_are() {
        let large = Existing { media_types: None, ..existing(&["artifacts/npm/shop/files"], &[]) };
        let mistyped = json!({ "repositories": ["nmp/**"] });
        assert_eq!(judged(&mistyped, &json!({}), &large), Some(Unmatched::Repositories));
    }

    #[test]
    fn in_a_registry_too_large_to_search_only_an_empty_limit_is_found() {
        let unknown = Existing::default();
        let mistyped = json!({ "media_types": ["text/nmp"] });
        assert_eq!(judged(&mistyped, &json!({}), &unknown), None);
        assert_eq!(judged(&mistyped, &json!({ "repositories": [] }), &unknown), Some(Unmatched::Limit));
    }
}
