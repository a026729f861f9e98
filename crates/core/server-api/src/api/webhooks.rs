//! Webhooks as resources, and how their deliveries fare.

use super::Secret;

requests! {
    /// A receiver of events over HTTP.
    #[serde(default)]
    struct WebhookResource {
        /// `NAME`, or `TEAM/NAME` for one that gets only the events of that team's repositories.
        name: String,
        /// Its path may be a secret, so lists of changes leave it out.
        url: String,
        /// Never read. One a line, and each signs every request. If it is left out, it stays for as long as the URL has
        /// the same scheme, host and port. Without one, events wait.
        #[serde(skip_serializing_if = "Option::is_none")]
        secret: Option<Secret>,
        /// Whether events are sent without a signature.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        unsigned: bool,
        /// Whether the URL is a secret, as that of an unsigned webhook always is. It then reads `ORIGIN/…`, and writing that
        /// keeps the stored one.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        secret_url: bool,
        /// Patterns, such as `shop/**` or `artifacts/npm/shop`. By default all. After a slash, a pattern matches the
        /// names in events as they are, such as `/artifacts/npm/shop/files`.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        repositories: Vec<String>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        media_types: Vec<String>,
        /// With `false`, no events are sent for what formats keep for themselves.
        #[serde(skip_serializing_if = "Option::is_none")]
        derived: Option<bool>,
        /// `structured` or `binary`.
        #[serde(skip_serializing_if = "Option::is_none")]
        mode: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        manifest_bytes_max: Option<usize>,
        #[serde(skip_serializing_if = "Option::is_none")]
        timeout_ms: Option<u64>,
        /// The private networks in which the receiver may be. Only administrators set them.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        allow: Vec<String>,
        /// Certificates in PEM that are trusted for the receiver, in place of the system's.
        #[serde(skip_serializing_if = "Option::is_none")]
        authority: Option<String>,
        /// Whether a new webhook first gets one event for everything that exists.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        backfill: bool,
        #[serde(skip_serializing_if = "Option::is_none")]
        retry: Option<WebhookRetry>,
        /// As for a user.
        #[serde(skip_serializing_if = "Option::is_none")]
        revision: Option<String>,
        /// Only read: `catalog`.
        #[serde(skip_serializing_if = "Option::is_none")]
        source: Option<String>,
    }

    #[serde(default)]
    struct WebhookRetry {
        #[serde(skip_serializing_if = "Option::is_none")]
        attempts_max: Option<u32>,
        #[serde(skip_serializing_if = "Option::is_none")]
        backoff_min_ms: Option<u64>,
        #[serde(skip_serializing_if = "Option::is_none")]
        backoff_max_ms: Option<u64>,
        /// `park` or `hold`.
        #[serde(skip_serializing_if = "Option::is_none")]
        then: Option<String>,
    }

    struct RepeatDelivery {
        /// The number of the event.
        sequence: u64,
    }
}

answers! {
    struct WebhookStatus {
        /// Its name in lanes, dead letters and metrics.
        subscriber: String,
        /// Why its events wait.
        failure: Option<String>,
        /// How many events were given up.
        dead: u64,
        /// Why one of the latest of them was.
        dead_reason: Option<String>,
        /// Whether a core that may know of a failure has not answered.
        is_incomplete: bool,
    }

    struct WebhookDeliveries {
        /// The newest first: the latest attempts that running cores remember, and the latest events that were given up.
        deliveries: Vec<WebhookDelivery>,
        /// Whether a core that may know of more has not answered.
        is_incomplete: bool,
    }

    /// The last attempt at an event.
    struct WebhookDelivery {
        sequence: u64,
        /// In milliseconds since 1970.
        time_ms: i64,
        /// `delivered`, `failed` if it is tried again, or `given_up`.
        outcome: String,
        /// The status of the receiver's answer, if it has given one.
        status: Option<u16>,
        /// The beginning of that answer, or why there was none.
        answer: String,
        /// Such as `npm/shop`.
        repository: String,
        /// Such as `manifest.put`. Empty if the core remembers no attempt.
        action: String,
        /// The package and its version, the file, or the tag.
        subject: Option<String>,
    }
}
