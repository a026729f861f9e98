//! A plugin's subscription, as the API shows it.

use gossamer_events::RepositoryPattern;
use gossamer_events::subscription::{Limit, MediaPattern, Subscribed, Subscription};
use gossamer_server_api::{Fields, api, texts};

pub(super) fn show(Subscribed { subscription, limit }: &Subscribed) -> api::Subscription {
    let Subscription { media_types, repositories, derived } = subscription;
    Fields::<api::Subscription> {
        media_types: media_patterns(media_types),
        repositories: repository_patterns(repositories),
        derived: *derived,
        limit: show_limit(limit),
    }
    .build()
}

fn show_limit(Limit { media_types, repositories }: &Limit) -> api::SubscriptionLimit {
    Fields::<api::SubscriptionLimit> {
        media_types: media_types.as_deref().map(media_patterns),
        repositories: repositories.as_deref().map(repository_patterns),
    }
    .build()
}

fn media_patterns(patterns: &[MediaPattern]) -> Vec<String> {
    texts(patterns.iter().map(MediaPattern::as_str))
}

fn repository_patterns(patterns: &[RepositoryPattern]) -> Vec<String> {
    texts(patterns)
}
