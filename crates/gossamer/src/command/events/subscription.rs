//! What plugins claim and subscribe to, as sentences.

use gossamer_server::api::{Subscriber, Subscription};

/// A sentence for the claims and one for the subscription, if there are any. A sink has neither.
pub(super) fn of_subscriber(one: &Subscriber) -> Vec<String> {
    let mut sentences = Vec::new();
    if !one.claims.is_empty() {
        let claims = one.claims.join(", ");
        let place = match one.claimed_repositories.as_slice() {
            [] => String::new(),
            patterns => format!(" in {}", patterns.join(", ")),
        };
        sentences.push(format!("{} claims {claims}{place}.", one.subscriber));
    }
    sentences.extend(one.subscription.as_ref().map(|subscription| describe(&one.subscriber, subscription)));
    sentences
}

/// Such as `scan subscribes to every media type in team/**.`
pub(in crate::command) fn describe(plugin: &str, subscription: &Subscription) -> String {
    let Subscription { media_types, repositories, derived, limit, .. } = subscription;
    let media_types = list(media_types, "every media type");
    let repositories = list(repositories, "every repository");
    let without = if *derived { "" } else { ", without derived events" };
    let wanted = format!("{plugin} subscribes to {media_types} in {repositories}{without}.");
    if limit.media_types.is_none() && limit.repositories.is_none() {
        return wanted;
    }
    let media_types = allowed(limit.media_types.as_deref(), "media type");
    let repositories = allowed(limit.repositories.as_deref(), "repository");
    format!("{wanted} The operator allows {media_types} in {repositories}.")
}

/// In a limit, an empty list allows nothing.
fn allowed(patterns: Option<&[String]>, noun: &str) -> String {
    match patterns {
        Some(patterns) => list(patterns, &format!("no {noun}")),
        None => format!("every {noun}"),
    }
}

fn list(patterns: &[String], if_empty: &str) -> String {
    if patterns.is_empty() { if_empty.to_owned() } else { patterns.join(", ") }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn sentences(subscriber: &Value) -> Vec<String> {
        of_subscriber(&serde_json::from_value(subscriber.clone()).unwrap())
    }

    #[test]
    fn claims_subscriptions_and_limits_are_told_apart() {
        let subscription = json!({ "repositories": ["npm/*", "team/**"], "derived": false });
        let both = json!({ "subscriber": "scan", "claims": ["text/report"], "claimed_repositories": ["a/*"],
            "subscription": subscription });
        let expected = [
            "scan claims text/report in a/*.",
            "scan subscribes to every media type in npm/*, team/**, without derived events.",
        ];
        assert_eq!(sentences(&both), expected);

        let subscription =
            json!({ "media_types": ["text/*"], "derived": true, "limit": { "repositories": [] } });
        let limited = json!({ "subscriber": "scan", "subscription": subscription });
        let expected = "scan subscribes to text/* in every repository. \
                        The operator allows every media type in no repository.";
        assert_eq!(sentences(&limited), [expected]);

        assert!(sentences(&json!({ "subscriber": "of-an-older-core" })).is_empty());
    }
}
